// The DHT and Gnutella, on a node whose only peer shares one file.
import assert from "node:assert/strict";
import { test } from "node:test";
import { click, confirm, downloaded, inspect, main, open, page, sees, type } from "./support.mjs";

const { DHT_PEER, GNUTELLA_PEER } = process.env;

test("DHT: peers and a lookup", async () => {
  await open("dht");
  await main.getByRole("group", { name: "Routing table" }).getByText(DHT_PEER).waitFor();
  await click("Look up");
  await main.getByRole("group", { name: "Closest nodes" }).getByText(DHT_PEER).waitFor();
  await inspect("dht");
});

test("Gnutella: peers, a search and a download", async () => {
  await open("gnutella");
  await click("Add a peer");
  await type("Address", GNUTELLA_PEER);
  await confirm("Connect");
  await main.getByRole("cell", { name: GNUTELLA_PEER }).waitFor();
  await type("Words", "harbour");
  // The peer is searched once its routing table has arrived.
  const found = main.getByRole("button", { name: /^Download .*harbour/ });
  for (let attempt = 0; attempt < 20 && !(await found.count()); attempt++) {
    await click("Search");
    await page.waitForTimeout(2500);
  }
  await found.click();
  await sees(/^done$/);
  assert.equal(await downloaded("Save"), "High tide at noon.");
  await inspect("gnutella");
});
