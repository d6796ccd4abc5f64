// Formats numbers, sizes, times and amounts.

const COUNT = new Intl.NumberFormat("en");
const APPROXIMATE = new Intl.NumberFormat("en", { maximumSignificantDigits: 3, notation: "compact" });

/** @param {number} value */
export const count = (value) => COUNT.format(value);

/** @param {number} value */
export const approximate = (value) => APPROXIMATE.format(value);

/** @param {number} fraction */
export const percent = (fraction) => `${Number((100 * fraction).toPrecision(3))}\u00a0%`;

/**
 * @param {number} value
 * @param {string} noun A noun whose plural adds an s.
 */
export const counted = (value, noun) => `${count(value)} ${noun}${value === 1 ? "" : "s"}`;

/** @param {number} size */
export function bytes(size) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(size, 1)) / 10), units.length - 1);
  return `${Number((size / 1024 ** power).toPrecision(3))}\u00a0${units[power]}`;
}

/** @param {number} seconds */
export function duration(seconds) {
  /** @type {[number, string][]} */
  const units = [[86_400, "d"], [3600, "h"], [60, "min"], [1, "s"], [1e-3, "ms"]];
  const [size, unit] = units.find(([limit]) => seconds >= limit) ?? [1e-6, "µs"];
  return seconds ? `${Number((seconds / size).toPrecision(size >= 60 ? 2 : 3))}\u00a0${unit}` : "0";
}

/**
 * Formats a time in the browser's time zone.
 * @param {string | number | null | undefined} when
 */
export const time = (when) => (when ? new Date(when).toLocaleString("sv") : "");

/**
 * Formats minor units exactly. The node gives the decimals, because browsers differ from ISO 4217 for some currencies.
 * @param {string | number} amount
 * @param {{currency?: string, decimals?: number}} unit
 */
export function money(amount, { currency, decimals = 0 }) {
  const [, sign, digits] = /^(-?)(.*)$/.exec(String(amount)) ?? [];
  const padded = digits.padStart(decimals + 1, "0");
  const whole = padded.slice(0, padded.length - decimals).replace(/\B(?=(\d{3})+$)/g, ",");
  return `${sign}${whole}${decimals ? `.${padded.slice(-decimals)}` : ""}${currency ? `\u00a0${currency}` : ""}`;
}

/**
 * Turns an identifier such as `partly-paid` into words.
 * @param {string} name
 */
export const words = (name) => name.replace(/[-_]/g, " ");

/**
 * Formats any JSON value for a cell.
 * @param {unknown} value
 */
export const plain = (value) => (typeof value === "string" ? value : JSON.stringify(value) ?? "");
