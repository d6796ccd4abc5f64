"""Ten million exposures and fifty million events, analysed from CSV beside the same joins in polars; and the rates of false alarms.

With an argument, there are so many exposures instead, and no false alarms are counted.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import polars as pl

ROOT = Path(__file__).resolve().parents[2]
DAY, START, PIECE = 86_400, 1_772_409_600, 1_000_000
COLUMNS = {"time": pl.Datetime("us", "UTC"), "user": pl.String}


def row(name, value, unit, note=""):
    return {"name": name, "value": value, "unit": unit, "note": note}


def baseline(ours: float, theirs: float) -> dict[str, str | float]:
    return {"rival": f"polars {pl.__version__}", "rival_value": theirs, "ratio": ours / theirs}


def write(folder, count):
    """Writes the files. Units come in no order; one exposure in fifty is a repeat, and a few of these are in the other variant."""
    chance, units = np.random.default_rng(1), count * 49 // 50
    first, variant = chance.integers(0, 10 * DAY, units), chance.integers(0, 2, units)
    text = lambda unit, seconds: {"time": pl.Series((START + seconds) * 1000).cast(pl.Datetime("ms")), "user": "u" + pl.Series(unit * 7919 % 999_999_937).cast(pl.String)}
    save = lambda file, columns: pl.DataFrame(columns).write_csv(file, include_header=file.tell() == 0, datetime_format="%Y-%m-%dT%H:%M:%SZ")
    with open(folder / "exposures.csv", "wb", buffering=0) as file:
        for place in np.array_split(chance.permutation(count), count // PIECE + 1):
            unit, again = place % units, place >= units
            names = pl.Series(["control", "treatment"]).gather(variant[unit] ^ (again & (chance.random(len(unit)) < 0.2)))
            save(file, {**text(unit, first[unit] + again * 3600), "variant": names})
    with open(folder / "events.csv", "wb", buffering=0) as file:
        for _ in range(5 * count // PIECE):
            unit, buys = chance.integers(0, units, PIECE), chance.integers(0, 2, PIECE)
            value = np.where(buys, chance.lognormal(3.2, 0.6, PIECE).round(2), 1.0)
            save(file, {**text(unit, first[unit] + chance.integers(-14 * DAY, 12 * DAY, PIECE)), "event": pl.Series(["visit", "purchase"]).gather(buys), "value": value})


def rival(folder):
    """Prints the sums of each variant from which the plan's five metrics follow."""
    exposures = pl.scan_csv(folder / "exposures.csv", schema={**COLUMNS, "variant": pl.Categorical})
    events = pl.scan_csv(folder / "events.csv", schema={**COLUMNS, "event": pl.Categorical, "value": pl.Float64})
    treated = pl.col("variant") == "treatment"
    units = exposures.group_by("user").agg(at=pl.col("time").min(), low=treated.min(), treated=treated.max()).filter(pl.col("low") == pl.col("treated"))
    since, buys = (pl.col("time") - pl.col("at")).dt.total_seconds(), pl.col("event") == "purchase"
    during, before = (since >= 0) & (since < 7 * DAY), (since < 0) & (since >= -14 * DAY)
    parts = {"revenue": pl.col("value") * (buys & during), "before": pl.col("value") * (buys & before), "purchases": buys & during, "visits": ~buys & during}
    sums = events.join(units, on="user").select("user", **parts).group_by("user").agg(pl.col(list(parts)).sum())
    each = units.join(sums, on="user", how="left").with_columns(pl.col(list(parts)).fill_null(0).cast(pl.Float64))
    pairs = [("revenue", "revenue"), ("before", "before"), ("visits", "visits"), ("revenue", "before"), ("revenue", "visits")]
    products = {f"{a}*{b}": (pl.col(a) * pl.col(b)).sum() for a, b in pairs}
    totals = each.group_by("treated").agg(pl.col(list(parts)).mean(), converted=(pl.col("purchases") > 0).mean(), **products)
    print(totals.sort("treated").collect(engine="streaming").write_json())


def measured(*command):
    """Returns the output of a command, its CPU seconds and its peak memory in MB."""
    process = subprocess.Popen(command, stdout=subprocess.PIPE)
    output, (_, status, used) = process.stdout.read(), os.wait4(process.pid, 0)
    assert status == 0, command
    return json.loads(output), used.ru_utime + used.ru_stime, used.ru_maxrss * 1024 / 1e6


def false_alarms():
    command = ["cargo", "run", "--quiet", "--release", "--package", "holdfast-experiment", "--example", "false_alarms"]
    process = subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True)
    for line in process.stdout:
        print(line, end="", file=sys.stderr)
        name, count, rate, promise, _, power = line.rsplit(maxsplit=5)
        yield row(name, 100 * float(rate), "% false positives", f"{int(count):,} experiments, nominal rate {100 * float(promise):.0f} %")
        if power != "-":
            yield row(name, 100 * float(power), "% power")
    if process.wait():
        raise subprocess.CalledProcessError(process.returncode, command)


def main(count):
    with tempfile.TemporaryDirectory() as folder:
        # In a process of its own: a child's peak of memory begins with its parent's.
        subprocess.run([sys.executable, __file__, "write", folder, str(count)], check=True)
        plan = ROOT / "fixtures/experiments/checkout.json"
        report, seconds, memory = measured(os.environ["HOLDFAST_ENGINE"], "experiments", "analyse", folder, "--plan", plan, "--json")
        theirs, their_seconds, their_memory = measured(sys.executable, __file__, "rival", folder)
    assert (report["exposure_rows"], report["event_rows"]) == (count, 5 * count)
    for metric in report["metrics"][:3]:
        assert np.allclose([one["value"] for one in metric["variants"]], [one[metric["name"]] for one in theirs], rtol=1e-9), metric["name"]
    return [
        row("analysis, CPU time", seconds, "s") | baseline(seconds, their_seconds),
        row("analysis, peak RSS", memory, "MB") | baseline(memory, their_memory),
    ]


match sys.argv[1:]:
    case ["write", folder, count]:
        write(Path(folder), int(count))
    case ["rival", folder]:
        rival(Path(folder))
    case [count]:
        print(json.dumps(main(int(count))))
    case _:
        print(json.dumps([*main(10_000_000), *false_alarms()]))
