//! A small shop that uses the services together, through their REST interfaces alone.
//!
//! [`Shop`] sets the services up, serves visitors, and checks that all services tell the same story. [`play`] is that story as
//! `engine demo` shows it. The simulator runs the same shop for a day.

mod audit;
mod catalog;
mod open;
mod rest;
mod site;
mod story;
mod trade;

pub use site::serve_site;
pub use story::{Stage, play};

use holdfast_host::Host;
use rest::Rest;
use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use trade::Order;

/// The name of the shop's search index and of its set of flags.
const NAME: &str = "shop";
/// The name of its flag and of the experiment that gives the flag's variants out.
const RANKING: &str = "ranking";
/// The path of the document that its staff edit.
const NOTES: &str = "/v1/documents/shop/notes";

/// The reason why the shop cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum Fault {
    /// The cluster has not answered in time.
    #[error("no answer in time: {0}")]
    Unanswered(String),
    /// The cluster has refused an ordinary request.
    #[error("refused: {0}")]
    Refused(String),
    /// An answer contradicts what the shop has done.
    #[error("wrong answer: {0}")]
    Wrong(String),
    /// A node could not be stopped or started.
    #[error(transparent)]
    Stage(#[from] std::io::Error),
}

type Result<T = ()> = std::result::Result<T, Fault>;

/// Fails unless a service has told the expected value.
fn expect<T: PartialEq + std::fmt::Debug>(what: &str, told: T, expected: T) -> Result {
    match told == expected {
        true => Ok(()),
        false => Err(Fault::Wrong(format!("{what}: {told:?}, not {expected:?}"))),
    }
}

/// The surroundings of a shop.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The client addresses of all nodes. They need `ledger.enabled`.
    pub endpoints: Vec<String>,
    /// The URL at which the nodes reach [`serve_site`], without a slash at its end.
    pub site: String,
    /// The currency, with two decimals. Nobody else may book in it.
    pub currency: &'static str,
    /// The longest time that a request is repeated, or that work in the background is waited for.
    pub patience: Duration,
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
    /// The version of the flags that has the experiment's rule.
    flags_version: u64,
    /// The variant that each visitor got, by the visitor's number.
    variants: Vec<String>,
    orders: Vec<Order>,
    notes: Vec<String>,
}

impl Shop {
    /// Makes a shop that has not asked for anything yet.
    pub fn new(host: &Host, settings: Settings) -> Shop {
        Shop {
            host: host.clone(),
            rest: Rest::new(host, settings.endpoints.clone(), settings.patience),
            settings,
            record: Mutex::default(),
        }
    }

    /// Returns the number of requests that were answered.
    pub fn requests(&self) -> u64 {
        self.rest.answered()
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().expect("no panic under this lock")
    }
}
