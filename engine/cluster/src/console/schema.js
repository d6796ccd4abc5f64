// Schemas of the OpenAPI document.

/** A schema without references. What may be null or left out is what else it may be. */
export function resolved(api, schema = {}) {
  const referred = schema.$ref?.split("/").slice(1).reduce((at, name) => at[name], api);
  if (referred) return { ...resolved(api, referred), ...schema };
  const others = schema.anyOf?.filter((one) => one.type !== "null");
  return others?.length === 1 ? { ...resolved(api, others[0]), ...schema, anyOf: undefined } : schema;
}

/** The text that is written in base64. Other bytes stay as they are, and say so. */
function decoded(base64) {
  try {
    const bytes = Uint8Array.from(atob(base64), (one) => one.charCodeAt(0));
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return `${base64} (base64)`;
  }
}

/** A key of the store as it was typed, where it is text. */
function unescaped(name) {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** A reply for people, with text instead of its base64. */
export function readable(api, schema, value) {
  if (schema?.$ref?.endsWith("/Key")) return unescaped(value);
  const own = resolved(api, schema);
  if (Array.isArray(value)) return value.map((one) => readable(api, own.items, one));
  if (value !== null && typeof value === "object") {
    const member = ([name, one]) => [name, readable(api, own.properties?.[name] ?? own.additionalProperties, one)];
    return Object.fromEntries(Object.entries(value).map(member));
  }
  return own.contentEncoding === "base64" && typeof value === "string" ? decoded(value) : value;
}

/** An example of what a schema describes. */
export function example(api, schema) {
  const own = resolved(api, schema);
  const first = resolved(api, own.oneOf?.[0]);
  if ("const" in first) return first.const;
  if (own.default != null && !Array.isArray(own.default)) return own.default;
  const members = Object.entries({ ...own.properties, ...first.properties });
  if (own.additionalProperties) members.push(["name", own.additionalProperties]);
  if (members.length) return Object.fromEntries(members.map(([name, one]) => [name, example(api, one)]));
  const type = [own.type].flat()[0];
  return type === "array" ? [example(api, own.items)] : { string: "", boolean: false }[type] ?? 0;
}
