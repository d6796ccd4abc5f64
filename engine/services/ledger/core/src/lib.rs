//! A double-entry ledger with TigerBeetle's semantics: accounts, transfers, and reservations (pending transfers) that
//! are posted, voided or expired.
//!
//! - [`Ledger`] applies batches and serves queries. It is deterministic, with no clock and no I/O.
//! - [`History`] stores the data that grows without bound: transfers, the resulting balances, and ids that cannot be
//!   reused. [`Memory`] is an in-memory history.
//! - [`Account`], [`Transfer`] and the other records use the names and byte layout of TigerBeetle's client protocol.

mod account;
mod accounts;
mod batch;
mod chain;
mod digest;
mod events;
mod fields;
mod filter;
mod history;
mod indexes;
mod invariants;
mod ledger;
mod limits;
mod list;
mod memory;
mod pending;
mod positions;
mod query;
mod records;
mod redating;
mod reservations;
mod snapshot;
mod status;
mod transfer;

pub use events::Packed;
pub use fields::Keys;
pub use filter::{AccountFilter, ChangeEventsFilter, Order, Query, QueryFilter, Side};
pub use history::{Balances, Event, Found, History, Outcome};
pub use ledger::{Ledger, MAX_CHANGE_EVENTS, MAX_RESULTS, MAX_TIMESTAMP};
pub use limits::BalanceLimits;
pub use memory::Memory;
pub use records::{Account, AccountBalance, ChangeEvent, ChangedAccount, Transfer};
pub use redating::Redating;
pub use snapshot::ReadError;
pub use status::{AccountStatus, CreateResult, TransferStatus};
