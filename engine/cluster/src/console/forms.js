// Every operation of the OpenAPI document as a form.

import { query, request as ask } from "./http.js";
import { example, readable, resolved } from "./schema.js";
import { fault, following, make, prose, show, told } from "./show.js";

/** The most text of a stream that is kept on the page. */
const MOST = 200_000;

/** The control for a value, and how it is read: undefined where nothing was entered. */
function control(api, schema, id, isRequired) {
  const own = resolved(api, schema);
  const constants = own.oneOf?.every((one) => "const" in one) && own.oneOf.map((one) => one.const);
  const types = [own.type].flat();
  const options = own.enum ?? (constants || (types.includes("boolean") ? [true, false] : null));
  const attributes = { id, name: id, required: isRequired };
  if (options) {
    const empty = isRequired ? null : make("option", { value: "" }, own.default == null ? "" : `(${own.default})`);
    const made = make("select", attributes, empty, options.map((one, n) => make("option", { value: String(n) }, String(one))));
    return { made, read: () => (made.value === "" ? undefined : options[made.value]) };
  }
  if (types.includes("integer") || types.includes("number")) {
    const step = types.includes("integer") ? "1" : "any";
    const made = make("input", { ...attributes, type: "number", min: own.minimum, step, placeholder: own.default });
    return { made, read: () => (made.value === "" ? undefined : Number(made.value)) };
  }
  if (types.includes("string")) {
    const made = make("input", { ...attributes, required: false, autocomplete: "off", placeholder: own.default });
    return { made, read: () => (made.value === "" && !isRequired ? undefined : made.value) };
  }
  const isLines = types.includes("array") && [resolved(api, own.items).type].flat().includes("string");
  const placeholder = isLines ? "one per line" : `JSON, such as ${JSON.stringify(example(api, schema))}`;
  const made = make("textarea", { ...attributes, rows: "3", placeholder });
  const lines = () => made.value.split("\n").map((line) => line.trim()).filter(Boolean);
  return {
    made,
    isWide: true,
    read: () => (made.value.trim() === "" ? undefined : isLines ? lines() : JSON.parse(made.value)),
  };
}

/** The values that an operation takes: where each belongs, and its control. */
function fields(api, operation) {
  const id = (name) => `${operation.operationId}-${name}`;
  const field = (place, name, schema, about, isRequired) => ({
    place, name, about, isRequired, ...control(api, schema, id(name), isRequired),
  });
  const found = operation.parameters.map((one) =>
    field(one.in, one.name, one.schema, one.description, one.required ?? false));
  const [type, body] = Object.entries(operation.requestBody?.content ?? {})[0] ?? [];
  const schema = resolved(api, body?.schema);
  if (type === "application/json" && schema.properties) {
    for (const [name, one] of Object.entries(schema.properties)) {
      const isRequired = schema.required?.includes(name) ?? false;
      found.push(field("body", name, one, resolved(api, one).description, isRequired));
    }
  } else if (type) {
    const made = make("textarea", { id: id("value"), rows: "3" });
    const about = operation.requestBody.description;
    const file = make("input", { type: "file", "aria-label": "or a file" });
    const read = () => file.files[0] ?? made.value;
    found.push({ place: "value", name: "value", about, isRequired: true, made, file, isWide: true, read });
  }
  // The path first, then what must be said.
  return found.sort((a, b) => (b.place === "path") - (a.place === "path") || b.isRequired - a.isRequired);
}

/** The request that the fields make: its target, its options, and the fields with something in them. */
function request(method, path, all) {
  const given = all.map((field) => ({ ...field, value: field.read() })).filter(({ value }) => value !== undefined);
  const at = (place) => given.filter((field) => field.place === place).map(({ name, value }) => [name, value]);
  const target = at("path").reduce((to, [name, value]) => {
    if (/^\.\.?$/.test(value)) throw new Error(`Browsers cannot send the name ${value}: use the command line.`);
    return to.replace(`{${name}}`, encodeURIComponent(value));
  }, path);
  const options = { method: method.toUpperCase(), headers: Object.fromEntries(at("header")) };
  if (all.some(({ place }) => place === "body")) {
    options.headers["Content-Type"] = "application/json";
    options.body = JSON.stringify(Object.fromEntries(at("body")));
  }
  const [value] = at("value");
  if (value) options.body = value[1];
  const asked = query(at("query"));
  return [asked ? `${target}?${asked}` : target, options, given];
}

/** Shows an answer as it comes, JSON as `readable` gives it. */
async function answer(target, options, output, readable) {
  const got = await ask(target, options);
  const type = got.headers.get("Content-Type") ?? "";
  if (type.startsWith("application/json")) {
    const reply = await got.json();
    const next = (cursor) => {
      const { pathname, searchParams } = new URL(target, location.origin);
      searchParams.set("cursor", cursor);
      const page = answer(`${pathname}?${query(searchParams)}`, options, output, readable);
      page.catch((error) => output.append(fault(error)));
    };
    output.append(show(readable(reply)), options.method === "GET" ? following(reply, next) : "");
    return;
  }
  const shown = make("pre");
  const decoder = new TextDecoder();
  for await (const piece of pieces(got.body)) {
    if (!shown.isConnected) output.append(shown);
    shown.textContent = (shown.textContent + decoder.decode(piece, { stream: true })).slice(-MOST);
  }
}

async function* pieces(body) {
  for (const reader = body?.getReader(); reader; ) {
    const { done, value } = await reader.read();
    if (done) return;
    yield value;
  }
}

/**
 * An operation as a form. One that can be asked without a word is asked at once when it `isAsked`. `known` has values for
 * names in its path.
 */
export function form(api, { method, path, operation }, leaving, isAsked, known) {
  const all = fields(api, operation);
  for (const { place, name, made } of all) if (place === "path") made.value = known[name] ?? "";
  const output = make("output", { "aria-live": "polite" });
  const done = Object.entries(operation.responses).find(([status]) => status.startsWith("2"))?.[1];
  const schema = done?.content?.["application/json"]?.schema;
  let running = new AbortController();
  const stop = make("button", { type: "button", hidden: true, click: () => running.abort() }, "Stop");
  const submit = async (event) => {
    event?.preventDefault();
    running.abort();
    const own = (running = new AbortController());
    output.replaceChildren();
    stop.hidden = false;
    try {
      const [target, options, given] = request(method, path, all);
      const named = given.map(({ name, value }) => `${told(name)}: ${value}`);
      if (method === "delete" && !confirm([`${operation.summary}?`, ...named].join("\n"))) return;
      const signal = AbortSignal.any([own.signal, leaving]);
      await answer(target, { ...options, signal }, output, (reply) => readable(api, schema, reply));
      if (method !== "get") output.prepend(make("p", { class: "good" }, prose(done.description)));
    } catch (error) {
      if (!own.signal.aborted && !leaving.aborted) output.append(fault(error));
    } finally {
      if (own === running) stop.hidden = true;
    }
  };
  const drawn = all.map(({ name, about, isRequired, isWide, made, file }) =>
    make("div", isWide ? { class: "wide" } : {},
      make("label", { for: made.id }, told(name), isRequired ? null : make("span", { class: "quiet" }, " (optional)")),
      made, file, make("small", {}, prose(about))));
  const inside = make("form", { submit }, drawn.length ? make("div", { class: "fields" }, drawn) : null,
    make("div", { class: "buttons" }, make("button", {}, method === "get" ? "Read" : "Send"), stop));
  const title = make("summary", {}, make("span", { class: "method" }, method.toUpperCase()), " ", prose(operation.summary));
  const whole = make("details", { id: operation.operationId, open: isAsked }, title, inside, output);
  if (isAsked && method === "get" && !all.some((field) => field.isRequired)) submit();
  return whole;
}
