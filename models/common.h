/* What the models share. A set is a byte with one bit for each element. */

/* -DWITHOUT=NAME turns off one rule of the model's `mtype`. */
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)

#define MIN(a, b) ((a) < (b) -> (a) : (b))
#define MAX(a, b) ((a) > (b) -> (a) : (b))

#define SET(x)     (1 << (x))
#define IN(x, set) ((set) >> (x) & 1)

/* For sets of members, of which there are at most five. */
#define SIZE(set)                 (IN(0, set) + IN(1, set) + IN(2, set) + IN(3, set) + IN(4, set))
#define IS_QUORUM(set, voters)    (2 * SIZE((set) & (voters)) > SIZE(voters))
#define MAYBE_ADD(x, member, set) if :: IN(member, set) -> x = x | SET(member) :: true fi
#define CHOOSE_SUBSET(x, set) \
  MAYBE_ADD(x, 0, set); MAYBE_ADD(x, 1, set); MAYBE_ADD(x, 2, set); MAYBE_ADD(x, 3, set); MAYBE_ADD(x, 4, set)

/* Sets `x` to any element. With an empty set it blocks, which Spin reports as an error. */
#define CHOOSE(x, set) \
  if \
  :: IN(0, set) -> x = 0 :: IN(1, set) -> x = 1 :: IN(2, set) -> x = 2 :: IN(3, set) -> x = 3 \
  :: IN(4, set) -> x = 4 :: IN(5, set) -> x = 5 :: IN(6, set) -> x = 6 :: IN(7, set) -> x = 7 \
  fi

/* Code without choices, which Spin runs much faster as one transition. It may begin with a condition. */
#define STEP(body) d_step { body; skip }

#if MEMBERS > 5 || ENTRIES > 7 || TERMS + COPIES > 7
#error "the bounds do not fit the sets"
#endif
