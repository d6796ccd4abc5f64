//! The ClickHouse listener gives ClickHouse's result, or an error.
#![allow(clippy::disallowed_methods)]

use crate::{Node, odd_input::post, rows};
use std::io::Read;

/// ClickHouse's results, as `cargo xtask conformance clickhouse` records them.
const RECORDING: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../fixtures/columns/clickhouse.jsonl.gz"
);

/// Returns the rows of a statement, or its error.
fn run(node: &Node, sql: &str) -> Result<String, String> {
    let (status, body) = post(node.clickhouse, "/", sql.as_bytes());
    let body = String::from_utf8_lossy(&body).into_owned();
    assert_ne!(status, 500, "{sql}: {body}");
    if status == 200 { Ok(body) } else { Err(body) }
}

#[track_caller]
fn run_all(node: &Node, statements: &[&str]) {
    for sql in statements {
        assert_eq!(run(node, sql), Ok(String::new()), "{sql}");
    }
}

#[track_caller]
fn assert_rejected(node: &Node, sql: &str, reason: &str) {
    let result = run(node, sql);
    let has_reason = result.as_ref().is_err_and(|error| error.contains(reason));
    assert!(has_reason, "{sql}: {result:?}");
}

/// Floats may differ in their last digits, which depend on the order of operations.
fn is_same_value(left: &str, other: &str) -> bool {
    let has_fraction = left.contains('.') || other.contains('.');
    let numbers = left.parse::<f64>().ok().zip(other.parse::<f64>().ok());
    let is_close =
        |(left, other): (f64, f64)| (left - other).abs() <= 1e-12 * left.abs().max(other.abs());
    left == other || has_fraction && numbers.is_some_and(is_close)
}

fn is_same(left: &str, other: &str) -> bool {
    let [left, other] =
        [left, other].map(|rows| Vec::from_iter(rows.split(['\t', '\n', '[', ',', ']'])));
    left.len() == other.len()
        && left
            .iter()
            .zip(other)
            .all(|(left, other)| is_same_value(left, other))
}

#[test]
fn recorded_results_are_reproduced() {
    let Some(node) = Node::start("columns-clickhouse-recording", &[]) else {
        return;
    };
    let mut recording = String::new();
    let compressed = std::fs::read(RECORDING).expect("the recording exists");
    flate2::read::GzDecoder::new(&compressed[..])
        .read_to_string(&mut recording)
        .expect("the recording is valid");

    let mut failures = Vec::new();
    for line in recording.lines() {
        let (sql, expected): (String, Option<String>) =
            serde_json::from_str(line).expect("the line is valid");
        match (run(&node, &sql), expected) {
            (Ok(rows), Some(expected)) if is_same(&rows, &expected) => {}
            (Err(_), None) => {}
            (result, expected) => {
                failures.push(format!("{sql}: expected {expected:?}, got {result:?}"))
            }
        }
    }
    assert!(recording.lines().count() > 5000);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn replaced_rows_never_return() {
    let Some(node) = Node::start("columns-clickhouse-replaced", &[]) else {
        return;
    };
    run_all(
        &node,
        &[
            "CREATE TABLE t (id UInt32, status String) ENGINE = ReplacingMergeTree ORDER BY id",
            "INSERT INTO t VALUES (1, 'new'), (2, 'new'), (3, 'new')",
            "INSERT INTO t VALUES (1, 'paid'), (2, 'void')",
            "DELETE FROM t WHERE status = 'void'",
            "INSERT INTO t VALUES (3, 'sent')",
        ],
    );
    for sql in [
        "UPDATE t SET status = 'late' WHERE status = 'new'",
        "ALTER TABLE t ALTER COLUMN status TYPE varchar(9)",
    ] {
        node.engine.out(&["sql", sql]);
        assert_eq!(
            rows(&node.engine, "SELECT * FROM t ORDER BY id"),
            "1,paid\n3,sent"
        );
    }
}

#[test]
fn partition_key_survives_column_rename_and_blocks_invalid_changes() {
    let Some(node) = Node::start("columns-clickhouse-partitions", &[]) else {
        return;
    };
    run_all(
        &node,
        &[
            "CREATE TABLE t (id UInt32, day Date, n Int32) ENGINE = ReplacingMergeTree PARTITION BY toYear(day) ORDER BY id",
            "INSERT INTO t VALUES (1, '2024-01-01', 1), (1, '2025-01-01', 2), (1, '2025-06-01', 3)",
            "ALTER TABLE t RENAME COLUMN day TO since",
            "OPTIMIZE TABLE t",
        ],
    );
    assert_eq!(rows(&node.engine, "SELECT n FROM t ORDER BY n"), "1\n3");

    assert_rejected(&node, "ALTER TABLE t DROP COLUMN since", "partition key");
    assert_rejected(
        &node,
        "ALTER TABLE t UPDATE n = 0 WHERE n = 1",
        "another partition",
    );
    assert_rejected(
        &node,
        "CREATE TABLE u (id UInt32, n Int32) ENGINE = ReplacingMergeTree PARTITION BY unknown(n) ORDER BY id",
        "function unknown",
    );
    assert_rejected(&node, "SELECT * FROM u", "does not exist");
}

#[test]
fn rejections_name_what_is_unsupported() {
    let Some(node) = Node::start("columns-clickhouse-rejections", &[]) else {
        return;
    };
    run_all(
        &node,
        &["CREATE TABLE t (e Enum8('b' = 1, 'a' = 2), s String) ENGINE = MergeTree ORDER BY s"],
    );
    for (sql, reason) in [
        ("SELECT to_hex(255)", "function to_hex"),
        ("SELECT toTypeName(1)", "function toTypeName"),
        ("SELECT max(e) FROM t", "Enum"),
        ("SELECT reverse('é')", "not ASCII"),
        ("SELECT substring('é', 2)", "UTF-8"),
    ] {
        assert_rejected(&node, sql, reason);
    }

    let nested = (0..20).fold("nullIf(s, '')".to_owned(), |json, _| {
        format!("JSONExtractRaw({json}, 'k')")
    });
    assert_rejected(&node, &format!("SELECT {nested} FROM t"), "too complex");

    // Names that ClickHouse lacks keep their meaning, and so do the defaults of a table from the other dialect.
    node.engine.out(&[
        "sql",
        "CREATE TABLE p (id serial, hex text DEFAULT to_hex(255), n int)",
    ]);
    run_all(&node, &["INSERT INTO p (n) VALUES (1)"]);
    assert_eq!(
        run(&node, "SELECT id, split_part(hex, ',', 1) FROM p"),
        Ok("1\tff\n".into())
    );
}
