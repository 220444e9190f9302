// The time that a lease has left. It counts down between two readings.

import { el } from "../dom.js";
import { showSeconds } from "../text.js";

export function timeLeft(seconds) {
  return el("span", { "data-end": Date.now() + seconds * 1000 }, showSeconds(seconds));
}

setInterval(() => {
  // Without answers, the page cannot know whether the lease was renewed.
  if (document.body.dataset.age === "silent") return;
  for (const node of document.querySelectorAll("[data-end]"))
    node.textContent = showSeconds((node.dataset.end - Date.now()) / 1000);
}, 1000);
