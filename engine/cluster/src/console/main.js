// Which page is shown. `#kv` is a service with all its operations, `#records/listAudit` one of them, asked at once.

import { key, read, useKey } from "./api.js";
import { page as cluster } from "./cluster.js";
import { form } from "./forms.js";
import { OWN } from "./pages.js";
import { fault, make, prose } from "./show.js";

const MAIN = document.getElementById("main");

let leaving = new AbortController();

function operations(api, service) {
  return Object.entries(api.paths).flatMap(([path, { parameters = [], ...methods }]) =>
    Object.entries(methods).map(([method, operation]) => {
      const all = [...parameters, ...(operation.parameters ?? [])];
      return { method, path, operation: { ...operation, parameters: all } };
    })).filter(({ operation }) => operation.tags.includes(service));
}

function service(api, name, rest) {
  const tag = api.tags.find((one) => one.name === name);
  if (!tag) throw new Error(`Service ${name} not found.`);
  // Its own page stands above its operations.
  if (OWN[name]) OWN[name](MAIN, leaving.signal, rest, api);
  const title = OWN[name] ? make("h2", {}, "All operations") : make("h1", {}, name);
  const known = { id: rest[1] };
  const forms = operations(api, name).map((one) =>
    form(api, one, leaving.signal, one.operation.operationId === rest[0], known));
  MAIN.append(title, make("p", { class: "quiet" }, prose(tag.description)), ...forms);
  document.getElementById(rest[0])?.scrollIntoView();
}

async function show() {
  leaving.abort();
  leaving = new AbortController();
  const own = leaving;
  const [name, ...rest] = (location.hash.slice(1) || "cluster").split("/").map(decodeURIComponent);
  const api = await read("/openapi.json").catch((error) => error);
  if (own !== leaving) return;
  MAIN.replaceChildren();
  if (api instanceof Error) return MAIN.append(fault(api));
  const pages = [["cluster", "Cluster"], ["records/listAudit", "Audit"], ...api.tags.map((tag) => [tag.name, tag.name])];
  const current = (to) => to === [name, ...rest].join("/") || (to === name && rest[0] !== "listAudit");
  document.getElementById("nav").replaceChildren(...pages.map(([to, title]) =>
    make("a", { href: `#${to}`, "aria-current": current(to) ? "page" : null }, title)));
  document.title = `${name} – Holdfast`;
  try {
    name === "cluster" ? cluster(MAIN, leaving.signal) : service(api, name, rest);
  } catch (error) {
    MAIN.append(fault(error));
  }
}

document.getElementById("key").value = key();
document.getElementById("door").addEventListener("submit", (event) => {
  event.preventDefault();
  // What was typed stays. Pages that look by themselves take the key the next time.
  useKey(document.getElementById("key").value);
});
document.querySelector(".skip").addEventListener("click", (event) => {
  event.preventDefault();
  MAIN.focus();
});
addEventListener("hashchange", () => show().then(() => MAIN.focus({ preventScroll: true })));
show();
