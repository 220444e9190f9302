/* Requests: linearizable reads and a retried proposal, while leaders change.
 *
 * Checked
 *   - The index of a confirmed read covers every entry that was committed before the read began.
 *   - A request is committed at most once.
 *
 * The model has no clock. An election can happen at any moment, as after a leader transfer or a fast failover, and the
 * old leader need not notice it. It takes from membership.pml that a new leader has all committed entries, and keeps
 * logs in the same way. The members do not change.
 *
 * Bounds: MEMBERS, of which the first VOTERS vote; TERMS; READS, whose requests reach leaders ARRIVALS times in all;
 * COPIES of one proposal in the logs.
 */

mtype = {
  READ_AFTER_OWN_COMMIT, /* raft/reads.py: a leader first commits an entry of its term */
  READ_NEEDS_QUORUM,     /* raft/reads.py: the witnesses are a quorum */
  ASK_OWN_LEADER,        /* raft/step.py: a member asks the leader of its own term */
  ASKER_MUST_VOTE,       /* raft/reads.py: a learner that asks is no witness */
  ASKER_FOR_OWN_READ,    /* raft/reads.py: the member that asks is a witness only for its own read */
  LATER_HEARTBEAT,       /* raft/read_only.py: a heartbeat confirms only the reads that arrived before it */
  NEW_CONTEXT,           /* raft/reads.py: a request that arrives again gets a new context */
  JOIN_BEFORE_ASKING,    /* server/requests/read_index.py: no read joins a round that has begun */
  BOUND_TO_TERM,         /* raft/step.py: a proposal enters the log in the proposer's term or never */
  RETRY_AFTER_APPLY,     /* server/consensus/inflight_proposals.py: a new leader alone does not show that it is lost */
  SNAPSHOT_ENDS_RETRIES, /* server/consensus/inflight_proposals.py: a snapshot may contain the request */
  RETRY_ONLY_UNSENT,     /* server/consensus/inflight_proposals.py: within a term, only what never left */
  DELIVERED_ONCE         /* transport/peer: no message is sent again */
}
#include "common.h"

#define ENTRIES (TERMS + COPIES)

typedef Entry {
  byte born;  /* its term */
  byte path;  /* the set of this entry and all before it */
  byte copies /* how many of these are the proposal */
}
Entry entry[ENTRIES + 1];
byte newest, committed;

/* Each term's leader, the end of its log, and its commit index. */
byte terms, leader[TERMS + 1], tip[TERMS + 1], done[TERMS + 1];
byte term[MEMBERS];

typedef Read {
  byte asker, receiver;
  byte floor /* what was committed when it began */
}
Read read[READS + 1];
byte reads;

/* A read's request at a leader. The number of the arrival is the context of its heartbeats. */
typedef Arrival {
  byte request, in_term, index;
  byte answers /* the set of members that answer a heartbeat with this context */
}
Arrival arrival[ARRIVALS + 1];
byte arrivals;

/* The member that proposes. */
byte proposer, applied, copies;
byte bound;           /* the term of its last attempt; 0: none yet */
bool is_forgotten;
byte sent[TERMS + 1]; /* attempts on their way, by term */

/* The choices of a step, and scratch. They are zero between steps. */
byte me, t, e, set, i, j;

#define ALL_VOTERS     (SET(VOTERS) - 1)
#define UP_TO(last)    (SET(last + 1) - 2) /* the set of 1 to `last` */
#define HAS(log, each) IN(each, entry[log].path)
#define LEADS(member)  (term[member] && leader[term[member]] == member)

inline append(in, is_copy) {
  newest++;
  entry[newest].born = in;
  entry[newest].path = entry[tip[in]].path | SET(newest);
  entry[newest].copies = entry[tip[in]].copies + is_copy;
  copies = copies + is_copy;
  tip[in] = newest
}

/* Raft */

inline bring_to_term(members, new) {
  for (i : 0 .. MEMBERS - 1) { if :: IN(i, members) -> term[i] = MAX(term[i], new) :: else fi }
}

inline elect() {
  CHOOSE(me, ALL_VOTERS);
  CHOOSE_SUBSET(set, ALL_VOTERS & ~SET(me));
  CHOOSE(e, UP_TO(newest) | SET(0));
  if
  :: STEP(2 * (SIZE(set) + 1) > VOTERS && HAS(e, committed) ->
       terms++;
       leader[terms] = me; tip[terms] = e; /* its commit index may be as old as the founding */
       bring_to_term(set | SET(me), terms);
       append(terms, false))
  :: else
  fi
}

/* Only the newest leader finds a quorum. */
inline commit() {
  CHOOSE(e, entry[tip[terms]].path);
  if
  :: e > committed && entry[e].born == terms -> committed = e; done[terms] = e; assert(entry[e].copies <= 1)
  :: else
  fi
}

/* Reads */

inline begin_read() {
  reads++;
  read[reads].asker = me;
  read[reads].floor = committed;
  if
  :: read[reads].receiver = leader[term[me]]
  :: !RULE(ASK_OWN_LEADER) -> CHOOSE(read[reads].receiver, ALL_VOTERS)
  fi
}

/* The request of read `e` arrives, perhaps not for the first time. */
inline receive_read() {
  me = read[e].receiver;
  t = term[me];
  if
  :: !LEADS(me) -> read[e].receiver = leader[t]
  :: LEADS(me) && arrivals < ARRIVALS && (done[t] || !RULE(READ_AFTER_OWN_COMMIT)) ->
     arrivals++;
     arrival[arrivals].request = e; arrival[arrivals].in_term = t; arrival[arrivals].index = done[t];
     /* Terms only rise, so most members answer if the heartbeats reach them at once. */
     for (i : 0 .. VOTERS - 1) { if :: term[i] <= t -> set = set | SET(i) :: else fi }
     if :: !RULE(ASKER_FOR_OWN_READ) -> set = set | SET(read[e].asker) :: else fi;
     for (i : 1 .. arrivals - 1) {
       if
       :: !RULE(NEW_CONTEXT) && arrival[i].request == e && arrival[i].in_term == t -> set = set | arrival[i].answers
       :: else
       fi
     }
     arrival[arrivals].answers = set
  :: else
  fi
}

/* A read whose index is too old must never have a quorum of witnesses, however late the answers arrive. */
inline check_reads() {
  for (i : 1 .. arrivals) {
    e = arrival[i].request;
    t = arrival[i].in_term;
    set = SET(leader[t]) | SET(read[e].asker);
    for (j : (RULE(LATER_HEARTBEAT) -> i : 1) .. arrivals) {
      if :: arrival[j].in_term == t -> set = set | arrival[j].answers :: else fi
    }
    if :: RULE(ASKER_MUST_VOTE) -> set = set & ALL_VOTERS :: else fi;
    assert(arrival[i].index >= read[e].floor || RULE(READ_NEEDS_QUORUM) && 2 * SIZE(set) <= VOTERS)
  }
}

/* The proposal */

inline propose() { bound = term[proposer]; sent[bound]++ }

inline receive_proposal() {
  if :: sent[t]-- :: !RULE(DELIVERED_ONCE) fi;
  me = leader[t];
  if
  :: term[me] == t -> append(t, true)
  :: term[me] != t && !RULE(BOUND_TO_TERM) -> append(term[me], true)
  :: else
  fi
}

#define IS_LOST (RULE(RETRY_AFTER_APPLY) -> (entry[applied].born > bound) : (term[proposer] > bound))

inline act_as_proposer() {
  if
  :: term[proposer] && !is_forgotten && (!bound || IS_LOST) -> propose()
  :: !is_forgotten && sent[bound] == 1 && term[proposer] == bound -> /* the transport reports a failure */
     if :: RULE(RETRY_ONLY_UNSENT) -> sent[bound]-- :: else fi;
     propose()
  :: committed > applied ->
     CHOOSE(e, entry[committed].path & ~entry[applied].path);
     applied = e;
     term[proposer] = MAX(term[proposer], entry[e].born);
     if
     :: is_forgotten = is_forgotten || entry[e].copies        /* entry by entry */
     :: bound -> is_forgotten = is_forgotten || RULE(SNAPSHOT_ENDS_RETRIES) /* by a snapshot */
     fi
  :: CHOOSE(t, UP_TO(terms));
     if :: sent[t] && copies < COPIES -> receive_proposal() :: else fi
  fi
}

active proctype cluster() {
  STEP(for (i : 0 .. ENTRIES) { entry[i].path = SET(0) });
  /* The voters are alike, so 0 leads first. */
  atomic {
    terms = 1; term[0] = 1; append(1, false); i = 0;
    if :: COPIES -> CHOOSE(proposer, SET(0) | SET(1)) :: else fi
  }
  do
  :: atomic {
       if
       :: terms < TERMS -> elect()
       :: commit()
       :: CHOOSE(me, SET(MEMBERS) - 1); CHOOSE(t, UP_TO(terms)); term[me] = MAX(term[me], t)
       :: COPIES -> act_as_proposer()
       :: reads < READS -> CHOOSE(me, SET(MEMBERS) - 1); if :: term[me] -> begin_read() :: else fi
       :: reads -> CHOOSE(e, UP_TO(reads)); STEP(receive_read())
       :: reads && !RULE(JOIN_BEFORE_ASKING) -> read[reads].floor = committed
       fi;
       skip; /* Spin allows no jump to the start of a STEP */
       STEP(check_reads(); me = 0; t = 0; e = 0; set = 0; i = 0; j = 0)
     }
  od
}
