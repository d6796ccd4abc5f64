//! Seeds generate each form of a fault that `sim/REFERENCE.md` describes, and it takes effect in a run. `faults.toml` has the
//! runs and the evidence.
#![allow(
    clippy::disallowed_methods,
    reason = "the test reads the repository's files"
)]

use holdfast_harness::FullLane;
use holdfast_kv_scenario::RaftKv;
use holdfast_record::{Lane, TimelineEvent};
use holdfast_scenarios::find;
use holdfast_sim::{
    full::{FaultEffect, FaultId, World},
    plan::{Action, NodeFilter, Plan, Trigger},
};
use holdfast_worker::{Outcome, Run, Source};
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const SECOND: u64 = 1_000_000_000;
/// The number of seeds whose plans are searched for a form.
const SEEDS: u64 = 2_000;
/// The number of runs within which a form must take effect, in the fast lane and in a script.
const FAST_ATTEMPTS: usize = 40;
const SCRIPT_ATTEMPTS: u64 = 10;

/// Short descriptions of what has happened in a run.
type Facts = BTreeSet<String>;

/// The fields of this and the next two types are described in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Evidence {
    form: Vec<Form>,
    script: Vec<Script>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Form {
    quote: String,
    planned: Option<String>,
    observed: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Script {
    scenario: String,
    nodes: Option<u32>,
    seconds: u64,
    events: Vec<(f64, Action)>,
    #[serde(default)]
    observed: Vec<String>,
}

fn read(path: &str) -> String {
    std::fs::read_to_string(format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

fn evidence() -> Evidence {
    toml::from_str(&read("tests/scenarios/faults.toml")).unwrap()
}

/// Returns the manual's paragraph or table that starts with this text.
fn paragraph(start: &str) -> String {
    let manual = read("../sim/REFERENCE.md");
    let found = manual.split("\n\n").find(|text| text.starts_with(start));
    found.expect(start).to_owned()
}

/// Returns the cells of each row of the table with this header.
fn rows(header: &str) -> Vec<Vec<String>> {
    let cells = |row: &str| Vec::from_iter(row.split('|').skip(1).map(str::to_owned));
    paragraph(header).lines().skip(2).map(cells).collect()
}

/// Returns the words in backticks, except for Rust paths.
fn names(text: &str) -> impl Iterator<Item = &str> {
    let quoted = text.split('`').skip(1).step_by(2);
    quoted.filter(|name| !name.contains("::"))
}

/// Returns the actions and fault points that the manual names, and each of their forms, such as `corrupt bit_flip`.
fn documented_names() -> Facts {
    let mut documented = Facts::new();
    for (header, column) in [("| Action | Effect |", 1), ("| Fault point |", 2)] {
        for row in rows(header) {
            assert_ne!(names(&row[0]).count(), 0, "{row:?}");
            for name in names(&row[0]) {
                documented.insert(name.to_owned());
                documented.extend(names(&row[column]).map(|form| format!("{name} {form}")));
            }
        }
    }
    for start in ["A trigger can also", "A trigger's `next`"] {
        documented.extend(names(&paragraph(start)).map(|form| format!("on {form}")));
    }
    documented
}

/// Returns the name of an enum's variant in a plan.
fn variant(value: &impl Serialize) -> String {
    match json!(value) {
        Value::String(name) => name,
        other => other.as_object().unwrap().keys().next().unwrap().clone(),
    }
}

/// Describes an action in the terms of [`documented_names`].
fn action_names(action: &Action) -> Vec<String> {
    let name = variant(action);
    let mut all = match action {
        Action::On(first) => first.chain().flat_map(trigger_names).collect(),
        Action::Corrupt { kind, .. } => vec![format!("{name} {}", variant(kind))],
        Action::FailingDisk { operation, .. } => vec![format!("{name} {}", variant(operation))],
        Action::FaultyMember { fault, .. } => vec![format!("{name} {}", variant(fault))],
        _ => Vec::new(),
    };
    all.push(name);
    all
}

fn trigger_names(trigger: &Trigger) -> Vec<String> {
    let point = &trigger.point;
    let reaction = variant(&trigger.then);
    let mut all = vec![
        point.clone(),
        format!("{point} {reaction}"),
        format!("on {reaction}"),
    ];
    if trigger.next.is_some() {
        all.push("on next".to_owned());
    }
    if trigger.nodes != NodeFilter::Any {
        all.push("on nodes".to_owned());
        all.push(format!("on {}", variant(&trigger.nodes)));
    }
    all
}

/// Returns the patterns that match no fact in full.
fn missing<'a>(patterns: impl IntoIterator<Item = &'a String>, facts: &Facts) -> Vec<&'a String> {
    let is_missing = |pattern: &&String| {
        let regex = Regex::new(&format!("^(?:{pattern})$")).unwrap();
        !facts.iter().any(|fact| regex.is_match(fact))
    };
    patterns.into_iter().filter(is_missing).collect()
}

fn run(lane: Lane, plan: Plan) -> Run {
    Run {
        lane,
        source: Source::Plan(plan),
        black_box: false,
        timeline: true,
    }
}

/// Returns the faults and marks that a run has counted, and what its timeline shows.
fn recorded_facts(outcome: Outcome) -> Facts {
    let record = outcome.record;
    assert_eq!(record.failure, None, "{} {}", record.scenario, record.seed);

    let mut facts = Facts::new();
    let mut faults = BTreeMap::<String, Vec<String>>::new();
    let mut last_arrivals = BTreeMap::new();
    for event in outcome.timeline.unwrap_or_default().events {
        match event {
            TimelineEvent::Fault { fault, detail, .. } => {
                faults.entry(fault).or_default().push(detail);
            }
            TimelineEvent::Note { label, .. } => {
                facts.insert(label);
            }
            TimelineEvent::Message {
                at,
                from,
                to,
                arrives: Some(arrives),
                ..
            } => {
                if last_arrivals.insert((from, to), arrives) > Some(arrives) {
                    facts.insert("a message overtakes another".to_owned());
                }
                if arrives > at + SECOND / 100 {
                    facts.insert("a message takes over 10 ms".to_owned());
                }
            }
            _ => {}
        }
    }

    for (kind, count) in &record.faults {
        // The fast lane's timeline also shows faults without effect, but only the others are counted.
        let details = faults.remove(kind).unwrap_or_default();
        if *count >= details.len() as u64 {
            facts.extend(details.iter().map(|detail| format!("{kind}: {detail}")));
        }
        if *count > details.len() as u64 {
            facts.insert(format!("{kind}: more than planned"));
        }
    }
    let counts = record.faults.into_iter().chain(record.marks);
    facts.extend(counts.filter_map(|(name, count)| (count > 0).then_some(name)));
    facts
}

/// Returns the names of the events that have had their full effect, and what power cuts have preserved.
fn effects(world: &World) -> Facts {
    let events = world.events();
    let mut facts = Facts::new();
    for outcome in world.fault_outcomes() {
        if let FaultId::Event(index) = outcome.id {
            // A failing test shows why an event had no effect.
            println!("{}: {:?}", json!(events[index].action), outcome.effect);
            if outcome.effect == FaultEffect::Full {
                facts.extend(action_names(&events[index].action));
            }
        }
    }
    if (0..world.plan().nodes).any(|node| world.disk(node, |disk| disk.cut_counts().retained) > 0) {
        facts.insert("a power cut keeps unsynced sectors".to_owned());
    }
    facts
}

fn full_lane(scenario: &str) -> &'static FullLane {
    find(scenario).unwrap().full_lane().unwrap()
}

impl Script {
    /// Runs one seed. Returns its [`effects`] and its [`recorded_facts`].
    fn run(&self, seed: u64) -> (Facts, Facts) {
        let lane = full_lane(&self.scenario);
        let generated = lane.plan(seed);
        let nodes = self.nodes.unwrap_or(generated.nodes);
        let mut plan = Plan::quiet(&self.scenario, seed, nodes, self.seconds * SECOND);
        plan.liveness_ns = generated.liveness_ns;
        for (seconds, action) in &self.events {
            plan.add_event((seconds * 1e9) as u64, action.clone());
        }
        assert_eq!((plan.check(), lane.check(&plan.events)), (Ok(()), Ok(())));

        let mut run = run(Lane::Full, plan);
        run.timeline = !self.observed.is_empty();
        let (outcome, effects) = lane.run_and_inspect(&run, effects);
        (effects.unwrap_or_default(), recorded_facts(outcome))
    }
}

#[test]
fn the_table_of_kinds_is_quoted_in_full() {
    let cells = rows("| Kind | Faults |").into_iter();
    let mut text = String::from_iter(cells.map(|row| format!("{};", row[1].trim())));
    for form in evidence().form {
        assert!(text.contains(&form.quote), "not found: {}", form.quote);
        assert!(!form.observed.is_empty(), "{}", form.quote);
        text = text.replacen(&form.quote, "", 1);
    }
    let words = text.split([' ', ',', ';', '.']);
    let unquoted = Vec::from_iter(words.filter(|word| !["", "and", "or"].contains(word)));
    assert!(unquoted.is_empty(), "no evidence for {unquoted:?}");
}

#[test]
fn each_kind_of_fault_takes_effect_in_a_seed() {
    let plans = Vec::from_iter((0..SEEDS).map(|seed| RaftKv::plan(Lane::Fast, seed)));
    let texts = Vec::from_iter(
        plans
            .iter()
            .map(|plan| serde_json::to_string(plan).unwrap()),
    );
    let mut runs = BTreeMap::<usize, Facts>::new();
    for form in evidence().form {
        let Some(planned) = &form.planned else {
            continue;
        };
        let planned = Regex::new(planned).unwrap();
        let seeds = (0..plans.len()).filter(|seed| planned.is_match(&texts[*seed]));
        let is_observed = seeds.take(FAST_ATTEMPTS).any(|seed| {
            let facts = runs.entry(seed).or_insert_with(|| {
                let run = run(Lane::Fast, plans[seed].clone());
                recorded_facts(find("raft-kv").unwrap().run(&run))
            });
            missing(&form.observed, facts).is_empty()
        });
        assert!(is_observed, "no seed shows: {}", form.quote);
    }
}

#[test]
fn seeds_generate_each_named_event() {
    let mut generated = Facts::new();
    for lane in ["raft-kv", "flags"].map(full_lane) {
        for event in (0..SEEDS).flat_map(|seed| lane.plan(seed).events) {
            generated.extend(action_names(&event.action));
        }
    }
    assert_eq!(missing(&documented_names(), &generated), [""; 0]);
}

#[test]
fn each_named_event_takes_effect() {
    let evidence = evidence();
    let mut effective = Facts::new();
    let mut facts = Facts::new();
    for script in &evidence.script {
        let actions = script.events.iter().map(|(_, action)| action);
        let names = Facts::from_iter(actions.flat_map(action_names));
        // A change to the engine may make an event miss its window in one seed.
        let is_observed = (0..SCRIPT_ATTEMPTS).any(|seed| {
            let (effects, recorded) = script.run(seed);
            facts.extend(effects.iter().cloned().chain(recorded));
            effective.extend(effects);
            names.is_subset(&effective) && missing(&script.observed, &facts).is_empty()
        });
        assert!(
            is_observed,
            "no effect: {:?}, {:?}",
            missing(&names, &effective),
            missing(&script.observed, &facts)
        );
    }

    assert_eq!(missing(&documented_names(), &effective), [""; 0]);
    for form in evidence.form.iter().filter(|form| form.planned.is_none()) {
        assert_eq!(missing(&form.observed, &facts), [""; 0]);
    }
}
