"""The CPU time of checking a directory whose pages have many links, beside lychee, in alternating rounds."""

import argparse
import json
import os
import random
import statistics
import subprocess
import tempfile
from pathlib import Path

from served import ENGINE, compared, row

PAGES = 4000
# The links of a menu that all pages share, and those that differ between pages.
MENU_LINKS = 200
OWN_LINKS = 100
PAGES_PER_BROKEN_LINK = 500
ROUNDS = 3


def write_site(directory: Path) -> None:
    rng = random.Random(1)
    menu = rng.sample(range(PAGES), MENU_LINKS)
    for page in range(PAGES):
        targets = menu + rng.sample(range(PAGES), OWN_LINKS)
        if page % PAGES_PER_BROKEN_LINK == 0:
            targets[-1] = PAGES
        items = "".join(f'<li><a href="/page-{target}.html">Page {target}</a></li>\n' for target in targets)
        (directory / f"page-{page}.html").write_text(f"<!doctype html><title>Page {page}</title><ul>\n{items}</ul>")


def measure(command: list[str]) -> tuple[float, float]:
    """Runs a checker, which must report each broken link. Returns its CPU seconds and its peak memory in MB."""
    with tempfile.TemporaryFile("w+") as output:
        process = subprocess.Popen(command, stdout=output, stderr=subprocess.DEVNULL)
        _, _, usage = os.wait4(process.pid, 0)
        output.seek(0)
        reported = sum(f"page-{PAGES}.html" in line for line in output)
    assert reported == PAGES // PAGES_PER_BROKEN_LINK, f"{command[0]} reported {reported} broken links"
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lychee", help="the path of lychee")
    lychee = parser.parse_args().lychee
    with tempfile.TemporaryDirectory() as site:
        write_site(Path(site))
        commands = [[ENGINE, "links", "check", site, "--quiet"]]
        if lychee:
            commands.append([lychee, "--offline", "--no-progress", "--root-dir", site, site])
        rounds = [[measure(command) for command in commands] for _ in range(ROUNDS)]

    note = f"a directory of {PAGES} pages with {MENU_LINKS + OWN_LINKS} links each; medians of {ROUNDS} rounds"
    rows = []
    for index, (name, unit) in enumerate([("link check", "CPU s"), ("peak memory", "MB")]):
        own, *peer = (statistics.median(run[index] for run in side) for side in zip(*rounds, strict=True))
        rows.append(compared(name, own, unit, ("lychee", peer[0]), note) if peer else row(name, own, unit, note))
    print(json.dumps(rows))


if __name__ == "__main__":
    main()
