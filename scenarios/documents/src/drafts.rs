//! Sessions that write a draft on one node and withdraw it there, while their documents are created and deleted on others.
//!
//! A session's edits are merged whole or not at all, so a draft that was withdrawn must never appear.

use super::client::read;
use holdfast_harness::cluster::local::{self, Copies};
use holdfast_host::Host;
use holdfast_sim::full::World;
use http::Method;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The number of steps after which a new name is used, which a partitioned node does not know.
const STEPS_PER_DOCUMENT: u32 = 8;

/// The drafts that were withdrawn, by document, each with the disk that its withdrawal relies on.
#[derive(Default)]
pub(super) struct Drafts(BTreeMap<String, Vec<(String, Copies)>>);

pub(super) async fn write(world: World, host: Host) -> Drafts {
    let mut drafts = Drafts::default();
    let mut has_generations = false;
    let mut steps = world.steps(100..1_500);
    while let Some(mut rng) = steps.next().await {
        let node = rng.range(0, world.plan().nodes.into()) as u32;
        let document = format!("draft-{}", steps.number() / STEPS_PER_DOCUMENT);
        let send = |method, target: String, change: Option<Value>| {
            let host = &host;
            let body = change.map(|change| json!({"changes": [change]}));
            async move {
                local::request(host, node, (method, &target), body)
                    .await
                    .is_ok()
            }
        };

        if rng.chance(0.3) {
            // The guarantee needs data version 29 on all members, as this request does.
            let revoke = format!("/v1/document-tokens/{document}");
            has_generations = has_generations || send(Method::DELETE, revoke, None).await;
            if has_generations {
                send(Method::DELETE, format!("/v1/documents/{document}"), None).await;
            }
            continue;
        }

        let key = steps.number().to_string();
        let copies = Copies::new(&world, node, 1);
        let target = format!("/v1/documents/{document}?w=1");
        let set = json!({"set": {"key": key, "value": "draft"}});
        let unset = json!({"unset": {"key": key}});
        if send(Method::POST, target.clone(), Some(set)).await
            && send(Method::POST, target, Some(unset)).await
        {
            world.mark("draft-withdrawn");
            drafts.0.entry(document).or_default().push((key, copies));
        }
    }
    drafts
}

impl Drafts {
    /// Forgets the withdrawals whose only disk was lost. Call it before the cluster settles.
    pub(super) fn retain_durable(&mut self, world: &World) {
        for drafts in self.0.values_mut() {
            drafts.retain(|(_, copies)| copies.have_survived(world));
        }
    }

    pub(super) async fn check(&self, host: &Host, node: u32) -> Result<(), (&'static str, String)> {
        for (document, drafts) in &self.0 {
            let content = read(host, node, document).await?;
            let map = content.get("map").unwrap_or(&Value::Null);
            if let Some((key, _)) = drafts.iter().find(|(key, _)| map.get(key).is_some()) {
                let message = format!(
                    "expected no draft {key} in `{document}`, whose session withdrew it, got {map}"
                );
                return Err(("session", message));
            }
        }
        Ok(())
    }
}
