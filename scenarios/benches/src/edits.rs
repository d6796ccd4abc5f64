//! Measures the node's CPU time for a small edit of a 25 MB document, relative to the same edit of an empty one.

use crate::{
    engine::Engine,
    measure::{Result, baseline_row, median},
};
use holdfast_crdt::{Any, Document, TypeRef};
use holdfast_record::worker::BenchRow;
use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    time::{Duration, Instant},
};

const SHAPES: u32 = 100_000;
const SHAPE_BYTES: usize = 240;
const ROUNDS: usize = 5;
const EDITS_PER_ROUND: usize = 100;
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The edits to measure: a name, and the body of each request.
const EDITS: [(&str, &str); 3] = [
    (
        "one increment",
        r#"{"changes": [{"count": {"counter": "views"}}]}"#,
    ),
    (
        "one typed character",
        r#"{"changes": [{"write": {"text": "a"}}]}"#,
    ),
    (
        "one deleted character",
        r#"{"changes": [{"delete": {"at": 0, "length": 1}}]}"#,
    ),
];

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = tempfile::tempdir()?;
    let engine = Engine::start(&directory.path().join("data"), &[])?;
    let mut connection = connect(&engine)?;
    let board = board()?;
    post(&mut connection, "document-updates/large", &board)?;

    let note = format!(
        "{:.1} MB; median of {ROUNDS} rounds of {EDITS_PER_ROUND} requests",
        board.len() as f64 / 1e6
    );
    let mut rows = Vec::new();
    for (edit, body) in EDITS {
        let mut costs = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (name, costs) in ["large", "empty"].into_iter().zip(&mut costs) {
                let before = engine.share()?.ran;
                for _ in 0..EDITS_PER_ROUND {
                    post(
                        &mut connection,
                        &format!("documents/{name}"),
                        body.as_bytes(),
                    )?;
                }
                costs.push((engine.share()?.ran - before) / EDITS_PER_ROUND as f64);
            }
        }
        let [large, empty] = costs.map(median);
        rows.push(baseline_row(
            &format!("{edit} in a large document"),
            large,
            "ms CPU",
            ("an empty document", empty),
            &note,
        ));
    }
    Ok(rows)
}

/// Returns the update of a board with many shapes.
fn board() -> Result<Vec<u8>> {
    let mut document = Document::default();
    let mut edit = document.edit(1);
    let shape = Any::Text("x".repeat(SHAPE_BYTES));
    for number in 0..SHAPES {
        edit.set(&TypeRef::from("shapes"), &number.to_string(), &shape)?;
    }
    Ok(edit.finish().ok_or("the edit produced no update")?)
}

/// Connects as soon as the node accepts writes.
fn connect(engine: &Engine) -> Result<BufReader<TcpStream>> {
    let began = Instant::now();
    loop {
        let attempt = || -> Result<_> {
            let stream = TcpStream::connect(engine.address)?;
            stream.set_nodelay(true)?;
            let mut connection = BufReader::new(stream);
            post(&mut connection, "documents/first", EDITS[0].1.as_bytes())?;
            Ok(connection)
        };
        match attempt() {
            Err(_) if began.elapsed() < START_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(50))
            }
            result => return result,
        }
    }
}

/// Sends a request whose response has no body.
fn post(connection: &mut BufReader<TcpStream>, path: &str, body: &[u8]) -> Result<()> {
    let head = format!(
        "POST /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n",
        body.len()
    );
    connection
        .get_mut()
        .write_all(&[head.as_bytes(), body].concat())?;

    let lines = connection
        .by_ref()
        .lines()
        .take_while(|line| line.as_ref().is_ok_and(|line| !line.is_empty()));
    let head = lines.collect::<std::io::Result<Vec<_>>>()?;
    match head.first() {
        Some(status) if status.starts_with("HTTP/1.1 204") => Ok(()),
        status => Err(format!("POST /v1/{path}: {status:?}").into()),
    }
}
