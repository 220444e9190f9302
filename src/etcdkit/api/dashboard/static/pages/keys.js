// Keys as a tree of folders. A folder is read when it is opened, and in parts, so a million keys are no more than ten.

import { ask, session } from "../api.js";
import { confirm } from "../dialog.js";
import { button, el, field, icon } from "../dom.js";
import { maySomeBelow } from "../rights.js";
import { encodeText, plural, readKey, showKey } from "../text.js";
import { v2Banner } from "../v2.js";
import { showFolder } from "./folder.js";
import { showValue } from "./value.js";

// So many entries of a folder are shown at first, and with each click on "Show more".
const PART = 200;
const SEPARATOR = "etcd-dashboard-separator";

export function show(page, argument, go) {
  const separator = el(
    "select",
    { title: "What separates folders in the names of keys" },
    ["/", ".", ":", "-"].map((each) => el("option", { value: each }, each)),
  );
  separator.value = localStorage.getItem(SEPARATOR) ?? "/";
  const search = el("input", {
    type: "search",
    placeholder: "Find keys",
    "aria-label": "Find keys",
    spellcheck: "false",
  });
  const how = el(
    "select",
    { "aria-label": "How to search" },
    el("option", { value: "text" }, "anywhere"),
    el("option", { value: "prefix" }, "at the start"),
  );
  const list = el("div", { class: "tree", role: "tree", "aria-label": "Keys" });
  const detail = el("section", { class: "detail", "aria-live": "off" });
  const create = button("New key", () => newKey(go), { class: "change", hidden: !maySomeBelow("write", "") });
  const panes = el(
    "div",
    { class: "panes" },
    el(
      "div",
      { class: "list" },
      el("div", { class: "tools" }, search, how),
      v2Banner("This view shows only v3 keys. To list v2 keys, run", "ETCDCTL_API=2 etcdctl ls -r"),
      list,
      el("footer", {}, create, el("label", {}, "Separator", separator)),
    ),
    detail,
  );
  page.append(el("h1", { class: "sr" }, "Keys"), panes);

  // `expanded`: the folders that are open. They stay so when the tree is read again.
  // `newest`: the list that was asked for last. A slow answer for an older one must not replace it.
  const tree = { list, delimiter: () => encodeText(separator.value), open, selected: "", expanded: new Set() };
  let searching = new AbortController();

  function open(path, { isFolder }) {
    tree.selected = path;
    markSelected(tree);
    go(`keys/${isFolder ? "folder" : "key"}/${encodeURIComponent(path)}`, { quietly: true });
    panes.classList.add("is-open");
    const back = button(
      "All keys",
      () => {
        panes.classList.remove("is-open");
        go("keys", { quietly: true });
      },
      { class: "back" },
    );
    detail.replaceChildren(back);
    const content = el("div", { class: "stack" });
    detail.append(content);
    if (isFolder) showFolder(content, path, { changed: reload, go });
    else showValue(content, path, { changed: reload, go });
  }

  function reload() {
    search.value ? find() : showRoot(tree);
  }

  async function find() {
    searching.abort();
    searching = new AbortController();
    if (!search.value) return showRoot(tree);
    const fields = how.value === "prefix" ? { prefix: readKey(search.value) } : { text: readKey(search.value) };
    return showFound(tree, fields, searching.signal);
  }

  let pause = 0;
  search.addEventListener("input", () => {
    clearTimeout(pause);
    pause = setTimeout(find, 200);
  });
  how.addEventListener("change", find);
  separator.addEventListener("change", () => {
    localStorage.setItem(SEPARATOR, separator.value);
    reload();
  });
  list.addEventListener("keydown", (event) => moveInTree(list, event));
  const focusSearch = (event) => {
    if (event.key === "/" && !/input|textarea|select/i.test(event.target.tagName)) {
      event.preventDefault();
      search.focus();
    }
  };
  document.addEventListener("keydown", focusSearch);

  const [kind, path] = argument;
  if (path) {
    for (const folder of foldersAbove(decodeURIComponent(path), separator.value)) tree.expanded.add(folder);
    open(decodeURIComponent(path), { isFolder: kind === "folder" });
  } else
    detail.append(
      el(
        "div",
        { class: "empty" },
        icon("keys"),
        el("p", {}, "Select a key or a folder."),
        el("p", { class: "soft" }, "Press / to search, and the arrow keys to move."),
      ),
    );
  showRoot(tree);
  return () => {
    searching.abort();
    document.removeEventListener("keydown", focusSearch);
  };
}

function foldersAbove(path, separator) {
  const name = atob(path);
  const folders = [];
  for (let at = name.indexOf(separator, 1); at >= 0; at = name.indexOf(separator, at + 1)) {
    folders.push(btoa(name.slice(0, at + separator.length)));
  }
  return folders;
}

async function showRoot(tree) {
  const group = (tree.newest = el("div", { role: "group" }));
  // What was there stays until the new tree is complete.
  if (!tree.list.children.length) tree.list.append(group);
  try {
    await addEntries(tree, group, { prefix: "" }, 0);
  } catch (error) {
    if (error.status === 401) return;
    group.append(el("p", { class: "error" }, error.message));
  }
  const nothing = session.user ? "There is no key that you may read." : "There are no v3 keys.";
  if (!group.children.length) group.append(el("p", { class: "soft pad" }, nothing));
  if (tree.newest === group) tree.list.replaceChildren(group);
}

// The server answers with what it has found within a moment; so this asks again until a part is full.
async function addEntries(tree, group, { prefix, start = "" }, depth) {
  let missing = PART;
  do {
    const fields = { prefix, start, delimiter: tree.delimiter(), limit: missing, name: session.user };
    const answer = await ask("folder", fields);
    for (const entry of answer.entries) {
      const path = entry.folder ?? entry.key;
      const short = showKey(btoa(atob(path).slice(atob(prefix).length)));
      group.append(
        entry.folder
          ? folderRow(tree, path, depth, short)
          : keyRow(tree, entry, depth, short || "(the folder's own key)"),
      );
    }
    missing -= answer.entries.length;
    start = answer.next;
  } while (start && missing > 0);
  if (start) {
    const more = button(
      "Show more",
      async () => {
        await addEntries(tree, group, { prefix, start }, depth);
        more.remove();
      },
      { class: `more depth-${Math.min(depth, 12)}` },
    );
    group.append(more);
  }
  markSelected(tree);
}

function row(tree, path, depth, name, mark, isFolder) {
  const node = el(
    "button",
    {
      type: "button",
      role: "treeitem",
      class: `row depth-${Math.min(depth, 12)}`,
      "data-path": path,
      title: showKey(path),
    },
    mark,
    el("span", {}, name),
  );
  node.addEventListener("click", () => tree.open(path, { isFolder }));
  return node;
}

function keyRow(tree, entry, depth, name) {
  const node = row(tree, entry.key, depth, name, icon("file"), false);
  if (entry.lease) node.append(el("small", {}, "lease"));
  return node;
}

function folderRow(tree, path, depth, name) {
  const node = row(tree, path, depth, name, icon("open"), true);
  const children = el("div", { role: "group", hidden: true });
  node.setAttribute("aria-expanded", "false");
  let isLoaded = false;
  async function toggle() {
    const isOpen = node.getAttribute("aria-expanded") === "true";
    node.setAttribute("aria-expanded", String(!isOpen));
    children.hidden = isOpen;
    if (isOpen) tree.expanded.delete(path);
    else tree.expanded.add(path);
    if (isLoaded || isOpen) return;
    isLoaded = true;
    try {
      await addEntries(tree, children, { prefix: path }, depth + 1);
    } catch (error) {
      isLoaded = false;
      children.replaceChildren(el("p", { class: "error pad" }, error.message));
    }
  }
  node.addEventListener("click", toggle);
  if (tree.expanded.has(path)) toggle();
  return [node, children].reduce(
    (fragment, each) => (fragment.append(each), fragment),
    document.createDocumentFragment(),
  );
}

async function showFound(tree, fields, signal) {
  const group = (tree.newest = el("div", { role: "group" }));
  const status = el("p", { class: "soft pad" }, "Searching …");
  tree.list.replaceChildren(group, status);
  let [start, seen, count, part] = ["", 0, 0, PART];
  try {
    do {
      const answer = await ask("search", { ...fields, start, limit: part - count, name: session.user }, signal);
      for (const entry of answer.entries) group.append(keyRow(tree, entry, 0, showKey(entry.key)));
      count += answer.entries.length;
      seen += answer.seen;
      start = answer.next;
      status.textContent = `Searching … ${plural(seen, "key")} seen`;
      if (count >= part && start) {
        status.textContent = `The first ${plural(count, "key")}. `;
        await new Promise((resolve) => status.append(button("Show more", resolve)));
        part = count + PART;
      }
    } while (start && !signal.aborted);
    status.textContent = count ? plural(count, "key") : `No key found among ${plural(seen, "key")}.`;
  } catch (error) {
    if (!signal.aborted) status.textContent = error.message;
  }
  markSelected(tree);
}

function markSelected(tree) {
  for (const node of tree.list.querySelectorAll("[data-path]")) {
    node.setAttribute("aria-selected", String(node.dataset.path === tree.selected));
  }
}

function moveInTree(list, event) {
  const rows = [...list.querySelectorAll(".row, .more")].filter((node) => node.offsetParent !== null);
  const at = rows.indexOf(document.activeElement);
  const isOpen = rows[at]?.getAttribute("aria-expanded");
  let next = null;
  if (event.key === "ArrowDown") next = rows[at + 1];
  else if (event.key === "ArrowUp") next = rows[at - 1];
  else if (event.key === "Home") next = rows[0];
  else if (event.key === "End") next = rows.at(-1);
  else if ((event.key === "ArrowRight" && isOpen === "false") || (event.key === "ArrowLeft" && isOpen === "true"))
    rows[at].click();
  else if (event.key === "ArrowLeft") next = rows[at]?.parentElement.previousElementSibling;
  else return;
  event.preventDefault();
  next?.focus();
}

export async function newKey(go, beginning = "") {
  const key = el("input", { value: beginning, required: true, spellcheck: "false", class: "mono" });
  const value = el("textarea", { rows: 6, spellcheck: "false", class: "mono" });
  const isDone = await confirm({
    title: "New key",
    input: [field("Key", key), field("Value", value)],
    label: "Create",
    action: async () => {
      const { is_saved: isSaved } = await ask("save", {
        key: readKey(key.value),
        value: encodeText(value.value),
        modified: 0,
      });
      if (!isSaved) throw new Error("This key exists already.");
    },
  });
  if (isDone) go(`keys/key/${encodeURIComponent(readKey(key.value))}`);
}
