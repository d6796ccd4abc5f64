"""Elasticsearch's client for Python. The expected results are worked out by hand."""
import sys
import unittest

from elasticsearch import ApiError, Elasticsearch, dsl, helpers

es = Elasticsearch(sys.argv.pop(), http_compress=True)
BOOKS = [
    dict(title="The Quiet River", text="Rivers run quietly through New York City.", tags=["nature", "city"], year=1999, price=9.5,
         added="2026-01-31T23:30:00Z", sold=True, author={"name": "Ada"}, name={"input": ["Quiet River"], "weight": 3}),
    dict(title="A Loud River", text="Running in NYC: <b>loud</b> streets.", tags=["city"], year=2001, price=20,
         added="2026-03-29T12:00:00Z", sold=False, author={"name": "Bo"}, name="Quite loud"),
    dict(title="Mountains", text=["A new dawn", "York in the snow"], year=2010, added="2026-03-30"),
]


def setUpModule():
    words = {"type": "synonym_graph", "synonyms": ["nyc, new york city"]}
    plain = {"tokenizer": "standard", "filter": ["lowercase", "stemmer"]}
    analysis = {"filter": {"words": words}, "analyzer": {"plain": plain, "wide": {**plain, "filter": ["lowercase", "words", "stemmer"]}}}
    fields = {"text": {"type": "text", "analyzer": "plain", "search_analyzer": "wide"}, "tags": {"type": "keyword"}, "name": {"type": "completion"}}
    es.indices.create(index="books", settings={"analysis": analysis}, mappings={"properties": fields})
    helpers.bulk(es, ({"_index": "books", "_id": id, "_source": book} for id, book in zip("abc", BOOKS)))


def ids(index="books", **search):
    return "".join(hit["_id"] for hit in es.search(index=index, **search)["hits"]["hits"])


def aggregated(**aggregation):
    return es.search(index="books", size=0, aggs={"it": aggregation})["aggregations"]["it"]


def counts(**aggregation):
    return [(one.get("key_as_string", one["key"]), one["doc_count"]) for one in aggregated(**aggregation)["buckets"]]


class Test(unittest.TestCase):
    def refused(self, status, words, call, **arguments):
        with self.assertRaises(ApiError) as caught:
            call(**arguments)
        self.assertEqual(caught.exception.status_code, status)
        self.assertIn(words, str(caught.exception.body))

    def test_queries(self):
        for expected, query in [
            ("ab", {"match": {"text": "runs"}}),
            ("ab", {"match": {"text": {"query": "nyc", "minimum_should_match": "100%"}}}),
            ("a", {"match_phrase": {"text": "through nyc"}}),
            ("b", {"match_phrase": {"text": "in new york city b"}}),
            ("", {"match_phrase": {"text": {"query": "dawn york", "slop": 50}}}),
            ("a", {"match": {"title": {"query": "quite rivr", "fuzziness": "AUTO", "operator": "and"}}}),
            ("b", {"match": {"title": {"query": "loud river mountains", "minimum_should_match": -1}}}),
            ("a", {"match_phrase_prefix": {"title": "quiet ri"}}),
            ("bc", {"match_bool_prefix": {"title": "loud mou"}}),
            ("", {"multi_match": {"query": "ada river", "fields": ["title^2", "author.*"], "operator": "and"}}),
            ("a", {"multi_match": {"query": "ada river", "fields": ["title^2", "author.*"], "operator": "and", "type": "cross_fields"}}),
            ("c", {"term": {"title.keyword": {"value": "MOUNTAINS", "case_insensitive": True}}}),
            ("b", {"term": {"sold": False}}),
            ("ac", {"terms": {"year": [2010, "1999", 2001.5]}}),
            ("b", {"range": {"year": {"gt": 1999.5, "lt": 2010}}}),
            ("ab", {"range": {"added": {"lte": "2026-03-29"}}}),
            ("a", {"range": {"added": {"gte": "01.02.2026", "lte": "01.02.2026||/M", "format": "dd.MM.yyyy", "time_zone": "Europe/Paris"}}}),
            ("c", {"bool": {"must_not": {"exists": {"field": "author"}}}}),
            ("ab", {"bool": {"filter": {"prefix": {"tags": "ci"}}, "should": {"ids": {"values": ["c"]}}}}),
            ("ac", {"dis_max": {"queries": [{"wildcard": {"title": "*ta?ns"}}, {"regexp": {"tags": "n.*&~(city)"}}]}}),
            ("bc", {"query_string": {"query": "price:>9.5 OR (NOT _exists_:tags)"}}),
            ("b", {"query_string": {"query": "year:(>=2000 AND <2005) unknown:x"}}),
            ("ac", {"query_string": {"query": "year:(1999 2010)"}}),
            ("c", {"query_string": {"query": "2010"}}),
            ("a", {"simple_query_string": {"query": "river + -loud (", "fields": ["title"]}}),
        ]:
            with self.subTest(query):
                self.assertEqual(ids(query=query, sort="_doc"), expected)

    def test_sorting_and_parts_of_hits(self):
        self.assertEqual(ids(sort=[{"price": "desc"}]), "bac")
        self.assertEqual(ids(sort=[{"tags": {"missing": "_first"}}, {"year": "desc"}]), "cba")
        self.assertEqual(ids(sort="title.keyword", search_after=["B"]), "ca")
        self.assertEqual(ids(from_=1, size=1, post_filter={"term": {"tags": "city"}}), "b")
        named = [{"match": {"title": {"query": "loud", "_name": "loud"}}}, {"terms": {"tags": ["city"], "_name": "city"}}]
        hits = es.search(index="books", query={"bool": {"should": named}})["hits"]["hits"]
        self.assertEqual([hit["matched_queries"] for hit in hits], [["loud", "city"], ["city"]])
        self.assertEqual(list(es.cat.count(index="books", format="json")), [{"count": "3"}])
        found = es.search(index="books", q='text:"loud b street"', source=["author.*", "year"], highlight={"encoder": "html", "fields": {"*": {}}})
        [hit] = found["hits"]["hits"]
        self.assertEqual(hit["_source"], {"year": 2001, "author": {"name": "Bo"}})
        self.assertEqual(hit["highlight"], {"text": ["Running in NYC: &lt;b&gt;<em>loud</em>&lt;/<em>b</em>&gt; <em>streets</em>."]})
        told = es.explain(index="books", id="b", q='text:"loud b street"')["explanation"]
        boost, idf, tf = (factor["value"] for factor in told["details"])
        self.assertEqual(told["value"], hit["_score"])
        self.assertAlmostEqual(boost * idf * tf, hit["_score"], 5)

    def test_aggregations(self):
        self.assertEqual(counts(terms={"field": "tags", "missing": "none"}), [("city", 2), ("nature", 1), ("none", 1)])
        self.assertEqual(counts(terms={"field": "sold", "order": {"p.max": "asc"}}, aggs={"p": {"stats": {"field": "price"}}}), [("true", 1), ("false", 1)])
        self.assertEqual(counts(histogram={"field": "year", "interval": 5}), [(1995, 1), (2000, 1), (2005, 0), (2010, 1)])
        months = {"field": "added", "calendar_interval": "month", "format": "yyyy-MM"}
        self.assertEqual(counts(date_histogram=months), [("2026-01", 1), ("2026-02", 0), ("2026-03", 2)])
        for interval in ["calendar_interval", "fixed_interval"]:
            days = counts(date_histogram={"field": "added", interval: "1d", "time_zone": "Europe/Paris"})
            self.assertEqual((len(days), days[-2:]), (58, [("2026-03-29T00:00:00.000+01:00", 1), ("2026-03-30T00:00:00.000+02:00", 1)]))
        self.assertEqual(counts(range={"field": "price", "ranges": [{"to": 20}, {"from": 20}]}), [("*-20.0", 1), ("20.0-*", 1)])
        self.assertEqual(aggregated(stats={"field": "price"}), dict(count=2, min=9.5, max=20, avg=14.75, sum=29.5))
        self.assertEqual(aggregated(extended_stats={"field": "price"})["std_deviation"], 5.25)
        self.assertEqual(aggregated(percentiles={"field": "year", "percents": [25]})["values"], {"25.0": 2000})
        self.assertEqual([aggregated(**{kind: {"field": "tags"}})["value"] for kind in ["cardinality", "value_count"]], [2, 3])
        newest = aggregated(filter={"term": {"tags": "city"}}, aggs={"top": {"top_hits": {"size": 1, "sort": {"year": "desc"}}}})
        self.assertEqual((newest["doc_count"], newest["top"]["hits"]["hits"][0]["_id"]), (2, "b"))

    def test_suggestions(self):
        found = es.search(index="books", suggest={
            "text": "quietli runing", "phrase": {"phrase": {"field": "text"}, "text": "lound streats"},
            "term": {"term": {"field": "title"}}, "typed": {"prefix": "QUI", "completion": {"field": "name"}},
        })["suggest"]
        texts = {name: [option["text"] for option in entries[0]["options"]] for name, entries in found.items()}
        self.assertEqual(texts, {"phrase": ["loud streets"], "term": ["quiet"], "typed": ["Quiet River", "Quite loud"]})

    def test_analysis(self):
        for expected, text, how in [
            ("dog run", "The dog's running", dict(analyzer="english")),
            ("x y_1", "X.y_1", dict(analyzer="pattern")),
            ("haus", "die Häuser", dict(analyzer="german")),
            ("avion", "L’avion", dict(analyzer="french")),
            ("книг", "Книги", dict(analyzer="russian")),
            ("c ca", "<p>&Ccedil;a</p>", dict(char_filter=["html_strip"], tokenizer="letter", filter=["lowercase", "asciifolding", "edge_ngram"])),
        ]:
            self.assertEqual(" ".join(token["token"] for token in es.indices.analyze(text=text, **how)["tokens"]), expected)

    def test_documents(self):
        first = es.index(index="notes", id="a/b", document={"z": {"x": 1}, "n": 0.1 + 0.2})
        self.assertEqual([es.update(index="notes", id="a/b", doc={"z": {"y": 2}})["result"] for _ in range(2)], ["updated", "noop"])
        self.assertEqual(list(es.get(index="notes", id="a/b")["_source"].items()), [("z", {"x": 1, "y": 2}), ("n", 0.1 + 0.2)])
        self.assertEqual(es.update(index="notes", id="a/b", doc={"n": 2}, source=["n"])["get"]["_source"], {"n": 2})
        self.refused(409, "conflict", es.delete, index="notes", id="a/b", if_seq_no=first["_seq_no"], if_primary_term=1)
        done = es.bulk(index="notes", operations=[{"index": {"_id": "c"}}, {"n": 1}, {"create": {}}, {"new": 1, "n": "many"}, {"delete": {"_id": "a/b"}}])
        self.assertRegex(done["items"][1]["create"]["error"]["reason"], r"^line 4: .*field \[n\].*\[many\]")
        self.assertEqual([one["found"] for one in es.mget(index="notes", ids=["a/b", "c"])["docs"]], [False, True])
        self.assertNotIn("new", es.indices.get_mapping(index="notes")["notes"]["mappings"]["properties"])

    def test_aliases_and_points_in_time(self):
        es.indices.create(index="copy-1", settings={"history": "0s"}, aliases={"copy": {}})
        es.reindex(source={"index": "books", "_source": ["year"]}, dest={"index": "copy"})
        point = {"id": es.open_point_in_time(index="copy", keep_alive="1m")["id"]}
        self.assertEqual(es.delete_by_query(index="copy", q="year:<2005")["deleted"], 2)
        es.index(index="copy-2", id="d", document={"year": 2005})
        first = es.search(pit=point, size=1)["hits"]["hits"][0]
        self.assertEqual(ids(None, pit=point, search_after=first["sort"]), "bc")
        es.close_point_in_time(**point)
        self.refused(404, "No search context", es.search, pit=point)
        self.assertEqual([hit["_id"] for hit in helpers.scan(es, index="copy-*", size=1)], ["c", "d"])
        self.assertEqual(ids("copy-*", sort="year"), "dc")
        es.indices.update_aliases(actions=[{"remove": {"index": "*", "alias": "copy"}}, {"add": {"index": "copy-2", "alias": "copy"}}])
        self.assertEqual(ids("copy"), "d")

    def test_classes(self):
        class Post(dsl.Document):
            title = dsl.Text(analyzer=dsl.analyzer("own", tokenizer="standard", filter=[dsl.token_filter("long", "length", min=2), "snowball"]))

            class Index:
                name = "posts"

        for _ in range(2):
            Post.init(using=es)
        Post(title="Jumping foxes").save(using=es)
        self.assertEqual([post.title for post in Post.search(using=es).query("match", title="fox")], ["Jumping foxes"])

    def test_refusals(self):
        for words, search in [
            ("did you mean [match]", dict(query={"mtach": {"title": "x"}})),
            ("[title.keyword]", dict(sort="title")),
            ("4096 clauses", dict(query={"match": {"text": "a " * 5000}})),
            ("64 groups", dict(q="(" * 100)),
            ("65536 buckets", dict(aggs={"h": {"date_histogram": {"field": "added", "fixed_interval": "1s"}}})),
            ("[many] is not a number", dict(q="year:many")),
        ]:
            self.refused(400, words, es.search, index="books", **search)
        self.refused(404, "no such index", es.search, index="none*", allow_no_indices=False)
        self.refused(431, "the maximum is", es.search, q="a" * 20_000)
        self.refused(403, "http.origins", es.options(headers={"origin": "http://example.com"}).search)
        self.refused(400, "cannot be changed", es.indices.put_mapping, index="books", properties={"year": {"type": "text"}})
        self.refused(400, "cannot be changed", es.indices.put_settings, index="books", settings={"analysis.analyzer.plain.filter": []})


unittest.main()
