// Data > Search

import { bytes, count, counted, duration, plain } from "../../../cluster/src/console/format.js";
import { get, HttpError, path } from "../../../cluster/src/console/http.js";
import {
  button, card, empty, facts, field, fill, h, heading, href, loader, navigate, notice, quiet, row, searchBox, select, unavailable,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{index: string, documents: number, bytes: number, fields: Record<string, string>, definition: any}} Index
 * @typedef {{id: string, score: number, document: Record<string, unknown>, highlights: Record<string, string[]>}} Hit
 * @typedef {{value: string, documents: number}} Facet
 * @typedef {{version: number, total: number, hits: Hit[], facets: Record<string, Facet[]>, notes: string[],
 *   did_you_mean: string | null, after: string | null}} Results
 */

const MAX_FACETS = 6;
/** A field with longer values is prose, and no facet. */
const MAX_FACET_CHARS = 40;
const ENTITIES = new Map([["&lt;", "<"], ["&gt;", ">"], ["&quot;", '"'], ["&#x27;", "'"], ["&amp;", "&"]]);

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export async function page(main, _, [name, text = ""]) {
  main.append(heading("Search", { about: "Full-text search with Lucene's query syntax." }));
  /** @type {{indexes: Index[]}} */
  const { indexes } = await get("/v1/search/indexes");
  const index = name ? indexes.find((one) => one.index === name) : indexes[0];
  if (!index && name) throw new HttpError(404, `There is no index ${name}.`);
  if (!index) return main.append(card("", empty("No indexes yet", "Index files with `engine search index NAME FILE`, or crawl a site into an index.")));

  /** @type {Map<string, string>} */
  const filters = new Map();
  const box = searchBox("Words, or a query such as title:lamp AND price:[10 TO 50]", () => {
    history.replaceState(null, "", href("search", index.index, box.value));
    results.refresh();
  }, text);
  const choice = select(indexes.map((one) => one.index), index.index, { change: () => navigate("search", choice.value, box.value) });
  const results = loader(() => search(index, box, filters, () => results.refresh()));
  main.append(card("", row(field("Query", box), field("Index", choice), quiet(`${counted(index.documents, "document")}, ${bytes(index.bytes)}`))), results);
  box.focus();
}

/** @param {Index} index */
function facetFields({ fields, definition }) {
  /** @type {string[]} */
  const hidden = definition.mappings?.["_meta"]?.holdfast?.hidden ?? [];
  const names = Object.keys(fields).filter((name) => fields[name] === "keyword" || fields[name] === "boolean");
  return names.filter((name) => !hidden.includes(name.split(".")[0])).slice(0, 2 * MAX_FACETS);
}

/**
 * Adds the chosen facet values to a query, without changing the scores.
 * @param {string} text
 * @param {Map<string, string>} filters
 */
function filtered(text, filters) {
  const clauses = [...filters].map(([name, value]) => `+${name.replace(/[^\w.]/g, "\\$&")}:"${value.replace(/["\\]/g, "\\$&")}"^0`);
  return clauses.length ? [text.trim() && `+(${text})`, ...clauses].join(" ") : text;
}

/**
 * @param {Index} index
 * @param {HTMLInputElement} box
 * @param {Map<string, string>} filters
 * @param {() => unknown} repeat
 */
async function search(index, box, filters, repeat) {
  const target = path`/v1/search/indexes/${index.index}`;
  const started = performance.now();
  /** @param {string} q */
  const find = async (q) => ({ q, .../** @type {Results} */ (await get(`${target}/query`, { q, facets: facetFields(index).join(",") })) });
  let found = await find(filtered(box.value, filters));
  // The last word may be incomplete.
  if (!found.total && /^[\p{L}\p{N} ]*[\p{L}\p{N}]$/u.test(box.value)) {
    const completed = await find(filtered(`${box.value}*`, filters));
    if (completed.total) found = completed;
  }
  const took = duration((performance.now() - started) / 1000);

  const hits = h("ol", { class: "items" });
  const more = h("div");
  /** @type {(page: Results, after?: string) => void} */
  const append = (results, after) => {
    const parameters = { q: found.q, version: found.version, after };
    hits.append(...results.hits.map((hit) => hitView(hit, () => explain(target, parameters, hit.id))));
    const next = results.after;
    fill(more, next && button("Show more", async () => append(await get(`${target}/query`, { q: found.q, after: next }), next)));
  };
  append(found);

  const suggestion = !filters.size && found.did_you_mean;
  const accept = () => {
    box.value = suggestion || "";
    box.dispatchEvent(new Event("input"));
  };
  return h("div", { class: "split" }, card("Facets", facetsView(found, filters, repeat)), card("",
    h("p", { class: "quiet", role: "status" }, `${counted(found.total, "hit")} in ${took}`),
    found.notes.map((note) => notice("info", note)),
    suggestion && row("Did you mean", button(suggestion, accept, { class: "plain" })),
    found.total ? [hits, more] : empty("Nothing matches")));
}

/**
 * @param {Results} results
 * @param {Map<string, string>} filters
 * @param {() => unknown} repeat
 */
function facetsView({ facets }, filters, repeat) {
  const shown = Object.entries(facets).filter(([name, values]) =>
    filters.has(name) || (values.length > 0 && values.every(({ value }) => value.length <= MAX_FACET_CHARS)));
  if (!shown.length) return quiet("Keyword fields with short values appear here.");

  return shown.slice(0, MAX_FACETS).map(([name, values]) => {
    const chosen = filters.get(name);
    const items = (chosen !== undefined && !values.length ? [{ value: chosen, documents: 0 }] : values).map(({ value, documents }) => {
      const toggle = () => {
        if (value === chosen) filters.delete(name);
        else filters.set(name, value);
        return repeat();
      };
      return h("li", { class: "row between" }, button(value || "(empty)", toggle, { class: "plain", "aria-pressed": String(value === chosen) }), quiet(count(documents)));
    });
    return h("div", {}, h("strong", {}, name.replace(/\.keyword$/, "")), h("ul", { class: "items" }, items));
  });
}

/**
 * Converts a fragment, which is escaped HTML with `<em>` around the matches.
 * @param {string} fragment
 */
const highlighted = (fragment) => fragment.split(/<\/?em>/).map((part, at) => {
  const text = part.replace(/&[#\w]+;/g, (entity) => ENTITIES.get(entity) ?? entity);
  return at % 2 ? h("mark", {}, text) : text;
});

/**
 * @param {Hit} hit
 * @param {() => Promise<HTMLElement>} explanation
 */
function hitView({ id, score, document: fields, highlights: { title: marked, ...highlights } }, explanation) {
  const title = marked ? highlighted(marked[0]) : plain(fields.title ?? fields.name ?? id);
  const fragments = Object.values(highlights).flat().slice(0, 2).map((fragment, at) => [at > 0 && " … ", ...highlighted(fragment)]);
  const details = h("div", { class: "stack" });
  const values = Object.entries(fields).map(([name, value]) => [name, value !== null && plain(value)]);
  const open = async () => fill(details, await explanation().catch(unavailable), facts(Object.fromEntries(values)));
  return h("li", { class: "item" }, h("h3", {}, title), quiet(`ID: ${id}`), fragments.length > 0 && h("p", {}, fragments),
    h("details", { toggle: open }, h("summary", { class: "quiet" }, `Score ${score.toFixed(3)}: explanation and fields`), details));
}

/**
 * @param {string} target
 * @param {import("../../../cluster/src/console/http.js").Query} parameters
 * @param {string} id
 */
async function explain(target, parameters, id) {
  /** @type {{hits: {id: string, terms: {depth: number, value: number, description: string}[]}[]}} */
  const { hits } = await get(`${target}/explanation`, parameters);
  const terms = hits.find((hit) => hit.id === id)?.terms ?? [];
  return h("pre", {}, terms.map(({ depth, value, description }) => `${"  ".repeat(depth)}${Number(value.toPrecision(4))}  ${description}\n`));
}
