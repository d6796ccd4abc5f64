//! Watches of both key-value APIs, whose API key is then revoked or expires.

use super::{SECOND, delegation::create, keys::Probe, users::User};
use holdfast_api::client::Opened;
use holdfast_harness::{
    cluster::{CLIENT_PORT, name},
    events::injections,
    expect::{Checked, require},
    protobuf::{field, find},
    rest::{self, ATTEMPT, RestClient, command},
};
use holdfast_host::Host;
use holdfast_http::grpc::{Channel, Replies, Requests};
use holdfast_sim::full::World;
use http::Method;
use http_body_util::BodyExt;
use std::{net::SocketAddr, time::Duration};

/// The lifetime of a key that is left to expire.
const SHORT_LIFE: u64 = 3 * SECOND;
const POLL: Duration = Duration::from_millis(500);
/// The number of rejections in a row after which a node must have ended the key's watches. It checks every second. Unlike a
/// duration, this does not count the time for which the node is stalled.
const REJECTIONS: u32 = 9;
/// The number of polls within which they must occur.
const MAX_POLLS: u32 = 20;
/// The field of etcd's `WatchResponse` that has the events.
const EVENTS: u64 = 11;

async fn open_etcd_watch(
    host: &Host,
    node: u32,
    api_key: &str,
    key: &str,
) -> Option<(Requests, Replies)> {
    let address = SocketAddr::new(World::ip(node), CLIENT_PORT);
    let channel = Channel::connect(host, address).await.ok()?;
    let channel = channel.with("authorization", &format!("Bearer {api_key}"));
    let (mut requests, mut replies) = channel.open("/etcdserverpb.Watch/Watch").await.ok()?;
    requests.send(&field(1, &field(1, key.as_bytes()))).ok()?;
    replies.message().await.ok()??;
    Some((requests, replies))
}

/// Waits until the node has had time to end the key's watches. Returns `false` if that cannot be established.
async fn await_rejections(world: &World, probe: &Probe<'_>) -> bool {
    let mut rejections = 0;
    for _ in 0..MAX_POLLS {
        // A trigger may delay the node's own check of the key.
        let before = injections(world);
        world.sleep(POLL).await;
        let is_rejected = probe.is_accepted().await == Some(false) && injections(world) == before;
        rejections = if is_rejected { rejections + 1 } else { 0 };
        if rejections == REJECTIONS {
            return true;
        }
    }
    false
}

/// Returns whether the watch delivers an event before it ends.
async fn has_rest_event(mut watch: Opened) -> bool {
    let mut text = String::new();
    while let Some(Ok(frame)) = watch.body.frame().await {
        text += &String::from_utf8_lossy(&frame.into_data().unwrap_or_default());
        if text.contains("mod_revision") {
            return true;
        }
    }
    false
}

async fn has_etcd_event(mut replies: Replies) -> bool {
    while let Ok(Some(message)) = replies.message().await {
        if find(&message, EVENTS).is_some() {
            return true;
        }
    }
    false
}

/// Checks that a watch with an invalid key has delivered no new event. A missing end would prove nothing, because a connection
/// may break unnoticed.
fn check<E>(world: &World, node: u32, key: &str, has_event: Result<bool, E>) -> Checked {
    if matches!(has_event, Ok(false)) {
        world.mark("watch-of-invalid-key-ended");
    }
    require(!has_event.unwrap_or(false), "watch-after-key", || {
        let node = name(node);
        format!(
            "expected {node} to end the watches of {key}, whose API key it rejects, got an event"
        )
    })
}

/// In each step, opens watches with a new key, and changes what they watch once the key is invalid. Returns the number of steps.
pub(super) async fn run(world: World, host: Host) -> Checked<u64> {
    let cluster = RestClient::new(&world, &host, User::Admin.key(&world));
    let mut steps = world.steps(100..1_000);
    let mut count = 0;
    while let Some(mut rng) = steps.next().await {
        count += 1;
        let step = steps.number();
        let node = world.pick_node(&mut rng);
        let expiry = host.unix_time().as_nanos() / SECOND * SECOND + SHORT_LIFE;
        let expiry = rng.chance(0.5).then_some(expiry);
        let call = create(
            &format!("watcher-{step}"),
            &["keys:read", "kv:read"],
            expiry,
        );
        // A short life may be over by the leader's clock, and the response with the key may have been lost.
        let created = cluster.send(&call).await?.result.unwrap_or_default();
        let Some(probe) = Probe::new(&world, &host, node, &created) else {
            continue;
        };
        if probe.is_accepted_after("created_at", Duration::ZERO).await != Some(true) {
            continue;
        }

        let key = format!("watched-{step}");
        let watch = rest::get(format!("/v1/kv/watch?key={key}"));
        let rest_watch = probe.holder.open(&watch).await;
        let api_key = created["key"].as_str().expect("the probe has it");
        let etcd_watch = open_etcd_watch(&host, node, api_key, &key);
        let etcd_watch = host.timeout(ATTEMPT, etcd_watch).await;
        if expiry.is_none() {
            let id = created["id"].as_str().expect("a key has an id");
            let target = format!("/v1/keys/{id}");
            let revoke = command(Method::DELETE, target, &format!("revoke-watcher-{step}"));
            cluster.send(&revoke).await?.body()?;
        }
        if !await_rejections(&world, &probe).await {
            continue;
        }

        let put = command(Method::PUT, format!("/v1/kv/keys/{key}"), &key).json(&1);
        cluster.send(&put).await?;
        if let Ok(watch) = rest_watch {
            check(
                &world,
                node,
                &key,
                host.timeout(POLL, has_rest_event(watch)).await,
            )?;
        }
        if let Ok(Some((_requests, replies))) = etcd_watch {
            check(
                &world,
                node,
                &key,
                host.timeout(POLL, has_etcd_event(replies)).await,
            )?;
        }
    }
    Ok(count)
}
