// Runs the provider of Hocuspocus 4 against a node and against its own server. Its application must observe the same.
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { Node, pause, until } from "./nodes.mjs";

const load = createRequire(`${process.env.HOLDFAST_HOCUSPOCUS}/node_modules/`);
const WebSocketPolyfill = load("ws");
const { HocuspocusProvider, HocuspocusProviderWebsocket } = load("@hocuspocus/provider");
const { Server } = load("@hocuspocus/server");

function open(websocketProvider, user, sessionAwareness) {
  const events = [];
  const provider = new HocuspocusProvider({
    websocketProvider,
    name: "team/notes",
    token: "token",
    sessionAwareness,
    onAuthenticated: ({ scope }) => events.push(scope),
    onAuthenticationFailed: () => events.push("denied"),
    onClose: () => events.push("closed"),
  });
  provider.awareness.on("change", ({ removed }) => events.push(...removed.map(() => "left")));
  provider.setAwarenessField("user", user);
  provider.attach();
  const users = () => [...provider.awareness.getStates().values()].map((state) => state.user).toSorted();
  return { provider, events, users, text: provider.document.getText("text") };
}

async function observe(url) {
  const sockets = [1, 2].map(() => new HocuspocusProviderWebsocket({ url, WebSocketPolyfill }));

  // Two sessions share one socket and one document. The third provider has neither.
  const [ann, bob, eve] = [open(sockets[0], "ann", true), open(sockets[0], "bob", true), open(sockets[1], "eve", false)];
  const all = [ann, bob, eve];
  const agree = (length, editors = all) =>
    until(`all have ${length} saved characters`, () =>
      editors.every(({ provider, text }) => provider.synced && !provider.hasUnsyncedChanges && text.length === length),
    );
  await agree(0);
  await until("all see each other", () => all.every(({ users }) => users().length === 3));

  for (let round = 0; round < 5; round++) {
    for (const digit of "0123456789") ann.text.insert(ann.text.length, digit);
    await ann.provider.sendToken();
  }
  await agree(50);

  bob.text.delete(0, 45);
  await agree(5);
  bob.provider.forceSync();
  await agree(5);

  // A large message takes another path through the node's socket.
  eve.text.insert(5, "x".repeat(200_000));
  await agree(200_005);
  const late = open(sockets[0], "late", true);
  await agree(200_005, [late]);
  await until("all see the newcomer", () => all.every(({ users }) => users().length === 4));
  late.text.delete(5, 200_000);
  await agree(5, [...all, late]);

  // Closing one session leaves the other one on its socket open.
  bob.provider.destroy();
  await until("bob has left", () => [ann, eve].every(({ users }) => !users().includes("bob")));
  ann.text.insert(0, "end ");
  await agree(9, [ann, eve]);
  await pause(200);

  const observed = [ann, eve].map(({ events, users, text }) => ({ events: [...events], users: users(), text: text.toString() }));
  sockets.forEach((socket) => socket.destroy());
  return observed;
}

const server = new Server({ port: 0, address: "127.0.0.1", quiet: true, onAuthenticate: async () => {} });
await server.listen();
const expected = await observe(`ws://127.0.0.1:${server.address.port}`);
assert.equal(expected[0].text, "end 56789");

const node = new Node("node", []);
await node.start();
await node.ready();
assert.deepEqual(await observe(`ws://127.0.0.1:${node.port}/v1/documents`), expected);
const { documents } = (await node.request("GET", "/v1/documents")).body;
assert.deepEqual(documents.map(({ name }) => name), ["team/notes"]);
process.exit(0);
