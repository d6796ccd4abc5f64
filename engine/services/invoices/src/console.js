// Money > Invoices

import { money, time, words } from "../../../cluster/src/console/format.js";
import { download, get, path, send } from "../../../cluster/src/console/http.js";
import {
  badge, button, card, columns, confirmed, empty, facts, field, fill, form, formDialog, h, heading, input, link, list, loader, navigate, notice, quiet, row,
  searchBox, select, stats, table, toast,
} from "../../../cluster/src/console/ui.js";

/**
 * @typedef {{id: string, number?: string, kind: string, status: string, customer_name: string, issue_date: string, due_date?: string,
 *   currency: string, decimals: number, total: number, paid: number, open: number, credited: number, refunded: number, overpaid: number,
 *   written_off: number}} Summary
 * @typedef {{name: string, email?: string, vat_id?: string, address: Record<string, string>}} Party
 * @typedef {{name?: string, product?: string, quantity?: string, price?: string, tax?: string}} DraftLine
 * @typedef {{customer: string, currency?: string, note?: string, due_days?: number, lines?: DraftLine[]}} Draft
 * @typedef {{seller: Party, buyer: Party, notes?: string[], totals: Record<string, number>,
 *   lines: {name: string, description?: string, quantity: string, price: string, amount: number, tax: {percent: string}}[],
 *   taxes: {amount: number, tax: {percent: string, category: string}}[]}} Content
 * @typedef {Summary & {document: Content, draft?: Draft}} Invoice
 * @typedef {{books_agree: boolean, faults: string[], unread?: string, credit_notes: Summary[], entries: {id: string, state: string}[],
 *   events: {timestamp: string, type: string, detail?: string}[], tasks: {state: string, reason?: string, work: object}[]}} Proof
 */

const STATUSES = ["draft", "open", "sent", "partly-paid", "overdue", "paid", "credited", "void", "uncollectible", "issued"];
/** @type {Record<string, import("../../../cluster/src/console/ui.js").Tone>} */
const TONES = { paid: "good", overdue: "bad", uncollectible: "bad", open: "info", sent: "info", "partly-paid": "warn" };

/** @param {string} id */
const target = (id) => path`/v1/invoices/${`id:${id}`}`;
/** @param {Summary} invoice */
const invoiceLink = ({ id, number }) => link(number ?? "Draft", "invoices", "show", id);
/** @param {Summary} invoice */
const status = (invoice) => badge(invoice.status, TONES[invoice.status]);

/** @type {import("../../../cluster/src/console/ui.js").Page} */
export function page(main, signal, [view, id]) {
  if (view === "show") return show(main, signal, id);
  return view === "draft" ? draft(main, id) : browse(main);
}

/** @param {HTMLElement} main */
function browse(main) {
  const refresh = () => invoices.refresh();
  const search = searchBox("Number, customer or reference", refresh);
  const only = select([["", "any"], ...STATUSES.map((name) => /** @type {[string, string]} */ ([name, words(name)]))], "", { change: refresh });
  /** @type {import("../../../cluster/src/console/ui.js").Column<Summary>[]} */
  const layout = [
    ["Number", invoiceLink, "nowrap"],
    ["Status", status],
    ["Customer", (one) => one.customer_name, "wide"],
    ["Issued", (one) => one.issue_date, "nowrap"],
    ["Due", (one) => one.due_date, "nowrap"],
    ["Total", (one) => money(one.total, one), "number"],
    ["Open", (one) => one.open !== 0 && money(one.open, one), "number"],
  ];
  const invoices = list("Invoices", layout, async (cursor) => {
    const reply = await get("/v1/invoices", { search: search.value, status: only.value, limit: 50, cursor });
    return [reply.items, reply.next];
  }, () => (search.value || only.value ? empty("No invoice matches") : empty("No invoices yet", "Set the seller with `engine invoices set-seller`, then draft one.")));
  const actions = button("New invoice", () => navigate("invoices", "draft"), { class: "primary" });
  main.append(heading("Invoices", { about: "From draft to paid.", actions }), card("", row(field("Search", search), field("Status", only)), invoices));
}

/** @param {Party} party */
const address = ({ name, vat_id, address: { street, postcode, city, country } }) =>
  [name, street, [postcode, city].join(" ").trim(), country, vat_id].filter(Boolean).join("\n");

/**
 * Shows an invoice's content, as the node has computed it.
 * @param {Invoice} invoice
 */
function paper(invoice) {
  const { seller, buyer, lines, taxes, totals, notes = [] } = invoice.document;
  /** @type {[string, number][]} */
  const adjustments = [["Discounts", -totals.discounts], ["Charges", totals.charges]];
  /** @type {[string, number][]} */
  const settlement = [["Prepaid", -totals.prepaid], ["Rounding", totals.rounding], ["Payable", totals.payable === totals.total ? 0 : totals.payable]];
  /** @type {[string, number][]} */
  const sums = [
    ...adjustments.filter(([, amount]) => amount),
    ["Net", totals.net],
    ...taxes.map(({ tax, amount }) => /** @type {[string, number]} */ ([`Tax ${tax.percent} % (${words(tax.category)})`, amount])),
    ["Total", totals.total],
    ...settlement.filter(([, amount]) => amount),
  ];
  return [
    facts({ From: address(seller), To: address(buyer), Issued: invoice.issue_date, Due: invoice.due_date }),
    table("Lines", [
      ["Item", (line) => [line.name, line.description && quiet(`\n${line.description}`)], "wide"],
      ["Quantity", (line) => line.quantity, "number"],
      ["Price", (line) => line.price, "number"],
      ["Tax", (line) => `${line.tax.percent} %`, "number"],
      ["Amount", (line) => money(line.amount, invoice), "number"],
    ], lines),
    h("ul", { class: "items" }, sums.map(([name, amount]) => h("li", { class: "row between" }, name, h(name === "Total" ? "strong" : "span", {}, money(amount, invoice))))),
    notes.map((note) => h("p", { class: "quiet" }, note)),
  ];
}

/**
 * Returns the fields of a line. Members that they do not show are kept.
 * @param {DraftLine} line
 * @param {() => void} remove
 */
function lineEditor(line, remove) {
  const controls = {
    name: input({ required: !line.product, value: line.name, placeholder: line.product }),
    quantity: input({ inputmode: "decimal", value: line.quantity, placeholder: "1" }),
    price: input({ required: !line.product, inputmode: "decimal", value: line.price }),
    tax: input({ value: line.tax, placeholder: "19 or exempt" }),
  };
  const element = h("fieldset", { class: "row" }, h("legend", {}, "Line"), field("Item", controls.name), field("Quantity", controls.quantity),
    field("Price", controls.price), field("Tax rate", controls.tax), button("Remove", remove));
  const read = () => ({ ...line, ...Object.fromEntries(Object.entries(controls).map(([name, control]) => [name, control.value.trim() || undefined])) });
  return { element, read };
}

/** @param {(id: string) => void} created */
function addCustomer(created) {
  const id = input({ required: true });
  const controls = { name: input({ required: true }), email: input({ type: "email" }), street: input(), postcode: input(), city: input(), country: input({ required: true, placeholder: "DE" }) };
  const labelled = Object.entries(controls).map(([name, control]) => field(name[0].toUpperCase() + name.slice(1), control));
  formDialog("New customer", [field("Customer ID", id), ...labelled], "Add", async () => {
    const customer = path`/v1/invoices/customers/${id.value}`;
    if (await get(customer).catch(() => null)) throw new Error("A customer with this ID exists.");
    await send("PATCH", customer, Object.fromEntries(Object.entries(controls).flatMap(([name, { value }]) => (value ? [[name, value]] : []))));
    created(id.value);
  });
}

/**
 * @param {HTMLElement} main
 * @param {string} [id] The draft to edit.
 */
async function draft(main, id) {
  /** @type {Invoice | undefined} */
  let saved = id ? await get(target(id)) : undefined;
  if (saved && saved.status !== "draft") return location.replace(invoiceLink(saved).href);
  const original = saved?.draft ?? { customer: "" };
  /** @type {{items: {id: string, name?: string}[]}} */
  const { items: known } = await get("/v1/invoices/customers", { limit: 500 });
  const customer = input({ required: true, list: "customers", value: original.customer });
  const currency = input({ value: original.currency, placeholder: "default" });
  const dueDays = input({ type: "number", min: 0, value: original.due_days, placeholder: "default" });
  const note = h("textarea", { rows: 2 }, original.note);

  /** @type {Set<ReturnType<typeof lineEditor>>} */
  const editors = new Set();
  const lines = h("div", { class: "stack whole" });
  /** @param {DraftLine} line */
  const addLine = (line) => {
    const editor = lineEditor(line, () => editors.delete(editor) && editor.element.remove());
    editors.add(editor);
    lines.append(editor.element);
  };
  (original.lines ?? [{}]).forEach(addLine);

  const preview = h("div", { class: "stack" });
  const showPreview = () => fill(preview, saved
    ? [paper(saved), row(link("Continue to finalise and send", "invoices", "show", saved.id))]
    : empty("Nothing to preview yet", "A saved draft has no number, and can be changed or deleted."));
  const save = async () => {
    const edited = {
      ...original,
      customer: customer.value,
      currency: currency.value || undefined,
      due_days: dueDays.value ? Number(dueDays.value) : undefined,
      note: note.value || undefined,
      lines: [...editors].map((editor) => editor.read()),
    };
    saved = await (saved ? send("PUT", target(saved.id), { draft: edited }) : send("POST", "/v1/invoices", edited));
    history.replaceState(null, "", link("", "invoices", "draft", saved?.id ?? "").hash);
    showPreview();
  };
  showPreview();

  const fields = [
    field("Customer", customer), field("Currency", currency), field("Days to pay", dueDays),
    h("datalist", { id: "customers" }, known.map((one) => h("option", { value: one.id }, one.name))), lines, field("Note", note),
  ];
  const others = [button("Add line", () => addLine({})), button("New customer", () => addCustomer((created) => (customer.value = created)))];
  return main.append(heading(id ? "Edit draft" : "New invoice", { parent: link("Invoices", "invoices") }),
    columns(card("Draft", form(fields, "Save and preview", save, others)), card("Preview", preview)));
}

/**
 * @param {Invoice} invoice
 * @param {() => Promise<void>} refresh
 */
function invoiceActions(invoice, refresh) {
  const isDraft = invoice.status === "draft";
  /** @type {(verb: string, body: object | undefined, done: string) => Promise<void>} */
  const post = async (verb, body, done) => {
    await send("POST", `${target(invoice.id)}/${verb}`, body);
    toast(done);
    await refresh();
  };
  const finalise = async () => {
    const consequence = "It gets its number and is booked. Only a credit note can correct it afterwards.";
    if (await confirmed("Finalise this invoice?", consequence, "Finalise invoice")) await post("finalize", undefined, "The invoice was finalised.");
  };
  const email = () => {
    const to = input({ type: "email", multiple: true, placeholder: invoice.document.buyer.email });
    const hint = isDraft ? "The draft is finalised first, and cannot be changed afterwards." : undefined;
    formDialog("Send by email", field("To", to, hint), "Send email", () => post("send", { to: to.value ? to.value.split(",") : [] }, "The email is queued."));
  };
  const remove = async () => {
    if (!(await confirmed("Delete this draft?", "This cannot be undone.", "Delete draft"))) return;
    await send("DELETE", target(invoice.id));
    navigate("invoices");
  };
  /** @param {string} format */
  const saver = (format) => button(format.toUpperCase(), () => download(`${target(invoice.id)}/file?format=${format}`, `invoice.${format}`));

  if (invoice.status === "void") return [saver("pdf")];
  if (!isDraft) return [saver("pdf"), saver("ubl"), saver("cii"), button("Send", email)];
  return [button("Edit", () => navigate("invoices", "draft", invoice.id)), button("Delete", remove), saver("pdf"), button("Send", email), button("Finalise", finalise, { class: "primary" })];
}

/** @param {Proof} proof */
function historyView({ events, credit_notes, tasks, entries, books_agree, unread, faults }) {
  const pending = unread ? `Not compared with the ledger: ${unread}.` : "Some ledger entries are still pending.";
  const booked = entries.filter(({ state }) => state === "done");
  return card("History",
    table("Events", [["Time", (event) => time(event.timestamp), "nowrap"], ["Event", (event) => event.type, "nowrap"], ["Detail", (event) => event.detail]], events),
    tasks.filter(({ state }) => state !== "done").map(({ work, state, reason }) =>
      notice(state === "failed" ? "bad" : "info", `Task ${Object.keys(work)[0]}: ${state}${reason ? `, ${reason}` : ""}`)),
    facts({
      "Credit notes": credit_notes.map((note) => h("div", {}, invoiceLink(note))),
      "Ledger entries": booked.map(({ id }) => h("div", {}, link(id, "ledger", "transaction", id))),
    }),
    entries.length > 0 && (books_agree ? notice("good", "Reconciled with the ledger.") : notice(faults.length ? "bad" : "info", faults.join(". ") || pending)));
}

/**
 * @param {HTMLElement} main
 * @param {AbortSignal} signal
 * @param {string} id
 */
function show(main, signal, id) {
  const content = loader(async () => {
    /** @type {[Invoice, Proof]} */
    const [invoice, proof] = await Promise.all([get(target(id)), get(`${target(id)}/proof`)]);
    const names = /** @type {const} */ (["total", "paid", "refunded", "credited", "written_off", "overpaid", "open"]);
    const shown = names.filter((name) => invoice[name] || ["total", "paid", "open"].includes(name));
    const parts = { parent: link("Invoices", "invoices"), status: status(invoice), about: invoice.customer_name, actions: invoiceActions(invoice, content.refresh) };
    return [
      heading(invoice.number ?? "Draft", parts),
      stats(shown.map((name) => [name[0].toUpperCase() + words(name.slice(1)), money(invoice[name], invoice)])),
      columns(card(invoice.kind === "invoice" ? "Invoice" : "Credit note", paper(invoice)), historyView(proof)),
    ];
  });
  main.append(content);
  content.poll(signal, 2000);
}
