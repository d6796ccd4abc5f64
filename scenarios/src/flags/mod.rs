//! `flags`: editors raise rollout percentages and toggle a flag, while programs evaluate it on all nodes.
//!
//! Every response must match its version of the flag file, and must include every change acknowledged long enough
//! before. No editor may overwrite another's change. Browsers [listen](browsers) for changes, and must eventually see
//! all of them.

mod browsers;

use crate::{
    FullLane, Outcome, Planted, Run, Scenario,
    Switch::OfScenario,
    cluster::{self, CLIENT_PORT, endpoints, name},
    events::EventMenu,
    record::own_bug,
    zoo::zoo,
};
use holdfast_flags::FlagSet;
use holdfast_flags_service::{
    DEFAULT_SET, FRESH, Mutant,
    api::{Apply, ApplyRequest, ContextParameter, Evaluate, EvaluateRequest, Show, ShowRequest},
};
use holdfast_host::Host;
use holdfast_node::client::{Call, Client, ClientConfig, ClientError, Effect};
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use http::Method;
use serde_json::{Value, json};
use std::{collections::BTreeMap, time::Duration};

/// The scenario.
pub struct Flags;

const NAME: &str = "flags";
const FLAG: &str = "banner";
const SECOND: u64 = 1_000_000_000;
const EDITORS: u32 = 2;
const PROGRAMS: u32 = 6;
const BROWSERS: u32 = 4;
const USERS: u64 = 30;
/// The timeout for one request.
const ATTEMPT: Duration = Duration::from_secs(3);
/// The tolerance added to the staleness bound for clock drift.
const SLACK: Duration = Duration::from_millis(50);
/// The first [`Domain::Workload`] entity of the RNG streams for editors and programs.
const SOMEBODY: u64 = 1 << 36;

const MARKS: &[&str] = &[
    "change-missed-and-told",
    "flag-off",
    "flag-unanswered",
    "newer-version-waited-for",
    "other-editor-was-first",
    "percentage-raised",
];

const BUGS: &[Planted] = zoo! {
    "flags" Full {
        "F1" "never-confirmed" "holdfast-flags-service" OfScenario(Mutant::NeverConfirmed as u8),
            "any flag client that keeps its last known values indefinitely",
            "a partitioned node keeps serving outdated flags";
        "F2" "asked-itself" "holdfast-flags-service" OfScenario(Mutant::AskedItself as u8),
            "common lease bug: freshness is checked against the local copy",
            "a node checks whether its flags are current against its own state";
        "F3" "silence-forgiven" "holdfast-flags-service" OfScenario(Mutant::SilenceForgiven as u8),
            "unleash-java-sdk#203 and others: a server error is treated as `not modified`",
            "a node treats no response from the cluster as `not modified`";
        "F4" "older-version-told" "holdfast-flags-service" OfScenario(Mutant::OlderVersionTold as u8),
            "OFREP, flagConfigEtag: a fetch after a change returns the previous state",
            "a client that has seen a newer version is served an older one";
        "F5" "version-ignored" "holdfast-flags-service" OfScenario(Mutant::VersionIgnored as u8),
            "the lost update anomaly",
            "a flag file overwrites a version that its author has not seen";
        "F6" "change-not-counted" "holdfast-flags-service" OfScenario(Mutant::ChangeNotCounted as u8),
            "unleash-dotnet-sdk#310: an ETag that does not change with the content",
            "only the first version of a flag file reaches the nodes";
        "F7" "salted-by-version" "holdfast-flags-service" OfScenario(Mutant::SaltedByVersion as u8),
            "growthbook-flutter#134: a hash change reassigns all users",
            "every change to a flag file reshuffles the users in a 10% rollout";
        "F8" "rules-kept" "holdfast-flags-service" OfScenario(Mutant::RulesKept as u8),
            "flagd#2012: a cached response is served with the ETag of a newer configuration",
            "the version advances, but the rules are never updated";
        "F9" "resumed-from-now" "holdfast-flags-service" OfScenario(Mutant::ResumedFromNow as u8),
            "common event stream bug: Last-Event-ID is ignored, so a change between two connections is missed",
            "a resumed change stream delivers only future changes";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // One more for the checker.
    clients: EDITORS + PROGRAMS + BROWSERS + 1,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 40 * SECOND)),
    events: EventMenu::cluster(&["flag"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

impl Scenario for Flags {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description:
                "feature flags: all nodes assign a user the same variant and see changes in time"
                    .to_owned(),
            finds: [
                "disabled features that stay on",
                "users who lose a feature during its rollout",
            ]
            .map(str::to_owned)
            .to_vec(),
            lanes: vec![FULL.info()],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        FULL.run(run, &[])
    }
}

/// An applied flag file and the time of its acknowledgement.
struct Applied {
    version: u64,
    at: Duration,
}

/// A node's response.
struct Told {
    asked_at: Duration,
    node: u32,
    user: String,
    /// The version that the program had already seen.
    seen: u64,
    version: u64,
    variant: Option<String>,
}

async fn simulate(world: World, run: Run) -> u64 {
    cluster::start(
        &world,
        cluster::plant(own_bug(&run, &Mutant::ALL, |bug| bug as u8)),
        |_, _| {},
    );
    work(world).await
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let editors: Vec<_> = (0..EDITORS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("editor-{}", number + 1), move |host| {
                edit(outside, host, number)
            })
        })
        .collect();
    let programs: Vec<_> = (0..PROGRAMS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("program-{}", number + 1), move |host| {
                ask(outside, host, number)
            })
        })
        .collect();
    let browsers: Vec<_> = (0..BROWSERS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("browser-{}", number + 1), move |host| {
                browsers::listen(outside, host, number)
            })
        })
        .collect();
    let (mut applied, mut tries, mut told) = (Vec::new(), 0, Vec::new());
    for editor in editors {
        if let Some((own, asked)) = editor.await {
            applied.extend(own);
            tries += asked;
        }
    }
    for program in programs {
        told.extend(program.await.into_iter().flatten());
    }
    let mut heard = Vec::new();
    for browser in browsers {
        heard.extend(browser.await);
    }
    let count = told.len() as u64 + tries;
    cluster::settle(&world).await;
    let outside = world.clone();
    let judge = world.client("judge", move |host| async move {
        if let Some(newest) = judge(&outside, &host, &applied, tries, &told).await {
            browsers::judge(&outside, &heard, newest);
        }
    });
    judge.await;
    count
}

fn client(host: &Host, endpoints: Vec<String>) -> Client {
    let mut config = ClientConfig::single_attempt(endpoints);
    (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
    Client::new(host, config)
}

fn show(version: Option<u64>) -> ShowRequest {
    ShowRequest {
        set: DEFAULT_SET.to_owned(),
        version,
    }
}

/// Returns a flag file that enables the flag for `share` percent of users. `edits` counts the changes.
fn file(share: u64, is_on: bool, edits: u64) -> String {
    json!({
        "metadata": {"edits": edits, "share": share},
        "flags": {FLAG: {
            "state": if is_on { "ENABLED" } else { "DISABLED" },
            "variants": {"on": true, "off": false},
            "defaultVariant": "off",
            "targeting": {"fractional": [["on", share], ["off", 100 - share]]},
        }},
    })
    .to_string()
}

/// Raises the percentage or toggles the flag until the last fault has ended. Returns the acknowledged edits and the
/// number of attempts.
async fn edit(world: World, host: Host, number: u32) -> (Vec<Applied>, u64) {
    let entity = SOMEBODY + u64::from(number);
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, entity);
    let client = client(&host, endpoints(world.plan().nodes));
    let (mut applied, mut tries) = (Vec::new(), 0);
    while world.now() < world.horizon() {
        host.sleep(Duration::from_millis(draws.range(50, 2_500)))
            .await;
        let known = client.ask::<Show>(&show(None)).await;
        let (version, known) = match &known {
            Ok(known) => (known.version, serde_json::from_str(&known.definition)),
            Err(error) if error.to_string().contains("flag set `default` not found") => {
                (0, Ok(json!({})))
            }
            Err(_) => continue,
        };
        let known: Value = known.expect("an editor has written it");
        // Give other editors time to interleave.
        host.sleep(Duration::from_millis(draws.range(0, 300))).await;
        let number = |name: &str| known["metadata"][name].as_u64().unwrap_or(0);
        let was_on = known["flags"][FLAG]["state"] != "DISABLED";
        let switches = draws.chance(0.3);
        let share = match switches {
            true => number("share"),
            false => (number("share") + draws.range(1, 10)).min(100),
        };
        tries += 1;
        let request = ApplyRequest {
            definition: file(share, was_on != switches, number("edits") + 1),
            set: DEFAULT_SET.to_owned(),
            note: None,
            from_version: Some(version),
        };
        match client.ask::<Apply>(&request).await {
            Ok(reply) => {
                world.mark(if switches {
                    "flag-off"
                } else {
                    "percentage-raised"
                });
                applied.push(Applied {
                    version: reply.version,
                    at: world.now(),
                });
            }
            Err(error) if error.to_string().contains("is now at version") => {
                world.mark("other-editor-was-first")
            }
            Err(_) => {}
        }
    }
    (applied, tries)
}

/// Evaluates the flag on random nodes until shortly after the last fault.
async fn ask(world: World, host: Host, number: u32) -> Vec<Told> {
    let entity = SOMEBODY + u64::from(EDITORS + number);
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, entity);
    let clients: Vec<Client> = (0..world.plan().nodes)
        .map(|node| client(&host, vec![format!("{}:{CLIENT_PORT}", name(node))]))
        .collect();
    // Half of the programs do not send the version they have seen.
    let remembers = number.is_multiple_of(2);
    let (mut told, mut seen) = (Vec::new(), 0);
    while world.now() < world.horizon() + 2 * FRESH {
        host.sleep(Duration::from_millis(draws.range(5, 400))).await;
        let node = draws.range(0, clients.len() as u64) as u32;
        let user = format!("user-{}", draws.range(0, USERS));
        let asked_at = world.now();
        let client = &clients[node as usize];
        // OpenFeature's protocol cannot send a minimum version.
        let answer = match !remembers && draws.chance(0.5) {
            true => ask_by_ofrep(client, &user).await,
            false => ask_by_rest(client, &user, seen).await,
        };
        match answer {
            Ok((version, variant)) => {
                if version > seen && seen > 0 {
                    world.mark("newer-version-waited-for");
                }
                told.push(Told {
                    asked_at,
                    node,
                    user,
                    seen,
                    version,
                    variant,
                });
                if remembers {
                    seen = seen.max(version);
                }
            }
            Err(_) => world.mark("flag-unanswered"),
        }
    }
    told
}

/// Evaluates the flag. Returns its version and the variant.
async fn ask_by_rest(
    client: &Client,
    user: &str,
    seen: u64,
) -> Result<(u64, Option<String>), ClientError> {
    let context = json!({"targetingKey": user});
    let request = EvaluateRequest {
        flag: FLAG.to_owned(),
        context: ContextParameter(context.as_object().cloned().unwrap_or_default()),
        set: DEFAULT_SET.to_owned(),
        at_least: (seen > 0).then_some(seen),
    };
    let reply = client.ask::<Evaluate>(&request).await?;
    Ok((reply.version, reply.variant))
}

async fn ask_by_ofrep(client: &Client, user: &str) -> Result<(u64, Option<String>), ClientError> {
    let path = format!("/ofrep/v1/evaluate/flags/{FLAG}");
    let call = Call::new(Method::POST, path, Effect::Read)
        .json(&json!({"context": {"targetingKey": user}}));
    let reply: Value = client.call(call).await?;
    let version = reply["metadata"]["flagSetVersion"].as_u64();
    let variant = reply["variant"].as_str().filter(|name| !name.is_empty());
    Ok((
        version.expect("each answer has a version"),
        variant.map(str::to_owned),
    ))
}

/// Checks all responses against the flag files. Returns the newest version if the checks pass.
async fn judge(
    world: &World,
    host: &Host,
    applied: &[Applied],
    tries: u64,
    told: &[Told],
) -> Option<u64> {
    let fail = |property, message, node| {
        world.fail(property, message, node);
        None
    };
    let client = Client::new(host, ClientConfig::new(endpoints(world.plan().nodes)));
    let newest = match client.ask::<Show>(&show(None)).await {
        Ok(newest) => newest,
        Err(_) if applied.is_empty() => return None,
        Err(error) => {
            let message = format!("the flags cannot be read long after the last fault: {error}");
            return fail("liveness", message, None);
        }
    };
    let mut sets = BTreeMap::new();
    for version in 1..=newest.version {
        match client.ask::<Show>(&show(Some(version))).await {
            Ok(reply) => {
                let (set, _) = FlagSet::read(&reply.definition).expect("it was applied");
                sets.insert(version, set);
            }
            Err(error) => {
                let message = format!("version {version} cannot be read: {error}");
                return fail("recall", message, None);
            }
        }
    }
    let edits = sets[&newest.version].metadata()["edits"]
        .as_u64()
        .unwrap_or(0);
    if edits < applied.len() as u64 || edits > tries {
        let message = format!(
            "{} of {tries} attempted edits were acknowledged, but {edits} are stored",
            applied.len()
        );
        return fail("exactly-once", message, None);
    }
    for one in told {
        let context = json!({"targetingKey": one.user});
        let Some(set) = sets.get(&one.version) else {
            let message = format!("version {} was served but does not exist", one.version);
            return fail("never-put", message, Some(one.node));
        };
        let right = set.evaluate(FLAG, &context, 0).variant;
        if one.variant.as_deref() != right {
            let message = format!(
                "{} got {:?} in version {}, expected {right:?}",
                one.user, one.variant, one.version
            );
            return fail("answers", message, Some(one.node));
        }
        if one.version < one.seen {
            let message = format!(
                "version {} was served to a client that had seen version {}",
                one.version, one.seen
            );
            return fail("list-goes-back", message, Some(one.node));
        }
        let bound = FRESH + SLACK;
        let missed = applied
            .iter()
            .find(|edit| one.version < edit.version && edit.at + bound < one.asked_at);
        if let Some(missed) = missed {
            let message = format!(
                "version {} was served {:?} after version {} was acknowledged",
                one.version,
                one.asked_at - missed.at,
                missed.version
            );
            return fail("read-after-put", message, Some(one.node));
        }
    }
    Some(newest.version)
}
