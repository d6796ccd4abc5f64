// With keys, runs two SDKs in a page of another origin. Without, uses the console.
// Usage: chromium.mjs SDK_HOME ADDRESS PLAYWRIGHT_HOME CHROMIUM [ADMIN_KEY PUBLIC_KEY]
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";

const [home, address, playwright, executablePath, adminKey, key] = process.argv.slice(2);
const { chromium } = createRequire(`${playwright}/`)("playwright-core");
const args = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
const browser = await chromium.launch({ executablePath, args });
const page = await browser.newPage();
page.setDefaultTimeout(60_000);
const url = `http://${address}`;

if (key) {
  const shop = createServer((_, response) => response.setHeader("Content-Type", "text/html").end("<title>Shop</title>"));
  await once(shop.listen(0, "127.0.0.1"), "listening");
  await page.goto(`http://127.0.0.1:${shop.address().port}/`);
  await page.addScriptTag({ path: `${home}/node_modules/@growthbook/growthbook/dist/bundles/index.min.js` });
  await page.addScriptTag({ path: `${home}/node_modules/unleash-proxy-client/build/main.min.js` });
  const first = await page.evaluate(
    async ([apiHost, clientKey]) => {
      const remote = { apiHost, clientKey: `default?key=${clientKey}`, remoteEval: true, attributes: { id: 7 } };
      const growthbook = new globalThis.growthbook.GrowthBook(remote);
      const frontend = { url: `${apiHost}/api/frontend`, clientKey, appName: "shop", context: { userId: "7" } };
      const unleash = new globalThis.unleash.UnleashClient({ ...frontend, refreshInterval: 1 });
      await Promise.all([growthbook.init({ streaming: true }), unleash.start()]);
      globalThis.beta = () => [growthbook.isOn("beta"), unleash.isEnabled("beta")];
      return globalThis.beta();
    },
    [url, key],
  );
  assert.deepEqual(first, [true, true]);
  const headers = { Authorization: adminKey, "Content-Type": "application/json" };
  await fetch(`${url}/v1/flags/off/beta`, { method: "POST", headers, body: "{}" });
  await page.waitForFunction(() => !globalThis.beta().includes(true));
  shop.close();
} else {
  await page.goto(`${url}/#flags`);
  await page.getByRole("button", { name: "New flag" }).click();
  await page.getByLabel("Flag key").fill("banner");
  await page.getByRole("button", { name: "Create" }).click();
  await page.getByLabel("Percentage", { exact: true }).fill("25");
  await page.getByRole("button", { name: "Roll out" }).click();
  await page.getByRole("button", { name: "Change percentage" }).click();
  await page.getByText("Version 2 is active.").waitFor();
}
await browser.close();
