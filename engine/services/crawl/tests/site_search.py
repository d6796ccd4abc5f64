"""`engine crawl URL --index NAME` as the search box of a site."""

import json
import urllib.parse
import urllib.request

from node import NodeCase
from support import Site

LANGUAGES = "ar ca cs da de el en eo es et eu fa fi fr ga hi hu hy id it lt nb ne nl pl pt ro ru sr sv ta tr yi zh"
ENGLISH = (
    "There is a house at the end of the street, and in the summer it is hidden by the trees of its gardens. Nobody "
    "knows who has been living there, but the children think that they have seen a light in one of the windows."
)
TOPICS = {"[UNK]": 0, "car": 1, "automobile": 1, "apple": 2, "fruit": 2}


def page(title, text, *links, lang="en"):
    menu = "".join(f'<a href="{link}">Pricing</a>' for link in links)
    body = f'<html lang="{lang}"><meta charset=utf-8><title>{title}</title>'
    body += f"<nav>{menu}</nav><p>{text}<footer>Imprint</footer>"
    return 200, {"ETag": f'"{hash(body)}"'}, body


def field(number, value):
    """Encodes one field of a protocol buffer."""

    def varint(n):
        return bytes([n]) if n < 128 else bytes([n & 127 | 128]) + varint(n >> 7)

    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(value)) + value


def write_model(directory):
    """Writes an embedding model with one dimension for each topic."""
    floats = {0: b"\0\0\0\0", 0.0625: b"\0\0\x80=", 1: b"\0\0\x80?"}
    table = b"".join(floats[(1 if topic else 0.0625) * (n == topic)] for topic in TOPICS.values() for n in range(3))
    graph = field(1, field(1, "table") + field(1, "input_ids") + field(2, "last_hidden_state") + field(4, "Gather"))
    graph += field(5, field(1, len(TOPICS)) + field(1, 3) + field(2, 1) + field(8, "table") + field(9, table))
    for number, name, kind, rank in (11, "input_ids", 7, 2), (12, "last_hidden_state", 1, 3):
        shape = b"".join(field(1, field(2, f"d{axis}")) for axis in range(rank))
        graph += field(number, field(1, name) + field(2, field(1, field(1, kind) + field(2, shape))))
    directory.mkdir()
    (directory / "model.onnx").write_bytes(field(1, 9) + field(7, graph) + field(8, field(2, 18)))
    model = {"type": "WordLevel", "unk_token": "[UNK]", "vocab": {word: n for n, word in enumerate(TOPICS)}}
    (directory / "tokenizer.json").write_text(json.dumps({"pre_tokenizer": {"type": "Whitespace"}, "model": model}))


class SiteSearch(NodeCase):
    service = "search"

    def setUp(self):
        super().setUp()
        self.serve()

    def crawl(self, site, *flags):
        return json.loads(self.engine("crawl", site.url, "--index", "site", "--json", *flags).stdout)

    def resume(self, job):
        self.engine("crawl", "resume", job["id"])
        self.until(lambda: '"finished"' in self.engine("crawl", "show", job["id"], "--json").stdout)

    def query(self, text, **options):
        return self.ask("GET", "/indexes/site/query?" + urllib.parse.urlencode({"q": text, "size": 99, **options}))

    def found(self, text="*", **options):
        return [urllib.parse.urlsplit(hit["id"]).path for hit in self.query(text, **options)["hits"]]

    def test_pages_are_found_by_their_own_words_in_their_language(self):
        pages = {
            "/en": page("Guide", "Replacing batteries in the thermo&shy;stat with os.path.join"),
            "/de": page("Anleitung", "Die alten Häuser", lang="de-AT"),
            "/untagged": page("Notes", ENGLISH, lang=""),
            **{f"/{word}": page(word, word) for word in ("alpha", "beta")},
            "/notes.txt": (200, {"Content-Type": "text/plain"}, "quartz \0" * 3),
            "/odd": (200, {"Content-Type": "text/markdown; variant=é"}, "# A header that is not ASCII"),
            "/private.txt": (200, {"Content-Type": "text/plain", "X-Robots-Tag": "noindex"}, "quartz"),
            **{f"/in/{code}": page(code, "polyglot", lang=code) for code in LANGUAGES.split()},
        }
        self.crawl(Site({**pages, "/": page("Home", "Welcome", *pages)}))
        for query, paths in {
            "pricing OR imprint": [],
            "battery": ["/en"],
            "thermostat": ["/en"],
            "join": ["/en"],
            "haus": ["/de"],
            "quartz": ["/notes.txt"],
            "garden": ["/untagged"],
            "alpha": ["/alpha"],
            "beta": ["/beta"],
        }.items():
            self.assertEqual(self.found(query), paths, query)
        self.assertEqual(len(self.found("polyglot")), len(LANGUAGES.split()))
        (hit,) = self.query("battery")["hits"]
        self.assertEqual(list(hit["highlights"]), ["text"])
        self.assertEqual(
            set(hit["document"]), {"url", "host", "title", "description", "language", "text", "fetched_at"}
        )

    def test_a_word_is_found_by_its_beginning_and_with_one_typo(self):
        pages = {
            "/ware": page("Middleware", "Hooks for requests, and their batteries"),
            "/middle": page("Ages", "The middle of it, in 1250"),
            "/form": page("Forms", "A form has fields"),
            "/from": page("Letters", "Greetings from afar"),
        }
        self.crawl(Site({**pages, "/": page("Home", "Welcome", *pages)}))
        for query, paths in {
            "Middlew": ["/ware", "/middle"],
            "middle": ["/middle", "/ware"],
            "greet": ["/from"],
            "midleware": ["/ware"],
            "niddleware": ["/ware"],
            "reqeusts": ["/ware"],
            "mdleware": [],
            "form": ["/form"],
            "1251": [],
            '"midleware"': [],
            "text:reque": [],
        }.items():
            self.assertEqual(self.found(query), paths, query)
        self.assertEqual(self.found("battery reque hoks", operator="AND", syntax="simple"), ["/ware"])
        self.assertIn("<em>requests</em>", self.query("reque")["hits"][0]["highlights"]["text"][0])

    def test_an_outage_removes_and_replaces_no_document(self):
        pages = {f"/{name}": page(name, f"zebra {name}", "/") for name in "abc"}
        pages["/"] = page("Home", "zebra", *pages)
        site = Site(dict(pages))
        job = self.crawl(site)

        def has_ended() -> bool:
            return json.loads(self.engine("crawl", "show", job["id"], "--json").stdout)["status"] != "running"

        for response in (403, {}, ""), (404, {}, ""), (302, {"Location": "/down"}, ""), page("Down", "Back soon"):
            site.pages = {**dict.fromkeys(pages, response), "/down": page("Down", "Back soon")}
            self.engine("crawl", "resume", job["id"])
            self.until(has_ended)
            self.assertEqual(sorted(self.found("zebra")), sorted(pages), response)
            self.assertIn("appears to be down", self.engine("crawl", site.url, "--index", "site", code=1).stderr)
            self.assertEqual(sorted(self.found("zebra")), sorted(pages), response)

        site.pages = {**pages, "/a": (403, {}, ""), "/b": (404, {}, "")}
        self.resume(job)
        self.assertEqual(sorted(self.found()), ["/", "/c"])

    def test_of_equal_matches_the_one_with_more_inbound_links_wins(self):
        fans = {f"/fan{n}": page("Fan", n, "/b") for n in range(9)}
        site = Site({"/": page("Home", "", "/a", "/b", "/c", *fans), **fans})
        site.pages.update({f"/{name}": page("Topic", f"zebra {name * 2}") for name in "abc"})
        self.crawl(site)
        self.assertEqual(self.found("zebra")[0], "/b")

    def test_a_duplicate_returns_when_its_original_goes_and_a_deleted_index_is_refilled(self):
        site = Site({"/": page("Home", "", "/a", "/copy"), "/a": page("A", "zebra"), "/copy": page("A", "zebra", "/")})
        job = self.crawl(site)
        self.assertEqual(self.found("zebra"), ["/a"])
        del site.pages["/a"]
        self.resume(job)
        self.assertEqual(self.found("zebra"), ["/copy"])
        self.ask("DELETE", "/indexes/site", status=204)
        self.resume(job)
        self.assertEqual(sorted(self.found()), ["/", "/copy"])

    def test_vanished_pages_are_removed_unless_the_crawl_is_incomplete(self):
        site = Site({"/": page("Home", "", "/hub", "/gone"), "/hub": page("Hub", "", "/leaf")})
        site.pages.update({"/leaf": page("Leaf", ""), "/gone": page("Gone", "")})
        self.crawl(site)
        self.crawl(Site({"/": page("Another site", "")}))
        self.assertEqual(self.crawl(site, "--max-pages", 1)["notes"]["index-kept"]["count"], 3)
        site.pages["/hub"], site.pages["/gone"] = (500, {}, ""), None
        self.crawl(site)
        self.assertEqual(sorted(self.found()), ["/", "/", "/hub", "/leaf"])
        site.pages["/hub"] = page("Hub", "")
        self.assertNotIn("index-kept", self.crawl(site)["notes"])
        self.assertEqual(sorted(self.found()), ["/", "/", "/hub"])

    def test_a_job_that_revisits_reconciles_as_it_runs_and_ignores_its_footer(self):
        site = Site({"/": page("Home", "", "/a", "/copy"), "/a": page("A", "zebra")})
        site.other = lambda path: (
            page("A", f"zebra<footer>{len(site.asked)}</footer>") if path == "/copy" else (404, {}, "")
        )
        job = self.engine("crawl", "start", site.url, "--index", "site", "--revisit", "1s").stdout.strip()
        self.until(lambda: site.paths().count("/copy") > 1 and self.found("zebra") == ["/a"])
        self.assertEqual(json.loads(self.engine("crawl", "show", job, "--json").stdout)["changes"], 0)

    def test_an_existing_index_keeps_its_fields(self):
        mappings = {"dynamic": "strict", "_meta": {"type": "docs"}, "properties": {"text": {"type": "text"}}}
        mappings["properties"].update({name: {"type": "keyword"} for name in ("host", "language", "fetched_at")})
        (self.folder / "site.json").write_text(json.dumps({"mappings": mappings}))
        self.say("create", "site", "--definition", "site.json")
        self.crawl(Site({"/": page("Home", "batteries")}))
        self.assertEqual(self.found("battery"), ["/"])
        with urllib.request.urlopen(f"http://{self.address}/elasticsearch/site/_mapping") as response:
            after = json.load(response)["site"]["mappings"]
        self.assertEqual((after["_meta"]["type"], after["properties"]["text"]), ("docs", {"type": "text"}))
        self.assertIn("holdfast", after["_meta"])

    def test_metadata_of_another_shape_stops_the_job_and_not_the_node(self):
        site = Site({"/": page("Home", "batteries")})
        for name, meta in ("a", "text"), ("b", {"holdfast": 1}):
            (self.folder / "site.json").write_text(json.dumps({"mappings": {"_meta": meta}}))
            self.say("create", name, "--definition", "site.json")
            self.assertIn("must be objects", self.engine("crawl", site.url, "--index", name, code=1).stderr)

    def test_an_embedding_model_finds_pages_by_meaning(self):
        write_model(self.folder / "model")
        for name in "topics", "other":
            self.engine("models", "add", name, "model")
        site = Site({"/": page("Home", "", "/a", "/b"), "/a": page("A", "automobile"), "/b": page("B", "apple")})
        self.crawl(site, "--embedding-model", "topics")
        self.assertEqual((self.found("car")[0], self.found("fruit")[0]), ("/a", "/b"))
        self.assertEqual(self.found("car", operator="AND"), [])
        for query in '"car"', "text:car", "car -automobile", "(+car fruit)", "car AND fruit", "car NOT automobile":
            self.assertEqual(self.found(query), [], query)
        first = self.query("car", size=1)
        self.assertEqual(self.found("car", after=first["after"]), self.found("car")[1:])

        site.pages["/a"], site.pages["/b"] = page("A", "apple"), page("B", "automobile")
        self.crawl(site)
        self.assertEqual(self.found("car")[0], "/b")
        error = self.engine("crawl", site.url, "--index", "site", "--embedding-model", "other", code=1).stderr
        self.assertIn("uses the model topics@1", error)
        self.engine("models", "delete", "topics")
        self.assertEqual(self.found("apple"), ["/a"])
        self.assertIn("by words only", self.query("apple")["notes"][0])

    def test_flags_that_a_server_would_ignore_are_rejected(self):
        for flags in ["--state", "s"], ["--cookie", "a=b"], ["--warc", "w"]:
            self.engine("crawl", "localhost", "--index", "site", *flags, code=2)
        self.assertIn("chromium.path", self.engine("crawl", "localhost", "--index", "site", "--render", code=1).stderr)
