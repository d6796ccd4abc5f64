//! A clause, setting or parameter has its effect, or is rejected by name.

use crate::{
    Node,
    odd_input::post,
    postgres::{Client, Rejected},
    rows,
};

/// Runs a script as `honoured.txt` describes it, and checks the result.
#[track_caller]
fn check(node: &Node, parameters: &[(&str, &str)], script: &str, expected: &str) {
    let result = Client::connect(node, parameters).and_then(|mut client| {
        let mut rows = Vec::new();
        for sql in script.split(";;").map(str::trim) {
            match sql.strip_prefix('?') {
                Some(sql) => assert!(client.query(sql).is_err(), "{sql}"),
                None => rows = client.query(sql)?,
            }
        }
        let join = |row: Vec<Option<String>>| {
            row.into_iter()
                .map(Option::unwrap_or_default)
                .collect::<Vec<_>>()
                .join(",")
        };
        Ok(rows.into_iter().map(join).collect::<Vec<_>>().join(" "))
    });

    match (result, expected.strip_prefix('!')) {
        (Err(Rejected(error)), Some(part)) if error.contains(part) => {}
        (Ok(rows), None) if rows == expected => {}
        (result, _) => panic!("{parameters:?} {script}: {result:?} instead of {expected}"),
    }
}

#[test]
fn statements_are_honoured_or_rejected() {
    let Some(node) = Node::start("columns-honoured", &[]) else {
        return;
    };
    for line in include_str!("honoured.txt")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (script, expected) = line.split_once("=>").expect("each script has a result");
        check(&node, &[], script, expected.trim());
    }
}

#[test]
fn sessions_keep_their_startup_parameters_and_modes() {
    let Some(node) = Node::start("columns-startup", &[]) else {
        return;
    };
    node.engine.out(&["sql", "create table t as select 1 as a"]);

    for (options, script, expected) in [
        (
            "-c default_transaction_read_only=on",
            "discard all ;; delete from t",
            "!read-only",
        ),
        (
            "--search-path=s,\\ public",
            "set search_path = x ;; reset all ;; select a, current_schema() from t",
            "1,s",
        ),
        ("-c role=analyst", "", "!role"),
        (
            "-ctimezone=Asia/Tokyo",
            "set time zone 3 ;; set time zone local ;; show timezone",
            "Asia/Tokyo",
        ),
        ("-ctimezone=Atlantis", "", "!timezone"),
        ("-e", "", "!-e"),
    ] {
        check(&node, &[("options", options)], script, expected);
    }
    check(&node, &[("replication", "database")], "", "!replication");
    check(
        &node,
        &[("TimeZone", "Asia/Tokyo"), ("extra_float_digits", "2")],
        "select timestamptz '2026-01-01 00:00+00'",
        "2026-01-01 09:00:00+09",
    );

    let mut report = Client::connect(&node, &[]).expect("it connects");
    let mut query = |sql| report.query(sql).expect("it is valid");
    query("set session characteristics as transaction isolation level repeatable read");
    let before = query("begin; select count(*) from t");
    node.engine.out(&["sql", "insert into t values (2)"]);
    assert_eq!(query("select count(*) from t"), before);

    for sql in [
        "begin read only; delete from t; commit",
        "set default_transaction_read_only = on; delete from t",
    ] {
        assert_eq!(
            post(node.engine.port, "/v1/columns/sql", sql.as_bytes()).0,
            403,
            "{sql}"
        );
    }
    node.engine
        .run_failing(&["sql", "delete from t; select 1 / 0"]);
    assert_eq!(rows(&node.engine, "select count(*) from t"), "2");
}

#[test]
fn clickhouse_requests_are_honoured_or_rejected() {
    let Some(node) = Node::start("columns-honoured-http", &[]) else {
        return;
    };
    for (parameters, sql, expected) in [
        (
            "",
            "create table t (user String, n Int32) engine = MergeTree order by n",
            Ok(""),
        ),
        (
            "",
            "insert into t settings insert_deduplication_token = 'a' values ('ada', 1), ('bo', 2)",
            Ok(""),
        ),
        (
            "",
            "insert into t settings insert_deduplication_token = 'a' values ('ada', 3)",
            Ok(""),
        ),
        ("", "delete from t where user != 'ada'", Ok("")),
        ("", "select user from numbers(1)", Err("does not exist")),
        (
            "",
            "delete from t where n = 1 settings readonly = 1",
            Err("read-only"),
        ),
        (
            "readonly=1",
            "delete from t where n = 1 settings readonly = 0",
            Err("read-only"),
        ),
        ("", "select * from t settings offset = 1", Ok("")),
        ("", "select * from t settings extremes = 1", Err("extremes")),
        (
            "session_timezone=Asia/Tokyo",
            "select 1",
            Err("session_timezone"),
        ),
        ("databse=other", "drop table t", Err("databse")),
        (
            "",
            "select * from t any left join t as u using (n)",
            Ok("1\tada\tada\n"),
        ),
        ("", r"select length('\d'), '\x41''\''", Ok("2\tA\\'\\'\n")),
        (
            "max_threads=2&query_id=q",
            "select user, n from t settings join_use_nulls = true",
            Ok("ada\t1\n"),
        ),
    ] {
        let (status, body) = post(node.clickhouse, &format!("/?{parameters}"), sql.as_bytes());
        let body = String::from_utf8_lossy(&body);
        match expected {
            Ok(rows) => assert_eq!((status, &*body), (200, rows), "{sql}"),
            Err(part) => assert!(status != 200 && body.contains(part), "{sql}: {body}"),
        }
    }
}
