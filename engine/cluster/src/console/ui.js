// The components of the console's pages. Strings always become text nodes, so users' data is never markup.

import { words } from "./format.js";
import { HttpError } from "./http.js";

/** @typedef {Node | string | number | null | undefined | false | {length: number, [at: number]: Content}} Content Arrays may be nested. */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes */
/** @typedef {(main: HTMLElement, signal: AbortSignal, route: string[]) => void | Promise<void>} Page `signal` aborts when the user leaves. */
/** @typedef {"good" | "warn" | "bad" | "info" | ""} Tone */
/**
 * A title, a cell for each row, and the class of the cells: `number`, `nowrap` or `wide`.
 * @template Row
 * @typedef {[title: string, cell: (row: Row) => Content, kind?: string]} Column
 */

/**
 * @param {Content} content
 * @returns {(Node | string)[]}
 */
function nodes(content) {
  if (Array.isArray(content)) return content.flatMap(nodes);
  if (content instanceof Node) return [content];
  return content || content === 0 ? [String(content)] : [];
}

/**
 * Creates an element. Functions among its attributes become event listeners.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Attributes} attributes
 * @param {Content[]} content
 */
export function h(name, attributes = {}, ...content) {
  const element = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(attribute, value);
    else if (typeof value === "boolean") element.toggleAttribute(attribute, value);
    else if (value !== null && value !== undefined) element.setAttribute(attribute, String(value));
  }
  element.append(...nodes(content));
  return element;
}

/**
 * Replaces the content of an element.
 * @param {Element} element
 * @param {Content[]} content
 */
export const fill = (element, ...content) => element.replaceChildren(...nodes(content));

/**
 * Returns the address of a page.
 * @param {(string | number)[]} route
 */
export const href = (...route) => `#${route.map(encodeURIComponent).join("/")}`;

/** @param {(string | number)[]} route */
export function navigate(...route) {
  location.hash = href(...route);
}

/**
 * @param {Content} text
 * @param {(string | number)[]} route
 */
export const link = (text, ...route) => h("a", { href: href(...route) }, text);

/**
 * Links to another site, which does not learn the console's address. Other schemes stay text.
 * @param {string} url
 */
export const external = (url) => (/^https?:\/\//.test(url) ? h("a", { href: url, rel: "noreferrer", target: "_blank" }, url) : url);

/**
 * Shows the parts of a message between backticks as code.
 * @param {string} text
 */
export const prose = (text) => text.split("`").map((part, at) => (at % 2 ? h("code", {}, part) : part));

/** @param {Content[]} content */
export const quiet = (...content) => h("span", { class: "quiet" }, ...content);

/** @param {Content[]} content */
export const row = (...content) => h("div", { class: "row" }, ...content);

/** @param {Content[]} content */
export const columns = (...content) => h("div", { class: "columns" }, ...content);

/**
 * @param {string} text
 * @param {Tone} [tone]
 */
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, words(text));

/**
 * @param {Tone} tone
 * @param {Content[]} content
 */
export const notice = (tone, ...content) => h("div", { class: `notice ${tone}` }, ...content);

/**
 * The top of a page. It also sets the tab's title.
 * @param {string} title
 * @param {{about?: Content, parent?: HTMLElement, status?: Content, actions?: Content}} parts
 */
export function heading(title, { about, parent, status, actions } = {}) {
  document.title = `${title} – Holdfast`;
  return h("div", { class: "heading" },
    h("div", {}, parent && h("div", { class: "parent" }, parent), row(h("h1", {}, title), status), about && h("p", { class: "quiet" }, about)),
    actions && row(actions));
}

/**
 * @param {string} title
 * @param {Content[]} content
 */
export const card = (title, ...content) => h("section", { class: "card" }, title && h("h2", {}, title), ...content);

/**
 * Links to the views of a page.
 * @param {[title: string, ...route: string[]][]} views
 * @param {string} current The title of the current view.
 */
export const tabs = (views, current) =>
  h("nav", { class: "tabs", "aria-label": "Views" },
    views.map(([title, ...route]) => h("a", { href: href(...route), "aria-current": title === current ? "page" : null }, title)));

/** @param {[label: string, value: Content, tone?: Tone][]} figures */
export const stats = (figures) =>
  h("dl", { class: "stats" }, figures.map(([label, value, tone]) => h("div", { class: tone }, h("dt", {}, label), h("dd", {}, value))));

/**
 * Lists names and values, without the empty ones.
 * @param {Record<string, Content>} values
 */
export const facts = (values) =>
  h("dl", { class: "facts" }, Object.entries(values).map(([name, value]) => nodes(value).length > 0 && [h("dt", {}, name), h("dd", {}, value)]));

/**
 * Explains why there is nothing to show, and how to begin.
 * @param {string} title
 * @param {string} [advice]
 */
export const empty = (title, advice = "") => h("div", { class: "empty" }, h("strong", {}, prose(title)), advice && h("p", {}, prose(advice)));

/** @param {unknown} error */
function sentence(error) {
  const message = error instanceof Error ? error.message : String(error);
  return message.charAt(0).toUpperCase() + message.slice(1);
}

/** @param {unknown} error */
export const failure = (error) => h("div", { class: "notice bad", role: "alert" }, prose(sentence(error)));

/**
 * Shows why something could not be loaded. A missing object or a disabled service is not a failure.
 * @param {unknown} error
 */
export const unavailable = (error) => (error instanceof HttpError && error.status === 404 ? empty(sentence(error)) : failure(error));

/**
 * @param {string} message
 * @param {Tone} [tone]
 */
export function toast(message, tone = "good") {
  const element = notice(tone, prose(message));
  document.getElementById("toasts")?.replaceChildren(element);
  setTimeout(() => element.remove(), tone === "good" ? 5000 : 15_000);
}

/**
 * A table. On a phone, one of more than three columns shows each row as a block.
 * @template Row
 * @param {string} label
 * @param {Column<Row>[]} layout
 * @param {Row[]} rows
 */
export function table(label, layout, rows) {
  const head = layout.map(([title, , kind]) => h("th", { scope: "col", class: kind }, title || h("span", { class: "unseen" }, "Actions")));
  const body = rows.map((one) => h("tr", {}, layout.map(([title, cell, kind]) => h("td", { class: kind, "data-title": title }, h("div", {}, cell(one))))));
  return h("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": label },
    h("table", { class: layout.length > 3 ? "stacked" : null }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body)));
}

/** @param {Element} element */
const focusable = (element) => [...element.querySelectorAll("a, button, input, select, summary, [tabindex]")];

/**
 * A part of a page that loads its content. Only the latest load is shown, and the keyboard focus keeps its place.
 * @param {() => Promise<Content>} load
 */
export function loader(load) {
  const element = h("div", { class: "stack", "aria-busy": "true" }, quiet("Loading…"));
  let latest = 0;
  /** @param {{onlyIfChanged?: boolean}} [options] */
  async function refresh({ onlyIfChanged = false } = {}) {
    const turn = ++latest;
    const loaded = h("div", { class: "stack" }, await load().catch(unavailable));
    // Replacing equal content would end a selection or a click.
    if (turn !== latest || (onlyIfChanged && loaded.isEqualNode(element))) return;

    const focused = focusable(element).findIndex((one) => one === document.activeElement);
    const scrolled = [...element.querySelectorAll(".scroll")].map((one) => one.scrollLeft);
    element.removeAttribute("aria-busy");
    element.replaceChildren(...loaded.childNodes);
    element.querySelectorAll(".scroll").forEach((one, at) => one.scrollTo(scrolled[at] ?? 0, 0));
    const successor = focusable(element)[focused];
    if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
  }
  /**
   * Keeps the content current until the user leaves.
   * @param {AbortSignal} signal
   * @param {number} intervalMs
   */
  async function poll(signal, intervalMs) {
    await new Promise((resolve) => setTimeout(resolve, intervalMs));
    if (signal.aborted) return;
    if (!document.hidden) await refresh({ onlyIfChanged: true });
    poll(signal, intervalMs);
  }
  queueMicrotask(refresh);
  return Object.assign(element, { refresh, poll });
}

/** The number of rows after which a list stops fetching pages. A filtered page may have fewer, or none. */
const MIN_ROWS = 25;
/** The number of pages after which it stops anyway. */
const MAX_PAGES = 20;

/**
 * A table that loads page after page.
 * @template Row
 * @param {string} label
 * @param {Column<Row>[]} layout
 * @param {(cursor?: string) => Promise<[rows: Row[], next?: string | null]>} load
 * @param {() => Content} whenEmpty
 */
export function list(label, layout, load, whenEmpty) {
  /**
   * @param {Row[]} before
   * @param {string} [cursor]
   * @returns {Promise<HTMLElement>}
   */
  async function extended(before, cursor) {
    const rows = [...before];
    let next = cursor;
    let pages = 0;
    do {
      const [more, after] = await load(next);
      rows.push(...more);
      next = after ?? undefined;
    } while (next && rows.length - before.length < MIN_ROWS && ++pages < MAX_PAGES);

    const element = h("div", { class: "stack" }, rows.length ? table(label, layout, rows) : !next && whenEmpty());
    const showMore = async () => {
      const longer = await extended(rows, next);
      element.replaceWith(longer);
      longer.querySelector("div")?.focus({ preventScroll: true });
    };
    if (next) element.append(row(button("Show more", showMore), quiet(`${rows.length} so far`)));
    return element;
  }
  return loader(() => extended([]));
}

/**
 * A button that cannot be pressed again while its action runs. An error becomes a toast.
 * @param {Content} text
 * @param {() => unknown} action
 * @param {Attributes} attributes
 */
export function button(text, action, attributes = {}) {
  const element = h("button", { type: "button", ...attributes }, text);
  element.addEventListener("click", () => exclusively(element, action).catch((error) => toast(sentence(error), "bad")));
  return element;
}

/**
 * @param {HTMLElement} control It stays focusable, unlike a disabled one.
 * @param {() => unknown} action
 */
async function exclusively(control, action) {
  if (control.ariaDisabled) return;
  control.ariaDisabled = "true";
  try {
    await action();
  } finally {
    control.ariaDisabled = null;
  }
}

let lastId = 0;

/**
 * A control with its label.
 * @param {string} label
 * @param {HTMLElement} control
 * @param {string} [hint]
 */
export function field(label, control, hint) {
  control.id ||= `field-${++lastId}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return h("div", { class: control instanceof HTMLTextAreaElement ? "field whole" : "field" },
    h("label", { for: control.id }, label), control, hint && h("small", { id: `${control.id}-hint` }, prose(hint)));
}

/** @param {Attributes} attributes */
export const input = (attributes = {}) => h("input", { autocomplete: "off", spellcheck: "false", ...attributes });

/**
 * @param {(string | [value: string, text: string])[]} options
 * @param {string} [selected]
 * @param {Attributes} attributes
 */
export const select = (options, selected, attributes = {}) =>
  h("select", attributes, options.map((option) => {
    const [value, text] = typeof option === "string" ? [option, option] : option;
    return h("option", { value, selected: value === selected }, text);
  }));

/**
 * A search box that reports its text shortly after each change.
 * @param {string} placeholder
 * @param {() => unknown} changed
 * @param {string} [value]
 */
export function searchBox(placeholder, changed, value) {
  let timer = 0;
  const typed = () => {
    clearTimeout(timer);
    timer = setTimeout(changed, 120);
  };
  return input({ type: "search", placeholder, value, input: typed });
}

/**
 * A form that shows its error and keeps what was typed. Ctrl-Enter also submits it from a text area.
 * @param {Content} fields
 * @param {string} verb
 * @param {() => unknown} action
 * @param {Content[]} otherActions
 */
export function form(fields, verb, action, ...otherActions) {
  const error = h("div", { class: "whole" });
  const submit = h("button", { class: "primary" }, verb);
  const element = h("form", { class: "form" }, fields, h("div", { class: "row actions" }, submit, ...otherActions), error);
  element.addEventListener("submit", (event) => {
    event.preventDefault();
    fill(error);
    exclusively(submit, action).catch((cause) => fill(error, failure(cause)));
  });
  element.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) element.requestSubmit();
  });
  return element;
}

/**
 * Opens a modal dialog, which Escape and leaving the page close.
 * @param {string} title
 * @param {(close: () => void) => Content} content
 */
export function dialog(title, content) {
  const element = h("dialog", { "aria-label": title });
  element.addEventListener("close", () => element.remove());
  fill(element, h("h2", {}, title), content(() => element.close()));
  document.body.append(element);
  element.showModal();
  return element;
}

/**
 * Opens a form in a dialog, which closes once the action has succeeded.
 * @param {string} title
 * @param {Content} fields
 * @param {string} verb
 * @param {() => unknown} action
 */
export function formDialog(title, fields, verb, action) {
  dialog(title, (close) => form(fields, verb, async () => {
    await action();
    close();
  }, button("Close", close)));
}

/**
 * Asks before an action that is hard to undo. The focus starts on the harmless choice.
 * @param {string} question
 * @param {string} consequence
 * @param {string} verb
 * @returns {Promise<boolean>}
 */
export const confirmed = (question, consequence, verb) =>
  new Promise((resolve) => {
    const element = dialog(question, (close) => [
      h("p", {}, consequence),
      row(button(verb, () => element.close("yes"), { class: "danger" }), button("Back", close, { autofocus: true })),
    ]);
    element.addEventListener("close", () => resolve(element.returnValue === "yes"));
  });

/**
 * An area that takes a dropped or chosen file.
 * @param {string} label
 * @param {(file: File) => unknown} action
 */
export function dropZone(label, action) {
  const error = h("div");
  /** @param {FileList | null | undefined} files */
  const take = async (files) => {
    fill(error, files && files.length > 1 && failure("Drop one file at a time."));
    if (files?.length === 1) await exclusively(picker, () => action(files[0])).catch((cause) => fill(error, failure(cause)));
    picker.value = "";
  };
  const picker = input({ type: "file", change: () => take(picker.files) });
  /** @param {DragEvent} event */
  const drop = (event) => {
    event.preventDefault();
    take(event.dataTransfer?.files);
  };
  return h("div", { class: "stack" }, h("label", { class: "drop", dragover: (event) => event.preventDefault(), drop }, label, picker), error);
}

/**
 * @param {string} label
 * @param {number} done
 * @param {number} total
 */
export const progress = (label, done, total) => h("progress", { "aria-label": label, value: done, max: Math.max(total, 1) });
