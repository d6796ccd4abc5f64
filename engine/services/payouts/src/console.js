// Payouts: see what needs a person, find one, approve or cancel it.

import { query, read } from "./api.js";
import { fault, following, make, members, table } from "./show.js";

const STATUSES = ["created", "awaiting-approval", "approved", "batched", "sent", "accepted", "settled", "returned", "failed", "cancelled"];
const TONES = { settled: "good", returned: "bad", failed: "bad" };
const ROWS = 50;

const path = (id) => `/v1/payouts/${encodeURIComponent(id)}`;
const link = ({ id }) => make("a", { href: `#payouts/show/${encodeURIComponent(id)}` }, id);
const status = ({ status }) => make("span", { class: TONES[status] }, status.replace("-", " "));
const money = ({ amount, currency }) => `${amount}\u00a0${currency}`;

export const page = (main, leaving, [kind, id]) => (kind === "show" ? show : list)(main, leaving, id);

function list(main, leaving) {
  const troubles = make("div", { role: "status" });
  const found = make("div", { "aria-live": "polite" });
  const search = make("input", { id: "search", type: "search", size: 32, autocomplete: "off", placeholder: "Id, name, account or reference" });
  const only = make("select", { id: "status", change: () => look() },
    make("option", { value: "" }, "any"), STATUSES.map((one) => make("option", { value: one }, one.replace("-", " "))));
  let latest;
  async function look(cursor) {
    const turn = (latest = {});
    const filter = { ...(search.value && { search: search.value }), ...(only.value && { status: only.value }) };
    try {
      const reply = { items: [], next: cursor };
      // A search reads a part of all payouts with each request.
      do {
        const asked = query({ ...filter, limit: ROWS - reply.items.length, ...(reply.next && { cursor: reply.next }) });
        const { items, next } = await read(`/v1/payouts?${asked}`, { signal: leaving });
        Object.assign(reply, { items: [...reply.items, ...items], next });
      } while (reply.next && reply.items.length < ROWS && turn === latest);
      const check = await read("/v1/payouts/troubles", { signal: leaving });
      if (turn !== latest) return;
      troubles.replaceChildren(...check.troubles.map((text) => make("p", { class: "bad" }, text)));
      found.replaceChildren(table(reply.items, ["id", "status", "to", "amount", "rail", "arrives"], {
        id: link,
        status,
        to: (one) => one.payee.name,
        amount: money,
        rail: (one) => one.attempts[0].rail,
        arrives: (one) => one.attempts[0].arrives,
      }), following(reply, look));
    } catch (error) {
      if (turn === latest) found.replaceChildren(fault(error));
    }
  }
  const submit = (event) => { event.preventDefault(); look() };
  main.append(make("h1", {}, "Payouts"), troubles,
    make("form", { submit, class: "buttons" }, make("label", { for: "search" }, "Search"), search,
      make("label", { for: "status" }, "Status"), only, make("button", {}, "Find")), found);
  look();
}

function show(main, leaving, id) {
  const whole = make("div");
  const told = make("div", { role: "status" });
  function draw(it) {
    const button = (label, verb) => make("button", {
      type: "button",
      click: () => confirm(`${label} ${money(it)} to ${it.payee.name}?`) && attempt(read(`${path(id)}/${verb}`, { method: "POST" })),
    }, label);
    const steps = it.attempts.flatMap(({ end_to_end, rail, history, reason }) =>
      history.map((step, at) => ({ ...step, attempt: end_to_end, rail, reason: at === history.length - 1 ? reason?.text : undefined })));
    told.replaceChildren();
    whole.replaceChildren(
      make("h1", {}, it.id, " ", make("small", {}, status(it))),
      members({ amount: money(it), ...it.payee, reference: it.reference, source: it.source, maker: it.maker }),
      make("div", { class: "buttons" },
        it.status === "awaiting-approval" ? button("Approve", "approve") : null,
        STATUSES.indexOf(it.status) < STATUSES.indexOf("batched") ? button("Cancel", "cancel") : null),
      table(steps, ["time", "attempt", "rail", "status", "reason"], { status }));
  }
  const attempt = (reply) => reply.then(draw, (error) => told.replaceChildren(fault(error)));
  main.append(make("p", {}, make("a", { href: "#payouts" }, "All payouts")), whole, told);
  attempt(read(path(id), { signal: leaving }));
}
