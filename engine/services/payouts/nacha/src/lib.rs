//! ACH files in the format of Nacha: payments, returns and notifications of change.
//!
//! [`write()`] turns an [`Order`] of credits into a file. [`read()`] checks a file and gives its [`Record`]s, and [`File::notices`]
//! says what each entry means. A fault rejects the file, one batch or one entry, as it does at an ACH operator.

mod codes;
mod layout;
mod lines;
mod notice;
mod read;
mod record;
mod rules;
mod totals;
mod write;

pub use codes::{Reason, change_meaning, is_routing_number, return_reason};
pub use notice::{Correction, Notice, NoticeKind};
pub use read::{Batch, Entry, File, is_nacha, read};
pub use record::{Fault, Record};
pub use write::{Class, Credit, MAX_AMOUNT, MAX_SEQUENCE, Order, WriteError, write};
