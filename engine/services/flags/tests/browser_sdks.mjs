// Runs the browser SDKs and Unleash's delta mode, unchanged: browser_sdks.mjs HOME ADDRESS ADMIN_KEY PUBLIC_KEY
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const [home, address, adminKey, key] = process.argv.slice(2);
const load = createRequire(`${home}/`);
const url = `http://${address}`;
const [host, port] = address.split(":");
const ID = "1234567890123456789";

// Each mode returns a function that reads both flags for a user in the Netherlands.
const openFeature = (makeProvider) => async (user) => {
  const { OpenFeature } = load("@openfeature/web-sdk");
  await OpenFeature.setContext({ targetingKey: user, country: "NL" });
  await OpenFeature.setProviderAndWait(makeProvider());
  const client = OpenFeature.getClient();
  return async () => [client.getBooleanValue("beta", false), client.getStringValue("color", "none")];
};
const unleashFrontend = (options) => async (user) => {
  const { UnleashClient } = load("unleash-proxy-client");
  const context = { userId: user, properties: { country: "NL" } };
  const client = new UnleashClient({ url: `${url}/api/frontend`, clientKey: key, appName: "shop", refreshInterval: 1, context, ...options });
  await client.start();
  return async () => [client.isEnabled("beta"), client.getVariant("color").payload?.value];
};
const growthBook = (clientKey, remoteEval) => async (user) => {
  const { GrowthBook } = load("@growthbook/growthbook");
  const client = new GrowthBook({ apiHost: url, clientKey, remoteEval, attributes: { id: user, country: "NL" } });
  await client.init({ skipCache: true });
  return async () => {
    await client.refreshFeatures({ skipCache: true });
    return [client.isOn("beta"), client.getFeatureValue("color", "none")];
  };
};
const authorize = (next) => (request) => {
  request.header.set("Authorization", key);
  return next(request);
};
const modes = {
  ofrep: openFeature(() => {
    const { OFREPWebProvider } = load("@openfeature/ofrep-web-provider");
    return new OFREPWebProvider({ baseUrl: url, headers: [["Authorization", key]], pollInterval: 500 });
  }),
  flagd: openFeature(() => {
    const { FlagdWebProvider } = load("@openfeature/flagd-web-provider");
    return new FlagdWebProvider({ host, port: Number(port), tls: false, interceptors: [authorize] });
  }),
  "Unleash frontend": unleashFrontend({}),
  "Unleash frontend with POST": unleashFrontend({ usePOSTrequests: true }),
  "GrowthBook remote": growthBook(`default?key=${key}`, true),
  "GrowthBook local": growthBook(`default?key=${adminKey}`, false),
  "Unleash delta": async (user) => {
    const { InMemStorageProvider, startUnleash } = load("unleash-client");
    const client = await startUnleash({
      url: `${url}/api`,
      appName: "shop",
      customHeaders: { Authorization: adminKey },
      refreshInterval: 500,
      storageProvider: new InMemStorageProvider(),
      skipInstanceCountWarning: true,
      experimentalMode: { type: "polling", format: "delta" },
    });
    const context = { userId: user, properties: { country: "NL" } };
    return async () => [client.isEnabled("beta", context), client.getVariant("color", context).payload?.value];
  },
};

async function turn(state) {
  const headers = { Authorization: adminKey, "Content-Type": "application/json" };
  const response = await fetch(`${url}/v1/flags/${state}/beta`, { method: "POST", headers, body: "{}" });
  assert.equal(response.status, 200);
}

for (const [name, connect] of Object.entries(modes)) {
  assert.deepEqual(await (await connect(ID.replace(/9$/, "8")))(), [false, "ff0000"], name);
  const read = await connect(ID);
  assert.deepEqual(await read(), [true, "ff0000"], name);
  await turn("off");
  for (let tries = 0; (await read())[0]; tries += 1) {
    assert.ok(tries < 600, `${name} does not follow the change`);
    await sleep(100);
  }
  await turn("on");
}
process.exit(0);
