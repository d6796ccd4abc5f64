"""Upgrades three nodes one by one, as engine/deploy/UPGRADE.md describes, while writing to every service.

Usage: upgrade.py OLD_ENGINE NEW_ENGINE

In each phase, every service must acknowledge a write through every node. The phases with mixed versions run once with
an old leader and once with a new one, and once while an old member is down.
At the end, every acknowledged write must be readable from every node (or from its own, for node-local services),
the replicas' digests must agree, and no node may have exited or have an unexpected alarm.
DHT items do not survive restarts, so only those written during a phase are read back, at its end.
Connection errors, 503, 504 and etcd's 429 leave a write unacknowledged; any other error fails the run.

Exit code: 0 if all of that holds, 1 if not.
"""

import argparse
import itertools
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from http.server import ThreadingHTTPServer
from pathlib import Path

from cluster import HOST, Failure, Node, Retry, free_addresses
from workloads import IN_MEMORY, NODE_LOCAL, SETUP, Check, Site, Workload, workloads

RUN_TIMEOUT = 400
STEP_TIMEOUT = 90
WRITE_INTERVAL = 0.6
POLL_INTERVAL = 0.2
IGNORED_ALARMS = {"slow-disk"}  # It depends on the machine's load, and not on the upgrade.


@dataclass
class Write:
    """An acknowledged write."""

    node: Node
    upgraded: bool
    started: float
    check: Check
    verified: bool = False


def running(nodes: list[Node]) -> list[Node]:
    return [node for node in nodes if node.process]


class Writer(threading.Thread):
    """Writes to one service through each node in turn."""

    def __init__(self, service: str, workload: Workload, nodes: list[Node], stop: threading.Event) -> None:
        super().__init__(name=service, daemon=True)
        self.workload, self.nodes, self.stop = workload, nodes, stop
        self.writes: list[Write] = []
        self.unacknowledged: list[str] = []
        self.error: Exception | None = None

    def run(self) -> None:
        for n, node in enumerate(itertools.cycle(self.nodes), 1):
            try:
                self.writes.append(Write(node, node.upgraded, time.monotonic(), self.workload(node, n)))
            except Retry as error:
                self.unacknowledged.append(str(error))
            except Exception as error:
                self.error = error
            if self.error or self.stop.wait(WRITE_INTERVAL):
                return

    def check_progress(self, since: float) -> None:
        for node in running(self.nodes):
            if not any(write.node is node and write.started > since for write in self.writes):
                raise Retry(
                    f"{self.name}: no acknowledged write through {node}; last errors: {self.unacknowledged[-3:]}"
                )


class Upgrade:
    def __init__(self, old: Path, new: Path, directory: Path, site: str) -> None:
        self.old, self.new = old, new
        self.started = time.monotonic()
        addresses = free_addresses()
        self.nodes = [Node(id, directory, addresses) for id in (1, 2, 3)]
        self.stop = threading.Event()
        services = workloads(site)
        self.writers = [Writer(name, workload, self.nodes, self.stop) for name, workload in services.items()]

    def check_failures(self) -> None:
        for node in self.nodes:
            node.check_running()
        if errors := [f"{writer.name}: {writer.error!r}" for writer in self.writers if writer.error]:
            raise Failure("\n".join(errors))

    def poll(self, action: Callable[[], object]) -> None:
        """Repeats `action` until it no longer raises `Retry`."""
        deadline = time.monotonic() + STEP_TIMEOUT
        while True:
            self.check_failures()
            try:
                action()
                return
            except Retry as error:
                if time.monotonic() > deadline:
                    raise Failure(f"timeout: {error}") from error
            time.sleep(POLL_INTERVAL)

    def wait_ready(self, node: Node) -> None:
        self.poll(partial(node.run, self.new, "status", "--ready", "--timeout", "5s", error=Retry))

    def check_alarms(self) -> None:
        for node in self.nodes:
            alarms = node.get("/v1/status").get("alarms", [])
            if any(alarm["name"] not in IGNORED_ALARMS for alarm in alarms):
                raise Retry(f"{node} has alarms: {alarms}")

    def check_digests(self) -> None:
        statuses = [node.get("/v1/status?digest=true") for node in self.nodes]
        states = [(status["applied"], status["digest"], status["tables_digest"]) for status in statuses]
        if len(set(states)) > 1:
            raise Retry(f"the replicas differ (applied index, digest, digest of tables): {states}")

    def elect(self, leader: Node) -> None:
        for node in running(self.nodes):
            if node is not leader and node.get("/v1/status")["leader"] == node.id:
                node.request("POST", "/v1/cluster/transfer", {"to": leader.id})
        if any(node.get("/v1/status")["leader"] != leader.id for node in running(self.nodes)):
            raise Retry(f"{leader} does not become the leader")

    def phase(self, leader: Node) -> None:
        """Waits until every service has acknowledged a write through every node, within one term of `leader`."""
        self.poll(partial(self.elect, leader))
        before, since = leader.get("/v1/status"), time.monotonic()
        for writer in self.writers:
            self.poll(partial(writer.check_progress, since))
            if writer.name in IN_MEMORY:
                self.verify(writer, since)
        after = leader.get("/v1/status")
        if (after["leader"], after["term"]) != (leader.id, before["term"]):
            raise Retry(f"{leader} does not stay the leader")
        upgraded = [node.id for node in self.nodes if node.upgraded]
        groups = [group["leader"] in upgraded for group in after["groups"]]
        print(
            f"{time.monotonic() - self.started:4.0f} s  {len(upgraded)} upgraded, {len(running(self.nodes))} running,"
            f" {leader} leads;"
            f" new nodes lead {sum(groups)} of {len(groups)} service groups",
            flush=True,
        )

    def restart(self, node: Node, *, upgrade: bool) -> None:
        engine = self.new if upgrade else self.old
        node.run(engine, "serve", "--config", str(node.config), "--check")
        self.wait_ready(node)
        self.poll(self.check_alarms)
        node.stop()
        node.upgraded = upgrade
        node.start(engine)
        self.wait_ready(node)

    def verify(self, writer: Writer, since: float) -> None:
        for write in [write for write in writer.writes if write.started > since]:
            for node in [write.node] if writer.name in NODE_LOCAL else running(self.nodes):
                for read in write.check:
                    self.poll(partial(read.verify, node))
            write.verified = True

    def read_back(self) -> None:
        errors = []
        for writer in self.writers:
            try:
                if writer.name not in IN_MEMORY:
                    self.verify(writer, self.started)
            except Failure as error:
                self.check_failures()
                errors.append(writer.name)
                print(f"{writer.name}: {error}", flush=True)
        if errors:
            raise Failure(f"acknowledged writes are missing or wrong: {', '.join(errors)}")

    def run(self) -> None:
        first, second, third = self.nodes
        for node in self.nodes:
            node.configure(self.nodes)
            node.start(self.old)
        for node in self.nodes:
            self.poll(partial(node.get, "/readyz"))
        for request in SETUP:
            self.poll(partial(first.request, *request))
        for writer in self.writers:
            writer.start()
        self.poll(partial(self.phase, first))
        first.run(self.new, "backup", "before-upgrade.backup")
        first.run(self.new, "restore", "before-upgrade.backup", "--check")

        self.restart(first, upgrade=True)
        self.poll(partial(self.phase, second))
        self.poll(partial(self.phase, first))
        # Every write now needs both an old and a new member.
        third.stop()
        self.poll(partial(self.phase, first))
        third.start(self.old)
        self.wait_ready(third)
        self.restart(second, upgrade=True)
        self.poll(partial(self.phase, third))
        # No request moves the leadership of the services' own Raft groups, but a node that stops hands it over.
        self.restart(third, upgrade=False)
        self.poll(partial(self.phase, second))
        self.restart(third, upgrade=True)
        self.poll(partial(self.phase, third))
        third.run(self.new, "cluster", "status")

        self.stop.set()
        for writer in self.writers:
            writer.join()
        self.read_back()
        self.poll(self.check_digests)
        self.poll(self.check_alarms)
        self.check_failures()

    def close(self) -> None:
        signal.alarm(0)
        self.stop.set()
        for node in self.nodes:
            node.kill()

    def report(self, error: Exception | None) -> None:
        row = "{:<12}{:>9}{:>9}{:>16}{:>11}".format
        print(row("service", "via old", "via new", "unacknowledged", "read back"))
        for writer in self.writers:
            new, verified = sum(w.upgraded for w in writer.writes), sum(w.verified for w in writer.writes)
            note = "  (in memory: only between restarts)" if writer.name in IN_MEMORY else ""
            print(row(writer.name, len(writer.writes) - new, new, len(writer.unacknowledged), verified) + note)
        for node in self.nodes:
            if error and node.log.exists():
                print(f"end of the log of {node}:", *node.log.read_text(errors="replace").splitlines()[-8:], sep="\n  ")
        print(f"upgrade: FAILED: {error}" if error else f"upgrade: PASSED in {time.monotonic() - self.started:.0f} s")


class Aborted(Exception):
    """A signal or the overall timeout ended the run."""


def abort(number: int, _frame: object) -> None:
    raise Aborted(f"timeout after {RUN_TIMEOUT} s" if number == signal.SIGALRM else signal.Signals(number).name)


def main() -> int:
    parser = argparse.ArgumentParser(description="Tests a rolling upgrade under writes to every service.")
    parser.add_argument("old", type=Path, metavar="OLD_ENGINE")
    parser.add_argument("new", type=Path, metavar="NEW_ENGINE")
    arguments = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="holdfast-upgrade-")))
        site = stack.enter_context(ThreadingHTTPServer((HOST, 0), Site))
        threading.Thread(target=site.serve_forever, daemon=True).start()
        stack.callback(site.shutdown)
        url = f"http://{HOST}:{site.server_port}"
        upgrade = Upgrade(arguments.old.absolute(), arguments.new.absolute(), directory, url)
        stack.callback(upgrade.close)
        for number in (signal.SIGALRM, signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
            signal.signal(number, abort)
        signal.alarm(RUN_TIMEOUT)
        try:
            upgrade.run()
        except (Aborted, Failure, OSError, subprocess.TimeoutExpired) as error:
            upgrade.report(error)
            return 1
        upgrade.report(None)
        return 0


if __name__ == "__main__":
    sys.exit(main())
