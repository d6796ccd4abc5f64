//! The crate through its public interface: public samples, files as banks write them, the schemas, and seeded random corruption.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests read files and run Python"
)]

mod corruption;
mod responses;
mod samples;
mod statements;
mod writing;

use holdfast_iso20022::Money;
use holdfast_money::{Currency, Date};

/// Reads a message, and returns the items of the expected kind of body.
macro_rules! items {
    ($kind:ident, $bytes:expr) => {
        match holdfast_iso20022::read($bytes.as_ref()).map(|message| message.body) {
            Ok(holdfast_iso20022::Body::$kind(items)) => items,
            other => panic!("expected {}: {other:?}", stringify!($kind)),
        }
    };
}
use items;

/// Expands a short notation into XML: `A{B{x}}` is `<A><B>x</B></A>`. Attributes follow a name after `@`.
fn xml(short: &str) -> String {
    let mut out = String::new();
    let mut open = Vec::new();
    for fragment in short.split_inclusive(['{', '}']) {
        if let Some(tag) = fragment.strip_suffix('{') {
            let name = tag.trim_start();
            out += &tag[..tag.len() - name.len()];
            let (name, attribute) = match name.split_once('@') {
                Some((name, currency)) => (name, format!(" Ccy=\"{currency}\"")),
                None => (name, String::new()),
            };
            out += &format!("<{name}{attribute}>");
            open.push(name);
        } else if let Some(text) = fragment.strip_suffix('}') {
            out += &format!("{text}</{}>", open.pop().expect("an open element"));
        }
    }
    assert!(open.is_empty(), "{open:?} are still open");
    out
}

fn fault(text: &str) -> String {
    let read = holdfast_iso20022::read(text.as_bytes());
    read.expect_err("a fault").to_string()
}

fn euros(amount: i64) -> Money {
    let currency = Currency::EUR;
    Money { amount, currency }
}

fn day(text: &str) -> Date {
    text.parse().expect("a date")
}

fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}
