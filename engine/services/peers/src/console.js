// Peer-to-peer > DHT

import { bytes, count, counted, duration } from "../../../cluster/src/console/format.js";
import { get, path } from "../../../cluster/src/console/http.js";
import { card, empty, field, fill, form, h, heading, input, loader, quiet, select, stats, table } from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, address: string}} Contact
 * @typedef {{id: string, families: {good: number, items: number, torrents: number}[], traffic: {received_bytes: number, sent_bytes: number}}} Status
 * @typedef {{family: string, closest: Contact[], depth: number, replies: number, took_us: number, cut_short: boolean}} Lookup
 */

/** The number of contacts that the page lists. */
const MAX_CONTACTS = 200;

/**
 * @param {string} label
 * @param {Contact[]} contacts
 */
const contactsView = (label, contacts) =>
  table(label, [["Address", ({ address }) => address, "nowrap"], ["Node ID", ({ id }) => h("code", {}, id), "nowrap"]], contacts);

/** @param {string} target */
async function findNodes(target) {
  /** @type {{reports: Lookup[]}} */
  const { reports } = await get(path`/v1/dht/lookup/${target}`);
  return reports.map(({ family, closest, depth, replies, took_us, cut_short }) => [
    quiet(`${family}: ${counted(replies, "response")} over ${counted(depth, "hop")} in ${duration(took_us / 1e6)}${cut_short ? ", timed out" : ""}`),
    closest.length ? contactsView("Closest nodes", closest) : empty("No node responded"),
  ]);
}

/** @param {string} target */
async function findPeers(target) {
  /** @type {{peers: string[]}} */
  const { peers } = await get(path`/v1/dht/peers/${target}`);
  return peers.length ? table("Peers", [["Peer", (address) => address]], peers) : empty("No peer has announced this torrent");
}

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export async function page(main, signal) {
  main.append(heading("DHT", { about: "This node's part in the BitTorrent DHT." }));
  /** @type {Status} */
  const { id } = await get("/v1/dht");

  const summary = loader(async () => {
    /** @type {Status} */
    const { families, traffic } = await get("/v1/dht");
    /** @param {keyof Status["families"][0]} name */
    const total = (name) => count(families.reduce((sum, family) => sum + family[name], 0));
    return stats([["Good contacts", total("good")], ["Stored items", total("items")], ["Torrents", total("torrents")], ["Received", bytes(traffic.received_bytes)], ["Sent", bytes(traffic.sent_bytes)]]);
  });
  const contacts = loader(async () => {
    /** @type {{nodes: Contact[]}} */
    const { nodes } = await get("/v1/dht/nodes");
    if (!nodes.length) return empty("No contacts", "Set `dht.bootstrap` or `dht.public_routers` to join a network.");
    return [contactsView("Routing table", nodes.slice(0, MAX_CONTACTS)), nodes.length > MAX_CONTACTS && quiet(`The first ${MAX_CONTACTS} of ${count(nodes.length)}.`)];
  });

  const target = input({ required: true, value: id });
  const kind = select([["nodes", "The closest nodes"], ["peers", "The peers of a torrent"]]);
  const result = h("div", { class: "stack", role: "status" });
  const lookUp = async () => fill(result, await (kind.value === "nodes" ? findNodes : findPeers)(target.value.trim()));
  main.append(summary, card("Lookup", form([field("Target", target, "40 hexadecimal digits."), field("Find", kind)], "Look up", lookUp), result), card("Routing table", contacts));
  summary.poll(signal, 3000);
  contacts.poll(signal, 3000);
}
