// Calls npm's etcd3 as its input says: driven_etcd3.js TTL_SECONDS. tests/programs/driver.py describes the lines.
"use strict";

const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Etcd3, EtcdLockFailedError } = require("etcd3");

const TTL_SECONDS = Number(process.argv[2]);

const describe = (error) => `${error.constructor.name}: ${JSON.stringify(error.message)}`;

class Client {
  held = new Map(); // locks and campaigns, by name

  constructor(name) {
    this.name = name;
  }

  reporter(source) {
    return (error) => console.log("error", this.name, source, describe(error));
  }

  connect(endpoints) {
    this.etcd = new Etcd3({ hosts: endpoints.split(",") });
  }

  async put(key) {
    await this.etcd.put(key).value(this.name);
  }

  // The locks of this library have no queue, so a waiter tries again.
  async lock(name) {
    for (;;) {
      try {
        this.held.set(name, await this.etcd.lock(name).ttl(TTL_SECONDS).acquire());
        return;
      } catch (error) {
        if (!(error instanceof EtcdLockFailedError)) this.reporter("lock")(error);
        await sleep(1000);
      }
    }
  }

  async unlock(name) {
    await this.held.get(name).release();
  }

  async campaign(name) {
    const campaign = await this.etcd.election(name, TTL_SECONDS).campaign(this.name).wait();
    this.held.set(name, campaign.on("error", this.reporter("keep-alive")));
  }

  async resign(name) {
    await this.held.get(name).resign();
  }

  async watch(prefix) {
    const watcher = await this.etcd.watch().prefix(prefix).create();
    watcher.on("put", (pair) => console.log("event", this.name, pair.mod_revision));
    watcher.on("error", this.reporter("watch"));
  }

  async observe(name) {
    const observer = await this.etcd.election(name).observe();
    const report = () => console.log("leader", this.name, observer.leader() ?? "");
    observer.on("change", report).on("error", this.reporter("observe"));
    report();
  }
}

const clients = {};
const input = readline.createInterface({ input: process.stdin });
input.on("close", () => process.exit());
input.on("line", async (line) => {
  const [number, name, verb, argument] = line.split(" ");
  clients[name] ??= new Client(name);
  try {
    await clients[name][verb](argument);
    console.log("done", number, "");
  } catch (error) {
    console.log("done", number, describe(error));
  }
});
// Node would exit, and the other clients with it.
process.on("uncaughtException", new Client("any").reporter("uncaught"));
