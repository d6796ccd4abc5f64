// Web > Crawler

import { bytes, count, time } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, confirmed, empty, external, field, form, heading, input, link, list, loader, navigate, notice, progress, prose, row, select, stats,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, url: string, status: string, reason: string | null, created_at: string, pages: number, failed: number, forbidden: number,
 *   redirects: number, waiting: number, bytes: number, options: {index: string | null}, notes: Record<string, {what: string, count: number, example: string}>}} Job
 * @typedef {{url: string, outcome: string, status: number | null, title: string | null, detail: string | null, depth: number}} Visit
 */

/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { running: "info", finished: "good", read: "good", paused: "warn", forbidden: "warn", failed: "bad" };
const POLL_MS = 1500;

/** @param {string} name */
const toned = (name) => badge(name, TONES[name]);

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [view, id]) => (view === "job" ? show(main, signal, id) : browse(main));

/** @param {HTMLElement} main */
function browse(main) {
  const site = input({ required: true, placeholder: "https://example.com/" });
  const index = input({ placeholder: "none" });
  const limit = input({ type: "number", min: 1, placeholder: "default" });
  const start = async () => {
    const url = site.value.trim();
    const job = { urls: [url.includes("://") ? url : `https://${url}`], index: index.value || undefined, max_pages: Number(limit.value) || undefined };
    navigate("crawl", "job", (await send("POST", "/v1/crawl/jobs", job)).id);
  };
  /** @type {import("../../../cluster/src/console/ui.js").Column<Job>[]} */
  const layout = [
    ["Site", ({ id, url }) => link(url, "crawl", "job", id), "wide"],
    ["Status", ({ status }) => toned(status)],
    ["Started", (job) => time(job.created_at), "nowrap"],
    ["Pages", (job) => count(job.pages), "number"],
    ["Failed", (job) => count(job.failed), "number"],
    ["Waiting", (job) => count(job.waiting), "number"],
  ];
  const jobs = list("Jobs", layout, async (cursor) => {
    const reply = await get("/v1/crawl/jobs", { cursor });
    return [reply.jobs, reply.next];
  }, () => empty("No jobs yet"));
  main.append(heading("Crawler", { about: "Crawls sites politely, optionally into a search index." }),
    card("New job", form([field("Site", site), field("Search index", index), field("Page limit", limit)], "Start crawl", start)), card("Jobs", jobs));
}

/**
 * @param {Job} job
 * @param {() => Promise<void>} refresh
 */
function actions({ id, status, options }, refresh) {
  /** @param {string} verb */
  const post = async (verb) => {
    await send("POST", path`/v1/crawl/jobs/${id}/${verb}`, {});
    await refresh();
  };
  const remove = async () => {
    if (!(await confirmed("Delete this job?", "Its list of pages and its archive are removed.", "Delete job"))) return;
    await send("DELETE", path`/v1/crawl/jobs/${id}`);
    navigate("crawl");
  };
  return [
    options.index && link(`Search in ${options.index}`, "search", options.index),
    status === "running" && button("Pause", () => post("pause")),
    status === "paused" && button("Resume", () => post("resume")),
    button("Delete", remove),
  ];
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} id
 */
function show(main, signal, id) {
  const only = select([["failed", "Failed"], ["forbidden", "Forbidden by robots.txt"], ["redirected", "Redirected"], ["", "All"]], "failed", { change: () => pages.refresh() });
  /** @type {import("../../../cluster/src/console/ui.js").Column<Visit>[]} */
  const layout = [
    ["Outcome", ({ outcome }) => toned(outcome)],
    ["Status", ({ status }) => status],
    ["URL", ({ url }) => external(url), "wide"],
    ["Title or error", ({ detail, title }) => detail ?? title, "wide"],
    ["Depth", ({ depth }) => depth, "number"],
  ];
  const pages = list("Pages", layout, async (cursor) => {
    /** @type {{pages: Visit[], next: string | null}} */
    const reply = await get(path`/v1/crawl/jobs/${id}/pages`, { cursor, limit: only.value ? 1000 : 50 });
    return [reply.pages.filter(({ outcome }) => !only.value || outcome === only.value), reply.next];
  }, () => empty("No such pages"));

  let lastStatus = "";
  const summary = loader(async () => {
    /** @type {Job} */
    const job = await get(path`/v1/crawl/jobs/${id}`);
    // The list stays in place while the job runs. Its first load may be older than the first status.
    if (lastStatus !== job.status) pages.refresh();
    lastStatus = job.status;
    const done = job.pages + job.failed + job.forbidden + job.redirects;
    return [
      heading(job.url, { parent: link("Crawler", "crawl"), status: toned(job.status), about: job.reason, actions: actions(job, summary.refresh) }),
      job.status === "running" && progress("Progress", done, done + job.waiting),
      stats([["Pages", count(job.pages)], ["Waiting", count(job.waiting)], ["Failed", count(job.failed), job.failed ? "bad" : ""], ["Redirects", count(job.redirects)], ["Downloaded", bytes(job.bytes)]]),
      Object.values(job.notes).map((note) => notice("info", `${count(note.count)} × `, prose(note.what), `\nFor example: ${note.example}`)),
    ];
  });
  main.append(summary, card("Pages", row(field("Show", only), button("Refresh", () => pages.refresh())), pages));
  summary.poll(signal, POLL_MS);
}
