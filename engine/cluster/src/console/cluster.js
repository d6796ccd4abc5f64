// The cluster, as the node that has served the page sees it.

import { read } from "./api.js";
import { fault, make, members, table } from "./show.js";
import { again } from "./again.js";

export function page(main, leaving) {
  const place = make("div");
  main.append(make("h1", {}, "Cluster"), place);
  again(leaving, 2000, async () => {
    const options = { signal: leaving };
    const found = await Promise.all([read("/v1/cluster", options), read("/v1/status", options)]).catch((error) => error);
    if (found instanceof Error) return place.replaceChildren(fault(found));
    const [cluster, status] = found;
    const leader = cluster.leader == null
      ? make("p", { class: "bad" }, "No leader: writes are currently unavailable.")
      : make("p", { class: "good" }, `Node ${cluster.leader} is the leader.`, cluster.changing ? " A membership change is in progress." : "");
    const { members: _, ...own } = status;
    place.replaceChildren(leader, cluster.waiting ? make("p", {}, cluster.waiting) : "", table(cluster.members),
      make("h2", {}, `Node ${cluster.node}`), members(own));
  });
}
