//! The crate through its public interface: public samples, an independent checker, files as banks send them, and seeded corruption.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests read files and run Python"
)]

mod reading;
mod rules;
mod samples;
mod writing;

use holdfast_fixtures::{public, skip};
use holdfast_money::Date;
use holdfast_nacha::{Class, Credit, Order, write};
use std::{ffi::OsStr, process::Command};

fn credit(sequence: u32) -> Credit {
    Credit {
        class: Class::Ppd,
        routing: "231380104".into(),
        account: format!("55-{sequence}"),
        savings: false,
        amount: 1000 + i64::from(sequence),
        id: format!("P{sequence}"),
        name: "Ada Lovelace".into(),
        sequence,
        text: None,
    }
}

fn order(credits: Vec<Credit>) -> Order {
    let day = |day| Date::new(2027, 3, day).expect("a day");
    Order {
        destination: "121042882".into(),
        destination_name: "First Bank".into(),
        origin: "123456789".into(),
        company_name: "Example Marketplace Inc".into(),
        company_id: "1123456789".into(),
        description: "PAYOUT".into(),
        created: (day(1), 9, 5),
        modifier: 27,
        reference: "F0000042".into(),
        effective: day(2),
        same_day: None,
        credits,
    }
}

fn written(order: &Order) -> String {
    String::from_utf8(write(order).expect("a file")).expect("ASCII")
}

/// Runs the independent checker, which must accept the files, and returns its output.
fn checker(arguments: &[impl AsRef<OsStr>]) -> Option<String> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    let script = public("nacha/check-ach.py")?;
    let Ok(output) = Command::new("python3").arg(script).args(arguments).output() else {
        skip("checks of ACH files: python3 is not installed");
        return None;
    };
    assert!(output.status.success(), "{output:?}");
    Some(String::from_utf8(output.stdout).expect("text"))
}
