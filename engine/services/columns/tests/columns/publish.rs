//! Continuous publishing to a directory. The simulator's scenario `publish` adds faults.
#![allow(clippy::disallowed_methods)]

use crate::{Node, odd_input::post, rows, settings};
use holdfast_fixtures::{ENGINE, Engine};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};
use tempfile::TempDir;

#[track_caller]
fn wait_for(description: &str, mut is_true: impl FnMut() -> bool) {
    for _ in 0..600 {
        if is_true() {
            return;
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("timed out waiting for {description}");
}

fn start(test: &str, lake: &TempDir, further: &[&str]) -> Option<Engine> {
    let mut pairs = vec![
        format!("publish.directory={}", lake.path().display()),
        "publish.interval=1s".to_owned(),
    ];
    pairs.extend(further.iter().map(|pair| (*pair).to_owned()));
    Engine::cluster_with(test, 1, |_| settings(&pairs))?.pop()
}

/// Returns the statistics of the files in the latest version, in the order of their rows.
fn statistics(table: &Path) -> Vec<Value> {
    let entry = |version: u64| fs::read(table.join(format!("_delta_log/{version:020}.json"))).ok();
    let mut files = BTreeMap::<PathBuf, Value>::new();
    for entry in (0..).map_while(entry) {
        for action in serde_json::Deserializer::from_slice(&entry).into_iter::<Value>() {
            let action = action.unwrap();
            if let Some(path) = action["add"]["path"].as_str() {
                files.insert(path.into(), action["add"].clone());
            } else if let Some(path) = action["remove"]["path"].as_str() {
                files.remove(Path::new(path));
            }
        }
    }
    let mut files = Vec::from_iter(files.into_values());
    files.sort_by_key(|add| add["tags"]["holdfast.start"].as_str()?.parse::<u64>().ok());
    let parse = |add: &Value| serde_json::from_str(add["stats"].as_str().unwrap()).unwrap();
    files.iter().map(parse).collect()
}

fn file_rows(table: &Path) -> Vec<u64> {
    let rows = |file: &Value| file["numRecords"].as_u64().unwrap();
    statistics(table).iter().map(rows).collect()
}

#[track_caller]
fn wait_for_rows(table: &Path, count: u64) {
    wait_for(&format!("{count} published rows"), || {
        file_rows(table).iter().sum::<u64>() == count
    });
}

#[track_caller]
fn wait_for_alarm(node: &Engine, text: &str) {
    wait_for(text, || {
        let status = node.run(&["status", "--json"]).stdout;
        let status = String::from_utf8_lossy(&status);
        status.contains("columns-stuck") && status.contains(text)
    });
}

#[test]
fn rows_that_exist_only_in_the_delta_table_are_never_replaced() {
    let lake = TempDir::new().unwrap();
    let options = [r#"publish.tables=["t"]"#, "publish.keep_local.t=0s"];
    let Some(mut node) = start("publish-retention", &lake, &options) else {
        return;
    };
    let table = lake.path().join("public/t");
    node.out(&[
        "sql",
        "create table t (n int); insert into t values (1), (2)",
    ]);
    wait_for_rows(&table, 2);
    wait_for("retention", || rows(&node, "select count(*) from t") == "0");

    node.out(&[
        "sql",
        "alter table t add m text; insert into t values (3, 'c')",
    ]);
    wait_for_rows(&table, 3);
    let by_hand = ["columns", "publish", "t", table.to_str().unwrap()];
    assert!(node.run_failing(&by_hand).1.contains("exist nowhere else"));
    node.out(&["sql", "alter table t drop m; insert into t values (4)"]);
    wait_for_alarm(&node, "a column was dropped");

    // A recovery may lose writes, and then reuses their row ids.
    node.kill();
    let mut recover = Command::new(std::env::var_os(ENGINE).unwrap());
    recover.args(["cluster", "recover", "--accept-loss", "--data"]);
    assert!(
        recover
            .arg(node.data_dir())
            .output()
            .unwrap()
            .status
            .success()
    );
    node.restart();
    wait_for_alarm(&node, "restored or recovered");
    wait_for_rows(&table, 3);
    assert_eq!(rows(&node, "select n from t where n = 4"), "4");

    fs::rename(&table, lake.path().join("moved")).unwrap();
    wait_for("a new Delta table", || {
        let files = statistics(&table);
        files.last().is_some_and(|file| file["maxValues"]["n"] == 4)
    });
}

#[test]
fn the_transfers_of_the_ledger_are_appended() {
    let lake = TempDir::new().unwrap();
    let options = [
        r#"publish.tables=["holdfast.ledger_transfers", "holdfast.invoices"]"#,
        "ledger.enabled=true",
    ];
    let Some(node) = start("publish-feeds", &lake, &options) else {
        return;
    };
    node.out(&["ledger", "open", "1"]);
    node.out(&["ledger", "open", "2"]);
    let table = lake.path().join("holdfast/ledger_transfers");
    for count in 1..=2 {
        let id = count.to_string();
        let accounts = ["--debit=1", "--credit=2"];
        node.out(&[&["ledger", "transfer", &id, "--amount=5"], &accounts[..]].concat());
        wait_for_rows(&table, count);
    }
    assert_eq!(statistics(&table).len(), 2);
    assert!(lake.path().join("holdfast/invoices/_delta_log").exists());
}

#[test]
fn statistics_bound_all_values_or_are_omitted() {
    let Some(node) = Engine::start("publish-statistics") else {
        return;
    };
    let long = "y".repeat(32);
    let sql = format!(
        "create table t (i bigint, d numeric(38,2), f float8, s text, day date, at timestamptz, none int); insert into t values \
         (-9007199254740993, 0.1, 1, 'a', '1500-01-01', '2026-01-02 03:04:05.0019Z', null), \
         (7, 1e20, 'NaN', '{long}z', '2026-01-01', '2026-01-02 03:04:05.0021Z', null)"
    );
    node.out(&["sql", &sql]);
    let lake = TempDir::new().unwrap();
    node.out(&["columns", "publish", "t", lake.path().to_str().unwrap()]);

    node.out(&["sql", "create view v as select * from t"]);
    let view = ["columns", "publish", "v", lake.path().to_str().unwrap()];
    assert!(node.run_failing(&view).1.contains("v is not a table"));

    let [file] = &statistics(lake.path())[..] else {
        panic!("one file");
    };
    let min = serde_json::json!({"i": -9_007_199_254_740_993_i64, "s": "a", "at": "2026-01-02T03:04:05.001Z"});
    let max = serde_json::json!({"i": 7, "s": format!("{long}{}", char::MAX), "at": "2026-01-02T03:04:05.003Z"});
    assert_eq!((&file["minValues"], &file["maxValues"]), (&min, &max));
    assert_eq!(file["nullCount"]["none"], 2);
}

#[test]
fn replaced_rows_are_published_until_they_are_deleted() {
    let Some(node) = Node::start("publish-replacing", &[]) else {
        return;
    };
    let lake = TempDir::new().unwrap();
    for sql in [
        "CREATE TABLE t (k Int32, n Int32) ENGINE = ReplacingMergeTree ORDER BY k",
        "INSERT INTO t VALUES (1, 1)",
    ] {
        assert_eq!(post(node.clickhouse, "/", sql.as_bytes()).0, 200, "{sql}");
    }
    let published_after = |sql: &str| {
        node.engine.out(&["sql", sql]);
        node.engine
            .out(&["columns", "publish", "t", lake.path().to_str().unwrap()]);
        file_rows(lake.path()).iter().sum::<u64>()
    };
    // The first hourly deletion follows the table's creation.
    wait_for("a published replaced row", || {
        published_after("insert into t values (1, 2)") > 1
    });
    assert_eq!(published_after("optimize table t"), 1);
}

#[test]
fn a_change_rewrites_one_file_of_limited_size() {
    let Some(node) = Engine::start("publish-large") else {
        return;
    };
    let lake = TempDir::new().unwrap();
    let publish = ["columns", "publish", "t", lake.path().to_str().unwrap()];
    node.out(&[
        "sql",
        "create table t as select g / 1000 as n from generate_series(999, 2400000) g",
    ]);
    node.out(&publish);
    let mut expected = file_rows(lake.path());
    assert!(expected.iter().all(|rows| *rows <= 1 << 20), "{expected:?}");
    assert!(expected[0] > 1 << 19, "{expected:?}");

    node.out(&["sql", "delete from t where n = 0"]);
    expected[0] -= 1;
    let report: Value =
        serde_json::from_str(&node.out(&[&publish[..], &["--json"]].concat())).unwrap();
    assert_eq!(report["rows"], expected[0]);
    assert_eq!(file_rows(lake.path()), expected);
}

#[test]
fn files_of_wide_rows_are_neither_written_nor_merged_beyond_64_mib() {
    let Some(node) = Engine::start("publish-wide") else {
        return;
    };
    let lake = TempDir::new().unwrap();
    let publish = ["columns", "publish", "t", lake.path().to_str().unwrap()];
    // Snappy cannot compress these 70 MB, and the rows are few enough for one file.
    node.out(&[
        "sql",
        "create table t as select g::text || hashes as s from generate_series(1, 1000) g, \
         (select string_agg(md5(i::text), '') as hashes from generate_series(1, 2200) i) h",
    ]);
    node.out(&publish);
    // Eight adjacent files are worth merging.
    for _ in 0..6 {
        node.out(&["sql", "insert into t values ('narrow')"]);
        node.out(&publish);
    }

    let size = |entry: std::io::Result<fs::DirEntry>| entry.unwrap().metadata().unwrap().len();
    let sizes = Vec::from_iter(fs::read_dir(lake.path()).unwrap().map(size));
    assert!(sizes.iter().sum::<u64>() > 64 << 20, "{sizes:?}");
    assert!(sizes.iter().all(|size| *size <= 64 << 20), "{sizes:?}");
    assert_eq!(file_rows(lake.path()), [500, 500, 1, 1, 1, 1, 1, 1]);
}

#[test]
fn settings_without_an_effect_are_rejected() {
    let Some(engine) = std::env::var_os(ENGINE) else {
        return holdfast_fixtures::skip("publish: HOLDFAST_ENGINE does not name the engine");
    };
    let directory = TempDir::new().unwrap();
    let valid = r#"publish.directory=lake publish.tables=["t"]"#;
    for (pairs, message) in [
        (r#"publish.tables=["t"]"#, "publish.directory must be set"),
        ("publish.directory=lake", "must not be empty"),
        ("+ publish.directory=s3:/lake", "publish.directory:"),
        (r#"+ publish.tables=["t","public.t"]"#, "listed twice"),
        (r#"+ publish.tables=['"../t"']"#, "not a valid name"),
        (r#"+ publish.tables=["holdfast.audit"]"#, "available in"),
        ("+ publish.keep_local.u=1d", "is not in publish.tables"),
        ("+ columns.enabled=false", "columns.enabled is false"),
        ("+ s3.access_key_id=a", "must be set together"),
    ] {
        let pairs = Vec::from_iter(pairs.replace('+', valid).split(' ').map(str::to_owned));
        let mut check = Command::new(&engine);
        check.current_dir(&directory).args(["serve", "--check"]);
        let output = check.args(settings(&pairs)).output().unwrap();
        let errors = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{pairs:?}");
        assert!(errors.contains(message), "{pairs:?}: {errors}");
    }
}
