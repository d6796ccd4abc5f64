//! The rules of each entry class and record, on files that are built by hand.

use holdfast_nacha::{is_nacha, read};

/// The start of the trace numbers.
const TRACE: &str = "12104288900000";
const BANK: usize = 23_138_010;
const AMOUNT: usize = 500;

/// Builds an entry. In a CTX entry, `name` starts with the number of addenda.
fn entry(code: u32, name: &str, indicator: u32, sequence: u32) -> String {
    format!(
        "6{code}{BANK}4{:17}{AMOUNT:010}{:15}{name:24}{indicator}{TRACE}{sequence}",
        "1001", ""
    )
}

fn addenda(kind: u32, sequence: u32) -> String {
    format!("7{kind:02}{:76}{TRACE}{sequence}", "")
}

fn response_addenda(kind: u32, code: &str) -> String {
    format!("7{kind}{code}{TRACE}1      {BANK}{:44}{TRACE}1", "")
}

/// Builds the count, the hash and the totals of a control record.
fn totals(records: &[String], count_width: usize) -> String {
    let entries = records.iter().filter(|record| record.starts_with('6'));
    let debits = entries
        .clone()
        .filter(|entry| entry.starts_with("627"))
        .count();
    let all = entries.count();
    let count = records
        .iter()
        .filter(|record| record.starts_with(['6', '7']))
        .count();
    format!(
        "{count:0count_width$}{:010}{:012}{:012}",
        all * BANK,
        debits * AMOUNT,
        (all - debits) * AMOUNT
    )
}

/// Builds a file with one batch of credits, whose first entry is in line 3.
fn file(class: &str, entries: &[String]) -> Vec<String> {
    let end = "121042880000001";
    let mut records = vec![
        format!("101 12104288212345678902601020930A094101{:54}", "BANK"),
        format!(
            "5200{:36}1234567890{class}{:16}260102   1{end}",
            "MEADOW", "PAYMENT"
        ),
    ];
    records.extend_from_slice(entries);
    // A control may leave out the company.
    records.push(format!("8200{}{:35}{end}", totals(entries, 6), ""));
    let blocks = (records.len() + 1).div_ceil(10);
    records.push(format!("9000001{blocks:06}{}", totals(entries, 8)));
    records
}

#[test]
fn each_entry_class_has_its_own_addenda() {
    let plain = |sequence| entry(22, "ADA", 0, sequence);
    let with = |name, kinds: &[u32]| {
        let records = kinds.iter().map(|kind| addenda(*kind, 1));
        Vec::from_iter([entry(22, name, 1, 1)].into_iter().chain(records))
    };
    let returned = |codes: &[&str]| {
        let records = codes.iter().map(|code| response_addenda(99, code));
        Vec::from_iter([entry(21, "ADA", 1, 1)].into_iter().chain(records))
    };
    // Each batch has the number of accepted entries, and the line of its only error.
    #[rustfmt::skip]
    let batches = [
        ("PPD", vec![plain(1), entry(27, "ADA", 0, 2), entry(32, "ADA", 0, 3)], 3, None),
        ("PPD", vec![plain(1), plain(1)], 0, Some(4)),
        ("PPD", vec![plain(2), plain(1)], 0, Some(4)),
        ("PPD", vec![plain(1), entry(22, "ADA", 1, 2), plain(3)], 2, Some(4)),
        ("WEB", with("ADA", &[5]), 1, None),
        ("PPD", with("ADA", &[5, 5]), 0, Some(3)),
        ("TEL", with("ADA", &[5]), 0, Some(3)),
        ("PPD", with("ADA", &[2]), 0, Some(4)),
        ("PPD", vec![entry(22, "ADA", 1, 1), "705".to_owned()], 0, Some(4)),
        ("POS", with("ADA", &[2]), 1, None),
        ("CTX", with("0002ADA", &[5, 5]), 1, None),
        ("CTX", with("0003ADA", &[5, 5]), 0, Some(3)),
        ("IAT", with("", &[10, 11, 12, 13, 14, 15, 16, 18]), 1, None),
        ("IAT", with("", &[10, 11, 12, 13, 14, 15]), 0, Some(3)),
        ("IAT", with("", &[10, 11, 12, 13, 14, 15, 17]), 0, Some(10)),
        ("DNE", vec![entry(21, "ADA", 0, 1)], 1, None),
        ("PPD", [returned(&["R03"]), returned(&["R03", "R68", "R72"])].concat(), 2, None),
        ("PPD", returned(&["R03", "R04"]), 0, Some(5)),
        ("PPD", returned(&["R03", "R72"]), 0, Some(5)),
        ("PPD", returned(&["R68", "R68"]), 0, Some(5)),
        ("PPD", returned(&["R3 "]), 0, Some(4)),
        ("COR", vec![entry(21, "ADA", 1, 1), response_addenda(98, "R01")], 0, Some(4)),
    ];
    for (class, entries, accepted, line) in batches {
        let parsed = read(file(class, &entries).join("\n").as_bytes()).expect("a file");
        let lines = Vec::from_iter(parsed.faults.iter().map(|fault| fault.line));
        assert_eq!(
            (parsed.notices().len(), lines),
            (accepted, Vec::from_iter(line)),
            "{class} {entries:?}"
        );
    }
}

fn returned_entry() -> Vec<String> {
    file(
        "PPD",
        &[entry(21, "ADA", 1, 1), response_addenda(99, "R03")],
    )
}

fn error(text: &str) -> String {
    read(text.as_bytes()).expect_err(text).to_string()
}

#[test]
fn a_missing_or_misplaced_record_rejects_the_file() {
    let records = returned_entry();
    let orders: [(&[usize], &str); 5] = [
        (&[1, 2, 3, 4, 5], "line 1, batch header: "),
        (&[0, 2, 3, 4, 5], "line 2, entry detail: "),
        (&[0, 1, 3, 2, 4, 5], "line 3, "),
        (&[0, 1, 2, 3, 5], "line 5, file control: "),
        (&[0, 1, 2, 3, 4, 5, 0], "line 7, file control: "),
    ];
    for (order, expected) in orders {
        let text = Vec::from_iter(order.iter().map(|index| records[*index].as_str())).join("\n");
        assert!(error(&text).starts_with(expected), "{}", error(&text));
    }
}

#[test]
fn a_batch_of_advices_rejects_the_file() {
    let advices = returned_entry().join("\n").replace("PPD", "ADV");
    assert!(error(&advices).starts_with("line 2, batch header, standard entry class code: "));
}

#[test]
fn a_header_is_detected_by_its_constants_or_by_its_numeric_fields() {
    let headers: [(usize, &[usize], bool); 8] = [
        (0, &[35], true),
        (0, &[6], true),
        (0, &[1, 35], false),
        (0, &[6, 35], false),
        (0, &[25, 35], false),
        (1, &[2], false),
        (1, &[90], false),
        (1, &[94], false),
    ];
    for (index, columns, expected) in headers {
        let mut record = format!("{:95}", returned_entry()[index]).into_bytes();
        columns.iter().for_each(|column| record[*column] = b'X');
        assert_eq!(is_nacha(&record), expected, "{index} {columns:?}");
    }
}

/// A change to a file: the record, the column counted from 0, and the new text.
type Edit = (usize, usize, &'static str);

const DEFECTS: &[(&str, &[Edit])] = &[
    ("a letter in the destination", &[(0, 6, "X")]),
    ("a short origin", &[(0, 13, "     ")]),
    ("an invalid file modifier", &[(0, 33, "*")]),
    ("another record size", &[(0, 34, "095")]),
    ("another blocking factor", &[(0, 37, "11")]),
    ("another format code", &[(0, 39, "2")]),
    ("a long file header", &[(0, 94, "X")]),
    ("an unknown service class", &[(1, 1, "221"), (4, 1, "221")]),
    ("a credit among debits", &[(1, 1, "225"), (4, 1, "225")]),
    (
        "a letter in the batch number",
        &[(1, 90, "X"), (4, 90, "X")],
    ),
    ("a long batch header", &[(1, 94, "X")]),
    ("a prenotification with an amount", &[(2, 1, "23")]),
    ("a letter in the trace number", &[(2, 90, "X")]),
    ("a return without its addenda", &[(3, 1, "05")]),
    ("long addenda", &[(3, 94, "X")]),
    ("another class in the batch control", &[(4, 1, "220")]),
    ("a wrong record count of the batch", &[(4, 9, "3")]),
    ("wrong debits of the batch", &[(4, 20, "1")]),
    ("another company in the batch control", &[(4, 44, "9")]),
    ("another bank in the batch control", &[(4, 79, "9")]),
    ("a long batch control", &[(4, 94, "X")]),
    ("a long file control", &[(5, 94, "X")]),
];

#[test]
fn no_entry_is_read_from_a_file_with_an_invalid_field() {
    let notices = |edits: &[Edit]| {
        let mut records =
            Vec::from_iter(returned_entry().iter().map(|record| format!("{record:95}")));
        for (record, column, text) in edits {
            records[*record].replace_range(*column..column + text.len(), text);
        }
        let records = records
            .iter()
            .map(|record| format!("{:94}\n", record.trim_end()));
        let parsed = read(String::from_iter(records).as_bytes()).ok()?;
        Some((parsed.notices().len(), parsed.faults.is_empty()))
    };
    assert_eq!(notices(&[]), Some((1, true)));
    for (defect, edits) in DEFECTS {
        assert!(
            matches!(notices(edits), None | Some((0, false))),
            "{defect}"
        );
    }
}
