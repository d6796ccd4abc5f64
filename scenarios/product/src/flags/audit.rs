//! The checks after the faults: stored state, every node's copy, and flagd's streams.

use super::{
    ENTITY,
    editor::Editor,
    generate::FLAGS,
    grpc::{SYNC_FLAGS, decode_definition},
    inspect,
    model::{
        sets::{Change, Content, Sets},
        values::members,
    },
    reader::Reader,
    transport::{NodeClient, STREAM_TIMEOUT},
    users::User,
};
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    protobuf::{Field, find},
    rest::RECOVERY,
};
use holdfast_host::Host;
use holdfast_http::grpc::Replies;
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    full::World,
};
use serde_json::json;
use std::time::Duration;

const STREAMED_SET: &str = "streamed";

pub(super) async fn run(world: World, host: Host, sets: Sets) -> Checked<u64> {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, ENTITY + 2);
    let mut editor = Editor::new(&world, &host, &sets, "auditor");
    let mut reader = Reader::new(&world, &host, &sets);
    let deadline = world.now() + RECOVERY;
    let all = sets.lock().clone();
    for (name, set) in &all {
        let client = editor.client(User::Reader);
        inspect::show(client, name, set, None).await?;
        inspect::show(client, name, set, Some(rng.range(0, set.version() + 1))).await?;
        inspect::history(client, name, set, 0).await?;
        inspect::drafts(client, name, set).await?;
        for node in 0..world.plan().nodes {
            while !reader.read(&mut rng, name, node).await? {
                require(world.now() < deadline, "liveness", || {
                    format!(
                        "expected node {} to serve `{name}` after the last fault, got errors",
                        node + 1
                    )
                })?;
                world.sleep(Duration::from_millis(300)).await;
            }
        }
        // Shows whether the protection has survived.
        if !set.is_frozen {
            editor.change(name, &numbered_file(0), User::Writer).await?;
        }
    }

    let node = rng.range(0, world.plan().nodes.into()) as u32;
    check_streams(
        &mut editor,
        &NodeClient {
            world: world.clone(),
            host,
            node,
        },
    )
    .await?;
    Ok(0)
}

/// Returns a change to a file with one flag, which differs from that of the neighbouring numbers.
fn numbered_file(number: u64) -> Change {
    let flag =
        json!({"state": "ENABLED", "variants": {"number": number}, "defaultVariant": "number"});
    Change::Apply {
        content: Content::new(json!({"flags": {FLAGS[number as usize % FLAGS.len()]: flag}})),
        note: None,
        from_version: None,
    }
}

/// Checks that flagd's streams report the changes of their own set, and of no other.
async fn check_streams(editor: &mut Editor, client: &NodeClient) -> Checked {
    // A node closes its streams when it cannot confirm that it is current, which may happen on a lossy network.
    for round in 0..10 {
        let name = format!("{STREAMED_SET}-{round}");
        editor
            .change(&name, &numbered_file(0), User::Writer)
            .await?;
        let sync = client.stream(&name, SYNC_FLAGS).await;
        let events = client
            .stream(&name, "/flagd.evaluation.v2.Service/EventStream")
            .await;
        let (Some((mut sync, first)), Some((mut events, ready))) = (sync, events) else {
            continue;
        };
        expect_equal(
            "watch",
            "the first event",
            Some(json!("provider_ready")),
            find(&ready, 1).map(Field::string),
        )?;
        expect_synced(editor, &name, &first)?;

        editor
            .change(STREAMED_SET, &numbered_file(2 + round % 2), User::Writer)
            .await?;
        editor
            .change(&name, &numbered_file(1), User::Writer)
            .await?;
        let (Some(file), Some(event)) = (
            next(client, &mut sync).await?,
            next(client, &mut events).await?,
        ) else {
            continue;
        };
        expect_synced(editor, &name, &file)?;
        let data = find(&event, 2).map(Field::object).unwrap_or_default();
        let mut changed = Vec::from_iter(members(&data["flags"]).map(|(key, _)| key.as_str()));
        changed.sort_unstable();
        return expect_equal(
            "watch",
            "the removed and added flags in flagd's event",
            &FLAGS[..2],
            &changed,
        );
    }
    Err(Violation::new(
        "liveness",
        "expected flagd's streams to stay open after the last fault, got ten failures".to_owned(),
    ))
}

fn expect_synced(editor: &Editor, name: &str, message: &[u8]) -> Checked {
    let expected = editor
        .sets
        .get(name)
        .content()
        .map(|content| content.file.to_string());
    expect_equal(
        "watch",
        "the synced file",
        expected,
        Some(decode_definition(message).to_string()),
    )
}

/// Returns the next message, or `None` if the stream has ended.
async fn next(client: &NodeClient, stream: &mut Replies) -> Checked<Option<Vec<u8>>> {
    let message = client.host.timeout(STREAM_TIMEOUT, stream.message()).await.map_err(|_| {
        let message = format!("expected an open flagd stream to report a change, got nothing for {STREAM_TIMEOUT:?}");
        Violation::new("watch", message).at(client.node)
    })?;
    Ok(message.ok().flatten().map(|message| message.to_vec()))
}
