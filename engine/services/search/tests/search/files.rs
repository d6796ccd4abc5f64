//! Files as people save them.

use crate::Random;
use holdfast_search::import::{Format, Known, decode_found};
use holdfast_tabular::Options;
use serde_json::{Value, json};

/// Returns each document, or the line of one that is refused.
fn read(name: &str, bytes: &[u8]) -> Value {
    let text = decode_found(bytes.to_vec(), &Options::default())
        .expect("no gzip")
        .expect("text");
    let records = Format::of(name, &text)
        .read(name, &text, &Known::default(), &Options::default())
        .records;
    records
        .map(|record| {
            record
                .clone()
                .identified(name, None)
                .map_or(record.line.into(), |(_, json)| {
                    json.parse::<Value>().expect("JSON")
                })
        })
        .collect()
}

#[test]
fn csv_and_json_variants_parse_to_the_same_documents() {
    let plain = "name,price,day\nCafé,1234.5,2026-01-31\nTea,,2026-02-01\n";
    let wide: Vec<u8> = format!("\u{feff}{}", plain.replace(',', "\t"))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let expected = json!([{"name": "Café", "price": 1234.5, "day": "2026-01-31"}, {"name": "Tea", "day": "2026-02-01"}]);
    for table in [
        plain.as_bytes(),
        &wide,
        plain.replace('\n', "\r").as_bytes(),
        b"sep=;\r\nname;price;day\r\nCaf\xe9;1.234,50;31.01.2026\r\n;;\r\nTea;-;01.02.2026",
        "\u{feff}Price list,,\n\n name , price , day\nCafé,\"1,234.50\",1/31/2026\nname,price,day\nTea,N/A,2/1/2026\n".as_bytes(),
    ] {
        assert_eq!(read("A.CSV", table), expected, "{}", table.escape_ascii());
    }
    for list in [
        format!("{expected:#}"),
        format!("{}\r\n\r\n{}", expected[0], expected[1]),
        json!({"items": expected}).to_string(),
    ] {
        assert_eq!(read("a.json", list.as_bytes()), expected, "{list}");
    }
}

#[test]
fn ambiguous_values_stay_text_and_bad_lines_fail_individually() {
    assert_eq!(
        read("a.csv", b"zip,day\n01234,1/2/2026\n\n\"open,x\ny,z\n"),
        json!([{"zip": "01234", "day": "1/2/2026"}, 4])
    );
    assert_eq!(
        read("a.jsonl", b"{\"a\":1}\n{\"a\":\n{\"a\":3}\n7\n"),
        json!([{"a": 1}, 2, {"a": 3}, 4])
    );
    let mappings = Format::Json
        .read(
            "a",
            r#"{"price":9} {"price":9.5}"#,
            &Known::default(),
            &Options::default(),
        )
        .mappings;
    assert_eq!(json!(mappings), json!({"price": {"type": "double"}}));
}

#[test]
fn malformed_or_ambiguous_input_is_reported() {
    assert_eq!(
        read("a.csv", b"n,t\n1,\"Big\n2,b\n3,\"c\"\n4,\"d\n\"\"e\"\"\""),
        json!([2, {"n": 4, "t": "d\n\"e\""}])
    );
    assert_eq!(
        read("a.csv", b",t,\n0,a,x"),
        json!([{"column_1": 0, "t": "a", "column_3": "x"}])
    );
    assert_eq!(
        read(
            "a.json",
            b"{\"update\":{\"_id\":1}}\n{\"doc\":{}}\n{\"delete\":{\"_id\":1}}\n{\"index\":{}}\n{}"
        ),
        json!([1, 3, {}])
    );
    for (table, doubt) in [
        ("p\n$9.50\n$30", "`$9.50`"),
        ("d\n1/2/2026", "--dates"),
        ("a;w\nx;1.250", "decimal mark"),
        ("Title\na,b\nc,d", "line 1"),
    ] {
        assert!(
            Format::Csv
                .read("a", table, &Known::default(), &Options::default())
                .warnings[0]
                .contains(doubt),
            "{table}"
        );
    }
    let known = Known {
        index: "b".into(),
        fields: [("n".into(), "long".into())].into(),
        is_day_first: Some(true),
    };
    let sources = |format: Format, text| {
        format
            .read("a", text, &known, &Options::default())
            .records
            .map(|record| record.source.unwrap_or_default())
            .collect::<Vec<_>>()
    };
    assert_eq!(
        sources(Format::Csv, "n,d\n1,1/2/2026\n1.5,1/2/2026"),
        [r#"{"n":1,"d":"2026-02-01"}"#, ""]
    );
    assert_eq!(
        sources(
            Format::Json,
            r#"{"index":{"_index":"a"}} {"n":1} {"index":{"_index":"b"}} {"n":2}"#
        ),
        [r#"{"n":2}"#]
    );
}

#[test]
fn arbitrary_text_yields_documents_or_errors_with_valid_line_numbers() {
    let fragments = [
        ",",
        ";",
        "\n",
        "\n",
        "\r",
        "\"",
        " ",
        "é",
        "1",
        ".",
        "-",
        "e",
        "{",
        "}",
        "[",
        "]",
        "\"a\":",
        "{\"index\":{}}",
        "<p>",
        "\u{feff}",
        "2026-01-31",
    ];
    let mut random = Random::new();
    for _ in 0..5000 {
        let text = random.text(&fragments, 16);
        let lines = text.split(['\n', '\r']).count() as u64;
        let all = read(random.pick(&["a.csv", "a.json", "a.html"]), text.as_bytes());
        assert!(
            crate::items(&all)
                .iter()
                .all(|item| item.is_object() || item.as_u64() <= Some(lines)),
            "{text:?}"
        );
    }
}
