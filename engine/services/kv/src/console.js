// The keys of the store.

import { query, read } from "./api.js";
import { readable } from "./schema.js";
import { fault, following, make, table } from "./show.js";

const COLUMNS = ["key", "value", "version", "mod_revision"];
const REPLY = { $ref: "#/components/schemas/RangeReply" };

export function page(main, leaving, _, api) {
  const found = make("div");
  const prefix = make("input", { id: "prefix", autocomplete: "off" });
  const list = async (cursor) => {
    const asked = query({ prefix: prefix.value, limit: 100, ...(cursor && { cursor }) });
    const reply = await read(`/v1/kv/range?${asked}`, { signal: leaving }).catch((error) => error);
    if (reply instanceof Error) return found.replaceChildren(fault(reply));
    if (!cursor) found.replaceChildren();
    found.append(table(readable(api, REPLY, reply).kvs, COLUMNS), following(reply, list));
  };
  const submit = (event) => { event.preventDefault(); list() };
  main.append(make("h1", {}, "Keys"),
    make("form", { submit, class: "buttons" }, make("label", { for: "prefix" }, "Prefix"), prefix, make("button", {}, "List")),
    found);
  list();
}
