// Every answer has an age. This module keeps what the page shows up to date, and decides when it is outdated.
//
// A view's answer may take long on a healthy cluster, so its delay proves nothing. A small request, the pulse, shows
// whether a member answers. Once the pulse stops, each reading is outdated until it has been read again.

import { ask } from "./api.js";

const PULSE_PAUSE = 1500;
const SILENCE_MAX = 4000;
const PAUSE = 5000;
// A reading that is expensive is repeated so much less often than it takes.
const PAUSE_FACTOR = 5;

// Each is { node, at: when it was read, doubt: why it is outdated, again }.
const readings = new Set();
const listeners = new Set();
const pulse = { at: 0, ledAt: 0, doubt: "", hasLeader: true, error: "", timer: 0, watchdog: 0 };

// Returns null, or { at, reason, isSilent }. Unless `isSilent`, a member answers, but it may lack the newest writes.
export function outdated() {
  const all = [pulse, ...[...readings].filter((reading) => reading.node.isConnected)];
  const doubted = all.filter((each) => each.doubt);
  const times = doubted.map((each) => each.at).filter(Boolean);
  if (doubted.length) return { at: times.length ? Math.min(...times) : 0, reason: doubted[0].doubt, isSilent: true };
  return pulse.hasLeader ? null : { at: pulse.ledAt, reason: "The member has no leader.", isSilent: false };
}

// Calls `listener` with each change of `outdated()`, until the returned function is called.
export function observeAge(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

let told = "null";

function tell() {
  const age = outdated();
  if (JSON.stringify(age) === told) return;
  told = JSON.stringify(age);
  for (const listener of listeners) listener(age);
}

// Reads now and after each pause, as long as `node` is in the page. `draw` gets each answer that differs from the last.
// `fail` gets a refusal, or a failure before the first answer. Returns a function that reads and draws at once.
export function poll(node, { read, draw, fail, pause = () => PAUSE }) {
  const reading = { node, at: 0, doubt: "", again };
  let [timer, drawn, running] = [0, null, null];
  async function again() {
    clearTimeout(timer);
    running?.abort();
    const { signal } = (running = new AbortController());
    const began = Date.now();
    const { answer, error } = await read(signal).then(
      (answer) => ({ answer }),
      (error) => ({ error }),
    );
    if (signal.aborted) return;
    if (!node.isConnected) return void readings.delete(reading);
    if (error?.status === 401) return;
    if (!error) {
      Object.assign(reading, { at: Date.now(), doubt: "" });
      const json = JSON.stringify([answer]);
      if (json !== drawn) draw(answer);
      drawn = json;
    } else if (error.isUnanswered && drawn) {
      reading.doubt = error.message;
    } else {
      [reading.doubt, drawn] = ["", null];
      fail(error);
    }
    tell();
    const wait = error ? PULSE_PAUSE : pause(PAUSE_FACTOR * (Date.now() - began));
    if (wait < Infinity) timer = setTimeout(() => node.isConnected && !document.hidden && again(), wait);
  }
  readings.add(reading);
  again();
  return () => {
    drawn = null;
    return again();
  };
}

// A `pause` for readings whose cost grows with the store.
export function sparingly(proportional) {
  return Math.max(PAUSE, proportional);
}

// Reads again all that the page shows: after a change, and when the pulse is back.
export function readAgain() {
  for (const reading of readings) if (reading.node.isConnected) reading.again();
}

export function startPulse() {
  stopPulse();
  pulse.timer = setInterval(feelPulse, PULSE_PAUSE);
  pulse.watchdog = setTimeout(doubtAll, SILENCE_MAX);
  feelPulse();
}

export function stopPulse() {
  clearInterval(pulse.timer);
  clearTimeout(pulse.watchdog);
  Object.assign(pulse, { timer: 0, doubt: "" });
}

async function feelPulse() {
  for (const reading of readings) if (!reading.node.isConnected) readings.delete(reading);
  if (document.hidden) return;
  let answer;
  try {
    answer = await ask("pulse");
  } catch (error) {
    pulse.error = error.message;
    return;
  }
  if (!pulse.timer) return;
  const isNews = pulse.doubt || answer.has_leader !== pulse.hasLeader;
  Object.assign(pulse, { at: Date.now(), doubt: "", error: "", hasLeader: answer.has_leader });
  if (answer.has_leader) pulse.ledAt = pulse.at;
  clearTimeout(pulse.watchdog);
  pulse.watchdog = setTimeout(doubtAll, SILENCE_MAX);
  if (isNews) readAgain();
  tell();
}

function doubtAll() {
  const reason = document.hidden ? "This tab was in the background." : pulse.error || "No answer has come since.";
  for (const each of [pulse, ...readings]) each.doubt = reason;
  tell();
}

document.addEventListener("visibilitychange", () => {
  if (document.hidden || !pulse.timer) return;
  feelPulse();
  if (!pulse.doubt) readAgain();
  // The reason must not remain the background, if no answer comes.
  else pulse.watchdog = setTimeout(doubtAll, SILENCE_MAX);
});
