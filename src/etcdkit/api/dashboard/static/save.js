// Saves a value. If the answer is lost, the value may be stored anyway: that is not somebody else's change.

import { ask } from "./api.js";

// By key, the values whose save got no answer.
const unanswered = new Map();

// Writes if the key is still at the revision `modified`; 0: if it does not exist. Returns { is_saved, pair }.
export async function saveValue(key, value, modified) {
  const unsure = unanswered.get(key) ?? [];
  const send = (seen) => ask("save", { key, value, modified: seen });
  try {
    let answer = await send(modified);
    if (unsure.includes(answer.pair?.value))
      answer = answer.pair.value === value ? { is_saved: true } : await send(answer.pair.modified);
    unanswered.delete(key);
    return answer;
  } catch (error) {
    if (!error.isUnanswered) throw error;
    unanswered.set(key, [...unsure, value]);
    throw new Error(`${error.message} The value may have been saved. It is safe to try again.`);
  }
}
