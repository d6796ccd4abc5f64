// Experiments: their states, and the short form of each report.

import { read } from "./api.js";
import { fault, make, table } from "./show.js";

export async function page(main, leaving, [id]) {
  main.append(make("h1", {}, id ? `Experiment ${id}` : "Experiments"));
  try {
    main.append(...(await (id ? report(id, leaving) : list(leaving))));
  } catch (error) {
    main.append(fault(error));
  }
}

async function list(signal) {
  const all = [];
  for (let cursor = ""; cursor !== undefined; ) {
    const { items, next } = await read(`/v1/experiments${cursor && `?cursor=${cursor}`}`, { signal });
    all.push(...items);
    cursor = next ?? undefined;
  }
  const id = ({ id, state }) => (state === "draft" ? id : make("a", { href: `#experiments/${id}` }, id));
  return [table(all, ["id", "state", "started", "stopped", "shipped", "reason"], { id })];
}

async function report(id, signal) {
  const path = `/v1/experiments/${encodeURIComponent(id)}/report`;
  const { split, warnings, headline, next, metrics } = await read(path, { signal });
  const rows = metrics.flatMap(({ name, role, comparisons }) =>
    comparisons.map((one) => ({ metric: name, role, variant: one.name, result: one.words })));
  return [
    make("p", { class: split.is_healthy ? "good" : "bad" }, split.words),
    ...warnings.map((warning) => make("p", {}, warning)),
    make("h2", {}, headline),
    make("p", {}, next),
    ...(split.is_healthy ? [table(rows, ["metric", "role", "variant", "result"], {})] : []),
    make("p", {}, make("a", { href: `${path}.html` }, "Full report with plots")),
  ];
}
