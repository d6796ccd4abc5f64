// A product manager reads two reports: report.mjs HOME ADDRESS CHROMIUM
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const [home, address, executablePath] = process.argv.slice(2);
const { chromium } = createRequire(`${home}/`)("playwright-core");
const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args });
const page = await browser.newPage({ viewport: { width: 1200, height: 800 } });
page.setDefaultTimeout(60_000);
const faults = [];
page.on("pageerror", (error) => faults.push(error.message));
const box = (selector) => page.locator(selector).first().boundingBox();

await page.goto(`http://${address}/#experiments`);
await page.getByRole("link", { name: "good", exact: true }).click();
await page.getByRole("link", { name: "Full report" }).click();
await page.getByText("<b>Shorter</b> sells more").waitFor();
assert.match(await page.locator("#split").innerText(), /The split is healthy/);
assert.match(await page.locator("#advice").innerText(), /new is better: buyers is \d+\.?\d* % higher.\s+Next: Ship new/);
const [split, advice, plot, figures] = [await box("#split"), await box("#advice"), await box("svg"), await box(".pair table")];
assert.ok(split.y < advice.y && advice.y + advice.height < 800, "the split and the advice are on the first screen");
assert.ok(plot.width > 400 && figures.x > plot.x + plot.width, "the numbers for analysts are beside the plot");
assert.equal(await page.locator(".effect").evaluate((line) => line.points.length), 10);
assert.ok((await box(".dot")).y < (await box(".zero")).y, "a gain is drawn above the line of no effect");
await page.setViewportSize({ width: 380, height: 800 });
assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= 380), "it fits a telephone");

await page.goto(`http://${address}/v1/experiments/broken/report.html`);
assert.match(await page.locator("#split").innerText(), /The split is broken: new has/);
assert.equal(await page.locator("svg").first().isVisible(), false);
await page.getByText("Show the results").click();
await page.locator("svg").first().waitFor();

assert.deepEqual(faults, []);
await browser.close();
