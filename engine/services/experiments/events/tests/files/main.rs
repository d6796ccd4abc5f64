//! Files as people export them, through the public interface.

mod csv;
mod exports;
mod json;
mod properties;
mod times;
mod values;

use holdfast_events::{Fault, Kind, Options, Summary, format_time, read};
use std::io::Read;

const T: &str = "2026-03-02T14:05:06Z";

/// The rows of a file, each as its fields with blanks between them, and the summary.
type Outcome = Result<(Vec<String>, Summary), Fault>;

fn options(json: &str) -> Options {
    serde_json::from_str(json).unwrap()
}

fn run(kind: Kind, source: &mut dyn Read, options: &Options) -> Outcome {
    let mut rows = Vec::new();
    let summary = read(kind, source, options, &mut |row| {
        let time = format_time(row.time).replace(T, "@");
        let value = row.value.map(|value| value.to_string());
        let fields = [
            Some(&*time),
            Some(row.unit),
            Some(row.name),
            value.as_deref(),
            row.id,
            row.experiment,
            row.cluster,
        ];
        rows.push(fields.into_iter().flatten().collect::<Vec<_>>().join(" "));
        Ok(())
    })?;
    assert_eq!(summary.rows, rows.len() as u64);
    assert!(summary.notes.len() <= 20);
    Ok((rows, summary))
}

/// Reads events, in which `@` stands for the time [`T`].
fn events(text: &str, settings: &str) -> Outcome {
    run(
        Kind::Events,
        &mut text.replace('@', T).as_bytes(),
        &options(settings),
    )
}

#[track_caller]
fn assert_rows(text: &str, settings: &str, expected: &str) {
    let rows = events(text, settings).map(|(rows, _)| rows.join("|"));
    assert_eq!(rows.as_deref(), Ok(expected), "{text:.300}");
}

#[track_caller]
fn assert_rejected(text: &str, settings: &str, expected: &str) {
    let error = events(text, settings)
        .map(|(rows, _)| rows.len())
        .expect_err(text)
        .to_string();
    assert!(error.contains(expected), "{text:.300}: {error}");
}

#[track_caller]
fn assert_noted(text: &str, settings: &str, expected: &str) {
    let notes = events(text, settings).unwrap().1.notes;
    assert!(
        notes.iter().any(|note| note.contains(expected)),
        "{text}: {notes:?}"
    );
}

#[test]
fn options_are_checked() {
    for bad in [
        r#"{"time_zone":"Mars/Base"}"#,
        r#"{"time_zone":"IST"}"#,
        r#"{"columns":{"user":"a"}}"#,
        r#"{"columns":{"unit":""}}"#,
    ] {
        assert!(options(bad).check().is_err(), "{bad}");
    }
    assert_eq!(
        options(r#"{"time_zone":"+05:30","dates":"dmy","decimal":"comma","on_error":"skip"}"#)
            .check(),
        Ok(())
    );
}

#[test]
fn callback_error_is_reported_as_a_row_error() {
    let text = format!("time,user,variant\n{T},a,x\n{T},b,y\n");
    let attempt = |settings| {
        read(
            Kind::Exposures,
            &mut text.as_bytes(),
            &options(settings),
            &mut |row| match row.name {
                "x" => Ok(()),
                _ => Err("no such variant".into()),
            },
        )
    };
    assert_eq!(
        attempt("{}").unwrap_err().to_string(),
        "line 3: no such variant"
    );
    let summary = attempt(r#"{"on_error":"skip"}"#).unwrap();
    assert_eq!((summary.rows, summary.skipped), (1, 1));
    assert_eq!(summary.notes, ["Skipped line 3: no such variant."]);
}

#[test]
fn other_formats_are_rejected_by_name() {
    for (mut start, name) in [
        (&b"PK\x03\x04"[..], "xlsx"),
        (b"\x1F\x8B\x08", "gzip"),
        (b"PAR1\x15", "Parquet"),
    ] {
        assert!(
            run(Kind::Events, &mut start, &Options::default())
                .unwrap_err()
                .reason
                .contains(name)
        );
    }
}

#[test]
fn encodings_are_detected() {
    let text = format!(
        "time,user,event\n{}{T},Jürgen,€\n",
        format!("{T},a,b\n").repeat(200_000)
    );
    let units = || text.encode_utf16();
    for bytes in [
        format!("\u{FEFF}{text}").into_bytes(),
        [0xFEFF]
            .into_iter()
            .chain(units())
            .flat_map(u16::to_le_bytes)
            .collect(),
        [0xFEFF]
            .into_iter()
            .chain(units())
            .flat_map(u16::to_be_bytes)
            .collect(),
        encoding_rs::WINDOWS_1252.encode(&text).0.into_owned(),
    ] {
        let (rows, _) = run(Kind::Events, &mut bytes.as_slice(), &Options::default()).unwrap();
        assert_eq!((rows.len(), &*rows[200_000]), (200_001, "@ Jürgen €"));
    }
}
