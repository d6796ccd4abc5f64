// The console's text beside that of Yjs, edited at random: text.mjs FOLDER
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const { SharedText } = await import("../../../../cluster/src/console/text.js");
const Y = createRequire(`${process.argv[2]}/node_modules/`)("yjs");

const words = ["a", "lamp", "\u00f6", "\u65e5\u672c", "\n", "b "];
let seed;
const draw = (below) => {
  seed = (seed * 1103515245 + 12345) % 2 ** 31;
  return Math.floor(seed / 65536) % below;
};

/** The update in a message: what follows its length. */
const opened = (message) => {
  let at = 2;
  while (message[at++] > 127);
  return message.subarray(at);
};
const length = (bytes) => (bytes < 128 ? [bytes] : [(bytes % 128) | 128, ...length(Math.floor(bytes / 128))]);
const message = (step, body) => Uint8Array.from([0, step, ...length(body.length), ...body]);

for (let run = 1; run <= 200; run++) {
  seed = run;
  const texts = [new SharedText("text"), new SharedText("text")];
  texts.forEach((text, number) => (text.client = 100 * (draw(50) + 1) + number));
  const document = new Y.Doc();
  document.clientID = 2507;
  const theirs = document.getText("text");
  // Updates on their way to each of the three, in the order in which the node passes them on.
  const coming = [[], [], []];
  const tell = (from, update) => coming.forEach((queue, to) => to !== from && queue.push(update));
  document.on("update", (update, origin) => origin !== "others" && tell(2, update));
  const deliver = (to) => {
    const update = coming[to].shift();
    if (update && to === 2) Y.applyUpdate(document, update, "others");
    else if (update) texts[to].hear(message(2, update));
  };
  for (let step = 0; step < 60; step++) {
    const who = draw(3);
    const text = who === 2 ? theirs : texts[who];
    const now = text.toString();
    const at = draw(now.length + 1);
    const [gone, word] = draw(3) ? ["", words[draw(6)]] : [now.slice(at, at + 3), ""];
    if (who === 2) {
      if (draw(5) === 0) document.getMap("map").set("k", { a: [1, null, 0.5, "x"] });
      theirs.delete(at, gone.length);
      theirs.insert(at, word);
    } else {
      const wanted = now.slice(0, at) + word + now.slice(at + gone.length);
      const said = text.become(wanted);
      assert.equal(text.toString(), wanted);
      if (said) tell(who, opened(said));
    }
    for (let times = draw(4); times > 0; times--) deliver(draw(3));
  }
  for (const to of [0, 1, 2]) while (coming[to].length) deliver(to);
  for (const text of texts) assert.equal(text.toString(), theirs.toString(), `run ${run}`);
  const newcomer = new Y.Doc();
  Y.applyUpdate(newcomer, opened(texts[0].hear(message(0, [0]))));
  const known = newcomer.getText("text").toString();
  if (!document.getMap("map").size) assert.equal(known, theirs.toString(), `run ${run}, a newcomer`);
}
