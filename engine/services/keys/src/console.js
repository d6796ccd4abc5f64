// Administration > API keys

import { time } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import { badge, button, card, confirmed, empty, field, fill, formDialog, h, heading, input, list, notice, select, toast } from "../../../cluster/src/console/ui.js";

/** @typedef {{id: string, name: string, scopes: string[], created_at: string, expires_at?: string, revoked_at?: string}} Key */

const DAY_MS = 86_400_000;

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
  const create = () => {
    const name = input({ required: true });
    const scopes = input({ required: true, placeholder: "kv:read search:*" });
    const lifetime = select([["", "Never"], ["1", "In a day"], ["30", "In 30 days"], ["365", "In a year"]]);
    const fields = [field("Name", name), field("Scopes", scopes, "Separated by spaces. `*` grants all."), field("Expires", lifetime)];
    formDialog("New API key", fields, "Create", async () => {
      const expires_at = lifetime.value ? new Date(Date.now() + Number(lifetime.value) * DAY_MS).toISOString() : undefined;
      const { key } = await send("POST", "/v1/keys", { name: name.value, scopes: scopes.value.trim().split(/\s+/), expires_at });
      fill(secret, notice("good", h("strong", {}, "Copy the key now. It is not shown again.\n"), h("code", {}, key)));
      await keys.refresh();
    });
  };
  main.append(heading("API keys", { about: "Scoped access to all services.", actions: button("New key", create, { class: "primary" }) }), secret, card("", keys));
}
