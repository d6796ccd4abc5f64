// A text that many people edit, in the format of Yjs: as much of it as a plain text needs.

const UTF8 = new TextDecoder();

/** Reads basic values from the front of bytes. */
class Reader {
  constructor(bytes) { this.bytes = bytes; this.at = 0 }
  number() {
    for (let number = 0, scale = 1; ; scale *= 128) {
      const byte = this.bytes[this.at++];
      number += (byte & 127) * scale;
      if (byte < 128) return number;
    }
  }
  buffer() { const length = this.number(); return this.bytes.subarray(this.at, this.at += length) }
  text() { return UTF8.decode(this.buffer()) }
  id() { return `${this.number()}:${this.number()}` }
  times(read) { for (let left = this.number(); left > 0; left--) read() }
  /** Goes over a value of any kind. */
  any() {
    const kind = this.bytes[this.at++];
    if (kind === 125) { while (this.bytes[this.at++] > 127); }
    else if (kind === 124) this.at += 4;
    else if (kind === 123 || kind === 122) this.at += 8;
    else if (kind === 119 || kind === 116) this.buffer();
    else if (kind === 118) this.times(() => { this.buffer(); this.any() });
    else if (kind === 117) this.times(() => this.any());
  }
}

const number = (value) => {
  const bytes = [];
  for (; value > 127; value = Math.floor(value / 128)) bytes.push((value % 128) | 128);
  return [...bytes, value];
};
const buffer = (bytes) => [...number(bytes.length), ...bytes];
const id = (unit) => [...number(unit.client), ...number(unit.clock)];
const message = (step, body) => Uint8Array.from([0, step, ...buffer(body)]);

/** Every unit is a UTF-16 code unit, as in a string of JavaScript. Deleted ones keep their place. */
export class SharedText {
  constructor(name) {
    this.name = name;
    this.client = crypto.getRandomValues(new Uint32Array(1))[0];
    this.first = null;
    /** All units by `client:clock`; null for those of other texts, maps and arrays. */
    this.units = new Map();
    /** How many units there are of each client. */
    this.known = new Map();
  }

  *[Symbol.iterator]() { for (let unit = this.first; unit; unit = unit.next) yield unit }
  visible() { return [...this].filter((unit) => unit.letter) }
  toString() { return this.visible().map((unit) => unit.letter).join("") }

  /** Puts a unit where every copy puts it, whenever it comes. */
  place(unit) {
    let { left } = unit;
    const [passed, open] = [new Set(), new Set()];
    for (let other = left ? left.next : this.first; other && other !== unit.right; other = other.next) {
      passed.add(other);
      open.add(other);
      if (other.left === unit.left) {
        if (other.client < unit.client) { left = other; open.clear() }
        else if (other.right === unit.right) break;
      } else if (!passed.has(other.left)) break;
      else if (!open.has(other.left)) { left = other; open.clear() }
    }
    unit.next = left ? left.next : this.first;
    if (left) left.next = unit; else this.first = unit;
  }

  add(unit) {
    if (unit.isHere) this.place(unit);
    this.units.set(`${unit.client}:${unit.clock}`, unit.isHere ? unit : null);
    this.known.set(unit.client, unit.clock + 1);
  }

  /** Takes in a message of the node. Returns the answer, if there is one. */
  hear(bytes) {
    const reader = new Reader(bytes);
    if (reader.number() !== 0) return null;
    const step = reader.number();
    const body = new Reader(reader.buffer());
    if (step !== 0) return this.apply(body);
    const known = new Map();
    body.times(() => known.set(body.number(), body.number()));
    return message(1, this.encode(known));
  }

  apply(reader) {
    reader.times(() => {
      let runs = reader.number();
      const client = reader.number();
      for (let clock = reader.number(); runs > 0; runs--) clock += this.run(reader, client, clock);
    });
    reader.times(() => {
      const client = reader.number();
      reader.times(() => {
        const begin = reader.number();
        for (let clock = begin + reader.number() - 1; clock >= begin; clock--) {
          const unit = this.units.get(`${client}:${clock}`);
          if (unit) unit.letter = "";
        }
      });
    });
    return null;
  }

  /** Reads a run of units; how many they are. */
  run(reader, client, clock) {
    const info = reader.bytes[reader.at++];
    const kind = info & 31;
    if (kind === 0 || kind === 10) return this.fill(client, clock, reader.number(), () => ({ isHere: false }));
    const left = info & 128 ? this.units.get(reader.id()) : undefined;
    const right = info & 64 ? this.units.get(reader.id()) : undefined;
    let isHere = Boolean(left || right);
    if (!(info & 192)) {
      isHere = reader.number() === 1 ? reader.text() === this.name : (reader.id(), false);
      if (info & 32) { reader.buffer(); isHere = false }
    }
    let [length, letters] = [1, ""];
    if (kind === 1) length = reader.number();
    else if (kind === 2) { length = reader.number(); for (let n = 0; n < length; n++) reader.buffer() }
    else if (kind === 4) { letters = reader.text(); ({ length } = letters) }
    else if (kind === 8) { length = reader.number(); for (let n = 0; n < length; n++) reader.any() }
    else if (kind === 7) { const type = reader.number(); if (type === 3 || type === 5) reader.buffer() }
    else { reader.buffer(); if (kind === 6) reader.buffer(); if (kind === 9) reader.any() }
    return this.fill(client, clock, length, (n, before) =>
      ({ isHere, left: n ? before : left ?? null, right: right ?? null, letter: letters[n] ?? "" }));
  }

  fill(client, clock, length, make) {
    for (let n = 0; n < length; n++) {
      const before = this.units.get(`${client}:${clock + n - 1}`) ?? null;
      if (clock + n >= (this.known.get(client) ?? 0)) this.add({ client, clock: clock + n, ...make(n, before) });
    }
    return length;
  }

  /** What somebody lacks who knows this much. */
  encode(known) {
    const lacking = new Map();
    for (const unit of [...this].sort((one, other) => one.clock - other.clock)) {
      const begin = known.get(unit.client) ?? 0;
      if (unit.clock < begin) continue;
      if (!lacking.has(unit.client)) lacking.set(unit.client, { begin, next: begin, runs: [] });
      const block = lacking.get(unit.client);
      // Units of other texts are not kept here: a hole stands for them.
      if (unit.clock > block.next) block.runs.push([10, ...number(unit.clock - block.next)]);
      block.runs.push(this.write(unit, unit.letter));
      block.next = unit.clock + 1;
    }
    const blocks = [...lacking].sort(([one], [other]) => other - one);
    const written = blocks.flatMap(([client, { begin, runs }]) =>
      [...number(runs.length), ...number(client), ...number(begin), ...runs.flat()]);
    return [...number(blocks.length), ...written, ...this.deletions([...this].filter((unit) => !unit.letter))];
  }

  write({ left, right }, letters) {
    const kind = letters ? 4 : 1;
    const place = [...(left ? id(left) : []), ...(right ? id(right) : [])];
    const parent = left || right ? [] : [1, ...buffer(new TextEncoder().encode(this.name))];
    const content = letters ? buffer(new TextEncoder().encode(letters)) : [1];
    return [kind | (left ? 128 : 0) | (right ? 64 : 0), ...place, ...parent, ...content];
  }

  deletions(units) {
    const clients = new Map();
    for (const { client, clock } of units) clients.set(client, [...(clients.get(client) ?? []), clock]);
    return [...number(clients.size), ...[...clients].flatMap(([client, clocks]) =>
      [...number(client), ...number(clocks.length), ...clocks.flatMap((clock) => [...number(clock), 1])])];
  }

  /** Makes the text what somebody has made of it. Returns the message for others; null where nothing changed. */
  become(text) {
    const now = this.visible();
    const isCut = (one, other) => /[\ud800-\udbff]/.test(one ?? "") && /[\udc00-\udfff]/.test(other ?? "");
    let begin = 0;
    while (begin < now.length && begin < text.length && now[begin].letter === text[begin]) begin++;
    if (begin && (isCut(text[begin - 1], text[begin]) || isCut(now[begin - 1].letter, now[begin]?.letter))) begin--;
    let end = 0;
    const shorter = Math.min(now.length, text.length) - begin;
    while (end < shorter && now[now.length - 1 - end].letter === text[text.length - 1 - end]) end++;
    if (end && isCut(text[text.length - end - 1], text[text.length - end])) end--;
    const gone = now.slice(begin, now.length - end);
    const letters = text.slice(begin, text.length - end);
    if (!gone.length && !letters) return null;
    for (const unit of gone) unit.letter = "";
    const left = now[begin - 1] ?? null;
    const right = (left ? left.next : this.first) ?? null;
    const clock = this.known.get(this.client) ?? 0;
    this.fill(this.client, clock, letters.length, (n, before) =>
      ({ isHere: true, left: n ? before : left, right, letter: letters[n] }));
    const block = letters ? [1, 1, ...number(this.client), ...number(clock), ...this.write({ left, right }, letters)] : [0];
    return message(2, [...block, ...this.deletions(gone)]);
  }

  /** The first message to a node: what is known here. */
  greeting() {
    const known = [...this.known].flatMap(([client, clock]) => [...number(client), ...number(clock)]);
    return message(0, [...number(this.known.size), ...known]);
  }
}
