// Web > Link checker

import { count, time } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, confirmed, empty, external, field, form, heading, input, link, list, loader, navigate, progress, quiet, row, select, stats,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, target_domain: string, status: string, failure: string | null, created_at: string, pages: number, total_links: number,
 *   broken_count: number, targets: number, pending: number}} Job
 * @typedef {{verdict: string | null, target: string, detail: string | null, source: string, line: number, text: string | null,
 *   final_url: string | null}} Result
 */

/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { running: "info", completed: "good", alive: "good", failed: "bad", dead: "bad", fragment_missing: "bad", soft404: "bad", redirect_loop: "bad", tls_problem: "bad", moved: "warn" };
/** @type {[string, string][]} */
const FILTERS = [["broken", "Broken"], ["newly_broken", "Newly broken"], ["moved", "Moved"], ["unverifiable", "Unverifiable"], ["all", "All"]];
const POLL_MS = 1500;

/** @param {string} name */
const toned = (name) => badge(name, TONES[name]);

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [view, id]) => (view === "job" ? show(main, signal, id) : browse(main));

/** @param {HTMLElement} main */
function browse(main) {
  const site = input({ required: true, placeholder: "https://example.com/" });
  const start = async () => {
    const url = site.value.trim();
    navigate("links", "job", (await send("POST", "/v1/links/jobs", { start_urls: [url.includes("://") ? url : `https://${url}`] })).id);
  };
  /** @type {import("../../../cluster/src/console/ui.js").Column<Job>[]} */
  const layout = [
    ["Site", (job) => link(job.target_domain, "links", "job", job.id), "wide"],
    ["Status", ({ status }) => toned(status)],
    ["Started", (job) => time(job.created_at), "nowrap"],
    ["Pages", (job) => count(job.pages), "number"],
    ["Links", (job) => count(job.total_links), "number"],
    ["Broken", (job) => count(job.broken_count), "number"],
  ];
  const jobs = list("Jobs", layout, async (cursor) => {
    const reply = await get("/v1/links/jobs", { cursor, limit: 50 });
    return [reply.jobs, reply.next];
  }, () => empty("No checks yet"));
  main.append(heading("Link checker", { about: "Finds the broken links of a site." }), card("New check", form(field("Site", site), "Check links", start)), card("Checks", jobs));
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} id
 */
function show(main, signal, id) {
  const target = path`/v1/links/jobs/${id}`;
  const filter = select(FILTERS, "broken", { change: () => results.refresh() });
  /** @type {import("../../../cluster/src/console/ui.js").Column<Result>[]} */
  const layout = [
    ["Verdict", ({ verdict }) => toned(verdict ?? "pending")],
    ["Target", (result) => [external(result.target), result.final_url && result.final_url !== result.target && quiet(`\n→ ${result.final_url}`)], "wide"],
    ["Detail", ({ detail }) => detail],
    ["Found in", ({ source, line, text }) => [external(source), quiet(`\nline ${line}`, text && `: ${text}`)], "wide"],
  ];
  const results = list("Results", layout, async (cursor) => {
    const reply = await get(`${target}/results`, { filter: filter.value, limit: 100, cursor });
    return [reply.results, reply.next];
  }, () => empty("No such links"));

  const cancel = async () => {
    if (!(await confirmed("Cancel this check?", "Its results so far are kept.", "Cancel check"))) return;
    await send("POST", `${target}/cancel`);
    await summary.refresh();
  };
  let lastStatus = "";
  const summary = loader(async () => {
    /** @type {Job} */
    const job = await get(target);
    // The list stays in place while the job runs.
    if (lastStatus !== job.status) results.refresh();
    lastStatus = job.status;
    const isActive = job.status === "queued" || job.status === "running";
    return [
      heading(job.target_domain, { parent: link("Link checker", "links"), status: toned(job.status), about: job.failure, actions: isActive && button("Cancel", cancel) }),
      isActive && progress("Progress", job.targets - job.pending, job.targets),
      stats([["Pages", count(job.pages)], ["Links", count(job.total_links)], ["Targets left", count(job.pending)], ["Broken", count(job.broken_count), job.broken_count ? "bad" : "good"]]),
    ];
  });
  main.append(summary, card("Results", row(field("Show", filter), button("Refresh", () => results.refresh())), results));
  summary.poll(signal, POLL_MS);
}
