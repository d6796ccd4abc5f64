"""Sites on which a crawler can lose pages without noticing, or never finish."""

import datetime
import http.cookies
import json
import random
import uuid

from support import Case, Handler, Site, page
from warcio.archiveiterator import ArchiveIterator

ETAG = {"ETag": '"1"'}


def article(title, *links):
    """Returns a page whose text differs from that of all others."""
    return page(title, *links) + "".join(random.Random(title).choices("abcdefg ", k=300))


class CookieHandler(Handler):
    def do_GET(self):
        cookies = http.cookies.SimpleCookie(self.headers["Cookie"] or "")
        self.server.pages[self.path] = self.server.respond(self.path, set(cookies))
        super().do_GET()


def site_with_cookies(respond):
    """Serves what `respond` returns for a path and the names of the request's cookies."""
    site = Site({})
    site.RequestHandlerClass, site.respond = CookieHandler, respond
    return site


class Completeness(Case):
    def read(self, site, *options):
        """Returns the paths of the pages that a crawl has read."""
        found = map(json.loads, self.engine("crawl", site.url, "--json", *options).stdout.splitlines())
        return sorted(one["url"].removeprefix(site.url) for one in found if one["outcome"] == "read")

    def test_a_redirect_may_set_a_cookie(self):
        pages = {"/": page("home", "/a"), "/a": page("a")}
        for gate in "/", "/consent":

            def respond(path, cookies, gate=gate):
                if path == gate and "seen" not in cookies:
                    return 302, {"Set-Cookie": "seen=1; Path=/", "Location": "/"}, ""
                is_blocked = path in pages and cookies != {"seen", "own"}
                return (302, {"Location": gate}, "") if is_blocked else pages.get(path)

            self.assertEqual(self.read(site_with_cookies(respond), "--cookie", "own=1"), ["/", "/a"])

    def test_session_ids_do_not_multiply_pages(self):
        def respond(path, cookies):
            query = "" if cookies else f"?sid=1{uuid.uuid4().hex}"
            body = page(path, f"/a{query}", f"/b{query}")
            return None if "." in path else (200, {"Set-Cookie": "visitor=1"}, body)

        self.assertEqual(self.read(site_with_cookies(respond)), ["/", "/a", "/b"])

    def test_an_archive_is_read_and_a_calendar_is_not(self):
        def following(path):
            return f"/{datetime.date.fromisoformat(path[1:]) + datetime.timedelta(1)}"

        def days(year):
            def respond(path):
                is_day = path.startswith(f"/{year}")
                return article(path, following(path)) if is_day else (404, {}, "")

            return self.read(Site({"/": page("home", f"/{year}-07-01")}, respond))

        self.assertEqual(len(days(2019)), 185)
        self.assertLess(len(days(2150)), 120)

    def test_copies_with_relative_links_end(self):
        site = Site({}, lambda path: (404, {}, "") if "." in path else page("home", "a/", "b/", "c/"))
        self.assertEqual(len(self.read(site)), 1 + 3 + 9)
        versions = {f"/{version}/": page("manual", "guide/") for version in "123"}
        site = Site({"/": page("home", *versions), **versions}, page)
        self.assertIn("/3/guide/", self.read(site))

    def test_a_wider_recrawl_follows_the_links_of_unchanged_pages(self):
        site = Site({"/" + "x" * n: (200, ETAG, page(n, "/" + "x" * (n + 1))) for n in range(5)})
        self.assertEqual(len(self.read(site, "--state", "state", "--max-depth", 1)), 2)
        for status in 200, 304:
            site.asked.clear()
            self.assertEqual(len(self.read(site, "--state", "state")), 5)
            self.assertIn(("/", status), [request[1:] for request in site.asked])

    def test_a_crawl_that_ended_on_its_budget_can_be_widened(self):
        site = Site({"/": (200, ETAG, page("home", "/a", "/b", "/c"))}, page)
        self.assertEqual(len(self.read(site, "--state", "state", "--max-pages", 2, "--exclude", "/c$")), 2)
        self.assertEqual(len(self.read(site, "--state", "state")), 4)

    def test_assets_are_those_of_a_browser_and_hide_no_page(self):
        script = {"Content-Type": "text/javascript"}
        head = (
            '<link rel=prefetch href=/guide><script type=module src=/main.js></script><img data-src="/lazy.png">'
            '<svg><use href="/icons.svg#cart"/></svg>'
        )
        site = Site(
            {
                "/": page("home", "/guide", head=head),
                "/guide": (200, {"Refresh": "5; url=/later"}, page("guide", "/inner")),
                "/main.js": (200, script, 'import {start} from "./vendor.js"'),
            },
            page,
        )
        found = self.read(site, "--assets")
        self.assertLessEqual({"/inner", "/later", "/lazy.png", "/icons.svg", "/vendor.js"}, set(found))

    def test_a_redirect_may_respell_percent_escapes(self):
        site = Site({"/": page("home", "/sch%C3%B6n", "/~ann", "/%C3%A4"), "/deep": page("deep")})
        for linked, served in ("/sch%C3%B6n", "/sch%c3%b6n"), ("/~ann", "/%7Eann"):
            site.pages.update({linked: (301, {"Location": served}, ""), served: page(served, "/deep")})
        site.pages.update(
            {"/%C3%A4": (301, {"Location": "/%c3%a4"}, ""), "/%c3%a4": (301, {"Location": "/%C3%A4"}, "")}
        )
        self.assertEqual(self.read(site), ["/", "/deep", "/sch%C3%B6n", "/~ann"])

    def test_robots_txt_is_matched_against_the_user_agent(self):
        rules = "User-agent: AcmeBot\nDisallow: /a\n\nUser-agent: holdfast\nDisallow: /b"
        site = Site({"/robots.txt": rules, "/": page("home", "/a", "/b"), "/a": page("a"), "/b": page("b")})
        for agent, allowed in ("AcmeBot/1", "/b"), ("Mozilla/5.0 (compatible; acmebot)", "/b"), ("Other/1", "/a"):
            self.assertEqual(self.read(site, "--user-agent", agent), ["/", allowed], agent)

    def test_an_undeclared_charset_is_detected_or_reported(self):
        title = "これは日本語のページです"
        site = Site({"/": page(title, "/ru").encode("shift_jis"), "/ru": page("Привет").encode("koi8-r")})
        done = self.engine("crawl", site.url)
        self.assertIn(title, done.stdout)
        self.assertIn(f"1, such as {site.url}/ru (no charset is declared", done.stderr)

    def test_a_revisit_record_names_its_original(self):
        site = Site({"/": (200, ETAG, page("home"))})
        records = []
        for name in "first.warc", "second.warc", "third.warc":
            self.engine("crawl", site.url, "--state", "state", "--warc", name)
            with open(self.folder / name, "rb") as file:
                own = (one.rec_headers for one in ArchiveIterator(file) if one.rec_type in ("response", "revisit"))
                records += [one for one in own if one["WARC-Target-URI"] == f"{site.url}/"]
        original, *revisits = records
        expected = ["revisit", "0", original["WARC-Payload-Digest"], original["WARC-Date"]]
        fields = "WARC-Type", "Content-Length", "WARC-Payload-Digest", "WARC-Refers-To-Date"
        self.assertEqual([[record[field] for field in fields] for record in revisits], [expected] * 2)
        self.engine("warc", "third.warc")
