//! Arbitrary valid values, written through each protocol, are the same through every other one.

use crate::{
    Node,
    odd_input::post,
    postgres::{Client, Rows},
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use serde_json::{json, value::RawValue};
use std::collections::BTreeMap;

const NAMES: [&str; 8] = ["id", "t", "b", "i", "n", "f", "ts", "u"];
const COLUMNS: &str =
    "(id int, t text, b bool, i bigint, n numeric(30,4), f float8, ts timestamp, u uuid)";
/// Characters and words that have a meaning in some format.
const FRAGMENTS: [&str; 24] = [
    "'", "\"", "`", "\\", "\\N", "\\.", "\\x41", "\\1", "\t", "\n", "\r", "\x08", "\x7f", " ", ",",
    ";", "%", "_", "$1", "{a:b}", "--", "NULL", "ä", "😀",
];

type Row = [Option<String>];

fn arbitrary_row(rng: &mut StdRng, id: usize) -> Vec<Option<String>> {
    let mut text = String::new();
    for _ in 0..rng.random_range(0..6) {
        text += FRAGMENTS.choose(rng).expect("there are some");
        text.extend(
            rng.random_ratio(1, 4)
                .then(|| rng.random_range('\x01'..=char::MAX)),
        );
    }
    let uuid = format!("{:032x}", rng.random::<u128>());
    // Fractions end in 1, because protocols differ in trailing zeros.
    let values = [
        text,
        rng.random::<bool>().to_string(),
        (rng.random::<i64>() >> rng.random_range(0..64)).to_string(),
        format!(
            "{}.{:03}1",
            rng.random::<i128>() >> rng.random_range(45..128),
            rng.random_range(0..1000)
        ),
        format!("{:e}", f64::from_bits(rng.random::<u64>() & !(1 << 52))),
        format!(
            "{:04}-02-28 23:59:59.{:05}1",
            rng.random_range(1..=9999),
            rng.random_range(0..100_000)
        ),
        [
            &uuid[..8],
            &uuid[8..12],
            &uuid[12..16],
            &uuid[16..20],
            &uuid[20..],
        ]
        .join("-"),
    ];
    let values = values.map(|value| rng.random_ratio(7, 8).then_some(value));
    [Some(id.to_string())].into_iter().chain(values).collect()
}

/// Rewrites the values that protocols spell differently.
fn normalized(mut rows: Rows) -> Rows {
    for (name, value) in rows.iter_mut().flat_map(|row| NAMES.iter().zip(row)) {
        *value = value.take().map(|value| match *name {
            "b" => value.starts_with('t').to_string(),
            "f" => format!("{:e}", value.parse::<f64>().expect("it is a number")),
            "ts" => value.replace('T', " "),
            _ => value,
        });
    }
    rows
}

fn joined(row: &Row, null: &str, separator: &str, write: impl Fn(&str) -> String) -> String {
    let values = row
        .iter()
        .map(|value| value.as_deref().map_or(null.to_owned(), &write));
    values.collect::<Vec<_>>().join(separator)
}

fn tsv(row: &Row) -> String {
    let escape = |byte: u8| match byte {
        b'\n' => "\\\n".to_owned(),
        b'\\' | ..b' ' | 0x80.. => format!("\\x{byte:02x}"),
        _ => char::from(byte).to_string(),
    };
    joined(row, "\\N", "\t", |value| {
        value.bytes().map(escape).collect()
    }) + "\n"
}

fn csv(row: &Row) -> String {
    joined(row, "", ",", |value| {
        format!("\"{}\"", value.replace('"', "\"\""))
    }) + "\n"
}

#[track_caller]
fn http(port: u16, target: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let (status, response) = post(port, target, body.as_ref());
    assert_eq!(
        status,
        200,
        "{target}: {}",
        String::from_utf8_lossy(&response)
    );
    response
}

/// Writes the rows through all protocols in turn.
fn write(node: &Node, client: &mut Client, rows: &Rows) {
    let clickhouse = |format: &str, body: String| {
        http(
            node.clickhouse,
            &format!("/?query=insert+into+t+{format}"),
            body,
        )
    };
    for (batch, protocol) in rows.chunks(20).zip(0..) {
        let map_rows =
            |write: &dyn Fn(&Row) -> String| batch.iter().map(|row| write(row)).collect::<Vec<_>>();
        let values = |escape: fn(&str) -> String| {
            map_rows(&|row| {
                format!(
                    "({})",
                    joined(row, "NULL", ",", |value| format!("'{}'", escape(value)))
                )
            })
            .join(",")
        };
        let object =
            |row: &Row| json!(NAMES.iter().zip(row).collect::<BTreeMap<_, _>>()).to_string();
        let mut postgres =
            |sql: &str, data: String| drop(client.copy(sql, &data).expect("the rows are valid"));

        match protocol {
            0 => postgres(
                &format!(
                    "insert into t values {}",
                    values(|value| value.replace('\'', "''"))
                ),
                String::new(),
            ),
            1 => postgres("copy t from stdin", map_rows(&tsv).concat()),
            2 => postgres("copy t from stdin csv", map_rows(&csv).concat()),
            3 => drop(clickhouse(
                "values",
                values(|value| value.replace('\\', "\\\\").replace('\'', "\\'")),
            )),
            4 => drop(clickhouse("format+TabSeparated", map_rows(&tsv).concat())),
            5 => drop(clickhouse("format+CSV", map_rows(&csv).concat())),
            6 => drop(clickhouse(
                "format+JSONEachRow",
                map_rows(&object).join("\n"),
            )),
            _ => {
                for row in batch {
                    let request = json!({"sql": "insert into t values ($1, $2, $3, $4, $5, $6, $7, $8)", "parameters": row});
                    http(node.engine.port, "/v1/columns/sql", request.to_string());
                }
            }
        }
    }
}

fn json_rows(response: &[u8], member: &str) -> Rows {
    let members: BTreeMap<String, &RawValue> =
        serde_json::from_slice(response).expect("it is an object");
    let rows: Vec<Vec<Option<&RawValue>>> =
        serde_json::from_str(members[member].get()).expect("it has rows");
    let text = |value: &RawValue| {
        serde_json::from_str(value.get()).unwrap_or_else(|_| value.get().to_owned())
    };
    rows.into_iter()
        .map(|row| row.into_iter().map(|value| value.map(text)).collect())
        .collect()
}

#[test]
fn values_are_the_same_through_all_protocols() {
    let Some(node) = Node::start("columns-round-trip", &[]) else {
        return;
    };
    let mut client = Client::connect(&node, &[]).expect("it connects");
    client
        .query(&format!(
            "create table t {COLUMNS}; create table copied {COLUMNS}"
        ))
        .expect("it is valid");

    let mut rng = StdRng::seed_from_u64(59);
    let expected: Rows = (0..160).map(|id| arbitrary_row(&mut rng, id)).collect();
    write(&node, &mut client, &expected);

    let check = |found: Rows, path: &str| {
        assert_eq!(found.len(), expected.len(), "{path}");
        for (found, expected) in normalized(found).iter().zip(&expected) {
            assert_eq!(found, expected, "{path}");
        }
    };
    let select = "select * from t order by id";
    let rest = |format: &str| {
        http(
            node.engine.port,
            &format!("/v1/columns/sql?format={format}"),
            select,
        )
    };
    let clickhouse = |format: &str| {
        http(
            node.clickhouse,
            &format!("/?default_format={format}"),
            select,
        )
    };
    check(client.query(select).expect("it is valid"), "PostgreSQL");
    check(json_rows(&rest("json"), "rows"), "REST");
    check(json_rows(&clickhouse("JSONCompact"), "data"), "ClickHouse");

    // The other output formats are read by loading them through another protocol.
    let mut exports = vec![
        ("Parquet", rest("parquet")),
        ("ArrowStream", rest("arrow")),
        ("CSVWithNames", rest("csv")),
        ("Native", clickhouse("Native")),
    ];
    for (options, format) in [("", "TabSeparated"), ("csv", "CSV")] {
        let lines = client
            .query(&format!("copy t to stdout {options}"))
            .expect("it is valid");
        exports.push((
            format,
            lines
                .into_iter()
                .flatten()
                .flatten()
                .collect::<String>()
                .into_bytes(),
        ));
    }
    let take_copied = "select * from copied order by id; truncate copied";
    for (format, data) in exports {
        http(
            node.clickhouse,
            &format!("/?query=insert+into+copied+format+{format}"),
            data,
        );
        check(client.query(take_copied).expect("it is valid"), format);
    }
    for format in ["Parquet", "Arrow"] {
        http(
            node.engine.port,
            "/v1/columns/tables/copied/rows",
            clickhouse(format),
        );
        check(client.query(take_copied).expect("it is valid"), format);
    }
    let data = String::from_utf8(clickhouse("TabSeparated")).expect("it is text");
    client
        .copy("copy copied from stdin", &data)
        .expect("the rows are valid");
    check(client.query(take_copied).expect("it is valid"), "COPY FROM");
}
