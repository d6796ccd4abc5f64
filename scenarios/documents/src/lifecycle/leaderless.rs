//! One node misses committed edits and deletes, and then reaches only one other node. The two must converge.

use super::client::{Users, command, write};
use holdfast_harness::{cluster::name, expect::Checked};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::{Value, json};

pub async fn run(users: &Users, rng: &mut SeededRng) -> Checked {
    let nodes = users.shuffled_nodes(rng);
    let lagging = nodes[0];
    let current = nodes[1];
    let others = &nodes[2..];
    users.commit(lagging, write("obsolete", "a")).await?;
    users.commit(lagging, write("notes", "0")).await?;

    users.partition(&[&[lagging], &nodes[1..]]);
    let mut text = "0".to_owned();
    // With many edits, the log may be compacted, so that the lagging node needs a snapshot.
    for number in 1..rng.magnitude(2, 80) {
        let word = format!(" {number}");
        users.commit(current, write("notes", &word)).await?;
        text += &word;
    }
    let delete = command(Method::DELETE, "/v1/documents/obsolete");
    users.commit(current, delete).await?;

    for node in [lagging, current] {
        if rng.chance(0.3) {
            users.world.kill(node);
            users.world.restart(node);
        }
    }
    // The other node either has no leader, or one that the lagging node cannot reach.
    let pair = [lagging, current];
    let rest = if rng.chance(0.7) { others } else { &nodes[1..] };
    users.partition(&[&pair, rest]);

    let stale = |node, document| async move {
        let target = format!("{document}?consistency=stale");
        users.content(node, &target).await
    };
    let subject = format!(
        "`notes` on {}, after a restart or a partition",
        name(current)
    );
    let committed = json!({"text": text});
    users
        .eventually(("convergence", &subject), &committed, || {
            stale(current, "notes")
        })
        .await?;
    users
        .expect_success(current, &write("notes?w=1", " last"))
        .await?;

    let expected = json!({"text": text + " last"});
    for (document, expected) in [("notes", &expected), ("obsolete", &Value::Null)] {
        let subject = format!("`{document}` on {}", name(lagging));
        users
            .eventually(("convergence", &subject), expected, || {
                stale(lagging, document)
            })
            .await?;
    }
    Ok(())
}
