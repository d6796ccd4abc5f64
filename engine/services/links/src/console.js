// The link checker's jobs, and what they have found.

import { query, read } from "./api.js";
import { fault, following, make, members, table } from "./show.js";
import { again } from "./again.js";

const RESULTS = ["verdict", "target", "detail", "source", "line", "text", "final_url"];
const FILTERS = ["broken", "newly_broken", "moved", "unverifiable", "all"];
const COLUMNS = ["target_domain", "status", "created_at", "pages", "total_links", "broken_count"];

const link = (job) => make("a", { href: `#links/job/${job.id}` }, job.target_domain);
const broken = ({ broken_count: count }) => make("span", { class: count ? "bad" : "good" }, String(count));

export function page(main, leaving, [kind, id]) {
  if (kind === "job") return job(main, leaving, id);
  const place = make("div");
  const site = make("input", { id: "site", required: true, placeholder: "https://example.com/" });
  const refused = make("div");
  const check = async (event) => {
    event.preventDefault();
    refused.replaceChildren();
    const url = site.value.includes("://") ? site.value : `https://${site.value}`;
    const body = JSON.stringify({ start_urls: [url.trim()] });
    const options = { method: "POST", body, headers: { "Content-Type": "application/json" } };
    await read("/v1/links/jobs", options).then((made) => { location.hash = `#links/job/${made.id}` },
      (error) => refused.replaceChildren(fault(error)));
  };
  main.append(make("h1", {}, "Links"),
    make("form", { submit: check, class: "buttons" }, make("label", { for: "site" }, "Check a site"), site, make("button", {}, "Check")),
    refused, place);
  again(leaving, 2000, async () => {
    await read("/v1/links/jobs?limit=50", { signal: leaving }).then(
      ({ jobs }) => place.replaceChildren(table(jobs, COLUMNS, { target_domain: link, broken_count: broken })),
      (error) => place.replaceChildren(fault(error)));
  });
}

function job(main, leaving, id) {
  const [about, found] = [make("div"), make("div")];
  const filter = make("select", { id: "filter", change: () => results() }, FILTERS.map((one) => make("option", {}, one)));
  const path = `/v1/links/jobs/${encodeURIComponent(id)}`;
  main.append(make("p", {}, make("a", { href: "#links" }, "All jobs")), about,
    make("h2", {}, "Results"), make("p", {}, make("label", { for: "filter" }, "Show "), filter, " ",
      make("button", { type: "button", click: () => results() }, "Refresh")), found);
  const results = async (cursor) => {
    const asked = filter.value;
    const pairs = { filter: asked, limit: 200, ...(cursor && { cursor }) };
    const reply = await read(`${path}/results?${query(pairs)}`, { signal: leaving }).catch((error) => error);
    if (asked !== filter.value) return;
    if (reply instanceof Error) return found.replaceChildren(fault(reply));
    const shown = [table(reply.results, RESULTS), following(reply, results)];
    cursor ? found.append(...shown) : found.replaceChildren(...shown);
  };
  let last;
  again(leaving, 2000, async () => {
    const reply = await read(path, { signal: leaving }).catch((error) => error);
    if (reply instanceof Error) return about.replaceChildren(fault(reply));
    const { options, ...shown } = reply;
    about.replaceChildren(make("h1", {}, reply.target_domain), members(shown));
    // Whoever reads them while the job runs keeps the place.
    if (last !== reply.status) await results();
    last = reply.status;
  });
}
