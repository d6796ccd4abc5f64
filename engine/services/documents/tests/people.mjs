// People who edit a document with clients of Yjs: people.mjs FOLDER PORT...
//
// Each port is a node. Every second person is at the next one. In the middle a line on standard output says "now", and the
// edits go on when standard input has a line: the node of the first port may have died by then.
import { createRequire } from "node:module";
import { once } from "node:events";
import { isDeepStrictEqual } from "node:util";

const [folder, ...ports] = process.argv.slice(2);
const load = createRequire(`${folder}/node_modules/`);
const Y = load("yjs");
const { WebsocketProvider } = load("y-websocket");
const WebSocketPolyfill = load("ws");

const people = [0, 1, 2, 3].map((number) => {
  const document = new Y.Doc();
  const url = `ws://127.0.0.1:${ports[number % ports.length]}/v1/documents`;
  const provider = new WebsocketProvider(url, "team/notes", document, { WebSocketPolyfill, disableBc: true });
  return { document, provider, text: document.getText("text"), map: document.getMap("map") };
});

const pause = (time) => new Promise((done) => setTimeout(done, time));

async function until(what, isSo) {
  for (let tries = 0; !isSo(); tries++) {
    if (tries > 1200) throw new Error(`never: ${what}`);
    await pause(50);
  }
}

async function edit(words) {
  for (const [number, word] of words.entries()) {
    const person = people[number % people.length];
    for (const letter of word) {
      person.text.insert(person.text.length, letter);
      await pause(5);
    }
    person.map.set(`word${number % 3}`, word);
  }
}

// The order of a map's keys is that of their arrival, which differs between copies.
const same = () => people.every(({ document }) => isDeepStrictEqual(document.toJSON(), people[0].document.toJSON()));

await until("all are let in", () => people.every(({ provider }) => provider.synced));
const sees = ({ provider }, count) =>
  [...provider.awareness.getStates().values()].filter((state) => state.name).length === count;
people.forEach(({ provider }, number) => provider.awareness.setLocalStateField("name", `person ${number}`));
await until("all see who is here, at any node", () => people.every((person) => sees(person, people.length)));
const late = new WebsocketProvider(`ws://127.0.0.1:${ports[1]}/v1/documents`, "team/notes", new Y.Doc(), {
  WebSocketPolyfill,
  disableBc: true,
});
await until("who comes later sees them, too", () => sees({ provider: late }, people.length));
late.destroy();
await edit(["one ", "two ", "three ", "four "]);
await until("all are equal", same);
console.log("now");
const line = once(process.stdin, "data");
await edit(["five ", "six ", "seven ", "eight "]);
await line;
await until("all are equal again", same);
const text = people[0].text.toString();
if ([..."onetwothreefourfivesixseveneight"].sort().join("") !== [...text.replaceAll(" ", "")].sort().join("")) {
  throw new Error(`letters are missing: ${text}`);
}
console.log(JSON.stringify(text));
people.forEach(({ provider }) => provider.destroy());
process.exit(0);
