// A form for every operation of the OpenAPI document: `#api/SERVICE/OPERATION`.

import { form } from "./forms.js";
import { get, HttpError } from "./http.js";
import { card, h, heading, link, prose, table } from "./ui.js";

/**
 * @typedef {{operationId: string, tags: string[], parameters?: object[]}} Operation
 * @typedef {{tags: {name: string, description: string}[], paths: Record<string, Record<string, any>>}} OpenApi
 */

/** @type {OpenApi | undefined} */
let cached;

/**
 * @param {OpenApi} api
 * @param {string} service
 */
function routes(api, service) {
  const all = Object.entries(api.paths).flatMap(([path, { parameters = [], ...methods }]) =>
    Object.entries(methods).map((/** @type {[string, Operation]} */ [method, operation]) =>
      ({ method, path, operation: { ...operation, parameters: [...parameters, ...(operation.parameters ?? [])] } })));
  return all.filter(({ operation }) => operation.tags.includes(service));
}

/** @type {import("./ui.js").Page} */
export async function page(main, signal, [service, operationId, id]) {
  /** @type {OpenApi} */
  const api = cached ?? (await get("/openapi.json"));
  cached = api;
  if (!service) {
    main.append(heading("API explorer", { about: prose("Every operation of `/openapi.json`, as a form.") }), card("", table("Services", [
      ["Service", ({ name }) => link(name, "api", name), "nowrap"],
      ["Operations", ({ name }) => routes(api, name).length, "number"],
      ["Description", ({ description }) => prose(description), "wide"],
    ], api.tags)));
    return;
  }

  const tag = api.tags.find(({ name }) => name === service);
  if (!tag) throw new HttpError(404, `There is no page or service ${service}.`);
  const forms = routes(api, service).map((route) => form(api, route, signal, route.operation.operationId === operationId, { id }));
  main.append(heading(service, { about: prose(tag.description), parent: link("API explorer", "api") }), h("div", { class: "explorer" }, forms));
  main.querySelector("details[open]")?.scrollIntoView();
}
