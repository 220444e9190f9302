/* Membership: Raft with changes that take effect when they are applied, torn writes, restarts and self-repair.
 *
 * Checked
 *   - A term has at most one leader.
 *   - A leader has every entry that was committed in an earlier term.
 *   - A start counts only committed entries as committed.
 *   - After a start or a repair, a member follows no leader that lacks what it has just counted as committed.
 *
 * Entries are numbered as they are created. Each knows the entries before it, so a log is just its last entry, and of
 * two entries in one log the later has the higher number. Entry 0 stands for the founding entries, one per founder.
 * A late founder starts without them, and the first of them name the late founders.
 *
 * There are no queues: the appends of a term can arrive at any time, in any order, twice or never. An election is one
 * step, and so is the count of a commit. A leader's first, empty entry is an ordinary one, which it may omit.
 *
 * Bounds: MEMBERS, of which FOUNDERS vote at first, of which LATE start late; TERMS; LOST elections; ENTRIES, of which
 * CHANGES add or remove any one voter.
 */

mtype = {
  ONE_VOTE,              /* raft/election.py: one vote in a term */
  VOTE_FOR_NEWER_LOG,    /* raft/election.py: the candidate's log is at least as new as the voter's */
  APPLY_BEFORE_CAMPAIGN, /* raft/election.py: no campaign while a committed change is not applied */
  COMMIT_OWN_TERM,       /* raft/log.py: copies are counted only for entries of the leader's term */
  ONE_CHANGE,            /* raft/proposals.py: a change waits until the leader's last one is applied */
  INHERITED_CHANGE,      /* raft/raft.py: and until the entries of earlier leaders are applied */
  START_COMMITS_CHANGES, /* server/bootstrap/hard_state.py: all changes of the log but the last are committed */
  FOUNDING_PROVES_NONE,  /* server/bootstrap/hard_state.py: but a founding entry does not commit those before it */
  FOUNDING_IS_WHOLE,     /* server/bootstrap/hard_state.py: if one founding entry is committed, all are */
  START_RAISES_TERM,     /* server/bootstrap/hard_state.py: the term is at least that of the last entry */
  START_KEEPS_VOTE,      /* server/bootstrap/hard_state.py: the vote stays, unless the term rises */
  REPAIR_KEEPS_LOG,      /* embed/self_repair/rules.py: the entries after the donor's snapshot stay */
  REPAIR_TAKES_TERM,     /* embed/self_repair/rules.py: the term rises to the donor's, not only to the snapshot's */
  REPAIR_KEEPS_VOTE      /* embed/self_repair/rules.py: the vote stays, unless the term rises */
}
#include "common.h"

#ifndef LATE
#define LATE 0
#endif

typedef Entry {
  byte born, index; /* its term and its index */
  byte parent;      /* the entry before it */
  byte path;        /* the set of this entry and all before it */
  byte voters;      /* the set of voters once it is applied */
  byte change       /* the last change in `path`, or 0 */
}
Entry entry[ENTRIES + 1];
byte newest, changes, lost;

/* The set of terms that had a leader, and for each the end of its log and its commit index. */
byte elected;
byte tip[TERMS + 1], done[TERMS + 1];

/* Each member. `config` is a change that its disk shows as committed; on a leader, the last applied one. */
byte term[MEMBERS], last[MEMBERS], config[MEMBERS];
bool has_voted[MEMBERS], leads[MEMBERS];
/* How many founding entries its log lacks, and how many its disk does not show as committed. */
byte lacking[MEMBERS], unsure[MEMBERS];

/* The choices of a step, and scratch. They are zero between steps. */
byte me, t, e, set, i, j, found;

#define HAS(log, each)  IN(each, entry[log].path)
#define VOTERS_AT(each) (each -> entry[each].voters : entry[0].voters & ~(SET(unsure[me]) - 1))
#define VOTERS          VOTERS_AT(config[me])
#define LAST(member)    entry[last[member]]
#define SETTLED(log)    entry[entry[entry[log].change].parent].change /* the last change but one */
#define LENGTH(member)  (LAST(member).index - lacking[member])
#define IS_AS_NEW(a, b) (LAST(a).born > LAST(b).born || LAST(a).born == LAST(b).born && LENGTH(a) >= LENGTH(b))

inline end_step() { me = 0; t = 0; e = 0; set = 0; i = 0; j = 0; found = 0 }

/* Sets `found` to the set of entries that any leader has committed. */
inline find_committed() {
  found = SET(0);
  for (i : 1 .. TERMS) { found = found | entry[done[i]].path }
}

inline check_leaders() {
  for (i : 1 .. TERMS) {
    for (j : i .. TERMS) { assert(!IN(j, elected) || HAS(tip[j], done[i])) }
  }
}

/* A member answers an older append with its commit index. The leader takes that for an acknowledgement. */
inline check_commit(commit) {
  find_committed();
  assert(IN(commit, found));
  for (i : term[me] .. TERMS) { assert(!IN(i, elected) || HAS(tip[i], commit)) }
}

inline raise_term(member, higher) {
  if
  :: higher > term[member] -> term[member] = higher; has_voted[member] = false; leads[member] = false
  :: else
  fi
}

/* As leader. `toggled` is the set with the voter to add or remove, or empty for an ordinary entry. */
inline append(toggled) {
  newest++;
  entry[newest].born = term[me];
  entry[newest].index = LAST(me).index + 1;
  entry[newest].parent = last[me];
  entry[newest].path = LAST(me).path | SET(newest);
  entry[newest].voters = LAST(me).voters ^ toggled;
  entry[newest].change = (toggled -> newest : LAST(me).change);
  last[me] = newest;
  tip[term[me]] = newest
}

/* Sets `found` to the changes whose voters a candidate may use. Its store may know of any commit, in any term. */
inline find_configs() {
  find_committed();
  for (i : 0 .. ENTRIES) {
    if
    :: HAS(last[me], i) && entry[i].change == i && (i >= config[me] || !RULE(APPLY_BEFORE_CAMPAIGN))
    :: else -> found = found & ~SET(i)
    fi
  }
}

inline record_votes() {
  for (i : 0 .. MEMBERS - 1) {
    if :: IN(i, set | found) -> raise_term(i, t) :: else fi;
    has_voted[i] = has_voted[i] || IN(i, found)
  }
}

inline lead() {
  assert(!IN(t, elected));
  elected = elected | SET(t);
  leads[me] = true;
  tip[t] = last[me];
  done[t] = MAX(e, config[me]);
  config[me] = e;
  check_leaders()
}

#define GRANTS(voter) \
  ((term[voter] < t || !has_voted[voter] || !RULE(ONE_VOTE)) && (IS_AS_NEW(me, voter) || !RULE(VOTE_FOR_NEWER_LOG)))

/* The request reaches the members in `set`. The candidate has applied up to `e`. */
inline campaign() {
  t = term[me] + 1;
  found = SET(me);
  for (i : 0 .. MEMBERS - 1) {
    if :: IN(i, set) && term[i] <= t && GRANTS(i) -> found = found | SET(i) :: else fi
  }
  if
  :: IS_QUORUM(found, VOTERS_AT(e)) -> record_votes(); lead()
  :: !IS_QUORUM(found, VOTERS_AT(e)) && lost < LOST -> record_votes(); lost++
  :: else
  fi
}

inline propose_change() {
  e = last[me];
  do
  :: entry[e].born == term[me] -> e = entry[e].parent
  :: else -> break
  od;
  /* `e` is the last entry of an earlier leader. This one may have applied it before its election. */
  find_committed();
  if
  :: LAST(me).voters == set /* the last voter stays */
  :: RULE(INHERITED_CHANGE) && (!IN(e, found) || entry[e].change > config[me])
  :: RULE(ONE_CHANGE) && LAST(me).change > MAX(e, config[me])
  :: else -> append(set); changes++
  fi
}

/* Counts the members that acknowledge `e`: by their log, or by any commit index that they may have. */
inline commit() {
  find_committed();
  for (i : 0 .. MEMBERS - 1) {
    j = last[i];
    do
    :: !IN(j, found) -> j = entry[j].parent
    :: else -> break
    od;
    if
    :: term[i] == term[me] && (HAS(last[i], e) || entry[j].index >= entry[e].index) -> set = set | SET(i)
    :: else
    fi
  }
  if
  :: IS_QUORUM(set, VOTERS) -> done[term[me]] = e; check_leaders()
  :: else
  fi
}

inline write_entries() {
  lacking[me] = 0;
  if :: !HAS(last[me], e) -> last[me] = e :: else fi
}

/* A late append has an old commit index, but its leader had applied a change before it sent the next one. */
inline receive_append() {
  raise_term(me, t);
  if
  :: HAS(e, config[me]) ->
     write_entries();
     unsure[me] = 0;
     config[me] = MAX(config[me], MIN(SETTLED(e), entry[done[t]].change))
  :: else
  fi
}

inline start() {
  leads[me] = false;
  if :: RULE(START_RAISES_TERM) -> raise_term(me, LAST(me).born) :: else fi;
  if :: !RULE(START_KEEPS_VOTE) -> has_voted[me] = false :: else fi;
  if
  :: LAST(me).change -> unsure[me] = (RULE(START_COMMITS_CHANGES) -> 0 : unsure[me])
  :: !LAST(me).change && RULE(FOUNDING_IS_WHOLE) && unsure[me] < FOUNDERS -> unsure[me] = lacking[me]
  :: !LAST(me).change && !RULE(FOUNDING_PROVES_NONE) && unsure[me] == FOUNDERS ->
     unsure[me] = MIN(FOUNDERS, lacking[me] + 1)
  :: else
  fi;
  j = SETTLED(last[me]);
  if :: RULE(START_COMMITS_CHANGES) && j > config[me] -> config[me] = j; check_commit(j) :: else fi
}

/* The member puts a snapshot that ends with `e` under its own log. `t` is the donor's term. */
inline repair() {
  if :: RULE(REPAIR_KEEPS_LOG) || e < config[me] -> write_entries() :: else -> last[me] = e fi;
  config[me] = MAX(config[me], SETTLED(e));
  unsure[me] = 0;
  if :: RULE(REPAIR_TAKES_TERM) -> raise_term(me, t) :: else fi;
  if :: !RULE(REPAIR_KEEPS_VOTE) -> has_voted[me] = false :: else fi;
  start();
  check_commit(e)
}

active proctype cluster() {
  d_step {
    for (i : 0 .. ENTRIES) { entry[i].path = SET(0) }
    entry[0].voters = SET(FOUNDERS) - 1;
    for (i : FOUNDERS - LATE .. FOUNDERS - 1) { lacking[i] = FOUNDERS; unsure[i] = FOUNDERS }
    end_step()
  }
  do
  :: atomic {
       CHOOSE(me, SET(MEMBERS) - 1);
       if
       :: !leads[me] && term[me] < TERMS && (me == 0 || term[0]) -> /* the first founders are alike, so 0 begins */
          STEP(find_configs());
          CHOOSE(e, found);
          if
          :: IN(me, VOTERS_AT(e)) -> CHOOSE_SUBSET(set, VOTERS_AT(e) & ~SET(me)); STEP(campaign())
          :: else
          fi
       :: leads[me] && IN(me, VOTERS) && newest < ENTRIES ->
          if
          :: STEP(append(0))
          :: changes < CHANGES -> CHOOSE(i, SET(MEMBERS) - 1); STEP(set = SET(i); propose_change())
          fi
       :: leads[me] ->
          CHOOSE(e, LAST(me).path);
          if
          :: STEP(e > done[term[me]] && (entry[e].born == term[me] || !RULE(COMMIT_OWN_TERM)) -> commit())
          :: STEP(e > config[me] && e <= done[term[me]] && e == entry[e].change -> config[me] = e) /* apply */
          /* A leader sends entries before it has synced them, so a power cut can take them from its own log. */
          :: STEP(e >= done[term[me]] && entry[e].born == term[me] -> last[me] = e; start())
          :: else
          fi
       :: elected ->
          CHOOSE(t, elected);
          CHOOSE(e, entry[tip[t]].path);
          if
          :: STEP(t >= term[me] && !(leads[me] && t == term[me]) -> receive_append())
          /* A torn write keeps the entries up to `e`, and loses the term, the vote and the commit index after them. */
          :: STEP(t >= term[me] && HAS(e, config[me]) && !HAS(last[me], e) -> write_entries(); start())
          :: STEP(e && e <= done[t] && IN(me, entry[e].voters) -> repair())
          :: else
          fi
       /* A torn write keeps some more founding entries. */
       :: elected && lacking[me] -> CHOOSE(i, SET(lacking[me]) - 1); STEP(lacking[me] = i; start())
       /* Its store has applied some of them, and a power cut takes the commit index from its log. */
       :: !lacking[me] && unsure[me] -> CHOOSE(i, SET(unsure[me]) - 1); STEP(unsure[me] = i; start())
       :: STEP(start())
       fi;
       end_step()
     }
  od
}
