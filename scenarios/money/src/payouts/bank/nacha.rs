//! The bank's parser and writer for ACH files.

use super::Instruction;
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::json;

const PROPERTY: &str = "file-format";
const HASH_MODULUS: u64 = 10_000_000_000;

/// The file header, batch header and entry of a transfer.
pub type Records = [String; 3];

fn number(field: &str) -> u64 {
    field.parse().unwrap_or(0)
}

fn is_credit(record: &str) -> bool {
    record.starts_with("622") || record.starts_with("632")
}

pub fn is_debit(record: &str) -> bool {
    record.starts_with('6') && !is_credit(record)
}

fn sum(records: &[&str], is_counted: fn(&str) -> bool) -> u64 {
    let entries = records.iter().filter(|record| is_counted(record));
    entries.map(|entry| number(&entry[29..39])).sum()
}

/// Returns the number of entries and addenda, and the fields of a control record with their hash, debits and credits.
fn totals(records: &[&str]) -> (usize, String) {
    let count = records
        .iter()
        .filter(|record| record.starts_with(['6', '7']));
    let entries = records.iter().filter(|record| record.starts_with('6'));
    let hash = entries.map(|entry| number(&entry[3..11])).sum::<u64>() % HASH_MODULUS;
    let debits = sum(records, is_debit);
    let credits = sum(records, is_credit);
    (
        count.count(),
        format!("{hash:010}{debits:012}{credits:012}"),
    )
}

pub(super) fn parse(text: &str) -> Checked<Vec<Instruction>> {
    let lines: Vec<&str> = text.lines().collect();
    let malformed = lines
        .iter()
        .find(|line| line.len() != 94 || !line.is_ascii());
    expect_equal(
        PROPERTY,
        "record that is not 94 ASCII characters",
        None,
        malformed,
    )?;
    expect_equal(
        PROPERTY,
        "records after the last block",
        0,
        lines.len() % 10,
    )?;

    let filler = "9".repeat(94);
    let records: Vec<&str> = lines
        .iter()
        .copied()
        .take_while(|line| *line != filler)
        .collect();
    let [header, body @ .., control] = &records[..] else {
        return expect_equal(PROPERTY, "records", 2, records.len()).map(|()| Vec::new());
    };
    expect_equal(
        PROPERTY,
        "file header",
        ("101", "094101"),
        (&header[..3], &header[34..40]),
    )?;

    let batches: Vec<&[&str]> = body
        .split_inclusive(|record| record.starts_with('8'))
        .collect();
    let (count, sums) = totals(body);
    let blocks = records.len().div_ceil(10);
    let expected = format!("9{:06}{blocks:06}{count:08}{sums}", batches.len());
    expect_equal(
        PROPERTY,
        "file control",
        expected.as_str(),
        control.trim_end(),
    )?;

    let mut instructions = Vec::new();
    for (index, batch) in batches.into_iter().enumerate() {
        check_batch(batch, index + 1, &header[4..12])?;
        let offsets = batch.iter().filter(|record| is_debit(record));
        let offsets = offsets.map(|entry| {
            let is_balanced = number(&entry[29..39]) == sum(batch, is_credit);
            json!([
                &entry[1..3],
                &entry[3..12],
                entry[12..29].trim_end(),
                is_balanced
            ])
        });
        let offsets = json!(Vec::from_iter(offsets));
        for pair in batch.windows(2).filter(|pair| is_credit(pair[0])) {
            let mut instruction = parse_entry([header, batch[0], pair[0]], pair[1])?;
            instruction.fields["offsets"] = offsets.clone();
            instructions.push(instruction);
        }
    }
    Ok(instructions)
}

fn check_batch(batch: &[&str], position: usize, bank: &str) -> Checked {
    let header = batch[0];
    let class = if batch.iter().any(|record| is_debit(record)) {
        "200"
    } else {
        "220"
    };
    let trailer = format!("{bank}{position:07}");
    expect_equal(
        PROPERTY,
        "batch header",
        ("5", class, "1", trailer.as_str()),
        (&header[..1], &header[1..4], &header[78..79], &header[79..]),
    )?;

    let (count, sums) = totals(batch);
    let control = format!(
        "8{class}{count:06}{sums}{}{:25}{trailer}",
        &header[40..50],
        ""
    );
    expect_equal(
        PROPERTY,
        "batch control",
        control.as_str(),
        batch[batch.len() - 1],
    )?;

    let entries = batch.iter().filter(|record| record.starts_with('6'));
    let traces: Vec<&str> = entries.map(|entry| &entry[79..]).collect();
    let is_valid = traces.is_sorted_by(|previous, next| previous < next)
        && traces.iter().all(|trace| trace.starts_with(bank));
    expect_equal(
        PROPERTY,
        format!("whether {traces:?} ascend and name the bank"),
        true,
        is_valid,
    )
}

fn parse_entry(records: [&str; 3], next: &str) -> Checked<Instruction> {
    let [header, batch, entry] = records;
    let has_addenda = next.starts_with('7');
    expect_equal(
        PROPERTY,
        "addenda indicator",
        u64::from(has_addenda),
        number(&entry[78..79]),
    )?;
    if has_addenda {
        expect_equal(
            PROPERTY,
            "addenda",
            ("705", "0001", &entry[87..]),
            (&next[..3], &next[83..87], &next[87..]),
        )?;
    }

    let fields = json!({
        "created": [&header[23..29], &header[33..34]],
        "payer": [header[3..13].trim(), &header[13..23], batch[4..20].trim().to_uppercase(), &batch[40..50]],
        "class": &batch[50..53],
        "description": batch[53..63].trim(),
        "is_same_day": batch[63..].starts_with("SD"),
        "date": format!("20{}-{}-{}", &batch[69..71], &batch[71..73], &batch[73..75]),
        "code": &entry[1..3],
        "bank": &entry[3..12],
        "account": entry[12..29].trim_end(),
        "amount": number(&entry[29..39]),
        "name": entry[54..76].trim_end().to_uppercase(),
        "trace": &entry[87..],
        "reference": if has_addenda { next[3..83].trim_end().to_uppercase() } else { String::new() },
    });
    Ok(Instruction {
        fields,
        ach_records: Some(records.map(str::to_owned)),
    })
}

/// Returns the records without the entry's id, which banks need not echo.
pub fn without_id([header, batch, entry]: Records) -> Records {
    [
        header,
        batch,
        format!("{}{:15}{}", &entry[..39], "", &entry[54..]),
    ]
}

/// Builds a file with one return (`R..`) or one notification of change (`C..`).
pub fn response([header, batch, entry]: &Records, code: &str, data: &str) -> String {
    let (class, addenda_type, amount) = if code.starts_with('C') {
        ("COR", 98, 0)
    } else {
        (&batch[50..53], 99, number(&entry[29..39]))
    };
    let bank = &entry[3..11];
    let trace = &entry[79..];
    let sums = format!("00{bank}{:012}{amount:012}", 0);
    let records = [
        header.clone(),
        format!("{}{class}{}", &batch[..50], &batch[53..]),
        format!(
            "6{}1{}{amount:010}{}1{trace}",
            &entry[1..2],
            &entry[3..29],
            &entry[39..78]
        ),
        format!("7{addenda_type}{code}{trace}      {bank}{data:44}{trace}"),
        format!(
            "8{}000002{sums}{}{:25}{}",
            &batch[1..4],
            &batch[40..50],
            "",
            &batch[79..]
        ),
        format!("900000100000100000002{sums}"),
    ];
    records.join("\n")
}

/// Builds a file that sends an entry back, with a code such as `REJ06030` in columns 80 to 87.
pub fn rejection([header, batch, entry]: &Records, code: &str) -> String {
    let entry = format!("{}0{code}{}", &entry[..78], &entry[87..]);
    let (_, sums) = totals(&[&entry]);
    let batch_control = format!(
        "8{}000001{sums}{}{:25}{}",
        &batch[1..4],
        &batch[40..50],
        "",
        &batch[79..]
    );
    format!("{header}\n{batch}\n{entry}\n{batch_control}\n900000100000100000001{sums}")
}
