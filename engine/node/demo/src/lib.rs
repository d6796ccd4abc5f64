//! A small shop that combines the services, using only their REST APIs.
//!
//! [`Shop`] sets up the services, serves visitors, and checks that all services agree. [`play`] runs the script that
//! `engine demo` shows. The simulator runs the same shop for a day.

mod audit;
mod books;
mod catalog;
mod open;
mod peers;
mod rest;
mod script;
mod site;
mod trade;

pub use catalog::price_list;
pub use script::{Stage, play};
pub use site::serve_site;

use holdfast_host::Host;
use rest::Rest;
use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use trade::Order;

/// The name of the shop's search index and flag set.
const NAME: &str = "shop";
/// The name of the shop's flag and of the experiment that assigns the flag's variants.
const RANKING: &str = "ranking";
/// The path of the document that the shop's staff edit.
const NOTES: &str = "/v1/documents/shop/notes";

/// An error that stops the shop.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The cluster did not respond in time.
    #[error("timed out: {0}")]
    Unanswered(String),
    /// The cluster rejected a valid request.
    #[error("refused: {0}")]
    Rejected(String),
    /// A response contradicts the shop's record.
    #[error("unexpected response: {0}")]
    Wrong(String),
    /// A node could not be stopped or started.
    #[error(transparent)]
    Stage(#[from] std::io::Error),
}

type Result<T = ()> = std::result::Result<T, Fault>;

/// Fails unless a service returned the expected value.
fn expect<T: PartialEq + std::fmt::Debug>(label: &str, actual: T, expected: T) -> Result {
    if actual == expected {
        Ok(())
    } else {
        Err(Fault::Wrong(format!(
            "{label}: {actual:?}, not {expected:?}"
        )))
    }
}

/// The configuration of a shop.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The client addresses of all nodes. The nodes need `ledger.enabled`.
    pub endpoints: Vec<String>,
    /// The URL at which the nodes reach [`serve_site`], without a trailing slash.
    pub site: String,
    /// The currency, which must have two decimals. No other client may book in it.
    pub currency: &'static str,
    /// Timeout for retrying a request or waiting for background work.
    pub timeout: Duration,
}

/// A shop on a cluster, with its own record of everything that the cluster has acknowledged.
pub struct Shop {
    host: Host,
    settings: Settings,
    rest: Rest,
    record: Mutex<Record>,
}

#[derive(Clone, Default)]
struct Record {
    /// The version of the flag set that contains the experiment's rule.
    flags_version: u64,
    /// The variant assigned to each visitor, indexed by visitor number.
    variants: Vec<String>,
    orders: Vec<Order>,
    notes: Vec<String>,
}

impl Shop {
    /// Creates a shop without sending any request.
    pub fn new(host: &Host, settings: Settings) -> Shop {
        Shop {
            host: host.clone(),
            rest: Rest::new(host, settings.endpoints.clone(), settings.timeout),
            settings,
            record: Mutex::default(),
        }
    }

    /// Returns the number of requests that succeeded.
    pub fn requests(&self) -> u64 {
        self.rest.completed()
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no panic under this lock")
    }
}
