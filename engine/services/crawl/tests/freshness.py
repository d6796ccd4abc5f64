"""What a job on a server makes of sitemaps, canonical URLs and long pages."""

import json
import os
import time

from support import Case, Site, page

ENDPOINT = "127.0.0.1:" + os.environ["NODES"].split()[0]


class Freshness(Case):
    def command(self, *arguments):
        return self.engine(*arguments, "--endpoint", ENDPOINT).stdout

    def test_a_new_lastmod_brings_the_next_visit_forward(self):
        site = Site({"/": page("home"), "/terms": page("terms")})
        lastmod = "2020-01-01"

        def sitemap(path):
            entry = f"<url><loc>{site.url}/terms</loc><lastmod>{lastmod}</lastmod></url>"
            # The comment makes the sitemap change, so that it keeps the shortest interval.
            body = f'<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">{entry}</urlset><!--{time.time()}-->'
            return (200, {"Content-Type": "text/xml"}, body) if path == "/sitemap.xml" else (404, {}, "")

        site.other = sitemap
        job = self.command("crawl", "start", site.url, "--revisit", "1s").strip()
        self.addCleanup(self.command, "crawl", "delete", job)
        self.until(lambda: site.paths().count("/terms") >= 5)
        # Today's date outdates every visit, whereas the interval alone would allow only four more in a minute.
        lastmod = time.strftime("%Y-%m-%d", time.gmtime())
        self.until(lambda: site.paths().count("/terms") >= 5 + 6)

    def test_previews_are_indexed_and_long_pages_are_reported(self):
        def preview(path):
            return page("preview", "/long", "/copy", head=f'<link rel=canonical href="http://public.invalid{path}">')

        copy = page("preview", head="<link rel=canonical href=/>")
        site = Site({"/": preview("/"), "/long": preview("/long") + "word " * 50_000, "/copy": copy})
        job = self.command("crawl", "start", site.url, "--index", "preview").strip()

        def shown():
            return json.loads(self.command("crawl", "show", job, "--json"))

        self.until(lambda: shown()["status"] == "finished")
        self.assertEqual(shown()["notes"]["truncated"]["example"], f"{site.url}/long")
        found = self.command("search", "query", "preview", "preview", "--json")
        self.assertIn(f'"{site.url}/long"', found)
        self.assertNotIn("/copy", found)
