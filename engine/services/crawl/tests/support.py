"""A site on loopback, and the binary."""

import http.server
import os
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

ENGINE, DATA = os.environ["HOLDFAST_ENGINE"], Path(os.environ["DATA"])


def page(title, *links, head=""):
    anchors = "".join(f'<a href="{link}">more</a>' for link in links)
    return f'<!doctype html><html lang="en-GB"><title>{title}</title>{head}<p>All about {title}.</p>{anchors}'


class Site(http.server.ThreadingHTTPServer):
    """Serves `pages`: for each path a body, or a status, headers and a body. `other` answers for the remaining paths."""

    def __init__(self, pages, other=lambda path: (404, {}, "")):
        super().__init__(("127.0.0.1", 0), Handler)
        self.pages, self.other, self.asked = pages, other, []
        self.url = f"http://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, address):
        """The crawler closes connections when it has read enough."""

    def paths(self):
        return [path for _, path, _ in self.asked if path not in ("/robots.txt", "/sitemap.xml")]


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, wbufsize = "HTTP/1.1", -1

    def do_GET(self):
        answer = self.server.pages.get(self.path) or self.server.other(self.path)
        status, headers, body = answer if isinstance(answer, tuple) else (200, {}, answer)
        if "ETag" in headers and self.headers["If-None-Match"] == headers["ETag"]:
            status, body = 304, ""
        self.server.asked.append((time.monotonic(), self.path, status))
        body = body.encode() if isinstance(body, str) else body
        self.send_response(status)
        for name, value in {"Content-Type": "text/html", "Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)

    def engine(self, *arguments, code=0):
        done = subprocess.run([ENGINE, *map(str, arguments)], cwd=self.folder, capture_output=True, text=True, timeout=120)
        self.assertEqual(done.returncode, code, done.stdout[-2000:] + done.stderr)
        return done

    def until(self, is_done):
        deadline = time.monotonic() + 60
        while not (result := is_done()):
            self.assertLess(time.monotonic(), deadline, "it does not happen")
            time.sleep(0.05)
        return result
