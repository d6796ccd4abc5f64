//! Unchanged clients, with DuckDB as the oracle.
#![allow(clippy::disallowed_methods)]

use crate::{Node, rows};
use holdfast_fixtures::{ENGINE, public, skip};
use std::{
    path::{Path, PathBuf},
    process::Command,
};

const JDBC: &str = "/usr/share/java/postgresql.jar";

fn script(name: &str) -> String {
    format!("{}/tests/columns/{name}", env!("CARGO_MANIFEST_DIR"))
}

/// Returns what a program prints. `None`: it is not installed.
fn output(command: &mut Command) -> Option<String> {
    let Ok(output) = command.output() else {
        skip(&format!(
            "columns: {} is missing",
            command.get_program().display()
        ));
        return None;
    };
    let [out, errors] =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(output.status.success(), "{out}{errors}");
    Some(out)
}

fn python(name: &str, settings: &[&str], data: Option<PathBuf>) {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os("HOLDFAST_SQL_CLIENTS").map(PathBuf::from) else {
        return skip("columns: HOLDFAST_SQL_CLIENTS does not name the clients for Python");
    };
    let Some(node) = Node::start(name, settings) else {
        return;
    };
    let mut python = Command::new(home.join("bin/python3"));
    python
        .arg(script(name))
        .args([node.engine.port, node.postgres, node.clickhouse].map(|port| port.to_string()));
    python.env("NODE_PROCESS", node.engine.process().to_string());
    output(python.args(std::env::var_os(ENGINE)).args(data));
}

#[test]
fn psycopg_works() {
    python(
        "with_psycopg.py",
        &["columns.query_bytes=128MiB", "ledger.enabled=true"],
        None,
    );
}

#[test]
fn clickhouse_connect_works() {
    python("with_clickhouse.py", &[], None);
}

#[test]
fn analysts_tools_work() {
    python("with_tools.py", &[], None);
}

#[test]
fn results_match_clickhouse() {
    python("with_chdb.py", &[], None);
}

#[test]
fn a_dump_restores_the_same_definitions_and_rows() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let (Some(old), Some(new)) = (
        Node::start("columns-dump", &[]),
        Node::start("columns-restore", &[]),
    ) else {
        return;
    };
    old.engine.out(&["sql", "create schema shop; \
        create table shop.books (id serial primary key, isbn varchar(13) unique, tags text[], price numeric(6,2) check (price > 0)); \
        create table sales (id bigint generated always as identity, book int not null, facts jsonb default '{}'); \
        create unique index sales_id on sales (id); comment on column sales.book is 'it''s sold'; \
        insert into shop.books (tags, price) values (array['a b', null], 1.5); insert into sales (book) values (1); \
        create view a_total as select sum(price) from shop.books"]);
    let url = |node: &Node| format!("postgresql://ada@127.0.0.1:{}/shop", node.postgres);
    // Recent versions enclose a dump in commands with a random key.
    let dump = |node| {
        output(Command::new("pg_dump").arg(url(node))).map(|sql| {
            Vec::from_iter(
                sql.lines()
                    .filter(|line| !line.contains("restrict "))
                    .map(str::to_owned),
            )
            .join("\n")
        })
    };
    let Some(sql) = dump(&old) else { return };
    let file = new.engine.data_dir().join("dump.sql");
    std::fs::write(&file, &sql).unwrap();
    output(
        Command::new("psql")
            .args(["-X", "-v", "ON_ERROR_STOP=1", &url(&new), "-f"])
            .arg(file),
    );
    assert_eq!(dump(&new), Some(sql));
    let next = "insert into shop.books (price) values (2); insert into sales (book) values (2); select max(id), (select * from a_total) from sales";
    assert_eq!(rows(&new.engine, next), "2,3.50");
}

#[test]
fn results_match_those_of_duckdb() {
    // Small files, so that there are many row groups to skip and to merge.
    python("with_duckdb.py", &["columns.part_bytes=16KiB"], None);
}

#[test]
fn all_tpch_queries_run_and_tables_are_published() {
    if let Some(queries) = public("tpch/queries.json") {
        python("with_tpch.py", &[], Some(queries));
    }
}

#[test]
fn psql_works() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(node) = Node::start("columns-psql", &[]) else {
        return;
    };
    let commands = [
        "create table books (id int primary key, title text not null, price numeric(10,2), added timestamptz default now())",
        "insert into books (id, title, price) values (1, 'Emma', 7.5), (2, 'Ulysses', null)",
        "\\dt",
        "\\d books",
        "\\dt+",
        "\\l",
        "\\dn",
        "\\copy (select id, title, price from books order by id) to stdout csv header",
    ];
    let mut psql = Command::new("psql");
    psql.args([
        "-X",
        "-A",
        "-v",
        "ON_ERROR_STOP=1",
        "-h",
        "127.0.0.1",
        "-U",
        "ada",
        "-p",
        &node.postgres.to_string(),
    ]);
    let Some(out) = output(psql.args(commands.into_iter().flat_map(|command| ["-c", command])))
    else {
        return;
    };
    for line in [
        "INSERT 0 2",
        "public|books|table|ada",
        "title|text||not null|",
        "added|timestamp with time zone|||now()",
        "1,Emma,7.50",
        "2,Ulysses,",
    ] {
        assert!(
            out.lines().any(|printed| printed == line),
            "{line} is not in:\n{out}"
        );
    }
}

#[test]
fn the_jdbc_driver_works() {
    if holdfast_fixtures::left_out() {
        return;
    }
    if !Path::new(JDBC).exists() {
        return skip("columns: PostgreSQL's JDBC driver is missing");
    }
    let Some(node) = Node::start("columns-jdbc", &[]) else {
        return;
    };
    if output(Command::new("java").args([
        "-ea",
        "-cp",
        JDBC,
        &script("WithJdbc.java"),
        &node.postgres.to_string(),
    ]))
    .is_some()
    {
        assert_eq!(
            rows(&node.engine, "select count(*), sum(price) from books"),
            "20,237.50"
        );
    }
}

#[test]
fn amounts_are_rounded_as_postgres_rounds_them() {
    let Some(node) = Node::start("columns-amounts", &[]) else {
        return;
    };
    let sql = "create table t (index int, key numeric(6,2)); insert into t values (1, 1.00), (2, 1.01); \
               select round(avg(key), 2), round(2.01 / 2, 2), floor(0.30 / 0.10), trunc(0.58 / 2, 2), -2 ^ 2 from t";
    assert_eq!(rows(&node.engine, sql), "1.01,1.01,3,0.29,4");
}
