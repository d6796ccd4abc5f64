"""The quality of `engine crawl URL --index NAME` beside Pagefind, on Debian's Python and PostgreSQL manuals.

The queries are random entries of each manual's own index, as printed. The index pages are removed before the crawl. A
query succeeds if a page that its entry links to is among the first three hits.

With HOLDFAST_HYBRID=1, it also measures an index with MiniLM's embeddings, which takes several minutes more.
"""

import functools
import html.parser
import http.server
import json
import os
import random
import re
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Iterator
from pathlib import Path

from served import Node, Row, minilm, row

QUERIES, TOP = 200, 3
# The weights were tuned with the seed 1.
SEED = 2
# The package, its directory of pages, its index, and all its index pages.
MANUALS = {
    "python": ("python3.11-doc", "python3.11/html", "genindex-all.html", ["genindex*.html", "py-modindex.html"]),
    "postgresql": ("postgresql-doc-15", "postgresql-doc-15/html", "bookindex.html", ["bookindex.html"]),
}
Entries = dict[str, set[str]]


class BookIndex(html.parser.HTMLParser):
    """Collects the pages that each entry of a Sphinx or DocBook index links to."""

    def __init__(self) -> None:
        super().__init__()
        self.entries: Entries = {}
        # The text of the current entry, after that of its parents.
        self.terms: list[str] = []
        self.depth, self.is_in_term, self.link = 0, False, ""

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in ("ul", "dl"):
            self.depth, self.is_in_term = self.depth + 1, False
        elif tag in ("li", "dt"):
            self.terms, self.is_in_term = [*self.terms[: self.depth - 1], ""], True
        elif tag == "a":
            href, is_docbook = dict(attrs).get("href") or "", dict(attrs).get("class") == "indexterm"
            # Sphinx links the term itself. DocBook appends links, and its other ones are cross-references.
            self.link = href if is_docbook or ".html#" in href else ""
            self.is_in_term &= bool(self.link) and not is_docbook

    def handle_data(self, data: str) -> None:
        if self.is_in_term:
            self.terms[-1] += data

    def handle_endtag(self, tag: str) -> None:
        self.depth -= tag in ("ul", "dl")
        if tag == "a":
            self.is_in_term = False
            *parents, own = [" ".join(term.split()).rstrip(",") for term in self.terms] or [""]
            # `(in module os)` replaces the qualifier of its parent, `abort() (asyncio.Transport method)`.
            parents = [re.sub(r" \(.*\)$", "", term) for term in parents]
            if self.link and own and "index.html#ientry" not in self.link:
                self.entries.setdefault(" ".join([*parents, own]), set()).add(self.link.split("#")[0])


def unpack(name: str, directory: Path) -> tuple[Path, Entries]:
    """Downloads a manual. Returns its directory, without the index pages, and the entries of its index."""
    package, pages, index, patterns = MANUALS[name]
    subprocess.run(["apt-get", "download", package], cwd=directory, check=True, capture_output=True)
    subprocess.run(["dpkg", "-x", next(directory.glob(f"{package}_*.deb")), directory], check=True)
    root, parser = directory / "usr/share/doc" / pages, BookIndex()
    parser.feed((root / index).read_text())
    for page in [page for pattern in patterns for page in root.glob(pattern)]:
        page.unlink()
    return root, parser.entries


class Files(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_: object) -> None:
        pass


def serve(root: Path) -> str:
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=str(root)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def search(node: Node, index: str, query: str) -> list[str]:
    parameters = urllib.parse.urlencode({"q": query, "syntax": "simple", "size": TOP})
    return [hit["id"] for hit in node.request(f"/v1/search/indexes/{index}/query?{parameters}")["hits"]]


def pagefind(root: Path, url: str, queries: list[str]) -> list[list[str]]:
    subprocess.run([sys.executable, "-m", "pagefind", "--site", root], check=True, capture_output=True)
    (root / "pagefind/package.json").write_text('{"type": "module"}')
    script = f"""
        const pagefind = await import({json.dumps(str(root / "pagefind/pagefind.js"))});
        await pagefind.options({{basePath: "{url}/pagefind/"}});
        const all = [];
        for (const query of {json.dumps(queries)}) {{
            const hits = (await pagefind.search(query)).results.slice(0, {TOP});
            all.push(await Promise.all(hits.map(async (hit) => (await hit.data()).url)));
        }}
        console.log(JSON.stringify(all));
    """
    hits: list[list[str]] = json.loads(subprocess.check_output(["node", "--input-type=module"], input=script.encode()))
    return hits


def success(entries: Entries, queries: list[str], hits: list[list[str]]) -> float:
    def page(url: str) -> str:
        return re.sub(r"(^|/)$", r"\1index.html", urllib.parse.urlsplit(url).path.lstrip("/"))

    found = [bool(entries[query] & set(map(page, urls))) for query, urls in zip(queries, hits, strict=True)]
    return 100 * sum(found) / len(found)


def measure(node: Node, directory: Path) -> Iterator[Row]:
    variants: dict[str, list[str]] = {"words": []}
    if os.environ.get("HOLDFAST_HYBRID"):
        node.command("models", "add", "minilm", minilm())
        variants["hybrid"] = ["--embedding-model", "minilm"]
    for name in MANUALS:
        root, entries = unpack(name, directory)
        url, queries = serve(root), random.Random(SEED).sample(sorted(entries), QUERIES)
        for variant, flags in variants.items():
            index, start = f"{name}-{variant}", time.monotonic()
            job = json.loads(node.command("crawl", url, "--index", index, "--json", "--quiet", *flags))
            note = f"{job['pages']} pages in {time.monotonic() - start:.0f} s; {len(entries)} index entries"
            share = success(entries, queries, [search(node, index, query) for query in queries])
            yield row(f"{name}, {variant}", share, "% in the top three", note)
        yield row(f"{name}, Pagefind", success(entries, queries, pagefind(root, url, queries)), "% in the top three")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch, Node(Path(scratch)) as server:
        print(json.dumps(list(measure(server, Path(scratch)))))
