// Product > Feature flags

import { count, counted, percent, plain, time } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, columns, confirmed, empty, facts, field, fill, form, formDialog, h, heading, input, link, list, loader, navigate, notice, quiet, row, select,
  table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{flag: string, is_on: boolean, has_rules: boolean, default_variant?: string, variants: string[]}} Flag
 * @typedef {{attribute: string, operator: string, value: string, variant: string}} Rule
 * @typedef {{version: number, doubts: {reason: string}[]}} Applied
 */

/** @type {[operator: string, text: string][]} */
const OPERATORS = [["==", "is"], ["!=", "is not"], ["in", "is one of"], ["starts_with", "starts with"], ["ends_with", "ends with"], [">=", "is at least"], ["<=", "is at most"]];

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, _, [view, set, flag]) => (view === "ask" ? edit(main, set, flag) : browse(main, set));

/** @param {Applied} applied */
const announce = ({ version, doubts }) =>
  toast([`Version ${version} is active.`, ...doubts.map(({ reason }) => reason)].join("\n"), doubts.length ? "warn" : "good");

/** @param {Flag} flag */
const state = ({ is_on }) => (is_on ? badge("enabled") : badge("disabled", "warn"));

/**
 * Describes the shares of a `fractional` rule, or returns "" for any other.
 * @param {any} rule
 */
function shares(rule) {
  /** @type {[string, number?][]} */
  const weights = Array.isArray(rule?.fractional) ? rule.fractional.filter(Array.isArray) : [];
  if (weights.some(([variant, weight = 1]) => typeof variant !== "string" || typeof weight !== "number")) return "";
  const total = weights.reduce((sum, [, weight = 1]) => sum + weight, 0);
  return total > 0 ? weights.map(([variant, weight = 1]) => `${percent(weight / total)} ${variant}`).join(", ") : "";
}

/**
 * Describes what a flag serves, and to what share of the users.
 * @param {Flag} flag
 * @param {any} targeting Absent unless the set has flagd's format.
 */
function served({ is_on, has_rules, default_variant }, targeting) {
  const fallback = "the caller's default";
  if (!is_on) return quiet(fallback);
  if (has_rules && !targeting) return "by rules";

  const { rules, rest } = splitRules(targeting ?? {});
  const variant = rest ?? default_variant ?? fallback;
  const others = typeof variant === "string" ? `${percent(1)} ${variant}` : shares(rest);
  if (!others) return "by rules";
  return rules.length ? `${counted(rules.length, "rule")}, then ${others}` : others;
}

/**
 * @param {string} set
 * @param {Flag} flag
 * @param {() => Promise<void>} refresh
 */
function switchButton(set, { flag, is_on }, refresh) {
  const verb = is_on ? "off" : "on";
  return button(`Switch ${verb}`, async () => {
    if (!(await confirmed(`Switch ${flag} ${verb}?`, "This takes effect for all users at once.", `Switch it ${verb}`))) return;
    announce(await send("POST", path`/v1/flags/${verb}/${flag}`, { set }));
    await refresh();
  }, { "aria-label": `Switch ${verb} ${flag}` });
}

/**
 * @param {HTMLElement} main
 * @param {string} [wanted]
 */
async function browse(main, wanted) {
  /** @type {{sets: string[]}} */
  const { sets } = await get("/v1/flags/sets");
  const set = wanted ?? (sets.includes("default") ? "default" : sets[0] ?? "default");
  const create = () => {
    const [key, into] = [input({ required: true }), input({ required: true, value: set })];
    formDialog("New flag", [field("Flag key", key, "It is a boolean that is false for all users."), field("In the set", into)], "Create", async () => {
      announce(await send("POST", path`/v1/flags/create/${key.value}`, { set: into.value }));
      navigate("flags", "ask", into.value, key.value);
    });
  };
  main.append(heading("Feature flags", { about: "For OpenFeature, Unleash and GrowthBook clients.", actions: button("New flag", create, { class: "primary" }) }));
  if (!sets.length) return main.append(card("", empty("No flags yet", "Create one here, or apply a file with `engine flags apply`.")));

  const refresh = async () => void (await Promise.all([flags.refresh(), versions.refresh()]));
  const flags = loader(async () => {
    /** @type {[{flags: Flag[]}, {definition: string}]} */
    const [reply, { definition }] = await Promise.all([get("/v1/flags", { set }), get("/v1/flags/definition", { set })]);
    const definitions = JSON.parse(definition.trimStart()).flags;
    return table("Flags", [
      ["Flag", ({ flag }) => link(flag, "flags", "ask", set, flag), "wide"],
      ["State", state],
      ["Serves", (flag) => served(flag, definitions?.[flag.flag]?.targeting)],
      ["Variants", ({ variants }) => variants.join(", ")],
      ["", (flag) => switchButton(set, flag, refresh), "number"],
    ], reply.flags);
  });
  /** @param {number} version */
  const rollBack = async (version) => {
    if (!(await confirmed(`Return to version ${version}?`, `All flags of the set ${set} become as they were then.`, "Roll back"))) return;
    announce(await send("POST", "/v1/flags/history", { set, version }));
    await refresh();
  };
  let active = 0;
  /** @type {import("../../../cluster/src/console/ui.js").Column<{version: number, applied_at: string, author: string, note: string}>[]} */
  const layout = [
    ["Version", ({ version }) => version],
    ["Applied", ({ applied_at }) => time(applied_at), "nowrap"],
    ["Author", ({ author }) => author, "nowrap"],
    ["Note", ({ note }) => note, "wide"],
    ["", ({ version }) => (version === active ? badge("active", "info") : button("Return to this", () => rollBack(version))), "number"],
  ];
  const versions = list("Versions", layout, async (cursor) => {
    const reply = await get("/v1/flags/history", { set, cursor, limit: 25 });
    if (!cursor) active = reply.versions[0]?.version;
    return [reply.versions, reply.next];
  }, () => empty("No versions"));
  const choice = select(sets, set, { change: () => navigate("flags", "set", choice.value) });
  return main.append(card("", row(field("Flag set", choice)), flags), card("History", versions));
}

/**
 * Reads a typed value. It is a number or a boolean only if it is written as one, and quotes make it a string.
 * @param {string} attribute
 * @param {string} written
 */
function typed(attribute, written) {
  const text = written.trim();
  if (/^".*"$/.test(text)) return text.slice(1, -1);
  if (attribute === "targetingKey") return text;
  if (text === "true" || text === "false") return text === "true";
  return String(Number(text)) === text && Number.isFinite(Number(text)) ? Number(text) : text;
}

/** @param {Rule} rule */
function condition({ attribute, operator, value }) {
  const isText = operator.endsWith("_with");
  const operand = operator === "in" ? value.split(",").map((one) => typed(attribute, one)) : isText ? value : typed(attribute, value);
  return { [operator]: [{ var: attribute }, operand] };
}

/**
 * Returns the rule for a branch of `if`, unless the form could not write it back unchanged.
 * @param {any} test
 * @param {unknown} variant
 * @returns {Rule | null}
 */
function ruleOf(test, variant) {
  const [operator, operands] = Object.entries(test ?? {})[0] ?? [];
  const attribute = operands?.[0]?.var;
  if (!operator || !OPERATORS.some(([known]) => known === operator) || typeof attribute !== "string" || typeof variant !== "string") return null;
  /** @param {unknown} value */
  const written = (value) => (typeof value === "string" && !operator.endsWith("_with") && typed(attribute, value) !== value ? `"${value}"` : plain(value));
  const rule = { attribute, operator, variant, value: [operands[1]].flat().map(written).join(", ") };
  return JSON.stringify(condition(rule)) === JSON.stringify(test) ? rule : null;
}

/**
 * Splits targeting into its leading simple rules, and whatever decides for the other users.
 * @param {any} targeting
 */
function splitRules(targeting) {
  if (!Array.isArray(targeting.if)) return { rules: [], rest: Object.keys(targeting).length ? targeting : null };
  const branches = [...targeting.if];
  const rules = [];
  for (let rule = ruleOf(branches[0], branches[1]); rule; rule = ruleOf(branches[0], branches[1])) {
    rules.push(rule);
    branches.splice(0, 2);
  }
  return { rules, rest: branches.length > 1 ? { if: branches } : branches[0] ?? null };
}

/**
 * @param {Rule} rule
 * @param {string[]} variants
 * @param {() => void} remove
 */
function ruleEditor(rule, variants, remove) {
  const attribute = input({ required: true, value: rule.attribute, placeholder: "country" });
  const operator = select(OPERATORS, rule.operator);
  const value = input({ required: true, value: rule.value });
  const variant = select([...new Set([...variants, rule.variant])], rule.variant);
  const element = h("fieldset", { class: "row" }, h("legend", {}, "Rule"),
    field("Attribute", attribute), field("Test", operator), field("Value", value), field("Serve", variant), button("Remove", remove));
  return { element, read: () => ({ attribute: attribute.value.trim(), operator: operator.value, value: value.value, variant: variant.value }) };
}

/**
 * Reads a user such as `ann, country=NL`.
 * @param {string} line
 */
function contextOf(line) {
  const pairs = line.split(",").filter((part) => part.trim()).map((part) => {
    const [, name = "targetingKey", value] = /^(?:([^=]+)=)?(.*)$/.exec(part) ?? [];
    return [name.trim(), typed(name.trim(), value)];
  });
  return Object.fromEntries(pairs);
}

/**
 * @param {string} set
 * @param {string} definition
 * @param {object[]} contexts
 */
async function changesView(set, definition, contexts) {
  /** @type {{contexts: number, flags: {flag: string, moves: {from: string, to: string, count: number, example: object}[]}[]}} */
  const reply = await send("POST", "/v1/flags/diff", { set, definition, contexts });
  const moves = reply.flags.flatMap(({ flag, moves: own }) => own.map((move) => ({ flag, ...move })));
  const users = contexts.length ? `your ${count(reply.contexts)} sample users` : `${count(reply.contexts)} generated users, who have no attributes`;
  if (!moves.length) return notice("info", `Nobody changes among ${users}.`);
  return [quiet(`Among ${users}:`), table("Changes", [
    ["Flag", (move) => move.flag],
    ["Change", (move) => `${move.from} → ${move.to}`, "nowrap"],
    ["Users", (move) => `${count(move.count)} (${percent(move.count / reply.contexts)})`, "number"],
    ["For example", (move) => Object.entries(move.example).map(([name, value]) => `${name}=${plain(value)}`).join(", "), "wide"],
  ], moves)];
}

/**
 * @param {any} rest
 * @param {Flag} flag
 */
function restView(rest, flag) {
  if (rest === null || typeof rest === "string") return quiet(`Everyone else gets ${rest ?? flag.default_variant ?? "their code's default"}.`);
  if (shares(rest)) return quiet(`Everyone else is split: ${shares(rest)}.`);
  return h("details", {}, h("summary", { class: "quiet" }, "Everyone else follows rules that only the flag file can change"), h("pre", {}, JSON.stringify(rest, null, 1)));
}

/**
 * @param {string} set
 * @param {Flag} flag
 * @param {() => Promise<void>} refresh
 */
async function targetingView(set, flag, refresh) {
  const target = path`/v1/flags/targeting/${flag.flag}`;
  const { version, targeting } = await get(target, { set });
  // Numbers of 16 digits may not survive JavaScript.
  if (/\d{16}/.test(JSON.stringify(targeting))) return empty("These rules have very large numbers", "Edit them in the flag file, with `engine flags apply`.");
  const { rules, rest } = splitRules(targeting);

  /** @type {Set<ReturnType<typeof ruleEditor>>} */
  const editors = new Set();
  const shown = h("div", { class: "stack whole" });
  const preview = h("div", { class: "stack" });
  /** @param {Rule} rule */
  const add = (rule) => {
    const editor = ruleEditor(rule, flag.variants, () => {
      editors.delete(editor);
      editor.element.remove();
      fill(preview);
    });
    editors.add(editor);
    shown.append(editor.element);
    fill(preview);
  };
  rules.forEach(add);

  const users = h("textarea", { rows: 3, placeholder: "ann, country=NL\nbob, country=DE, age=30" });
  const compare = async () => {
    const branches = [...editors].map((editor) => editor.read()).flatMap((rule) => [condition(rule), rule.variant]);
    const edited = branches.length || typeof rest === "string" ? { if: [...(branches.length ? branches : [true]), rest] } : rest ?? {};
    const { definition } = await get(target, { set, replacement: JSON.stringify(edited) });
    const apply = async () => {
      announce(await send("PUT", "/v1/flags/definition", { set, definition, from_version: version, note: `targeting of ${flag.flag}` }));
      await refresh();
    };
    const contexts = users.value.split("\n").filter((line) => line.trim()).map(contextOf);
    fill(preview, await changesView(set, definition, contexts), row(button("Apply", apply, { class: "primary" })));
  };
  const fields = [shown, h("div", { class: "whole" }, restView(rest, flag)), field("Sample users", users, "One per line, for the preview.")];
  const editor = form(fields, "Preview changes", compare, button("Add rule", () => add({ attribute: "", operator: "==", value: "", variant: flag.variants[0] })));
  editor.addEventListener("input", () => fill(preview));
  return [quiet("The first rule that matches decides. Separate the values of a list by commas."), editor, preview];
}

/**
 * @param {string} set
 * @param {Flag} flag
 * @param {() => Promise<void>} refresh
 */
function rolloutView(set, { flag, variants }, refresh) {
  const variant = select(variants, "on");
  const share = input({ type: "number", min: 0, max: 100, required: true });
  return form([field("Variant", variant), field("Percentage", share)], "Roll out", async () => {
    if (!(await confirmed(`Serve ${variant.value} to ${share.value} % of users?`, "This applies to the users that no rule selects.", "Change percentage"))) return;
    announce(await send("POST", path`/v1/flags/percentage/${flag}`, { set, variant: variant.value, percent: Number(share.value) }));
    await refresh();
  });
}

/**
 * @param {string} set
 * @param {string} flag
 */
function evaluationView(set, flag) {
  const user = input({ placeholder: "ann, country=NL" });
  const result = h("div", { class: "stack", role: "status" });
  const evaluate = async () => {
    /** @type {{variant?: string, value?: unknown, reason: string, error?: string, steps?: string[]}} */
    const reply = await get(path`/v1/flags/explain/${flag}`, { set, context: JSON.stringify(contextOf(user.value)) });
    fill(result, facts({ Variant: reply.variant, Value: plain(reply.value), Reason: reply.reason, Error: reply.error, Steps: reply.steps?.join("\n") }));
  };
  return [form(field("User and attributes", user), "Evaluate", evaluate), result];
}

/**
 * @param {HTMLElement} main
 * @param {string} set
 * @param {string} key
 */
function edit(main, set, key) {
  const content = loader(async () => {
    /** @type {{flags: Flag[]}} */
    const { flags } = await get("/v1/flags", { set });
    const flag = flags.find((one) => one.flag === key);
    const parent = link(`Flags of ${set}`, "flags", "set", set);
    if (!flag) return [heading(key, { parent }), empty("The set has no such flag")];
    const targeting = loader(() => targetingView(set, flag, content.refresh));
    return [
      heading(key, { parent, status: state(flag), actions: switchButton(set, flag, content.refresh) }),
      card("Targeting", targeting),
      columns(card("Percentage rollout", rolloutView(set, flag, content.refresh)), card("Who gets what", evaluationView(set, key))),
    ];
  });
  main.append(content);
}
