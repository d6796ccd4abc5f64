//! Browsers that listen for flag changes, as the web clients of OpenFeature and GrowthBook do. They lose their streams
//! and reconnect with the id of the last event.

use super::{ENTITY, model::sets::Sets, users::User};
use holdfast_api::client::Opened;
use holdfast_client::{Call, Client, Effect};
use holdfast_harness::{
    cluster::{CLIENT_PORT, name, time_since_faults},
    expect::{Checked, require},
    rest::{self, get},
};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use http::{HeaderName, Method};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::watch;

/// The time after the last fault and the last change within which a browser must be notified.
const DEADLINE: Duration = Duration::from_secs(20);
/// The idle timeout of a stream.
const SILENCE: Duration = Duration::from_secs(10);
/// The mean time until a browser closes its stream while faults are being injected.
const STAY_NS: u64 = 2_000_000_000;
/// The interval at which a listening browser checks whether the run is over.
const POLL: Duration = Duration::from_millis(500);
const SET: &str = "default";

struct Browser {
    world: World,
    host: Host,
    sets: Sets,
    /// The time at which the editors ended.
    edits_ended: watch::Receiver<Option<Duration>>,
    is_growthbook: bool,
    /// The version of the flags that it shows.
    shown: u64,
    /// The path of the event stream.
    stream: String,
    last_event_id: Option<String>,
}

/// Fetches the flags, and listens on one node after another until it has been notified of the last version.
pub(super) async fn listen(
    world: World,
    host: Host,
    sets: Sets,
    edits_ended: watch::Receiver<Option<Duration>>,
    number: u64,
) -> Checked<u64> {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 100 + number);
    let mut browser = Browser {
        world: world.clone(),
        host: host.clone(),
        sets,
        edits_ended,
        is_growthbook: number == 0,
        shown: 0,
        stream: String::new(),
        last_event_id: None,
    };
    while !browser.is_done()? {
        host.sleep(Duration::from_millis(rng.range(50, 2_000)))
            .await;
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        let endpoint = format!("{}:{CLIENT_PORT}", name(node));
        let client = rest::client(&host, vec![endpoint], User::Reader.key(&world));
        if browser.shown == 0 && browser.fetch(&client).await.is_none() {
            continue;
        }

        let stay = Duration::from_nanos(rng.exponential(STAY_NS));
        let until = Some(world.now() + stay).filter(|until| *until < world.horizon());
        let mut call = get(&browser.stream);
        let header = HeaderName::from_static("last-event-id");
        call.headers
            .extend(browser.last_event_id.clone().map(|id| (header, id)));
        if let Ok(stream) = client.open(&call).await {
            browser
                .receive(stream, until.unwrap_or(Duration::MAX))
                .await?;
        }
    }
    Ok(0)
}

impl Browser {
    /// Returns whether the browser shows the last version. Fails if that is overdue.
    fn is_done(&self) -> Checked<bool> {
        let Some(ended_at) = *self.edits_ended.borrow() else {
            return Ok(false);
        };
        let newest = self.sets.get(SET).version();
        let waited = time_since_faults(&self.world).min(self.world.now() - ended_at);
        require(self.shown == newest || waited < DEADLINE, "watch", || {
            format!(
                "{}: expected a notification of version {newest}, got none after version {}",
                self.stream, self.shown
            )
        })?;
        Ok(self.shown == newest)
    }

    async fn fetch(&mut self, client: &Client) -> Option<()> {
        if self.is_growthbook {
            let file: Value = client
                .call(get(format!("/api/features/{SET}")))
                .await
                .ok()?;
            self.shown = file["flagSetVersion"].as_u64()?;
            self.stream = format!("/sub/{SET}");
            return Some(());
        }

        let context = json!({"context": {"targetingKey": "browser"}});
        let call = Call::new(Method::POST, "/ofrep/v1/evaluate/flags", Effect::Read).json(&context);
        let all: Value = client.call(call).await.ok()?;
        self.shown = all["metadata"]["flagSetVersion"].as_u64()?;
        self.stream = all["eventStreams"][0]["endpoint"]["requestUri"]
            .as_str()?
            .to_owned();
        Some(())
    }

    /// Processes events until the stream ends or the browser closes it.
    async fn receive(&mut self, mut stream: Opened, until: Duration) -> Checked {
        let mut text = String::new();
        let mut is_resumed = self.last_event_id.is_some();
        let mut received_at = self.world.now();
        while self.world.now() < until.min(received_at + SILENCE) && !self.is_done()? {
            let frame = match self.host.timeout(POLL, stream.body.frame()).await {
                Ok(Some(Ok(frame))) => frame,
                Ok(_) => break,
                Err(_) => continue,
            };
            received_at = self.world.now();
            text += &String::from_utf8_lossy(frame.data_ref().map_or(&b""[..], |data| data));

            while let Some((event, rest)) = text.split_once("\n\n") {
                if self.handle(event)? && std::mem::take(&mut is_resumed) {
                    self.world.mark("change-missed-and-told");
                }
                text = rest.to_owned();
            }
        }
        Ok(())
    }

    /// Returns whether the event announces a change.
    fn handle(&mut self, event: &str) -> Checked<bool> {
        let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
        let Some(id) = field("id: ") else {
            return Ok(false);
        };
        let previous = self.last_event_id.replace(id.to_owned());
        // Events with other names are not delivered to the page.
        if field("event: ") != self.is_growthbook.then_some("features-updated") {
            return Ok(false);
        }

        let version = id.parse().unwrap_or(0);
        let previous: u64 = previous.and_then(|id| id.parse().ok()).unwrap_or(0);
        let newest = self.sets.get(SET).version();
        require((previous + 1..=newest).contains(&version), "watch", || {
            format!(
                "{}: expected a version after {previous} and up to {newest}, got {id}",
                self.stream
            )
        })?;
        self.shown = self.shown.max(version);
        Ok(true)
    }
}
