// The audit trail.

import { time } from "./format.js";
import { get } from "./http.js";
import { card, empty, field, heading, list, row, searchBox } from "./ui.js";

/** @typedef {{time: string, actor: string, service: string, operation: string, resource: string, outcome: string}} Entry */

/** @type {import("./ui.js").Page} */
export function page(main) {
  const filter = searchBox("Actor, operation or resource", () => entries.refresh());
  /** @param {Entry} entry */
  const matches = ({ actor, operation, resource }) => `${actor} ${operation} ${resource}`.toLowerCase().includes(filter.value.trim().toLowerCase());
  /** @type {import("./ui.js").Column<Entry>[]} */
  const layout = [
    ["Time", (entry) => time(entry.time), "nowrap"],
    ["Actor", (entry) => entry.actor, "nowrap"],
    ["Operation", (entry) => entry.operation, "nowrap"],
    ["Resource", (entry) => entry.resource, "wide"],
    ["Outcome", (entry) => entry.outcome],
  ];
  const entries = list("Audit entries", layout, async (cursor) => {
    const reply = await get("/v1/audit", { cursor, limit: filter.value ? 1000 : 50 });
    return [reply.entries.filter(matches), reply.next];
  }, () => empty("No entries"));
  main.append(heading("Audit trail", { about: "Who changed what, newest first." }), card("", row(field("Filter", filter)), entries));
}
