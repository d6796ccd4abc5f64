"""Sitemaps and archives keep their pages while a site is down, and lose those that the site has dropped."""

import re
import signal
import subprocess

from support import ENGINE, Case, Site, page

ETAG = {"ETag": '"1"'}
PAGES = {"/": page("home", "/a", "/b", "/c"), **{f"/{name}": page(name, "/") for name in "abc"}}
OUTAGES = [
    (403, {}, "Access denied"),
    (404, {}, ""),
    (302, {"Location": "/down?next=1"}, ""),
    page("maintenance"),
    page("maintenance", "/status", head="<meta name=robots content=noindex>"),
]


class Outages(Case):
    def listed(self, site: Site, *options: str, code: int = 0) -> list[str]:
        """Returns the paths in the sitemap after a crawl that keeps its state."""
        self.engine("sitemap", site.url, "--state", "state", *options, code=code)
        return re.findall(f"<loc>{site.url}(.*?)<", (self.folder / "sitemap.xml").read_text())

    def archived(self, site: Site, name: str) -> str:
        return self.engine("warc", name, "--get", f"{site.url}/a").stdout

    def test_an_outage_changes_neither_a_sitemap_nor_a_continued_archive(self) -> None:
        site = Site(dict(PAGES))
        crawl = "crawl", site.url, "--state", "archiving", "--warc", "site.warc"
        self.listed(site)
        self.engine(*crawl)
        for response in OUTAGES:
            site.pages = {**dict.fromkeys(PAGES, response), "/down": page("down")}
            self.assertEqual(self.listed(site, code=1), list(PAGES), response)
            self.assertIn("appears to be down", self.engine(*crawl, code=1).stderr)
            self.assertEqual(self.archived(site, "site.warc"), PAGES["/a"])

        site.pages = {**PAGES, "/b": (404, {}, ""), "/c": (302, {"Location": "/"}, "")}
        self.assertEqual(self.listed(site), ["/", "/a"])
        site.pages["/a"] = 500, {}, "try later"
        self.engine(*crawl)
        self.assertEqual(self.archived(site, "site.warc"), PAGES["/a"])

    def test_a_maintenance_page_with_links_removes_no_entry_however_long_it_lasts(self) -> None:
        site = Site(dict(PAGES))
        self.listed(site, "--delay", "1ms")
        site.pages = dict.fromkeys(PAGES, page("maintenance", "/status"))
        for _ in range(3):
            self.assertEqual(self.listed(site, "--delay", "1ms"), list(PAGES))

    def test_only_a_complete_crawl_replaces_an_archive(self) -> None:
        site = Site(dict(PAGES))
        archive = self.folder / "site.warc"
        self.engine("crawl", site.url, "--warc", archive)
        before = archive.read_bytes()
        for pages in {}, {**PAGES, "/a": (403, {}, "")}, {"/": OUTAGES[2], "/down?next=1": page("down")}:
            site.pages = pages
            self.assertIn("was not replaced", self.engine("crawl", site.url, "--warc", archive, code=1).stderr)
            self.assertEqual(archive.read_bytes(), before)

        site.pages = {**PAGES, "/a": page("new"), "/b": (404, {}, "")}
        self.engine("crawl", site.url, "--warc", archive)
        self.assertEqual(self.archived(site, "site.warc"), page("new"))
        self.assertTrue(archive.read_bytes().startswith(b"WARC/"))
        site.pages["/a"] = 403, {}, "denied"
        self.engine("crawl", site.url, "--warc", archive, "--force")
        self.assertEqual(self.archived(site, "site.warc"), "denied")
        self.assertEqual(list(self.folder.iterdir()), [archive])

    def test_an_interrupted_crawl_replaces_an_archive_once_it_is_resumed(self) -> None:
        site = Site(dict(PAGES))
        self.engine("crawl", site.url, "--warc", "site.warc.gz")
        site.pages["/a"] = page("new")
        site.asked.clear()
        crawl = "crawl", site.url, "--warc", "site.warc.gz", "--state", "state"
        process = subprocess.Popen([ENGINE, *crawl, "--delay", "2s"], cwd=self.folder, stderr=subprocess.DEVNULL)
        self.until(site.paths)
        process.send_signal(signal.SIGINT)
        self.assertEqual(process.wait(), 130)
        self.assertEqual(self.archived(site, "site.warc.gz"), PAGES["/a"])

        self.engine(*crawl)
        self.assertEqual(self.archived(site, "site.warc.gz"), page("new"))
        self.assertEqual(self.engine("warc", "site.warc.gz", "--get", site.url).stdout, PAGES["/"])

    def test_a_page_leaves_the_sitemap_when_nothing_links_to_it(self) -> None:
        site = Site({}, lambda path: (200, ETAG, page(path)))
        xml = {"Content-Type": "text/xml", **ETAG}
        kept = "/feed", "/old", "/hub"
        head = "<a rel=nofollow href=/ad></a>"
        site.pages = {
            "/": page("home", *kept, "/dropped", head=head),
            "/dropped": (200, ETAG, page("dropped", "/child")),
            "/child": (200, ETAG, page("child", "/dropped")),
            "/hub": (200, ETAG, page("hub", "/leaf")),
            "/old": (301, {"Location": "/new"}, ""),
            "/feed": (200, xml, f"<rss><channel><item><link>{site.url}/post</link></item></channel></rss>"),
            "/sitemap.xml": (200, xml, f"<urlset><url><loc>{site.url}/listed</loc></url></urlset>"),
        }
        linked = ["/", "/ad", "/hub", "/leaf", "/listed", "/new", "/post"]
        self.assertEqual(self.listed(site, "--ignore-robots"), sorted([*linked, "/child", "/dropped"]))
        site.pages["/"] = page("home", *kept, head=head)
        self.assertEqual(self.listed(site, "--ignore-robots"), linked)
        site.pages["/hub"] = 500, {}, ""
        self.assertEqual(self.listed(site, "--ignore-robots"), linked)
