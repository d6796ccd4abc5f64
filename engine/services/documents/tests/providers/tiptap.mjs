// Two Tiptap editors on different nodes type through a partition and a crash, and close their tabs before the partition heals.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { delimiter } from "node:path";
import { cluster, listen, load, pause, until } from "./nodes.mjs";

const APPLICATION = `
import { HocuspocusProvider } from "@hocuspocus/provider";
import { Editor } from "@tiptap/core";
import Collaboration from "@tiptap/extension-collaboration";
import StarterKit from "@tiptap/starter-kit";

window.provider = new HocuspocusProvider({ url: new URLSearchParams(location.search).get("url"), name: "page", delay: 100, minDelay: 100 });
const extensions = [StarterKit.configure({ undoRedo: false }), Collaboration.configure({ document: provider.document })];
window.editor = new Editor({ element: document.body.appendChild(document.createElement("div")), extensions });
`;
const stdin = { contents: APPLICATION, resolveDir: process.env.HOLDFAST_PROVIDERS };
const bundle = load("esbuild").buildSync({ stdin, bundle: true, write: false }).outputFiles[0].text;
const site = await listen(
  createServer((request, response) => {
    const isScript = request.url === "/editor.js";
    response.writeHead(200, { "Content-Type": `text/${isScript ? "javascript" : "html"}; charset=utf-8` });
    response.end(isScript ? bundle : '<!doctype html><body><script src="/editor.js"></script>');
  }),
);

const { nodes, partition } = await cluster(["--set", `http.origins=["http://127.0.0.1:${site}"]`]);
const { chromium } = createRequire(`${process.env.HOLDFAST_PLAYWRIGHT}/`)("playwright-core");
const executablePath = process.env.PATH.split(delimiter).map((folder) => `${folder}/chromium`).find(existsSync);
const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args });

const address = (node, query) => `ws://127.0.0.1:${node.port}/v1/documents${query}`;
const isSaved = (page) => page.evaluate("provider.synced && !provider.hasUnsyncedChanges");
async function open(node, query) {
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${site}/?url=${encodeURIComponent(address(node, query))}`);
  await until("the editor is synced", () => isSaved(page));
  return page;
}
async function type(page, words) {
  await page.locator(".tiptap").click();
  await page.keyboard.press("Control+End");
  await page.keyboard.type(words);
}

// The backend creates the first content as nodes.
const bold = { $yjs: "xml_text", delta: [{ insert: "<Plan>", attributes: { bold: {} } }] };
const heading = { $yjs: "element", name: "heading", members: { level: 1 }, children: [bold] };
const create = { changes: [{ insert: { to: "default", values: [heading, { $yjs: "element", name: "paragraph" }] } }] };
await until("the document is created", async () => (await nodes[0].request("POST", "/v1/documents/page", create)).status === 204);

const [ann, bob, careful] = [await open(nodes[0], "?w=1"), await open(nodes[1], "?w=1"), await open(nodes[2], "")];
assert.equal(await ann.evaluate("editor.getHTML()"), "<h1><strong>&lt;Plan&gt;</strong></h1><p></p>");
await type(ann, "before ");
await until("the edit reaches another node", async () => (await bob.evaluate("editor.getText()")).includes("before "));

partition(true);
await type(ann, "apart-one ");
await type(bob, "apart-two ");
await type(careful, "unconfirmed ");
await until("the edits are saved without a quorum", async () => (await isSaved(ann)) && (await isSaved(bob)));
await nodes[0].kill();
await type(ann, "while-down ");
await nodes[0].start();
await ann.evaluate((url) => provider.configuration.websocketProvider.setConfiguration({ url }), address(nodes[0], "?w=1"));
await until("the edits are saved after the restart", () => isSaved(ann));
assert.equal((await nodes[0].request("GET", "/readyz?service=documents")).status, 200);
assert.equal((await nodes[0].request("GET", "/readyz")).status, 503);
await pause(500);
assert.equal(await isSaved(careful), false, "by default, saved means on a majority");

await Promise.all([ann.close(), bob.close()]);
for (const node of nodes.slice(0, 2)) {
  await node.kill();
  await node.start();
}
partition(false);

const third = await open(nodes[2], "");
const words = ["before", "apart-one", "apart-two", "while-down", "unconfirmed"];
await until("the third editor sees everything", async () => {
  const text = await third.evaluate("editor.getText()");
  return words.every((word) => text.split(word).length === 2);
});
await until("the careful editor's edit is saved", () => isSaved(careful));

// The backend edits a nested text by its id.
const { roots } = (await nodes[2].request("GET", "/v1/document-trees/page")).body;
const change = { write: { to: roots.default.children[0].children[0].id, text: " B", marks: {} } };
assert.equal((await nodes[2].request("POST", "/v1/documents/page", { changes: [change] })).status, 204);
await until("the editor shows it", async () => (await third.evaluate("editor.getHTML()")).startsWith("<h1><strong>&lt;Plan&gt;</strong> B</h1>"));
await browser.close();
process.exit(0);
