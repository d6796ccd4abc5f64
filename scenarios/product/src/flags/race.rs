//! Writers change one set concurrently. Every version must be its author's change of the version before it.

use super::{
    generate::FLAGS,
    inspect::expect_content,
    model::{sets::Content, values::text},
    users::User,
};
use holdfast_api::ProblemKind;
use holdfast_harness::{
    expect::{Checked, expect_equal, require},
    rest::{RestClient, command},
};
use holdfast_host::Host;
use holdfast_sim::{draw::SeededRng, full::World};
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

pub(super) const SET: &str = "contested";
/// Writers wait for a multiple of this interval, so that their requests overlap.
const TICK_MS: u64 = 700;

/// Edits the set until the faults end. Returns the number of steps.
pub(super) async fn run(world: World, host: Host, name: String) -> Checked<u64> {
    let client = RestClient::new(&world, &host, User::Writer.key(&world));
    let mut steps = world.steps(100..1_200);
    let mut count = 0;
    while let Some(mut rng) = steps.next().await {
        let key = format!("flags-{name}-{}", steps.number());
        let base = show(&client, "").await?["version"].as_u64().unwrap_or(0);
        let tick = (world.now().as_millis() as u64).next_multiple_of(TICK_MS);
        world
            .sleep_until(Duration::from_millis(tick + rng.range(0, 5)))
            .await;

        if base == 0 || rng.chance(0.4) {
            apply(&client, &key, base).await?;
        } else {
            switch(&client, &key, &mut rng).await?;
        }
        count += 1;
    }
    Ok(count)
}

/// Reads a version of the set. Returns null if it does not exist.
async fn show(client: &RestClient, query: &str) -> Checked<Value> {
    let response = client
        .get(format!("/v1/flags/definition?set={SET}{query}"))
        .await?;
    if response.result == Err(ProblemKind::NotFound) {
        return Ok(Value::Null);
    }
    response.body()
}

async fn apply(client: &RestClient, key: &str, base: u64) -> Checked {
    let flag = json!({"state": "ENABLED", "variants": {"on": true}, "defaultVariant": "on"});
    let flags = Value::from_iter(FLAGS.map(|name| (name, flag.clone())));
    let content = Content::new(json!({"metadata": {"edit": key}, "flags": flags}));
    let body = json!({"set": SET, "definition": content.file.to_string(), "from_version": base});
    let response = client
        .send(&command(Method::PUT, "/v1/flags/definition", key).json(&body))
        .await?;

    let next = show(client, &format!("&version={}", base + 1)).await?;
    if response.result == Err(ProblemKind::PreconditionFailed) {
        client.world.mark("other-editor-was-first");
        let is_other = !next.is_null() && next["definition"] != body["definition"];
        return require(is_other, "exactly-once", || {
            format!(
                "an edit of version {base} was rejected: expected another client's version to follow it, got {next}"
            )
        });
    }

    let version = response.body()?["version"].as_u64().unwrap_or(0);
    expect_equal(
        "exactly-once",
        format!("`{SET}`: the version after an accepted edit with `from_version` {base}"),
        base + 1,
        version,
    )?;
    expect_content(&format!("version {version} of `{SET}`"), &content, &next)
}

async fn switch(client: &RestClient, key: &str, rng: &mut SeededRng) -> Checked {
    let flag = rng.pick(&FLAGS);
    let is_on = rng.chance(0.3);
    let target = format!("/v1/flags/{}/{flag}", if is_on { "on" } else { "off" });
    let call = command(Method::POST, target, key).json(&json!({ "set": SET }));
    // The server repeats a switch that meets a concurrent change, so it is never rejected here.
    let reply = client.send(&call).await?.body()?;

    let version = reply["version"].as_u64().unwrap_or(0);
    let base = version.saturating_sub(u64::from(reply["is_new"] == true));
    let before = show(client, &format!("&version={base}")).await?;
    let after = show(client, &format!("&version={version}")).await?;
    let file = serde_json::from_str(&text(&before["definition"])).unwrap_or_default();
    let expected = Content::new(file).switched(flag, is_on);
    let subject = format!("version {version} of `{SET}`, which switches `{flag}`");
    expect_content(
        &subject,
        &expected.unwrap_or((*Content::new(Value::Null)).clone()),
        &after,
    )
}
