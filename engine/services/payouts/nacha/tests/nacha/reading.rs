//! Files as banks send them, faults at each level, and corruption.

use crate::{credit, order, written};
use holdfast_nacha::{Class, Correction, Credit, Notice, NoticeKind, is_nacha, read};
use proptest::{
    prelude::*,
    sample::Index,
    test_runner::{Config, RngSeed},
};

/// Overwrites a line from a column on, both counted from 1.
fn edit(text: &str, line: usize, column: usize, new: &str) -> String {
    let start = (line - 1) * 95 + column - 1;
    format!("{}{new}{}", &text[..start], &text[start + new.len()..])
}

/// Two batches: entries on lines 3 and 5 with their control on line 7, and one on line 9. Line 12 is the file control.
fn payments() -> String {
    let entries = [(Class::Ppd, 1), (Class::Ppd, 2), (Class::Ccd, 3)];
    let credits = entries.map(|(class, sequence)| Credit {
        class,
        text: Some("Thanks".into()),
        ..credit(sequence)
    });
    written(&order(credits.into()))
}

/// The same payments as returns, whose own trace numbers descend.
fn returns() -> String {
    [(3, 1), (5, 2), (9, 3)]
        .into_iter()
        .fold(payments(), |text, (line, sequence)| {
            let trace = format!("23138010000000{}", 9 - sequence);
            let addenda = format!(
                "799R0312104288000000{sequence}      23138010{:44}{trace}",
                ""
            );
            edit(
                &edit(&edit(&text, line, 2, "21"), line, 80, &trace),
                line + 1,
                1,
                &addenda,
            )
        })
}

fn notices(bytes: impl AsRef<[u8]>) -> Vec<Notice> {
    assert!(is_nacha(bytes.as_ref()));
    let file = read(bytes.as_ref()).expect("a file");
    assert_eq!(file.faults, []);
    file.notices()
        .into_iter()
        .map(|notice| Notice { line: 0, ..notice })
        .collect()
}

#[test]
fn line_endings_padding_and_encodings_do_not_affect_parsing() {
    let text = returns();
    let expected = notices(&text);
    assert_eq!(
        expected
            .iter()
            .map(|notice| notice.trace % 10)
            .collect::<Vec<_>>(),
        [1, 2, 3]
    );
    let bare: Vec<_> = text.lines().take(12).map(str::trim_end).collect();
    let ends = ["", "\r", "\r\n", "\r\r\n", "\n\n", "  \n"].map(|end| text.replace('\n', end));
    let others = [
        bare.join("\n"),
        bare.concat(),
        format!("\u{feff}\n{text}\u{1a}"),
    ];
    for variant in ends.into_iter().chain(others) {
        assert_eq!(notices(&variant), expected, "{variant:?}");
    }
    let marked = format!("\u{feff}{text}");
    let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert_eq!(notices(utf16), expected);
    for first in [
        text.clone(),
        text.trim_end().into(),
        format!("{text}\u{1a}\u{feff}"),
        bare.join("\n") + "\n",
    ] {
        assert_eq!(
            notices(first + &text),
            [&expected[..], &expected[..]].concat()
        );
    }
}

#[test]
fn non_ascii_characters_do_not_shift_fields() {
    let characters = returns().replace("Ada", "Adé");
    let bytes = returns().replace("Ada Lovelace ", "Adé Lovelace");
    let latin1: Vec<u8> = characters
        .chars()
        .map(|character| character as u8)
        .collect();
    let expected: Vec<_> = notices(returns())
        .into_iter()
        .map(|notice| Notice {
            name: "Adé Lovelace".into(),
            ..notice
        })
        .collect();
    assert_eq!(notices(latin1), expected);
    for text in [characters, bytes] {
        assert_eq!(notices(text.replace('\n', "")), expected);
        assert_eq!(notices(text), expected);
    }
}

#[test]
fn a_file_may_have_no_entries() {
    assert_eq!(
        notices(format!("{}9000000000001{:042}", &returns()[..95], 0)),
        []
    );
}

#[test]
fn other_formats_are_not_detected_as_ach() {
    for text in [
        "",
        "<?xml version=\"1.0\"?>",
        "101,Ada,12.00\n",
        ":20:STATEMENT",
        "01,121042882,123456789,270301",
    ] {
        assert!(!is_nacha(text.as_bytes()) && read(text.as_bytes()).is_err());
    }
}

/// Checks the ids of the entries that are kept, and the place of the first fault.
fn check(text: &str, expected_ids: &str, location: &str) {
    let (ids, fault) = match read(text.as_bytes()) {
        Ok(file) => (
            file.notices().into_iter().map(|notice| notice.id).collect(),
            file.faults[0].clone(),
        ),
        Err(fault) => ("rejected".to_owned(), fault),
    };
    assert!(
        ids == expected_ids && fault.to_string().starts_with(&format!("line {location}")),
        "{ids}; {fault}"
    );
}

#[test]
fn a_fault_in_an_entry_rejects_only_the_entry() {
    let payments = payments();
    let returns = returns();
    check(
        &edit(&returns, 3, 12, "5"),
        "P2P3",
        "3, entry detail, check digit",
    );
    check(
        &edit(&returns, 3, 2, "20"),
        "P2P3",
        "3, entry detail, transaction code",
    );
    check(
        &edit(&returns, 3, 79, "0"),
        "P2P3",
        "3, entry detail, addenda record ind",
    );
    check(
        &edit(&returns, 4, 2, "97"),
        "P2P3",
        "4, addenda, addenda type code",
    );
    check(
        &edit(&returns, 4, 4, "X03"),
        "P2P3",
        "4, return addenda, code",
    );
    check(
        &edit(&returns, 6, 21, " "),
        "P1P3",
        "6, return addenda, original entry",
    );
    check(
        &edit(&payments, 3, 2, "21"),
        "P2P3",
        "3, entry detail, transaction code",
    );
    check(
        &edit(&payments, 3, 2, "23"),
        "P2P3",
        "3, entry detail, amount",
    );
    check(
        &edit(&payments, 4, 94, "2"),
        "P2P3",
        "4, addenda 05, entry detail seq",
    );
    check(
        &returns.replacen("Ada", "Adah", 1),
        "P2P3",
        "3, entry detail: must have 94",
    );
}

#[test]
fn a_fault_in_a_batch_rejects_only_the_batch() {
    let payments = payments();
    let returns = returns();
    check(&edit(&returns, 3, 39, "x"), "P3", "3, entry detail, amount");
    check(
        &edit(&returns, 3, 39, "9"),
        "P3",
        "7, batch control, total credit",
    );
    check(
        &edit(&returns, 7, 20, "9"),
        "P3",
        "7, batch control, entry hash",
    );
    check(
        &edit(&returns, 11, 94, "9"),
        "P1P2",
        "11, batch control, batch number",
    );
    check(
        &edit(&returns, 8, 51, "XYZ"),
        "P1P2",
        "8, batch header, standard entry",
    );
    check(
        &edit(&payments, 3, 87, "9"),
        "P3",
        "5, entry detail, trace number",
    );
}

#[test]
fn invalid_file_header_control_or_structure_rejects_the_file() {
    let returns = returns();
    check(
        &edit(&returns, 1, 26, "13"),
        "rejected",
        "1, file header, file creation",
    );
    check(&edit(&returns, 7, 1, "5"), "rejected", "7, batch header: ");
    for (column, field) in [
        (7, "batch"),
        (13, "block"),
        (21, "entry addenda"),
        (31, "entry hash"),
        (43, "total debit"),
        (55, "total credit"),
    ] {
        check(
            &edit(&returns, 12, column, "7"),
            "rejected",
            &format!("12, file control, {field}"),
        );
    }
    check(
        &returns[..95 * 11],
        "rejected",
        "11, file control: the file ends",
    );
    check(
        &returns[..95 * 5 + 9],
        "rejected",
        "6, batch control: the file ends",
    );
    check(&format!("{returns}Regards"), "rejected", "21, record: ");
}

#[test]
fn corrections_parse_with_any_spacing_and_never_partially() {
    for (code, data, expected) in [
        ("C01", "  744-5678", "/744-5678//"),
        ("C02", "091400606", "091400606///"),
        (
            "C03",
            "091400606   12345678901234567",
            "091400606/12345678901234567//",
        ),
        ("C03", "091400606 42", "091400606/42//"),
        ("C04", "Ada King", "///Ada King"),
        ("C05", "32", "//true/"),
        ("C06", "4711                22", "/4711/false/"),
        (
            "C07",
            "0914006061234567890123456732",
            "091400606/12345678901234567/true/",
        ),
        (
            "C07",
            "091400606 12345678901234567 22",
            "091400606/12345678901234567/false/",
        ),
        ("C01", "", "other"),
        ("C02", "0914006061", "other"),
        ("C03", "091400607   42", "other"),
        ("C05", "52", "other"),
        ("C06", "471122", "other"),
        ("C07", "091400606 4711 42", "other"),
        ("C09", "P17", "other"),
    ] {
        let text = edit(&edit(&returns(), 4, 2, &format!("98{code}")), 4, 36, data);
        let parts: Vec<_> = expected.split('/').collect();
        let part = |index: usize| Some(parts[index].to_owned()).filter(|part| !part.is_empty());
        let correction = match expected {
            "other" => Correction {
                other: Some(data.into()),
                ..Correction::default()
            },
            _ => Correction {
                routing: part(0),
                account: part(1),
                savings: parts[2].parse().ok(),
                name: part(3),
                other: None,
            },
        };
        assert_eq!(
            notices(text)[0].kind,
            NoticeKind::Change {
                code: code.into(),
                correction
            }
        );
    }
}

proptest! {
    #![proptest_config(Config { cases: 4000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn corruption_never_changes_an_amount_or_loses_an_entry_silently(
        position: Index,
        removed in prop_oneof![0..3usize, Just(95), 0..400usize],
        inserted in prop_oneof!["[0-9]", "[0-9 \n\ré€]{0,3}"].prop_map(String::into_bytes).boxed().prop_union(prop::collection::vec(any::<u8>(), 0..3).boxed()),
    ) {
        let mut bytes = returns().into_bytes();
        let start = position.index(95 * 12);
        bytes.splice(start..start + removed, inserted);
        is_nacha(&bytes);
        if let Ok(file) = read(&bytes) {
            let amounts: Vec<_> = file.notices().iter().map(|notice| (notice.amount, notice.is_credit)).collect();
            let mut original = [(1001, true), (1002, true), (1003, true)].into_iter();
            prop_assert!(amounts.iter().all(|amount| original.any(|known| known == *amount)));
            prop_assert!(amounts.len() == 3 || !file.faults.is_empty());
        }
    }
}
