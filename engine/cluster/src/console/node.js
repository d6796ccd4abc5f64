// One member: its health, its replicas, its resources by service, and its events.

import { barChart } from "./chart.js";
import { eventsCard } from "./events.js";
import { bytes, count, duration, time } from "./format.js";
import { badge, card, columns, empty, facts, h, heading, link, notice, prose, table } from "./ui.js";

/** @typedef {import("./overview.js").Overview} Overview */
/** @typedef {import("./overview.js").Member} Member */

/**
 * @param {Member} member
 * @param {number | null | undefined} leader
 */
export function memberState({ node, role, is_reachable }, leader) {
  if (!is_reachable) return badge("unreachable", "bad");
  return node === leader ? badge("leader", "info") : badge(role, "good");
}

/** @param {Member} member */
export const alarmNotices = ({ node, health }) =>
  (health?.alarms ?? []).map(({ name, detail }) => notice("bad", h("strong", {}, `${name} on node ${node}: `), prose(detail)));

/**
 * Returns a replica's lag, as its group's leader reports it.
 * @param {import("./overview.js").Group} group
 * @param {number} node
 */
export function lagOf({ replicas }, node) {
  const replica = replicas.find((one) => one.node === node);
  if (replica?.is_reachable === false) return badge("unreachable", "bad");
  return typeof replica?.behind === "number" ? count(replica.behind) : "–";
}

/** @param {number | undefined} size */
export const optionalBytes = (size) => size !== undefined && bytes(size);

/**
 * @param {string} title
 * @param {Record<string, number>} sizes
 */
function sizesCard(title, sizes) {
  const largestFirst = Object.entries(sizes).toSorted(([, one], [, other]) => other - one);
  return card(title, largestFirst.length ? barChart(title, largestFirst, bytes) : empty("Not measured yet"));
}

/**
 * @param {Overview} overview
 * @param {string} id
 */
export function nodeView({ members, groups, events, node: observer }, id) {
  const parent = link("Overview", "cluster");
  const member = members.find(({ node }) => String(node) === id);
  if (!member) return [heading(`Node ${id}`, { parent }), empty("The cluster has no such member")];

  const { node, address, health } = member;
  const details = facts({
    "Peer address": address,
    Version: health?.version,
    Uptime: health && duration(Math.round(health.uptime_ms / 1000)),
    Memory: optionalBytes(health?.resident_bytes),
    "Free disk": optionalBytes(health?.free_bytes),
    "Last backup": time(health?.last_backup),
    "Last scrub": time(health?.last_scrub),
    "Last repair": health?.last_repair && `${time(health.last_repair.time)}, of ${health.last_repair.group}`,
  });
  const replicas = table("Replicas", [
    ["Group", ({ name }) => name],
    ["Role", ({ leader }) => (!member.is_reachable ? "–" : leader === node ? badge("leader", "info") : "follower")],
    ["Lag", (group) => lagOf(group, node), "number"],
  ], groups);
  return [
    heading(`Node ${node}`, { parent, status: memberState(member, groups[0]?.leader) }),
    !member.is_reachable && notice("bad", `It does not respond to node ${observer}. Check that its process runs, and that ${address} is reachable.`),
    alarmNotices(member),
    columns(card("Health", details), card("Replicas", replicas)),
    health && columns(sizesCard("Memory by service", health.memory_bytes), sizesCard("Disk space by service", health.disk_bytes)),
    eventsCard(events.filter((event) => event.node === node)),
  ];
}
