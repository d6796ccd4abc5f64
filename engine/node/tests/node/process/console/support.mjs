// A browser on the console. `console.rs` sets the environment. With HOLDFAST_SCREENSHOTS, a directory, every inspected page is saved there.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { after, afterEach } from "node:test";

const { HOLDFAST_PLAYWRIGHT, HOLDFAST_AXE, HOLDFAST_SCREENSHOTS, CHROMIUM, ENGINE, ADDRESS } = process.env;
const { chromium } = createRequire(`${HOLDFAST_PLAYWRIGHT}/`)("playwright-core");
const axe = readFileSync(`${HOLDFAST_AXE}/node_modules/axe-core/axe.min.js`, "utf8");
const DESKTOP = { width: 1360, height: 900 };
const PHONE = { width: 390, height: 800 };

/** Users' text that must stay text. */
export const MARKUP = '<img src=x onerror="alert(1)"><b>&amp;</b>';

const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath: CHROMIUM, args });
const errors = [];

export async function newPage() {
  const opened = await browser.newPage({ viewport: DESKTOP });
  opened.setDefaultTimeout(Number(process.env.TIMEOUT_MS ?? 60_000));
  opened.on("pageerror", (error) => errors.push(error.message));
  opened.on("console", (message) => /Content Security Policy|Trusted/.test(message.text()) && errors.push(message.text()));
  return opened;
}

export const page = await newPage();
export const main = page.locator("main");
export const url = `http://${ADDRESS}/`;
after(() => browser.close());
afterEach(() => assert.deepEqual(errors.splice(0), []));

/** The open dialog, or else the page. */
const scope = async () => ((await page.locator("dialog[open]").count()) ? page.locator("dialog[open]").last() : main);

export async function open(route) {
  await page.goto("about:blank");
  await page.goto(`${url}#${route}`);
}
export const sees = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
export const click = async (name) => (await scope()).getByRole("button", { name, exact: true }).first().click();
export const follow = (name) => main.getByRole("link", { name, exact: true }).first().click();
export const type = async (label, text) => (await scope()).getByLabel(label, { exact: true }).last().fill(text);
export const choose = async (label, option) => (await scope()).getByLabel(label, { exact: true }).last().selectOption(option);

/** Presses a dialog's button, and waits until the dialog has closed. */
export async function confirm(name) {
  const button = page.locator("dialog").getByRole("button", { name, exact: true });
  await button.click();
  await button.waitFor({ state: "detached" });
}

export async function upload(name, content) {
  await main.locator("input[type=file]").setInputFiles({ name, mimeType: "application/octet-stream", buffer: Buffer.from(content) });
  await page.locator("dialog[open]").waitFor();
}

export async function downloaded(name) {
  const [file] = await Promise.all([page.waitForEvent("download"), click(name)]);
  return readFileSync(await file.path(), "latin1");
}

export const engine = (...words) => execFileSync(ENGINE, [...words, "--endpoint", ADDRESS], { encoding: "utf8" });

export async function api(method, path, body) {
  const response = await fetch(url + path, { method, body: JSON.stringify(body), headers: { "Content-Type": "application/json" } });
  const text = await response.text();
  assert(response.ok, text);
  return text && JSON.parse(text);
}

async function violations(options) {
  const found = await page.evaluate((given) => globalThis.axe.run({ resultTypes: ["violations"], ...given }), options);
  const serious = found.violations.filter(({ impact }) => impact === "serious" || impact === "critical");
  return serious.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`);
}

/** Checks what every page must satisfy, in both themes and at both widths. */
export async function inspect(name) {
  await main.locator("h1").waitFor();
  await main.locator("[aria-busy]").first().waitFor({ state: "detached" });
  const save = (variant) => HOLDFAST_SCREENSHOTS && page.screenshot({ path: `${HOLDFAST_SCREENSHOTS}/${name}-${variant}.png` });
  assert.deepEqual(await main.getByRole("alert").allTextContents(), [], name);
  assert.equal(await page.locator("img").count(), 0, `${name} shows markup`);

  if (!(await page.evaluate(() => "axe" in globalThis))) await page.evaluate(axe);
  await save("desktop");
  assert.deepEqual(await violations({}), [], name);
  await page.emulateMedia({ colorScheme: "dark" });
  await page.setViewportSize(PHONE);
  await save("phone");
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  const inDark = await violations({ runOnly: ["color-contrast"] });
  await page.setViewportSize(DESKTOP);
  await page.emulateMedia({ colorScheme: "light" });
  assert.deepEqual(inDark, [], `${name} in the dark theme`);
  assert(width <= PHONE.width, `${name} is ${width} pixels wide on a phone`);
}
