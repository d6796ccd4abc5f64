// Requests to the node that served this page.

const KEY_ITEM = "holdfast-key";

/** @typedef {Record<string, string | number | boolean | null | undefined>} Query Empty values are omitted. */

/** The API key. It is kept only for this tab. */
export const apiKey = () => sessionStorage.getItem(KEY_ITEM) ?? "";

/** @param {string} key */
export const setApiKey = (key) => sessionStorage.setItem(KEY_ITEM, key.trim());

/** A response with an error status. */
export class HttpError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Encodes a query. Nodes read `+` as a plus sign, so a space must not become one.
 * @param {ConstructorParameters<typeof URLSearchParams>[0]} pairs
 */
export const query = (pairs) => new URLSearchParams(pairs).toString().replaceAll("+", "%20");

/**
 * A template tag that encodes each value as one path segment.
 * @param {TemplateStringsArray} parts
 * @param {(string | number)[]} values
 */
export function path(parts, ...values) {
  // Browsers would resolve these, and so send the request to another resource.
  const dots = values.find((value) => value === "." || value === "..");
  if (dots) throw new Error(`Browsers cannot send the name ${dots}: use the command line.`);
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/**
 * @param {string} target
 * @param {Query} parameters
 */
export function withQuery(target, parameters) {
  const given = Object.entries(parameters).filter(([, value]) => value !== "" && value !== null && value !== undefined);
  return given.length ? `${target}?${query(given.map(([name, value]) => [name, String(value)]))}` : target;
}

/**
 * Sends a request with the API key. Throws an `HttpError` unless it succeeds.
 * @param {string} target
 * @param {RequestInit} options
 */
export async function request(target, options = {}) {
  const headers = new Headers(options.headers);
  if (apiKey()) headers.set("Authorization", `Bearer ${apiKey()}`);
  const response = await fetch(target, { ...options, headers }).catch((error) => {
    const outcome = (options.method ?? "GET") === "GET" ? "" : " The change may or may not have been applied.";
    throw error.name === "AbortError" ? error : new Error(`The node is not responding.${outcome}`);
  });
  if (response.ok) return response;

  const problem = await response.json().catch(() => ({}));
  if (response.status === 401) dispatchEvent(new Event("unauthenticated"));
  const detail = problem.detail ?? problem.error ?? problem.title;
  throw new HttpError(response.status, typeof detail === "string" ? detail : `The node responded with status ${response.status}.`);
}

/** @type {(name: string, value: unknown, context?: {source?: string}) => unknown} */
const keepDigits = (_, value, context) =>
  typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(context?.source ?? "") ? context?.source : value;

/**
 * Parses JSON. An integer that a JavaScript number cannot hold becomes a string.
 * @param {string} text
 * @returns {any}
 */
function parse(text) {
  return text ? JSON.parse(text, keepDigits) : null;
}

/**
 * @param {string} target
 * @param {Query} parameters
 */
export const get = async (target, parameters = {}) => parse(await (await request(withQuery(target, parameters))).text());

/**
 * Sends a change. A `Blob` is sent as it is, anything else as JSON.
 * @param {string} method
 * @param {string} target
 * @param {object} [body]
 */
export async function send(method, target, body) {
  const isJson = body && !(body instanceof Blob);
  const content = isJson ? { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } } : { body };
  return parse(await (await request(target, { method, ...content })).text());
}

/**
 * Saves a response as a file. A plain link could not carry the API key.
 * @param {string} target
 * @param {string} name The name to use unless the response has one.
 */
export async function download(target, name) {
  const response = await request(target);
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await response.blob());
  link.download = response.headers.get("Content-Disposition")?.split('"')[1] ?? name;
  link.click();
  URL.revokeObjectURL(link.href);
}
