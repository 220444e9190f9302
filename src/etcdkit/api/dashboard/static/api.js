// Sends the page's requests. The user's token is only in this module's memory: it ends with the tab.

const SECRET = "etcd-dashboard-secret";
// As in app.py. The server stops reading a longer request, which a browser may report as a lost connection.
const BODY_BYTES_MAX = 4 * 1024 * 1024;

// Errors of etcd that leave open what to do.
const EXPLANATIONS = {
  "unhealthy cluster":
    "The cluster refuses this until all members have been connected for some seconds. Please try again.",
  "invalid auth management": "While authentication is on, the user root must exist and have the role root.",
  "permission denied": "Your roles do not allow this (permission denied).",
};

let token = "";
// Settles when the page has logged in again after a change of its own password.
let renewal = null;
export const session = { user: "", may_change: false, has_login: true, has_auth: false, server: "", version: "" };

// `etcdctl dashboard` prints a URL with a secret. It leaves the address line at once, and stays with this tab.
function takeSecret() {
  const found = /^#secret=([\w-]+)$/.exec(location.hash);
  if (found) {
    sessionStorage.setItem(SECRET, found[1]);
    history.replaceState(null, "", location.pathname);
  }
  return sessionStorage.getItem(SECRET) ?? "1";
}

const secret = takeSecret();

export class Refused extends Error {
  constructor(text, status) {
    super(text);
    this.status = status;
  }
}

async function send(name, fields, signal) {
  const headers = { "X-Etcd-Dashboard": secret };
  const sent = { token, user: session.user };
  if (token) headers["X-Etcd-Token"] = token;
  const body = new Blob([JSON.stringify(fields)]);
  if (body.size > BODY_BYTES_MAX) throw new Refused("The request is too large for the dashboard.", 413);
  let response;
  try {
    response = await fetch(`api/${name}`, { method: "POST", headers, body, signal });
  } catch (error) {
    if (signal?.aborted) throw error;
    throw new Refused("The server of this page does not answer.", 0);
  }
  if (response.ok) return response;
  const text = await response.text();
  let reason = text.trim();
  try {
    reason = JSON.parse(text).error;
  } catch {
    // A refusal of the guard is plain text.
  }
  if (response.status === 401) {
    if (name !== "change-password" && name !== "login") await renewal;
    // The refusal of a token that has been replaced meanwhile says nothing about the new one.
    if (!token || token === sent.token) document.dispatchEvent(new CustomEvent("login-needed"));
    else if (session.user === sent.user) return send(name, fields, signal);
  }
  reason = reason.replace(/^(etcdserver|auth): /, "");
  throw new Refused(EXPLANATIONS[reason] ?? reason, response.status);
}

export async function ask(name, fields = {}, signal = undefined) {
  return (await send(name, fields, signal)).json();
}

// Calls `take` with each line of an answer that has no end, or a late one.
export async function follow(name, fields, take, signal) {
  const reader = (await send(name, fields, signal)).body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    for (const line of lines) {
      const fieldsOfLine = JSON.parse(line);
      if (fieldsOfLine.error) throw new Refused(fieldsOfLine.error, 0);
      take(fieldsOfLine);
    }
  }
}

export async function download(name, fields, fileName, check = () => "") {
  const blob = await (await send(name, fields)).blob();
  const fault = await check(blob);
  if (fault) throw new Refused(fault, 0);
  const link = document.createElement("a");
  link.href = URL.createObjectURL(blob);
  link.download = fileName;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
  return blob.size;
}

export async function loadSession() {
  Object.assign(session, await ask("session"), session.user ? { user: session.user } : {});
}

export async function logIn(name, password) {
  token = "";
  token = (await ask("login", { name, password })).token;
  session.user = name;
}

// A new password ends all logins of the user. If it is the page's user, the page logs in again.
export async function setPassword(name, password) {
  const change = ask("change-password", { name, password });
  if (name === session.user && session.has_login) renewal = change.then(() => logIn(name, password)).catch(() => {});
  await change;
  await renewal;
}

export function logOut() {
  token = "";
  session.user = "";
  document.dispatchEvent(new CustomEvent("login-needed"));
}
