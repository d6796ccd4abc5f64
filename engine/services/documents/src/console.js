// Data > Documents

import { bytes, plain, time } from "../../../cluster/src/console/format.js";
import { apiKey, get, HttpError, path, send, withQuery } from "../../../cluster/src/console/http.js";
import { SharedText } from "../../../cluster/src/console/text.js";
import {
  button, card, confirmed, dialog, empty, facts, field, formDialog, h, heading, input, link, list, loader, navigate, quiet, row, table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{name: string, bytes: number, changed_at: string}} Summary
 * @typedef {{version: string, kept_at: string, authors: string[]}} Version
 * @typedef {{kept?: string, inserted?: string, deleted?: string}} Piece
 */

const RECONNECT_MS = 1000;

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [view, name]) => (view === "open" ? edit(main, signal, name) : browse(main));

const create = () => {
  const name = input({ required: true, placeholder: "team/notes" });
  formDialog("New document", field("Name", name), "Open", () => navigate("documents", "open", name.value));
};

/** @param {HTMLElement} main */
function browse(main) {
  /** @type {import("../../../cluster/src/console/ui.js").Column<Summary>[]} */
  const layout = [
    ["Name", ({ name }) => link(name, "documents", "open", name), "wide"],
    ["Size", (one) => bytes(one.bytes), "number"],
    ["Changed", (one) => time(one.changed_at), "number"],
  ];
  const documents = list("Documents", layout, async (cursor) => {
    const reply = await get("/v1/documents", { cursor });
    return [reply.documents, reply.next];
  }, () => empty("No documents yet", "Create one here, or connect a Yjs provider to `/v1/documents`."));

  const actions = button("New document", create, { class: "primary" });
  main.append(heading("Documents", { about: "Several people can edit one at the same time.", actions }), card("", documents));
}

/**
 * Returns a text area that follows the root `text` of a document.
 * @param {AbortSignal} signal
 * @param {string} name
 */
function editor(signal, name) {
  const text = new SharedText("text");
  const state = h("p", { class: "quiet", role: "status" }, "Connecting…");
  /** @type {WebSocket | undefined} */
  let socket;
  /** @param {Uint8Array | null} message */
  const transmit = (message) =>
    message && socket?.readyState === WebSocket.OPEN && socket.send(/** @type {Uint8Array<ArrayBuffer>} */ (message));
  const area = h("textarea", { id: "text", rows: 14, disabled: true });
  area.addEventListener("input", () => transmit(text.become(area.value)));

  // Shows the others' edits. The caret stays at its characters.
  const draw = () => {
    const [before, now] = [area.value, text.toString()];
    if (now === before) return;
    let same = 0;
    while (same < before.length && before[same] === now[same]) same++;
    const [start, end] = [area.selectionStart, area.selectionEnd].map((at) => (at <= same ? at : Math.max(same, at + now.length - before.length)));
    area.value = now;
    area.setSelectionRange(start, end);
  };
  const connect = () => {
    if (signal.aborted) return;
    socket = new WebSocket(location.origin.replace("http", "ws") + withQuery(path`/v1/documents/${name}`, { key: apiKey() }));
    socket.binaryType = "arraybuffer";
    socket.addEventListener("open", () => transmit(text.greeting()));
    socket.addEventListener("message", ({ data }) => {
      transmit(text.hear(new Uint8Array(data)));
      draw();
      area.disabled = false;
      state.textContent = "Connected. Your edits are shared with everyone who has this document open.";
    });
    socket.addEventListener("close", ({ code, reason }) => {
      state.textContent = reason || "Not connected. Your edits will be sent after reconnecting.";
      if (code < 4400 || code > 4499) setTimeout(connect, RECONNECT_MS);
    });
  };
  signal.addEventListener("abort", () => socket?.close());
  connect();
  return [field("Text", area), state];
}

/** @param {Piece} piece */
const marked = ({ kept, inserted, deleted }) => kept ?? (inserted ? h("ins", {}, inserted) : h("del", {}, deleted));

/**
 * @param {string} name
 * @param {string} from
 */
async function compare(name, from) {
  /** @type {{texts: Record<string, Piece[]>, values: Record<string, {from: unknown, to: unknown}>}} */
  const { texts, values } = await get(path`/v1/comparisons/${name}`, { from });
  const changes = [
    ...Object.values(texts).map((pieces) => h("pre", {}, pieces.map(marked))),
    ...Object.entries(values).map(([root, change]) => h("pre", {}, `${root}: `, h("del", {}, plain(change.from)), " ", h("ins", {}, plain(change.to)))),
  ];
  dialog(`Changes since ${from}`, (close) => [changes.length ? changes : empty("No changes"), row(button("Close", close))]);
}

/**
 * Returns `absent` for a document that has not been written yet.
 * @param {object} absent
 * @returns {(error: unknown) => object}
 */
const ifNew = (absent) => (error) => {
  if (error instanceof HttpError && error.status === 404) return absent;
  throw error;
};

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} name
 */
function edit(main, signal, name) {
  /** @param {string} version */
  const restore = async (version) => {
    if (!(await confirmed(`Restore ${version}?`, "This replaces the current content for everyone.", "Restore version"))) return;
    await send("POST", path`/v1/document-history/${name}`, { version });
    toast("The version was restored.");
    await history.refresh();
  };
  const history = loader(async () => {
    /** @type {{versions: Version[]}} */
    const { versions } = await get(path`/v1/document-history/${name}`).catch(ifNew({ versions: [] }));
    if (!versions.length) return empty("No versions yet", "Save a version to compare with it or return to it later.");
    return table("Versions", [
      ["Version", ({ version }) => version, "wide"],
      ["Saved", ({ kept_at }) => time(kept_at), "nowrap"],
      ["Authors", ({ authors }) => authors.join(", ")],
      ["", ({ version }) => row(button("Compare", () => compare(name, version)), button("Restore", () => restore(version)))],
    ], versions);
  });
  const others = loader(async () => {
    const { content: { text: _, ...roots } } = await get(path`/v1/documents/${name}`).catch(ifNew({ content: {} }));
    const shown = Object.entries(roots).map(([root, value]) => [root, plain(value)]);
    return shown.length > 0 && card("Other content", quiet("Only the plain text can be edited here."), facts(Object.fromEntries(shown)));
  });

  const saveVersion = () => {
    const version = input({ required: true });
    formDialog("Save a version", field("Version name", version), "Save", async () => {
      await send("POST", path`/v1/versions/${name}`, { version: version.value });
      await history.refresh();
    });
  };
  const remove = async () => {
    if (!(await confirmed(`Delete ${name}?`, "Its content and its versions are removed for everyone.", "Delete document"))) return;
    await send("DELETE", path`/v1/documents/${name}`);
    navigate("documents");
  };
  const actions = [button("Save a version", saveVersion), button("Delete", remove)];
  main.append(heading(name, { parent: link("Documents", "documents"), actions }), card("", editor(signal, name)), others, card("History", history));
}
