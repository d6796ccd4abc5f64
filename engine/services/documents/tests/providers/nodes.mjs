// Starts nodes for a test script. They end with it.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";

export const load = createRequire(`${process.env.HOLDFAST_PROVIDERS}/node_modules/`);
export const folder = mkdtempSync(`${tmpdir()}/holdfast-providers-`);
export const pause = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));

const children = new Set();
process.on("exit", () => {
  children.forEach((child) => child.kill("SIGKILL"));
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
});

export async function until(goal, test) {
  for (let attempts = 0; attempts < 1200; attempts++) {
    const result = await test();
    if (result) return result;
    await pause(50);
  }
  throw new Error(`timed out: ${goal}`);
}

export async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server.address().port;
}

export class Node {
  /** The key for `request`. */
  key = "";

  constructor(name, flags) {
    this.flags = ["serve", "--data", `${folder}/${name}`, "--listen", "127.0.0.1:0", "--peer-listen", "127.0.0.1:0", ...flags];
  }

  /** Starts the process. Its ports change with each start. */
  async start() {
    this.child = spawn(process.env.HOLDFAST_ENGINE, this.flags, { stdio: ["ignore", "ignore", "pipe"] });
    children.add(this.child);
    let log = "";
    this.child.stderr.on("data", (text) => (log += text));
    const ports = await until("the node serves", () => {
      if (this.child.exitCode !== null) throw new Error(log);
      return /clients\W+127\.0\.0\.1:(\d+).*peers\W+127\.0\.0\.1:(\d+)/.exec(log);
    });
    [this.port, this.peerPort] = ports.slice(1).map(Number);
  }

  async kill() {
    this.child.kill("SIGKILL");
    await once(this.child, "exit");
  }

  async request(method, path, body) {
    const headers = { "Content-Type": "application/json", ...(this.key && { Authorization: `Bearer ${this.key}` }) };
    const options = { method, headers, body: body instanceof Uint8Array ? body : JSON.stringify(body) };
    const response = await fetch(`http://127.0.0.1:${this.port}${path}`, options);
    const isJson = response.headers.get("Content-Type")?.includes("json");
    return { status: response.status, body: isJson ? await response.json() : new Uint8Array(await response.arrayBuffer()) };
  }

  ready() {
    return until("the node is ready", async () => (await this.request("GET", "/readyz")).status === 200);
  }
}

/** Starts three nodes that reach each other through proxies. `partition(true)` separates each from the others. */
export async function cluster(flags) {
  const [nodes, sockets, peers] = [[], new Set(), []];
  let isCut = false;
  for (const id of [1, 2, 3]) {
    const proxy = createServer((near) => {
      near.on("error", () => {});
      if (isCut || !nodes[id - 1]?.peerPort) return near.destroy();
      const far = connect(nodes[id - 1].peerPort, "127.0.0.1").on("error", () => {});
      for (const [from, to] of [[near, far], [far, near]]) {
        sockets.add(from.setNoDelay());
        from.on("close", () => to.destroy()).pipe(to);
      }
    });
    peers.push("--peer", `${id}=127.0.0.1:${await listen(proxy)}`);
  }
  nodes.push(...[1, 2, 3].map((id) => new Node(`node-${id}`, ["--id", `${id}`, ...peers, ...flags])));
  await Promise.all(nodes.map((node) => node.start()));
  await Promise.all(nodes.map((node) => node.ready()));

  const partition = (cut) => {
    isCut = cut;
    if (cut) sockets.forEach((socket) => socket.destroy());
  };
  return { nodes, partition };
}
