// Product > Experiments

import { lineChart } from "../../../cluster/src/console/chart.js";
import { approximate, count, percent, time } from "../../../cluster/src/console/format.js";
import { apiKey, download, get, path, send, withQuery } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, confirmed, empty, facts, field, formDialog, h, heading, input, link, list, loader, notice, prose, quiet, select, stats, table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, state: string, started: string | null, stopped: string | null, shipped: string | null, reason: string | null,
 *   plan: {hypothesis?: string, flag?: string, set?: string, traffic: number, variants?: {name: string}[]}, phases?: {traffic: number}[],
 *   enrolment?: {description: string, needs_rule: boolean}}} Experiment
 * @typedef {{name: string, status: string, words: string, looks: {time: string, effect: number | null, ci: (number | null)[] | null}[]}} Comparison
 * @typedef {{name: string, kind: string, role: string, about: string, comparisons: Comparison[],
 *   variants: {variant: string, units: number, value: number | null, so_far: number | null}[]}} Metric
 * @typedef {{decision: string, headline: string, next: string, warnings: string[], metrics: Metric[],
 *   split: {is_healthy: boolean, words: string, variants: {variant: string, units: number}[]}}} Report
 */

/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { running: "info", ship: "good", better: "good", holds: "good", worse: "bad", broken: "bad", stop: "bad", distrust: "bad" };

/** @param {string} name */
const toned = (name) => badge(name, TONES[name]);

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [id]) => (id ? show(main, signal, id) : browse(main));

/** @param {HTMLElement} main */
function browse(main) {
  /** @type {import("../../../cluster/src/console/ui.js").Column<Experiment>[]} */
  const layout = [
    ["Experiment", ({ id }) => link(id, "experiments", id), "nowrap"],
    ["State", ({ state }) => toned(state)],
    ["Hypothesis", ({ plan }) => plan.hypothesis, "wide"],
    ["Started", ({ started }) => time(started), "nowrap"],
    ["Shipped", ({ shipped }) => shipped],
  ];
  const experiments = list("Experiments", layout, async (cursor) => {
    const reply = await get("/v1/experiments", { cursor });
    return [reply.items, reply.next];
  }, () => empty("No experiments yet", "Write a plan, and add it with `engine experiments apply`."));
  main.append(heading("Experiments", { about: "A/B tests with guardrails and sequential statistics." }), card("", experiments));
}

/** @param {Experiment} experiment */
const traffic = ({ phases, plan }) => phases?.at(-1)?.traffic ?? plan.traffic;

/**
 * @param {Experiment} experiment
 * @param {string[]} variants
 * @param {() => Promise<void>} refresh
 */
function actions(experiment, variants, refresh) {
  const { id, state, enrolment } = experiment;
  /** @type {(verb: string, body: object, done: string, query?: {replaces?: string}) => Promise<void>} */
  const post = async (verb, body, done, query = {}) => {
    await send("POST", withQuery(path`/v1/experiments/${id}/${verb}`, query), body);
    toast(done);
    await refresh();
  };
  /** @param {HTMLInputElement} rule */
  const ruleField = (rule) => [h("pre", {}, enrolment?.description), field("Rule to replace", rule, "Its number. Only the users who reach it are affected.")];
  const start = async () => {
    const done = "The experiment has started.";
    if (enrolment?.needs_rule) {
      const rule = input({ required: true });
      formDialog(`Start ${id}?`, ruleField(rule), "Start experiment", () => post("start", {}, done, { replaces: rule.value }));
    } else if (await confirmed(`Start ${id}?`, "Users are enrolled from now on, and the plan is fixed.", "Start experiment")) {
      await post("start", {}, done);
    }
  };
  const ramp = () => {
    const share = input({ type: "number", required: true, min: 100 * traffic(experiment), max: 100, step: "any" });
    const hint = `Now ${percent(traffic(experiment))}. It cannot be lowered again.`;
    formDialog("Raise the traffic", field("Percentage", share, hint), "Raise traffic", () => post("ramp", { traffic: `${share.value}%` }, "The traffic was raised."));
  };
  const stop = () => {
    const reason = input();
    formDialog(`Stop ${id}?`, field("Reason", reason, "A stopped experiment cannot be resumed."), "Stop experiment", () =>
      post("stop", { reason: reason.value || undefined }, "The experiment has stopped."));
  };
  const ship = () => {
    const variant = select(variants);
    const rule = input({ required: true });
    const fields = [field("Variant", variant, "The experiment ends, and its whole audience gets this variant."), enrolment?.needs_rule && ruleField(rule)];
    formDialog(`Ship a variant of ${id}?`, fields, "Ship variant", () =>
      post("ship", { variant: variant.value, replaces: rule.value || undefined }, `${variant.value} was shipped.`));
  };

  if (state === "draft") return button("Start", start, { class: "primary" });
  const target = path`/v1/experiments/${id}/report.html`;
  // A link cannot carry the API key.
  const report = apiKey() ? button("Download the full report", () => download(target, `${id}.html`)) : h("a", { href: target }, "Full report");
  const isRunning = state === "running";
  return [report, isRunning && traffic(experiment) < 1 && button("Ramp", ramp), isRunning && button("Stop", stop), !experiment.shipped && button("Ship", ship)];
}

/** @param {Metric} metric */
function metricView({ name, kind, role, about, variants, comparisons }) {
  const isShare = kind === "proportion" || kind === "retention";
  const series = comparisons.map((comparison) => ({
    name: comparison.name,
    points: comparison.looks.flatMap(({ time: at, effect, ci }) =>
      (effect === null ? [] : [{ x: Date.parse(at), y: effect, low: ci?.[0] ?? undefined, high: ci?.[1] ?? undefined }])),
  }));
  /** @param {number} effect */
  const difference = (effect) => `${effect > 0 ? "+" : ""}${isShare ? `${approximate(100 * effect)}\u00a0points` : approximate(effect)}`;
  /** @param {number | null} value */
  const formatted = (value) => (value === null ? "–" : isShare ? percent(value) : approximate(value));
  /** @param {string} variant */
  const verdict = (variant) => comparisons.find((one) => one.name === variant);
  const compared = comparisons.filter((one) => !variants.some(({ variant }) => variant === one.name));
  return card(`${name} (${role})`, h("p", { class: "quiet" }, prose(about)),
    table(`Variants of ${name}`, [
      ["Variant", ({ variant }) => variant],
      ["Units", ({ units }) => count(units), "number"],
      ["Value", ({ value }) => formatted(value), "number"],
      ["With open windows", ({ so_far }) => formatted(so_far), "number"],
      ["Result", ({ variant }) => verdict(variant) && toned(verdict(variant)?.status ?? "")],
      ["Effect", ({ variant }) => verdict(variant)?.words, "wide"],
    ], variants),
    facts(Object.fromEntries(compared.map((one) => [one.name, one.words]))),
    series.some(({ points }) => points.length) && [
      quiet("The difference from the control at each look, with its confidence interval:"),
      lineChart(`The effect on ${name} over time`, series, { x: time, y: difference }),
    ]);
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} id
 */
function show(main, signal, id) {
  const content = loader(async () => {
    /** @type {Experiment} */
    const experiment = await get(path`/v1/experiments/${id}`);
    const { plan, state } = experiment;
    /** @type {Report | Error | null} */
    const report = state === "draft" ? null : await get(path`/v1/experiments/${id}/report`).catch((error) => error);
    const variants = (plan.variants ?? []).map(({ name }) => name);
    const top = [
      heading(id, { parent: link("Experiments", "experiments"), status: toned(state), about: plan.hypothesis, actions: actions(experiment, variants, content.refresh) }),
      stats([
        ["Flag", plan.flag ? link(plan.flag, "flags", "ask", plan.set ?? "default", plan.flag) : "None"],
        ["Traffic", percent(traffic(experiment))],
        ["Started", time(experiment.started).slice(0, 16) || "Not yet"],
        ["Shipped", experiment.shipped ?? "Nothing"],
      ]),
      experiment.reason && notice("info", `Stopped: ${experiment.reason}`),
    ];
    const enrolment = experiment.enrolment && card("Who is enrolled", h("pre", {}, experiment.enrolment.description));
    if (!report) return [top, enrolment, card("", empty("No results yet", "They appear once the experiment has started."))];
    if (report instanceof Error) return [top, notice("bad", prose(report.message))];

    return [
      top,
      notice(TONES[report.decision] ?? "info", h("strong", {}, prose(report.headline)), " ", prose(report.next), "\n", prose(report.split.words)),
      report.warnings.map((warning) => notice("warn", prose(warning))),
      // A broken split invalidates every result.
      report.split.is_healthy && report.metrics.map(metricView),
    ];
  });
  main.append(content);
  content.poll(signal, 60_000);
}
