// Data > Vector clocks

import { time } from "../../../cluster/src/console/format.js";
import { get, path, send, withQuery } from "../../../cluster/src/console/http.js";
import {
  button, card, confirmed, empty, field, form, formDialog, h, heading, input, link, list, loader, navigate, notice, quiet, select, table, toast,
} from "../../../cluster/src/console/ui.js";

/** @typedef {{value: string, content_type: string, is_base64?: boolean, written_at: string}} Sibling */

/** @type {[string, string][]} */
const RULES = [["last_writer", "Keep the latest"], ["union", "Union of JSON arrays"], ["greatest", "Keep the greatest"], ["keep_all", "Keep all in one array"]];

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, _, [view, key]) => (view === "key" ? edit(main, key) : browse(main));

const writeValue = () => {
  const key = input({ required: true });
  const value = h("textarea", { rows: 4 });
  formDialog("Write a value", [field("Key", key, "If it exists, the value becomes a sibling."), field("Value", value)], "Write", async () => {
    await send("PUT", path`/v1/clocks/keys/${key.value}`, { value: value.value });
    navigate("clocks", "key", key.value);
  });
};

/** @param {HTMLElement} main */
function browse(main) {
  /** @type {import("../../../cluster/src/console/ui.js").Column<string>[]} */
  const layout = [["Key", (key) => link(key, "clocks", "key", key), "wide"]];
  const keys = list("Keys", layout, async (cursor) => {
    const reply = await get("/v1/clocks/keys", { cursor });
    return [reply.keys, reply.next];
  }, () => empty("No keys yet", "Write one here, with `engine clocks put`, or with a Riak client."));

  const actions = button("Write a value", writeValue, { class: "primary" });
  main.append(heading("Vector clocks", { about: "Keys that keep concurrent writes as siblings.", actions }), card("", keys));
}

/**
 * @param {HTMLElement} main
 * @param {string} key
 */
function edit(main, key) {
  const target = path`/v1/clocks/keys/${key}`;
  const content = loader(async () => {
    /** @type {{context: string, values: Sibling[]}} */
    const { context, values } = await get(target);
    const hasSiblings = values.length > 1;
    /** @param {() => Promise<unknown>} write */
    const replace = async (write) => {
      if (hasSiblings && !(await confirmed(`Replace ${values.length} siblings?`, "The key keeps no history of them.", "Replace siblings"))) return;
      await write();
      toast("Saved.");
      await content.refresh();
    };
    const remove = async () => {
      if (!(await confirmed(`Delete ${key}?`, "Values that were written since this page was loaded are kept.", "Delete key"))) return;
      await send("DELETE", withQuery(target, { context }));
      navigate("clocks");
    };

    /** @param {Sibling} sibling */
    const keep = ({ value, content_type, is_base64 }) => replace(() => send("PUT", target, { value, content_type, is_base64, context }));
    const only = values.length === 1 && !values[0].is_base64 ? values[0] : undefined;
    const value = h("textarea", { rows: 5 }, only?.value);
    const rule = select(RULES);
    return [
      hasSiblings && notice("warn", `${values.length} concurrent writes are in conflict. Keep one, merge them, or write a new value.`),
      card("Values", values.length ? table("Values", [
        ["Value", (one) => [one.value, one.is_base64 && quiet(" (base64)")], "wide"],
        ["Type", (one) => one.content_type, "nowrap"],
        ["Written", (one) => time(one.written_at), "nowrap"],
        ["", (one) => hasSiblings && button("Keep this", () => keep(one))],
      ], values) : empty("The key has no value")),
      hasSiblings && card("Merge", form(field("Rule", rule), "Merge", () => replace(() => send("POST", target, { rule: rule.value })))),
      card("Replace", form(field("New value", value), "Save",
        () => replace(() => send("PUT", target, { value: value.value, content_type: only?.content_type, context })), values.length > 0 && button("Delete", remove))),
    ];
  });
  main.append(heading(key, { parent: link("Vector clocks", "clocks") }), content);
}
