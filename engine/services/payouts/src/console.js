// Money > Payouts

import { time, words } from "../../../cluster/src/console/format.js";
import { get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, columns, confirmed, empty, facts, field, formDialog, heading, input, link, list, loader, navigate, notice, prose, row, searchBox, select,
  table, tabs, toast, h,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{end_to_end: string, rail: string, arrives: string, approvals_missing: number, approved_by: string[], reservation: string,
 *   reason?: {text: string}, history?: {status: string, time: string}[]}} Attempt
 * @typedef {{id: string, status: string, amount: string, currency: string, reference?: string, source: string, maker: string,
 *   payee: Record<string, string | undefined>, attempts: Attempt[]}} Payout
 */

const UNSENT = ["created", "awaiting-approval", "approved"];
const STATUSES = [...UNSENT, "batched", "sent", "accepted", "settled", "returned", "failed", "cancelled"];
/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { settled: "good", returned: "bad", failed: "bad", "awaiting-approval": "warn", sent: "info", accepted: "info" };
/** @type {[string, ...string[]][]} */
const VIEWS = [["All payouts", "payouts"], ["To approve", "payouts", "approve"]];

/** @param {{status: string}} payout */
const status = (payout) => badge(payout.status, TONES[payout.status]);
/** @param {Payout} payout */
const amount = (payout) => `${payout.amount}\u00a0${payout.currency}`;
/** @param {Payout} payout */
const latest = ({ attempts }) => attempts[attempts.length - 1];

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export const page = (main, signal, [view, id]) => (view === "show" ? show(main, signal, id) : browse(main, view === "approve"));

/**
 * @param {Payout} payout
 * @param {() => Promise<void>} refresh
 */
function approveButton(payout, refresh) {
  const { name, iban, account_number } = payout.payee;
  const approve = async () => {
    const held = latest(payout).reason ? ` It was held: ${latest(payout).reason?.text}.` : "";
    const consequence = `The money goes to the account ${iban ?? account_number}.${held}`;
    if (!(await confirmed(`Approve ${amount(payout)} to ${name}?`, consequence, "Approve payout"))) return;
    await send("POST", path`/v1/payouts/${payout.id}/approve`);
    toast("Your approval was recorded.");
    await refresh();
  };
  return payout.status === "awaiting-approval" && button("Approve", approve, { class: "primary", "aria-label": `Approve ${payout.id}` });
}

async function create() {
  /** @type {{items: {id: string, name?: string}[]}} */
  const { items } = await get("/v1/payouts/recipients", { limit: 500 });
  // The id makes a repeated submission harmless.
  const id = input({ required: true, value: `p-${Date.now().toString(36)}` });
  const recipient = input({ required: true, list: "recipients" });
  const sum = input({ required: true, inputmode: "decimal", placeholder: "19.90" });
  const currency = input({ placeholder: "the account's" });
  const reference = input();
  const fields = [
    field("Recipient", recipient, "Add one with `engine payouts set-recipient`."), field("Amount", sum), field("Currency", currency), field("Reference", reference), field("Payout ID", id),
    h("datalist", { id: "recipients" }, items.map((one) => h("option", { value: one.id }, one.name))),
  ];
  formDialog("New payout", fields, "Order", async () => {
    const order = { id: id.value, recipient: recipient.value, amount: sum.value.trim(), currency: currency.value || undefined, reference: reference.value || undefined };
    if (!(await confirmed(`Pay ${order.amount} ${currency.value} to ${order.recipient}?`, "It is sent without a further step, unless a rule requires approval.", "Order payout"))) return;
    navigate("payouts", "show", (await send("POST", "/v1/payouts", order)).id);
  });
}

/**
 * @param {HTMLElement} main
 * @param {boolean} isQueue
 */
function browse(main, isQueue) {
  const refresh = () => payouts.refresh();
  const search = searchBox("Id, name, account or reference", refresh);
  const options = STATUSES.map((name) => /** @type {[string, string]} */ ([name, words(name)]));
  const only = select([["", "any"], ...options], isQueue ? "awaiting-approval" : "", { change: refresh });
  /** @type {import("../../../cluster/src/console/ui.js").Column<Payout>[]} */
  const layout = [
    ["ID", ({ id }) => link(id, "payouts", "show", id), "nowrap"],
    ["Status", status],
    ["To", ({ payee }) => payee.name, "wide"],
    ["Rail", (payout) => latest(payout).rail, "nowrap"],
    ["Arrives", (payout) => latest(payout).arrives, "nowrap"],
    ["Amount", amount, "number"],
    ["", (payout) => approveButton(payout, refresh), "number"],
  ];
  const whenEmpty = () => {
    if (search.value || only.value) return empty(isQueue && !search.value ? "Nothing awaits approval" : "No payout matches");
    return empty("No payouts yet", "Set up an account and a rail with `engine payouts set-account` and `set-rail`.");
  };
  const payouts = list("Payouts", layout, async (cursor) => {
    const reply = await get("/v1/payouts", { search: search.value, status: only.value, limit: 50, cursor });
    return [reply.items, reply.next];
  }, whenEmpty);
  const troubles = loader(async () => {
    /** @type {{troubles: string[]}} */
    const check = await get("/v1/payouts/troubles");
    return check.troubles.map((trouble) => notice("bad", prose(trouble)));
  });
  main.append(heading("Payouts", { about: "ACH, SEPA and wire payments.", actions: button("New payout", create, { class: "primary" }) }),
    tabs(VIEWS, VIEWS[Number(isQueue)][0]), troubles, card("", row(field("Search", search), !isQueue && field("Status", only)), payouts));
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} id
 */
function show(main, signal, id) {
  const content = loader(async () => {
    /** @type {Payout} */
    const payout = await get(path`/v1/payouts/${id}`);
    const { payee } = payout;
    const attempt = latest(payout);
    const cancel = async () => {
      if (!(await confirmed(`Cancel ${amount(payout)} to ${payee.name}?`, "Its reservation in the ledger is released.", "Cancel payout"))) return;
      await send("POST", path`/v1/payouts/${id}/cancel`);
      await content.refresh();
    };
    const actions = [UNSENT.includes(payout.status) && button("Cancel", cancel), approveButton(payout, content.refresh)];
    const steps = payout.attempts.flatMap(({ end_to_end, history = [], reason }) =>
      history.map((step, at) => ({ ...step, end_to_end, reason: at === history.length - 1 && reason?.text })));
    return [
      heading(id, { parent: link("Payouts", "payouts"), status: status(payout), about: `${amount(payout)} to ${payee.name}`, actions }),
      columns(
        card("Order", facts({
          Account: payee.iban ?? payee.account_number, Bank: payee.bic ?? payee.routing, Reference: payout.reference, Rail: attempt.rail, Arrives: attempt.arrives,
          "Ordered by": payout.maker, "Approved by": attempt.approved_by.join(", "), "Approvals missing": attempt.approvals_missing > 0 && attempt.approvals_missing,
          "Paid from": link(payout.source, "ledger", "account", payout.source),
        })),
        card("History", table("History", [
          ["Time", (step) => time(step.time), "nowrap"], ["Attempt", (step) => step.end_to_end, "nowrap"], ["Status", status], ["Reason", (step) => step.reason],
        ], steps))),
    ];
  });
  main.append(content);
  content.poll(signal, 2000);
}
