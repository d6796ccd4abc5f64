// Product > Models

import { barChart } from "../../../cluster/src/console/chart.js";
import { approximate, bytes, count, duration, percent, plain, time } from "../../../cluster/src/console/format.js";
import { get, HttpError, path, send, withQuery } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, columns, confirmed, dropZone, empty, facts, field, fill, form, formDialog, h, heading, input, link, list, loader, navigate, notice, quiet, row,
  select, table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{version: number, percent: number} | null} Share
 * @typedef {{name: string, live: number | null, canary: Share, shadow: Share, versions: number[], earlier: number[], is_unloaded: boolean}} Model
 * @typedef {{name: string, datatype: string, shape: number[]}} Tensor
 * @typedef {{number: number, added: string, runtime: string, file: {bytes: number}, columns: string[], signature: {inputs: Tensor[]}}} Version
 * @typedef {{version: number, answered: number, answer_nanos: number, invalid: number, overloaded: number, late: number, unavailable: number}} Counts
 * @typedef {{name: string, is_drifted: boolean, psi: number, reference_mean: number | null, observed_mean: number | null}} Feature
 */

/** The widest input that gets one field per value. */
const MAX_FIELDS = 32;

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [view, name]) => (view === "show" ? show(main, signal, name) : browse(main));

/**
 * Returns the fraction of requests that each version serves.
 * @param {Model} model
 * @returns {[string, number][]}
 */
function split({ live, canary, is_unloaded }) {
  if (is_unloaded || !live) return [];
  const diverted = (canary?.percent ?? 0) / 100;
  return [[`Version ${live}`, 1 - diverted], ...(canary ? [/** @type {[string, number]} */ ([`Version ${canary.version}`, diverted])] : [])];
}

/**
 * @param {string} name The model, unless the file is for a new one.
 * @param {() => unknown} added
 */
const uploader = (name, added) => dropZone(`Drop or choose an ONNX, XGBoost or LightGBM file to add a ${name ? "version" : "model"}`, (file) => {
  const model = input({ required: true, value: name || file.name.replace(/\..*$/, "") });
  const role = select([["none", "No traffic yet"], ["live", "All traffic"]], name ? "none" : "live");
  formDialog(`Add ${file.name}`, [field("Model", model), field("Traffic", role)], "Add", async () => {
    const { done, notes = [] } = await send("POST", withQuery(path`/v1/models/${model.value}/versions`, { role: role.value }), file);
    toast([done, ...notes].join("\n"));
    if (model.value === name) await added();
    else navigate("models", "show", model.value);
  });
});

/** @param {HTMLElement} main */
function browse(main) {
  /** @type {import("../../../cluster/src/console/ui.js").Column<Model>[]} */
  const layout = [
    ["Model", ({ name }) => link(name, "models", "show", name), "wide"],
    ["Traffic", (model) => split(model).map(([version, share]) => `${version}: ${percent(share)}`).join(", ") || quiet("none"), "wide"],
    ["Versions", ({ versions }) => versions.length, "number"],
  ];
  const models = list("Models", layout, async (cursor) => {
    const reply = await get("/v1/models", { cursor });
    return [reply.items, reply.next];
  }, () => empty("No models yet", "Add one here, or with `engine models add`."));
  main.append(heading("Models", { about: "Served by every node over the Open Inference Protocol." }), card("", models), uploader("", models.refresh));
}

/**
 * @param {Model} model
 * @param {Version[]} versions
 * @param {Counts[]} counts
 * @param {(verb: string, body?: object) => Promise<void>} post
 */
function versionsView(model, versions, counts, post) {
  /** @param {number} number */
  const deploy = async (number) => {
    if (await confirmed(`Deploy version ${number}?`, "It gets all traffic, and any canary ends.", "Deploy version")) await post("deploy", { version: String(number) });
  };
  /** @param {number} number */
  const canary = (number) => {
    const share = input({ type: "number", required: true, min: 0, max: 100, step: "any", value: model.canary?.percent ?? 5 });
    formDialog(`Canary of version ${number}`, field("Percentage", share, "0 ends the canary."), "Split traffic", () => post("canary", { version: String(number), percent: share.value }));
  };
  const rows = versions.toReversed().map((version) => ({ ...version, served: counts.find((one) => one.version === version.number) }));
  return [table("Versions", [
    ["Version", ({ number }) => number],
    ["Role", ({ number }) => row(number === model.live && badge("live", "good"), number === model.canary?.version && badge("canary", "info"), number === model.shadow?.version && badge("shadow"))],
    ["Added", ({ added }) => time(added), "nowrap"],
    ["Runtime", ({ runtime }) => runtime],
    ["Size", ({ file }) => bytes(file.bytes), "number"],
    ["Requests", ({ served }) => count(served?.answered ?? 0), "number"],
    ["Errors", ({ served }) => count(served ? served.invalid + served.overloaded + served.late + served.unavailable : 0), "number"],
    ["Mean latency", ({ served }) => (served?.answered ? duration(served.answer_nanos / served.answered / 1e9) : "–"), "number"],
    ["", ({ number }) => number !== model.live && row(button("Canary", () => canary(number)), button("Deploy", () => deploy(number)))],
  ], rows), quiet("Requests and latency are those of this node since it started.")];
}

/** @param {number | null} value */
const mean = (value) => (value === null ? "–" : approximate(value));

/** @param {string} name */
async function driftView(name) {
  /** @type {{verdict: string, observed_rows: number, inputs: Feature[], outputs: Feature[]} | Error} */
  const drift = await get(path`/v1/models/${name}/drift`).catch((error) => {
    if (error instanceof HttpError && error.status === 409) return error;
    throw error;
  });
  if (drift instanceof Error) return empty("Drift is not measured", `${drift.message[0].toUpperCase()}${drift.message.slice(1)}.`);
  const features = [...drift.inputs, ...drift.outputs];
  return [
    row(badge(drift.verdict, drift.verdict === "drifted" ? "bad" : drift.verdict === "stable" ? "good" : ""), quiet(`${count(drift.observed_rows)} recent rows, compared with the training sample`)),
    features.length > 0 && table("Drift", [
      ["Feature", (feature) => [feature.name, " ", feature.is_drifted && badge("drifted", "bad")]],
      ["Training mean", (feature) => mean(feature.reference_mean), "number"],
      ["Recent mean", (feature) => mean(feature.observed_mean), "number"],
      ["PSI", (feature) => mean(feature.psi), "number"],
    ], features),
  ];
}

/**
 * Returns the fields for one row of an input.
 * @param {Tensor} tensor
 * @param {string[]} names The model's columns, if they are this input's.
 */
function tensorEditor({ name, datatype, shape }, names) {
  const fixed = shape.map((size) => Math.max(size, 1));
  const width = fixed.reduce((product, size) => product * size, 1);
  const isList = width > MAX_FIELDS || shape.slice(1).includes(-1);
  const isNumber = datatype !== "BYTES" && datatype !== "BOOL";
  const controls = Array.from({ length: isList ? 1 : width }, () => {
    if (isList) return h("textarea", { rows: 3, required: true });
    return datatype === "BOOL" ? select(["false", "true"]) : input({ required: true, type: isNumber ? "number" : "text", step: "any" });
  });
  /** @param {number} at */
  const label = (at) => (names.length === controls.length ? names[at] : controls.length > 1 ? `${name} ${at + 1}` : name);

  /** @param {string} text */
  const parse = (text) => {
    if (!isNumber) return datatype === "BOOL" ? text.trim() === "true" : text;
    if (!text.trim() || !Number.isFinite(Number(text))) throw new Error(`${name}: "${text}" is not a number.`);
    return Number(text);
  };
  const read = () => {
    const data = (isList ? controls[0].value.split(",") : controls.map(({ value }) => value)).map(parse);
    const open = shape.lastIndexOf(-1);
    return { name, datatype, data, shape: fixed.map((size, at) => (at === open ? Math.ceil(data.length / width) : size)) };
  };
  return { fields: controls.map((control, at) => field(label(at), control, isList ? "Values separated by commas." : undefined)), read };
}

/**
 * @param {string} name
 * @param {Version} version
 */
function predictionView(name, { signature, columns: names }) {
  const editors = signature.inputs.map((tensor) => tensorEditor(tensor, signature.inputs.length === 1 ? names : []));
  const result = h("div", { role: "status" });
  const predict = async () => {
    /** @type {{model_version: string, outputs: {name: string, data: unknown[]}[]}} */
    const reply = await send("POST", path`/v2/models/${name}/infer`, { inputs: editors.map((editor) => editor.read()) });
    const outputs = reply.outputs.map((output) => [output.name, output.data.map(plain).join(", ")]);
    fill(result, facts({ ...Object.fromEntries(outputs), "Served by": `version ${reply.model_version}` }));
  };
  return [form(editors.map(({ fields }) => fields), "Predict", predict), result];
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} name
 */
async function show(main, signal, name) {
  const target = path`/v1/models/${name}`;
  /** @type {() => Promise<{model: Model, versions: Version[]}>} */
  const read = () => get(target);
  const refresh = async () => void (await Promise.all([deployment.refresh(), prediction.refresh(), drift.refresh()]));
  /** @type {(verb: string, body?: object) => Promise<void>} */
  const post = async (verb, body) => {
    const { done, notes = [] } = await send("POST", `${target}/${verb}`, body);
    toast([done, ...notes].join("\n"));
    await refresh();
  };
  const rollBack = async () => {
    if (await confirmed("Roll back?", "This ends the canary, or else returns to the previous live version.", "Roll back now")) await post("rollback");
  };

  await read();
  const deployment = loader(async () => {
    const [{ model, versions }, { versions: counts }] = await Promise.all([read(), get(`${target}/stats`)]);
    const shares = split(model);
    return [
      card("Traffic split", shares.length ? barChart("Traffic split", shares, percent) : notice("warn", "No version receives traffic."),
        (model.canary || model.earlier.length > 0) && row(button("Roll back", rollBack))),
      card("Versions", versionsView(model, versions, counts, post)),
    ];
  });
  const prediction = loader(async () => {
    const { model, versions } = await read();
    const live = versions.find((version) => version.number === model.live);
    return live ? predictionView(name, live) : empty("No version is live");
  });
  const drift = loader(() => driftView(name));
  main.append(heading(name, { parent: link("Models", "models") }), deployment, columns(card("Try a prediction", prediction), card("Drift", drift)), uploader(name, refresh));
  deployment.poll(signal, 3000);
  drift.poll(signal, 10_000);
}
