//! The clients that have an open event stream on this node, and the formats of their events.

use bytes::Bytes;
use holdfast_api::{
    Listener,
    events::{Event, SIGN_OF_LIFE},
};
use holdfast_host::Moment;
use serde_json::{Map, Value, json};
use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};
use tokio::sync::mpsc;

/// The delay before a client reconnects after losing its stream.
const RETRY: Duration = Duration::from_secs(1);

/// The subscribers of a node.
#[derive(Default)]
pub(crate) struct Subscribers(Mutex<State>);

#[derive(Default)]
pub(crate) struct State {
    pub subscribers: Vec<Subscriber>,
    /// Whether the notification task is running.
    pub has_task: bool,
}

/// The event format for one kind of client.
#[derive(Clone, Copy)]
pub(crate) enum EventFormat {
    /// Server-sent events, with their name and the function that builds their data for a version.
    Events(Option<&'static str>, fn(&str) -> String),
    /// flagd's messages in the Connect protocol.
    Connect,
}

impl EventFormat {
    /// Returns the first chunk of a stream.
    pub fn opening(self, known: u64) -> Bytes {
        match self {
            // A client that disconnects before the first change resumes with this id. Some clients ignore an id without data.
            EventFormat::Events(..) => event(Some("opened"), &known.to_string(), "{}"),
            EventFormat::Connect => connect_message("provider_ready", &[]),
        }
    }

    /// Returns the chunk for a new version. `keys` returns the names of its flags.
    pub fn change(self, version: &str, keys: impl FnOnce() -> Vec<String>) -> Bytes {
        match self {
            EventFormat::Events(name, data) => event(name, version, &data(version)),
            EventFormat::Connect => connect_message("configuration_change", &keys()),
        }
    }

    pub fn keepalive(self) -> Bytes {
        match self {
            EventFormat::Events(..) => SIGN_OF_LIFE,
            EventFormat::Connect => connect_message("keep_alive", &[]),
        }
    }
}

fn event(name: Option<&str>, id: &str, data: &str) -> Bytes {
    let mut bytes = Vec::new();
    Event {
        name,
        id: Some(id),
        retry: Some(RETRY),
        data,
    }
    .write(&mut bytes);
    bytes.into()
}

/// A client with an open event stream.
pub(crate) struct Subscriber {
    pub set: String,
    /// The latest version known to the client.
    pub known: u64,
    pub format: EventFormat,
    pub chunks: mpsc::Sender<Bytes>,
    pub sent_at: Moment,
    pub _listener: Listener,
}

impl Subscribers {
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic under this lock")
    }
}

/// Returns a message of flagd's event stream in its Connect envelope.
fn connect_message(kind: &str, changed: &[String]) -> Bytes {
    let flags: Map<String, Value> = changed
        .iter()
        .map(|flag| (flag.clone(), json!({"type": "update"})))
        .collect();
    let json = json!({"type": kind, "data": {"flags": flags}}).to_string();
    [
        &[0][..],
        &(json.len() as u32).to_be_bytes(),
        json.as_bytes(),
    ]
    .concat()
    .into()
}
