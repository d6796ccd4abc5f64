// Somebody uses the console: console.mjs HOME PORT KEY CHROMIUM
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [home, port, key, executablePath] = process.argv.slice(2);
const { chromium } = createRequire(`${home}/`)("playwright-core");
const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args });
const page = await browser.newPage();
page.setDefaultTimeout(20_000);
const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
page.on("dialog", (dialog) => dialog.accept());

const sees = (text) => page.locator("main").getByText(text).first().waitFor();
const opened = async (summary) => {
  const operation = page.locator("details").filter({ hasText: summary }).first();
  await operation.locator("summary").click();
  return operation;
};

await page.goto(`http://127.0.0.1:${port}/`);
await sees("API key");
const own = await page.evaluate(() => performance.getEntriesByType("resource")
  .filter((one) => one.name.includes("/console/")).reduce((sum, one) => sum + one.decodedBodySize, 0));
assert(own > 10_000 && own < 100_000, `the console has ${own} bytes`);

// By keyboard alone.
await page.getByLabel("API key").focus();
await page.keyboard.type(key);
await page.keyboard.press("Enter");
await sees("Node 1 is the leader.");

await page.getByRole("link", { name: "kv", exact: true }).click();
const put = await opened("Set the value of a key");
await put.getByLabel("key", { exact: true }).fill("shelf/lamp");
await put.getByLabel("value", { exact: true }).fill("<b>bright</b>");
await put.getByRole("button", { name: "Send" }).click();
await put.getByText("revision").first().waitFor();
const got = await opened("Read a key");
await got.getByLabel("key", { exact: true }).fill("shelf/lamp");
await got.getByRole("button", { name: "Read" }).click();
await got.getByText("<b>bright</b>").waitFor();

// What is typed with spaces is meant so.
for (const name of ["red shoes", "red+shoes"]) {
  await put.getByLabel("key", { exact: true }).fill(name);
  await put.getByRole("button", { name: "Send" }).click();
  await put.getByText("The key was written.").waitFor();
}
const forget = await opened("Delete a range of keys");
await forget.getByLabel("prefix").fill("red s");
await forget.getByRole("button", { name: "Send" }).click();
await forget.getByText("no longer exist").waitFor();
await page.getByRole("button", { name: "List", exact: true }).click();
await page.getByRole("cell", { name: "red shoes" }).waitFor({ state: "detached" });
await page.getByRole("cell", { name: "red+shoes" }).waitFor();

// Pages of a table.
await page.getByRole("link", { name: "clocks", exact: true }).click();
const write = await opened("Write a value");
for (const name of ["one", "two"]) {
  await write.getByLabel("key", { exact: true }).fill(name);
  await write.getByLabel("value", { exact: true }).fill("1");
  await write.getByRole("button", { name: "Send" }).click();
  await write.getByText("context").nth(2).waitFor();
}
const keys = await opened("List keys");
await keys.getByLabel("limit").fill("1");
await keys.getByRole("button", { name: "Read" }).click();
await keys.getByText("one", { exact: true }).waitFor();
await keys.getByRole("button", { name: "Next page" }).click();
await keys.getByText("two", { exact: true }).waitFor();

await page.getByRole("link", { name: "Audit" }).click();
await sees("clocksPut");

// Two people write one text.
await page.getByRole("link", { name: "documents", exact: true }).click();
await page.getByLabel("Open or create").fill("team/notes");
await page.getByRole("button", { name: "Open", exact: true }).click();
const text = page.getByLabel("Text", { exact: true });
await text.fill("lamp");
const friend = await browser.newPage();
friend.on("pageerror", (error) => faults.push(error.message));
await friend.goto(`http://127.0.0.1:${port}/`);
await friend.getByLabel("API key").fill(key);
await friend.getByRole("button", { name: "Use" }).click();
await friend.getByRole("link", { name: "documents", exact: true }).click();
await friend.getByRole("link", { name: "team/notes" }).click();
const same = friend.getByLabel("Text", { exact: true });
const both = (wanted) => Promise.all([page, friend].map((one) =>
  one.waitForFunction((wanted) => document.getElementById("text").value === wanted, wanted)));
await both("lamp");
await same.press("End");
await same.pressSequentially(", on");
await text.press("Home");
await text.pressSequentially("the ");
await both("the lamp, on");
await friend.close();

// Who gets a flag, and its switch.
const flags = { new: { state: "ENABLED", variants: { on: true, off: false }, defaultVariant: "off",
  targeting: { if: [{ "==": [{ var: "country" }, "NL"] }, "on", null] } } };
await page.getByRole("link", { name: "flags", exact: true }).click();
const apply = await opened("Apply a flag file");
await apply.getByLabel("definition", { exact: true }).fill(JSON.stringify({ flags }));
await apply.getByRole("button", { name: "Send" }).click();
await apply.getByText("The active version.").waitFor();
await page.getByRole("button", { name: "Show", exact: true }).click();
await page.getByRole("link", { name: "new", exact: true }).click();
await page.getByLabel("User", { exact: true }).fill("ann");
await page.getByLabel("Other attributes").fill('{"country": "NL"}');
await page.getByRole("button", { name: "Evaluate" }).click();
await sees("TARGETING_MATCH");
await sees('country is "NL"');
await page.getByRole("link", { name: "All flags" }).click();
await page.getByRole("button", { name: "Switch new off" }).click();
await page.getByRole("button", { name: "Switch new on" }).waitFor();

// The link checker reads the console itself.
await page.getByRole("link", { name: "links", exact: true }).click();
await page.getByLabel("Check a site").fill(`http://127.0.0.1:${port}/`);
await page.getByRole("button", { name: "Check", exact: true }).click();
await sees("completed");
await page.getByLabel("Show").selectOption("all");
await sees("/console/main.js");

assert.deepEqual(faults, []);
await browser.close();
