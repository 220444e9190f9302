// Limits how many readings run at once.
//
// A browser has six connections to a server. The others stay free for the pulse, for watches and for the user's actions.

const RUNNING_MAX = 3;

const waiting = { urgent: [], other: [] };
let running = 0;

// Runs `step` once it is its turn, and returns its result.
export async function inTurn(step, isUrgent) {
  if (running < RUNNING_MAX) running += 1;
  else await new Promise((resolve) => (isUrgent ? waiting.urgent : waiting.other).push(resolve));
  try {
    return await step();
  } finally {
    const next = waiting.urgent.shift() ?? waiting.other.shift();
    if (next) next();
    else running -= 1;
  }
}
