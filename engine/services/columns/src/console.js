// Data > SQL

import { barChart, lineChart } from "../../../cluster/src/console/chart.js";
import { approximate, count, counted, duration, plain, time } from "../../../cluster/src/console/format.js";
import { download, get, path, request, send, withQuery } from "../../../cluster/src/console/http.js";
import {
  button, card, confirmed, dropZone, empty, field, fill, form, formDialog, h, heading, href, input, loader, notice, quiet, row, select, table, toast,
  unavailable,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{name: string, type: string}} Column
 * @typedef {{columns: Column[], rows: unknown[][], isTruncated?: boolean}} Rows
 */

/** The number of rows and bytes that the page shows. A download has all. */
const MAX_ROWS = 1000;
const MAX_BYTES = 4 << 20;
const MAX_BARS = 40;
const NUMERIC = /^(smallint|integer|bigint|real|double precision|numeric)(\(.*\))?$/;
const TEMPORAL = /^(date|timestamp[\w ]*)$/;
const IS_QUERY = /^(\s|\(|--.*\n|\/\*[^]*?\*\/)*(select|with|values|table|explain|show|describe|from)\b/i;

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export function page(main, _, [view, linked = ""]) {
  const sql = h("textarea", { rows: 6, required: true, spellcheck: "false", placeholder: "SELECT …" }, view === "query" && linked);
  const result = h("div", { class: "stack" });
  const run = async () => {
    const statement = sql.value;
    const isQuery = IS_QUERY.test(statement);
    if (!isQuery && !(await confirmed("Run this statement?", "It may change or delete data.", "Run statement"))) return;
    // A link fills in the statement, but never runs it.
    history.replaceState(null, "", href("columns", "query", statement));
    fill(result);
    const started = performance.now();
    const reply = isQuery ? await query(statement) : await send("POST", "/v1/columns/sql", { sql: statement });
    const took = duration((performance.now() - started) / 1000);
    if (reply.columns) return fill(result, rowsView(reply, took, isQuery ? statement : ""));
    fill(result, notice("good", [`${reply.command}: ${counted(reply.changed, "row")} in ${took}.`, ...reply.notices].join("\n")));
    await schema.refresh();
  };
  const editor = form(field("Statement", sql), "Run", run, quiet("Ctrl-Enter"));
  /** @param {string} name */
  const preview = (name) => {
    sql.value = `SELECT * FROM ${name} LIMIT 100`;
    editor.requestSubmit();
  };

  const schema = loader(async () => {
    /** @type {{tables: {name: string, rows: number}[]}} */
    const { tables } = await get("/v1/columns/tables");
    return tables.length ? h("div", { class: "items" }, tables.map((one) => tableEntry(one, preview))) : empty("No tables yet", "Drop in a file, or run `CREATE TABLE`.");
  });
  const drop = dropZone("Drop or choose a CSV, JSON Lines, Parquet or xlsx file", (file) => importFile(file, async (name) => {
    await schema.refresh();
    preview(name);
  }));
  main.append(heading("SQL", { about: "Analytical queries on the column store." }),
    h("div", { class: "split" }, card("Tables", schema, drop), h("div", { class: "stack" }, card("", editor), result)));
}

/**
 * Runs a read-only query. A large result is abandoned, and fetched again with a limit.
 * @param {string} sql
 * @returns {Promise<Rows>}
 */
async function query(sql) {
  const { body } = await request(withQuery("/v1/columns/query", { sql }));
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (let chunk = await reader?.read(); chunk && !chunk.done; chunk = await reader?.read()) {
    text += chunk.value;
    if (text.length <= MAX_BYTES) continue;
    await reader?.cancel();
    const limited = `SELECT * FROM (${sql.replace(/;\s*$/, "")}\n) AS result LIMIT ${MAX_ROWS}`;
    const response = await request(withQuery("/v1/columns/query", { sql: limited }));
    return { ...parseRows(await response.text()), isTruncated: true };
  }
  return parseRows(text);
}

/** @type {(this: unknown, name: string, value: unknown, context?: {source?: string}) => unknown} */
const keepSource = (_, value, context) => (typeof value === "number" ? context?.source ?? value : value);

/**
 * Keeps numbers as the node wrote them, so that decimals and 64-bit integers stay exact.
 * @param {string} text
 * @returns {Rows}
 */
function parseRows(text) {
  const { columns, rows } = JSON.parse(text);
  const exact = JSON.parse(text, keepSource).rows;
  /** @type {(cells: unknown[], at: number) => unknown[]} */
  const merged = (cells, at) => cells.map((cell, column) => (typeof cell === "number" ? exact[at][column] : cell));
  return { columns, rows: rows.slice(0, MAX_ROWS).map(merged), isTruncated: rows.length > MAX_ROWS };
}

/**
 * @param {{name: string, rows: number}} summary
 * @param {(name: string) => void} preview
 */
function tableEntry({ name, rows }, preview) {
  const columns = h("ul", { class: "items" });
  const load = async () => {
    /** @type {{columns: Column[]}} */
    const described = await get(path`/v1/columns/tables/${name}`);
    fill(columns, described.columns.map((column) => h("li", { class: "row between" }, column.name, quiet(column.type.replace("timestamp with time zone", "timestamptz")))),
      h("li", {}, button("Show rows", () => preview(name), { class: "plain" })));
  };
  return h("details", { toggle: () => load().catch((error) => fill(columns, h("li", {}, unavailable(error)))) },
    h("summary", {}, name, " ", quiet(count(rows))), columns);
}

/**
 * @param {File} file
 * @param {(table: string) => unknown} imported
 */
function importFile(file, imported) {
  const suggestion = file.name.replace(/\..*$/, "").toLowerCase().replace(/\W+/g, "_").replace(/^(?=\d|$)/, "_");
  const name = input({ required: true, value: suggestion });
  formDialog(`Import ${file.name}`, field("Table", name, "The rows are appended if the table exists."), "Import", async () => {
    const reply = await send("POST", path`/v1/columns/tables/${name.value}/rows`, file);
    toast([`Imported ${counted(reply.rows, "row")}.`, ...reply.notes].join("\n"), reply.notes.length ? "info" : "good");
    await imported(name.value);
  });
}

/**
 * @param {Rows} result
 * @param {string} took
 * @param {string} sql The query to repeat for a download, if that is harmless.
 */
function rowsView(result, took, sql) {
  const { columns, rows, isTruncated } = result;
  /** @type {(column: Column, at: number) => import("../../../cluster/src/console/ui.js").Column<unknown[]>} */
  const layout = ({ name, type }, at) => [
    name,
    (cells) => (cells[at] === null ? quiet("null") : plain(cells[at])),
    NUMERIC.test(type) ? "number" : rows.some((cells) => plain(cells[at]).length > 40) ? "wide" : "nowrap",
  ];
  /** @type {(title: string, format: string, name: string) => HTMLElement} */
  const saver = (title, format, name) => button(title, () => download(withQuery("/v1/columns/query", { sql, format }), name));
  const savers = [saver("Download CSV", "spreadsheet", "result.csv"), saver("Download Parquet", "parquet", "result.parquet")];
  const size = `${isTruncated ? "The first " : ""}${counted(rows.length, "row")} in ${took}`;
  return [
    rows.length > 1 && chartView(result),
    card("Result", row(quiet(size), sql && savers), table("Result", columns.map(layout), rows)),
  ];
}

/** @param {Rows} result */
function chartView({ columns, rows }) {
  /** @type {[string, string][]} */
  const all = columns.map(({ name }, at) => [String(at), name]);
  const numeric = all.filter((_, at) => NUMERIC.test(columns[at].type));
  if (!numeric.length || columns.length < 2) return null;

  const plot = h("div", { class: "stack" });
  const draw = () => {
    const [label, value] = [Number(x.value), Number(y.value)];
    const known = rows.filter((cells) => cells[value] !== null && Number.isFinite(Number(cells[value])));
    const title = `${columns[value].name} by ${columns[label].name}`;
    const isTime = TEMPORAL.test(columns[label].type);
    if (!isTime && !NUMERIC.test(columns[label].type)) {
      const bars = barChart(title, known.slice(0, MAX_BARS).map((cells) => [plain(cells[label]), Number(cells[value])]), count);
      return fill(plot, bars, known.length > MAX_BARS && quiet(`The first ${MAX_BARS} rows.`));
    }
    const points = known.filter((cells) => cells[label] !== null)
      .map((cells) => ({ x: isTime ? Date.parse(plain(cells[label])) : Number(cells[label]), y: Number(cells[value]) }));
    const series = { name: columns[value].name, points: points.filter((point) => Number.isFinite(point.x)).toSorted((one, other) => one.x - other.x) };
    /** @type {(milliseconds: number) => string} */
    const when = columns[label].type === "date" ? (milliseconds) => new Date(milliseconds).toISOString().slice(0, 10) : time;
    return fill(plot, lineChart(title, [series], { x: isTime ? when : count, y: approximate }));
  };
  const x = select(all, "0", { change: draw });
  const y = select(numeric, numeric[numeric.length - 1][0], { change: draw });
  draw();
  const isSummary = columns.length <= 3 && rows.length <= MAX_BARS;
  return h("details", { class: "card", open: isSummary }, h("summary", {}, "Chart"), h("div", { class: "stack" }, row(field("Label", x), field("Value", y)), plot));
}
