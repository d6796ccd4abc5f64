// Documents, and a text that everybody edits who has it open.

import { key, query, read } from "./api.js";
import { fault, following, make, table } from "./show.js";
import { SharedText } from "./text.js";

const COLUMNS = ["name", "bytes", "changed_at"];
const place = (name) => `#documents/open/${encodeURIComponent(name)}`;
const link = ({ name }) => make("a", { href: place(name) }, name);

export function page(main, leaving, [kind, name]) {
  if (kind === "open") return edit(main, leaving, name);
  const found = make("div");
  const wanted = make("input", { id: "document", required: true, autocomplete: "off" });
  const open = (event) => { event.preventDefault(); location.hash = place(wanted.value) };
  const list = async (cursor) => {
    const asked = query({ limit: 100, ...(cursor && { cursor }) });
    const reply = await read(`/v1/documents?${asked}`, { signal: leaving }).catch((error) => error);
    if (reply instanceof Error) return found.replaceChildren(fault(reply));
    found.append(table(reply.documents, COLUMNS, { name: link }), following(reply, list));
  };
  main.append(make("h1", {}, "Documents"),
    make("form", { submit: open, class: "buttons" }, make("label", { for: "document" }, "Open or create"), wanted, make("button", {}, "Open")),
    found);
  list();
}

function edit(main, leaving, name) {
  const text = new SharedText("text");
  const state = make("p", { class: "quiet", role: "status" }, "Connecting …");
  let socket;
  const say = (message) => { if (message && socket?.readyState === WebSocket.OPEN) socket.send(message) };
  const area = make("textarea", { id: "text", rows: 20, class: "page", disabled: true, input: () => say(text.become(area.value)) });
  main.append(make("p", {}, make("a", { href: "#documents" }, "All documents")), make("h1", {}, name), state,
    make("label", { for: "text" }, "Text"), area);

  /** Shows what others have written. The caret stays at its letters. */
  const draw = () => {
    const marks = [area.selectionStart, area.selectionEnd];
    const before = area.value;
    const now = text.toString();
    if (now === before) return;
    let same = 0;
    while (same < before.length && before[same] === now[same]) same++;
    const moved = marks.map((mark) => (mark <= same ? mark : Math.max(same, mark + now.length - before.length)));
    area.value = now;
    area.setSelectionRange(...moved);
  };
  const connect = () => {
    if (leaving.aborted) return;
    const scheme = location.protocol === "https:" ? "wss:" : "ws:";
    const asked = key() ? `?${query({ key: key() })}` : "";
    socket = new WebSocket(`${scheme}//${location.host}/v1/documents/${encodeURIComponent(name)}${asked}`);
    socket.binaryType = "arraybuffer";
    socket.onopen = () => say(text.greeting());
    socket.onmessage = ({ data }) => {
      say(text.hear(new Uint8Array(data)));
      draw();
      area.disabled = false;
      state.textContent = "Connected. Your edits are shared with everyone who has this document open.";
    };
    socket.onclose = ({ code, reason }) => {
      state.textContent = reason || "Not connected. Your edits will be sent after reconnecting.";
      if (code < 4400 || code > 4499) setTimeout(connect, 1000);
    };
  };
  leaving.addEventListener("abort", () => socket.close());
  connect();
}
