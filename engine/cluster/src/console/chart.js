// Line and bar charts. Their text is HTML, so it keeps its size at any width.

import { empty, fill, h } from "./ui.js";

/** @typedef {{x: number, y: number, low?: number, high?: number}} Point `low` and `high` are an interval. */
/** @typedef {{name: string, points: (Point | null)[], colour?: number}} Series A null is a gap. */
/** @typedef {(value: number) => string} Format */

const COLOURS = 8;

/**
 * @param {string} name
 * @param {Record<string, string | number>} attributes
 * @param {Element[]} children
 */
function svg(name, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, String(value));
  element.append(...children);
  return element;
}

/**
 * Returns round values that span a range and include zero.
 * @param {number[]} values
 * @param {number} base The factor between two units.
 */
function ticks(values, base) {
  const low = values.reduce((one, other) => Math.min(one, other), 0);
  const high = values.reduce((one, other) => Math.max(one, other), 0) || (low ? 0 : 1);
  const rough = (high - low) / 4;
  const unit = base ** Math.floor(Math.log(rough) / Math.log(base));
  const magnitude = unit * 10 ** Math.floor(Math.log10(rough / unit));
  const step = magnitude * ([1, 2, 5].find((factor) => factor * magnitude >= rough) ?? 10);
  const first = Math.floor(low / step);
  return Array.from({ length: Math.ceil(high / step) - first + 1 }, (_, at) => (first + at) * step);
}

/**
 * Draws lines, with a band around points that have an interval. The legend shows the values under the pointer, or the latest.
 * @param {string} label
 * @param {Series[]} series
 * @param {{x: Format, y: Format, base?: number, xs?: number[]}} formats `base` is 1024 for sizes. `xs` gives several charts one range.
 */
export function lineChart(label, series, formats) {
  const all = series.flatMap(({ points }) => points.filter((point) => point !== null));
  if (!all.length) return h("div", { class: "chart-empty" }, empty("No data in this period"));
  const xs = formats.xs ?? [...new Set(all.map((point) => point.x))].toSorted((one, other) => one - other);
  const levels = ticks(all.flatMap(({ y, low = y, high = y }) => [low, y, high]), formats.base ?? 1000);
  const [left, right, bottom, top] = [xs[0], xs[xs.length - 1], levels[0], levels[levels.length - 1]];
  /** @type {(x: number, y: number) => string} */
  const at = (x, y) => `${right > left ? (100 * (x - left)) / (right - left) : 50} ${(100 * (top - y)) / (top - bottom)}`;

  const grid = levels.map((level) => svg("path", { class: level ? "grid" : "zero", d: `M0 ${at(left, level).split(" ")[1]}H100` }));
  const lines = series.map(({ points, colour }, place) => {
    const bounded = points.filter((point) => point !== null).filter((point) => point.low !== undefined);
    const outline = [...bounded.map(({ x, y, high = y }) => at(x, high)), ...bounded.toReversed().map(({ x, y, low = y }) => at(x, low))];
    // A segment of no length makes an isolated point visible.
    const line = points.map((point, index) => (point ? `${points[index - 1] ? "L" : "M"}${at(point.x, point.y)}h0` : ""));
    const band = outline.length ? [svg("path", { class: "band", d: `M${outline.join("L")}Z` })] : [];
    const isAlone = points.filter(Boolean).length === 1;
    return svg("g", { class: `c${(colour ?? place) % COLOURS}` }, ...band, svg("path", { class: isAlone ? "line dot" : "line", d: line.join("") }));
  });

  const legend = h("ul", { class: "legend" });
  /** @param {number} x */
  const describe = (x) => fill(legend, h("li", { class: "quiet" }, formats.x(x)), series.map(({ name, points, colour }, place) => {
    const point = points.find((one) => one?.x === x);
    const interval = point?.low !== undefined && point.high !== undefined && ` (${formats.y(point.low)} to ${formats.y(point.high)})`;
    return h("li", {}, h("i", { class: `c${(colour ?? place) % COLOURS}` }), `${name} `, h("b", {}, point ? formats.y(point.y) : "–"), interval);
  }));
  describe(right);

  const plot = svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none", role: "img", "aria-label": label }, ...grid, ...lines);
  plot.addEventListener("pointermove", (event) => {
    const box = plot.getBoundingClientRect();
    const x = left + ((event.clientX - box.left) / box.width) * (right - left);
    describe(xs.reduce((best, other) => (Math.abs(other - x) < Math.abs(best - x) ? other : best)));
  });
  plot.addEventListener("pointerleave", () => describe(right));
  return h("div", { class: "chart" },
    h("div", { class: "y", "aria-hidden": "true" }, levels.toReversed().map((level) => h("span", {}, formats.y(level)))), plot,
    h("div", { class: right > left ? "x" : "x single", "aria-hidden": "true" }, [...new Set([left, right])].map((x) => h("span", {}, formats.x(x)))),
    legend);
}

/**
 * Draws one horizontal bar per value.
 * @param {string} label
 * @param {[name: string, value: number][]} values
 * @param {Format} format
 */
export function barChart(label, values, format) {
  const longest = Math.max(...values.map(([, value]) => Math.abs(value))) || 1;
  const bars = values.map(([name, value]) => {
    const bar = h("i", { class: value < 0 ? "c3" : "c0" });
    bar.style.width = `${(100 * Math.abs(value)) / longest}%`;
    return h("li", {}, h("span", {}, name), h("span", {}, bar), h("b", {}, format(value)));
  });
  return h("ul", { class: "bars", "aria-label": label }, bars);
}
