// Administration > API keys

import { time } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import { badge, button, card, confirmed, empty, field, fill, formDialog, h, heading, input, list, notice, row, select, toast } from "../../../cluster/src/console/ui.js";

/** @typedef {{id: string, name: string, scopes: string[], created_at: string, expires_at?: string, revoked_at?: string}} Key */

const DAY_MS = 86_400_000;
/** The services whose scopes can be limited to names with a prefix. */
const WITH_PREFIX = ["kv", "documents", "search", "columns", "flags", "models"];
/** The scopes of operations that the OpenAPI document does not list. */
const UNLISTED = ["flags:evaluate", "models:infer"];

/** Returns the scopes of this node's services, and their wildcards. */
async function availableScopes() {
  /** @type {{paths: Record<string, Record<string, {security?: {bearer?: string[]}[]}>>}} */
  const { paths } = await get("/openapi.json");
  const listed = Object.values(paths).flatMap(Object.values).flatMap((operation) => operation.security?.[0]?.bearer ?? []);
  const services = listed.filter((scope) => scope.endsWith(":write")).map((scope) => scope.split(":")[0]).filter((name) => listed.includes(`${name}:read`));
  const unlisted = UNLISTED.filter((scope) => services.includes(scope.split(":")[0]));
  return [...new Set(["*", "*:read", ...listed, ...unlisted, ...services.map((name) => `${name}:*`)])].toSorted();
}

/**
 * @param {string[]} available
 * @param {() => void} [remove]
 */
function scopeEditor(available, remove) {
  const prefix = input({ disabled: true });
  const scope = select([["", "Choose…"], ...available], "", { required: true });
  scope.addEventListener("change", () => prefix.toggleAttribute("disabled", !WITH_PREFIX.includes(scope.value.split(":")[0])));
  const element = h("fieldset", { class: "row" }, h("legend", {}, "Access"), field("Scope", scope), field("Only names that start with", prefix), remove && button("Remove", remove));
  return { element, read: () => (prefix.value && !prefix.disabled ? `${scope.value}:${prefix.value}` : scope.value) };
}

/** @param {string[]} available */
function scopesEditor(available) {
  const editors = new Set([scopeEditor(available)]);
  const shown = h("div", { class: "stack" }, [...editors].map((editor) => editor.element));
  const add = () => {
    const editor = scopeEditor(available, () => {
      editors.delete(editor);
      editor.element.remove();
    });
    editors.add(editor);
    shown.append(editor.element);
  };
  const element = h("div", { class: "stack whole" }, shown, row(button("Add scope", add)));
  return { element, read: () => [...editors].map((editor) => editor.read()) };
}

/** @param {Key} key */
function state({ revoked_at, expires_at }) {
  if (revoked_at) return badge("revoked", "bad");
  return expires_at && Date.parse(expires_at) <= Date.now() ? badge("expired", "warn") : badge("active", "good");
}

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export function page(main) {
  /** @param {Key} key */
  const revoke = async ({ id, name }) => {
    if (!(await confirmed(`Revoke ${name || id}?`, "Clients that use this key lose access. This cannot be undone.", "Revoke key"))) return;
    await send("DELETE", path`/v1/keys/${id}`);
    toast("The key was revoked.");
    await keys.refresh();
  };
  /** @type {import("../../../cluster/src/console/ui.js").Column<Key>[]} */
  const layout = [
    ["Name", ({ name }) => name, "wide"],
    ["ID", ({ id }) => h("code", {}, id), "nowrap"],
    ["Scopes", ({ scopes }) => scopes.join(" ")],
    ["State", state],
    ["Created", (key) => time(key.created_at), "nowrap"],
    ["Expires", (key) => time(key.expires_at) || "never", "nowrap"],
    ["", (key) => !key.revoked_at && button("Revoke", () => revoke(key), { "aria-label": `Revoke ${key.name || key.id}` })],
  ];
  const keys = list("API keys", layout, async (cursor) => {
    const reply = await get("/v1/keys", { cursor });
    return [reply.keys, reply.next];
  }, () => empty("No API keys yet", 'Keys take effect on nodes that have `auth.mode = "keys"`.'));

  const secret = h("div", { role: "status" });
  const create = async () => {
    const name = input({ required: true });
    const scopes = scopesEditor(await availableScopes());
    const lifetime = select([["", "Never"], ["1", "In a day"], ["30", "In 30 days"], ["365", "In a year"]]);
    const fields = [field("Name", name), field("Expires", lifetime), scopes.element];
    formDialog("New API key", fields, "Create", async () => {
      const expires_at = lifetime.value ? new Date(Date.now() + Number(lifetime.value) * DAY_MS).toISOString() : undefined;
      const { key } = await send("POST", "/v1/keys", { name: name.value, scopes: scopes.read(), expires_at });
      fill(secret, notice("good", h("strong", {}, "Copy the key now. It is not shown again.\n"), h("code", {}, key)));
      await keys.refresh();
    });
  };
  main.append(heading("API keys", { about: "Scoped access to all services.", actions: button("New key", create, { class: "primary" }) }), secret, card("", keys));
}
