"""The node that a test has started: its three ports and its program are the arguments."""

import subprocess
import sys
from contextlib import contextmanager

import psycopg

PORT, POSTGRES, CLICKHOUSE = map(int, sys.argv[1:4])


def connect(**options):
    return psycopg.connect(host="127.0.0.1", port=POSTGRES, user="ada", dbname="shop", **options)


def engine(*arguments):
    done = subprocess.run([sys.argv[4], "--endpoint", f"127.0.0.1:{PORT}", *map(str, arguments)], capture_output=True, text=True)
    assert done.returncode == 0, (arguments, done.stderr)
    return done.stdout


def same(found, expected):
    assert found == expected, f"{found!r} instead of {expected!r}"


@contextmanager
def refused(kind, words):
    try:
        yield
    except kind as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"no refusal with {words!r}")
