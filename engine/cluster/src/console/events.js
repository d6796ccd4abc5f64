// The list of a cluster's recent events.

import { time } from "./format.js";
import { badge, card, empty, link, prose, table } from "./ui.js";

/** @typedef {{time_ms: number, kind: string, node: number, detail: string}} ClusterEvent */

/** @type {Record<string, import("./ui.js").Tone>} */
const TONES = { election: "info", reachability: "warn", alarm: "bad", "alarm-cleared": "good", backup: "good", repair: "warn" };

/** @param {number} node */
export const nodeLink = (node) => link(`Node ${node}`, "cluster", "node", node);

/**
 * @param {ClusterEvent[]} events
 * @param {import("./ui.js").Content} [footer]
 */
export function eventsCard(events, footer) {
  if (!events.length) return card("Events", empty("No events yet", "Elections, membership changes, alarms, backups and repairs appear here."));
  return card("Events", table("Events", [
    ["Time", ({ time_ms }) => time(time_ms), "nowrap"],
    ["Node", ({ node }) => nodeLink(node), "nowrap"],
    ["Event", ({ kind }) => badge(kind, TONES[kind]), "nowrap"],
    ["Detail", ({ detail }) => prose(detail), "wide"],
  ], events), footer);
}
