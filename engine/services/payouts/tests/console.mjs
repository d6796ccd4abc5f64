// Somebody finds and approves a payout: console.mjs HOME ADDRESS CHROMIUM
import assert from "node:assert/strict";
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
const link = (name) => main.getByRole("link", { name, exact: true });

await page.goto(`http://${address}/#payouts`);
await link("other").waitFor();
await page.getByPlaceholder("Id, name, account or reference").fill("odd</b");
await page.keyboard.press("Enter");
await link("other").waitFor({ state: "detached" });
await main.getByText("<b>Odd</b> Ltd").waitFor();
await link("odd").click();
await main.getByRole("heading", { name: "odd" }).waitFor();
await main.getByRole("button", { name: "Approve" }).click();
await page.getByRole("button", { name: "Approve payout" }).click();
await main.getByText("approved", { exact: true }).first().waitFor();

assert.deepEqual(faults, []);
await browser.close();
