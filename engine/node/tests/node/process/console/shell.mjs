// Sign-in, the keyboard, themes, API keys and the explorer, on a node that requires keys.
import assert from "node:assert/strict";
import { test } from "node:test";
import { choose, click, confirm, inspect, main, MARKUP, page, sees, type, url } from "./support.mjs";

const statusWith = async (key) => (await fetch(`${url}v1/kv/range?prefix=a`, { headers: { Authorization: `Bearer ${key}` } })).status;
const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);

test("a deep link leads through the sign-in, by keyboard alone", async () => {
  const response = await page.goto(`${url}#keys`);
  assert.doesNotMatch(response.headers()["content-security-policy"], /unsafe/);
  await sees("This cluster requires an API key.");
  await inspect("sign-in");
  await page.keyboard.type("wrong");
  await page.keyboard.press("Enter");
  await main.getByRole("alert").waitFor();
  await type("API key", process.env.KEY);
  await page.keyboard.press("Enter");
  await sees("No API keys yet");

  await page.keyboard.press("Control+k");
  await page.keyboard.type("key-v");
  await page.keyboard.press("Enter");
  await sees("No keys yet");
  await page.keyboard.press("/");
  assert.equal(await page.evaluate(() => document.activeElement.labels[0].textContent), "Prefix");
  await page.goBack();
});

test("a key that the console creates is accepted until it is revoked", async () => {
  await click("New key");
  await page.locator("dialog[open]").waitFor();
  await choose("Scope", "status:read");
  await type("Name", MARKUP);
  await click("Add scope");
  await choose("Scope", "kv:read");
  await type("Only names that start with", "a");
  await confirm("Create");
  const key = await main.getByRole("status").locator("code").textContent();
  await sees("kv:read:a");
  assert.equal(await statusWith(key), 200);
  await click(`Revoke ${MARKUP}`);
  await confirm("Revoke key");
  await main.getByRole("cell", { name: "revoked", exact: true }).waitFor();
  assert.equal(await statusWith(key), 401);
});

test("every page of an empty node is free of errors", async () => {
  const links = await page.getByRole("navigation", { name: "Pages" }).getByRole("link").all();
  assert(links.length > 15);
  for (const link of links) {
    await link.click();
    await main.getByRole("heading", { name: await link.textContent(), exact: true, level: 1 }).waitFor();
    await main.locator(".card, .empty").first().waitFor();
    await main.locator("[aria-busy]").first().waitFor({ state: "detached" });
    assert.deepEqual(await main.getByRole("alert").allTextContents(), []);
  }
  await inspect("explorer");
});

test("a disabled service says how to enable it", async () => {
  await page.goto(`${url}#dht`);
  await sees("dht.enabled = true");
  await inspect("dht-disabled");
});

test("the explorer runs any operation, also from an old link", async () => {
  await page.goto(`${url}#kv/kvPut`);
  const put = main.locator("details[open]");
  await put.getByLabel("key", { exact: true }).fill("red shoes");
  await put.getByLabel("value", { exact: true }).fill(MARKUP);
  await put.getByRole("button", { name: "Send" }).click();
  await sees("The key was written.");
  await page.goto(`${url}#api/kv/kvGet`);
  const read = main.locator("#kvGet[open]");
  await read.getByLabel("key", { exact: true }).fill("red shoes");
  await read.getByRole("button", { name: "Read" }).click();
  await sees(MARKUP);
  await inspect("explorer-form");
  await page.goto(`${url}#records/listAudit`);
  await sees("keysRevoke");
});

test("a loss of quorum names the members that are down", async () => {
  await page.route("**/v1/cluster/overview*", async (route) => {
    const overview = await (await route.fetch()).json();
    const down = [2, 3].map((node) => ({ node, address: `node-${node}:7481`, role: "voter", is_reachable: false }));
    await route.fulfill({ json: { ...overview, members: [...overview.members, ...down] } });
  });
  await page.goto(`${url}#cluster`);
  await sees("No quorum: node 1 cannot reach node 2 (node-2:7481) and node 3 (node-3:7481).");
  await sees("until 2 of the 3 voters are connected");
  assert.doesNotMatch(await page.getByRole("row", { name: /node-2:7481/ }).first().innerText(), /none/);
  await inspect("no-quorum");
  await page.goto(`${url}#cluster/node/2`);
  await sees("It does not respond to node 1.");
  await page.unrouteAll({ behavior: "wait" });
});

test("the theme is remembered, and signing out forgets the key", async () => {
  await page.goto(`${url}#cluster`);
  const light = await background();
  await page.getByLabel("Theme").selectOption("dark");
  await page.reload();
  await sees("1 of 1");
  assert.notEqual(await background(), light);
  await page.getByRole("button", { name: "Sign out" }).click();
  await sees("This cluster requires an API key.");
});
