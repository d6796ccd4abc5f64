//! Two experiments share a layer, and clients evaluate their flags while the flag file is reapplied. A third experiment
//! violates its guardrail, and a fourth is ramped up on a flag that excludes some users.

use crate::experiments::Experimenter;
use holdfast_client::{Call, Effect};
use holdfast_events::{Options, format_time, parse_time};
use holdfast_experiment::report::Status;
use holdfast_harness::client::TestClient;
use http::{HeaderName, Method};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

const LAYERED: [&str; 2] = ["left", "right"];
const USERS: u64 = 160;
/// The flag `ramped` excludes one user in this many.
const EXCLUDED: u64 = 5;
/// Longer than a node buffers exposures before storing them, and longer than its flags may be stale.
const QUIET: Duration = Duration::from_secs(8);

/// The variant assigned to each user in each experiment.
pub(super) type Assignments = BTreeMap<(String, String), String>;

fn is_excluded(user: u64) -> bool {
    user.is_multiple_of(EXCLUDED)
}

/// Applies the flag file as its authors maintain it, without the experiments' rules.
async fn apply(client: &mut TestClient, edition: u64) -> Option<()> {
    let flag = json!({"state": "ENABLED", "variants": {"none": 0, "control": 1, "new": 2}, "defaultVariant": "none"});
    let mut ramped = flag.clone();
    // The rule lists the allowed users, so those whom it does not mention must stay out.
    let allowed = (0..USERS).filter(|user| !is_excluded(*user));
    let allowed = Vec::from_iter(allowed.map(|user| format!("u{user}")));
    ramped["targeting"] = json!({"if": [{"in": [{"var": "targetingKey"}, allowed]}, "none", null]});
    let file = json!({"metadata": {"edition": edition}, "flags": {"left": flag, "right": flag, "risky": flag, "ramped": ramped}});
    let body = json!({"definition": file.to_string()}).to_string();
    client
        .send(None, Method::PUT, "/v1/flags/definition", body)
        .await
        .map(drop)
}

/// Evaluates a flag for a user. Each user is pinned to one node, so that other nodes cannot mask a lost exposure.
async fn evaluate(client: &mut TestClient, flag: &str, user: u64) -> Option<String> {
    let node = user as usize % client.clients.len();
    let body = json!({"context": {"targetingKey": format!("u{user}")}});
    let response = client
        .send(
            Some(node),
            Method::POST,
            &format!("/ofrep/v1/evaluate/flags/{flag}"),
            body.to_string(),
        )
        .await?;
    let response: Value = serde_json::from_slice(&response).expect("it is JSON");
    Some(response["variant"].as_str().unwrap_or_default().to_owned())
}

async fn visit(client: &mut TestClient, served: &mut Assignments, user: u64) -> Option<()> {
    let mut enrolled = 0;
    for flag in LAYERED {
        let variant = evaluate(client, flag, user).await?;
        enrolled += u32::from(variant != "none");
        let before = served
            .entry((flag.to_owned(), format!("u{user}")))
            .or_insert(variant.clone());
        client.check(*before == variant, "same-variant", || {
            format!("expected u{user} to keep variant {before} of {flag}, got {variant}")
        })?;
    }
    client.check(enrolled == 1, "layer", || {
        format!("expected u{user} in 1 of the two experiments that fill a layer, got {enrolled}")
    })
}

/// Checks that the ramp enrolls no excluded user, and moves no enrolled one to another variant.
async fn visit_ramped(client: &mut TestClient, served: &mut Assignments, user: u64) -> Option<()> {
    let variant = evaluate(client, "ramped", user).await?;
    let before = served.insert(("ramped".to_owned(), format!("u{user}")), variant.clone());
    client.check(!is_excluded(user) || variant == "none", "audience", || {
        format!("expected u{user} to stay outside the rule that ramped replaces, got {variant}")
    })?;

    let expected = before.filter(|before| before != "none");
    client.check(
        expected
            .as_ref()
            .is_none_or(|expected| *expected == variant),
        "same-variant",
        || {
            format!(
                "expected u{user} to keep variant {} of ramped, got {variant}",
                expected.unwrap_or_default()
            )
        },
    )
}

async fn check_exposures(client: &mut TestClient, mut served: Assignments) -> Option<()> {
    served.retain(|_, variant| variant != "none");
    for flag in LAYERED {
        let variants: BTreeSet<&String> = served
            .iter()
            .filter(|((own, _), _)| own == flag)
            .map(|(_, variant)| variant)
            .collect();
        client.check(variants.len() == 2, "split", || {
            format!("expected both variants among the units of {flag}, got {variants:?}")
        })?;
    }
    let query = "SELECT DISTINCT experiment, unit, variant FROM experiment_exposures WHERE experiment IN ('left', 'right', 'ramped')";
    let response = client
        .send(
            None,
            Method::POST,
            "/v1/columns/sql",
            json!({"sql": query}).to_string(),
        )
        .await?;
    let mut response: Value = serde_json::from_slice(&response).expect("it is JSON");
    let stored: BTreeSet<(String, String, String)> =
        serde_json::from_value(response["rows"].take()).expect("these are rows");
    let served: BTreeSet<_> = served
        .into_iter()
        .map(|((flag, user), variant)| (flag, user, variant))
        .collect();
    let Some(exposure @ (flag, user, variant)) = served.symmetric_difference(&stored).next() else {
        return Some(());
    };
    let (expected, got) = if served.contains(exposure) {
        ("a", "none")
    } else {
        ("no", "one")
    };
    let message =
        format!("expected {expected} stored exposure of {user} to {variant} in {flag}, got {got}");
    client.world.fail("exposures", message, None);
    None
}

/// Starts an experiment in which `new` crashes for most units.
async fn start_risky(client: &mut TestClient) -> Option<()> {
    let crashes = json!({"name": "crashes", "kind": "proportion", "event": "crash", "role": "guardrail", "better": "lower", "stops": true});
    let plan = json!({"id": "risky", "flag": "risky", "variants": ["control", "new"], "window": "2s", "units": 100, "metrics": [crashes]});
    let started = client.start(plan).await?;
    let time = format_time(parse_time(started["started"].as_str()?, &Options::default()).ok()?);
    let rows = |name: fn(u64) -> Option<&'static str>| {
        (0..100)
            .filter_map(|unit| Some(format!("{time},r{unit},{}\n", name(unit)?)))
            .collect::<String>()
    };
    let exposures = rows(|unit| Some(if unit < 50 { "control" } else { "new" }));
    client
        .post(
            "/exposures?experiment=risky",
            format!("time,unit,variant\n{exposures}"),
        )
        .await?;
    client
        .post(
            "/events",
            format!(
                "time,unit,event\n{}",
                rows(|unit| (unit >= 45).then_some("crash"))
            ),
        )
        .await
        .map(drop)
}

/// Checks that if every node reports the guardrail as violated, the experiment stops and its flag serves the control to
/// all users.
async fn check_guardrail(client: &mut TestClient) -> Option<()> {
    for node in 0..client.clients.len() {
        if client.report(node, "risky").await?.metrics[0].comparisons[0].status != Status::Broken {
            return Some(());
        }
    }
    loop {
        let response = client
            .send(None, Method::GET, "/v1/experiments/risky", String::new())
            .await?;
        if serde_json::from_slice::<Value>(&response).expect("it is JSON")["state"] == "stopped" {
            break;
        }
        let is_early = client.is_early();
        client.check(is_early, "guardrail", || {
            "expected a violated guardrail to stop experiment risky, got a running experiment"
                .to_owned()
        })?;
        client.pause(2_000).await;
    }
    client.world.mark("guardrail-stopped");
    // An unrelated change of the flag file must not undo the stop.
    apply(client, u64::MAX).await?;
    client.host.sleep(QUIET).await;
    for user in 0..20 {
        let variant = evaluate(client, "risky", user).await?;
        client.check(variant == "control", "guardrail", || {
            format!("expected control for u{user} after a guardrail stopped experiment risky, got {variant}")
        })?;
    }
    Some(())
}

/// Evaluates flags in steps, then for every user. Returns the variants that were served.
pub(super) async fn serve(client: &mut TestClient) -> Option<Assignments> {
    apply(client, 0).await?;
    for id in LAYERED {
        let metrics = json!([{"name": "clicked", "kind": "proportion", "event": "click"}]);
        client.start(json!({"id": id, "flag": id, "variants": ["control", "new"], "layer": "page", "traffic": "50%", "metrics": metrics})).await?;
    }
    let metrics = json!([{"name": "clicked", "kind": "proportion", "event": "click"}]);
    let mut percent = 30;
    let plan = json!({"id": "ramped", "flag": "ramped", "variants": ["control", "new"], "traffic": "30%", "metrics": metrics});
    client.post("", json!({"plan": plan}).to_string()).await?;
    client
        .post("/ramped/start?replaces=1", String::new())
        .await?;
    client
        .host
        .sleep(holdfast_flags_service::FRESH * 3 / 2)
        .await;

    let mut served = Assignments::new();
    let mut steps = client.world.steps(1..200);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        let user = client.rng.range(0, USERS);
        if client.rng.chance(0.03) {
            apply(client, u64::from(steps.number()) + 1).await?;
            client.world.mark("flag-file-applied-meanwhile");
        }
        if percent < 100 && client.rng.chance(0.02) {
            percent += 10;
            client.send_until_ok(None, &ramp(percent)).await?;
            // A late retry of the previous request must not be taken for an attempt to lower the traffic.
            if percent > 40 {
                client.send_until_ok(None, &ramp(percent - 10)).await?;
            }
        }
        visit(client, &mut served, user).await?;
        visit_ramped(client, &mut served, user % 20).await?;
    }
    start_risky(client).await?;
    holdfast_harness::cluster::await_repairs(&client.world).await;
    // A node that lost exposures in a crash records them when their units return.
    for user in 0..USERS {
        visit(client, &mut served, user).await?;
    }
    for user in 0..20 {
        visit_ramped(client, &mut served, user).await?;
    }
    client.host.sleep(QUIET).await;
    Some(served)
}

fn ramp(percent: u32) -> Call {
    let mut call = Call::new(Method::POST, "/v1/experiments/ramped/ramp", Effect::Command);
    let key = HeaderName::from_static("idempotency-key");
    call.headers.push((key, format!("ramp-{percent}")));
    call.json(&json!({"traffic": format!("{percent}%")}))
}

/// Checks that `assign` and a shipped variant reach the users of the replaced rule, and no others.
async fn check_audience(client: &mut TestClient) -> Option<()> {
    client
        .post("/ramped/ship", json!({"variant": "new"}).to_string())
        .await?;
    client.host.sleep(QUIET).await;
    for user in 0..=EXCLUDED {
        let variant = evaluate(client, "ramped", user).await?;
        let expected = if is_excluded(user) { "none" } else { "new" };
        client.check(variant == expected, "audience", || {
            format!("expected {expected} for u{user} after ramped shipped new, got {variant}")
        })?;
    }

    let target = format!("/v1/experiments/ramped/assignment?unit=u{EXCLUDED}");
    let reply = client
        .send(None, Method::GET, &target, String::new())
        .await?;
    let reply: Value = serde_json::from_slice(&reply).expect("it is JSON");
    let reason = reply["reason"].as_str().unwrap_or_default();
    client.check(reason.contains("does not reach"), "audience", || {
        format!("expected no assignment for u{EXCLUDED} outside the rule that ramped replaces, got {reply}")
    })
}

/// Checks the stored exposures, the audience and the guardrail.
pub(super) async fn check(client: &mut TestClient, served: Option<Assignments>) -> Option<()> {
    check_exposures(client, served?).await?;
    check_audience(client).await?;
    check_guardrail(client).await
}
