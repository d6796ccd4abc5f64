// The shell: navigation, sign-in, themes and shortcuts. `#SERVICE/...` is a route of that service's page.

import { apiKey, get, HttpError, setApiKey } from "./http.js";
import { PAGES } from "./pages.js";
import { card, dialog, field, fill, form, h, heading, href, input, link, searchBox, unavailable } from "./ui.js";

const THEME_ITEM = "holdfast-theme";
const GROUPS = ["Cluster", "Data", "Money", "Product", "Web", "Peer-to-peer", "Administration"];

/** The pages in the order of the navigation, each with its module. */
const ENTRIES = [
  { name: "cluster", group: "Cluster", title: "Overview", module: "overview" },
  ...PAGES.map((page) => ({ ...page, module: page.name })),
  { name: "audit", group: "Administration", title: "Audit trail", module: "audit" },
  { name: "api", group: "Administration", title: "API explorer", module: "explorer" },
].toSorted((one, other) => GROUPS.indexOf(one.group) - GROUPS.indexOf(other.group));

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

const main = byId("main");
let current = new AbortController();

/** Leaves the current page, and returns the element for the next. A page that is still loading keeps the old one. */
function nextPage() {
  current.abort();
  current = new AbortController();
  document.querySelectorAll("dialog").forEach((open) => open.close());
  byId("menu").ariaExpanded = "false";
  byId("sign-out").hidden = !apiKey();
  const element = h("div", { class: "stack" });
  fill(main, element);
  return element;
}

/** Returns the current route. One that names an operation, such as `#kv/kvPut`, or a service without a page is the explorer's. */
function currentRoute() {
  const route = (location.hash.slice(1) || "cluster").split("/").map(decodeURIComponent);
  const [name, next = ""] = route;
  const isOperation = next.startsWith(name) && /^[A-Z][A-Za-z]*$/.test(next.slice(name.length));
  return isOperation || !ENTRIES.some((entry) => entry.name === name) ? ["api", ...route] : route;
}

async function show() {
  const element = nextPage();
  const { signal } = current;
  try {
    const [name, ...route] = currentRoute();
    for (const anchor of byId("nav").querySelectorAll("a")) anchor.ariaCurrent = anchor.hash === href(name) ? "page" : null;
    /** @type {{page: import("./ui.js").Page}} */
    const { page } = await import(`./${ENTRIES.find((entry) => entry.name === name)?.module}.js`);
    if (!signal.aborted) await page(element, signal, route);
  } catch (error) {
    if (!signal.aborted) element.append(element.querySelector("h1") ? "" : heading("Cannot show this page"), unavailable(error));
  }
}

function showSignIn() {
  if (main.querySelector(".sign-in")) return;
  const wasSignedIn = Boolean(apiKey());
  setApiKey("");
  const key = input({ type: "password", required: true, pattern: "\\s*[!-~]+\\s*" });
  const signIn = async () => {
    setApiKey(key.value);
    await get("/v1/cluster").catch((error) => {
      // A valid key may lack the scope for this request.
      if (error instanceof HttpError && error.status === 403) return;
      setApiKey("");
      throw error;
    });
    await show();
  };
  const about = wasSignedIn ? "Your key has expired or was revoked." : "This cluster requires an API key.";
  const hint = "An administrator creates one with `engine keys create`. It is kept only in this tab.";
  nextPage().append(h("div", { class: "sign-in stack" }, heading("Sign in", { about }), card("", form(field("API key", key, hint), "Sign in", signIn))));
  key.focus();
}

function showJumpDialog() {
  if (document.querySelector("dialog")) return;
  const matches = h("nav", { class: "jump", "aria-label": "Matching pages" });
  const filter = () => {
    const wanted = name.value.trim().toLowerCase();
    const found = ENTRIES.filter((entry) => `${entry.title} ${entry.name}`.toLowerCase().includes(wanted));
    fill(matches, found.map((entry) => link(entry.title, entry.name)));
  };
  const name = searchBox("Page", filter);
  filter();
  dialog("Go to", (close) => {
    matches.addEventListener("click", close);
    name.addEventListener("keydown", (event) => {
      if (event.key !== "Enter") return;
      event.preventDefault();
      filter();
      matches.querySelector("a")?.click();
    });
    return [field("Page name", name), matches];
  });
}

/** @param {KeyboardEvent} event */
function handleShortcut(event) {
  const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select");
  const search = main.querySelector("input[type=search]");
  if (event.key === "k" && (event.ctrlKey || event.metaKey)) showJumpDialog();
  else if (event.key === "/" && !isTyping && search instanceof HTMLElement) search.focus();
  else return;
  event.preventDefault();
}

function startThemes() {
  const choice = /** @type {HTMLSelectElement} */ (byId("theme"));
  const apply = () => document.documentElement.style.setProperty("color-scheme", choice.value);
  choice.value = localStorage.getItem(THEME_ITEM) ?? choice.value;
  choice.addEventListener("change", () => {
    localStorage.setItem(THEME_ITEM, choice.value);
    apply();
  });
  apply();
}

fill(byId("nav"), [...new Set(ENTRIES.map((entry) => entry.group))].map((group) =>
  h("div", { role: "group", "aria-label": group }, h("span", { "aria-hidden": "true" }, group),
    ENTRIES.filter((entry) => entry.group === group).map((entry) => link(entry.title, entry.name)))));
startThemes();

byId("jump").addEventListener("click", showJumpDialog);
byId("menu").addEventListener("click", () => byId("menu").setAttribute("aria-expanded", String(byId("menu").ariaExpanded !== "true")));
byId("sign-out").addEventListener("click", () => {
  setApiKey("");
  show();
});
document.querySelector(".skip")?.addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});
addEventListener("keydown", handleShortcut);
addEventListener("unauthenticated", showSignIn);
addEventListener("hashchange", () => {
  show();
  scrollTo(0, 0);
  main.focus({ preventScroll: true });
});
show();
