//! A double-entry ledger with the rules of TigerBeetle: accounts, transfers, and reservations that are posted, voided or
//! run out.
//!
//! - [`Ledger`] applies batches and answers queries. It has no clock and no I/O: the same calls give the same state.
//! - [`History`] keeps what grows without end: transfers, the balances after them, and ids that may not be used again.
//!   [`Memory`] is a history in memory.
//! - [`Account`], [`Transfer`] and the other records have the names and the bytes of TigerBeetle's client protocol.

mod account;
mod accounts;
mod batch;
mod chain;
mod digest;
mod events;
mod fields;
mod filter;
mod history;
mod invariants;
mod ledger;
mod limits;
mod list;
mod memory;
mod pending;
mod positions;
mod query;
mod records;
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
pub use snapshot::ReadError;
pub use status::{AccountStatus, CreateResult, TransferStatus};
