// Peer-to-peer > Gnutella

import { bytes, duration } from "../../../cluster/src/console/format.js";
import { download, get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, confirmed, empty, field, fill, form, formDialog, h, heading, input, loader, progress, quiet, row, table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{address: string, agent: string, role: string, seconds: number, received_bytes: number, sent_bytes: number}} Peer
 * @typedef {{hash: string, name: string, size: number, sources: unknown[]}} Found
 * @typedef {{id: string, is_over: boolean, is_unserved: boolean, results: Found[]}} Search
 * @typedef {{hash: string, name: string, bytes: number, size?: number, state: string, error?: string}} Download
 */

/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { done: "good", failed: "bad", fetching: "info" };
const POLL_MS = 1000;

const connect = () => {
  const address = input({ required: true, placeholder: "host:port" });
  formDialog("Connect to a peer", field("Address", address), "Connect", () => send("POST", "/v1/gnutella/peers", { address: address.value.trim() }));
};

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export async function page(main, signal) {
  main.append(heading("Gnutella", { about: "File search and downloads in a Gnutella network." }));
  await get("/v1/gnutella/peers");

  const downloads = loader(() => downloadsView(downloads.refresh));
  const peers = loader(peersView);
  main.append(card("Search", searchView(signal, downloads.refresh)), card("Downloads", downloads), card("Peers", peers, row(button("Add a peer", connect))));
  downloads.poll(signal, POLL_MS);
  peers.poll(signal, 3 * POLL_MS);
}

/**
 * @param {AbortSignal} signal
 * @param {() => Promise<void>} started
 */
function searchView(signal, started) {
  const words = input({ type: "search", required: true });
  const results = h("div", { class: "stack" });
  /** @param {Found} file */
  const start = async ({ hash, name }) => {
    await send("POST", "/v1/gnutella/downloads", { hash, name });
    toast("The download has started.");
    await started();
  };
  let current = new AbortController();
  const search = async () => {
    current.abort();
    const own = new AbortController();
    current = own;
    /** @type {Search} */
    const { id } = await send("POST", "/v1/gnutella/searches", { words: words.value });
    const found = loader(async () => {
      /** @type {Search} */
      const { is_over, is_unserved, results: files } = await get(path`/v1/gnutella/searches/${id}`);
      if (is_over) own.abort();
      if (!files.length) return is_over ? empty(is_unserved ? "No peer received the search" : "Nothing was found") : quiet("Searching…");
      return table("Results", [
        ["File", ({ name }) => name, "wide"],
        ["Size", ({ size }) => bytes(size), "number"],
        ["Sources", ({ sources }) => sources.length, "number"],
        ["", (file) => button("Download", () => start(file), { "aria-label": `Download ${file.name}` }), "number"],
      ], files);
    });
    fill(results, found);
    found.poll(AbortSignal.any([signal, own.signal]), POLL_MS);
  };
  return [form(field("Words", words), "Search", search), results];
}

/** @param {Download} file */
const save = ({ hash, name }) => download(path`/v1/gnutella/downloads/${hash}/file`, name);

/** @param {() => Promise<void>} refresh */
async function downloadsView(refresh) {
  /** @type {{items: Download[], next?: string}} */
  const { items, next } = await get("/v1/gnutella/downloads", { limit: 100 });
  if (!items.length) return empty("No downloads", "Search for a file to download it to this node.");
  /** @param {Download} file */
  const remove = async ({ hash, name }) => {
    if (!(await confirmed(`Remove ${name}?`, "The downloaded data is deleted from the node.", "Remove download"))) return;
    await send("DELETE", path`/v1/gnutella/downloads/${hash}`);
    await refresh();
  };
  return [table("Downloads", [
    ["File", ({ name, error }) => [name, error && quiet(`\n${error}`)], "wide"],
    ["State", ({ state }) => badge(state, TONES[state])],
    ["Progress", (file) => progress(`Progress of ${file.name}`, file.bytes, file.size ?? Math.max(2 * file.bytes, 1))],
    ["Size", ({ size }) => size !== undefined && bytes(size), "number"],
    ["", (file) => row(file.state === "done" && button("Save", () => save(file)), button("Remove", () => remove(file)))],
  ], items), next && quiet("The first 100 are shown.")];
}

async function peersView() {
  /** @type {{links: Peer[]}} */
  const { links } = await get("/v1/gnutella/peers");
  if (!links.length) return empty("No peers", "Add one, or set `gnutella.peers`.");
  return table("Peers", [
    ["Address", ({ address }) => address, "nowrap"],
    ["Role", ({ role }) => role],
    ["Program", ({ agent }) => agent, "wide"],
    ["Connected for", ({ seconds }) => duration(seconds), "number"],
    ["Received", (peer) => bytes(peer.received_bytes), "number"],
    ["Sent", (peer) => bytes(peer.sent_bytes), "number"],
  ], links);
}
