//! Nacha ACH files: payments, returns and notifications of change.
//!
//! [`write()`] serializes an [`Order`] of credits. [`read()`] validates a file and returns its [`Record`]s, and
//! [`File::notices`] interprets each entry. As at an ACH operator, an error rejects the file, one batch or one entry.

mod codes;
mod file;
mod layout;
mod lines;
mod notice;
mod read;
mod record;
mod rejection;
mod rules;
mod totals;
mod write;

pub use codes::{Reason, change_meaning, is_routing_number, return_reason};
pub use file::{Batch, Entry, File};
pub use notice::{Correction, Notice, NoticeKind};
pub use read::{is_nacha, read};
pub use record::{Fault, Record};
pub use rejection::{Rejection, rejections};
pub use write::{
    Class, Credit, MAX_AMOUNT, MAX_SEQUENCE, OFFSET, Offset, Order, WriteError, write,
    write_balanced,
};
