//! `cargo xtask bench`: performance measurements, compared with a baseline where one exists.

mod links;
mod record;

use crate::worker::Worker;
use crate::{Output, Verdict, XtaskError, cargo, clients, tools};
use holdfast_record::worker::BenchRow;
use holdfast_reports::table::{Align, Table, short, wrapped};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The name and description of each benchmark.
pub const BENCHES: [(&str, &str); 33] = [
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
        "the key-value store with 10 GB of data and 1 GB of memory per member; needs 45 GB of disk, and root to set the limit",
    ),
    ("groups", "the cost of 100 idle Raft groups on three nodes"),
    (
        "ledger",
        "the ledger: transfers in the state machine alone, and durable on one and three nodes, vs. the raw disk",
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
        "the column store: TPC-H, ClickBench and TPC-DS, vs. DuckDB",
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
];

/// Run a benchmark against its baselines, or list the benchmarks if no name is given
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The benchmark to run
    pub name: Option<String>,
    /// Print one JSON document instead of a table
    #[arg(long)]
    pub json: bool,
    /// Also replace the benchmark's rows in reports/README.md
    #[arg(long, requires = "name")]
    pub record: bool,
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
    let recorded = arguments.record.then(|| record::Rows::find(root, name));
    let recorded = recorded.transpose()?;
    if name == "links" {
        let rows = links::run(root, output)?;
        recorded.map_or(Ok(()), |recorded| recorded.replace(&rows))?;
        return Ok(Verdict::Passed);
    }
    let programs = programs(root, name, output)?;
    let libtorrent = match name.as_str() {
        "kademlia" => clients::ensure(root, &clients::LIBTORRENT, output)?,
        _ => None,
    };
    let libtorrent = libtorrent.map(|home| home.to_string_lossy().into_owned());
    let openfeature = match name.as_str() {
        "flags" => declared_client(root, "openfeature-node", output)?,
        _ => None,
    };
    let openfeature = openfeature.map(|home| home.to_string_lossy().into_owned());
    let etcd = match name.as_str() {
        "etcd" => declared_client(root, "etcd", output)?,
        _ => None,
    };
    let etcd = etcd.map(|home| home.to_string_lossy().into_owned());
    let script = root.join(format!("scenarios/benches/{}.py", name.replace('-', "_")));
    let comparison = root.join("engine/services/search/conformance/bench.py");
    let mut arguments = match name.as_str() {
        "columns" | "crawl" | "invoices" | "payouts" | "experiments" | "models" | "together"
        | "isolation" | "cost" | "embeddings" | "site-search" => {
            vec![
                "-B",
                script.to_str().expect("the workspace's path is UTF-8"),
            ]
        }
        "opensearch" => vec![
            "-B",
            comparison.to_str().expect("the workspace's path is UTF-8"),
        ],
        "gnutella" => vec!["bench"],
        "etcd" => vec!["--json"],
        "large" => vec!["large", "--json"],
        _ => vec![name.as_str(), "--json"],
    };
    if let Some(home) = &libtorrent {
        arguments.extend(["--libtorrent", home]);
    }
    if let Some(home) = &openfeature {
        arguments.extend(["--openfeature", home]);
    }
    if let Some(home) = &etcd {
        arguments.extend(["--etcd", home]);
    }
    output.note(&format!(
        "measuring {name}; keep the machine otherwise idle"
    ));
    let spinner = output.spinner(&format!("measuring {name}"));
    let mut rows: Vec<BenchRow> = Vec::new();
    for program in programs {
        rows.extend(program.query::<Vec<BenchRow>>(&arguments)?);
    }
    spinner.finish_and_clear();
    match output {
        Output::Json => println!("{}", crate::json(&rows)),
        Output::Text => print!("{}", table(&rows)),
    }
    if let Some(recorded) = recorded {
        recorded.replace(&rows)?;
    }
    Ok(Verdict::Passed)
}

/// Installs a client that a service declares, and returns its location.
fn declared_client(root: &Path, name: &str, output: Output) -> Result<Option<PathBuf>, XtaskError> {
    let declared = clients::declared(root)?;
    let client = declared.iter().find(|client| client.program == name);
    clients::ensure(root, client.expect("a service declares it"), output)
}

/// Builds the programs of a benchmark. All are release builds, so that our code and the baselines are optimised alike.
fn programs(root: &Path, name: &str, output: Output) -> Result<Vec<Worker>, XtaskError> {
    if name == "echo" {
        let options = ["--features", "rivals", "--release"];
        let echo = cargo::build_alone(root, "holdfast-echo-bench", "echo", &options, output)?;
        return Ok(vec![Worker::new(echo)]);
    }
    if name == "gnutella" {
        let overlay = cargo::build_release(
            root,
            "holdfast-gnutella-scenario",
            "gnutella-overlay",
            output,
        )?;
        return Ok(vec![Worker::new(overlay)]);
    }
    if name == "etcd" || name == "large" {
        let load = cargo::build_release(root, "holdfast-etcd-bench", "etcd-bench", output)?;
        let engine = cargo::build_release(root, "holdfast-node", "engine", output)?;
        return Ok(vec![Worker::new(load).with_engine(engine)]);
    }
    let python = match name {
        "columns" => Some((declared_client(root, "sql", output)?, "DuckDB")),
        "crawl" => Some((clients::ensure(root, &clients::SCRAPY, output)?, "Scrapy")),
        "experiments" => Some((clients::ensure(root, &clients::POLARS, output)?, "polars")),
        "invoices" => Some((declared_client(root, "saxonche", output)?, "Saxon")),
        "models" => Some((
            declared_client(root, "onnxruntime", output)?,
            "ONNX Runtime",
        )),
        "embeddings" => Some((declared_client(root, "openai", output)?, "ONNX Runtime")),
        "site-search" => Some((
            clients::ensure(root, &clients::PAGEFIND, output)?,
            "Pagefind",
        )),
        "payouts" => Some((declared_client(root, "wsgidav", output)?, "lxml")),
        _ => None,
    };
    if let Some((home, baseline)) = python {
        let home = home.ok_or_else(|| {
            XtaskError::Usage(format!("this benchmark requires Python to run {baseline}"))
        })?;
        let engine = cargo::build_release(root, "holdfast-node", "engine", output)?;
        return Ok(vec![
            Worker::new(home.join("bin/python3")).with_engine(engine),
        ]);
    }
    if ["together", "isolation", "cost"].contains(&name) {
        let engine = cargo::build_release(root, "holdfast-node", "engine", output)?;
        return Ok(vec![Worker::new("python3".into()).with_engine(engine)]);
    }
    if name == "opensearch" {
        let python = clients::require(root, &clients::FAISS, output)?.join("bin/python3");
        let opensearch = clients::require(root, &clients::OPENSEARCH, output)?;
        let engine = cargo::build_release(root, "holdfast-node", "engine", output)?;
        return Ok(vec![
            Worker::new(python)
                .with_engine(engine)
                .with_variable(clients::OPENSEARCH.variable, opensearch),
        ]);
    }
    if name == "search" {
        tools::provide(&[tools::WORDNET], output)?;
        let wordnet = cargo::build_release(root, "holdfast-search-bench", "wordnet", output)?;
        let engine = cargo::build_release(root, "holdfast-node", "engine", output)?;
        return Ok(vec![Worker::new(wordnet).with_engine(engine)]);
    }
    let binaries: &[&str] = match name {
        "kademlia" => &["dht"],
        // These benchmarks start a node.
        "documents" | "job" | "flags" | "operations" => &["benches", "engine"],
        _ => &["benches"],
    };
    let mut programs = Vec::new();
    if name == "documents" {
        let (package, options) = (
            "holdfast-documents-bench",
            ["--features", "rivals", "--release"],
        );
        let traces = cargo::build_alone(root, package, "traces", &options, output)?;
        programs.push(Worker::new(traces));
    }
    let mut built = build(root, binaries, output)?;
    let program = built.remove(binaries[0]).expect("the build checks");
    let mut worker = Worker::new(program);
    if name == "documents" {
        let server = &clients::Y_WEBSOCKET_SERVER;
        let home = clients::ensure(root, server, output)?;
        let home = home.ok_or_else(|| {
            XtaskError::Usage("this benchmark requires Node.js to run y-websocket".to_owned())
        })?;
        worker = worker.with_variable(server.variable, home);
    }
    programs.push(worker);
    Ok(programs)
}

/// Builds binaries of `holdfast-benches`, and the engine if requested, into one directory.
fn build(
    root: &Path,
    binaries: &[&str],
    output: Output,
) -> Result<BTreeMap<String, PathBuf>, XtaskError> {
    let mut command = cargo::command(root);
    command.args([
        "build",
        "--release",
        "--package=holdfast-benches",
        "--package=holdfast-node",
    ]);
    command.args(binaries.iter().flat_map(|name| ["--bin", name]));
    cargo::built(&mut command, binaries, output)
}

fn list() -> String {
    let lines = BENCHES.map(|(name, what)| format!("  {name:<9} {what}\n"));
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
            row.rival.clone().unwrap_or_else(none),
            row.rival_value.map_or_else(none, short),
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
    fn a_row_without_a_baseline_has_dashes() {
        let row: BenchRow =
            serde_json::from_str(r#"{"name": "appends", "value": 1234567.0, "unit": "entries/s"}"#)
                .unwrap();
        let other = BenchRow {
            rival: Some("SQLite".into()),
            rival_value: Some(1000.0),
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
