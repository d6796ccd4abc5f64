//! Corrupt statements, files and messages are rejected, and the node keeps running.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::{Node, rows};
use holdfast_fixtures::Engine;
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::{
    io::{Read, Write},
    net::{Shutdown, TcpStream},
};

/// Sends bytes, and returns all that comes back.
fn exchange(port: u16, bytes: &[u8], ends: Option<Shutdown>) -> Vec<u8> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("the node listens");
    let mut response = Vec::new();
    // The node may close the connection before it has read everything.
    let _ = stream
        .write_all(bytes)
        .and_then(|()| ends.map_or(Ok(()), |mode| stream.shutdown(mode)));
    let _ = stream.read_to_end(&mut response);
    response
}

/// Returns the status of the answer, and its body.
pub fn post(port: u16, target: &str, body: &[u8]) -> (u16, Vec<u8>) {
    let head = format!(
        "POST {target} HTTP/1.0\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    let response = exchange(port, &[head.as_bytes(), body].concat(), None);
    let start = memchr::memmem::find(&response, b"\r\n\r\n").expect("the node answers") + 4;
    (
        String::from_utf8_lossy(&response[9..12])
            .parse()
            .expect("it has a status"),
        response[start..].to_vec(),
    )
}

fn corrupt(rng: &mut StdRng, original: &[u8]) -> Vec<u8> {
    let mut bytes = original.to_vec();
    let at = rng.random_range(0..original.len());
    match rng.random_range(0..4) {
        0 => bytes.truncate(at),
        1 => drop(bytes.remove(at)),
        2 => bytes[at] = *original.choose(rng).expect("it has bytes"),
        _ => bytes[at] = rng.random(),
    }
    bytes
}

fn with_tables(engine: &Engine) {
    for table in ["a", "b"] {
        let columns = "g as id, g % 3 as k, nullif(g, 2) as n, g * 1.25 as m, g / 2.0 as f, 'ä' || g as t, date '2024-01-01' + g as d, g > 2 as b";
        engine.out(&[
            "sql",
            &format!("create table {table} as select {columns} from generate_series(1, 5) g"),
        ]);
    }
}

#[test]
fn mutated_and_deeply_nested_statements_cause_no_internal_error() {
    let Some(Node { engine, .. }) = Node::start("columns-odd-sql", &[]) else {
        return;
    };
    with_tables(&engine);
    let queries: Vec<Vec<&str>> = include_str!("queries.sql")
        .lines()
        .skip(1)
        .map(|line| line.split_inclusive([' ', '(', ',']).collect())
        .collect();
    let words: Vec<&str> = queries
        .concat()
        .into_iter()
        .chain([
            "null ",
            "9223372036854775807 ",
            "-9223372036854775808 ",
            "'' ",
            "1e308 ",
            "'9999-12-31' ",
            "$1 ",
        ])
        .collect();
    let mut rng = StdRng::seed_from_u64(26);
    for _ in 0..3000 {
        let mut query = queries.choose(&mut rng).expect("there are some").clone();
        let at = rng.random_range(1..query.len());
        let kind = query[at].chars().next_back();
        let word = words
            .choose(&mut rng)
            .expect("there are some")
            .trim_end_matches([' ', '(', ','])
            .to_owned()
            + &kind
                .filter(|end| " (,".contains(*end))
                .map(String::from)
                .unwrap_or_default();
        query[at] = &word;
        let (status, response) = post(
            engine.port,
            "/v1/columns/sql",
            format!("set statement_timeout = 1000; {}", query.concat()).as_bytes(),
        );
        assert!(
            status < 500,
            "{}: {}",
            query.concat(),
            String::from_utf8_lossy(&response)
        );
    }
    let nested = |open: &str, close: &str, levels| {
        format!("select {}1{}", open.repeat(levels), close.repeat(levels))
    };
    for levels in [14, 40, 150, 3000, 100_000] {
        for (open, close) in [
            ("(", ")"),
            ("1 + ", ""),
            ("not ", ""),
            ("(select ", ")"),
            ("1 union select ", ""),
            ("abs(", ")"),
            ("case when true then ", " end"),
            ("", "::int"),
            ("", " isnull"),
            ("1 + ", " is distinct from 2"),
        ] {
            let (status, response) = post(
                engine.port,
                "/v1/columns/sql",
                nested(open, close, levels).as_bytes(),
            );
            assert!(
                status < 500,
                "{levels} times {open}: {}",
                String::from_utf8_lossy(&response)
            );
        }
    }
}

#[test]
fn corrupt_files_and_messages_do_not_crash_the_node() {
    let Some(node) = Node::start("columns-odd-bytes", &[]) else {
        return;
    };
    with_tables(&node.engine);
    let mut rng = StdRng::seed_from_u64(26);
    for format in [
        "CSVWithNames",
        "JSONEachRow",
        "Parquet",
        "ArrowStream",
        "Native",
    ] {
        let (_, file) = post(
            node.clickhouse,
            "/",
            format!("select * from a format {format}").as_bytes(),
        );
        let insert = format!("/?query=insert+into+b+format+{format}");
        assert_eq!(post(node.clickhouse, &insert, &file).0, 200, "{format}");
        for _ in 0..100 {
            post(node.clickhouse, &insert, &corrupt(&mut rng, &file));
            post(
                node.engine.port,
                "/v1/columns/tables/c/rows?replace",
                &corrupt(&mut rng, &file),
            );
        }
    }
    let message =
        |kind: &[u8], body: &[u8]| [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat();
    let messages = [
        message(b"", b"\0\x03\0\0user\0ada\0\0"),
        message(
            b"P",
            b"\0select t, m from a where m > $1\0\0\x01\0\0\x06\xa4",
        ),
        message(
            b"B",
            b"\0\0\0\x01\0\x01\0\x01\0\0\0\x0a\0\x01\0\0\0\0\0\0\0\x06\0\x01\0\x01",
        ),
        message(b"D", b"P\0"),
        message(b"E", b"\0\0\0\0\0"),
        message(b"S", b""),
    ]
    .concat();
    for _ in 0..500 {
        exchange(
            node.postgres,
            &corrupt(&mut rng, &messages),
            Some(Shutdown::Write),
        );
    }
    assert_eq!(rows(&node.engine, "select count(*) from a"), "5");
}
