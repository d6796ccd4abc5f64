//! Browsers that listen for flag changes, as OpenFeature's web provider does. They lose their streams and reconnect
//! with the id of the last event.

use super::{SOMEBODY, client};
use crate::cluster::{CLIENT_PORT, name};
use holdfast_host::Host;
use holdfast_node::{
    client::{Call, Client, Effect},
    http::client::Opened,
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::{HeaderName, Method};
use http_body_util::BodyExt;
use serde_json::{Value, json};
use std::time::Duration;

/// The time after the last fault during which browsers still listen.
const SETTLING: Duration = Duration::from_secs(20);
/// The idle timeout of a stream.
const SILENCE: Duration = Duration::from_secs(10);
/// The mean time until a browser closes its stream while faults are being injected.
const STAY_NS: u64 = 2_000_000_000;

struct Browser {
    world: World,
    host: Host,
    draws: Draws,
    /// The version of the flags that it shows.
    shown: u64,
    /// The path of the event stream, as returned with the flags.
    stream: String,
    /// The id of the last event.
    last: Option<String>,
}

/// Fetches the flags, and listens on one node after another. Returns the final version shown.
pub(super) async fn listen(world: World, host: Host, number: u32) -> u64 {
    let entity = SOMEBODY + 100 + u64::from(number);
    let mut browser = Browser {
        draws: Draws::new(world.plan().seed, Domain::Workload, entity),
        shown: 0,
        stream: String::new(),
        last: None,
        world,
        host,
    };
    let end = browser.world.horizon() + SETTLING;
    while browser.world.now() < end {
        let pause = browser.draws.range(50, 2_000);
        browser.host.sleep(Duration::from_millis(pause)).await;
        let node = browser
            .draws
            .range(0, u64::from(browser.world.plan().nodes)) as u32;
        let client = client(&browser.host, vec![format!("{}:{CLIENT_PORT}", name(node))]);
        if browser.shown == 0 && browser.begin(&client).await.is_none() {
            continue;
        }
        let until = match browser.world.now() < browser.world.horizon() {
            true => browser.world.now() + Duration::from_nanos(browser.draws.exponential(STAY_NS)),
            false => end,
        };
        if let Ok(stream) = browser.open(&client).await {
            browser.hear(stream, until).await;
        }
    }
    browser.shown
}

impl Browser {
    /// Gets all flags.
    async fn begin(&mut self, client: &Client) -> Option<()> {
        let context = json!({"context": {"targetingKey": "somebody"}});
        let call = Call::new(Method::POST, "/ofrep/v1/evaluate/flags", Effect::Read).json(&context);
        let all: Value = client.call(call).await.ok()?;
        self.shown = all["metadata"]["flagSetVersion"].as_u64()?;
        let stream = &all["eventStreams"][0]["endpoint"]["requestUri"];
        self.stream = stream.as_str()?.to_owned();
        Some(())
    }

    async fn open(&self, client: &Client) -> Result<Opened, ()> {
        let mut call = Call::new(Method::GET, &self.stream, Effect::Read);
        let header = HeaderName::from_static("last-event-id");
        call.headers
            .extend(self.last.clone().map(|last| (header, last)));
        client.open(&call).await.map_err(|_| ())
    }

    /// Processes events until the stream ends or the browser closes it.
    async fn hear(&mut self, mut stream: Opened, until: Duration) {
        let (mut text, mut came_back) = (String::new(), self.last.is_some());
        while self.world.now() < until {
            let left = (until - self.world.now()).min(SILENCE);
            let Ok(Some(Ok(frame))) = self.host.timeout(left, stream.body.frame()).await else {
                return;
            };
            let data = frame.data_ref().map_or(&b""[..], |data| data);
            text += std::str::from_utf8(data).expect("events are text");
            while let Some((event, rest)) = text.split_once("\n\n") {
                let field = |name| event.lines().find_map(|line| line.strip_prefix(name));
                if let Some(id) = field("id: ") {
                    self.last = Some(id.to_owned());
                    // Named events are not delivered to the page.
                    if field("event: ").is_none() {
                        self.shown = id.parse().expect("versions are numbers");
                        if std::mem::take(&mut came_back) {
                            self.world.mark("change-missed-and-told");
                        }
                    }
                }
                text = rest.to_owned();
            }
        }
    }
}

/// Checks that every browser shows the newest version.
pub(super) fn judge(world: &World, shown: &[u64], newest: u64) {
    if let Some(browser) = shown.iter().position(|version| *version != newest) {
        let message = format!(
            "browser {} shows version {} and was not notified of version {newest}",
            browser + 1,
            shown[browser]
        );
        world.fail("watch", message, None);
    }
}
