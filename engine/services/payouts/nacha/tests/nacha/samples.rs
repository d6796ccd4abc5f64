//! The public samples and tables.

use crate::checker;
use holdfast_fixtures::public;
use holdfast_nacha::{
    Correction, File, NoticeKind, Record, change_meaning, is_nacha, read, return_reason,
};
use serde_json::Value;
use std::{fs, path::Path};

fn sample(path: &Path) -> File {
    let bytes = fs::read(path).expect("a sample");
    assert!(is_nacha(&bytes), "{path:?}");
    let file = read(&bytes).unwrap_or_else(|fault| panic!("{path:?}: {fault}"));
    assert_eq!(file.faults, [], "{path:?}");
    file
}

fn json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("a table")).expect("JSON")
}

fn records(file: &File) -> Vec<&Record> {
    let mut records = vec![&file.header];
    for batch in &file.batches {
        records.push(&batch.header);
        for entry in &batch.entries {
            records.push(&entry.detail);
            records.extend(&entry.addenda);
        }
        records.push(&batch.control);
    }
    records.push(&file.control);
    records
}

#[test]
fn all_sample_fields_match_the_reference_checker() {
    let Some(data) = public("nacha") else { return };
    let mut arguments = vec!["--show".into()];
    let mut ours = Vec::new();
    for directory in ["entries", "returns", "changes"] {
        for entry in fs::read_dir(data.join(directory)).expect("a folder") {
            let path = entry.expect("an entry").path();
            for record in records(&sample(&path)) {
                ours.push(record.line().to_string());
                let filled = record.fields().filter(|(_, value)| !value.is_empty());
                ours.extend(filled.map(|(name, value)| format!("    {name}: {value}")));
            }
            arguments.push(path);
        }
    }
    assert!(arguments.len() > 29);
    let Some(shown) = checker(&arguments) else {
        return;
    };
    assert_eq!(ours.len(), shown.lines().count());
    for (ours, theirs) in ours.iter().zip(shown.lines()) {
        let is_title = !theirs.starts_with(' ') && theirs.starts_with(&format!("{ours}:"));
        assert!(is_title || ours == theirs, "{ours} is not {theirs}");
    }
}

#[test]
fn rejected_change_addenda_matches_the_reference_record_layout() {
    let Some(data) = public("nacha") else { return };
    let line = "798C65121042880000001      121042881918171614                   C010000088     091012980000088";
    let text = fs::read_to_string(data.join("changes/cor-read.ach")).expect("a sample");
    let text = text.replace(text.lines().nth(3).expect("addenda"), line);
    let file = read(text.as_bytes()).expect("a file");
    let table = json(&data.join("records.json"));
    let expected = table["7-98-refused"]["fields"]
        .as_array()
        .expect("fields")
        .iter()
        .map(|field| {
            let column = |key: &str| field[key].as_u64().expect("a column") as usize;
            (
                field["name"].as_str().expect("a name"),
                line[column("from") - 1..column("to")].trim(),
            )
        });
    let addenda = &file.batches[0].entries[0].addenda[0];
    assert_eq!(
        addenda.fields().collect::<Vec<_>>(),
        expected.collect::<Vec<_>>()
    );
    assert_eq!(addenda.get("change_code"), Some("C01"));
    assert_eq!(
        file.notices()[0].kind,
        NoticeKind::RejectedChange { code: "C65".into() }
    );
}

#[test]
fn notices_name_the_original_entry() {
    let Some(data) = public("nacha") else { return };
    let returned = |code: &str, information: &str| NoticeKind::Return {
        code: code.into(),
        information: information.into(),
    };
    let changed = |account: &str| NoticeKind::Change {
        code: "C01".into(),
        correction: Correction {
            account: Some(account.into()),
            ..Correction::default()
        },
    };
    let check = |name: &str, index: usize, expected: &str, kind| {
        let notice = &sample(&data.join(format!("{name}.ach"))).notices()[index];
        let side = if notice.is_credit { "credit" } else { "debit" };
        let trace = notice.trace;
        let amount = notice.amount;
        let id = &notice.id;
        let account = &notice.account;
        assert_eq!(
            format!("{trace:015} {side} {amount} {id} {account} {}", notice.name),
            expected
        );
        assert_eq!(notice.kind, kind);
    };
    check(
        "returns/return-WEB",
        0,
        "091400600000001 debit 12354 MjMxNDAwMjAtOGQ 123456789 Paul Jones",
        returned("R01", ""),
    );
    check(
        "returns/return-WEB",
        1,
        "091400600000003 credit 4565 NmRjZTJmMzItMGN 867530999999 Bob Marley",
        returned("R03", ""),
    );
    check(
        "returns/iat-addenda99",
        0,
        "231380100000001 credit 100000 987465493213987 123456789 BEK Enterprises",
        returned("R01", "Authorization Revoked"),
    );
    check(
        "returns/dishonored-return",
        1,
        "059999990000301 debit 23000 45689033 744-5678-99 Adam Decaf",
        NoticeKind::Dishonored { code: "R68".into() },
    );
    check(
        "returns/contested-return",
        0,
        "059999990000301 credit 100000000 ABC##jvkdjfuiwn 123456789 Wade Arnold",
        NoticeKind::Contested { code: "R71".into() },
    );
    check(
        "changes/cor-read",
        0,
        "121042880000001 credit 0 location #23 744-5678-99 Best Co. #23",
        changed("1918171614"),
    );
    check(
        "entries/ctx-debit",
        0,
        "121042880000001 debit 100000000 45689033 12345678 Receiver Company",
        NoticeKind::Forward,
    );
}

#[test]
fn broken_samples_are_tolerated_or_rejected_at_their_level() {
    let Some(data) = public("nacha/broken") else {
        return;
    };
    for (name, entries) in [
        ("cie-credit", 1),
        ("short-line", 1),
        ("long-line", 1),
        ("extended-ascii", 6),
    ] {
        assert_eq!(
            sample(&data.join(format!("{name}.ach"))).notices().len(),
            entries
        );
    }
    let broken = |name: &str| {
        let bytes = fs::read(data.join(name)).expect("a sample");
        assert!(is_nacha(&bytes));
        read(&bytes).map_err(|fault| fault.to_string())
    };
    assert_eq!(
        broken("return-no-batch-header.ach"),
        Err("line 1, entry detail: a file must begin with a file header".into())
    );
    assert_eq!(
        broken("ppd-mixedDebitCredit-invalid.ach"),
        Err(r#"line 1, file header, immediate origin: must be 9 digits, or 10 letters and digits, but is "000TESTER""#.into())
    );
    let file = broken("iat-invalidBatchControl.ach").expect("a sound frame");
    let faults: Vec<_> = file
        .faults
        .iter()
        .map(|fault| (fault.line, fault.field))
        .collect();
    assert_eq!(
        faults,
        [
            (11, Some("originating_dfi_identification")),
            (13, Some("transaction_code"))
        ]
    );
    assert_eq!((file.batches.len(), file.notices().len()), (1, 0));
}

#[test]
fn return_and_change_codes_match_the_reference_tables() {
    let Some(data) = public("nacha") else { return };
    let returns = json(&data.join("return-codes.json"));
    let changes = json(&data.join("change-codes.json"));
    let row = |table: &Value, code: &str| {
        table
            .as_array()
            .expect("rows")
            .iter()
            .find(|row| row["code"] == code)
            .cloned()
    };
    for number in 0..100 {
        let code = format!("R{number:02}");
        let change = format!("C{number:02}");
        assert_eq!(
            change_meaning(&change).is_some(),
            row(&changes, &change).is_some(),
            "{change}"
        );
        let reason = return_reason(&code);
        let row = row(&returns, &code);
        assert_eq!(reason.is_some(), row.is_some(), "{code}");
        if let Some((reason, row)) = reason.zip(row) {
            assert!(
                reason.account_is_unusable || row["counts_as"] != "administrative",
                "{code}"
            );
            assert!(
                !reason.account_is_unusable || row["may_be_presented_again"].is_null(),
                "{code}"
            );
        }
    }
}
