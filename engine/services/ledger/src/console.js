// Money > Ledger

import { money, time } from "../../../cluster/src/console/format.js";
import { get, path } from "../../../cluster/src/console/http.js";
import {
  badge, card, columns, empty, facts, field, h, heading, input, link, list, loader, quiet, row, select, stats, table, tabs,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{currency?: string, decimals?: number}} Unit
 * @typedef {{accounts: {account: string, amount: string}[], total: string}} Section
 * @typedef {{id: string, name?: string, type?: string, balance: string, ledger: number, opened_at: string}} Account
 * @typedef {{id: string, created_at: string, kind: string, amount: string, change: string, balance: string, description?: string,
 *   transaction?: string, other_account?: string, other_account_id: string}} Entry
 * @typedef {{account: string, ledger: number, debit?: string, credit?: string}} Posting
 */

/** @type {[string, ...string[]][]} */
const VIEWS = [["Balance sheet", "ledger"], ["Income statement", "ledger", "income"], ["Accounts", "ledger", "accounts"]];
/** The accounts whose ledgers a report offers. */
const SAMPLED_ACCOUNTS = 1000;

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export function page(main, _, [view, id, description]) {
  if (view === "account") return account(main, id);
  if (view === "transaction") return transaction(main, id);
  if (view === "transfer") return transfer(main, id, description);

  const [title] = VIEWS.find(([, , name]) => name === view) ?? VIEWS[0];
  main.append(heading("Ledger", { about: "Double-entry books, with the entries of invoices, payouts and the bank." }), tabs(VIEWS, title));
  return view === "accounts" ? accounts(main) : report(main, view === "income");
}

/** @param {string} name */
const accountLink = (name) => link(name, "ledger", "account", name);

/** @type {Map<number, Promise<Unit>>} */
const units = new Map();

/**
 * Returns the currency of a ledger, which only the statement of one of its accounts tells.
 * @param {number} ledger
 * @param {string} anyAccount
 */
function unitOf(ledger, anyAccount) {
  const unit = units.get(ledger) ?? get(path`/v1/ledger/accounts/${anyAccount}/statement`, { limit: 1 });
  units.set(ledger, unit);
  unit.catch(() => units.delete(ledger));
  return unit;
}

const noAccounts = () => empty("No accounts yet", "Invoices and payouts open theirs. Open others with `engine ledger open`.");

/**
 * @param {HTMLElement} main
 * @param {boolean} isIncome
 */
async function report(main, isIncome) {
  /** @type {{accounts: Account[]}} */
  const { accounts: sample } = await get("/v1/ledger/accounts", { limit: SAMPLED_ACCOUNTS });
  if (!sample.length) return main.append(card("", noAccounts()));
  const ledgers = [...new Map(sample.map((one) => [one.ledger, one.id]))];
  /** @type {[string, string][]} */
  const options = await Promise.all(ledgers.map(async ([number, id]) => [String(number), (await unitOf(number, id)).currency ?? `Ledger ${number}`]));

  const change = () => content.refresh();
  const ledger = select(options, undefined, { change });
  const [from, until] = [input({ type: "date", change }), input({ type: "date", change })];
  const content = loader(async () => {
    const reply = isIncome
      ? await get("/v1/ledger/income-statement", { ledger: ledger.value, from: from.value, until: until.value })
      : await get("/v1/ledger/balance-sheet", { ledger: ledger.value, date: until.value });
    /** @type {[string, Section][]} */
    const sections = isIncome
      ? [["Income", reply.income], ["Expenses", reply.expenses]]
      : [["Assets", reply.assets], ["Liabilities", reply.liabilities], ["Equity", reply.equity]];
    if (reply.others.accounts.length) sections.push(["Accounts without a type", reply.others]);
    /** @type {[string, string][]} */
    const totals = sections.map(([title, { total }]) => [title, money(total, reply)]);
    return [
      stats([...totals, isIncome ? ["Net income", money(reply.net, reply)] : ["Retained earnings", money(reply.earnings, reply)]]),
      columns(sections.filter(([, section]) => section.accounts.length).map(([title, section]) => card(title, table(title, [
        ["Account", (line) => accountLink(line.account), "wide"],
        ["Amount", (line) => money(line.amount, reply), "number"],
      ], section.accounts)))),
    ];
  });
  return main.append(row(field("Currency", ledger), isIncome && field("From", from), field(isIncome ? "Until" : "As of", until)), content);
}

/** @param {HTMLElement} main */
function accounts(main) {
  /** @type {import("../../../cluster/src/console/ui.js").Column<Account & {unit: Unit}>[]} */
  const layout = [
    ["Account", (one) => accountLink(one.name ?? one.id), "wide"],
    ["Type", (one) => one.type],
    ["Opened", (one) => time(one.opened_at), "nowrap"],
    ["Balance", (one) => money(one.balance, one.unit), "number"],
  ];
  main.append(card("", list("Accounts", layout, async (cursor) => {
    /** @type {{accounts: Account[], next?: string}} */
    const reply = await get("/v1/ledger/accounts", { cursor, limit: 50 });
    return [await Promise.all(reply.accounts.map(async (one) => ({ ...one, unit: await unitOf(one.ledger, one.id) }))), reply.next];
  }, noAccounts)));
}

/** @param {Entry} entry */
const entryLink = ({ id, transaction: booked, description = "" }) =>
  (booked ? link(description || booked, "ledger", "transaction", booked) : link(description || `Transfer ${id}`, "ledger", "transfer", id, description));

/**
 * @param {HTMLElement} main
 * @param {string} name
 */
async function account(main, name) {
  /** @type {Account} */
  const found = await get(path`/v1/ledger/accounts/${name}`);
  const unit = await unitOf(found.ledger, found.id);
  const from = input({ type: "date", change: () => entries.refresh() });
  /** @type {import("../../../cluster/src/console/ui.js").Column<Entry>[]} */
  const layout = [
    ["Time", (entry) => time(entry.created_at), "nowrap"],
    ["Entry", entryLink, "wide"],
    ["Other account", (entry) => accountLink(entry.other_account ?? entry.other_account_id), "nowrap"],
    ["Change", (entry) => (entry.kind === "pending" ? quiet(`${money(entry.amount, unit)} reserved`) : money(entry.change, unit)), "number"],
    ["Balance", (entry) => money(entry.balance, unit), "number"],
  ];
  const entries = list("Entries", layout, async (cursor) => {
    const reply = await get(path`/v1/ledger/accounts/${name}/statement`, { cursor, from: from.value, limit: 50 });
    return [reply.entries, reply.next];
  }, () => empty("No entries in this period"));
  main.append(heading(found.name ?? found.id, { parent: link("Ledger", "ledger"), status: found.type && badge(found.type) }),
    stats([["Balance", money(found.balance, unit)], ["Opened", time(found.opened_at).slice(0, 10)]]), card("Entries, oldest first", row(field("From", from)), entries));
}

/**
 * Links to the invoice or payout that an entry books, by the conventions of those services.
 * @param {string} id
 * @param {string} description
 */
function origin(id, description) {
  const [, invoice] = /^invoice:(.+):\d+(:later?)?$/.exec(id) ?? [];
  const [, payout] = /^Payout (\S+) to /.exec(description) ?? [];
  if (invoice) return link(`Invoice ${invoice}`, "invoices", "show", invoice);
  return payout ? link(`Payout ${payout}`, "payouts", "show", payout) : id.startsWith("bank:") && link("Bank lines", "bank", "matched");
}

/** @param {Posting[]} postings */
async function postingsView(postings) {
  const rows = await Promise.all(postings.map(async (posting) => ({ ...posting, unit: await unitOf(posting.ledger, posting.account) })));
  return card("Postings", table("Postings", [
    ["Account", (posting) => accountLink(posting.account), "wide"],
    ["Debit", ({ debit, unit }) => debit && money(debit, unit), "number"],
    ["Credit", ({ credit, unit }) => credit && money(credit, unit), "number"],
  ], rows));
}

/**
 * @param {HTMLElement} main
 * @param {string} id
 */
async function transaction(main, id) {
  const { date, description = "", notes = {}, postings, booked_at, reversed_by } = await get(path`/v1/ledger/transactions/${id}`);
  const reversal = reversed_by && link(reversed_by, "ledger", "transaction", reversed_by);
  main.append(heading(description || id, { parent: link("Ledger", "ledger"), status: reversal && badge("reversed", "warn") }),
    card("", facts({ ...notes, ID: h("code", {}, id), Date: date, Booked: time(booked_at), "Reversed by": reversal, Origin: origin(id, description) })),
    await postingsView(postings));
}

/**
 * @param {HTMLElement} main
 * @param {string} id
 * @param {string} description Only statements have it. It yields a link, and is not shown.
 */
async function transfer(main, id, description = "") {
  const found = await get(path`/v1/ledger/transfers/${id}`);
  const { ledger, amount, pending_id } = found;
  const reservation = pending_id && link(pending_id, "ledger", "transfer", pending_id, description);
  main.append(heading("Transfer", { parent: link("Ledger", "ledger"), status: [badge(found.kind), found.state && badge(found.state)] }),
    card("", facts({ ID: h("code", {}, id), Booked: time(found.created_at), Expires: time(found.expires_at), Reservation: reservation, Origin: origin(id, description) })),
    await postingsView([
      { account: found.debit_account ?? found.debit_account_id, ledger, debit: amount },
      { account: found.credit_account ?? found.credit_account_id, ledger, credit: amount },
    ]));
}
