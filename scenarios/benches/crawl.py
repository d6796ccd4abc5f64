"""The crawler beside Scrapy on a site of 20,000 pages; ten million URLs as sitemaps, and in the frontier.

The site's server, the crawlers and the frontier's client are processes on the same machine. With an argument, this is one of them.
"""

import asyncio
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

HOSTS, PAGES, LINKS, WORDS = 200, 100, 25, 1500
URLS, QUEUES, BATCH = 10_000_000, 10_000, 1000
SCRAPY_SECONDS = 40


def origin(host, port):
    return f"http://127.1.0.{host + 1}:{port}"


def serve(port):
    """Each page has about 10.6 kB: words of its own, and links within its host and to others."""
    draws = random.Random(1)
    words = ["".join(draws.choices("etaoinshrdlucmfw", k=draws.randint(2, 9))) for _ in range(5000)]
    answers = {}
    for host in range(HOSTS):
        for page in range(PAGES):
            links = [f"/{(page + 1) % PAGES}"] + [f"/{draws.randrange(PAGES)}" for _ in range(LINKS - 5)]
            links += [f"{origin(draws.randrange(HOSTS), port)}/{draws.randrange(PAGES)}" for _ in range(4)]
            text = "".join(f"<p>{' '.join(draws.choices(words, k=WORDS // LINKS))} <a href='{link}'>more</a></p>" for link in links)
            body = f"<!doctype html><title>Page {page}</title>{text}".encode()
            answers[f"127.1.0.{host + 1}", f"/{page}".encode()] = b"HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)

    class Connection(asyncio.Protocol):
        def connection_made(self, transport):
            self.transport, self.host, self.read = transport, transport.get_extra_info("sockname")[0], b""

        def data_received(self, data):
            *requests, self.read = (self.read + data).split(b"\r\n\r\n")
            for request in requests:
                self.transport.write(answers.get((self.host, request.split(b" ")[1]), b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n"))

    async def run():
        await asyncio.get_running_loop().create_server(Connection, [f"127.1.0.{host + 1}" for host in range(HOSTS)], port)
        print("ready", flush=True)
        await asyncio.Event().wait()

    asyncio.run(run())


def scrapy(port):
    """Prints its pages a second, without the time that Python takes to start."""
    from scrapy import Spider
    from scrapy.crawler import CrawlerProcess

    times = []

    class All(Spider):
        name, start_urls = "all", [f"{origin(host, port)}/0" for host in range(HOSTS)]

        def parse(self, response):
            times.append(time.monotonic())
            yield from response.follow_all(css="a")

    process = CrawlerProcess({
        "LOG_ENABLED": False, "TELNETCONSOLE_ENABLED": False, "COOKIES_ENABLED": False, "ROBOTSTXT_OBEY": True, "DOWNLOAD_DELAY": 0,
        "CONCURRENT_REQUESTS": 128, "CONCURRENT_REQUESTS_PER_DOMAIN": 4, "CLOSESPIDER_TIMEOUT": SCRAPY_SECONDS,
    })
    process.crawl(All)
    process.start()
    print(len(times) / (times[-1] - times[0]))


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def measured(*command):
    """Runs a program. Returns its output, its seconds, and its most resident megabytes."""
    began = time.monotonic()
    process = subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    output = process.stdout.read()
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, command[:2]
    return json.loads(output), time.monotonic() - began, usage.ru_maxrss * 1024 / 1e6


def row(name, value, unit, note="", scrapy=None):
    rival = {"rival": "Scrapy", "rival_value": scrapy, "ratio": value / scrapy} if scrapy else {}
    return {"name": name, "value": value, "unit": unit, "note": note, **rival}


def crawl(engine, folder):
    port = free_port()
    with subprocess.Popen([sys.executable, __file__, "serve", str(port)], stdout=subprocess.PIPE) as server:
        try:
            server.stdout.readline()
            starts = [f"{origin(host, port)}/0" for host in range(HOSTS)]
            job, seconds, memory = measured(engine, "crawl", *starts, "--warc", folder / "site.warc.gz", "--json")
            assert (job["pages"], job["failed"]) == (HOSTS * PAGES, 0), job
            rate, _, scrapys_memory = measured(sys.executable, __file__, "scrapy", port)
        finally:
            server.kill()
    note = f"{HOSTS} hosts, no delay, ours writes a WARC file, Scrapy stores nothing and stops after {SCRAPY_SECONDS} s"
    return [row("crawl of 20,000 pages", HOSTS * PAGES / seconds, "pages/s", note, rate), row("its memory", memory, "MB", "", scrapys_memory)]


def sitemaps(engine, folder):
    with open(folder / "urls.txt", "w") as urls:
        urls.writelines(f"https://shop.example/category-{n % 997}/product-{n * 7919 % 1_000_003}-{n}\n" for n in range(URLS))
    written, seconds, memory = measured(engine, "sitemap", folder / "urls.txt", "--out", folder / "maps", "--json")
    assert written["urls"] == URLS, written
    return [row("sitemaps of 10 million URLs", seconds, "s", "from a list, compressed"), row("their memory", memory, "MB")]


def field(number, content):
    """A field of a protobuf message with fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(content)]) + content


def frontier(engine, folder):
    import grpc

    def batch(number):
        """The links of a page lead to twenty hosts."""
        url = lambda n: b"https://h%d.example/page/%d/%d" % (n // 50 * 7919 % QUEUES, n * 104729 % 1_000_003, n)
        return b"".join(field(2, field(1, url(n))) for n in range(number * BATCH, (number + 1) * BATCH))

    address = f"127.0.0.1:{free_port()}"
    command = [engine, "serve", "--data", folder / "node", "--listen", address, "--peer-listen", f"127.0.0.1:{free_port()}"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as node:
        try:
            subprocess.run([engine, "status", "--ready", "--endpoint", address], check=True, capture_output=True)
            channel, began = grpc.insecure_channel(address), time.monotonic()
            acks = channel.stream_stream("/urlfrontier.URLFrontier/PutDiscovered")(map(batch, range(URLS // BATCH)))
            assert sum(ack.endswith(bytes(BATCH)) for ack in acks) == URLS // BATCH
            seconds = time.monotonic() - began
            taken = channel.unary_stream("/urlfrontier.URLFrontier/GetURLs")(b"\x08\x01")
            assert sum(1 for _ in taken) == QUEUES
            peak = next(line for line in Path(f"/proc/{node.pid}/status").read_text().splitlines() if line.startswith("VmHWM"))
        finally:
            node.kill()
    disk = sum(file.stat().st_size for file in (folder / "node").rglob("*") if file.is_file())
    return [
        row("10 million URLs into the frontier", URLS / seconds, "URLs/s", f"over gRPC, {QUEUES} hosts, one node, synced"),
        row("the node's memory", int(peak.split()[1]) * 1024 / 1e6, "MB"),
        row("its disk", disk / 1e6, "MB"),
    ]


if __name__ == "__main__":
    if sys.argv[1:]:
        {"serve": serve, "scrapy": scrapy}[sys.argv[1]](int(sys.argv[2]))
    else:
        with tempfile.TemporaryDirectory() as scratch:
            print(json.dumps([one for part in (crawl, sitemaps, frontier) for one in part(os.environ["HOLDFAST_ENGINE"], Path(scratch))]))
