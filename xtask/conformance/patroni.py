"""Runs two PostgreSQL servers under Patroni, with Holdfast as its etcd.

Usage: patroni.py ENGINE POSTGRES. The `python3` beside POSTGRES must have Patroni.
"""

import json
import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path

from cluster import HOST, Failure, Retry
from sandbox import Sandbox, check_equal, passed, request, suite, until
from services import Etcd

TTL_SECONDS = 20
PASSWORD = "conformance"


class Member:
    def __init__(self, sandbox: Sandbox, etcd: Etcd, programs: Path, name: str) -> None:
        self.sandbox, self.programs, self.name = sandbox, programs, name
        self.directory, user = sandbox.unprivileged(name)
        self.address, self.port = sandbox.address(), sandbox.port()
        account = {"username": "postgres", "password": PASSWORD}
        config = {
            "scope": "shop",
            "name": name,
            "restapi": {"listen": self.address, "connect_address": self.address},
            "etcd3": {"hosts": etcd.addresses, "username": "root", "password": PASSWORD},
            "bootstrap": {"dcs": {"ttl": TTL_SECONDS, "loop_wait": 2, "retry_timeout": 8, "failsafe_mode": True}},
            "watchdog": {"mode": "off"},
            "postgresql": {
                "listen": f"{HOST}:{self.port}",
                "connect_address": f"{HOST}:{self.port}",
                "data_dir": str(self.directory / "data"),
                "bin_dir": str(programs),
                "pgpass": str(self.directory / "pgpass"),
                "authentication": {"superuser": account, "replication": account | {"username": "replicator"}},
                "parameters": {"unix_socket_directories": str(self.directory)},
            },
        }
        file = sandbox.write(f"{name}.yml", json.dumps(config))
        self.process = sandbox.start(name, [programs / "python3", "-m", "patroni", file], user=user)

    def has_role(self, role: str) -> bool:
        return request(self.address, "GET", f"/{role}")[0] == 200

    def sql(self, statement: str) -> str:
        url = f"postgresql://postgres:{PASSWORD}@{HOST}:{self.port}/postgres"
        return self.sandbox.run(self.programs / "psql", "-XAt", url, "-c", statement, error=Retry).strip()

    def kill(self) -> None:
        """Kills Patroni and PostgreSQL, which runs in a session of its own."""
        self.process.kill()
        with suppress(OSError):
            pid_file = self.directory / "data/postmaster.pid"
            os.kill(int(pid_file.read_text().split()[0]), signal.SIGQUIT)


class Pair:
    def __init__(self, primary: Member, replica: Member) -> None:
        self.primary, self.replica, self.rows = primary, replica, 0

    def write_for(self, seconds: float) -> None:
        """Checks that the primary stays writable and the only one, and that the replica follows."""
        deadline = time.monotonic() + seconds
        while True:
            if self.replica.has_role("primary"):
                raise Failure(f"{self.replica.name} was promoted although {self.primary.name} is healthy")
            self.primary.sql("INSERT INTO orders DEFAULT VALUES")
            self.rows += 1
            if time.monotonic() > deadline:
                break
            time.sleep(0.5)
        until("replication", lambda: self.replica.sql("SELECT count(*) FROM orders") == str(self.rows))

    def wait_for_swap(self) -> None:
        self.primary, self.replica = self.replica, self.primary
        until(f"the promotion of {self.primary.name}", lambda: self.primary.has_role("primary"), 4 * TTL_SECONDS)
        until("a writable primary", lambda: self.primary.sql("SELECT pg_is_in_recovery()") == "f")


def test(etcd: Etcd, first: Member, second: Member) -> None:
    until("a primary", lambda: first.has_role("primary") or second.has_role("primary"))
    pair = Pair(first, second) if first.has_role("primary") else Pair(second, first)
    until("a replica", lambda: pair.replica.has_role("replica"))
    pair.primary.sql("CREATE TABLE orders (id serial)")

    for _ in range(3):
        leader = etcd.leader()
        leader.kill()
        pair.write_for(TTL_SECONDS + 2)
        leader.start()
        etcd.wait_until_ready()
    passed("the primary stays writable while three leaders are killed")

    for process in etcd.processes[1:]:
        process.kill()
    pair.write_for(2 * TTL_SECONDS)
    for process in etcd.processes[1:]:
        process.start()
    pair.write_for(TTL_SECONDS)
    passed("it stays writable without a quorum, and keeps its lock afterwards")

    switchover = {"leader": pair.primary.name, "candidate": pair.replica.name}
    check_equal("a switchover", request(pair.primary.address, "POST", "/switchover", switchover)[0], 200)
    pair.wait_for_swap()
    until("the former primary to follow", lambda: pair.replica.has_role("replica"))
    pair.write_for(3)

    pair.primary.kill()
    etcd.leader().kill()
    pair.wait_for_swap()
    check_equal("rows after the failover", pair.primary.sql("SELECT count(*) FROM orders"), str(pair.rows))
    passed("a switchover, and a failover while a leader is killed")


def main(engine: str, postgres: str) -> None:
    with suite() as sandbox:
        etcd = Etcd(sandbox, engine)
        etcd.call("auth/user/add", {"name": "root", "password": PASSWORD})
        etcd.call("auth/role/add", {"name": "root"})
        etcd.call("auth/user/grant", {"user": "root", "role": "root"})
        etcd.call("auth/enable", {})
        members = [Member(sandbox, etcd, Path(postgres).parent, name) for name in ("first", "second")]
        try:
            test(etcd, *members)
        finally:
            for member in members:
                member.kill()


if __name__ == "__main__":
    main(*sys.argv[1:])
