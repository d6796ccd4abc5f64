// Data > Key-value

import { bytes, count } from "../../cluster/src/console/format.js";
import { get, HttpError, path, send } from "../../cluster/src/console/http.js";
import {
  button, card, confirmed, empty, field, form, formDialog, h, heading, input, link, list, loader, navigate, quiet, row, searchBox, table, toast,
} from "../../cluster/src/console/ui.js";

/** @typedef {{key: string, value?: string, version: number, mod_revision: number}} Pair The key is percent-encoded, the value base64. */

const PREVIEW_CHARS = 120;
const MAX_VERSIONS = 20;

/** @type {import("../../cluster/src/console/ui.js").Page} */
export const page = (main, _, [view, key]) => (view === "key" ? edit(main, key) : browse(main));

/** @param {string} key */
function readable(key) {
  try {
    return decodeURIComponent(key);
  } catch {
    return key;
  }
}

/** @param {Pair} pair */
const raw = ({ value = "" }) => Uint8Array.from(atob(value), (letter) => letter.charCodeAt(0));

/**
 * Returns the value as text, or null if it is binary.
 * @param {Pair} pair
 */
function text(pair) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(raw(pair));
  } catch {
    return null;
  }
}

/** @param {Pair} pair */
function preview(pair) {
  const value = text(pair);
  if (value === null) return quiet(`binary, ${bytes(raw(pair).length)}`);
  return value.length > PREVIEW_CHARS ? `${value.slice(0, PREVIEW_CHARS)}…` : value;
}

/**
 * Changes a key unless somebody else has since the given revision, which is 0 for a new key.
 * @param {string} key
 * @param {number} revision
 * @param {string | null} value Null deletes the key.
 */
async function change(key, revision, value) {
  const encoded = btoa(Array.from(new TextEncoder().encode(value ?? ""), (byte) => String.fromCharCode(byte)).join(""));
  const operation = value === null ? { delete: { key } } : { put: { key, value: encoded } };
  const reply = await send("POST", "/v1/kv/txn", { compare: [{ key, op: "=", mod_revision: revision }], success: [operation] });
  if (!reply.succeeded) throw new Error(revision ? "The key has changed since it was loaded. Reload the page." : "The key already exists.");
}

const create = () => {
  const name = input({ required: true });
  const value = h("textarea", { rows: 6 });
  formDialog("New key", [field("Key", name), field("Value", value)], "Create", async () => {
    const key = encodeURIComponent(name.value);
    await change(key, 0, value.value);
    navigate("kv", "key", key);
  });
};

/** @param {HTMLElement} main */
function browse(main) {
  const prefix = searchBox("The beginning of the keys", () => keys.refresh());
  /** @type {import("../../cluster/src/console/ui.js").Column<Pair>[]} */
  const layout = [
    ["Key", ({ key }) => link(readable(key), "kv", "key", key), "wide"],
    ["Value", preview, "wide"],
    ["Version", ({ version }) => count(version), "number"],
    ["Revision", ({ mod_revision }) => count(mod_revision), "number"],
  ];
  const keys = list("Keys", layout, async (cursor) => {
    const reply = await get(`/v1/kv/range?prefix=${encodeURIComponent(prefix.value)}&limit=50${cursor ? path`&cursor=${cursor}` : ""}`);
    return [reply.kvs, reply.next];
  }, () => (prefix.value ? empty("No key has this prefix") : empty("No keys yet", "Create one here, with `engine kv put`, or with any etcd client.")));

  const actions = button("New key", create, { class: "primary" });
  main.append(heading("Key-value", { about: "Linearizable keys, shared with etcd clients.", actions }), card("", row(field("Prefix", prefix)), keys));
}

/**
 * Reads a key, or returns null if it did not exist or the revision has been compacted.
 * @param {string} key
 * @param {number} [revision]
 * @returns {Promise<Pair | null>}
 */
async function read(key, revision) {
  const encoded = key.replace(/[^\w%./~-]/g, encodeURIComponent);
  const reply = await get(`/v1/kv/range?key=${encoded}${revision ? `&revision=${revision}` : ""}`).catch((error) => {
    if (error instanceof HttpError && error.status === 410) return { kvs: [] };
    throw error;
  });
  return reply.kvs[0] ?? null;
}

/** @param {Pair} latest */
async function history(latest) {
  const versions = [latest];
  for (let last = latest; last.version > 1 && versions.length < MAX_VERSIONS; last = versions[versions.length - 1]) {
    const earlier = await read(last.key, last.mod_revision - 1);
    if (!earlier) break;
    versions.push(earlier);
  }
  return [table("History", [
    ["Version", ({ version }) => count(version), "nowrap"],
    ["Revision", ({ mod_revision }) => count(mod_revision), "nowrap"],
    ["Value", preview, "wide"],
  ], versions), versions.length < latest.version && quiet("Earlier versions are not shown, or have been compacted.")];
}

/**
 * @param {HTMLElement} main
 * @param {string} key
 */
function edit(main, key) {
  const content = loader(async () => {
    const pair = await read(key);
    if (!pair) return empty("The key does not exist");
    const remove = button("Delete", async () => {
      if (!(await confirmed(`Delete ${readable(key)}?`, "Clients that read or watch the key lose it at once.", "Delete key"))) return;
      await change(pair.key, pair.mod_revision, null);
      navigate("kv");
    });
    const value = h("textarea", { rows: 10 }, text(pair));
    const save = async () => {
      await change(pair.key, pair.mod_revision, value.value);
      toast("Saved.");
      await content.refresh();
    };
    // A text area changes carriage returns.
    const isEditable = value.value === text(pair);
    const editor = isEditable
      ? form(field("Value", value, "Saving also detaches the key from its lease, if it has one."), "Save", save, remove)
      : [empty("This value cannot be edited here", "It is binary or has carriage returns. Use `engine kv put`."), row(remove)];
    return [card("", editor), card("History", await history(pair))];
  });
  main.append(heading(readable(key), { parent: link("Key-value", "kv") }), content);
}
