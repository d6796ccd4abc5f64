//! A segmented append-only log and a crash-atomic register on a [`Disk`](holdfast_host::Disk).

mod error;
mod format;
mod layout;
mod log;
mod manifest;
mod options;
mod reader;
mod recovery;
mod register;
mod split_register;
mod truncate;
mod verify;

pub use error::{CorruptionReason, LogError};
pub use log::{Log, Record, WRITE_BUFFER_BYTES, oldest_segment};
pub use options::Options;
pub use recovery::{Recovery, TornTail};
pub use register::{REGISTER_MAX_BYTES, Register, RegisterError, RegisterOptions};
pub use verify::Verifier;
