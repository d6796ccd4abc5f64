//! The leader's task that publishes the configured tables.

use super::{
    Feed, PublishError, PublishSection, Published, Publisher, Result,
    config::{FEEDS, table_name},
};
use crate::{Columns, ColumnsSection};
use holdfast_api::{
    ConfigError,
    launch::{LaunchError, Launcher, NodeSettings, StartContext, Step},
    lifecycle::{HealthCheck, Lifecycle},
    metrics::Kind,
};
use holdfast_host::BoxFuture;
use holdfast_objects::{S3Section, Store};
use holdfast_replica::tasks::{Next, Schedule, Task, TaskResult};
use holdfast_sql::{ErrorKind, Name};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

/// The delay before the first retry. One failure is normal during an election, so the alarm needs a second.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// Starts the task, after the column store and the services whose [`Feed`]s are in the node's resources.
pub struct PublishLauncher<'a> {
    /// The tables to publish.
    pub section: &'a PublishSection,
    /// The column store's configuration.
    pub columns: &'a ColumnsSection,
    /// The object store's configuration.
    pub s3: &'a S3Section,
    /// The names of the feeds.
    pub feeds: &'static [&'static str],
}

impl Launcher for PublishLauncher<'_> {
    fn validate(&self, _: &NodeSettings) -> std::result::Result<(), ConfigError> {
        if self.section.directory.is_some() && !self.columns.enabled {
            return Err(ConfigError::new(
                "publish.directory is set, but columns.enabled is false",
            ));
        }
        self.section.validate(self.feeds)
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let columns = context.part::<Columns>().cloned();
            let (Some(directory), Some(columns)) = (&self.section.directory, columns) else {
                return Ok(());
            };
            let host = context.setup.host.clone();
            let store = Store::open(&host, directory, self.s3).await;
            let store = store.map_err(LaunchError::service)?;

            let mut destinations = Vec::new();
            for name in self
                .section
                .tables
                .iter()
                .filter_map(|table| table_name(table))
            {
                let store = store.within(&name.schema).within(&name.table);
                let mut publisher = Publisher::new(&host, store);
                publisher.file_limits = context.setup.overrides.get().unwrap_or_default();
                publisher.keep_local = self.section.retention_of(&name);
                destinations.push(Destination { name, publisher });
            }
            let status = Status::default();
            context.services.push(Arc::new(status.clone()));
            let mut task = PublishTask {
                feeds: context.setup.resources.remove().unwrap_or_default(),
                columns,
                destinations,
                status,
            };

            // The column store's own group does not exist before its first table.
            let replica = context.backend().tables.replica().clone();
            let schedule = Schedule::on_leader("columns-publish", self.section.interval).backoff(
                RETRY_DELAY.min(self.section.interval),
                self.section.interval,
            );
            context.spawn("columns-publish", async move {
                schedule.run(&host, &replica, &mut task).await;
            });
            Ok(())
        })
    }
}

struct Destination {
    name: Name,
    publisher: Publisher,
}

impl Destination {
    async fn step(&mut self, columns: &Columns, feeds: &[Feed]) -> Result<Published> {
        let publisher = &mut self.publisher;
        let name = &self.name;
        let published = if name.schema != FEEDS {
            publisher.publish_local(columns, name).await
        } else if let Some(feed) = feeds.iter().find(|feed| feed.name == name.table) {
            publisher.publish_feed(feed, &columns.data_id()).await
        } else {
            Err(ErrorKind::NoTable.because("its service is disabled").into())
        };
        publisher.clean_up(published).await
    }
}

struct PublishTask {
    columns: Columns,
    feeds: Vec<Feed>,
    destinations: Vec<Destination>,
    status: Status,
}

impl Task for PublishTask {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            if self.columns.backend.tables.replica().history_id().is_none() {
                let created = self.columns.group.creator.found().await;
                created.map_err(|problem| problem.detail)?;
                return Ok(Next::After(RETRY_DELAY));
            }

            let mut first_error: Option<PublishError> = None;
            for destination in &mut self.destinations {
                let started_at = self.columns.now() / 1_000_000;
                let result = destination.step(&self.columns, &self.feeds).await;
                let mut tables = self.status.tables();
                let table = tables.entry(destination.name.to_string()).or_default();
                match result {
                    Ok(published) => {
                        table.bytes += published.bytes;
                        table.published_at = started_at;
                        table.failures = 0;
                        table.alarm = None;
                    }
                    Err(error) => {
                        let name = &destination.name;
                        let store = &destination.publisher.store;
                        table.failures += 1;
                        table.alarm = (table.failures > 1).then(|| {
                            format!("cannot publish {name} to {store}: {error}. Unpublished rows are kept")
                        });
                        first_error.get_or_insert(error);
                    }
                }
            }
            first_error.map_or(Ok(Next::Idle), |error| Err(error.into()))
        })
    }

    fn end_term(&mut self) {
        self.status.tables().clear();
    }
}

/// The results of the current term, by table.
#[derive(Clone, Default)]
struct Status(Arc<Mutex<BTreeMap<String, TableStatus>>>);

#[derive(Default)]
struct TableStatus {
    /// The start of the last successful step, in seconds since 1970.
    published_at: i64,
    bytes: u64,
    failures: u32,
    alarm: Option<String>,
}

impl Status {
    fn tables(&self) -> MutexGuard<'_, BTreeMap<String, TableStatus>> {
        self.0.lock().expect("no panic under this lock")
    }
}

impl Lifecycle for Status {
    fn name(&self) -> &'static str {
        "columns"
    }

    fn check<'a>(&'a self, check: &'a mut HealthCheck<'_>) -> BoxFuture<'a, ()> {
        let tables = self.tables();
        check.raise(tables.values().filter_map(|table| table.alarm.clone()));
        if let Some(page) = check.metrics() {
            let help = "The time of the last successful check of a published table, in seconds since the Unix epoch.";
            page.family("holdfast_publish_success_seconds", Kind::Gauge, help);
            for (name, table) in tables.iter() {
                page.sample(&[("table", name)], table.published_at as f64);
            }
            let help = "The size of the data files that this leader has published.";
            page.family("holdfast_publish_bytes_total", Kind::Counter, help);
            for (name, table) in tables.iter() {
                page.sample(&[("table", name)], table.bytes as f64);
            }
        }
        Box::pin(std::future::ready(()))
    }
}
