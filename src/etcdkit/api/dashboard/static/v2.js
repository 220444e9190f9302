// The dashboard and upstream's snapshots have only v3 keys. A view that could mislead a user of the v2 API says so.

import { ask } from "./api.js";
import { el } from "./dom.js";

// Returns a banner that appears if the cluster has v2 keys, or if v2 authentication hides whether it has.
export function v2Banner(consequence, command) {
  const banner = el("p", { class: "banner warn v2", hidden: true });
  ask("v2").then(
    ({ has_keys }) => {
      if (has_keys === false) return;
      banner.append(`This cluster ${has_keys ? "has" : "may have"} v2 keys. ${consequence} `, el("code", {}, command));
      banner.hidden = false;
    },
    () => {}, // the view's own requests report why the server fails
  );
  return banner;
}
