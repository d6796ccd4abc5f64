// Somebody finds, sees and sends an invoice: console.mjs HOME ADDRESS CHROMIUM
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";

const [home, address, executablePath] = process.argv.slice(2);
const { chromium } = createRequire(`${home}/`)("playwright-core");
const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args });
const page = await browser.newPage();
page.setDefaultTimeout(60_000);
const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
const main = page.locator("main");
const sees = (text) => main.getByText(text).first().waitFor();
const button = (name) => main.getByRole("button", { name, exact: true }).first();

await page.goto(`http://${address}/#invoices`);
await sees(/-0055$/);
await button("Show more").click();
await sees("<b>Odd</b> Ltd");

await page.getByPlaceholder("Number, customer or reference").fill("odd</b");
await page.keyboard.press("Enter");
await main.getByText(/-0001$/).waitFor({ state: "detached" });
await sees("1,190.00");
await main.getByRole("link", { name: "Draft" }).click();
await sees("Walnut desk");

await button("Send").click();
await page.getByRole("button", { name: "Send email" }).click();
await sees("invoice.sent");
await sees("Reconciled with the ledger.");
const [saved] = await Promise.all([page.waitForEvent("download"), button("PDF").click()]);
assert.match(saved.suggestedFilename(), /-0056\.pdf$/);
assert.equal(readFileSync(await saved.path(), "latin1").slice(0, 5), "%PDF-");

assert.deepEqual(faults, []);
await browser.close();
