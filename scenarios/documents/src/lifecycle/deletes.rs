//! A document is deleted while one node is cut off and keeps editing it, and a client is offline.
//!
//! No edit of the deleted generation may reach the next one, and all that were acknowledged must be recoverable. An export
//! undoes the delete, and the offline client can then continue.

use super::client::{SessionEnd, Users, command, edit, import, write};
use bytes::Bytes;
use holdfast_api::ProblemKind;
use holdfast_crdt::{Any, Document, StateVector};
use holdfast_documents::content;
use holdfast_harness::{
    expect::{Checked, expect_equal},
    rest::get,
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

const DOCUMENT: &str = "today";
const STALE: &str = "today?consistency=stale";
/// The time in which a node that has reconnected commits its journal.
const MERGE_TIME: Duration = Duration::from_secs(15);
const DELETED: SessionEnd = SessionEnd::Closed(4404);

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    let isolated = nodes[0];
    let majority = &nodes[1..];

    // The isolated node either has the document, or creates its own under the same name.
    let is_shared = rng.chance(0.5);
    if !is_shared {
        users.partition(&[&[isolated], majority]);
    }
    users
        .commit(majority[0], write(DOCUMENT, "Notes: "))
        .await?;
    let export = get(format!("/v1/document-updates/{DOCUMENT}"));
    let export = users.expect_success(majority[0], &export).await?;
    if is_shared {
        // A linearizable read waits until the node has the document.
        users.content(isolated, DOCUMENT).await?;
        users.partition(&[&[isolated], majority]);
    }

    let expected = delete(users, rng, majority).await?;
    if majority.len() > 2 && rng.chance(0.5) {
        users.operator.replace(majority[1], majority[0]).await?;
    }
    let edited = edit_in_isolation(users, rng, isolated).await?;
    if rng.chance(0.3) {
        users.world.kill(isolated);
        users.world.restart(isolated);
    }
    users.heal();
    users.host.sleep(MERGE_TIME).await;

    check_content(users, &nodes, "generation", &expected).await?;
    let base = is_shared.then_some(&export);
    check_recoverable(users, *rng.pick(&nodes), base, &edited).await?;
    offline_client(users, rng, &nodes, &export, &expected).await
}

/// Deletes the document, and may create another of its name. Returns that one's content.
async fn delete(users: &Users, rng: &mut SeededRng, majority: &[u32]) -> Checked<Value> {
    let delete = command(Method::DELETE, format!("/v1/documents/{DOCUMENT}"));
    users.commit(*rng.pick(majority), delete).await?;
    if rng.chance(0.5) {
        return Ok(Value::Null);
    }
    users
        .commit(*rng.pick(majority), write(DOCUMENT, "new"))
        .await?;
    Ok(json!({"text": "new"}))
}

/// Writes a number and corrects it, by request or over a socket. Returns the content that the node then shows.
async fn edit_in_isolation(users: &Users, rng: &mut SeededRng, node: u32) -> Checked<Value> {
    let target = format!("{DOCUMENT}?w=1");
    let text = json!({"write": {"at": 0, "text": "pay 1000 euros"}});
    users.expect_success(node, &edit(&target, text)).await?;

    if rng.chance(0.5) {
        let correction = json!({"delete": {"at": 7, "length": 1}});
        users
            .expect_success(node, &edit(&target, correction))
            .await?;
    } else {
        let query = format!("{}&w=1", users.as_operator());
        let mut copy = Document::default();
        users.sync(node, (DOCUMENT, &query), &mut copy, &[]).await;
        let mut correction = copy.edit(1);
        (correction.delete(&"text".into(), 7, 1)).expect("the node has sent the text");
        let queued = Vec::from_iter(correction.finish());
        let end = users
            .sync(node, (DOCUMENT, &query), &mut copy, &queued)
            .await;
        expect_equal("refusal", "an edit with w=1", SessionEnd::Saved, end)?;
    }

    let content = users.content(node, STALE).await?;
    let start = content["text"].as_str().and_then(|text| text.get(..13));
    expect_equal("read-own-writes", STALE, Some("pay 100 euros"), start)?;
    Ok(content)
}

async fn check_content(
    users: &Users,
    nodes: &[u32],
    property: &'static str,
    expected: &Value,
) -> Checked {
    for node in nodes {
        for target in [DOCUMENT, STALE] {
            let actual = users.content(*node, target).await?;
            expect_equal(property, target, expected.to_string(), actual.to_string())
                .map_err(|violation| violation.at(*node))?;
        }
    }
    Ok(())
}

/// Checks that the unmerged edits, on top of the export that they were made on, give what their node had shown.
async fn check_recoverable(
    users: &Users,
    node: u32,
    base: Option<&Bytes>,
    edited: &Value,
) -> Checked {
    let unmerged = get(format!(
        "/v1/document-updates/{DOCUMENT}?version=unmerged%2F0"
    ));
    let unmerged = users.send(node, &unmerged).await?.ok();
    let mut recovered = Document::default();
    for update in base.into_iter().chain(&unmerged) {
        recovered
            .apply(update)
            .expect("the node exports valid updates");
    }
    let recovered = Value::from(content::of(&recovered));
    expect_equal("recoverable", "the unmerged edits", edited, &recovered)
}

/// A client that has edited the deleted document is rejected, until an export has brought that back.
async fn offline_client(
    users: &Users,
    rng: &mut SeededRng,
    nodes: &[u32],
    export: &Bytes,
    expected: &Value,
) -> Checked {
    let mut copy = Document::default();
    copy.apply(export).expect("the node exports valid updates");
    // This edit depends on no other, so only the rest of the copy shows where it belongs.
    let mut title = copy.edit(2);
    (title.set(&"map".into(), "title", &Any::Number(1.0))).expect("the root is unused");
    let queued = Vec::from_iter(title.finish());

    let query = users.as_operator();
    let socket = (DOCUMENT, query.as_str());
    let end = users
        .sync(*rng.pick(nodes), socket, &mut copy.clone(), &queued)
        .await;
    expect_equal("resurrection", "an offline client's session", DELETED, end)?;
    let full_import = import(DOCUMENT, copy.encode(&StateVector::default()).into());
    let rejection = users.send(*rng.pick(nodes), &full_import).await?.err();
    expect_equal(
        "resurrection",
        "its import",
        Some(ProblemKind::BadRequest),
        rejection,
    )?;
    users.host.sleep(Duration::from_secs(1)).await;
    check_content(users, nodes, "resurrection", expected).await?;

    if !expected.is_null() {
        let delete = command(Method::DELETE, format!("/v1/documents/{DOCUMENT}"));
        users.commit(*rng.pick(nodes), delete).await?;
    }
    let undo = import(DOCUMENT, export.clone());
    users.expect_success(*rng.pick(nodes), &undo).await?;
    let end = users
        .sync(*rng.pick(nodes), socket, &mut copy, &queued)
        .await;
    expect_equal(
        "undelete",
        "its session after the import",
        SessionEnd::Saved,
        end,
    )?;
    let restored = json!({"text": "Notes: ", "map": {"title": 1}});
    for node in nodes {
        expect_equal(
            "undelete",
            DOCUMENT,
            &restored,
            &users.content(*node, DOCUMENT).await?,
        )?;
    }
    Ok(())
}
