"""The commands that need no server, judged by warcio and by the schemas of sitemaps."""

import gzip
import json
import re
import signal
import socket
import subprocess
import sys
from pathlib import Path

import xmlschema
from support import DATA, ENGINE, Case, Site, page
from warcio.archiveiterator import ArchiveIterator

TEXT = {"Content-Type": "text/plain"}
WORDS = "<p>Nothing is planned for this day, so please come back at another time and look again, or write to us.</p>"


def tree(count):
    return {f"/{n or ''}": page(f"p{n}", *(f"/{c}" for c in (2 * n + 1, 2 * n + 2) if c < count), "/") for n in range(count)}


class Crawling(Case):
    def crawl(self, site, *more):
        done = self.engine("crawl", site.url, "--json", "--pages", *more)
        return {found["url"].removeprefix(site.url): found for found in map(json.loads, done.stdout.splitlines())}, done.stderr

    def archived(self, name):
        subprocess.run([Path(sys.executable).with_name("warcio"), "check", self.folder / name], check=True)
        with open(self.folder / name, "rb") as file:
            return [(r.rec_type, r.rec_headers["WARC-Target-URI"], r.content_stream().read()) for r in ArchiveIterator(file)]

    def test_rules_are_kept_and_warcio_reads_the_archive(self):
        site = Site({})
        site.pages.update({
            "/robots.txt": (200, TEXT, f"User-agent: *\nDisallow: /private\nSitemap: {site.url}/map.xml.gz"),
            "/map.xml.gz": (200, {"Content-Type": "application/gzip"}, gzip.compress(f"<urlset><url><loc>{site.url}/orphan</loc></url></urlset>".encode())),
            "/": page("home", "/zipped?utm_source=x#top", "/zipped", "/private", "/old", "/gone", "/closed", "http://other.invalid/",
                      head='<link rel=alternate type=application/rss+xml href=/feed><a rel=nofollow href=/ad></a>'),
            "/feed": (200, {"Content-Type": "application/rss+xml"}, f"<rss><channel><item><link>{site.url}/post</link></item></channel></rss>"),
            "/zipped": (200, {"Content-Encoding": "gzip"}, gzip.compress(page("zipped").encode())),
            "/closed": (200, {"X-Robots-Tag": "nofollow"}, page("closed", "/behind")),
            "/old": (301, {"Location": "/new"}, ""),
            **{path: page(path) for path in ("/new", "/orphan", "/post")},
        })
        pages, report = self.crawl(site, "--warc", "out.warc.gz")
        read = ["/", "/closed", "/feed", "/new", "/orphan", "/post", "/zipped"]
        others = {"/private": "forbidden", "/old": "redirected", "/gone": "failed", "/map.xml.gz": "sitemap"}
        self.assertEqual({path: found["outcome"] for path, found in pages.items()}, {**dict.fromkeys(read, "read"), **others})
        self.assertEqual(sorted(site.paths()), sorted(read + ["/old", "/gone", "/map.xml.gz"]))
        self.assertIn("/gone (404 Not Found)", report)
        records = self.archived("out.warc.gz")
        self.assertIn(("response", f"{site.url}/zipped", page("zipped").encode()), records)
        self.assertEqual([kind for kind, *_ in records], ["warcinfo"] + ["response", "request"] * len(site.asked))
        self.assertEqual(self.engine("warc", "out.warc.gz", "--get", f"{site.url}/zipped").stdout, page("zipped"))

    def test_traps_and_bad_pages_are_bounded_and_told(self):
        def endless(path):
            if month := re.fullmatch(r"/cal/(\d+)-(\d+)", path):
                after = int(month[1]) * 12 + int(month[2])
                return f"<a href=/cal/{after // 12}-{after % 12 + 1:02}></a>" + "<img src=/%d>" % after
            if number := re.fullmatch(r"/day/(\d+)", path):
                return f"{WORDS}<a href=/day/{int(number[1]) + 1}></a>"
            return page("deeper", "loop/") if path.startswith("/loop/") else (404, {}, "")

        site = Site({
            "/": page("home", "/cal/2026-01", "/day/1", "/loop/", "/huge", "/latin", "/broken"),
            "/huge": page("huge") + "x " * 1_000_000,
            "/latin": (200, {"Content-Type": "text/html; charset=utf-8"}, page("Gr\xf6\xdfe").encode("latin-1")),
            "/broken": "<a href='http://'><table><a href=/latin <<p",
        }, endless)
        pages, report = self.crawl(site, "--max-page-bytes", "100kB")
        for told in ("endless calendar", "look the same", "repeat themselves", "size limit", "charset", "no URL", "nearly the words"):
            self.assertIn(told, report)
        self.assertLess(len(pages), 230)
        self.assertEqual((pages["/huge"]["bytes"], pages["/day/2"]["similar_to"]), (100_000, f"{site.url}/day/1"))

    def test_budgets_are_exact_and_the_crawl_delay_has_a_bound(self):
        site = Site({**tree(100), "/robots.txt": (200, TEXT, "User-agent: *\nCrawl-delay: 9000")})
        pages, report = self.crawl(site, "--max-pages", 7, "--max-delay", "100ms")
        self.assertEqual((len(pages), len(site.paths())), (7, 7))
        self.assertGreaterEqual(min(b[0] - a[0] for a, b in zip(site.asked, site.asked[1:])), 0.1)
        self.assertIn("budget of pages", report)
        self.assertEqual(len(self.crawl(Site(tree(100)), "--max-depth", 2)[0]), 7)
        self.assertEqual(len(self.crawl(Site(tree(100)), "--max-pages-per-host", 20)[0]), 20)

    def test_pages_with_many_links_to_them_come_first(self):
        hubs = [f"/hub{n}" for n in range(8)]
        leaves = {hub: page(hub, *(f"{hub}/{n}" for n in range(20)), "/popular") for hub in hubs}
        site = Site({"/": page("home", *hubs), **leaves}, lambda path: page(path))
        self.assertIn("/popular", self.crawl(site, "--max-pages", 10)[0])

    def test_a_stopped_crawl_goes_on_where_it_was(self):
        for stop, most_repeated in ((signal.SIGINT, 0), (signal.SIGKILL, 10)):
            site = Site(tree(60))
            command = ["crawl", site.url, "--state", f"state{stop}", "--warc", "out.warc.gz", "--delay", "20ms"]
            first = subprocess.Popen([ENGINE, *command], cwd=self.folder, stderr=subprocess.DEVNULL)
            self.until(lambda: len(site.asked) > 20)
            first.send_signal(stop)
            self.assertEqual(first.wait(), 130 if stop == signal.SIGINT else -9)
            self.engine(*command)
            self.assertEqual(set(site.paths()), set(site.pages))
            self.assertLessEqual(len(site.paths()) - 60, most_repeated)
            responses = [url for kind, url, _ in self.archived("out.warc.gz") if kind == "response"]
            self.assertEqual((len(responses), len(set(responses))), (62, 62))

    def test_a_later_run_follows_its_own_options(self):
        site = Site({
            "/": (200, {"ETag": '"1"'}, page("home", "/admin", "/late", "/old")), "/admin": page("admin"),
            "/old": (301, {"Location": "/caf\xe9"}, ""), "/caf%E9": page("menu"),
        })
        self.crawl(site, "--state", "state")
        site.pages["/late"] = page("late")
        pages, report = self.crawl(site, "--state", "state", "--exclude", "admin", "--warc", "out.warc.gz")
        self.assertEqual([pages[path]["outcome"] for path in ("/admin", "/late", "/caf%E9")], ["excluded", "read", "read"])
        self.assertNotIn("failed", report)
        self.assertIn("All about home", self.engine("warc", "out.warc.gz", "--get", site.url).stdout)

    def test_a_page_outlasts_three_answers_of_a_gateway_in_trouble(self):
        answers = [page("back"), *[(502, {}, "")] * 3]
        site = Site({"/": page("home", "/later")}, lambda path: answers.pop() if path == "/later" else (404, {}, ""))
        pages, _ = self.crawl(site)
        self.assertEqual((pages["/later"]["outcome"], answers), ("read", []))

    def test_only_an_archive_is_replaced_by_one(self):
        site = Site(tree(1))
        (self.folder / "dump.gz").write_bytes(gzip.compress(b"a database"))
        self.engine("crawl", site.url, "--warc", "dump.gz", code=2)
        self.assertEqual(gzip.decompress((self.folder / "dump.gz").read_bytes()), b"a database")
        for _ in range(2):
            self.engine("crawl", site.url, "--warc", "out.warc.gz")

    def test_a_start_page_that_cannot_be_read_is_one_line(self):
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            for url, why in (
                (f"127.0.0.1:{closed.getsockname()[1]}", "refused"),
                (Site({}).url, "404 Not Found"),
                (Site({"/robots.txt": (200, TEXT, "User-agent: *\nDisallow: /")}).url, "robots.txt forbids"),
            ):
                self.assertRegex(self.engine("crawl", url, "-q", code=1).stderr, f"^error: http.* cannot be read: .*{why}.*\n$")


class Sitemaps(Case):
    def valid(self, name="sitemap.xml", schema="all.xsd"):
        raw = (self.folder / name).read_bytes()
        text = (gzip.decompress(raw) if name.endswith(".gz") else raw).decode()
        xmlschema.XMLSchema(DATA / "schema" / schema, allow="local", use_fallback=False).validate(text)
        self.engine("sitemap", "--check", name)
        return text

    def test_the_samples_are_judged_as_their_cases_say(self):
        for case in json.loads((DATA / "cases.json").read_text()):
            with self.subTest(case["file"]):
                done = self.engine("sitemap", "--check", DATA / "samples" / case["file"], code=0 if case["valid"] else 1)
                self.assertRegex(done.stdout, re.escape(case["file"]) + (": valid, [1-9]" if case["valid"] else r":[1-9]\d*: \S"))

    def test_a_site_gives_the_same_valid_sitemap_each_time(self):
        languages = "<link rel=alternate hreflang=en href=/en><link rel=alternate hreflang=de href=/de>"
        site = Site({
            "/": page("home", "/en", "/hidden", "/copy", "/same", "/same-too", "/old", "/a?x=1&y=[2]", "/story"),
            "/en": page("en", "/", head=languages + "<link rel=alternate hreflang=fr href=/same><img src=/a.png><video src=/v.mp4 poster=/v.jpg></video>"),
            "/de": page("de", "/", head=languages),
            "/hidden": page("hidden", head="<meta name=robots content=noindex>"),
            "/copy": page("copy", head="<link rel=canonical href=/en>"),
            "/same": page("same"), "/same-too": page("same"),
            "/old": (302, {"Location": "/en"}, ""),
            "/a?x=1&y=[2]": (200, {"Last-Modified": "Sun, 01 Mar 2020 12:00:00 GMT"}, page("query")),
            "/story": page("R&amp;D", head='<meta property=article:published_time content="2026-03-01 10:00">'),
        })
        self.engine("sitemap", site.url, "--news", "The Daily")
        text = self.valid()
        listed = re.findall(f"<loc>{site.url}(.*?)</loc>", text)
        self.assertEqual(sorted(listed), ["/", "/a?x=1&amp;y=%5B2%5D", "/de", "/en", "/same", "/story"])
        for part in ("<lastmod>2020-03-01T12:00:00Z<", "/a.png</image:loc>", "/v.mp4</video:content_loc>", "<news:language>en<", "<priority>1.0<"):
            self.assertIn(part, text)
        self.assertEqual(re.findall('hreflang="(.*?)"', text), ["de", "en"] * 2)
        self.engine("sitemap", site.url, "--news", "The Daily", "--out", "again")
        self.assertEqual(self.valid("again/sitemap.xml"), text)

    def test_lastmod_moves_only_when_the_text_changes(self):
        site = Site({"/": (200, {"ETag": '"1"'}, page("home", "/markup", "/text")), "/markup": page("a"), "/text": page("b")})
        self.engine("sitemap", site.url, "--state", "state")
        self.assertNotIn("lastmod", self.valid())
        site.pages.update({"/markup": page("a", head="<script>nonce = 2</script>"), "/text": page("c", "/new"), "/new": page("new")})
        self.engine("sitemap", site.url, "--state", "state")
        self.assertEqual(re.findall(f"{site.url}([^<]*)</loc><lastmod>[^<]*</lastmod><changefreq>", self.valid()), ["/text"])
        self.assertIn("/new<", self.valid())
        self.assertIn(("/", 304), [asked[1:] for asked in site.asked])

    def test_an_outage_does_not_replace_a_sitemap(self):
        site = Site(tree(7))
        self.engine("sitemap", site.url, "--gzip")
        files = lambda: {file.name: file.read_bytes() for file in self.folder.glob("sitemap*")}
        before = files()
        site.pages["/1"] = 403, {}, ""
        self.engine("crawl", site.url, "--warc", "site.warc")
        for source in site.url, "site.warc":
            self.assertIn("/1 returned status 403, and 3 published URLs", self.engine("sitemap", source, "--gzip", code=1).stderr)
        self.assertIn("unfetched URLs", self.engine("sitemap", site.url, "--max-pages", 1, code=1).stderr)
        self.assertEqual(files(), before)
        self.assertIn("4 URLs", self.engine("sitemap", site.url, "--force").stdout)
        del site.pages["/2"]
        self.assertIn("1 URL:", self.engine("sitemap", site.url).stdout)

    def test_a_page_without_a_valid_response_keeps_its_entry(self):
        site = Site(tree(3))
        self.engine("sitemap", site.url, "--state", "state")
        site.pages["/1"] = 200, {"Content-Length": "invalid"}, ""
        done = self.engine("sitemap", site.url, "--state", "state")
        self.assertIn("1 failed", done.stderr)
        self.assertIn("3 URLs", done.stdout)

    def test_a_source_that_fails_late_replaces_no_part(self):
        (self.folder / "urls.txt").write_text("".join(f"https://example.org/{n}\n" for n in range(50_001)))
        (self.folder / "broken.txt.gz").write_text("not gzip")
        (self.folder / "sitemap-1.xml.gz").write_text("published")
        self.engine("sitemap", "urls.txt", "broken.txt.gz", code=1)
        self.assertEqual([file.read_bytes() for file in self.folder.glob("sitemap*")], [b"published"])

    def test_a_folder_and_an_archive_become_sitemaps(self):
        files = {"index.html": page("home", "docs/index.html"), "docs/index.html": page("docs"), "über uns.html": page("us"), "404.html": page("no")}
        files["robots.txt"] = "User-agent: *\nDisallow: /docs/"
        for name, text in files.items():
            (self.folder / "public" / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / "public" / name).write_text(text)
        self.engine("sitemap", "public", "--site", "example.org/shop")
        self.assertEqual(re.findall("org/shop(.*?)</loc><priority>(...)", self.valid()), [("/", "1.0"), ("/%C3%BCber%20uns.html", "0.1"), ("/docs/", "1.0")])
        self.assertIn("disallowed by robots.txt: 1", self.engine("sitemap", "public", "--site", "example.org").stderr)
        site = Site(tree(5))
        self.engine("crawl", site.url, "--warc", "site.warc")
        self.engine("sitemap", "site.warc")
        self.assertEqual(self.valid().count("<url>"), 5)

    def test_a_table_without_a_header_gives_urls_without_ignored_parameters(self):
        (self.folder / "urls.csv").write_text("https://example.org/a?ref=x&id=1,17\nhttps://example.org/a?id=1&ref=y,4\nhttps://example.org/b,2\n")
        self.engine("sitemap", "urls.csv", "--ignore-parameter", "ref")
        self.assertEqual(re.findall("example.org(.*?)</loc>", self.valid()), ["/a?id=1", "/b"])

    def test_a_long_list_with_carriage_returns_keeps_every_url(self):
        (self.folder / "list").write_bytes(b"".join(b"https://example.org/%d\r" % n for n in range(9000)))
        self.engine("sitemap", "list", "--out", "public")
        self.assertEqual((self.folder / "public/sitemap.xml").read_text().count("<url>"), 9000)

    def test_a_long_list_is_split_and_old_parts_are_removed(self):
        (self.folder / "urls.txt").write_text("".join(f"https://example.org/{n}\n" for n in range(50_001)))
        self.engine("sitemap", "urls.txt")
        self.assertEqual(re.findall("org/(.*?)<", self.valid(schema="siteindex.xsd")), ["sitemap-1.xml.gz", "sitemap-2.xml.gz"])
        self.assertEqual(self.valid("sitemap-2.xml.gz").count("<url>"), 1)
        self.assertIn("sitemap-2.xml.gz: valid", self.engine("sitemap", "--check", "sitemap.xml").stdout)
        (self.folder / "urls.txt").write_text("https://example.org/\n")
        (self.folder / "sitemap-2025.xml").write_text("somebody else's")
        self.engine("sitemap", "urls.txt")
        self.assertEqual(sorted(file.name for file in self.folder.glob("sitemap*")), ["sitemap-2025.xml", "sitemap.xml"])


class Archives(Case):
    def test_the_samples(self):
        listed = self.engine("warc", DATA / "sample.warc.gz").stdout
        self.assertEqual((len(listed.splitlines()), listed), (7, self.engine("warc", DATA / "sample.warc").stdout))
        self.assertIn("digest does not match", self.engine("warc", DATA / "wrong-digest.warc.gz", code=1).stderr)
        (self.folder / "torn.warc.gz").write_bytes((DATA / "sample.warc.gz").read_bytes()[:-60])
        self.assertIn("record 7", self.engine("warc", "torn.warc.gz", code=1).stderr)
