//! Replays recorded editing traces with Holdfast's documents and with other libraries, and prints the measurements as
//! JSON.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "what is measured is real time; nothing here is simulated"
)]

#[cfg(feature = "rivals")]
mod baselines;
mod heap;
mod library;
#[path = "../../src/measure.rs"]
#[allow(dead_code, reason = "other benchmarks use the rest")]
mod measure;
mod trace;

use holdfast_record::worker::BenchRow;
use library::{Ours, Taken, replay};
use measure::{Result, baseline_row, median, plain_row};
use std::process::ExitCode;
use trace::Trace;

/// The system allocator, which the engine also uses.
#[global_allocator]
static ALLOCATOR: heap::Counting<std::alloc::System> = heap::Counting(std::alloc::System);

/// The number of rounds per library, not counting one warm-up round.
const ROUNDS: usize = 5;
/// The description and path of each trace.
const TRACES: [(&str, &str); 2] = [
    ("one author", "crdt/crdt-trace-sveltecomponent.json.gz"),
    (
        "two authors",
        "crdt/crdt-trace-friendsforever-concurrent.json.gz",
    ),
];

/// A library's name and its replay function.
type Player = (&'static str, fn(&Trace) -> Result<Taken>);

/// A column of the comparison.
struct Column {
    name: &'static str,
    unit: &'static str,
    /// The factor from a measured value to this unit.
    scale: f64,
    of: fn(&Taken) -> f64,
    note: &'static str,
}

fn main() -> ExitCode {
    let rows = rows().and_then(|rows| Ok(serde_json::to_string(&rows)?));
    match rows {
        Ok(rows) => {
            println!("{rows}");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("traces: {error}");
            ExitCode::FAILURE
        }
    }
}

fn rows() -> Result<Vec<BenchRow>> {
    #[cfg(feature = "rivals")]
    let baselines = baselines::ALL;
    #[cfg(not(feature = "rivals"))]
    let baselines: [Player; 0] = [];
    let mut rows = Vec::new();
    for (name, path) in TRACES {
        let trace = Trace::read(path)?;
        let mut ours = Vec::new();
        let mut theirs: Vec<Vec<Taken>> = baselines.iter().map(|_| Vec::new()).collect();
        for round in 0..=ROUNDS {
            let our = replay::<Ours>(&trace)?;
            let their = baselines.iter().map(|(_, replay)| replay(&trace));
            let their = their.collect::<Result<Vec<Taken>>>()?;
            if round > 0 {
                ours.push(our);
                for (all, usage) in theirs.iter_mut().zip(their) {
                    all.push(usage);
                }
            }
        }
        for column in columns(&trace) {
            let middle =
                |all: &Vec<Taken>| median(all.iter().map(column.of).collect()) * column.scale;
            let names = baselines.iter().map(|(name, _)| *name);
            let values = names.zip(theirs.iter().map(middle)).collect();
            rows.extend(compare(name, &column, middle(&ours), values));
        }
    }
    Ok(rows)
}

fn columns(trace: &Trace) -> [Column; 6] {
    let per_edit = 1e6 / trace.edits.len() as f64;
    [
        Column {
            name: "local edit",
            unit: "µs",
            scale: per_edit,
            of: |usage| usage.local,
            note: "CPU time; each edit produces one update for the other replicas",
        },
        Column {
            name: "remote edit",
            unit: "µs",
            scale: per_edit,
            of: |usage| usage.remote,
            note: "updates applied one at a time",
        },
        Column {
            name: "opening",
            unit: "ms",
            scale: 1e3,
            of: |usage| usage.load,
            note: "time to load the stored document and read its text",
        },
        Column {
            name: "memory",
            unit: "kB",
            scale: 1e-3,
            of: |usage| usage.read,
            note: "heap size of the document after opening and reading it",
        },
        Column {
            name: "memory after an edit",
            unit: "kB",
            scale: 1e-3,
            of: |usage| usage.edited,
            note: "",
        },
        Column {
            name: "stored",
            unit: "kB",
            scale: 1e-3,
            of: |usage| usage.stored,
            note: "loro and diamond-types store the full history so that any later edit can be merged",
        },
    ]
}

/// Returns the rows for one column: Holdfast compared with each baseline, best baseline first.
fn compare(
    trace: &str,
    column: &Column,
    ours: f64,
    mut baselines: Vec<(&str, f64)>,
) -> Vec<BenchRow> {
    let name = format!("{trace}: {}", column.name);
    if baselines.is_empty() {
        return vec![plain_row(&name, ours, column.unit, column.note)];
    }
    baselines.sort_by(|left, other| left.1.total_cmp(&other.1));
    let rows = baselines
        .iter()
        .enumerate()
        .map(|(index, (baseline, value))| {
            let (baseline, note) = match index {
                0 => (format!("{baseline} (best baseline)"), column.note),
                _ => ((*baseline).to_owned(), ""),
            };
            baseline_row(&name, ours, column.unit, (&baseline, *value), note)
        });
    rows.collect()
}
