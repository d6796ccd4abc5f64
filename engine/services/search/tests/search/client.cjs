// Elasticsearch's client for Node.js, with its helpers.
const assert = require("node:assert/strict");
const { Client } = require("@elastic/elasticsearch");

async function main() {
  const client = new Client({ node: process.argv[2] });
  assert.equal(await client.ping(), true);
  await client.indices.create({ index: "books" });
  const datasource = Array.from({ length: 250 }, (_, n) => ({ title: n % 50 ? "a loud street" : "the quiet river", n }));
  const loaded = await client.helpers.bulk({ datasource, onDocument: () => ({ index: { _index: "books" } }), refreshOnCompletion: true });
  assert.deepEqual([loaded.successful, loaded.failed], [250, 0]);
  const query = { query_string: { query: "quiet AND n:[100 TO *]" } };
  const found = await client.helpers.search({ index: "books", query, sort: [{ n: "desc" }] });
  assert.deepEqual(found.map((book) => book.n), [200, 150, 100]);
  const all = [];
  for await (const book of client.helpers.scrollDocuments({ index: "books", size: 40, query: { match_all: {} } })) {
    all.push(book.n);
    if (book.n === 3) await client.deleteByQuery({ index: "books", query: { match: { title: "loud" } } });
  }
  assert.deepEqual(all, datasource.map((book) => book.n));
  assert.equal((await client.count({ index: "books" })).count, 5);
  await assert.rejects(client.search({ index: "books", q: "(quiet" }), /position 7: expected `\)`.*Try: \(quiet\)/);
  await client.close();
}

main();
