//! Reader and writer for ISO 20022 payment messages.
//!
//! [`write_order`], [`write_transfer`] and [`write_recall`] generate the payer's messages. [`read`] parses those and
//! the bank's responses, in any version, and validates their counts, sums and balances. Amounts are integers in the
//! currency's minor unit.

mod message;
mod order;
mod read;
mod reasons;
mod reference;
mod write;

pub use message::{
    Balance, Body, Detail, Entry, Fault, Level, Message, Payment, Reason, Recalled, Refs,
    Resolution, Return, Statement, Status, Verdict,
};
pub use order::{Address, Money, Order, Party, Recall, Service, Transfer, uetr};
pub use read::{AccountReport, Remittance, fields, is_xml, read, read_statements};
pub use reasons::{Meaning, ReasonKind, reason};
pub use reference::{is_qr_iban, is_qr_reference};
pub use write::{write_order, write_order_v3, write_recall, write_transfer};
