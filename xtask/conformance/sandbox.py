"""A temporary directory, and the processes that a suite runs in it on loopback."""

import http.client
import json
import os
import pwd
import signal
import ssl
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

from cluster import ENVIRONMENT, HOST, REQUEST_TIMEOUT, Failure, Json, Retry, free_addresses

T = TypeVar("T")
Command = Sequence[object]
Variables = Mapping[str, str]

ROOT = Path(__file__).resolve().parents[2]
COMMAND_TIMEOUT = 1800
LOG_LINES = 8
# The caller's credentials and clusters must stay out of reach.
FOREIGN_PREFIXES = ("AWS_", "ETCD", "HELM_", "KUBE", "PATRONI_", "PG", "SPARK_", "ELASTIC_")


def until(what: str, attempt: Callable[[], T | None], seconds: float = 90) -> T:
    """Repeats `attempt` while it returns a false value or raises `Retry`."""
    deadline, reason = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if result := attempt():
                return result
        except Retry as error:
            reason = f": {error}"
        time.sleep(0.2)
    raise Failure(f"timed out waiting for {what}{reason}")


def check_equal(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"{what}: expected {expected!r:.600}, got {actual!r:.600}")


def passed(what: str) -> None:
    print(f"passed: {what}", flush=True)


def request(
    address: str,
    method: str,
    path: str,
    body: Json = None,
    *,
    headers: Variables | None = None,
    tls: ssl.SSLContext | None = None,
) -> tuple[int, Json]:
    """Sends bytes as they are and anything else as JSON. Returns the status, and the response as JSON or text."""
    connection = http.client.HTTPConnection(address, timeout=REQUEST_TIMEOUT)
    if tls:
        connection = http.client.HTTPSConnection(address, timeout=REQUEST_TIMEOUT, context=tls)
    headers = dict(headers or {})
    if not isinstance(body, bytes | None):
        body, headers["Content-Type"] = json.dumps(body).encode(), "application/json"
    try:
        connection.request(method, path, body, headers)
        response = connection.getresponse()
        text = response.read().decode(errors="replace")
    except (OSError, http.client.HTTPException) as error:
        raise Retry(f"{method} {address}{path}: {error!r}") from error
    finally:
        connection.close()
    is_json = text and "json" in response.getheader("Content-Type", "")
    return response.status, json.loads(text) if is_json else text


class Process:
    """A server that can be killed and started again."""

    def __init__(self, log: Path, command: Command, environment: Variables, user: int | None) -> None:
        self.log, self.command, self.environment, self.user = log, command, environment, user
        self.start()

    def start(self) -> None:
        with self.log.open("ab") as log:
            self.child = subprocess.Popen(
                [str(word) for word in self.command],
                cwd=self.log.parent,
                env=self.environment,
                user=self.user,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    @property
    def is_running(self) -> bool:
        return self.child.poll() is None

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit code."""
        self.child.terminate()
        return self.child.wait(60)

    def kill(self) -> None:
        if self.is_running:
            with suppress(ProcessLookupError):
                os.killpg(self.child.pid, signal.SIGKILL)
        self.child.wait()

    def megabytes(self, field: str) -> float:
        """Returns a memory figure of /proc/PID/status, such as `VmHWM`."""
        lines = Path(f"/proc/{self.child.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field)) * 1024 / 1e6


class Sandbox:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.processes: list[Process] = []
        self.addresses = free_addresses()
        self.environment = {name: value for name, value in ENVIRONMENT.items() if not name.startswith(FOREIGN_PREFIXES)}
        self.environment |= {"HOME": str(directory), "AWS_EC2_METADATA_DISABLED": "true"}

    def address(self) -> str:
        return next(self.addresses)

    def port(self) -> int:
        return int(self.address().removeprefix(f"{HOST}:"))

    def write(self, name: str, content: str | bytes) -> Path:
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        return path

    def start(
        self, name: str, command: Command, variables: Variables | None = None, user: int | None = None
    ) -> Process:
        log = self.directory / f"{name}.log"
        self.processes.append(Process(log, command, self.environment | dict(variables or {}), user))
        return self.processes[-1]

    def run(self, *command: object, variables: Variables | None = None, error: type[Exception] = Failure) -> str:
        """Returns the output of a command. If it fails, raises `error` with its messages."""
        words = [str(word) for word in command]
        result = subprocess.run(
            words,
            cwd=self.directory,
            env=self.environment | dict(variables or {}),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_TIMEOUT,
        )
        if result.returncode:
            output = (result.stdout + result.stderr).strip()[-3000:]
            raise error(f"`{' '.join(words):.300}` exited with code {result.returncode}: {output}")
        return result.stdout

    def rejects(self, reason: str, *command: object, variables: Variables | None = None) -> None:
        """Checks that a command fails, with `reason` in its messages."""
        try:
            self.run(*command, variables=variables)
        except Failure as error:
            if reason in str(error).partition("exited with code")[2]:
                return
            raise
        raise Failure(f"{command} succeeded, but should have failed with `{reason}`")

    def certificate(self, name: str, issuer: str | None = None) -> tuple[Path, Path]:
        """Creates a CA, or a certificate for loopback that the CA `issuer` signs. Returns it and its key."""
        certificate, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
        options, extensions = [], ["keyUsage=keyCertSign"]
        if issuer:
            options = ["-CA", f"{issuer}.crt", "-CAkey", f"{issuer}.key"]
            names = ",".join(f"IP:127.0.0.{number}" for number in range(1, 10))
            extensions = ["basicConstraints=CA:FALSE", f"subjectAltName={names}"]
            extensions.append("extendedKeyUsage=serverAuth,clientAuth")
        options += [word for extension in extensions for word in ("-addext", extension)]
        options += ["-subj", f"/CN={name}", "-out", certificate.name, "-keyout", key.name]
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", *options)
        return certificate, key

    def unprivileged(self, name: str) -> tuple[Path, int | None]:
        """Creates a directory for a program that does not run as root. Returns it, and the user to run that as."""
        directory = self.directory / name
        directory.mkdir()
        if os.getuid() != 0:
            return directory, None
        user = pwd.getpwnam("nobody").pw_uid
        self.directory.chmod(0o755)
        os.chown(directory, user, -1)
        return directory, user


@contextmanager
def suite() -> Iterator[Sandbox]:
    """Kills all processes at the end. After a failure, prints the ends of their logs and exits with code 1."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(2))
    with tempfile.TemporaryDirectory(prefix="holdfast-conformance-") as directory:
        sandbox = Sandbox(Path(directory))
        try:
            yield sandbox
        except (Failure, Retry) as error:
            for log in sorted({process.log for process in sandbox.processes}):
                lines = log.read_text(errors="replace").splitlines()[-LOG_LINES:]
                print(f"--- {log.name}", *(line[:300] for line in lines), sep="\n", file=sys.stderr)
            sys.exit(f"FAILED: {error}")
        finally:
            for process in reversed(sandbox.processes):
                process.kill()
