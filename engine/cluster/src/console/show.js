// Values as parts of the page.

/** Makes an element. Functions among its attributes hear events. */
export function make(name, attributes = {}, ...children) {
  const made = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) {
    if (typeof value === "function") made.addEventListener(attribute, value);
    else if (typeof value === "boolean") made.toggleAttribute(attribute, value);
    else if (value != null) made.setAttribute(attribute, value);
  }
  made.append(...children.flat().filter((child) => child != null));
  return made;
}

/** Text in which names stand between backticks. */
export const prose = (text = "") =>
  text.split("`").map((part, n) => (n % 2 ? make("code", {}, part) : part));

export const told = (name) => name.replaceAll("_", " ");

const isObject = (value) => value !== null && typeof value === "object";
const isEmpty = (value) => value == null || (isObject(value) && !Object.keys(value).length);

/** Writes a value in one cell: members of an object one a line. */
function cell(value) {
  if (isEmpty(value)) return "";
  if (Array.isArray(value)) return value.map(cell).join("\n");
  if (isObject(value)) return Object.entries(value).map(([name, one]) => `${told(name)}: ${cell(one)}`).join("\n");
  return String(value);
}

function text(value) {
  const written = cell(value);
  // Other sites do not learn where the link was.
  return /^https?:\/\/\S+$/.test(written)
    ? make("a", { href: written, rel: "noreferrer", target: "_blank" }, written)
    : written;
}

/** A table of objects. `columns` names members; all that any of them has when it is left out. */
export function table(rows, columns = [...new Set(rows.flatMap(Object.keys))], draw = {}) {
  if (!rows.length) return make("p", { class: "quiet" }, "None.");
  const used = columns.filter((name) => draw[name] || rows.some((row) => !isEmpty(row[name])));
  const head = make("tr", {}, used.map((name) => make("th", { scope: "col" }, told(name))));
  const lines = rows.map((row) => make("tr", {}, used.map((name) => make("td", {}, draw[name]?.(row) ?? text(row[name])))));
  const whole = make("table", {}, make("thead", {}, head), make("tbody", {}, lines));
  return make("div", { class: "scroll", tabindex: "0", role: "region", "aria-label": "Table" }, whole);
}

/** Names and values, without those that are empty. */
export function members(object) {
  const shown = Object.entries(object).filter(([, value]) => !isEmpty(value));
  return make("dl", {}, shown.flatMap(([name, value]) => [make("dt", {}, told(name)), make("dd", {}, text(value))]));
}

/** Any reply in JSON. */
export function show(value) {
  if (Array.isArray(value)) return value.every(isObject) ? table(value) : make("pre", {}, value.join("\n"));
  if (!isObject(value)) return make("p", {}, String(value));
  const lists = Object.entries(value).filter(([, one]) => Array.isArray(one) && (one.some(isObject) || !one.length));
  const others = Object.fromEntries(Object.entries(value).filter(([name]) => name !== "next" && !lists.some(([list]) => list === name)));
  return make("div", {}, Object.keys(others).length ? members(others) : null, lists.map(([, list]) => table(list)));
}

/** The button for the next page of a list, if there is one. It is used once; `go` gets the page's cursor. */
export const following = ({ next }, go) =>
  next ? make("button", { type: "button", click: (event) => { event.target.remove(); go(next) } }, "Next page") : "";

export const fault = (error) => make("p", { class: "bad", role: "alert" }, error.message);
