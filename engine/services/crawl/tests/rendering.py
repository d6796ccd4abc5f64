"""`--render`: sites that scripts build, in Chromium."""

import itertools
import json
import shutil
import socket

from node import NodeCase
from support import Site

RENDER = ["--render", "--no-sandbox"]
SHELL = 200, {"ETag": '"shell"'}, '<!doctype html><html lang=en><div id="app"></div><script src="/app.js"></script>'
APP = """
async function show() {
    const route = location.hash.slice(2).split("?")[0] || location.pathname.slice(1) || "home";
    const {title, html} = await (await fetch(`/data/${route}`)).json();
    document.title = title;
    app.attachShadow({mode: "open"}).innerHTML = html;
}
setTimeout(show, 50);
"""


def script(source):
    return 200, {"Content-Type": "text/javascript"}, source


def data(title, html=""):
    return 200, {"Content-Type": "application/json"}, json.dumps({"title": title, "html": f"<p>{title}</p>{html}"})


def application():
    links = '<a href="/pricing">.</a><a href="/moved">.</a>'
    links += '<a href="#/guide?id=setup">.</a><a id="top" href="#/?id=top">.</a><a href="#/">.</a>'
    return Site(
        {
            "/": SHELL,
            "/pricing": SHELL,
            "/app.js": script(APP),
            "/moved": "<script>alert('moved'); location.replace('/new')</script>",
            "/new": "<title>New</title>new",
            "/data/home": data("Home", links),
            "/data/pricing": data("Pricing", "zebra"),
            "/data/guide": data("Guide", '<h2 id="setup">Setup</h2><a href="#/guide?id=setup">.</a>'),
        }
    )


class Rendering(NodeCase):
    def pages(self, site, *flags):
        done = self.engine("crawl", site.url, "--json", *flags)
        pages = map(json.loads, done.stdout.splitlines())
        return {page["url"].removeprefix(site.url): page["title"] for page in pages}, done.stderr

    def test_routes_are_found_at_the_usual_pace(self):
        site = application()
        self.assertIn("(use --render)", self.pages(site)[1])
        site.asked.clear()
        pages, _ = self.pages(site, *RENDER, "--delay", "100ms")
        expected = {"/": "Home", "/pricing": "Pricing", "/#/guide": "Guide", "/moved": None, "/new": "New"}
        self.assertEqual(pages, expected)
        self.assertEqual(site.paths().count("/app.js"), 1)
        self.assertGreater(min(b[0] - a[0] for a, b in itertools.pairwise(site.asked)), 0.095)

    def test_a_page_reaches_nothing_that_the_crawler_would_not_request(self):
        other = Site({"/robots.txt": "User-agent: *\nDisallow: /closed", "/open.js": script("document.title = 'Open'")})
        with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("127.0.0.1", 0))
            direct, stun = (f"127.0.0.1:{listener.getsockname()[1]}" for listener in (tcp, udp))
            body = f"""
                <link rel=preconnect href="http://{direct}"><img src="http://{direct}/i"><iframe src="/frame"></iframe>
                <script src="/secret.js"></script><script src="/excluded.js"></script>
                <script src="{other.url}/closed.js"></script><script src="{other.url}/open.js"></script>
                <script>
                    fetch("/order", {{method: "POST"}});
                    new WebSocket("ws://{direct}");
                    window.open("http://{direct}");
                    new Worker(URL.createObjectURL(new Blob(["new WebSocket('ws://{direct}')"])));
                    const peer = new RTCPeerConnection({{iceServers: [{{urls: "stun:{stun}"}}]}});
                    peer.createDataChannel("");
                    peer.setLocalDescription();
                </script>"""
            site = Site({"/": body, "/robots.txt": "User-agent: *\nDisallow: /secret"})
            pages, report = self.pages(site, *RENDER, "--exclude", "excluded", "--max-depth", 0)
            for listener, receive in (tcp, tcp.accept), (udp, lambda: udp.recv(1)):
                listener.setblocking(False)
                self.assertRaises(BlockingIOError, receive)
        self.assertEqual((pages, site.paths(), other.paths()), ({"/": "Open"}, ["/"], ["/open.js"]))
        self.assertRegex(report, "incompletely rendered: 1, .*(secret.js: robots.txt forbids it|excluded)")

    def test_links_resolve_as_in_the_browser(self):
        site = Site({"/": "<script>history.replaceState({}, '', '/docs/')</script><a href=leaf>.</a>"})
        self.assertEqual(list(self.pages(site, *RENDER)[0]), ["/", "/docs/leaf"])

    def test_a_missing_browser_is_an_error(self):
        error = self.engine("crawl", "localhost:1", "--render", "--chromium", "/missing", code=2).stderr
        self.assertRegex(error, "cannot start Chromium.*/missing")

    def test_a_server_indexes_what_the_scripts_load(self):
        site = application()
        self.serve("chromium.path=/missing")
        self.assertIn(
            "cannot start Chromium", self.engine("crawl", site.url, "--index", "s", "--render", code=1).stderr
        )
        self.serve(f"chromium.path={shutil.which('chromium')}", "chromium.sandbox=false", "crawl.in_flight=1")
        job = json.loads(self.engine("crawl", site.url, "--index", "s", "--render", "--json").stdout)["id"]
        self.assertIn("/pricing", self.engine("search", "query", "s", "zebra").stdout)

        # The page itself is unchanged, and its data fails once.
        responses = iter([(500, {}, ""), data("Pricing", "quartz")])
        site.pages["/data/pricing"], site.other = (
            None,
            lambda path: next(responses) if "data" in path else (404, {}, ""),
        )
        self.engine("crawl", "resume", job)
        self.until(lambda: '"finished"' in self.engine("crawl", "show", job, "--json").stdout)
        self.assertIn("/pricing", self.engine("search", "query", "s", "quartz").stdout)
