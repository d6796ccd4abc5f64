//! Writes and reads the payment messages of ISO 20022.
//!
//! [`write_order`], [`write_transfer`] and [`write_recall`] make the messages of a payer. [`read`] takes those and the bank's answers,
//! in any version, and checks their counts, sums and balances. Amounts are whole numbers of their currency's minor unit.

mod message;
mod order;
mod read;
mod reasons;
mod write;

pub use message::{
    Balance, Body, Detail, Entry, Fault, Level, Message, Payment, Reason, Recalled, Refs,
    Resolution, Return, Statement, Status, Verdict,
};
pub use order::{Address, Money, Order, Party, Recall, Service, Transfer, uetr};
pub use read::{fields, is_xml, read};
pub use reasons::{Meaning, ReasonKind, reason};
pub use write::{write_order, write_recall, write_transfer};
