//! The public samples: four days of an account, and the orders of twelve countries.

use crate::{day, euros, items, some};
use holdfast_fixtures::public;
use holdfast_iso20022::*;
use std::path::{Path, PathBuf};

fn xml_files(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let below = |path: PathBuf| match path.extension() {
        Some(extension) if extension == "xml" => vec![path],
        _ if path.is_dir() => xml_files(&path),
        _ => Vec::new(),
    };
    paths.flat_map(below).collect()
}

fn sample(path: &str) -> Option<Vec<u8>> {
    Some(std::fs::read(public("iso20022")?.join(path)).expect("a sample"))
}

#[test]
fn every_sample_is_read_and_no_value_is_lost() {
    let Some(data) = public("iso20022") else {
        return;
    };
    let files = xml_files(&data);
    assert!(files.len() >= 53);
    for file in files {
        let text = std::fs::read_to_string(&file).expect("a sample");
        let message = read(text.as_bytes()).unwrap_or_else(|fault| panic!("{file:?}: {fault}"));
        assert!(file.to_string_lossy().contains(&message.name));
        // Another parser says which values there are.
        let document = roxmltree::Document::parse(&text).expect("XML");
        let mut expected = Vec::new();
        for leaf in document.descendants() {
            if leaf.is_element() && leaf.first_element_child().is_none() {
                let mut steps = Vec::from_iter(leaf.ancestors().map(|item| item.tag_name().name()));
                steps.reverse();
                let path = steps[3..].join("/");
                expected.push((path.clone(), leaf.text().unwrap_or_default().to_owned()));
                for item in leaf.attributes() {
                    expected.push((format!("{path}/@{}", item.name()), item.value().to_owned()));
                }
            }
        }
        let mut found = fields(text.as_bytes()).expect("fields");
        for (path, _) in &mut found {
            *path = path.split(['[', ']']).step_by(2).collect();
        }
        assert_eq!(found, expected, "{file:?}");
    }
}

#[test]
fn a_wire_has_its_parties_and_codes() {
    let Some(bytes) = sample("markets/us.wire.domestic.pain.001.001.09.xml") else {
        return;
    };
    let payment = items!(Payments, bytes).remove(0);
    assert_eq!(
        payment.money.currency.show(payment.money.amount),
        "125000.00 USD"
    );
    assert_eq!(payment.date, Some(day("2026-09-22")));
    assert_eq!(
        (payment.service_level, payment.purpose),
        (some("URGP"), some("GDDS"))
    );
    assert_eq!(
        (payment.method, payment.charge_bearer),
        (some("TRF"), some("DEBT"))
    );
    assert_eq!(payment.debtor.routing, some("021000021"));
    assert_eq!(payment.creditor.account, some("5512345678"));
    assert_eq!(
        payment.creditor.address.and_then(|address| address.street),
        some("600 Market Street")
    );
}

#[test]
fn one_payment_is_followed_from_its_order_to_its_return() {
    let Some(data) = public("iso20022") else {
        return;
    };
    let mut files = xml_files(&data.join("days/recalled"));
    files.sort();
    let file = |number: usize| std::fs::read(&files[number - 1]).expect("a sample");
    let ordered = &items!(Payments, file(1))[0];
    let status = &items!(Statuses, file(2))[0];
    assert_eq!(ordered.refs.end_to_end, some("PO-0013-1-A1"));
    assert_eq!(
        (&status.refs, status.code.as_str()),
        (&ordered.refs, "ACSP")
    );
    let sent = items!(Payments, file(3)).remove(0);
    assert_eq!(
        (&sent.creditor, &sent.debtor),
        (&ordered.creditor, &ordered.debtor)
    );
    let refs = Refs {
        uetr: None,
        ..sent.refs
    };
    let recall = &items!(Recalls, file(6))[0];
    let back = &items!(Returns, file(7))[0];
    assert_eq!((&recall.refs, &recall.reason.code), (&refs, &some("DUPL")));
    assert_eq!((&back.refs, &back.reason.code), (&refs, &some("FOCR")));
    assert_eq!((back.returned, back.date), (euros(50_000), ordered.date));
    let rejection = &items!(Resolutions, file(9))[0];
    assert_eq!(
        (rejection.verdict, &rejection.reason.code),
        (Verdict::Rejected, &some("CUST"))
    );
    let statement = &items!(Statements, file(11))[0];
    assert_eq!(
        statement.closing.map(|balance| balance.amount),
        Some(2_450_000)
    );
    let entry = statement.entries.iter().find(|entry| entry.is_return);
    let detail = &entry.expect("the return").details[0];
    assert_eq!(
        (detail.amount, &detail.account),
        (Some(50_000), &ordered.creditor.iban)
    );
    assert_eq!(detail.returned.as_ref(), Some(&back.reason));
}
