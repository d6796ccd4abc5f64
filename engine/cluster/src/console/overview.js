// The cluster's members, groups, alarms, events and load.

import { lineChart } from "./chart.js";
import { eventsCard, nodeLink } from "./events.js";
import { approximate, bytes, count, duration, time } from "./format.js";
import { get, send } from "./http.js";
import { alarmNotices, lagOf, memberState, nodeView, optionalBytes } from "./node.js";
import { badge, button, card, columns, confirmed, heading, h, link, loader, notice, prose, quiet, stats, table, tabs, toast } from "./ui.js";

/**
 * @typedef {{version: string, uptime_ms: number, alarms: {name: string, detail: string}[], last_backup?: string,
 *   last_scrub?: string, resident_bytes?: number, free_bytes?: number, last_repair?: {time: string, group: string},
 *   disk_bytes: Record<string, number>, memory_bytes: Record<string, number>}} Health
 * @typedef {{node: number, address: string, role: string, is_reachable: boolean, health?: Health}} Member
 * @typedef {{name: string, term: number, leader: number | null, commit: number, is_quiesced: boolean,
 *   replicas: {node: number, is_reachable: boolean | null, behind: number | null}[]}} Group
 * @typedef {{rate: number, errors: number, p99: number}} Load
 * @typedef {{time_ms: number, services: Record<string, Load>, resident_bytes: Record<string, number>,
 *   disk_bytes: Record<string, number>, memory_bytes: Record<string, number>}} Sample
 * @typedef {{cluster: string, node: number, members: Member[], groups: Group[], history: Sample[],
 *   events: import("./events.js").ClusterEvent[]}} Overview
 */

const POLL_MS = 3000;
/** The number of lines in a chart. Those with the highest peaks are drawn. */
const MAX_SERIES = 8;
/** The number of events on the first page. */
const RECENT_EVENTS = 5;

/** @type {import("./ui.js").Page} */
export function page(main, signal, [view, id]) {
  const isHour = view === "hour";
  const content = loader(async () => {
    /** @type {Overview} */
    const overview = await get("/v1/cluster/overview", { period: isHour ? "1h" : undefined });
    if (view === "node") return nodeView(overview, id);
    if (view === "events") return eventsCard(overview.events);

    const { events } = overview;
    return [
      summary(overview),
      quorumNotice(overview),
      overview.members.map(alarmNotices),
      members(overview),
      eventsCard(events.slice(0, RECENT_EVENTS), events.length > RECENT_EVENTS && h("p", {}, link(`All ${events.length} events`, "cluster", "events"))),
      tabs([["Five minutes", "cluster"], ["One hour", "cluster", "hour"]], isHour ? "One hour" : "Five minutes"),
      charts(overview),
      groups(overview),
    ];
  });
  if (view === "events") main.append(heading("Cluster events", { parent: link("Overview", "cluster"), about: "What this node has observed since it started." }));
  else if (view !== "node") main.append(heading("Overview"));
  main.append(content);
  content.poll(signal, POLL_MS);
}

/** @param {string | undefined} when */
const ago = (when) => (when ? `${duration(Math.max(1, Math.round((Date.now() - Date.parse(when)) / 1000)))} ago` : "None yet");

/** @param {Overview} overview */
function summary({ cluster, members: all, groups: [main], history }) {
  const reachable = all.filter((member) => member.is_reachable).length;
  const loads = Object.values(history.at(-1)?.services ?? {});
  /** @param {"last_backup" | "last_scrub"} name */
  const latest = (name) => all.flatMap((member) => member.health?.[name] ?? []).toSorted().at(-1);
  return stats([
    ["Cluster", cluster],
    ["Members up", `${reachable} of ${all.length}`, reachable < all.length ? "bad" : "good"],
    ["Leader", main?.leader ? `Node ${main.leader}` : "None", main?.leader ? "" : "bad"],
    ["Requests/s", approximate(loads.reduce((sum, load) => sum + load.rate, 0))],
    ["Last backup", ago(latest("last_backup"))],
    ["Last scrub", ago(latest("last_scrub"))],
  ]);
}

/**
 * Explains a loss of quorum. During a membership change, both the old and the new voters need a majority.
 * @param {Overview} overview
 */
function quorumNotice({ members: all, node }) {
  const configurations = ["leaving", "coming"].map((other) => all.filter(({ role }) => role === "voter" || role === other));
  const voters = configurations.find((some) => some.length > 0 && 2 * some.filter((member) => member.is_reachable).length <= some.length);
  if (!voters) return null;

  const down = voters.filter((member) => !member.is_reachable).map((member) => `node ${member.node} (${member.address})`);
  return notice("bad",
    h("strong", {}, `No quorum: node ${node} cannot reach ${new Intl.ListFormat("en").format(down)}.\n`),
    `Its writes and linearizable reads fail until ${Math.floor(voters.length / 2) + 1} of the ${voters.length} voters are connected. `,
    "Start those members or repair the network, and the cluster resumes by itself. If only this node is cut off, the others still work.\n",
    prose("Only if they are lost for good, stop all nodes and run `engine cluster recover --data DIR` on each. It changes nothing, and shows which has the most data. "),
    "Then follow “Recover from loss of quorum” in the manual.");
}

/**
 * Returns one line per name.
 * @param {Sample[]} history
 * @param {(sample: Sample) => [name: string, value: number][]} values
 * @param {number} [whenAbsent] The value where a sample lacks the name. Without it, the line has a gap.
 */
function lines(history, values, whenAbsent) {
  const samples = history.map((sample) => new Map(values(sample)));
  const byPeak = samples.flatMap((sample) => [...sample]).toSorted(([, one], [, other]) => other - one);
  const names = [...new Set(byPeak.map(([name]) => name))].slice(0, MAX_SERIES).toSorted();
  return names.map((name) => ({
    name,
    points: history.map(({ time_ms: x }, at) => {
      const y = samples[at].get(name) ?? whenAbsent;
      return y === undefined ? null : { x, y };
    }),
  }));
}

/** @param {number} milliseconds */
const timeOfDay = (milliseconds) => time(milliseconds).slice(11);

/** @type {(measure: keyof Load) => (sample: Sample) => [string, number][]} */
const byService = (measure) => (sample) => Object.entries(sample.services).map(([name, load]) => [name, load[measure]]);

/** @param {Overview} overview */
function charts({ history, node }) {
  const rates = lines(history, byService("rate"), 0);
  // The same services in the same colours.
  /** @param {keyof Load} measure */
  const alike = (measure) => rates.map(({ name }, colour) => ({
    name,
    colour,
    points: history.map((sample) => (sample.services[name] ? { x: sample.time_ms, y: sample.services[name][measure] } : null)),
  }));
  const errors = lines(history, (sample) => byService("errors")(sample).filter(([, rate]) => rate > 0), 0);
  const memory = lines(history, (sample) => Object.entries(sample.resident_bytes).map(([id, size]) => [`node ${id}`, size]));

  const xs = history.map((sample) => sample.time_ms);
  /** @type {(title: string, series: import("./chart.js").Series[], y: (value: number) => string, base?: number) => HTMLElement} */
  const chart = (title, series, y, base) => card(title, lineChart(title, series, { x: timeOfDay, y, base, xs }));
  return columns(
    chart("Requests per second", rates, approximate),
    chart("Latency, 99th percentile", alike("p99"), duration),
    chart("Resident memory", memory, bytes, 1024),
    chart(`Memory by service on node ${node}`, lines(history, (sample) => Object.entries(sample.memory_bytes)), bytes, 1024),
    chart(`Disk space by service on node ${node}`, lines(history, (sample) => Object.entries(sample.disk_bytes)), bytes, 1024),
    errors.length > 0 && chart("Server errors per second", errors, approximate));
}

/** @param {number} to */
const transfer = async (to) => {
  if (!(await confirmed(`Make node ${to} the leader?`, "Writes pause briefly during the transfer.", "Transfer leadership"))) return;
  await send("POST", "/v1/cluster/transfer", { to });
  toast(`Leadership is being transferred to node ${to}.`);
};

/** @param {Overview} overview */
function members(overview) {
  const leader = overview.groups[0]?.leader;
  return card("Members", table("Members", [
    ["Node", ({ node }) => [nodeLink(node), node === overview.node && quiet(" (this one)")], "nowrap"],
    ["State", (member) => memberState(member, leader)],
    ["Peer address", ({ address }) => address, "nowrap"],
    ["Version", ({ health }) => health?.version],
    ["Uptime", ({ health }) => health && duration(Math.round(health.uptime_ms / 1000)), "number"],
    ["Memory", ({ health }) => optionalBytes(health?.resident_bytes), "number"],
    ["Free disk", ({ health }) => optionalBytes(health?.free_bytes), "number"],
    ["Last backup", ({ health }) => health && (time(health.last_backup) || quiet("none")), "nowrap"],
    ["Last scrub", ({ health }) => health && (time(health.last_scrub) || quiet("none")), "nowrap"],
    ["", ({ node, role, is_reachable }) => node !== leader && role === "voter" && is_reachable &&
      button("Make leader", () => transfer(node), { "aria-label": `Make leader: node ${node}` })],
  ], overview.members));
}

/** @type {(member: Member) => import("./ui.js").Column<Group>} */
const lag = ({ node }) => [`Lag of node ${node}`, (group) => lagOf(group, node), "number"];

/** @param {Overview} overview */
function groups(overview) {
  return card("Raft groups", table("Raft groups", [
    ["Group", ({ name }) => name],
    ["State", ({ leader, is_quiesced }) => (is_quiesced ? badge("idle") : leader ? badge("active", "good") : badge("no leader", "bad"))],
    ["Leader", ({ leader }) => leader && `Node ${leader}`, "nowrap"],
    ["Term", ({ term }) => term, "number"],
    ["Commit index", ({ commit }) => count(commit), "number"],
    ...overview.members.map(lag),
  ], overview.groups));
}
