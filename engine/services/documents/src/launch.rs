//! Starts the journal and the consumers of the change feed.

use crate::{
    DocumentsSection, Rooms, SearchIndex,
    consumers::{Consumer, Sink},
    generation,
    journal::JournalWrites,
};
use holdfast_api::{
    ConfigError, SocketAuthentication,
    launch::{LaunchError, Launcher, NodeSettings, Outbound, StartContext, Step},
};
use holdfast_http::{Client, ClientConfig};
use holdfast_replica::tasks::Schedule;
use holdfast_secrets::webhook;
use std::{sync::Arc, time::Duration};

/// The interval at which the webhook and the search index receive changes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(15);
const MAX_AUTOMATIC_VERSIONS: u32 = 1000;

impl Launcher for DocumentsSection {
    fn validate(&self, _node: &NodeSettings) -> Result<(), ConfigError> {
        let is_url = |url: &String| {
            url.parse::<http::Uri>()
                .is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")))
        };
        let error = if !(1..=MAX_AUTOMATIC_VERSIONS).contains(&self.automatic_versions) {
            "documents.automatic_versions must be 1 to 1000"
        } else if !self.version_interval.is_zero() && self.version_interval < POLL_INTERVAL {
            "documents.version_interval must be zero or at least 1s"
        } else if self.webhook_url.is_some() != self.webhook_secret.is_some() {
            "documents.webhook_url and documents.webhook_secret must be set together"
        } else if !self.webhook_url.as_ref().is_none_or(is_url) {
            "documents.webhook_url must be an http or https URL"
        } else if self
            .webhook_secret
            .as_ref()
            .is_some_and(|secret| webhook::key(&secret.0).is_none())
        {
            "documents.webhook_secret must be `whsec_` followed by at least 24 bytes in Base64"
        } else {
            return Ok(());
        };
        Err(ConfigError::new(error))
    }

    fn start<'a>(&'a self, context: &'a mut StartContext) -> Step<'a> {
        Box::pin(async move {
            let sinks = self.sinks(context)?;
            let rooms = Rooms::of(&context.dispatcher.parts).clone();
            rooms.fit(context.setup.capacity.memory_bytes.unwrap_or(u64::MAX));
            rooms.journal().start::<JournalWrites>(context).await;
            context.spawn("documents", generation::enable_when_used(rooms.clone()));
            context.services.push(Arc::new(rooms.clone()));
            context.add_part(SocketAuthentication(vec!["documentsList", "documentsGet"]));

            let backend = context.backend();
            for (name, period, sink) in sinks {
                let schedule =
                    Schedule::on_leader(name, period).backoff(POLL_INTERVAL, MAX_BACKOFF);
                let consumer = Consumer {
                    rooms: rooms.clone(),
                    sink,
                };
                context.tasks.push(schedule.spawn(
                    &backend.host,
                    backend.tables.replica(),
                    consumer,
                ));
            }
            Ok(())
        })
    }
}

impl DocumentsSection {
    /// Returns the configured consumers of the change feed, each with its task's name and period.
    fn sinks(
        &self,
        context: &mut StartContext,
    ) -> Result<Vec<(&'static str, Duration, Sink)>, LaunchError> {
        let setup = &mut context.setup;
        let mut sinks = Vec::new();
        if !self.version_interval.is_zero() {
            let sink = Sink::Versions {
                max_versions: self.automatic_versions,
            };
            sinks.push(("documents-versions", self.version_interval, sink));
        }

        if let (Some(url), Some(secret)) = (&self.webhook_url, &self.webhook_secret) {
            let outbound = setup.resources.get::<Outbound>();
            let outbound = outbound.ok_or_else(|| {
                LaunchError::service("documents.webhook_url needs the Cargo feature `links`")
            })?;
            let mut config = ClientConfig {
                user_agent: format!("holdfast/{}", env!("CARGO_PKG_VERSION")),
                ..ClientConfig::default()
            };
            config.timeouts.total = WEBHOOK_TIMEOUT;
            let client =
                Client::new(&setup.host, config, &outbound.roots).map_err(LaunchError::service)?;
            let sink = Sink::Webhook {
                client,
                url: url.clone(),
                secret: secret.0.clone(),
            };
            sinks.push(("documents-webhook", POLL_INTERVAL, sink));
        }

        if let Some(index) = self.search_index.clone() {
            let service = setup.resources.remove::<Arc<dyn SearchIndex>>();
            let service = service.ok_or_else(|| {
                LaunchError::service("documents.search_index needs the search service")
            })?;
            sinks.push((
                "documents-search",
                POLL_INTERVAL,
                Sink::Search { service, index },
            ));
        }
        Ok(sinks)
    }
}
