use crate::{
    Choice, Command, Links, Outcome,
    command::MAX_REDIRECTS,
    perform::{CheckPerformer, Checker},
    probe::Probes,
    query,
    robots::RobotsCache,
    service::MAX_RUNNING,
    sweep,
};
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_http::{Addresses, Client, ClientConfig, ConfigError, Origin, tls::Roots};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{OutboxBounds, Pool, PoolSettings, TablesHandle};
use holdfast_web::robots::ProductToken;
use http::HeaderMap;
use rand_chacha::rand_core::Rng;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The interval at which the leader checks for due jobs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The number of sweeps before checking for due jobs again, and the delay between sweeps, which lets other commands
/// run.
const SWEEPS_AT_ONCE: u32 = 100;
const SWEEP_PAUSE: Duration = Duration::from_millis(10);

/// The link checker's settings on one node.
#[derive(Clone, Debug)]
pub struct LinksSettings {
    /// The crawler's product token for robots.txt.
    pub product: ProductToken,
    /// The `User-Agent` header. If empty, it is built from the product token.
    pub user_agent: String,
    /// The maximum number of requests in flight to one host.
    pub per_host: usize,
    /// The maximum total number of requests in flight.
    pub in_flight: usize,
    /// The timeout for one target. A redirect's destination is a separate target, unless the chain sets cookies.
    pub timeout: Duration,
    /// The timeout for establishing a connection.
    pub connect_timeout: Duration,
    /// The addresses that may be contacted.
    pub addresses: Addresses,
    /// The trusted root certificates.
    pub roots: Roots,
    /// Headers that are sent only to these origins, such as a cookie or a password.
    pub own_headers: BTreeMap<Origin, HeaderMap>,
    /// The URLs to skip and the statuses that count as success.
    pub choice: Choice,
    /// The time after a checker's last heartbeat at which another may take over.
    pub lease: Duration,
    /// The number of links that a checker holds in memory.
    pub bounds: OutboxBounds,
}

impl Default for LinksSettings {
    fn default() -> Self {
        LinksSettings {
            product: ProductToken::new("holdfast").expect("a token"),
            user_agent: String::new(),
            per_host: 6,
            in_flight: 256,
            timeout: Duration::from_secs(30),
            connect_timeout: Duration::from_secs(10),
            addresses: Addresses::Any,
            roots: Roots::Bundled,
            own_headers: BTreeMap::new(),
            choice: Choice::default(),
            lease: Duration::from_secs(3),
            bounds: OutboxBounds::default(),
        }
    }
}

/// The service's worker on one node. While the node is the leader, it runs the checks in the outbox, starts due jobs,
/// and sweeps the rows of deleted jobs. It stops when dropped.
pub struct LinksWorker {
    _pool: Pool,
    scheduler: TaskHandle,
}

impl LinksWorker {
    /// Starts the worker.
    ///
    /// # Errors
    /// Returns [`ConfigError`] if the HTTP client configuration is invalid.
    pub fn start(
        host: &Host,
        tables: TablesHandle,
        settings: &LinksSettings,
    ) -> Result<LinksWorker, ConfigError> {
        let client = Client::new(
            host,
            settings.client_config("link checker"),
            &settings.roots,
        )?;
        let nonce = host.rng("links").next_u64();
        let robots = RobotsCache::new(
            &client,
            settings.product.clone(),
            settings.choice.open.clone(),
        );
        let probes = Probes::new(nonce);
        let choice = settings.choice.clone();
        let checker = Checker::new(client, tables.clone(), robots, probes, choice);
        let pool = PoolSettings {
            in_flight: settings.in_flight,
            per_lane: settings.per_host,
            lease: settings.lease,
            bounds: settings.bounds,
            ..PoolSettings::default()
        };
        let performer = Arc::new(CheckPerformer(Arc::new(checker)));
        let scheduler = Scheduler {
            host: host.clone(),
            tables: tables.clone(),
        };
        Ok(LinksWorker {
            _pool: Pool::start(host, tables.clone(), performer, pool),
            scheduler: Schedule::on_leader("links-scheduler", POLL_INTERVAL)
                .delayed()
                .spawn(host, tables.replica(), scheduler),
        })
    }
}

impl Drop for LinksWorker {
    fn drop(&mut self) {
        self.scheduler.abort();
    }
}

impl LinksSettings {
    /// Returns an HTTP client configuration. The default `User-Agent` includes `purpose`.
    pub fn client_config(&self, purpose: &str) -> ClientConfig {
        let mut config = ClientConfig {
            addresses: self.addresses,
            own_headers: self.own_headers.clone(),
            ..ClientConfig::default()
        };
        config.user_agent = if self.user_agent.is_empty() {
            format!(
                "Mozilla/5.0 (compatible; {}/{}; {purpose})",
                self.product.as_str(),
                env!("CARGO_PKG_VERSION")
            )
        } else {
            self.user_agent.clone()
        };
        config.accept = "text/html,application/xhtml+xml,*/*;q=0.8".to_owned();
        config.timeouts.total = self.timeout;
        config.timeouts.head = self.timeout;
        config.timeouts.body = self.timeout;
        config.timeouts.connect = self.connect_timeout;
        config.timeouts.tls = self.connect_timeout;
        config.limits.max_redirects = MAX_REDIRECTS;
        config.limits.max_per_origin = self.per_host;
        config.limits.max_connections = self.in_flight * 2;
        config.limits.max_idle = self.in_flight;
        config
    }
}

/// Starts scheduled jobs, and removes the rows of deleted ones.
struct Scheduler {
    host: Host,
    tables: TablesHandle,
}

impl Task for Scheduler {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            let Scheduler { host, tables } = &*self;
            let state = tables.read(Consistency::Stale, |reader| {
                let due = query::next_due(reader)?;
                Ok((due, query::running(reader)?, sweep::is_due(reader)?))
            });
            let (due, running, has_garbage) = state.await?;
            if due.is_some_and(|due| due <= host.unix_time().as_nanos()) && running < MAX_RUNNING {
                tables.propose::<Links>(None, &Command::Tick).await?;
            }

            if !has_garbage {
                return Ok(Next::Idle);
            }
            for _ in 0..SWEEPS_AT_ONCE {
                let swept = tables.propose::<Links>(None, &Command::Sweep).await?;
                if !matches!(swept.outcome, Ok(Outcome::Swept(false))) {
                    break;
                }
                host.sleep(SWEEP_PAUSE).await;
            }
            Ok(Next::Idle)
        })
    }
}
