//! Visitors: clients that make one edit at any node, wait until it is reported as saved, and never return. Nothing but the nodes can
//! preserve their edits. One of their documents is deleted again and again, and its content must not return.
//!
//! The [`drafts`] run beside them.

use super::{
    client::{ATTEMPT, NOTES, message, read},
    drafts::{self, Drafts},
};
use futures_util::{SinkExt, StreamExt};
use holdfast_crdt::{Any, Document, Reader, StateVector};
use holdfast_harness::cluster::{
    CLIENT_PORT,
    local::{self, Copies},
    name,
};
use holdfast_host::Host;
use holdfast_sim::full::World;
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeSet, net::SocketAddr};
use tokio_tungstenite::{client_async, tungstenite::Message};

const VISITORS: u32 = 3;
/// One more deletes the document, and one writes drafts.
pub(super) const CLIENTS: u32 = VISITORS + 2;
const SCRATCH: &str = "scratch";
/// The array into which visitors insert.
const VISITS: &str = "visits";
/// y-sweet's request for an acknowledgement.
const SAVE_STATUS: u8 = 102;
/// The author id of the first visit. Editors have lower ones.
const FIRST_AUTHOR: u64 = 1000;

/// The values that the documents must and must not have in the end.
#[derive(Default)]
pub(super) struct Visits {
    saved: BTreeSet<u64>,
    deleted: BTreeSet<u64>,
    drafts: Drafts,
}

/// Runs the clients until the journals have been committed.
pub(super) async fn run(world: &World) -> Visits {
    let visitor = |number| {
        let outside = world.clone();
        world.client(&format!("visitor-{}", number + 1), move |host| {
            visit(outside, host, number)
        })
    };
    let visitors = Vec::from_iter((0..VISITORS).map(visitor));
    let outside = world.clone();
    let deleter = world.client("deleter", move |host| delete(outside, host));
    let outside = world.clone();
    let drafter = world.client("drafter", move |host| drafts::write(outside, host));
    let deleted = deleter.await;
    let mut drafts = drafter.await.unwrap_or_default();

    let mut saved = Vec::new();
    for visitor in visitors {
        saved.extend(visitor.await.into_iter().flatten());
    }
    local::await_merges(world).await;
    saved.retain(|(_, copies)| {
        copies
            .as_ref()
            .is_none_or(|copies| copies.have_survived(world))
    });
    drafts.retain_durable(world);
    Visits {
        drafts,
        saved: saved.into_iter().map(|(value, _)| value).collect(),
        deleted: deleted.unwrap_or_default(),
    }
}

/// Returns the values that were saved in [`NOTES`], with their copies unless a majority has them.
async fn visit(world: World, host: Host, number: u32) -> Vec<(u64, Option<Copies>)> {
    let mut saved = Vec::new();
    let mut steps = world.steps(100..2_000);
    while let Some(mut rng) = steps.next().await {
        let value = u64::from(steps.number() * VISITORS + number);
        let node = world.pick_node(&mut rng);
        let document = *rng.pick(&[NOTES, NOTES, SCRATCH]);
        let copies = rng.chance(0.75).then(|| Copies::new(&world, node, 1));
        let target = format!(
            "/v1/documents/{document}?w={}",
            if copies.is_some() { "1" } else { "quorum" }
        );

        let is_saved = if rng.chance(0.5) {
            let body = json!({"changes": [{"insert": {"to": VISITS, "values": [value]}}]});
            local::request(&host, node, (Method::POST, &target), Some(body))
                .await
                .is_ok()
        } else {
            let began = world.now();
            let edited = host.timeout(ATTEMPT, edit(&host, node, &target, value));
            let is_saved = edited.await == Ok(Some(()));
            let result = if is_saved { "saved" } else { "not saved" };
            world.log_call(began, || {
                format!(
                    "insert {value} over a WebSocket to {}{target} -> {result}",
                    name(node)
                )
            });
            is_saved
        };
        if is_saved {
            world.mark("reported-saved");
            copies
                .iter()
                .for_each(|copies| copies.note_acknowledged(&world));
            if document == NOTES && copies.is_none() {
                let reader = rng.range(0, world.plan().nodes.into()) as u32;
                check_committed(&world, &host, reader, value).await;
            }
            saved.extend((document == NOTES).then_some((value, copies)));
        }
    }
    saved
}

/// Checks that a linearizable read, if it succeeds, has a value that a majority was reported to have. The final read
/// would miss it only if its one disk were also lost.
async fn check_committed(world: &World, host: &Host, node: u32, value: u64) {
    let target = format!("/v1/documents/{NOTES}");
    let Ok(reply) = local::request(host, node, (Method::GET, &target), None).await else {
        return;
    };
    let found = values(reply["content"].get(VISITS));
    if !found.contains(&value) {
        let message = format!("expected visit {value}, which a majority had saved, got {found:?}");
        world.fail("read-after-save", message, Some(node));
    }
}

/// Synchronizes as y-sweet's client does, and inserts a value. Returns once that is reported as saved.
async fn edit(host: &Host, node: u32, target: &str, value: u64) -> Option<()> {
    let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
    let stream = host.network.connect(address).await.ok()?;
    let (mut socket, _) = client_async(format!("ws://{address}{target}"), stream)
        .await
        .ok()?;
    socket
        .send(Message::binary(message(
            &[0, 0],
            &StateVector::default().encode(),
        )))
        .await
        .ok()?;

    let question = message(&[SAVE_STATUS], &[1]);
    loop {
        let received = socket.next().await?.ok()?.into_data();
        if received == question {
            return Some(());
        }
        if let [0, 1, update @ ..] = &received[..] {
            let mut document = Document::default();
            document.apply(Reader(update).buffer().ok()?).ok()?;
            let end = document.length(&VISITS.into());
            let mut edit = document.edit(FIRST_AUTHOR + value);
            edit.push(&VISITS.into(), end, &[Any::Number(value as f64)])
                .ok()?;
            socket
                .send(Message::binary(message(&[0, 1], &edit.finish()?)))
                .await
                .ok()?;
            socket.send(Message::binary(question.clone())).await.ok()?;
        }
    }
}

/// Returns the values that [`SCRATCH`] had before a deletion.
async fn delete(world: World, host: Host) -> BTreeSet<u64> {
    let mut deleted = BTreeSet::new();
    let target = format!("/v1/documents/{SCRATCH}");
    let mut steps = world.steps(500..5_000);
    while let Some(mut rng) = steps.next().await {
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        if let Ok(before) = local::request(&host, node, (Method::GET, &target), None).await
            && local::request(&host, node, (Method::DELETE, &target), None)
                .await
                .is_ok()
        {
            world.mark("document-deleted");
            deleted.extend(values(before["content"].get(VISITS)));
        }
    }
    deleted
}

fn values(array: Option<&Value>) -> Vec<u64> {
    array
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
        .filter_map(Value::as_u64)
        .collect()
}

impl Visits {
    pub(super) async fn check(&self, host: &Host, node: u32) -> Result<(), (&'static str, String)> {
        let found = values(read(host, node, NOTES).await?.get(VISITS));
        let distinct = BTreeSet::from_iter(found.iter().copied());
        if distinct.len() != found.len() {
            return Err((
                "exactly-once",
                format!("expected each visit at most once, got {found:?}"),
            ));
        }
        if let Some(lost) = self.saved.difference(&distinct).next() {
            return Err((
                "durability",
                format!("expected visit {lost}, which was reported as saved, got {found:?}"),
            ));
        }

        self.drafts.check(host, node).await?;
        let found = values(read(host, node, SCRATCH).await?.get(VISITS));
        match found.iter().find(|value| self.deleted.contains(value)) {
            Some(value) => Err((
                "resurrection",
                format!("expected no {value}, which was deleted with its document, got {found:?}"),
            )),
            None => Ok(()),
        }
    }
}
