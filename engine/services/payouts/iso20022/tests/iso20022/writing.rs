//! The messages that the crate writes, against the schemas and its own reader.

use crate::{day, fault, items, some};
use holdfast_fixtures::{public, skip};
use holdfast_iso20022::*;
use std::{path::Path, process::Command};

const SAXON: &str = "HOLDFAST_SAXON";
const SERVICES: [Service; 4] = [
    Service::Sepa,
    Service::SepaInstant,
    Service::Wire,
    Service::Instant,
];

/// Parties with an IBAN alone, with a BIC, and with a routing number and an address.
fn parties() -> [Party; 3] {
    let bare = Party {
        name: "Ada Okafor".into(),
        iban: some("DE89370400440532013000"),
        ..Party::default()
    };
    let american = Party {
        name: "Pine Mill Inc".into(),
        account: some("12345678"),
        routing: some("011000015"),
        address: Some(Address {
            street: some("5 Elm Street"),
            postcode: some("02110"),
            town: "Boston".into(),
            region: some("MA"),
            country: "US".into(),
        }),
        ..Party::default()
    };
    let bic = some("COBADEFFXXX");
    [bare.clone(), Party { bic, ..bare }, american]
}

pub fn order(service: Service) -> Order {
    let texts = [None, some("RF18539007547034"), some("RF19539007547034")];
    let transfer = |(at, (creditor, text))| Transfer {
        end_to_end: format!("E-{at}"),
        uetr: [None, Some(0), Some(u128::MAX)][at],
        amount: [5, 1_000, 123_456][at],
        creditor,
        text,
    };
    let transfers = parties().into_iter().zip(texts).enumerate().map(transfer);
    Order {
        id: "ORDER-1".into(),
        created: 1_800_000_061,
        date: day("2027-01-15"),
        service,
        currency: "EUR".parse().expect("a currency"),
        debtor: parties()[1].clone(),
        batch_booking: true,
        transfers: transfers.collect(),
    }
}

fn untidy() -> Transfer {
    let long = "Jürgen <Łoś> & \"Söhne\"\u{0}\n".repeat(20);
    Transfer {
        end_to_end: "a&b<c\u{1}".into(),
        uetr: None,
        amount: 1,
        creditor: Party {
            name: long.clone(),
            iban: some("de89 3704 0044 0532 0130 00"),
            bic: some(" "),
            routing: some(""),
            address: Some(Address {
                street: some(" "),
                postcode: Some(long.clone()),
                town: long.clone(),
                region: None,
                country: "de".into(),
            }),
            ..Party::default()
        },
        text: Some(long),
    }
}

fn recall(order: &Order, transfer: &Transfer, original_name: &'static str) -> Recall {
    Recall {
        id: "RECALL-1".into(),
        created: order.created,
        debtor: order.debtor.clone(),
        original_id: order.id.clone(),
        original_name,
        date: order.date,
        currency: order.currency,
        transfer: transfer.clone(),
        reason: "DUPL".into(),
    }
}

#[test]
fn all_messages_are_valid_against_their_schemas() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(home) = std::env::var_os(SAXON) else {
        return skip(&format!("ISO 20022: {SAXON} does not name lxml"));
    };
    let Some(data) = public("iso20022") else {
        return;
    };
    let mut messages = Vec::new();
    for service in SERVICES {
        for debtor in parties().into_iter().chain([untidy().creditor]) {
            let mut order = Order {
                debtor,
                ..order(service)
            };
            order.transfers.extend([untidy(), Transfer::default()]);
            messages.extend([write_order(&order), write_transfer(&order)]);
            for name in ["pain.001.001.09", "pacs.008.001.08"] {
                let transfers = order.transfers.iter().filter(|_| service == Service::Sepa);
                messages.extend(
                    transfers.map(|transfer| write_recall(&recall(&order, transfer, name))),
                );
            }
        }
    }
    let directory = tempfile::tempdir().expect("a folder");
    let mut command = Command::new(Path::new(&home).join("bin/python"));
    command.arg(data.join("check-xsd.py"));
    for (at, message) in messages.iter().enumerate() {
        let values = fields(message).expect("fields");
        assert!(
            values.iter().all(|(_, value)| !value.is_empty()),
            "{values:?}"
        );
        let file = directory.path().join(format!("{at}.xml"));
        std::fs::write(&file, message).expect("a file");
        command.arg(file);
    }
    let output = command.output().expect("Python");
    let diagnostics =
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{diagnostics}");
}

#[test]
fn orders_and_recalls_round_trip() {
    for (service, currency) in SERVICES.into_iter().zip(["EUR", "EUR", "JPY", "KWD"]) {
        let currency = currency.parse().expect("a currency");
        let order = Order {
            currency,
            ..order(service)
        };
        for bytes in [write_order(&order), write_transfer(&order)] {
            let payments = items!(Payments, bytes);
            assert_eq!(payments.len(), order.transfers.len());
            for (payment, transfer) in payments.into_iter().zip(&order.transfers) {
                let amount = transfer.amount;
                assert_eq!(
                    (payment.money, payment.date),
                    (Money { amount, currency }, Some(order.date))
                );
                assert_eq!(
                    (&payment.debtor, &payment.creditor),
                    (&order.debtor, &transfer.creditor)
                );
                assert_eq!(payment.text, transfer.text.clone().unwrap_or_default());
                assert_eq!(payment.refs.uetr, transfer.uetr.map(uetr));
                let is_instant = matches!(service, Service::SepaInstant | Service::Instant);
                assert_eq!(payment.instrument == some("INST"), is_instant);
                let name = payment
                    .refs
                    .batch
                    .as_ref()
                    .map_or("pacs.008.001.08", |_| "pain.001.001.09");
                let recalled =
                    items!(Recalls, write_recall(&recall(&order, transfer, name))).remove(0);
                assert_eq!(
                    recalled.refs,
                    Refs {
                        batch: None,
                        ..payment.refs
                    }
                );
                assert_eq!(recalled.money, Some(payment.money));
            }
        }
    }
}

#[test]
fn text_meets_scheme_limits_and_only_valid_rf_references_are_structured() {
    let written = |service| {
        let mut order = order(service);
        order.transfers.push(untidy());
        String::from_utf8(write_order(&order)).expect("UTF-8")
    };
    let sepa = written(Service::Sepa);
    let wire = written(Service::Wire);
    assert!(sepa.contains("<CreDtTm>2027-01-15T08:01:01+00:00<"));
    assert!(sepa.contains("<Ref>RF18539007547034<") && sepa.contains("<Ustrd>RF19539007547034<"));
    assert!(sepa.contains("<Nm>Juergen (Los) + 'Soehne' J"));
    assert!(wire.contains("<Nm>Juergen &lt;Los&gt; &amp; \"Soehne\" J"));
    let last = items!(Payments, sepa).remove(3);
    assert_eq!((last.creditor.name.len(), last.text.len()), (70, 140));
}

#[test]
fn a_wrong_count_or_control_sum_is_rejected() {
    let text = String::from_utf8(write_order(&order(Service::Sepa))).expect("UTF-8");
    assert_eq!(
        fault(&text.replacen("<NbOfTxs>3", "<NbOfTxs>2", 1)),
        "line 2, GrpHdr/NbOfTxs: the count is 2, but there are 3"
    );
    assert_eq!(
        fault(&text.replace(">10.00<", ">10.01<")),
        "line 2, PmtInf/CtrlSum: the sum is 1244.61, but the amounts add up to 1244.62"
    );
}
