// Who causes the load: the busiest clients and prefixes of the last minute, for each member.

import { poll } from "../age.js";
import { ask, explain } from "../api.js";
import { dataTable, el } from "../dom.js";
import { showKey, showName, showNumber, showSize } from "../text.js";

const showRate = (rate) => (rate > 0 && rate < 0.1 ? "below 0.1" : showNumber(Number(rate.toFixed(rate < 10 ? 1 : 0))));
const COLUMNS = {
  "Requests/s": (row) => showRate(row.requests),
  "Writes/s": (row) => showRate(row.writes),
  "Refused/s": (row) => showRate(row.refused),
  "Received/s": (row) => showSize(row.bytes_received),
  "Sent/s": (row) => showSize(row.bytes_sent),
};

export function show(page) {
  const order = el("select", {}, el("option", {}, "requests"), el("option", {}, "bytes"));
  const depth = el("select", {}, ...[1, 2, 3, 4].map((each) => el("option", { selected: each === 2 }, each)));
  const members = el("div", {}, el("p", { class: "soft" }, "Reading …"));
  page.append(
    el("h1", {}, "Who causes the load"),
    el("p", { class: "soft" }, "Averages of the last minute. Each member counts the clients that are connected to it."),
    el("div", { class: "tools wide" }, el("label", {}, "Order by", order), el("label", {}, "Depth", depth)),
    members,
  );
  const load = poll(members, {
    read: (signal) => ask("top", { depth: Number(depth.value), by_bytes: order.value === "bytes" }, signal),
    draw: (answer) => members.replaceChildren(...answer.members.map(memberCard)),
    fail: (error) => members.replaceChildren(el("p", { class: "error" }, error.message)),
  });
  for (const choice of [order, depth]) choice.addEventListener("change", load);
}

function memberCard(member) {
  const card = (...parts) => el("section", { class: "card" }, el("h2", {}, showName(member.name)), parts);
  const note = (text) => el("p", { class: "soft" }, text);
  if (member.error) return card(note(`No figures: ${explain(member.error).replace(/\.?$/, ".")}`));
  if (!Object.values(member.total).some(Boolean)) return card(note("No requests."));
  const client = ({ user, address }) => (user ? `${showKey(user)} at ${address}` : address);
  return card(
    note(`${showRate(member.total.requests)} requests a second${member.is_sampled ? ", estimated from samples" : ""}.`),
    table("Client", member.clients, client, member.other_clients),
    table("Prefix", member.prefixes, (row) => showKey(row.prefix), member.other_prefixes),
  );
}

function table(head, rows, nameOf, others) {
  const line = (label, look, row) =>
    el(
      "tr",
      {},
      el("td", { class: look }, label),
      Object.entries(COLUMNS).map(([name, cell]) => el("td", { "data-head": name }, cell(row))),
    );
  const body = el(
    "tbody",
    {},
    rows.map((row) => line(nameOf(row), "mono", row)),
    Object.values(others).some(Boolean) && line("others", "soft", others),
  );
  return dataTable([head, ...Object.keys(COLUMNS)], body, "figures cards");
}
