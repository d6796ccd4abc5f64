// Invoices: find one, see it, send it.

import { ask, query, read } from "./api.js";
import { fault, following, make, members, table } from "./show.js";

const STATUSES = ["draft", "open", "sent", "partly-paid", "overdue", "paid", "credited", "void", "uncollectible", "issued"];
const TONES = { paid: "good", overdue: "bad", uncollectible: "bad" };
const ROWS = 50;

const path = (id) => `/v1/invoices/${encodeURIComponent(`id:${id}`)}`;
const link = ({ id, number }) => make("a", { href: `#invoices/show/${encodeURIComponent(id)}` }, number ?? "Draft");
const status = ({ status }) => make("span", { class: TONES[status] }, status.replace("-", " "));

export const page = (main, leaving, [kind, id]) => (kind === "show" ? show : list)(main, leaving, id);

/** Writes minor units. The node tells the decimals, since browsers differ from ISO 4217 for some currencies. */
function money(amount, { currency, decimals }) {
  const digits = String(Math.abs(amount)).padStart(decimals + 1, "0");
  const whole = digits.slice(0, digits.length - decimals).replace(/\B(?=(\d{3})+$)/g, ",");
  return `${amount < 0 ? "-" : ""}${whole}${decimals ? "." + digits.slice(-decimals) : ""}\u00a0${currency}`;
}

function list(main, leaving) {
  const found = make("div", { "aria-live": "polite" });
  const search = make("input", { id: "search", type: "search", size: 32, autocomplete: "off", placeholder: "Number, customer or reference" });
  const only = make("select", { id: "status", change: () => look() },
    make("option", { value: "" }, "any"), STATUSES.map((one) => make("option", { value: one }, one.replace("-", " "))));
  let latest;
  async function look(cursor) {
    const turn = (latest = {});
    const filter = { ...(search.value && { search: search.value }), ...(only.value && { status: only.value }) };
    try {
      const reply = { items: [], next: cursor };
      // A search reads a part of all invoices with each request.
      do {
        const asked = query({ ...filter, limit: ROWS - reply.items.length, ...(reply.next && { cursor: reply.next }) });
        const { items, next } = await read(`/v1/invoices?${asked}`, { signal: leaving });
        Object.assign(reply, { items: [...reply.items, ...items], next });
      } while (reply.next && reply.items.length < ROWS && turn === latest);
      if (turn !== latest) return;
      found.replaceChildren(table(reply.items, ["number", "status", "customer", "issue_date", "due_date", "total", "open"], {
        number: link,
        status,
        customer: (one) => one.customer_name,
        total: (one) => money(one.total, one),
        open: (one) => (one.open ? money(one.open, one) : ""),
      }), following(reply, look));
    } catch (error) {
      if (turn === latest) found.replaceChildren(fault(error));
    }
  }
  const submit = (event) => { event.preventDefault(); look() };
  main.append(make("h1", {}, "Invoices"),
    make("form", { submit, class: "buttons" }, make("label", { for: "search" }, "Search"), search,
      make("label", { for: "status" }, "Status"), only, make("button", {}, "Find")), found);
  look();
}

/** Saves a file of an invoice. A plain link could not carry the API key. */
async function download(id, format) {
  const answer = await ask(`${path(id)}/file?format=${format}`);
  const href = URL.createObjectURL(await answer.blob());
  make("a", { href, download: answer.headers.get("Content-Disposition").split('"')[1] }).click();
  URL.revokeObjectURL(href);
}

function show(main, leaving, id) {
  const whole = make("div");
  const told = make("div", { role: "status" });
  const to = make("input", { id: "to", type: "email", multiple: true, autocomplete: "off" });
  const attempt = (work) => async (event) => {
    event?.preventDefault();
    await work().catch((error) => told.replaceChildren(fault(error)));
  };
  const post = async (verb, body, done) => {
    const json = body && { body: JSON.stringify(body), headers: { "Content-Type": "application/json" } };
    await read(`${path(id)}/${verb}`, { method: "POST", ...json });
    told.replaceChildren(make("p", { class: "good" }, done));
    await draw();
  };
  const button = (label, work) => make("button", { type: "button", click: attempt(work) }, label);
  let again;
  async function draw() {
    clearTimeout(again);
    const [it, proof, text] = await Promise.all([
      read(path(id), { signal: leaving }),
      read(`${path(id)}/proof`, { signal: leaving }),
      ask(`${path(id)}/file?format=text`, { signal: leaving }).then((answer) => answer.text()),
    ]);
    const isDraft = it.status === "draft";
    to.placeholder = it.document.buyer.email ?? "";
    const send = async () => {
      const address = to.value || to.placeholder || "the customer";
      if (!confirm(`${isDraft ? "Finalise this draft and email it" : `Email ${it.number}`} to ${address}?`)) return;
      await post("send", { to: to.value ? [to.value] : [] }, "Email queued for sending.");
    };
    const amounts = ["total", "paid", "refunded", "credited", "written_off", "open", "overpaid"].filter((name) => it[name]);
    const paper = make("pre", {}, text);
    paper.style.maxHeight = "none";
    whole.replaceChildren(
      make("h1", {}, it.number ?? "Draft", " ", make("small", {}, status(it))),
      members({ customer: it.customer_name, ...Object.fromEntries(amounts.map((name) => [name, money(it[name], it)])), sent_on: it.sent_on }),
      make("form", { class: "buttons", submit: attempt(send) },
        it.status === "void" ? null : [make("label", { for: "to" }, "To"), to, make("button", {}, "Send")],
        isDraft ? button("Finalise", async () => confirm("Finalise this invoice? It cannot be changed afterwards.") && post("finalize", null, "Invoice finalised.")) : null,
        button("PDF", () => download(id, "pdf")),
        isDraft || it.status === "void" ? null : [button("UBL", () => download(id, "ubl")), button("CII", () => download(id, "cii"))]),
      told,
      paper,
      ...history(proof));
    const isBusy = [...proof.tasks, ...proof.entries].some(({ state }) => state === "running");
    if (isBusy) again = setTimeout(() => leaving.aborted || attempt(draw)(), 1000);
  }
  main.append(make("p", {}, make("a", { href: "#invoices" }, "All invoices")), whole);
  whole.append(told);
  attempt(draw)();
}

function history({ invoice, events, credit_notes, tasks, books_agree, unread, faults }) {
  const open = tasks.filter(({ state }) => state !== "done").map(({ state, work, reason }) => ({ task: Object.keys(work)[0], state, reason }));
  const books = books_agree ? "Reconciled with the ledger." : faults.join(". ") || (unread ? `Not compared with the ledger: ${unread}.` : "Some ledger entries are still pending.");
  return [
    make("h2", {}, "History of ", link(invoice)),
    table(events, ["timestamp", "type", "detail"]),
    credit_notes.length ? make("p", {}, "Credit notes: ", credit_notes.flatMap((note) => [link(note), " "])) : "",
    open.length ? table(open) : "",
    make("p", { class: books_agree ? "good" : faults.length ? "bad" : "quiet" }, books),
  ];
}
