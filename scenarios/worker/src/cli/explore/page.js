// A plan is the whole run: to break something is to add a fault to it and to have it played anew. So the page holds one run at a
// time, and a moment in it. Times are nanoseconds.

const at = (id) => document.getElementById(id);
const SVG = "http://www.w3.org/2000/svg";
const SHOWN = 14;
// The links between more nodes would cover each other.
const MAX_LINKED_NODES = 12;
// Of what was not synced, most sectors are torn.
const TORN = { lose_all: 0, keep_all: 0, keep: 1, lose: 1, tear: 6, garbage: 0 };

let plan = null;
let usualCut = null;
// A seed may have more digits than a number here.
let seed = "0";
let run = null;
let now = 0;
let isPlaying = false;
let chosen = null;

const written = () => JSON.stringify(plan).replace(/"seed":[^,]+/, `"seed":${seed}`);
const seconds = (time) => `${(time / 1e9).toFixed(6)} s`;
const name = (lane) => run.lanes[lane] ?? `node ${lane + 1}`;

function complain(problem) {
  at("problem").hidden = !problem;
  at("problem").textContent = problem;
}

async function ask(path) {
  const answer = await fetch(path, { method: "POST", headers: { "content-type": "application/json" }, body: written() });
  if (!answer.ok) throw new Error(await answer.text());
  return answer.json();
}

// Has the plan played. One that cannot be is taken back.
async function replay(next) {
  const before = plan;
  plan = next;
  try {
    const { record, timeline } = await ask("/play");
    take(record, timeline);
    complain("");
  } catch (error) {
    plan = before;
    complain(error.message);
  }
  draw();
}

function take(record, timeline) {
  const moments = new Set([0]);
  const states = timeline.lanes.map(() => []);
  const messages = [];
  for (const event of timeline.events) {
    moments.add(event.at);
    if (event.kind === "message") {
      messages.push(event);
      if (event.arrives !== null) moments.add(event.arrives);
    }
    if (event.kind === "state") states[event.lane]?.push(event);
  }
  run = {
    lanes: timeline.lanes,
    events: timeline.events,
    failure: record.failure,
    moments: Float64Array.from(moments).sort(),
    messages,
    slowest: messages.reduce((most, one) => Math.max(most, (one.arrives ?? one.at) - one.at), 0),
    states,
    end: plan.horizon_ns + plan.liveness_ns,
  };
  at("time").max = run.end;
  at("failure").hidden = !run.failure;
  build();
}

// The place of the first element that is after a moment.
function after(list, time, of) {
  let [low, high] = [0, list.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (of(list[middle]) <= time) low = middle + 1;
    else high = middle;
  }
  return low;
}

function stateOf(lane) {
  const states = run.states[lane];
  return states[after(states, now, (one) => one.at) - 1] ?? { state: "", term: 0 };
}

// Where things stand.
function place(lane) {
  if (lane < plan.nodes) {
    const angle = (lane / plan.nodes) * 2 * Math.PI - Math.PI / 2;
    return [400 + 180 * Math.cos(angle), 230 + 180 * Math.sin(angle)];
  }
  const clients = run.lanes.length - plan.nodes;
  return [((lane - plan.nodes + 0.5) / clients) * 800, 530];
}

function element(kind, attributes, parent) {
  const made = document.createElementNS(SVG, kind);
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
  parent?.append(made);
  return made;
}

// A thing that can be chosen with mouse and keyboard.
function choosable(thing, label, choice) {
  thing.setAttribute("role", "button");
  thing.setAttribute("tabindex", "0");
  thing.setAttribute("aria-label", label);
  const choose = () => {
    chosen = choice;
    draw();
  };
  thing.addEventListener("click", choose);
  thing.addEventListener("keydown", (event) => event.key === "Enter" && choose());
}

function build() {
  for (const id of ["lines", "nodes", "messages"]) at(id).replaceChildren();
  for (let a = 0; a < plan.nodes; a++) {
    for (let b = a + 1; b < plan.nodes && plan.nodes <= MAX_LINKED_NODES; b++) {
      const [[x1, y1], [x2, y2]] = [place(a), place(b)];
      element("line", { x1, y1, x2, y2, class: "link", id: `link-${a}-${b}` }, at("lines"));
      const hit = element("line", { x1, y1, x2, y2, class: "hit" }, at("lines"));
      choosable(hit, `Line between ${name(a)} and ${name(b)}`, { link: [a, b] });
    }
  }
  run.lanes.forEach((label, lane) => {
    const [x, y] = place(lane);
    const group = element("g", { id: `lane-${lane}`, transform: `translate(${x} ${y})` }, at("nodes"));
    if (lane >= plan.nodes) {
      group.setAttribute("class", "client");
      element("rect", { x: -6, y: -6, width: 12, height: 12 }, group);
      element("text", { y: 22 }, group).textContent = label.replace("client ", "");
      return;
    }
    // Many nodes are drawn smaller, so that they do not overlap.
    group.setAttribute("transform", `translate(${x} ${y}) scale(${Math.min(1, 10 / plan.nodes)})`);
    element("circle", { r: 50 }, group);
    element("text", { y: -4 }, group).textContent = label;
    element("text", { y: 14 }, group);
    choosable(group, label, { node: lane });
  });
}

function drawMessages() {
  const from = after(run.messages, now - run.slowest - 1, (one) => one.at);
  const to = after(run.messages, now, (one) => one.at);
  const shown = [];
  for (const one of run.messages.slice(from, to)) {
    const isLost = one.arrives === null;
    // What is lost is seen for as long as it would have been under way.
    const arrives = one.arrives ?? one.at + 5e6;
    if (arrives <= now) continue;
    const part = Math.min((now - one.at) / Math.max(arrives - one.at, 1), isLost ? 0.5 : 1);
    const [[x1, y1], [x2, y2]] = [place(one.from), place(one.to)];
    const [x, y] = [x1 + (x2 - x1) * part, y1 + (y2 - y1) * part];
    const isBeat = /^heartbeat/.test(one.label);
    const dot = element("circle", { cx: x, cy: y, r: 5, class: `message${isLost ? " lost" : ""}${isBeat ? " heartbeat" : ""}` });
    element("title", {}, dot).textContent = one.label;
    shown.push(dot);
    if (!isPlaying && !isBeat && one.from < plan.nodes && one.to < plan.nodes) {
      const label = element("text", { x: x + 8, y: y - 6, class: "label" });
      label.textContent = isLost ? `${one.label}, lost` : one.label;
      shown.push(label);
    }
  }
  at("messages").replaceChildren(...shown);
}

const KINDS = {
  kill: "kill", power_cut: "cut the power of", pause: "freeze", isolate: "cut off", one_way: "cut the line from",
};

function describe(fault) {
  const [kind, what] = Object.entries(fault.kind)[0];
  const names = (targets) => (targets ?? []).map((one) => (one.node === undefined ? String(one) : name(one.node))).join(", ");
  const whom = what.targets ?? what.side ?? what.from;
  return `${KINDS[kind] ?? kind.replaceAll("_", " ")} ${names(whom)}${what.to ? ` to ${names(what.to)}` : ""}`;
}

const isOn = (fault) => fault.at_ns <= now && now < (fault.until_ns ?? run.end);

function drawFaults() {
  const cut = new Set();
  for (const fault of plan.faults.filter(isOn)) {
    const { from, to } = fault.kind.one_way ?? {};
    if (from) cut.add([from[0].node, to[0].node].sort((a, b) => a - b).join("-"));
  }
  for (const line of document.querySelectorAll(".link")) {
    const key = line.id.replace("link-", "");
    line.classList.toggle("cut", cut.has(key));
    line.classList.toggle("chosen", chosen?.link?.join("-") === key);
  }
  at("faults").replaceChildren(...plan.faults.map((fault) => {
    const line = document.createElement("li");
    const remove = document.createElement("button");
    remove.textContent = "Undo";
    remove.addEventListener("click", () => replay({ ...plan, faults: plan.faults.filter((other) => other !== fault) }));
    line.append(`${seconds(fault.at_ns)}: ${describe(fault)}`, remove);
    return line;
  }));
}

function words(event) {
  switch (event.kind) {
    case "message": return `${name(event.from)} to ${name(event.to)}: ${event.label}${event.arrives === null ? ", lost" : ""}`;
    case "state": return `${name(event.lane)}: ${event.state}${event.term ? `, term ${event.term}` : ""}`;
    case "operation": return `${name(event.lane)}: ${event.label}`;
    case "fault": return `${event.fault.replaceAll("_", " ")}: ${event.detail}`;
    case "violation": return `${event.property} breaks: ${event.message}`;
    default: return `${name(event.lane)}: ${event.label}`;
  }
}

function drawLog() {
  const end = after(run.events, now, (one) => one.at);
  const told = [];
  for (let place = end - 1; place >= 0 && told.length < SHOWN; place--) {
    const event = run.events[place];
    if (event.kind === "message" && /^heartbeat/.test(event.label)) continue;
    const line = document.createElement("li");
    line.textContent = `${seconds(event.at)}  ${words(event)}`;
    line.classList.toggle("now", event.at === now);
    told.push(line);
  }
  at("log").replaceChildren(...told);
}

function drawChoice() {
  const heading = document.createElement("h2");
  const acts = [];
  const act = (label, ...kinds) => {
    const button = document.createElement("button");
    button.textContent = label;
    button.addEventListener("click", () => strike(kinds));
    acts.push(button, " ");
  };
  if (chosen?.node !== undefined) {
    const targets = [{ node: chosen.node }];
    heading.textContent = name(chosen.node);
    act("Kill", { kill: { targets } });
    act("Cut its power", { power_cut: { targets } });
    act("Freeze", { pause: { targets } });
    act("Cut it off", { isolate: { targets } });
  } else if (chosen?.link) {
    const [a, b] = chosen.link.map((node) => [{ node }]);
    heading.textContent = `${name(chosen.link[0])} and ${name(chosen.link[1])}`;
    act("Cut the line", { one_way: { from: a, to: b } }, { one_way: { from: b, to: a } });
    act(`Nothing gets to ${name(chosen.link[1])}`, { one_way: { from: a, to: b } });
    act(`Nothing gets to ${name(chosen.link[0])}`, { one_way: { from: b, to: a } });
  } else {
    heading.textContent = "Choose a node, or a line between two";
  }
  at("choice").replaceChildren(heading, ...acts);
}

async function strike(kinds) {
  const lasting = at("lasting").value;
  const from = Math.floor(now) + 1;
  const first = Math.max(0, ...plan.faults.map((fault) => fault.id + 1));
  const added = kinds.map((kind, place) => ({
    id: first + place, at_ns: from, until_ns: lasting ? Math.min(from + Number(lasting), plan.horizon_ns) : null, kind,
  }));
  const faults = [...plan.faults, ...added].sort((a, b) => a.at_ns - b.at_ns || a.id - b.id);
  await replay({ ...plan, faults });
  go(from);
}

// What changes with the moment.
function drawMoment() {
  at("time").value = now;
  at("clock").textContent = seconds(now);
  for (let lane = 0; lane < plan.nodes; lane++) {
    const { state, term } = stateOf(lane);
    const node = at(`lane-${lane}`);
    node.setAttribute("class", `node ${state}${chosen?.node === lane ? " chosen" : ""}`);
    node.lastChild.textContent = term ? `${state} ${term}` : state;
  }
  drawMessages();
  drawLog();
}

function draw() {
  if (!run) return;
  at("play").textContent = isPlaying ? "Pause" : "Play";
  drawMoment();
  drawFaults();
  drawChoice();
  if (run.failure) complain(`${run.failure.property} breaks at ${seconds(run.failure.at_ns)}: ${run.failure.message}`);
}

function go(time) {
  now = Math.min(Math.max(time, 0), run.end);
  draw();
}

function step(by) {
  isPlaying = false;
  const place = after(run.moments, now, (one) => one);
  const next = by > 0 ? place : run.moments[place - 1] === now ? place - 2 : place - 1;
  go(run.moments[next] ?? (by > 0 ? run.end : 0));
}

let last = 0;
function frame(time) {
  if (isPlaying && run) {
    now = Math.min(now + Math.min(time - last, 100) * 1e6 * Number(at("speed").value), run.end);
    if (now >= run.end) isPlaying = false;
    if (isPlaying) drawMoment();
    else draw();
  }
  last = time;
  requestAnimationFrame(frame);
}

function toggle() {
  isPlaying = !isPlaying;
  draw();
}

at("play").addEventListener("click", toggle);
at("step").addEventListener("click", () => step(1));
at("back").addEventListener("click", () => step(-1));
at("start").addEventListener("click", () => go(0));
at("failure").addEventListener("click", () => go(run.failure.at_ns));
at("time").addEventListener("input", (event) => go(Number(event.target.value)));
at("torn").addEventListener("change", (event) => {
  const cut = event.target.checked ? { ...usualCut, ...TORN } : usualCut;
  replay({ ...plan, disk: { ...plan.disk, power_cut: cut } });
});
at("save").addEventListener("click", async () => {
  try {
    at("saved").textContent = `Play it again: ${await ask("/save")}`;
  } catch (error) {
    complain(error.message);
  }
});
document.addEventListener("keydown", (event) => {
  if (event.target.closest("input, select, button, [role=button]") || event.ctrlKey || event.metaKey) return;
  const keys = { " ": toggle, ArrowRight: () => step(1), ArrowLeft: () => step(-1), Home: () => go(0) };
  if (!keys[event.key]) return;
  event.preventDefault();
  keys[event.key]();
});

const text = await (await fetch("/plan")).text();
seed = /"seed":\s*(\d+)/.exec(text)[1];
const first = JSON.parse(text);
usualCut = first.disk.power_cut;
await replay(first);
go(run?.events.find((event) => event.kind === "state" && event.state === "leader")?.at ?? 0);
requestAnimationFrame(frame);
