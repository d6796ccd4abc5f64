// The daily task of each service, on the cluster of `engine demo`.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import {
  api, choose, click, confirm, downloaded, engine, follow, inspect, main, MARKUP, newPage, open, page, sees, type, upload, url,
} from "./support.mjs";

const fixture = (name) => fileURLToPath(new URL(`../../../../../../fixtures/${name}`, import.meta.url));
const isAudited = async (operation) => (await (await fetch(`${url}v1/audit`)).text()).includes(operation);
const nodeUrl = (node) => `http://127.0.0.1:${Number(new URL(url).port) + node - 1}/`;
const cell = (name) => main.getByRole("cell", { name, exact: true }).first();

test("the first page is small, and shows every member and the load", async () => {
  await open("");
  await sees("3 of 3");
  const size = await page.evaluate(() => [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")]
    .filter((one, at, all) => all.findIndex(({ name }) => name === one.name) === at).reduce((sum, one) => sum + one.transferSize, 0));
  console.log(`the first page loads ${size} bytes`);
  assert(size > 10_000 && size < 200_000);

  // The demo may have restarted this node, which then has no history.
  const load = setInterval(() => fetch(`${url}v1/invoices?limit=1`), 200);
  await main.locator(".legend").getByText("invoices").first().waitFor().finally(() => clearInterval(load));
  await main.locator(".legend").getByText("node 3").waitFor();
  await main.locator(".card").filter({ hasText: "Memory by service" }).locator(".legend").getByText("models").waitFor();
  await cell("ledger").waitFor();
  await inspect("overview");

  await follow("One hour");
  await main.locator("[aria-current]").getByText("One hour").waitFor();
  await inspect("overview-hour");
  await follow("Node 3");
  await main.getByRole("list", { name: "Disk space by service" }).getByText("ledger").waitFor();
  await inspect("node");
});

test("SQL: browse the schema, query, chart, download and import", async () => {
  await open("columns");
  await main.getByText(/^sales/).click();
  await sees("numeric(12,2)");
  await type("Statement", "SELECT product, sum(net) AS net FROM sales GROUP BY product ORDER BY net DESC");
  await page.keyboard.press("Control+Enter");
  await main.getByRole("list", { name: "net by product" }).getByText("Glazed stoneware mug").waitFor();
  await inspect("sql");
  await type("Statement", `SELECT '=1+1' AS "@text", -1.5 AS number, NULL AS nothing`);
  await click("Run");
  await cell("=1+1").waitFor();
  assert.equal(await downloaded("Download CSV"), "\u00ef\u00bb\u00bf'@text,number,nothing\r\n'=1+1,-1.5,\r\n");

  await upload("My notes.csv", `id,note\n9007199254740993,"${MARKUP.replaceAll('"', '""')}"\n`);
  await confirm("Import");
  await cell("9007199254740993").waitFor();
  await cell(MARKUP).waitFor();
  await inspect("sql-import");

  await type("Statement", "DROP TABLE my_notes");
  await click("Run");
  await confirm("Back");
  assert.match(engine("columns", "list"), /my_notes/);
  await click("Run");
  await confirm("Run statement");
  await sees("DROP TABLE:");

  await type("Statement", "SELECT n, repeat('x', 100) AS padding FROM generate_series(1, 60000) AS numbers (n)");
  await click("Run");
  await sees("The first 1,000 rows");
  await type("Statement", "SELECT nothing FROM sales");
  await click("Run");
  await main.getByRole("alert").getByText("nothing").first().waitFor();
});

test("search: as you type, with facets, highlights and the score explained", async () => {
  const documents = [["red", `Lantern ${MARKUP}`], ["blue", "Lantern"], ["blue", "Stool"]];
  await api("POST", "v1/search/writes", { index: "stock", put: documents.map(([colour, title], id) => ({ id: String(id), document: { colour, title } })) });
  await open("search/stock");
  await sees("3 hits");
  await page.keyboard.type("lant");
  await sees("2 hits");
  await click("red");
  await sees("1 hit in");
  await main.getByRole("heading", { name: `Lantern ${MARKUP}` }).locator("mark").waitFor();
  await inspect("search-facets");

  await open("search/shop/lamp");
  const summary = main.getByText(/^Score /).first();
  await summary.click();
  const explanation = await main.locator("pre").textContent();
  assert(Math.abs(parseFloat(explanation) - parseFloat((await summary.textContent()).slice(6))) < 0.002, explanation);
  assert.match(explanation, /idf/);
  await inspect("search");
});

test("ledger: from the balance sheet to an entry and its invoice or payout", async () => {
  await open("ledger");
  await cell("623.20\u00a0EUR").waitFor();
  await inspect("ledger");
  await follow("liabilities:vat:EUR:19");
  await main.getByRole("link", { name: /^Invoice .*-0001$/ }).waitFor();
  await inspect("ledger-account");
  await main.getByRole("link", { name: /^Invoice .*-0001$/ }).click();
  await cell("income:sales:EUR").waitFor();
  await inspect("ledger-entry");
  await main.getByRole("link", { name: /^Invoice order-/ }).click();
  await sees("Reconciled with the ledger.");
  await inspect("invoice");

  // All payouts are paid, so the balance sheet omits their account.
  await open("ledger");
  await follow("Accounts");
  await follow("liabilities:payouts:EUR");
  await main.getByRole("link", { name: /^Payout order-/ }).first().click();
  await sees("Postings");
  await main.getByRole("link", { name: /^Payout order-\d+$/ }).click();
  await sees("to Demo Workshop");
  await inspect("payout");

  await open("ledger/income");
  await sees("Net income");
  await follow("Accounts");
  await cell("3,280.00\u00a0EUR").waitFor();
});

test("invoices: draft, preview and finalise; bank: review the payment", async () => {
  await open("invoices");
  await inspect("invoices");
  await click("New invoice");
  await click("New customer");
  for (const [label, text] of Object.entries({ "Customer ID": "odd", Name: MARKUP, Street: "Ring 1", Postcode: "10115", City: "Berlin", Country: "DE" })) await type(label, text);
  await confirm("Add");
  await type("Item", MARKUP);
  await type("Price", "500");
  await type("Tax rate", "19");
  await click("Save and preview");
  await sees("595.00\u00a0EUR");
  await type("Quantity", "2");
  await click("Save and preview");
  await sees("1,190.00\u00a0EUR");
  await inspect("invoice-draft");
  await follow("Continue to finalise and send");
  await click("Finalise");
  await confirm("Finalise invoice");
  const number = await main.getByRole("heading", { name: /^INV-/ }).textContent();
  assert.match(await downloaded("PDF"), /^%PDF-/);

  const { issue_date } = await api("GET", `v1/invoices/${number}`);
  await open("bank");
  await sees("Nothing to review");
  await upload("statement.csv", `Date,Amount,Name,Description\n${issue_date},1190.00,Somebody,${MARKUP.replaceAll('"', "")}\n${issue_date},-950.00,Landlord,Rent\n`);
  await choose("Account", "shop");
  await confirm("Import");
  await sees("Landlord");
  await inspect("bank");
  for (const [text, target] of [["Somebody", number], ["Landlord", "expenses:rent:EUR"]]) {
    const line = main.getByRole("row").filter({ hasText: text });
    await line.getByRole("button", { name: "Assign" }).click();
    await type("Name or IDs", target);
    await confirm("Assign line");
    await line.waitFor({ state: "detached" });
  }
  assert.equal((await api("GET", `v1/invoices/${number}`)).status, "paid");
  await follow("Reconciliation");
  await sees("Closing balance");
  await inspect("bank-reconciliation");
});

test("payouts: order and approve", async () => {
  await api("PATCH", "v1/payouts/rules/large", { currency: "EUR", above: "100", approvals: 1 });
  await open("payouts");
  await click("New payout");
  await page.locator("dialog").waitFor();
  for (const [label, text] of Object.entries({ Recipient: "workshop", Amount: "250.00", "Payout ID": "bonus" })) await type(label, text);
  await click("Order");
  await confirm("Order payout");
  await sees("awaiting approval");
  await open("payouts/approve");
  await cell("250.00\u00a0EUR").waitFor();
  await inspect("payouts");
  await click("Approve bonus");
  await confirm("Approve payout");
  await sees("Nothing awaits approval");
  await open("payouts/show/bonus");
  await cell("settled").waitFor();
});

test("flags: create, target, preview who changes, and ramp", async () => {
  await open("flags");
  await cell("ranking").waitFor();
  await inspect("flags");
  await click("New flag");
  await type("Flag key", "banner");
  await confirm("Create");
  await click("Add rule");
  await type("Attribute", "country");
  await choose("Test", "in");
  await type("Value", `NL, ${MARKUP}`);
  await choose("Serve", "on");
  await type("Sample users", "ann, country=NL\nbob, country=DE");
  await click("Preview changes");
  await cell("off → on").waitFor();
  await cell("1 (50\u00a0%)").waitFor();
  await inspect("flag");
  await click("Apply");
  await main.getByRole("button", { name: "Apply" }).waitFor({ state: "detached" });

  await type("Percentage", "25");
  await click("Roll out");
  await confirm("Change percentage");
  await sees("Everyone else is split: 25\u00a0% on, 75\u00a0% off.");
  assert.equal(await main.getByLabel("Value").inputValue(), `NL, ${MARKUP}`);
  await type("User and attributes", "ann, country=NL");
  await click("Evaluate");
  await sees("TARGETING_MATCH");
  await follow(await main.locator(".parent").textContent());
  await cell("1 rule, then 25\u00a0% on, 75\u00a0% off").waitFor();
  await inspect("flags-served");
  await click("Switch off banner");
  await confirm("Switch it off");
  await main.getByRole("button", { name: "Switch on banner" }).waitFor();
});

test("experiments: intervals over time, and a ramp", async () => {
  await open("experiments");
  await inspect("experiments");
  await follow("ranking");
    await sees("The split is healthy");
  await inspect("experiment");

  const plan = { variants: ["a", "b"], window: "1h", look_every: "1d", metrics: [{ name: "bought", kind: "proportion", event: "order" }] };
  await api("POST", "v1/experiments", { plan: { ...plan, id: "past" } });
  await api("POST", "v1/experiments/past/start", {});
  const units = Array.from({ length: 2000 }, (_, at) => ({ unit: `u${at}`, variant: "ab"[at % 2], at: Date.now() - (2200 - at) * 400_000 }));
  const buyers = units.filter((_, at) => at % 20 < 2 || at % 20 === 3);
  await api("POST", "v1/experiments/exposures?experiment=past", units.map(({ unit, variant, at }) => ({ unit, variant, time: new Date(at) })));
  await api("POST", "v1/experiments/events", buyers.map(({ unit, at }) => ({ unit, event: "order", time: new Date(at + 1000) })));
  await open("experiments/past");
  const band = await main.getByRole("img", { name: "The effect on bought over time" }).locator(".band").getAttribute("d");
  assert(band.split("L").length > 10, band);
  await inspect("experiment-looks");

  await api("POST", "v1/experiments", { plan: { ...plan, id: "slow", hypothesis: MARKUP, traffic: "10%" } });
await open("experiments/slow");
  await click("Start");
  await confirm("Start experiment");
  await click("Ramp");
  await type("Percentage", "50");
  await confirm("Raise traffic");
  await main.locator(".stats").getByText("50\u00a0%").waitFor();
  await inspect("experiment-ramp");
});

test("models: versions, traffic split, latency, drift and a prediction", async () => {
  engine("models", "add", "churn", fixture("churn/forest.onnx"), "--sample", fixture("churn/customers.csv"), "--columns", "months,fee,tickets");
  engine("models", "add", "churn", fixture("churn/boosted.onnx"), "--no-traffic");
  const data = Array.from({ length: 300 }, (_, at) => [at % 30, 500, at % 4]).flat();
  await api("POST", "v2/models/churn/infer", { inputs: [{ name: "X", datatype: "FP32", shape: [300, 3], data }] });
  await open("models");
  await inspect("models");
  await follow("churn");
  for (const [label, text] of Object.entries({ months: "2", fee: "49", tickets: "3" })) await type(label, text);
  await click("Predict");
  await sees("output_probability");
  await main.getByRole("cell", { name: /^[\d.]+\s[µm]?s$/ }).waitFor();
  await click("Canary");
  await type("Percentage", "10");
  await confirm("Split traffic");
  await main.getByRole("list", { name: "Traffic split" }).getByText("90\u00a0%").waitFor();
  await cell("fee drifted").waitFor();
  await inspect("model");
});

test("crawl and links: start a job, watch it, and browse its failures", async () => {
  const [{ url: site }] = (await api("GET", "v1/crawl/jobs")).jobs;
  for (const [name, verb, done] of [["crawl", "Start crawl", "finished"], ["links", "Check links", "completed"]]) {
    await open(name);
    await type("Site", site);
    await inspect(name);
    await click(verb);
    await main.locator(".heading").getByText(done).waitFor();
    await main.getByRole("link", { name: `${site}products/lava-lamp` }).waitFor();
    await inspect(`${name}-job`);
  }
});

test("key-value: browse, edit, history, and a conflict", async () => {
  await open("kv");
  await sees("No keys yet");
  await inspect("kv-empty");
  await click("New key");
  await type("Key", "red shoes+ü/..");
  await type("Value", MARKUP);
  await confirm("Create");
  await cell(MARKUP).waitFor();
  await type("Value", "größer");
  await click("Save");
  await cell("größer").waitFor();
  await cell(MARKUP).waitFor();
  await inspect("kv-key");

  engine("kv", "put", "red shoes+ü/..", "elsewhere");
  await click("Save");
  await sees("The key has changed since it was loaded.");
  engine("kv", "put", "red+shoes", "other");
  await open("kv");
  await cell("red+shoes").waitFor();
  await inspect("kv");
  await type("Prefix", "red s");
  await cell("red+shoes").waitFor({ state: "detached" });
  await follow("red shoes+ü/..");
  await click("Delete");
  await confirm("Delete key");
  await cell("red+shoes").waitFor();
  assert.equal((await api("GET", "v1/kv/range?prefix=red")).count, 1);
});

test("documents: two people edit, and one restores a version", async () => {
  await open("documents");
  await inspect("documents");
  await click("New document");
  await type("Name", "team/notes");
  await confirm("Open");
  await type("Text", MARKUP);
  const friend = await newPage();
  await friend.goto(page.url());
  const both = (text) => Promise.all([page, friend].map((one) => one.waitForFunction((wanted) => document.getElementById("text")?.value === wanted, text)));
  await both(MARKUP);
  await click("Save a version");
  await type("Version name", "first");
  await confirm("Save");

  await friend.getByLabel("Text", { exact: true }).press("End");
  await friend.keyboard.type(", on");
  await main.getByLabel("Text", { exact: true }).press("Home");
  await page.keyboard.type("the ");
  await both(`the ${MARKUP}, on`);
  await inspect("document");
  await click("Compare");
  await page.locator("dialog ins").first().waitFor();
  await confirm("Close");
  await click("Restore");
  await confirm("Restore version");
  await both(MARKUP);
  await friend.close();
});

test("clocks: resolve siblings", async () => {
  engine("clocks", "put", "cart", "milk");
  await open("clocks");
  await inspect("clocks");
  await click("Write a value");
  await type("Key", "cart");
  await type("Value", MARKUP);
  await confirm("Write");
  await sees("2 concurrent writes are in conflict.");
  await inspect("clocks-key");
  await main.getByRole("row").filter({ hasText: "milk" }).getByRole("button", { name: "Keep this" }).click();
  await confirm("Replace siblings");
  await cell(MARKUP).waitFor({ state: "detached" });
  assert.deepEqual((await api("GET", "v1/clocks/keys/cart")).values.map(({ value }) => value), ["milk"]);
});

test("DHT: peers and a lookup", async () => {
  const peer = (await (await fetch(`${nodeUrl(2)}v1/dht`)).json()).families[0].address;
  await open("dht");
  await main.getByRole("group", { name: "Routing table" }).getByText(peer).waitFor();
  await click("Look up");
  await main.getByRole("group", { name: "Closest nodes" }).getByText(peer).waitFor();
  await inspect("dht");
});

test("Gnutella: peers, a search and a download", async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "shared-"));
  context.after(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, "<img src=x> price of tea.txt"), "Two coins.");
  execFileSync(process.env.ENGINE, ["gnutella", "share", directory, "--endpoint", new URL(nodeUrl(3)).host]);
  const peer = (await (await fetch(`${nodeUrl(3)}v1/gnutella/peers`)).json()).address;

  await open("gnutella");
  await click("Add a peer");
  await type("Address", peer);
  await confirm("Connect");
  await main.getByRole("cell", { name: peer }).waitFor();
  await type("Words", "price");
  // The peer is searched once its routing table has arrived.
  const found = main.getByRole("button", { name: /^Download .*price of tea/ });
  for (let attempt = 0; attempt < 20 && !(await found.count()); attempt++) {
    await click("Search");
    await page.waitForTimeout(2500);
  }
  await sees("price list.csv");
  await found.click();
  await sees(/^done$/);
  assert.equal(await downloaded("Save"), "Two coins.");
  await inspect("gnutella");
});

test("API keys: create and revoke", async () => {
  await open("keys");
  await click("New key");
  await page.locator("dialog[open]").waitFor();
  await type("Name", MARKUP);
  await choose("Scope", "kv:read");
  await inspect("key-dialog");
  await confirm("Create");
  await cell("active").waitFor();
  await inspect("keys");
  await click(`Revoke ${MARKUP}`);
  await confirm("Revoke key");
  await cell("revoked").waitFor();
  assert((await api("GET", "v1/keys")).keys[0].revoked_at);
});

test("a backup and a leadership transfer are shown and audited", async () => {
  await (await fetch(`${url}v1/backup`)).arrayBuffer();
  await open("cluster");
  await main.locator(".stats div").filter({ hasText: "Last backup" }).getByText("ago").waitFor();
  await main.getByRole("button", { name: "Make leader" }).first().click();
  await confirm("Transfer leadership");
  await sees("Leadership is being transferred");
  await open("cluster/events");
  await cell("Completed a backup").waitFor();
  await main.getByRole("row").filter({ hasText: "Became the leader of main" }).first().waitFor();
  await inspect("events");

  for (let attempt = 0; attempt < 300 && !(await isAudited("transferLeadership")); attempt++) await page.waitForTimeout(200);
  await open("audit");
  await cell("backup").waitFor();
  await type("Filter", "transferLeadership");
  await cell("backup").waitFor({ state: "detached" });
  await cell("transferLeadership").waitFor();
  await inspect("audit");
});
