// An application with API keys: its backend issues tokens, and its users edit with the providers of Hocuspocus and y-sweet.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { text as readText } from "node:stream/consumers";
import { Node, folder, listen, load, until } from "./nodes.mjs";

const Y = load("yjs");
const WebSocketPolyfill = load("ws");
const { HocuspocusProvider, HocuspocusProviderWebsocket } = load("@hocuspocus/provider");
const { createYjsProvider } = load("@y-sweet/client");

const secret = Buffer.alloc(32, 7);
const posted = [];
let hasFailed = false;
const webhook = createServer(async (request, response) => {
  const body = await readText(request);
  const signed = `${request.headers["webhook-id"]}.${request.headers["webhook-timestamp"]}.${body}`;
  assert.equal(request.headers["webhook-signature"], `v1,${createHmac("sha256", secret).update(signed).digest("base64")}`);
  // The first delivery must be repeated.
  if (hasFailed) posted.push(...JSON.parse(body).data.changes);
  response.writeHead(hasFailed ? 204 : 500).end();
  hasFailed = true;
});

const created = execFileSync(process.env.HOLDFAST_ENGINE, ["keys", "new", "--scope", "*", "--name", "admin"], { encoding: "utf8" });
writeFileSync(
  `${folder}/node.toml`,
  `${created.slice(created.indexOf("[auth]\n"))}
[documents]
version_interval = "1s"
automatic_versions = 2
search_index = "documents"
webhook_url = "http://127.0.0.1:${await listen(webhook)}/"
webhook_secret = "whsec_${secret.toString("base64")}"
`,
);
const node = new Node("node", ["--config", `${folder}/node.toml`]);
node.key = /hf_\w+/.exec(created)[0];
await node.start();
await node.ready();

const url = `ws://127.0.0.1:${node.port}/v1/documents`;
const get = async (path) => (await node.request("GET", path)).body;
const text = async (name) => (await get(`/v1/documents/${name}`)).content?.text;
const issue = async (name, user, more) => (await node.request("POST", `/v1/document-tokens/${name}`, { user, ...more })).body.token;

// Hocuspocus: several documents on one socket, each with its own token.
const websocketProvider = new HocuspocusProviderWebsocket({ url, WebSocketPolyfill });
function open(name, token, socket = websocketProvider) {
  const events = {};
  const record = (event) => (detail) => (events[event] = detail);
  const handlers = { onAuthenticated: record("granted"), onAuthenticationFailed: record("denied"), onClose: record("closed") };
  const provider = new HocuspocusProvider({ websocketProvider: socket, name, token, ...handlers });
  provider.attach();
  return { provider, events, text: provider.document.getText("text") };
}
const isSaved = ({ provider }) => provider.synced && !provider.hasUnsyncedChanges;

const plan = open("team/plan", () => issue("team/plan", "ann"));
const notes = open("team/notes", await issue("team/notes", "ann"));
plan.text.insert(0, "buy milk");
notes.text.insert(0, "draft");
await until("both documents are saved", () => isSaved(plan) && isSaved(notes));
assert.deepEqual([await text("team/plan"), await text("team/notes")], ["buy milk", "draft"]);

for (const [name, token, reason] of [
  ["other", await issue("team/plan", "ann"), /another document/],
  ["team/plan2", await issue("team/plan", "ann"), /another document/],
  ["forged", `${(await issue("forged", "ann")).split(".")[0]}.${"A".repeat(43)}`, /signature/],
  ["anonymous", "", /API key is required/],
]) {
  const { events } = open(name, token);
  assert.match((await until(`${name} is denied`, () => events.denied)).reason, reason);
}

const readOnly = await issue("team/plan", "bob", { read_only: true });
const viewer = open("team/plan", readOnly, new HocuspocusProviderWebsocket({ url, WebSocketPolyfill }));
await until("the viewer has the document", () => isSaved(viewer) && viewer.text.toString() === "buy milk");
assert.equal(viewer.events.granted.scope, "readonly");
viewer.text.insert(0, "do not ");

// y-sweet: an edit made before connecting is reported as saved only once it is stored.
const document = new Y.Doc();
document.getText("text").insert(0, "Today: ");
const token = await issue("team/plan", "eve");
const options = { WebSocketPolyfill, showDebuggerLink: false };
const sweet = createYjsProvider(document, "team/plan", async () => ({ url, docId: "team/plan", token }), options);
await until("y-sweet has saved", () => sweet.status === "connected" && !sweet.hasLocalChanges);
const merged = await text("team/plan");
assert.match(merged, /^(Today: buy milk|buy milkToday: )$/);
await until("Hocuspocus sees the edit", () => plan.text.toString() === merged);
assert.ok(viewer.provider.hasUnsyncedChanges);

// A token ends its connection when it expires.
const brief = new WebSocketPolyfill(`${url}/team/plan?token=${await issue("team/plan", "ann", { seconds: 3 })}`);
let closeCode;
brief.on("close", (code) => (closeCode = code)).on("error", () => (closeCode = 1008));

// A revocation ends the connections of one user, who may get a new token afterwards.
const connect = async (credential) => {
  const socket = new WebSocketPolyfill(`${url}/team/plan?token=${credential}`);
  const ended = new Promise((done) => socket.on("close", done).on("error", () => done("rejected")));
  await Promise.race([once(socket, "message").catch(() => {}), ended]);
  return { socket, ended };
};
const revokedToken = await issue("team/plan", "joe");
const revoked = await connect(revokedToken);
assert.equal((await node.request("DELETE", "/v1/document-tokens/team/plan?user=joe")).status, 204);
assert.equal(await (await connect(revokedToken)).ended, "rejected");
const renewed = await connect(await issue("team/plan", "joe"));

// Automatic versions name their authors, and a restore reaches the open editors.
const history = async () => (await get("/v1/document-history/team/plan")).versions;
const latest = await until("a version has the last edit", async () => (await history()).find(({ authors }) => authors.includes("eve")));
assert.ok(latest.is_automatic);
await node.request("POST", "/v1/versions/team/plan", { version: "final" });
for (const word of ["one", "two", "three"]) {
  const before = (await history()).at(-1).version;
  plan.text.insert(0, word);
  await until("the next version", async () => (await history()).at(-1).version !== before);
}
const versions = (await history()).map(({ is_automatic, authors }) => [is_automatic, ...authors]);
assert.deepEqual(versions, [[false], [true, "ann"], [true, "ann"]]);
assert.equal((await node.request("POST", "/v1/document-history/team/plan", { version: "final" })).status, 204);
await until("the editors see the restore", () => plan.text.toString() === merged && document.getText("text").toString() === merged);

// Export and import carry a document to Yjs and back.
const copy = new Y.Doc();
Y.applyUpdate(copy, await get("/v1/document-updates/team/plan"));
assert.equal(copy.getText("text").toString(), merged);
assert.equal((await node.request("POST", "/v1/document-updates/copy", Y.encodeStateAsUpdate(copy))).status, 204);
assert.equal(await text("copy"), merged);

// Deleting one document leaves the socket's others open.
const hits = async (word) => (await get(`/elasticsearch/documents/_search?q=text:${word}`)).hits?.hits.map(({ _id: id }) => id);
await until("the notes are indexed", async () => (await hits("draft"))?.includes("team/notes"));
await node.request("DELETE", "/v1/documents/team/notes");
assert.match((await until("the notes are closed", () => notes.events.closed)).event.reason, /deleted/);
plan.text.insert(0, "still open ");
await until("the plan is saved", () => isSaved(plan));
await until("the index follows", async () => (await hits("draft")).length === 0 && (await hits("still")).length === 1);
await until("the webhook has the deletion", () => posted.some(({ name, is_deleted }) => name === "team/notes" && is_deleted));
assert.deepEqual(new Set(posted.map(({ name }) => name)), new Set(["team/plan", "team/notes", "copy"]));

const feed = await get("/v1/document-changes");
assert.deepEqual(feed.changes.map(({ name }) => name), ["copy", "team/notes", "team/plan"]);
assert.deepEqual((await get(`/v1/document-changes?after=${feed.position}`)).changes, []);
assert.equal(await until("the token has expired", () => closeCode), 1008);
assert.equal(await revoked.ended, 1008);
assert.equal(renewed.socket.readyState, WebSocketPolyfill.OPEN);
process.exit(0);
