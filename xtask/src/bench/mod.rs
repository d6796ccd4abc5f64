//! `cargo xtask bench`: performance measurements, compared with a baseline where one exists.

mod links;
mod programs;
mod record;

use crate::{Output, Verdict, XtaskError};
use holdfast_record::worker::BenchRow;
use holdfast_reports::table::{Align, Table, short, wrapped};
use programs::Builder;
use std::path::Path;

/// The name and description of each benchmark.
pub const BENCHES: [(&str, &str); 36] = [
    (
        "together",
        "all services on one cluster: idle memory and CPU; each service under mixed load and alone",
    ),
    (
        "isolation",
        "each service flooded with its largest requests on a node with 1 GiB: peak memory, and kv reads vs. the idle node",
    ),
    (
        "cost",
        "CPU time, system calls, allocations and instructions of one request, vs. a bare server that only syncs and replies; \
         a small write of each service, vs. a put",
    ),
    (
        "sim",
        "the simulator: messages and simulated time per CPU second in each lane",
    ),
    (
        "lanes",
        "the simulator, vs. another build of `seeds` on that build's fault plans",
    ),
    (
        "echo",
        "the simulated network: round trips per CPU second, vs. plain madsim and turmoil",
    ),
    (
        "log",
        "the log: records appended and fsynced, vs. SQLite on the same disk",
    ),
    (
        "checksums",
        "SQLite with page checksums: updates and reads, vs. no checksums and plain SQLite",
    ),
    (
        "raft",
        "the Raft core: entries committed by a group in one process",
    ),
    (
        "etcd",
        "the key-value store vs. etcd 3.5.1, three members each: puts, reads, 10,000 watchers, a 2 GB compaction",
    ),
    (
        "large",
        "the key-value store with 10 GB of data and 1 GB of memory per member; needs 50 GB of disk, and root to set the limit",
    ),
    ("groups", "the cost of 100 idle Raft groups on three nodes"),
    (
        "ledger",
        "the ledger: transfers in the state machine alone, and durable on one and three nodes, vs. the raw disk; \
         vs. TigerBeetle if HOLDFAST_TIGERBEETLE_BINARY is the path of its binary",
    ),
    (
        "snapshots",
        "5 GB of tables: taking a snapshot and adding a member, vs. copying the file",
    ),
    (
        "operations",
        "memory and disk after a day of rewriting one key; backup and restore of 1 GB of keys, vs. copying the file",
    ),
    (
        "http",
        "the HTTP client and a node's HTTP and gRPC servers: requests per CPU second, vs. plain hyper",
    ),
    (
        "page",
        "link extraction: megabytes per CPU second, vs. html5ever's tokenizer",
    ),
    (
        "job",
        "a job of 100,000 links: node memory, and latency of a page of results",
    ),
    (
        "kademlia",
        "the DHT: lookups on loopback vs. libtorrent, and among up to 100,000 simulated nodes, some of them dead",
    ),
    (
        "gnutella",
        "Gnutella: searches among 10,000 nodes vs. flooding; CPU time and memory per simulated hour",
    ),
    ("clocks", "vector clock comparison, vs. rust-crdt"),
    (
        "documents",
        "documents: edits vs. yrs, loro and diamond-types; editors of a node vs. y-websocket; a large document",
    ),
    (
        "flags",
        "feature flags: evaluations vs. flagd's Node.js evaluator, over HTTP vs. a plain read, and 10,000 listeners",
    ),
    (
        "search",
        "full-text search: indexing and querying WordNet vs. plain tantivy; memory for a million documents",
    ),
    (
        "opensearch",
        "search over HTTP vs. OpenSearch on a million documents; 200,000 vectors vs. faiss",
    ),
    (
        "columns",
        "the column store: everyday queries, TPC-H, ClickBench and TPC-DS, vs. DuckDB",
    ),
    (
        "crawl",
        "the crawler vs. Scrapy on 20,000 pages; ten million URLs in sitemaps and in the frontier",
    ),
    (
        "invoices",
        "invoices: our validator vs. the official rules in Saxon; 1,000 PDFs; listing a million invoices",
    ),
    (
        "payouts",
        "payouts: 100,000 from list to bank files, and their reconciliation, vs. lxml validating the same files; \
         memory as history grows",
    ),
    (
        "experiments",
        "experiments: ten million exposures and fifty million events vs. the same joins in polars; false positives of each test",
    ),
    (
        "models",
        "model serving: trees and networks vs. ONNX Runtime; server CPU time per request; batching vs. full batches",
    ),
    (
        "convolutions",
        "CPU time of a request to ResNet-18 and MobileNetV3, vs. ONNX Runtime",
    ),
    (
        "embeddings",
        "CPU time of MiniLM at /v1/embeddings, vs. ONNX Runtime; downloads the model",
    ),
    (
        "site-search",
        "the quality of a crawled index on Debian's Python and PostgreSQL manuals, vs. Pagefind; needs apt and Node.js",
    ),
    (
        "links",
        "the link checker, vs. lychee and linkchecker on one faulty site",
    ),
    (
        "dense-links",
        "the link checker on 4,000 pages with 300 links each, vs. lychee",
    ),
];

/// The variable with the path of the ledger's baseline.
const TIGERBEETLE: &str = "HOLDFAST_TIGERBEETLE_BINARY";

/// The options that may follow `--`, for the benchmarks that have any.
const OPTIONS: [(&str, &str); 8] = [
    ("together", "[REQUESTS_PER_SECOND]"),
    ("isolation", "[SECONDS [LOAD]...]"),
    ("lanes", "BASELINE_SEEDS"),
    (
        "etcd",
        "[puts|reads|watchers|compaction]... [--rounds N] [--seconds N] [--history-megabytes N]",
    ),
    ("large", "[--store-megabytes N]"),
    ("invoices", "[INVOICES]"),
    ("payouts", "[PAYOUTS]"),
    ("experiments", "[EXPOSURES]"),
];

/// Run a benchmark against its baselines, or list the benchmarks if no name is given
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The benchmark to run
    pub name: Option<String>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    pub json: bool,
    /// Also replace the benchmark's results in its page of reports/
    #[arg(long, requires = "name")]
    pub record: bool,
    /// The benchmark's own options, as shown in the list
    #[arg(last = true, requires = "name")]
    pub options: Vec<String>,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let Some(name) = &arguments.name else {
        match output {
            Output::Json => println!("{}", crate::json(&BENCHES.map(|(name, _)| name).to_vec())),
            Output::Text => print!("{}", list()),
        }
        return Ok(Verdict::Passed);
    };
    if !BENCHES.iter().any(|(known, _)| known == name) {
        let problem = format!(
            "benchmark `{name}` not found; available benchmarks:\n{}",
            list()
        );
        return Err(XtaskError::Usage(problem.trim_end().to_string()));
    }
    let options = &arguments.options;
    check_options(name, options)?;
    let destination = if arguments.record {
        check_complete(name, options)?;
        let block = record::Block::find(root, name)?;
        Some((block, record::caption(root, name, options)?))
    } else {
        None
    };

    let rows = match name.as_str() {
        "links" => links::run(root, output)?,
        _ => measure(root, name, options, output)?,
    };
    if let Some((block, caption)) = destination {
        block.replace(&caption, &rows)?;
    }
    Ok(Verdict::Passed)
}

fn usage(name: &str) -> Option<&'static str> {
    let entry = OPTIONS.iter().find(|(known, _)| *known == name);
    entry.map(|(_, usage)| *usage)
}

/// Rejects missing and surplus options before the long build. The benchmark checks their values.
fn check_options(name: &str, options: &[String]) -> Result<(), XtaskError> {
    let problem = match (usage(name), options.len()) {
        (None, 1..) => "has no options".to_owned(),
        (Some(usage), 0) if !usage.starts_with('[') => format!("needs `-- {usage}`"),
        (Some(usage), 2..) if !usage.contains(' ') => format!("takes only `-- {usage}`"),
        _ => return Ok(()),
    };
    Err(XtaskError::Usage(format!("benchmark `{name}` {problem}")))
}

/// Rejects a run of a part of a benchmark, or of another size: it must not replace the recorded one.
fn check_complete(name: &str, options: &[String]) -> Result<(), XtaskError> {
    let is_optional = usage(name).is_some_and(|usage| usage.starts_with('['));
    if is_optional && !options.is_empty() {
        return Err(XtaskError::Usage(format!(
            "--record needs a complete run of `{name}`: omit the options after `--`"
        )));
    }
    if name == "ledger" && std::env::var_os(TIGERBEETLE).is_none_or(|path| path.is_empty()) {
        return Err(XtaskError::Usage(format!(
            "--record needs a complete run of `{name}`: set {TIGERBEETLE}"
        )));
    }
    Ok(())
}

/// Runs a benchmark's programs and prints their results.
fn measure(
    root: &Path,
    name: &str,
    options: &[String],
    output: Output,
) -> Result<Vec<BenchRow>, XtaskError> {
    let programs = Builder { root, output }.programs(name)?;
    output.note(&format!(
        "measuring {name}; keep the machine otherwise idle"
    ));
    let mut rows: Vec<BenchRow> = Vec::new();
    for program in programs {
        let arguments = Vec::from_iter(program.arguments.iter().chain(options).map(String::as_str));
        // Standard error has the progress, and any baseline that was skipped.
        rows.append(&mut program.worker.query_with_progress(&arguments)?);
    }
    match output {
        Output::Json => println!("{}", crate::json(&rows)),
        Output::Text => print!("{}", table(&rows)),
    }
    Ok(rows)
}

fn list() -> String {
    let lines = BENCHES.map(|(name, description)| {
        let options = usage(name).map(|usage| format!("{:14}-- {usage}\n", ""));
        format!(
            "  {name:<11} {description}\n{}",
            options.unwrap_or_default()
        )
    });
    lines.concat()
}

/// Formats the measurements as a table, followed by their notes.
pub fn table(rows: &[BenchRow]) -> String {
    use Align::{Left, Right};
    let mut table = Table::new(&[
        ("measured", Left),
        ("value", Right),
        ("unit", Left),
        ("baseline", Left),
        ("baseline value", Right),
        ("ratio", Right),
    ]);
    let none = || "-".to_string();
    for row in rows {
        table.row(vec![
            row.name.clone(),
            short(row.value),
            row.unit.clone(),
            row.baseline.clone().unwrap_or_else(none),
            row.baseline_value.map_or_else(none, short),
            row.ratio.map_or_else(none, |ratio| format!("{ratio:.2}×")),
        ]);
    }
    let mut text = table.to_string();
    for row in rows.iter().filter(|row| !row.note.is_empty()) {
        let words: Vec<String> = row.note.split(", ").map(String::from).collect();
        text += &wrapped(
            &format!("{}:", row.name),
            &words,
            holdfast_reports::summary::WIDTH,
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_surplus_options_are_rejected() {
        let accepts =
            |name| [0, 1, 2].map(|count| check_options(name, &vec!["1".to_owned(); count]).is_ok());
        assert_eq!(accepts("log"), [true, false, false]);
        assert_eq!(accepts("lanes"), [false, true, false]);
        assert_eq!(accepts("payouts"), [true, true, false]);
        assert_eq!(accepts("isolation"), [true, true, true]);
    }

    #[test]
    fn only_complete_runs_are_recorded() {
        assert!(check_complete("etcd", &[]).is_ok());
        assert!(check_complete("etcd", &["puts".into()]).is_err());
        assert!(check_complete("lanes", &["old/seeds".into()]).is_ok());
    }

    #[test]
    fn a_row_without_a_baseline_has_dashes() {
        let row: BenchRow =
            serde_json::from_str(r#"{"name": "appends", "value": 1234567.0, "unit": "entries/s"}"#)
                .unwrap();
        let other = BenchRow {
            baseline: Some("SQLite".into()),
            baseline_value: Some(1000.0),
            ratio: Some(2.5),
            note: "synced each time".into(),
            ..row.clone()
        };
        let text = table(&[row, other]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(
            lines[2].starts_with("appends   1.23 M  entries/s  -"),
            "{text}"
        );
        assert!(
            lines[3].ends_with("SQLite            1.00 k  2.50×"),
            "{text}"
        );
        assert_eq!(lines[4], "appends:  synced each time");
    }
}
