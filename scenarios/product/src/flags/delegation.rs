//! API keys create other keys, and are then revoked.

use super::{
    SECOND,
    keys::Probe,
    users::{CACHE_TTL, User},
};
use holdfast_client::Call;
use holdfast_harness::{
    cluster::name,
    expect::{Checked, require},
    rest::{RestClient, command},
};
use holdfast_host::Host;
use holdfast_sim::{draw::SeededRng, full::World};
use holdfast_units::time;
use http::Method;
use serde_json::{Value, json};
use std::path::Path;

/// The lifetime of a parent key. No step of a clock reaches its end.
const LONG_LIFE: u64 = 100 * 365 * 86_400 * SECOND;
/// The scopes of a parent key, some that they cover, and some that they do not.
const SCOPES: [&str; 2] = ["keys:write", "kv:read:app/"];
const COVERED: [&str; 3] = ["keys:write", "kv:read:app/", "kv:read:app/a"];
const UNCOVERED: [&str; 5] = ["*", "keys:*", "kv:read", "kv:read:app", "kv:*:app/"];

pub(super) fn create(idempotency_key: &str, scopes: &[&str], expiry: Option<u64>) -> Call {
    let body = json!({"scopes": scopes, "expires_at": expiry.map(time::format)});
    command(Method::POST, "/v1/keys", idempotency_key).json(&body)
}

/// Requests a key from a parent that expires at `expiry`. Returns it, if it was created.
async fn create_child(
    parent: &RestClient,
    expiry: u64,
    rng: &mut SeededRng,
) -> Checked<Option<Value>> {
    let scopes: &[&str] = if rng.chance(0.8) {
        &COVERED
    } else {
        &UNCOVERED
    };
    let scope = *rng.pick(scopes);
    let requested = *rng.pick(&[None, None, Some(expiry - SECOND), Some(expiry + SECOND)]);
    let call = create(
        &format!("child-{}", rng.bits()),
        &[SCOPES[0], scope],
        requested,
    );
    // A node may not have the parent yet.
    let Ok(child) = parent.send(&call).await?.result else {
        return Ok(None);
    };

    require(COVERED.contains(&scope), "key-scopes", || {
        format!("expected a key with {SCOPES:?} not to grant {scope}, got {child}")
    })?;
    let expected = time::format(requested.unwrap_or(expiry).min(expiry));
    require(child["expires_at"] == expected, "key-expiry", || {
        format!("expected no key, or one that expires at {expected}, got {child}")
    })?;
    Ok(Some(child))
}

/// Checks that no file contains the end of a key, which is part of its secret.
fn check_disks(world: &World, key: &str) -> Checked {
    let secret = &key[key.len() - 24..];
    for node in 0..world.plan().nodes {
        for (path, _) in world.disk(node, |disk| disk.files()) {
            let bytes = world.disk(node, |disk| disk.contents(&Path::new("/").join(&path)));
            let bytes = bytes.expect("the file is listed");
            require(
                !String::from_utf8_lossy(&bytes).contains(secret),
                "key-on-disk",
                || {
                    format!(
                        "expected only hashes on {}, got a key in {path}",
                        name(node)
                    )
                },
            )?;
        }
    }
    Ok(())
}

/// Takes one parent key through its life in each step, until the faults end. Returns the number of steps.
pub(super) async fn run(world: World, host: Host) -> Checked<u64> {
    let cluster = RestClient::new(&world, &host, User::Admin.key(&world));
    let mut last_key = None;
    let mut steps = world.steps(100..2_000);
    let mut count = 0;
    while let Some(mut rng) = steps.next().await {
        count += 1;
        let step = steps.number();
        let expiry = host.unix_time().as_nanos() / SECOND * SECOND + LONG_LIFE;
        let call = create(&format!("parent-{step}"), &SCOPES, Some(expiry));
        let parent = cluster.send(&call).await?.body()?;
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        // The response with the key may have been lost.
        let Some(key) = parent["key"].as_str() else {
            continue;
        };
        last_key = Some(key.to_owned());

        let key = key.parse().ok();
        let child = create_child(&RestClient::new(&world, &host, key), expiry, &mut rng).await?;
        let id = parent["id"].as_str().expect("a key has an id");
        let revoke = command(
            Method::DELETE,
            format!("/v1/keys/{id}"),
            &format!("revoke-parent-{step}"),
        );
        cluster.send(&revoke).await?.body()?;
        if let Some(probe) = child.and_then(|child| Probe::new(&world, &host, node, &child)) {
            let is_accepted = probe.is_accepted_after("created_at", CACHE_TTL).await;
            require(is_accepted != Some(false), "child-key", || {
                format!(
                    "expected {} to accept the key that the revoked key {id} created, got a rejection",
                    name(node)
                )
            })?;
        }
    }

    last_key.map_or(Ok(()), |key| check_disks(&world, &key))?;
    Ok(count)
}
