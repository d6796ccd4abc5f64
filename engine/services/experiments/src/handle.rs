//! The node-local state of the service, and the analysis of stored rows.

use crate::{Experiments, FlagTables, combine::Combiner, table::Table, witness::Pending};
use holdfast_api::{Backend, Problem, ProblemKind as P};
use holdfast_events::{Attributes, Row};
use holdfast_experiment::{ALIAS_EVENT, EXPOSURES, Exposed, Join};
use holdfast_host::BoxFuture;
use holdfast_units as units;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    ops::Deref,
    sync::{Arc, Mutex},
};

/// `[experiments]`. Events are stored in the column store, so experiments require `columns.enabled`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ExperimentsSection {
    /// Whether this node evaluates guardrails when it is the leader. Must be the same on all members.
    pub enabled: bool,
    /// The maximum size of an uploaded file of exposures or events.
    #[serde(deserialize_with = "units::bytes")]
    pub upload_bytes: u64,
}

impl Default for ExperimentsSection {
    fn default() -> Self {
        ExperimentsSection {
            enabled: true,
            upload_bytes: 128 << 20,
        }
    }
}

/// An analysis that consumes the rows of a query.
pub enum Reading {
    /// The analysis is reading exposures.
    Exposures(Exposed),
    /// The analysis is reading events.
    Events(Join),
}

impl Reading {
    /// Adds a row: its time, its unit, name and cluster or ID, and its value.
    ///
    /// # Errors
    /// Fails if the table contains an exposure that does not match the plan.
    pub fn take(
        &mut self,
        time: i64,
        texts: [Option<&str>; 3],
        value: Option<f64>,
    ) -> Result<(), String> {
        self.take_wide(time, texts, value, [None; 2])
    }

    /// Like [`take`](Self::take), with the query's next two text columns: an exposure's attributes, or an event's currency
    /// and attributes.
    ///
    /// # Errors
    /// Fails if the table contains an exposure that does not match the plan.
    pub fn take_wide(
        &mut self,
        time: i64,
        [unit, name, further]: [Option<&str>; 3],
        value: Option<f64>,
        added: [Option<&str>; 2],
    ) -> Result<(), String> {
        let Some((unit, name)) = unit.zip(name) else {
            return Ok(());
        };
        let row = Row {
            line: 0,
            time,
            unit,
            name,
            value,
            id: further,
            experiment: None,
            cluster: further,
        };
        match self {
            Reading::Exposures(exposed) if name == ALIAS_EVENT => {
                further.inspect(|user| _ = exposed.aliases().link(unit, user));
                Ok(())
            }
            Reading::Exposures(exposed) => exposed
                .take_with(&row, &Attributes::stored(None, added[0]))
                .map_err(|reason| format!("invalid row in {EXPOSURES}: {reason}")),
            Reading::Events(join) => {
                join.take_with(&row, &Attributes::stored(added[0], added[1]));
                Ok(())
            }
        }
    }

    /// Returns the memory in use.
    pub fn bytes(&self) -> usize {
        match self {
            Reading::Exposures(exposed) => exposed.bytes(),
            Reading::Events(join) => join.bytes(),
        }
    }
}

/// Storage for exposures and events.
pub trait Store: Send + Sync {
    /// Appends CSV rows to a table in one transaction.
    fn append<'a>(&'a self, table: Table, csv: &'a [u8]) -> BoxFuture<'a, Result<(), Problem>>;
    /// Feeds the rows of a query to an analysis. The query sees all acknowledged rows.
    fn scan<'a>(
        &'a self,
        query: &'a str,
        reading: Box<Reading>,
    ) -> BoxFuture<'a, Result<Box<Reading>, Problem>>;
}

/// A callback that makes the node's flags load the latest change.
pub struct Refresh(pub Box<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>);

/// The handle of the service on one node. Clones share their state.
#[derive(Clone)]
pub struct ExperimentsHandle(Arc<Shared>);

/// See [`ExperimentsHandle`].
pub struct Shared {
    pub(crate) backend: Arc<Backend>,
    pub(crate) section: ExperimentsSection,
    pub(crate) flags: &'static dyn FlagTables,
    pub(crate) pending: Mutex<Pending>,
    /// Held while exposures from flags are stored.
    pub(crate) flushing: tokio::sync::Mutex<()>,
    pub(crate) uploads: Combiner,
    store: Option<Box<dyn Store>>,
    /// Serializes analyses, to bound their memory use.
    pub(crate) analysing: tokio::sync::Mutex<()>,
    warnings: Mutex<BTreeMap<String, String>>,
}

impl Deref for ExperimentsHandle {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl ExperimentsHandle {
    /// Creates the service for a node. Without a store, it only keeps plans.
    pub fn new(
        backend: Arc<Backend>,
        section: ExperimentsSection,
        store: Option<Box<dyn Store>>,
        tables: Experiments,
    ) -> ExperimentsHandle {
        ExperimentsHandle(Arc::new(Shared {
            backend,
            section,
            flags: tables.flags,
            store,
            uploads: Combiner::default(),
            pending: Mutex::default(),
            flushing: tokio::sync::Mutex::default(),
            analysing: tokio::sync::Mutex::default(),
            warnings: Mutex::default(),
        }))
    }

    pub(crate) fn store(&self) -> Result<&dyn Store, Problem> {
        let lacking = || {
            Problem::new(
                P::WrongStatus,
                "experiments require the column store, which is disabled on this node: set columns.enabled = true",
            )
        };
        self.store.as_deref().ok_or_else(lacking)
    }

    /// Returns the wall clock, in microseconds since 1970.
    pub(crate) fn now(&self) -> i64 {
        (self.backend.host.unix_time().as_nanos() / 1_000).cast_signed()
    }

    /// Records that a background task is failing, or has recovered.
    pub(crate) fn note(&self, work: &str, failure: Option<String>) {
        let mut warnings = self.warnings.lock().expect("no panic under this lock");
        match failure {
            Some(reason) => drop(warnings.insert(work.to_owned(), reason)),
            None => warnings.retain(|known, _| !known.starts_with(work)),
        }
    }

    /// Returns a message for each background task that is failing on this node.
    pub fn warnings(&self) -> Vec<String> {
        let warnings = self.warnings.lock().expect("no panic under this lock");
        warnings
            .iter()
            .map(|(work, reason)| format!("{work} fails: {reason}"))
            .collect()
    }
}
