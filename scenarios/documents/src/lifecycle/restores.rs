//! A backend mirrors the documents by following the change feed, while the cluster is restored from an older backup.

use super::client::{Users, command, write};
use holdfast_api::ProblemKind;
use holdfast_harness::{
    expect::{Checked, expect_equal},
    rest::get,
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The content of each document.
type Documents = BTreeMap<String, Value>;

#[derive(Default)]
struct Mirror {
    position: u64,
    documents: Documents,
}

impl Mirror {
    /// Reads the feed to its end, and starts again if its position is rejected.
    async fn follow(&mut self, users: &Users, node: u32) -> Checked {
        loop {
            let call = get(format!("/v1/document-changes?after={}", self.position));
            let page: Value = match users.send(node, &call).await? {
                Ok(body) => serde_json::from_slice(&body).expect("a page is JSON"),
                Err(kind) => {
                    let rejection = (self.position > 0).then_some(ProblemKind::Compacted);
                    expect_equal("feed", &call.target, rejection, Some(kind))?;
                    *self = Mirror::default();
                    continue;
                }
            };

            let changes = page["changes"].as_array().expect("a page has changes");
            if changes.is_empty() {
                return Ok(());
            }
            for change in changes {
                let name = change["name"].as_str().expect("a change has a name");
                match users.content(node, name).await? {
                    Value::Null => self.documents.remove(name),
                    content => self.documents.insert(name.to_owned(), content),
                };
            }
            self.position = page["position"].as_u64().expect("a page has a position");
        }
    }
}

/// Makes random edits and deletes, on the cluster and in `model`.
async fn change(users: &Users, rng: &mut SeededRng, model: &mut Documents) -> Checked {
    for _ in 0..rng.range(1, 12) {
        let node = rng.range(0, users.world.plan().nodes.into()) as u32;
        let name = format!("page-{}", rng.range(0, 6));
        if rng.chance(0.2) && model.remove(&name).is_some() {
            let delete = command(Method::DELETE, format!("/v1/documents/{name}"));
            users.commit(node, delete).await?;
            continue;
        }

        let word = format!("{} ", users.operations());
        users.commit(node, write(&name, &word)).await?;
        let content = model.entry(name).or_default();
        let text = content["text"].as_str().unwrap_or_default().to_owned();
        *content = json!({"text": text + &word});
    }
    Ok(())
}

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    let mut mirror = Mirror::default();
    let mut backed_up = Documents::new();
    change(users, rng, &mut backed_up).await?;
    let backup = users.operator.back_up(nodes[0]).await?;

    // The same backup is restored twice, so two different histories follow it.
    for restores in 0..=2 {
        if restores > 0 {
            let node = *rng.pick(&nodes);
            users
                .operator
                .restore(node, &backup, rng.bits() | 1)
                .await?;
        }
        let mut model = backed_up.clone();
        change(users, rng, &mut model).await?;
        mirror.follow(users, *rng.pick(&nodes)).await?;
        let subject = format!("the mirror after {restores} restores");
        expect_equal("feed", subject, &model, &mirror.documents)?;
    }
    Ok(())
}
