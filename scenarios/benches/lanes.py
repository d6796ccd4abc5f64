"""Compares two builds of the simulator on the same fault plans.

The baseline generates the plans, and both binaries replay them in turn. Lanes without plans are skipped, because a seed
means different work in different versions.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

MIN_PLANS = 3
MIN_CPU_NS = 10**9


def query(program: str, *arguments: str, plan: str | None = None) -> Any:
    return json.loads(subprocess.check_output([program, *arguments], input=plan, text=True))


def lanes(program: str) -> set[tuple[str, str]]:
    return {(lane["lane"], scenario["name"]) for scenario in query(program, "list") for lane in scenario["lanes"]}


def plan_of(program: str, command: list[str], seed: int) -> str | None:
    with tempfile.TemporaryDirectory() as directory:
        timeline = Path(directory, "timeline.json")
        query(program, *command, "--seed", str(seed), "--timeline", str(timeline))
        return json.loads(timeline.read_text()).get("plan") if timeline.exists() else None


def replay(program: str, command: list[str], plan: str) -> Any:
    record = query(program, *command, "--replay", "-", plan=plan)
    if record.get("failure"):
        raise SystemExit(
            f"{program} {' '.join(command)}: plan {record['seed']} violates {record['failure']['property']}"
        )
    return record


def summary(lane: str, speeds: dict[str, float]) -> dict[str, str | float]:
    each = ", ".join(f"{scenario} {speed:.2f}" for scenario, speed in speeds.items())
    median = statistics.median(speeds.values())
    return {"name": f"{lane} lane", "value": median, "unit": "times the baseline's speed", "note": f"median of {each}"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("baseline", metavar="BASELINE_SEEDS")
    parser.add_argument("--current", metavar="SEEDS", required=True)
    arguments = parser.parse_args()
    programs = [arguments.baseline, arguments.current]

    speeds: dict[str, dict[str, float]] = {}
    for lane, scenario in sorted(lanes(programs[0]) & lanes(programs[1])):
        command = ["run", scenario, "--lane", lane]
        runs: list[list[Any]] = []
        while len(runs) < MIN_PLANS or sum(baseline["cpu_ns"] for baseline, _ in runs) < MIN_CPU_NS:
            if not (plan := plan_of(programs[0], command, len(runs))):
                break
            runs.append([replay(program, command, plan) for program in programs])
        if not runs:
            continue

        cpu, operations = (
            sum(current[field] for _, current in runs) / max(1, sum(baseline[field] for baseline, _ in runs))
            for field in ("cpu_ns", "operations")
        )
        speeds.setdefault(lane, {})[scenario] = 1 / cpu
        print(f"{lane} {scenario}: {len(runs)} plans, CPU time {cpu:.2f}, operations {operations:.2f}", file=sys.stderr)

    print(json.dumps([summary(lane, values) for lane, values in speeds.items()]))


if __name__ == "__main__":
    main()
