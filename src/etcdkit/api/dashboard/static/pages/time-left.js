// The time that a lease has left. It counts down between two readings.

import { ask } from "../api.js";
import { el } from "../dom.js";
import { showSeconds } from "../text.js";

// Adds to each lease its `end` by this page's clock. A renewed lease may have the same time left in each answer.
export async function readLeases(fields, signal) {
  const answer = await ask("leases", fields, signal);
  for (const lease of answer.leases) lease.end = Date.now() + lease.left * 1000;
  return answer;
}

export function timeLeft({ left, end }) {
  return el("span", { "data-end": end }, showSeconds(left));
}

setInterval(() => {
  // Without answers, the page cannot know whether the lease was renewed.
  if (document.body.dataset.age === "silent") return;
  for (const node of document.querySelectorAll("[data-end]"))
    node.textContent = showSeconds((node.dataset.end - Date.now()) / 1000);
}, 1000);
