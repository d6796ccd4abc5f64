// Documents of Yjs, edited at random. Reads a JSON document a line, answers with one: peer.mjs FOLDER
import { createRequire } from "node:module";
import { createInterface } from "node:readline";

const Y = createRequire(`${process.argv[2]}/node_modules/`)("yjs");

let documents = [];
let seed = 0;

/** A whole number below `below`. */
function draw(below) {
  seed = (Math.imul(seed ^ (seed >>> 15), 0x2c1b3c6d) + 0x9e3779b9) | 0;
  const mixed = Math.imul(seed ^ (seed >>> 12), 0x297a2d39);
  return ((mixed ^ (mixed >>> 15)) >>> 0) % below;
}

// No characters of two UTF-16 units: documents of Yjs come out different when one of them is cut.
const words = ["a", "lamp", " ", "\u65e5\u672c", "zw\u00f6lf", "b", "\n", "\u200d"];
const values = [1, -64, 2 ** 40, 0.5, 0.1, true, null, "x", { k: [1, "z"] }, new Uint8Array([1, 2])];

function editText(text) {
  const at = draw(text.length + 1);
  const some = draw(Math.min(text.length - at, 6) + 1);
  // XML has no place for what is neither a text nor an element.
  const isPlain = !(text instanceof Y.XmlText);
  const what = draw(10);
  if (what < 3) text.delete(at, some);
  else if (what < 5) text.format(at, some, { [["bold", "color"][draw(2)]]: [true, null, "red"][draw(isPlain ? 3 : 2)] });
  else if (what < 6) text.insert(at, words[draw(8)], { bold: true });
  else if (what < 7 && isPlain) text.insertEmbed(at, { image: words[draw(8)] });
  else text.insert(at, words[draw(8)]);
}

function editArray(array) {
  const at = draw(array.length + 1);
  const what = draw(10);
  const nested = array.toArray().filter((one) => one instanceof Y.AbstractType);
  if (what < 3) array.delete(at, draw(Math.min(array.length - at, 4) + 1));
  else if (what < 4) array.insert(at, [[new Y.Text("t"), new Y.Array(), new Y.Map()][draw(3)]]);
  else if (what < 6 && nested.length > 0) edit(nested[draw(nested.length)]);
  else array.insert(at, [values[draw(10)], values[draw(10)]].slice(draw(2)));
}

function editMap(map) {
  const key = ["", "k", "gr\u00f6\u00dfe"][draw(3)];
  const what = draw(8);
  if (what < 2) map.delete(key);
  else if (what < 3) map.set(key, [new Y.Text("m"), new Y.Array(), new Y.Map()][draw(3)]);
  else if (what < 5 && map.get(key) instanceof Y.AbstractType) edit(map.get(key));
  else map.set(key, values[draw(10)]);
}

function editXml(xml) {
  const at = draw(xml.length + 1);
  const what = draw(8);
  if (what < 2) xml.delete(at, draw(Math.min(xml.length - at, 2) + 1));
  else if (what < 4) xml.insert(at, [new Y.XmlText(words[draw(2)])]);
  else if (what < 6) xml.insert(at, [new Y.XmlElement(["p", "h1"][draw(2)])]);
  else if (xml instanceof Y.XmlElement) xml.setAttribute(["id", "class"][draw(2)], words[draw(2)]);
  else if (xml.length > 0) edit(xml.get(draw(xml.length)));
}

function edit(type) {
  if (type instanceof Y.XmlFragment) editXml(type);
  else if (type instanceof Y.Text) editText(type);
  else if (type instanceof Y.Array) editArray(type);
  else editMap(type);
}

/** What a document holds, as our side writes it. */
function written(value) {
  if (value instanceof Y.XmlFragment) return { $xml: value.toString() };
  if (value instanceof Y.Text) {
    const delta = [];
    for (const piece of value.toDelta()) {
      const last = delta.at(-1);
      const isText = typeof piece.insert === "string";
      if (last && isText && typeof last.insert === "string" && same(last.attributes, piece.attributes)) {
        last.insert += piece.insert;
      } else {
        delta.push({ ...piece });
      }
    }
    return { $text: value.toString(), delta };
  }
  if (value instanceof Y.Array) return { $array: value.toArray().map(written) };
  if (value instanceof Y.Map) {
    return { $map: Object.fromEntries([...value.entries()].map(([key, one]) => [key, written(one)])) };
  }
  if (value instanceof Uint8Array) return { $bytes: Buffer.from(value).toString("base64") };
  return value;
}

const sorted = (marks) => JSON.stringify(Object.entries(marks ?? {}).sort());
const same = (one, other) => sorted(one) === sorted(other);

const orders = {
  begin({ clients }) {
    documents = clients.map((client) => {
      const document = new Y.Doc();
      document.clientID = client;
      document.updates = [];
      document.on("update", (update) => document.updates.push(Buffer.from(update).toString("base64")));
      const types = [document.getText("text"), document.getArray("array"), document.getMap("map")];
      document.types = [...types, document.getXmlFragment("xml")];
      return document;
    });
  },
  edit({ document, number }) {
    seed = number;
    const { types } = documents[document];
    documents[document].transact(() => {
      for (let times = draw(3); times >= 0; times--) edit(types[draw(types.length)]);
    });
  },
  apply({ document, update }) {
    Y.applyUpdate(documents[document], Buffer.from(update, "base64"));
  },
  read({ document }) {
    const [text, array, map, xml] = documents[document].types.map(written);
    const waits = documents[document].store.pendingStructs !== null;
    return { held: { text, array, map, xml }, waits };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const order = JSON.parse(line);
  const answer = orders[order.do](order) ?? {};
  const updates = documents.map((document) => document.updates.splice(0));
  process.stdout.write(`${JSON.stringify({ ...answer, updates })}\n`);
}
