//! ACH files whose valid batches and entries must be accepted, and whose errors must name their lines.

use super::Workload;
use crate::{
    api::upload,
    json::{items, text},
};
use holdfast_harness::expect::{Checked, expect_equal};

/// The start of the trace numbers, which no payout has.
const TRACE: &str = "12104288900000";
const BANK: usize = 23_138_010;
const AMOUNT: usize = 500;

struct Batch {
    class: &'static str,
    records: Vec<String>,
    /// The number of entries that are accepted.
    accepted: usize,
    /// The index of the record that an error must name.
    fault: Option<usize>,
}

fn valid(class: &'static str, records: Vec<String>) -> Batch {
    let accepted = records
        .iter()
        .filter(|record| record.starts_with('6'))
        .count();
    Batch {
        class,
        records,
        accepted,
        fault: None,
    }
}

fn invalid(class: &'static str, records: Vec<String>, fault: usize) -> Batch {
    Batch {
        class,
        records,
        accepted: 0,
        fault: Some(fault),
    }
}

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

fn batches() -> Vec<Batch> {
    let plain = |sequence| entry(22, "ADA", 0, sequence);
    let with = |name, kinds: &[u32]| {
        let records = kinds.iter().map(|kind| addenda(*kind, 1));
        Vec::from_iter([entry(22, name, 1, 1)].into_iter().chain(records))
    };
    let returned = |codes: &[&str]| {
        let records = codes.iter().map(|code| response_addenda(99, code));
        Vec::from_iter([entry(21, "ADA", 1, 1)].into_iter().chain(records))
    };
    vec![
        valid(
            "PPD",
            vec![plain(1), entry(27, "ADA", 0, 2), entry(32, "ADA", 0, 3)],
        ),
        invalid("PPD", vec![plain(1), plain(1)], 1),
        invalid("PPD", vec![plain(2), plain(1)], 1),
        Batch {
            accepted: 2,
            ..invalid("PPD", vec![plain(1), entry(22, "ADA", 1, 2), plain(3)], 1)
        },
        valid("WEB", with("ADA", &[5])),
        invalid("PPD", with("ADA", &[5, 5]), 0),
        invalid("TEL", with("ADA", &[5]), 0),
        invalid("PPD", with("ADA", &[2]), 1),
        invalid("PPD", vec![entry(22, "ADA", 1, 1), addenda(5, 2)], 1),
        invalid("PPD", vec![entry(22, "ADA", 1, 1), "705".to_owned()], 1),
        valid("POS", with("ADA", &[2])),
        valid("CTX", with("0002ADA", &[5, 5])),
        invalid("CTX", with("0003ADA", &[5, 5]), 0),
        valid("IAT", with("", &[10, 11, 12, 13, 14, 15, 16, 18])),
        invalid("IAT", with("", &[10, 11, 12, 13, 14, 15]), 0),
        invalid("IAT", with("", &[10, 11, 12, 13, 14, 15, 17]), 7),
        valid("DNE", vec![entry(21, "ADA", 0, 1)]),
        invalid("PPD", vec![entry(21, "ADA", 0, 1)], 0),
        valid(
            "PPD",
            [returned(&["R03"]), returned(&["R03", "R68", "R72"])].concat(),
        ),
        invalid("PPD", returned(&["R03", "R04"]), 2),
        invalid("PPD", returned(&["R03", "R72"]), 2),
        invalid("PPD", returned(&["R68", "R68"]), 2),
        invalid("PPD", returned(&["R3 "]), 1),
        invalid(
            "COR",
            vec![entry(21, "ADA", 1, 1), response_addenda(98, "R01")],
            1,
        ),
    ]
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

/// Returns the records of a file, and the line numbers of its errors.
fn file(batches: &[Batch]) -> (Vec<String>, Vec<usize>) {
    let mut records = vec![format!(
        "101 12104288212345678902601020930A094101{:54}",
        "BANK"
    )];
    let mut faults = Vec::new();
    for (number, batch) in batches.iter().enumerate() {
        let end = format!("12104288{:07}", number + 1);
        records.push(format!(
            "5200{:36}1234567890{}{:16}260102   1{end}",
            "MEADOW", batch.class, "PAYMENT"
        ));
        faults.extend(batch.fault.map(|index| records.len() + index + 1));
        records.extend_from_slice(&batch.records);
        // A control may leave out the company.
        records.push(format!("8200{}{:35}{end}", totals(&batch.records, 6), ""));
    }
    let blocks = (records.len() + 1).div_ceil(10);
    records.push(format!(
        "9{:06}{blocks:06}{}",
        batches.len(),
        totals(&records, 8)
    ));
    (records, faults)
}

impl Workload {
    pub(super) async fn check_ach_format(&mut self) -> Checked {
        let batches = batches();
        let (records, lines) = file(&batches);
        let reply = self
            .send_response("mixed batches", records.join("\n").as_bytes())
            .await?
            .json();
        let named = items(&reply["faults"])
            .iter()
            .map(|fault| text(fault).split(',').next().unwrap_or_default().to_owned());
        let expected = Vec::from_iter(lines.iter().map(|line| format!("line {line}")));
        expect_equal(
            "answers-read",
            format!("the errors in {reply}"),
            expected,
            named.collect(),
        )?;
        let accepted: usize = batches.iter().map(|batch| batch.accepted).sum();
        expect_equal(
            "answers-read",
            "accepted entries",
            Some(accepted as u64),
            reply["facts"].as_u64(),
        )?;

        // A response lists at most 20 errors.
        for (count, last) in [(20, "line 22, "), (21, "2 more records")] {
            let (records, _) = file(&[valid("PPD", vec![entry(22, "ADA", 1, 1); count])]);
            let reply = self
                .send_response("many errors", records.join("\n").as_bytes())
                .await?
                .json();
            let actual = (
                items(&reply["faults"]).len(),
                text(&reply["faults"][19]).starts_with(last),
            );
            expect_equal(
                "answers-read",
                format!("the errors in {reply}"),
                (20, true),
                actual,
            )?;
        }
        self.check_ach_structure().await
    }

    /// A record that is missing or out of order rejects the whole file.
    async fn check_ach_structure(&mut self) -> Checked {
        let (records, _) = file(&[valid("PPD", vec![entry(22, "ADA", 1, 1), addenda(5, 1)])]);
        let orders: [(&[usize], &str); 7] = [
            (&[1, 2, 3, 4, 5], "line 1, batch header: "),
            (&[0, 2, 3, 4, 5], "line 2, entry detail: "),
            (&[0, 1, 3, 2, 4, 5], "line 3, "),
            (&[0, 1, 2, 3, 5], "line 5, file control: "),
            (&[0, 1, 2, 3], "line 4, batch control: "),
            (&[0, 1, 2, 3, 4], "line 5, file control: "),
            (&[0, 1, 2, 3, 4, 5, 0], "line 7, file control: "),
        ];
        for (order, error) in orders {
            let content =
                Vec::from_iter(order.iter().map(|index| records[*index].as_str())).join("\n");
            self.expect_error(upload("/inbox", &content), error).await?;
        }

        // A wrong amount in an entry or in a batch control rejects only that batch.
        for (index, column) in [(2, 30), (4, 35)] {
            let mut records = records.clone();
            records[index].replace_range(column..=column, "1");
            let content = records.join("\n");
            let reply = self
                .send_response("a wrong batch", content.as_bytes())
                .await?
                .json();
            expect_equal("answers-read", "errors", 1, items(&reply["faults"]).len())?;
        }

        // A file counts as ACH if its first record has the constants of a header, or digits in its numeric fields.
        let starts: [(usize, &[usize], &str); 8] = [
            (0, &[35], "record size"),
            (0, &[1, 35], "neither"),
            (0, &[6, 35], "neither"),
            (0, &[25, 35], "neither"),
            (0, &[6], "immediate destination"),
            (1, &[2], "neither"),
            (1, &[90], "neither"),
            (1, &[94], "neither"),
        ];
        for (index, columns, error) in starts {
            let mut record = format!("{:95}", records[index]).into_bytes();
            columns.iter().for_each(|column| record[*column] = b'X');
            self.expect_error(upload("/inbox", &record), error).await?;
        }
        let advices = records.join("\n").replace("PPD", "ADV");
        let error = "line 2, batch header, standard entry class code: ";
        self.expect_error(upload("/inbox", &advices), error)
            .await
            .map(drop)
    }
}
