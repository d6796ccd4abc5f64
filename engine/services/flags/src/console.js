// Feature flags: which there are, who gets what, and the switch of each.

import { query, read } from "./api.js";
import { fault, make, members, table } from "./show.js";

const COLUMNS = ["flag", "is_on", "default_variant", "has_rules", "variants", "switch"];

// Names may have slashes.
const path = (flag) => flag.split("/").map(encodeURIComponent).join("/");

/** @type {(route: string, body: object) => Promise<any>} */
const post = (route, body) =>
  read(`/v1/flags/${route}`, { method: "POST", body: JSON.stringify(body), headers: { "Content-Type": "application/json" } });

/**
 * Returns the form that gives a variant to a percentage of users.
 * @param {string} set
 * @param {string} flag
 * @returns {HTMLElement[]}
 */
function rollout(set, flag) {
  const result = make("div", { "aria-live": "polite" });
  const variant = make("input", { id: "variant", value: "on", autocomplete: "off", required: "" });
  const percent = make("input", { id: "percent", type: "number", min: "0", max: "100", required: "" });
  /** @param {Event} event */
  const submit = async (event) => {
    event.preventDefault();
    const body = { set, variant: variant.value, percent: Number(percent.value) };
    if (!confirm(`Give ${body.variant} of ${flag} to ${body.percent} % of users?`)) return;
    const shown = await post(`percentage/${path(flag)}`, body).then(({ version }) => make("p", {}, `Version ${version} is active.`), fault);
    result.replaceChildren(shown);
  };
  return [
    make("form", { submit, class: "buttons" }, make("label", { for: "variant" }, "Variant"), variant,
      make("label", { for: "percent" }, "Percentage"), percent, make("button", {}, "Roll out")),
    result,
  ];
}

export function page(main, leaving, [kind, set, flag]) {
  if (kind === "ask") return ask(main, leaving, set, flag);
  const found = make("div");
  const name = make("input", { id: "set", value: set ?? "default", autocomplete: "off" });
  const list = async () => {
    const asked = name.value;
    const reply = await read(`/v1/flags?${query({ set: asked })}`, { signal: leaving }).catch((error) => error);
    if (asked !== name.value) return;
    if (reply instanceof Error) return found.replaceChildren(fault(reply));
    const link = ({ flag }) =>
      make("a", { href: `#flags/ask/${encodeURIComponent(asked)}/${encodeURIComponent(flag)}` }, flag);
    found.replaceChildren(table(reply.flags, COLUMNS, {
      flag: link,
      is_on: ({ is_on }) => make("span", { class: is_on ? "good" : "bad" }, is_on ? "on" : "off"),
      has_rules: ({ has_rules }) => (has_rules ? "yes" : "no"),
      variants: ({ variants }) => variants.join(", "),
      switch: (one) => button(asked, one),
    }));
  };
  const button = (set, { flag, is_on }) => {
    const verb = is_on ? "off" : "on";
    const turn = async () => {
      if (!confirm(`Switch ${flag} ${verb} for all users?`)) return;
      await post(`${verb}/${path(flag)}`, { set }).then(list, (error) => found.prepend(fault(error)));
    };
    return make("button", { type: "button", "aria-label": `Switch ${flag} ${verb}`, click: turn }, `Switch ${verb}`);
  };
  const submit = (event) => { event.preventDefault(); list() };
  const key = make("input", { id: "new-flag", autocomplete: "off", required: "" });
  const create = async (event) => {
    event.preventDefault();
    await post(`create/${path(key.value)}`, { set: name.value }).then(list, (error) => found.prepend(fault(error)));
  };
  main.append(make("h1", {}, "Feature flags"),
    make("form", { submit, class: "buttons" }, make("label", { for: "set" }, "Flag set"), name, make("button", {}, "Show")), found,
    make("form", { submit: create, class: "buttons" }, make("label", { for: "new-flag" }, "New flag"), key, make("button", {}, "Create")));
  list();
}

/** Says what a user gets, and why. */
function ask(main, leaving, set, flag) {
  const answer = make("div", { role: "status" });
  const user = make("input", { id: "user", autocomplete: "off" });
  const more = make("input", { id: "attributes", autocomplete: "off", placeholder: '{"country": "NL"}' });
  const submit = async (event) => {
    event.preventDefault();
    try {
      const context = { ...(user.value && { targetingKey: user.value }), ...JSON.parse(more.value || "{}") };
      const asked = query({ set, context: JSON.stringify(context) });
      const { steps = [], ...reply } = await read(`/v1/flags/explain/${path(flag)}?${asked}`, { signal: leaving });
      answer.replaceChildren(members(reply), make("ol", {}, steps.map((step) => make("li", {}, step))));
    } catch (error) {
      answer.replaceChildren(fault(error));
    }
  };
  main.append(make("p", {}, make("a", { href: `#flags/set/${encodeURIComponent(set)}` }, "All flags")), make("h1", {}, flag),
    make("form", { submit, class: "buttons" }, make("label", { for: "user" }, "User"), user,
      make("label", { for: "attributes" }, "Other attributes"), more, make("button", {}, "Evaluate")),
    answer, ...rollout(set, flag));
}
