// Leases with the time that they have left, and locks: who holds them and who waits.

import { ask } from "../api.js";
import { confirm, notice } from "../dialog.js";
import { button, dataTable, el } from "../dom.js";
import { may } from "../rights.js";
import { asText, plural, showKey, showSeconds, toBytes } from "../text.js";

const PAUSE = 5000;

export function show(page, argument, go) {
  const locks = el("div", { class: "locks" }, el("p", { class: "soft" }, "Reading …"));
  const leases = el("div", {});
  page.append(
    el("h1", {}, "Locks"),
    el(
      "p",
      { class: "soft" },
      "Locks, elections and semaphores. A semaphore that does not store its limit looks like a lock.",
    ),
    locks,
    el("h2", {}, "Leases"),
    leases,
  );
  let timer = 0;
  let countdown = 0;
  async function load() {
    clearTimeout(timer);
    try {
      const answer = await ask("leases");
      locks.replaceChildren(...answer.locks.map((lock) => lockCard(lock, go)), lockNote(answer));
      leases.replaceChildren(leaseTable(answer, { load, go }));
    } catch (error) {
      locks.replaceChildren(el("p", { class: "error" }, error.message));
      leases.replaceChildren();
      if (error.status === 401) return;
    }
    timer = setTimeout(load, PAUSE);
  }
  countdown = setInterval(() => {
    for (const node of leases.querySelectorAll("[data-end]"))
      node.textContent = showSeconds((node.dataset.end - Date.now()) / 1000);
  }, 1000);
  load();
  return () => {
    clearTimeout(timer);
    clearInterval(countdown);
  };
}

function lockNote({ locks, count, searched }) {
  const note = (text) => el("p", { class: "empty-line" }, text);
  if (searched < count) return note(`Only the keys of ${searched} of ${plural(count, "lease")} were searched for locks.`);
  return locks.length ? "" : note("Nobody holds a lock.");
}

function lockCard({ name, limit, places }, go) {
  const who = ({ lease, value, key }) => {
    const text = !limit && asText(toBytes(value));
    const label = text ? text.slice(0, 80) : `lease ${lease}`;
    return el(
      "button",
      { type: "button", class: "link mono", on: { click: () => go(`keys/key/${encodeURIComponent(key)}`) } },
      label,
    );
  };
  const list = (some) => some.flatMap((place, at) => [at ? ", " : "", who(place)]);
  const waiting = places.slice(limit ?? 1);
  return el(
    "article",
    { class: "card lock" },
    el("h3", { class: "mono" }, showKey(name)),
    limit !== null && el("p", { class: "soft" }, `A semaphore for ${plural(limit, "holder")}.`),
    el("p", {}, el("span", { class: "tag good" }, "held by"), " ", list(places.slice(0, limit ?? 1))),
    waiting.length > 0 && el("p", {}, el("span", { class: "tag" }, "waiting"), " ", list(waiting)),
  );
}

function leaseTable({ leases, count }, { load, go }) {
  if (!leases.length) return el("p", { class: "empty-line" }, "There are no leases.");
  const rows = leases.map((lease) =>
    el(
      "tr",
      {},
      el("td", { class: "mono", "data-head": "Lease" }, lease.id),
      el(
        "td",
        { class: "number", "data-head": "Time left" },
        el(
          "span",
          {},
          el("span", { "data-end": Date.now() + lease.left * 1000 }, showSeconds(lease.left)),
          el("small", {}, ` of ${showSeconds(lease.granted)}`),
        ),
      ),
      el(
        "td",
        { "data-head": "Keys" },
        lease.keys.length
          ? lease.keys.slice(0, 3).map((key) =>
              el(
                "button",
                {
                  type: "button",
                  class: "link mono",
                  on: { click: () => go(`keys/key/${encodeURIComponent(key)}`) },
                },
                showKey(key),
              ),
            )
          : el("span", { class: "soft" }, lease.has_hidden_keys ? "not for your roles" : "none"),
        lease.key_count > 3 && el("small", {}, `and ${lease.key_count - 3} more`),
      ),
      el(
        "td",
        { class: "end change", "data-head": "" },
        !lease.has_hidden_keys &&
          lease.keys.every((key) => may("write", key)) &&
          button("End …", () => revoke(lease, load), { class: "small" }),
      ),
    ),
  );
  return el(
    "div",
    {},
    dataTable(["Lease", "Time left", "Keys", ""], el("tbody", {}, rows)),
    count > leases.length &&
      el("p", { class: "soft" }, `${plural(count, "lease")} in all; ${leases.length} are shown.`),
  );
}

function revoke(lease, load) {
  return confirm({
    title: "End this lease?",
    body: el(
      "p",
      {},
      lease.key_count ? `${plural(lease.key_count, "key")} will be deleted with it. ` : "It has no keys. ",
      "A program that holds a lock by it loses the lock.",
    ),
    label: "End lease",
    tone: "danger",
    action: async () => {
      await ask("revoke", { lease: lease.id });
      notice("The lease has ended.");
      load();
    },
  });
}
