//! Files as people save them.
#![allow(clippy::disallowed_methods)]

use crate::rows;
use holdfast_fixtures::Engine;
use std::io::Write;

/// Saves a file beside the node's data, and returns its path.
fn saved(engine: &Engine, name: &str, content: &[u8]) -> String {
    let path = engine.data_dir().join(name);
    std::fs::write(&path, content).expect("it is written");
    path.display().to_string()
}

#[test]
fn import_gives_the_same_rows_for_every_format_and_encoding() {
    let Some(engine) = Engine::start("columns-files") else {
        return;
    };
    let plain = "Order Date,City,Amount,Zip\n2026-01-31,Köln,1234.50,01067\n2026-02-01,\"A, \"\"B\"\"\",,10115\n";
    let utf16: Vec<u8> = "\u{feff}Order Date\tCity\tAmount\tZip\r\n1/31/2026\tKöln\t$1,234.50\t01067\r\n2/1/2026\t\"A, \"\"B\"\"\"\tN/A\t10115\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(plain.as_bytes()).expect("it is packed");
    let files: [&[u8]; 8] = [
        plain.as_bytes(),
        &packed.finish().expect("it is packed"),
        &utf16,
        &plain.replace('\n', "\r").into_bytes(),
        b"Sales 2026;;;\r\n;;;\r\nOrder Date;City;Amount;Zip\r\n31.01.2026;K\xf6ln;1.234,50;01067\r\n\r\n1.2.2026;\"A, \"\"B\"\"\";-;10115\r\n",
        "\u{feff}sep=|\nORDER DATE | city | amount | zip |\n31 Jan 2026 | Köln | 1 234.5 | 01067 |\n1 Feb 2026 | \"A, \"\"B\"\"\" | | 10115 |".as_bytes(),
        "{\"order_date\": \"2026-01-31\", \"city\": \"Köln\", \"amount\": 1234.5, \"zip\": \"01067\"}\n{\"zip\": \"10115\", \"city\": \"A, \\\"B\\\"\", \"order_date\": \"2026-02-01\"}".as_bytes(),
        "[\n {\n  \"Order Date\": \"2026-01-31\", \"City\": \"K\\u00f6ln\",\n  \"Amount\": 1234.50, \"Zip\": \"01067\"\n },\n {\"Order Date\": \"2026-02-01\", \"City\": \"A, \\\"B\\\"\", \"Amount\": null, \"Zip\": \"10115\"}\n]".as_bytes(),
    ];
    let expected = "2026-01-31,Köln,1234.50,01067\n2026-02-01,\"A, \"\"B\"\"\",,10115";
    for (number, content) in files.into_iter().enumerate() {
        let file = saved(&engine, &format!("Sales {number}.dat"), content);
        let output = engine.out(&["columns", "import", &file]);
        assert!(
            output.contains("(order_date date, city text, amount numeric(18,2), zip text)"),
            "{number}: {output}"
        );
        assert_eq!(
            rows(&engine, &format!("select * from sales_{number}")),
            expected,
            "{number}"
        );
        engine.out(&["columns", "import", &file, "--table", "sales_0"]);
    }
    for format in ["csv", "jsonl", "parquet", "arrow"] {
        let file = saved(&engine, &format!("again.{format}"), b"");
        engine.out(&[
            "sql",
            "select distinct * from sales_0 order by 1",
            "--output",
            &file,
        ]);
        engine.out(&["columns", "import", &file, "--replace"]);
        assert_eq!(rows(&engine, "select * from again"), expected, "{format}");
    }
}

#[test]
fn invalid_row_is_reported_by_line_and_options_control_its_handling() {
    let Some(engine) = Engine::start("columns-misfits") else {
        return;
    };
    engine.out(&["sql", "create table t (id int not null, day date)"]);
    let file = saved(
        &engine,
        "t.csv",
        b"id,day\n1,2026-01-01\n\n2,soon\n3,2026-01-03,more\nfour,2026-01-04\n",
    );
    let (code, output) = engine.run_failing(&["columns", "import", &file]);
    assert!(
        code == Some(1) && output.contains("line 4, column day: \"soon\" is not a valid date"),
        "{output}"
    );
    assert_eq!(rows(&engine, "select count(*) from t"), "0");
    assert!(
        engine
            .out(&["columns", "import", &file, "--on-error", "skip"])
            .contains("rows skipped: 3")
    );
    for _ in 0..2 {
        engine.out(&[
            "columns",
            "import",
            &file,
            "--on-error",
            "null",
            "--idempotency-key",
            "once",
        ]);
    }
    assert_eq!(
        rows(&engine, "select * from t"),
        "1,2026-01-01\n1,2026-01-01\n2,"
    );
    let doubtful = saved(&engine, "t.csv", b"id,day\n5,1/2/2027\n");
    assert!(
        engine
            .run_failing(&["columns", "import", &doubtful])
            .1
            .contains("--dates dmy")
    );
    engine.out(&["columns", "import", &doubtful, "--dates", "dmy"]);
    assert_eq!(
        rows(&engine, "select day from t where id = 5"),
        "2027-02-01"
    );
}

#[test]
fn the_commands_of_the_manual_work() {
    let Some(engine) = Engine::start("columns-manual") else {
        return;
    };
    let file = saved(
        &engine,
        "sales.csv",
        b"day,city,amount\n2026-01-01,Oslo,2.50\n2026-01-02,Oslo,10\n2026-01-02,Rome,3\n",
    );
    let manual = include_str!("../../README.md");
    assert!(manual.contains("engine columns import sales.csv"));
    engine.out(&["columns", "import", &file]);
    let query = manual
        .lines()
        .find_map(|line| line.strip_prefix("engine sql '")?.split('\'').next())
        .expect("it has a query");
    assert_eq!(
        engine.out(&["sql", query]),
        "city    sum\n────  ─────\nOslo  12.50\nRome   3.00\n(2 rows)\n"
    );
}

#[test]
fn uncertain_import_inferences_are_reported_or_avoided() {
    let Some(engine) = Engine::start("columns-guesses") else {
        return;
    };
    let files: [(&[u8], &str); 6] = [
        (b"{\"n\": NaN}\n{\"n\": 2}\n", "n bigint"),
        (b"n,ip\n1,10.100.200.123\n2,192.168.100.101\n", "ip text"),
        ("n,price\n1,$5.00\n2,€6.00\n".as_bytes(), "price text"),
        (b"amount\n1,5\n2,5\n", "amount numeric(18,2)"),
        (b"Ann,x\nBob,y\n", "assumed to be the header"),
        (
            b"n,city\n1,\xcc\xee\xf1\xea\xe2\xe0\n",
            "read as windows-1251",
        ),
    ];
    for (content, expected) in files {
        let file = saved(&engine, "t.csv", content);
        let done = engine.run(&["columns", "import", "--replace", &file]);
        let output = String::from_utf8_lossy(&[done.stdout, done.stderr].concat()).into_owned();
        assert!(output.contains(expected), "{output}");
    }
}

#[test]
fn rounding_a_typed_file_is_reported() {
    let Some(engine) = Engine::start("columns-rounding") else {
        return;
    };
    engine.out(&["sql", "create table t (kg int)"]);
    let file = saved(&engine, "t.parquet", b"");
    for (kg, is_rounded) in [
        ("2.0::float8", false),
        ("2.6::float8", true),
        ("2.00", false),
        ("2.01", true),
    ] {
        engine.out(&["sql", &format!("select {kg} as kg"), "--output", &file]);
        let notes = engine.run(&["columns", "import", &file]).stderr;
        assert_eq!(
            String::from_utf8_lossy(&notes).contains("column kg: rounded"),
            is_rounded,
            "{kg}"
        );
    }
}
