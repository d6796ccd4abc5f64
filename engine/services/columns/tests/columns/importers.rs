//! One table gives the same values through every importer of the engine, or a rejection that names the ambiguity.
#![allow(clippy::disallowed_methods)]

use crate::{Node, odd_input::post, rows};
use holdfast_fixtures::Engine;
use serde_json::Value;
use std::io::Write;

const IMPORTERS: [(&str, Importer); 5] = [
    ("columns", columns),
    ("search", search),
    ("experiments", experiments),
    ("payouts", payouts),
    ("invoices", invoices),
];

/// Returns the sum of the amounts that were imported, or the error message.
type Importer = fn(&Case<'_>) -> Result<f64, String>;

struct Case<'a> {
    engine: &'a Engine,
    /// A name for its table and its index.
    name: String,
    file: String,
    options: &'a [(&'a str, &'a str)],
}

impl Case<'_> {
    fn import(&self, command: &[&str]) -> Result<String, String> {
        let flags = self.options.iter();
        let flags: Vec<_> = flags
            .map(|(name, value)| format!("--{name}={value}"))
            .collect();
        let mut arguments = [command, &[&self.file]].concat();
        arguments.extend(flags.iter().map(String::as_str));

        let output = self.engine.run(&arguments);
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into());
        }
        Ok(String::from_utf8_lossy(&output.stdout).into())
    }

    /// Runs a query for names and amounts.
    fn sum(&self, sql: &str) -> f64 {
        let all = rows(self.engine, sql);
        assert!(all.contains("\"Müller, A\","), "{all}");
        all.lines().map(|row| number(row.rsplit(',').next())).sum()
    }
}

fn number(text: Option<&str>) -> f64 {
    text.and_then(|text| text.parse().ok())
        .unwrap_or_else(|| panic!("{text:?} is not a number"))
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect(text)
}

fn columns(case: &Case<'_>) -> Result<f64, String> {
    case.import(&["columns", "import", "--table", &case.name])?;
    Ok(case.sum(&format!("select name, amount from {}", case.name)))
}

fn search(case: &Case<'_>) -> Result<f64, String> {
    case.import(&["search", "index", &case.name])?;
    let all = case
        .engine
        .out(&["search", "query", &case.name, "*", "--json"]);
    assert!(all.contains("\"Müller, A\""), "{all}");

    let reply = json(&all);
    let hits = reply["hits"].as_array().expect(&all);
    Ok(hits
        .iter()
        .map(|hit| hit["document"]["amount"].as_f64().expect(&all))
        .sum())
}

fn experiments(case: &Case<'_>) -> Result<f64, String> {
    // The field of the amount has another name here.
    let options: Vec<_> = case
        .options
        .iter()
        .map(|&(name, value)| {
            (
                name,
                if name == "columns" {
                    "value=Paid"
                } else {
                    value
                },
            )
        })
        .collect();
    let case = Case {
        name: case.name.clone(),
        file: case.file.clone(),
        options: &options,
        ..*case
    };
    case.import(&["experiments", "events", "--columns=unit=name"])?;

    let sum = case.sum("select unit, value from experiment_events");
    case.engine.out(&["sql", "delete from experiment_events"]);
    Ok(sum)
}

fn payouts(case: &Case<'_>) -> Result<f64, String> {
    let reply = json(&case.import(&["payouts", "import", "--dry-run", "--json"])?);
    Ok(number(reply["departures"][0]["total"].as_str()))
}

fn invoices(case: &Case<'_>) -> Result<f64, String> {
    let query = case.options.iter();
    let query: Vec<_> = query
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let target = format!("/v1/invoices/sheets?{}", query.join("&"));
    let (status, body) = post(
        case.engine.port,
        &target,
        &std::fs::read(&case.file).unwrap(),
    );
    let body = String::from_utf8(body).unwrap();
    if status != 200 {
        return Err(body);
    }

    assert!(body.contains("\"Müller, A\""), "{body}");
    let reply = json(&body);
    let lines = reply["draft"]["lines"].as_array().expect(&body);
    Ok(lines
        .iter()
        .map(|line| number(line["price"].as_str()))
        .sum())
}

/// A table of two rows, of which the second has the amount 7.
fn table(separator: &str, amount: &str) -> String {
    let rows = [
        ["ts", "name", "event", "iban", "amount"],
        [
            "2026-03-02",
            "\"Müller, A\"",
            "buy",
            "DE02120300000000202051",
            amount,
        ],
        ["2026-03-03", "Jörg", "buy", "DE02500105170137075030", "7"],
    ];
    rows.map(|cells| cells.join(separator) + "\n").concat()
}

/// Imports a file everywhere. The named importers must reject it for its decimal mark.
fn check(
    engine: &Engine,
    content: &[u8],
    options: &[(&str, &str)],
    amount: f64,
    rejecting: &[&str],
) {
    let name = format!(
        "t{:x}",
        xxhash_rust::xxh3::xxh3_64(&[content, format!("{options:?}").as_bytes()].concat())
    );
    let file = engine.data_dir().join(format!("{name}.csv"));
    std::fs::write(&file, content).unwrap();
    let case = Case {
        engine,
        name,
        file: file.display().to_string(),
        options,
    };

    for (importer, import) in IMPORTERS {
        let context = format!("{importer} {options:?} {}", content.escape_ascii());
        match import(&case) {
            Err(message) if rejecting.contains(&importer) => {
                assert!(
                    message.contains("decimal mark or a thousands separator"),
                    "{context}: {message}"
                );
            }
            result => {
                assert!(!rejecting.contains(&importer), "{context}: {result:?}");
                assert_eq!(result, Ok(amount + 7.0), "{context}");
            }
        }
    }
}

fn start(test: &str) -> Option<Engine> {
    let engine = Node::start(test, &["ledger.enabled=true"])?.engine;
    let account = "payouts set-account main --name Meadow --iban DE89370400440532013000";
    engine.out(&account.split(' ').collect::<Vec<_>>());
    engine.out(&["payouts", "set-rail", "sepa"]);
    Some(engine)
}

#[test]
fn all_importers_accept_the_same_delimiters_encodings_and_number_formats() {
    let Some(engine) = start("importers-spellings") else {
        return;
    };
    let plain = table(",", "1234.50");
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(plain.as_bytes()).unwrap();

    for content in [
        table(", ", "1234.50").into_bytes(),
        table(";", "1.234,50 €").into_bytes(),
        table("\t", "1 234,50").into_bytes(),
        format!("\u{feff}{plain}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect(),
        // Windows-1252.
        plain.chars().map(|letter| letter as u8).collect(),
        gzip.finish().unwrap(),
    ] {
        check(&engine, &content, &[], 1234.5, &[]);
    }
    check(
        &engine,
        table(";", "1,23,456.50").as_bytes(),
        &[],
        123_456.5,
        &[],
    );
}

#[test]
fn importers_agree_on_an_ambiguous_number_or_require_the_decimal_option() {
    let Some(engine) = start("importers-ambiguous") else {
        return;
    };
    let strict = ["experiments", "payouts", "invoices"];
    for (separator, cell, amount, rejecting) in [
        (";", "1.250", 1250.0, &strict[..]),
        (";", "1,250", 1.25, &strict),
        ("\t", "1,250", 1250.0, &strict),
        (",", "\"1,250\"", 1250.0, &strict),
        (",", "1.250", 1.25, &strict[1..]),
    ] {
        check(
            &engine,
            table(separator, cell).as_bytes(),
            &[],
            amount,
            rejecting,
        );
    }

    let odd = table("~", "1.250").replace("amount", "Paid");
    let macintosh: Vec<u8> = odd
        .chars()
        .map(|c| match c {
            'ü' => 0x9F,
            'ö' => 0x9A,
            ascii => ascii as u8,
        })
        .collect();
    for (decimal, amount) in [("point", 1.25), ("comma", 1250.0)] {
        let options = [
            ("encoding", "macintosh"),
            ("delimiter", "~"),
            ("decimal", decimal),
            ("columns", "amount=Paid"),
        ];
        check(&engine, &macintosh, &options, amount, &[]);
    }
}
