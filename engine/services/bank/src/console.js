// Money > Bank

import { counted } from "../../../cluster/src/console/format.js";
import { get, path, send, withQuery } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, confirmed, dropZone, empty, field, formDialog, h, heading, input, list, loader, notice, prose, quiet, row, select, table, tabs, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, account: string, date: string, amount: string, currency: string, name?: string, text: string, state: string,
 *   reason?: string, candidates?: string[], matched?: string[]}} Line
 * @typedef {{agrees: boolean, balances: {source: string, ledger_account: string, currency: string, expected: string, ledger: string}[],
 *   accounts: {account: string, currency: string, date?: string, closing?: string, gap: string, open_lines: number}[]}} Reconciliation
 */

/** @type {[string, ...string[]][]} */
const VIEWS = [["To review", "bank"], ["Matched", "bank", "matched"], ["Discarded", "bank", "discarded"], ["Reconciliation", "bank", "reconciliation"]];
/** @type {[string, string][]} */
const TARGETS = [["invoices", "Invoices"], ["payouts", "Payouts"], ["ledger_account", "A ledger account"]];

/** @param {Line} line */
const amount = (line) => `${line.amount}\u00a0${line.currency}`;

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export function page(main, _, [view]) {
  const [title, , state] = VIEWS.find(([, , name]) => name === view) ?? VIEWS[0];
  const content = state === "reconciliation" ? loader(reconciliation) : lines(state);
  const drop = dropZone("Drop or choose a statement: camt, MT940, BAI2, OFX or CSV", (file) => importFile(file, content.refresh));
  main.append(heading("Bank", { about: "Statement lines, matched to invoices and payouts." }), tabs(VIEWS, title),
    state === "reconciliation" ? content : card("", content), drop);
}

/**
 * @param {File} file
 * @param {() => Promise<void>} refresh
 */
async function importFile(file, refresh) {
  /** @type {{items: {id: string}[]}} */
  const { items } = await get("/v1/bank/accounts");
  const account = select([["", "As named in the file"], ...items.map(({ id }) => id)]);
  formDialog(`Import ${file.name}`, field("Account", account, "Lines that were imported before are not booked again."), "Import", async () => {
    const reply = await send("POST", withQuery("/v1/bank/statements", { account: account.value }), file);
    toast(`${counted(reply.lines, "line")}, of which ${reply.new} new. ${reply.open} to review.`);
    await refresh();
  });
}

/** @param {string} [state] Without it, the lines that await review. */
function lines(state) {
  /** @type {(line: Line, verb: string, body?: object) => Promise<void>} */
  const change = async (line, verb, body) => {
    /** @type {Line} */
    const changed = await send("POST", path`/v1/bank/lines/${line.id}/${verb}`, body);
    toast(`The line is now ${changed.state}.`);
    await content.refresh();
  };
  /** @type {(line: Line, verb: string, consequence: string) => HTMLElement} */
  const risky = (line, verb, consequence) => button(verb, async () => {
    if (await confirmed(`${verb} the line of ${amount(line)}?`, consequence, `${verb} line`)) await change(line, verb.toLowerCase());
  });
  /** @param {Line} line */
  const assign = (line) => {
    const kind = select(TARGETS, line.amount.startsWith("-") ? "ledger_account" : "invoices");
    const names = input({ required: true, list: "candidates", value: line.candidates?.length === 1 ? line.candidates[0] : "" });
    const rest = input({ placeholder: `expenses:bank-fees:${line.currency}` });
    const fields = [
      h("p", { class: "whole" }, [line.name, line.text].filter(Boolean).join(": ")), field("Assign to", kind),
      field("Name or IDs", names, "Separate several invoices or payouts by commas."),
      field("Ledger account for the difference", rest, "Optional, for invoices: they are paid in full, and this account takes the difference."),
      h("datalist", { id: "candidates" }, (line.candidates ?? []).map((value) => h("option", { value }))),
    ];
    formDialog(`Assign ${amount(line)}`, fields, "Assign line", async () => {
      const difference = rest.value.trim();
      if (difference && kind.value !== "invoices") throw new Error("Only invoices can have a ledger account for the difference.");
      const target = kind.value === "ledger_account" ? names.value.trim() : names.value.split(",").map((name) => name.trim());
      await change(line, "assign", { ledger_account: difference || undefined, [kind.value]: target });
    });
  };
  /** @param {Line} line */
  const actions = (line) => {
    if (line.state === "matched") return risky(line, "Unmatch", "It returns to the review queue, and its invoices reopen.");
    if (line.state === "discarded") return null;
    return row(line.state !== "possible-duplicate" && button("Assign", () => assign(line), { class: "primary" }),
      button(line.state === "possible-duplicate" ? "Not a duplicate" : "Match again", () => change(line, "match")),
      risky(line, "Discard", "Only discard a duplicate: the line is removed from the books."));
  };

  /** @param {Line} line */
  const detail = ({ reason = "", candidates = [], matched = [], state: own }) =>
    [!state && own !== "unmatched" && [badge(own, "bad"), " "], prose(reason), candidates.length > 0 && quiet(`\nCandidates: ${candidates.join(", ")}`), matched.join(", ")];
  /** @type {import("../../../cluster/src/console/ui.js").Column<Line>[]} */
  const layout = [
    ["Date", (line) => [line.date, h("div", { class: "quiet" }, line.account)], "nowrap"],
    ["Counterparty and text", (line) => [line.name, line.name && "\n", quiet(line.text)], "wide"],
    ["Amount", amount, "number"],
    [state ? "Matched to" : "Reason", detail, "wide"],
    ["", actions],
  ];
  const content = list("Lines", layout, async (cursor) => {
    const reply = await get("/v1/bank/lines", { state, cursor, limit: 50 });
    return [reply.items, reply.next];
  }, () => (state ? empty(`No ${state} lines`) : empty("Nothing to review", "Imported lines that cannot be matched for certain wait here.")));
  return content;
}

async function reconciliation() {
  /** @type {Reconciliation} */
  const { agrees, accounts, balances } = await get("/v1/bank/reconciliation");
  return [
    agrees ? notice("good", "The ledger agrees with the statements, invoices and payouts.") : notice("bad", "The books differ, or a statement is missing."),
    card("Statements", accounts.length ? table("Statements", [
      ["Account", (one) => one.account, "nowrap"],
      ["Latest", (one) => one.date, "nowrap"],
      ["Closing balance", (one) => one.closing && `${one.closing} ${one.currency}`, "number"],
      ["Gap", (one) => one.gap, "number"],
      ["To review", (one) => one.open_lines, "number"],
    ], accounts) : empty("No statements yet")),
    balances.length > 0 && card("Balances", table("Balances", [
      ["Ledger account", (one) => one.ledger_account, "nowrap"],
      ["Compared with", (one) => one.source, "wide"],
      ["Expected", (one) => `${one.expected} ${one.currency}`, "number"],
      ["In the ledger", (one) => `${one.ledger} ${one.currency}`, "number"],
      ["Result", (one) => (one.expected === one.ledger ? badge("agrees", "good") : badge("differs", "bad"))],
    ], balances)),
  ];
}
