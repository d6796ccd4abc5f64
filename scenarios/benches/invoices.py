"""Our validator beside the official rules in Saxon; a thousand PDFs; lists of a million invoices on one node; matching bank lines.

With an argument, it makes so many invoices instead.
"""

import http.client
import json
import os
import runpy
import selectors
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
import zlib
from pathlib import Path

ENGINE = os.environ["HOLDFAST_ENGINE"]
RULES = Path(__file__).resolve().parents[3] / "shared/data/en16931"
INVOICES = int(sys.argv[1]) if sys.argv[1:] else 1_000_000
CUSTOMERS, CONNECTIONS, PDFS, ROUNDS = 1000, 128, 1000, 5


def row(name, value, unit, note=""):
    return {"name": name, "value": value, "unit": unit, "note": note}


def validation():
    """Both sides read each official example from its file, in alternating rounds. Ours also starts its process."""
    from saxonche import PySaxonProcessor

    if not RULES.exists():
        return []
    saxon, stylesheet = PySaxonProcessor(license=False), runpy.run_path(RULES / "check-invoice.py")["stylesheet"]
    compile = lambda syntax: saxon.new_xslt30_processor().compile_stylesheet(stylesheet_text=stylesheet(RULES / f"rules/{syntax}.sch"))
    rules, files = {syntax: compile(syntax) for syntax in ["ubl", "cii"]}, sorted(RULES.glob("examples/*/*"))
    # This example claims Peppol BIS and violates it.
    files.remove(RULES / "examples/ubl/issue116.xml")

    def official():
        for file in files:
            assert "fatal" not in (rules[file.parent.name].transform_to_string(xdm_node=saxon.parse_xml(xml_file_name=str(file))) or "")

    def ours():
        subprocess.run([ENGINE, "invoices", "validate", *[file.relative_to(RULES) for file in files] * 200], cwd=RULES, check=True, capture_output=True)

    def rate(run, count):
        began = time.monotonic()
        run()
        return count / (time.monotonic() - began)

    official()
    rounds = [(rate(ours, 200 * len(files)), rate(official, len(files))) for _ in range(ROUNDS)]
    value, baseline = map(statistics.median, zip(*rounds))
    note = f"the {len(files)} official examples, from file to verdict; Saxon runs the official rules, compiled beforehand"
    return [row("validation", value, "invoices/s", note) | {"rival": "Saxon", "rival_value": baseline, "ratio": value / baseline}]


def logo():
    """A PNG of 600 by 200 pixels with transparency."""
    chunk = lambda kind, data: struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))
    rows = b"".join(b"\0" + b"".join(bytes([20, 60 + y // 2, x // 3, 255 * ((x // 40 + y // 40) % 2)]) for x in range(600)) for y in range(200))
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", struct.pack(">IIBBBBB", 600, 200, 8, 6, 0, 0, 0)) + chunk(b"IDAT", zlib.compress(rows)) + chunk(b"IEND", b"")


class Node:
    def __init__(self, process, port):
        self.process, self.port = process, port

    def ask(self, method, path, body=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        connection.request(method, f"/v1/invoices{path}", body if isinstance(body, bytes | None) else json.dumps(body).encode(), {"Content-Type": "application/json"})
        answer = connection.getresponse()
        content = answer.read()
        assert answer.status < 300, content
        return content

    def cpu_seconds(self):
        return sum(map(int, Path(f"/proc/{self.process.pid}/stat").read_text().split()[13:15])) / os.sysconf("SC_CLK_TCK")

    def issue(self, numbers, lines, prices=997):
        """Makes final invoices, with a request under way on each of many connections."""
        numbers, waiting = iter(numbers), selectors.DefaultSelector()

        def go_on(connection):
            if (number := next(numbers, None)) is None:
                waiting.unregister(connection)
                return connection.close()
            items = [{"name": f"Consulting, part {n}", "quantity": n + 1, "unit": "hour", "price": 50 + number % prices} for n in range(lines)]
            body = json.dumps({"id": f"order-{number}", "customer": f"c{number % CUSTOMERS}", "lines": items, "finalize": True}).encode()
            connection.sendall(b"POST /v1/invoices HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

        for _ in range(CONNECTIONS):
            go_on(waiting.register(socket.create_connection(("127.0.0.1", self.port)), selectors.EVENT_READ, bytearray()).fileobj)
        while waiting.get_map():
            for (connection, _, _, answer), _ in waiting.select():
                answer += connection.recv(1 << 16)
                assert answer.startswith(b"HTTP/1.1 200"), answer
                if answer.endswith(b"}}}"):
                    answer.clear()
                    go_on(connection)

    def wait_for_the_ledger(self):
        while json.loads(self.ask("GET", "/tasks?limit=1"))["items"]:
            time.sleep(0.5)


def pdfs(node):
    node.issue(range(PDFS), 5)
    node.wait_for_the_ledger()
    before = node.cpu_seconds()
    sizes = [len(node.ask("GET", f"/order-{number}/file")) for number in range(PDFS)]
    return [row(f"{PDFS} PDFs over HTTP", node.cpu_seconds() - before, "CPU s", f"five lines, logo, QR code and CII; {statistics.mean(sizes) / 1000:.0f} kB each")]


def million(node, folder):
    began = time.monotonic()
    node.issue(range(PDFS, INVOICES), 2)
    node.wait_for_the_ledger()
    rows = [row(f"{INVOICES} invoices finalised and booked", (INVOICES - PDFS) / (time.monotonic() - began), "invoices/s", "over HTTP, one per request, synced")]
    for name, queries in {
        "listing 100 invoices": lambda n: "?limit=100",
        "listing by customer": lambda n: f"?customer=c{n * 7}",
        "listing the unpaid ones": lambda n: "?unpaid=true",
        "searching for a name": lambda n: f"?search=customer%20{n * 7}%20",
        "listing with a filter that matches nothing": lambda n: "?until=2000-01-01",
    }.items():
        times, cursor = [], ""
        for n in range(100):
            began = time.monotonic()
            page = node.ask("GET", queries(n) + cursor)
            times.append(1000 * (time.monotonic() - began))
            cursor = f"&cursor={more}" if (more := json.loads(page).get("next")) else ""
        rows.append(row(name, sorted(times)[98], "ms", f"99th percentile; the median is {statistics.median(times):.1f}"))
    peak = next(line for line in Path(f"/proc/{node.process.pid}/status").read_text().splitlines() if line.startswith("VmHWM"))
    disk = sum(file.stat().st_size for file in folder.rglob("*") if file.is_file())
    return rows + [row("the node's memory", int(peak.split()[1]) * 1024 / 1e6, "MB"), row("its disk", disk / 1e6, "MB")]


def matching(node, _):
    """All invoices have one price. Nine of ten lines name theirs, and the others fit all of their customer's."""
    count = min(INVOICES, 100_000)
    node.issue(range(count), 1, prices=1)
    node.wait_for_the_ledger()
    paid = [json.loads(node.ask("GET", f"/order-{number}")) for number in range(0, count, 10)]
    lines = [f"{one['issue_date']},59.50,{one['customer_name']},{one['number'] if index % 10 else f'Fee {index}'}\n" for index, one in enumerate(paid)]
    before = node.cpu_seconds()
    node.ask("POST", "/statements", ("Date,Amount,Name,Description\n" + "".join(lines)).encode())
    seconds = node.cpu_seconds() - before
    assert all(json.loads(node.ask("GET", f"/{one['id']}"))["open"] == 0 for one in paid[1::10])
    return [row(f"matching {len(lines)} bank lines against {count} open invoices of one price", seconds, "CPU s", "includes booking in the meantime")]


def at_a_node(folder, measure):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = [ENGINE, "serve", "--data", folder, "--listen", f"127.0.0.1:{port}", "--peer-listen", "127.0.0.1:0", "--set", "ledger.enabled=true"]
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as process:
        try:
            subprocess.run([ENGINE, "status", "--ready", "--endpoint", f"127.0.0.1:{port}"], check=True, capture_output=True)
            node, address = Node(process, port), {"street": "Hafenstraße 12", "postcode": "20457", "city": "Hamburg", "country": "DE"}
            node.ask("PATCH", "/seller", {"name": "Seller GmbH", "vat_id": "DE123456789", "iban": "DE89370400440532013000", "tax": 19, **address})
            node.ask("PUT", "/logo", logo())
            for number in range(CUSTOMERS):
                node.ask("PATCH", f"/customers/c{number}", {"name": f"Customer {number} GmbH", **address})
            return measure(node, folder)
        finally:
            process.kill()


with tempfile.TemporaryDirectory() as scratch:
    rows = validation() + at_a_node(Path(scratch) / "node", lambda node, folder: pdfs(node) + million(node, folder))
    print(json.dumps(rows + at_a_node(Path(scratch) / "bank", matching)))
