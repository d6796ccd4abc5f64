//! Compares the tables of all nodes at every entry of the log, and the audit log with the acknowledged changes.

mod history;

use history::{Fingerprint, History};
use holdfast_host::Host;
use holdfast_raft::Index;
use holdfast_replica::{Consistency, DiskMachine};
use holdfast_sim::{draw::SeededRng, full::World};
use holdfast_tables::{Reader, SqlError, TablesHandle, When, Witness};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The interval between comparisons while replicas converge, and the timeout for convergence.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const CONVERGENCE: Duration = Duration::from_secs(20);
/// Timeouts of a read during faults, and long after them.
const ATTEMPT: Duration = Duration::from_secs(2);
const LATE_ATTEMPT: Duration = Duration::from_secs(3);

/// The tables of all nodes of a run, and the changes that were acknowledged. Clones share them.
#[derive(Clone)]
pub struct Replicas {
    world: World,
    /// Fingerprint queries. Their rows have three numbers each, which nearly every command changes.
    fingerprint_queries: &'static [&'static str],
    seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
struct Seen {
    /// The tables of the nodes whose process is running.
    handles: BTreeMap<u32, TablesHandle>,
    /// Acknowledged changes: operation and resource.
    acknowledged: Vec<(String, String)>,
    /// Earlier states of the tables.
    history: History,
}

/// The state of one replica's tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Look {
    /// The last log entry applied to the tables.
    pub applied: Index,
    /// The requested row counts.
    pub rows: Vec<i64>,
    hash: u64,
    corruption: Option<String>,
}

impl Replicas {
    /// Creates the checker for a world's replicas. `fingerprint_queries` lists the queries that fingerprint the tables: their rows
    /// have three numbers each, which nearly every command changes.
    pub fn new(world: &World, fingerprint_queries: &'static [&'static str]) -> Replicas {
        Replicas {
            world: world.clone(),
            fingerprint_queries,
            seen: Arc::default(),
        }
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a node's tables when its process starts.
    pub fn open(&self, node: u32, tables: TablesHandle) {
        self.seen().handles.insert(node, tables);
    }

    /// Unregisters a node's tables when its process ends.
    pub fn close(&self, node: u32) {
        self.seen().handles.remove(&node);
    }

    /// Returns the tables of a node, if its process is running.
    pub fn of(&self, node: u32) -> Option<TablesHandle> {
        let is_running = self.world.is_running(node);
        self.seen()
            .handles
            .get(&node)
            .filter(|_| is_running)
            .cloned()
    }

    /// Records that a client got an acknowledgement for an operation on a resource.
    pub fn acknowledge(&self, operation: &str, resource: &str) {
        let change = (operation.to_owned(), resource.to_owned());
        self.seen().acknowledged.push(change);
    }

    /// Returns a witness that compares a node's tables with their earlier states and with those of other nodes.
    /// Call it before each start of the node, so that it notices a lost disk.
    pub fn witness(&self, node: u32) -> Arc<dyn Witness> {
        if self.world.disk(node, |disk| disk.files().is_empty()) {
            self.seen().history.forget(node);
        }
        Arc::new(TablesWitness {
            replicas: self.clone(),
            node,
            may_be_corrupted: self
                .world
                .events()
                .iter()
                .any(|event| event.action.corrupts(node)),
        })
    }

    /// Performs a linearizable read on a random node. Returns `None` if the node does not respond.
    pub async fn read<T: Send + 'static>(
        &self,
        host: &Host,
        rng: &mut SeededRng,
        read: impl FnOnce(Reader<'_>) -> Result<T, SqlError> + Send + 'static,
    ) -> Option<T> {
        let node = rng.range(0, u64::from(self.world.plan().nodes)) as u32;
        let tables = self.of(node)?;
        let request = tables.read(Consistency::Linearizable, read);
        host.timeout(ATTEMPT, request).await.ok()?.ok()
    }

    /// Reads from the first node, long after the last fault. Fails the run on timeout.
    pub async fn read_late<T: Send + 'static>(
        &self,
        host: &Host,
        read: impl Fn(Reader<'_>) -> Result<T, SqlError> + Clone + Send + 'static,
    ) -> Option<T> {
        let deadline = self.world.now() + CONVERGENCE;
        let mut last = String::from("the node is not running");
        while self.world.now() < deadline {
            if let Some(tables) = self.of(0) {
                let request = tables.read(Consistency::Linearizable, read.clone());
                match host.timeout(LATE_ATTEMPT, request).await {
                    Ok(Ok(read)) => return Some(read),
                    Ok(Err(error)) => last = error.to_string(),
                    Err(_) => last = "no response".into(),
                }
            }
            host.sleep(POLL_INTERVAL).await;
        }
        let message = format!("a read failed long after the last fault: {last}");
        self.world.fail("liveness", message, Some(0));
        None
    }

    /// Checks that the audit log has each acknowledged change of the tables exactly once. The operator's changes to the
    /// cluster are recorded separately, and are not compared.
    pub async fn audit(&self, host: &Host) {
        let read = |reader: Reader<'_>| {
            reader.all(
                "SELECT operation, resource FROM audit WHERE outcome = 'done' AND service != 'admin' ORDER BY id",
                [],
                |row| Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?)),
            )
        };
        let Some(mut written) = self.read_late(host, read).await else {
            return;
        };
        let mut acknowledged = self.seen().acknowledged.clone();
        written.sort_unstable();
        acknowledged.sort_unstable();
        if written != acknowledged {
            let message = format!(
                "the acknowledged changes are {acknowledged:?}, but the audit log has {written:?}"
            );
            self.world.fail("audit", message, None);
        }
    }

    /// Waits until all replicas have applied the same entry, then compares them. `counted` lists statements that count
    /// rows.
    pub async fn converge(&self, host: &Host, counted: &'static [&'static str]) -> Option<Look> {
        let nodes = self.world.plan().nodes;
        let deadline = self.world.now() + CONVERGENCE;
        loop {
            let mut looks = Vec::new();
            for node in 0..nodes {
                looks.extend(self.inspect(host, node, counted).await);
            }
            let is_equal = looks.iter().all(|state| state.applied == looks[0].applied);
            if looks.len() == nodes as usize && is_equal {
                self.compare(&looks);
                return looks.into_iter().next();
            }
            if self.world.now() >= deadline {
                let applied: Vec<u64> = looks.iter().map(|state| state.applied).collect();
                let message =
                    format!("{nodes} replicas did not converge; applied indexes: {applied:?}");
                self.world.fail("convergence", message, None);
                return None;
            }
            host.sleep(POLL_INTERVAL).await;
        }
    }

    fn compare(&self, looks: &[Look]) {
        for (node, state) in looks.iter().enumerate() {
            if let Some(corruption) = &state.corruption {
                self.world
                    .fail("storage", corruption.clone(), Some(node as u32));
            }
            if state.hash != looks[0].hash {
                let message = format!(
                    "after entry {} its tables differ from node 1's: {:?}, {:?}",
                    state.applied, state.rows, looks[0].rows
                );
                self.world.fail("equal-tables", message, Some(node as u32));
            }
        }
    }

    async fn inspect(
        &self,
        host: &Host,
        node: u32,
        counted: &'static [&'static str],
    ) -> Option<Look> {
        let tables = self.of(node)?;
        let request = tables.with_tables(Consistency::Stale, move |tables, disk, now| {
            let rows = tables.read(disk, now, |reader| {
                let count = |sql: &&'static str| reader.one(sql, [], |row| row.get::<_, i64>(0));
                counted.iter().map(count).collect::<Result<Vec<i64>, _>>()
            });
            let corruption = match tables.find_corruption(disk, now) {
                Ok(corruption) => corruption,
                Err(error) => Some(error.to_string()),
            };
            Look {
                applied: tables.applied(),
                hash: tables.content_hash(disk, now).unwrap_or(0),
                corruption,
                rows: rows.unwrap_or_default(),
            }
        });
        host.timeout(LATE_ATTEMPT, request).await.ok()?.ok()
    }
}

struct TablesWitness {
    replicas: Replicas,
    node: u32,
    /// Whether the tables may reopen at an earlier entry, after corruption or a repair.
    may_be_corrupted: bool,
}

impl Witness for TablesWitness {
    fn stand(&self, when: When, applied: Index, reader: Reader<'_>) {
        // Read errors are reported by the code that needs the data.
        let Ok(fingerprint) = Fingerprint::read(reader, self.replicas.fingerprint_queries) else {
            return;
        };
        let mut seen = self.replicas.seen();
        if self.may_be_corrupted && matches!(when, When::Opened) {
            seen.history.forget(self.node);
        }
        let checked = seen.history.take(self.node, when, applied, fingerprint);
        drop(seen);
        if let Err((property, message)) = checked {
            self.replicas.world.fail(property, message, Some(self.node));
        }
    }
}
