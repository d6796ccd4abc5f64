//! Fault plans: bad ones are refused with what is wrong and where, and taking a fault out of one moves nothing else.

use holdfast_sim::{
    link::Disturbance,
    plan::{Affliction, Fault, FaultKind, Menu, Outcast, Plan, PlanError, Recipe, Strike, Target},
};
use std::assert_matches;
use std::path::Path;

const SECOND: u64 = 1_000_000_000;

fn fault(id: u32, at_ns: u64, kind: FaultKind) -> Fault {
    Fault {
        id,
        at_ns,
        until_ns: kind.lasts().then_some(at_ns + SECOND),
        kind,
    }
}

fn kill(node: u32) -> FaultKind {
    FaultKind::Kill {
        targets: vec![Target::Node(node)],
    }
}

fn quiet() -> Plan {
    Plan::quiet("test", 1, 3, 10 * SECOND)
}

fn complaint(change: impl FnOnce(&mut Plan)) -> String {
    let mut plan = quiet();
    plan.faults = vec![fault(0, SECOND, kill(0)), fault(1, 2 * SECOND, kill(1))];
    change(&mut plan);
    match Plan::from_json("p.json", &plan.to_json()) {
        Ok(_) => String::new(),
        Err(error) => error.to_string(),
    }
}

/// How a plan is made bad.
type Change = Box<dyn Fn(&mut Plan)>;

#[test]
fn a_bad_plan_is_rejected_with_the_field_and_the_reason() {
    assert_eq!(complaint(|_| ()), "");
    let outcast = |node, kind| Outcast { node, kind };
    let cases: [(&str, Change); 14] = [
        (
            "version: 7, but this build reads version 1",
            Box::new(|p| p.version = 7),
        ),
        ("nodes: 0 is not in 1..=10000", Box::new(|p| p.nodes = 0)),
        (
            "clocks: 2 clocks, but the plan has 3 nodes",
            Box::new(|p| p.clocks.truncate(2)),
        ),
        (
            "network.loss: 1.5 is not in 0..=1",
            Box::new(|p| p.network.loss = 1.5),
        ),
        (
            "clocks[1].drift_ppm: 600000 is not in -500000..=500000",
            Box::new(|p| p.clocks[1].drift_ppm = 600_000),
        ),
        (
            "drift_bound_ppm: 600000 is not in 0..=500000",
            Box::new(|p| p.drift_bound_ppm = 600_000),
        ),
        (
            "faults[1].id: 0 is already used by an earlier fault",
            Box::new(|p| p.faults[1].id = 0),
        ),
        (
            "faults[1].at_ns: 5 is earlier than the previous fault",
            Box::new(|p| p.faults[1].at_ns = 5),
        ),
        (
            "faults[1].at_ns: 10000000000 is not in the safety phase, which ends at horizon_ns",
            Box::new(|p| p.faults[1].at_ns = 10 * SECOND),
        ),
        (
            "faults[0].kind.kill.targets[0]: node 3, but the plan has 3 nodes",
            Box::new(|p| p.faults[0].kind = kill(3)),
        ),
        (
            "faults[0].kind.kill.targets: must not be empty",
            Box::new(|p| p.faults[0].kind = FaultKind::Kill { targets: vec![] }),
        ),
        (
            "outcasts: 2 of 3 nodes leave no majority",
            Box::new(move |p| {
                p.outcasts = vec![outcast(0, Affliction::Down), outcast(1, Affliction::Deaf)];
            }),
        ),
        (
            "outcasts[0].node: node 3, but the plan has 3 nodes",
            Box::new(move |p| p.outcasts = vec![outcast(3, Affliction::Mute)]),
        ),
        (
            "outcasts[0].kind.bridged.to: node 1 does not exist or is itself an outcast",
            Box::new(move |p| p.outcasts = vec![outcast(1, Affliction::Bridged { to: 1 })]),
        ),
    ];
    for (expected, change) in cases {
        let message = complaint(change);
        assert!(
            message.starts_with(&format!("p.json: {expected} (line ")),
            "{message}"
        );
    }
}

#[test]
fn malformed_plan_is_rejected_with_the_error_location() {
    let json = quiet().to_json();
    let misspelt = json.replace("\"horizon_ns\"", "\"horizon\"");
    let error = Plan::from_json("p.json", &misspelt).unwrap_err();
    assert_matches!(error, PlanError::Malformed { line: 6, .. });
    let message = error.to_string();
    assert!(message.starts_with("p.json:6:"), "{message}");
    assert!(message.contains("unknown field `horizon`"), "{message}");
    let error = Plan::from_json("p.json", &json[..json.len() / 2]).unwrap_err();
    assert!(error.to_string().contains("EOF"), "{error}");
    let error = Plan::from_json("p.json", "nonsense").unwrap_err();
    assert!(error.to_string().starts_with("p.json:1:"), "{error}");
}

#[test]
fn error_for_an_unreadable_plan_includes_the_path() {
    let error = Plan::load(Path::new("/no/such/plan.json")).unwrap_err();
    assert_matches!(error, PlanError::Unreadable { .. });
    let message = error.to_string();
    assert!(message.starts_with("/no/such/plan.json: "), "{message}");
    assert!(message.contains("No such file"), "{message}");
}

#[test]
fn random_plans_round_trip_through_json() {
    let mut menu = Menu::new("test");
    menu.recipes.extend([Recipe::SyncError, Recipe::Ambush]);
    menu.outcasts = 0.5;
    menu.max_drift_ppm = 200_000;
    let mut outcasts = 0;
    let mut drifting = 0;
    for seed in 0..300 {
        let plan = Plan::draw(seed, &menu);
        let again = Plan::from_json("p.json", &plan.to_json()).expect("a good plan");
        assert_eq!(plan, again);
        outcasts += u32::from(!plan.outcasts.is_empty());
        drifting += u32::from(plan.drift_bound_ppm > 10_000);
        let bound = plan.drift_bound_ppm;
        let drifts = plan
            .clocks
            .iter()
            .map(|clock| clock.drift_ppm.unsigned_abs());
        assert!(drifts.max() <= Some(bound), "{seed}");
        for fault in &plan.faults {
            if let FaultKind::ClockDrift { drift_ppm, .. } = fault.kind {
                assert!(drift_ppm.unsigned_abs() <= bound, "{seed}");
            }
        }
    }
    assert!((100..200).contains(&outcasts), "{outcasts}");
    assert!((50..250).contains(&drifting), "{drifting}");
}

#[test]
fn removing_a_fault_does_not_change_the_targets_of_other_faults() {
    let menu = Menu::new("test");
    let mut symbolic = 0;
    for seed in 0..50 {
        let original = Plan::draw(seed, &menu);
        let strikes: Vec<Strike> = original
            .faults
            .iter()
            .map(|fault| original.strike(fault, Some(1)))
            .collect();
        for index in 0..original.faults.len() {
            let mut rest = original.clone();
            rest.faults.remove(index);
            let mut expected = strikes.clone();
            expected.remove(index);
            let found: Vec<Strike> = rest
                .faults
                .iter()
                .map(|fault| rest.strike(fault, Some(1)))
                .collect();
            assert_eq!(found, expected);
            symbolic += 1;
        }
    }
    assert!(symbolic > 300);
}

#[test]
fn bridge_node_is_outside_its_side_and_the_other_side_is_not_empty() {
    let mut menu = Menu::new("test");
    menu.recipes = vec![Recipe::Bridge];
    let mut seen = 0;
    for seed in 0..100 {
        let plan = Plan::draw(seed, &menu);
        for fault in &plan.faults {
            for leader in [None, Some(0), Some(2)] {
                let Strike::Network(Disturbance::Bridge { side, bridge }) =
                    plan.strike(fault, leader)
                else {
                    panic!("{fault:?}");
                };
                assert!(!side.contains(&bridge), "{seed}: {side:?} {bridge}");
                assert!(side.len() + 1 < plan.nodes as usize, "{seed}: {side:?}");
                seen += 1;
            }
        }
    }
    assert!(seen > 300, "{seen}");
}

#[test]
fn invalid_value_is_reported_with_line_and_field() {
    let json = quiet().to_json();
    let line = json
        .lines()
        .position(|line| line.contains("\"loss\""))
        .expect("it is there")
        + 1;
    for (invalid, location) in [
        ("7", format!("(line {line})")),
        ("[]", format!("p.json:{line}:")),
    ] {
        let json = json.replace("\"loss\": 0.0", &format!("\"loss\": {invalid}"));
        let message = Plan::from_json("p.json", &json).unwrap_err().to_string();
        assert!(
            message.contains("network.loss: ") && message.contains(&location),
            "{message}"
        );
    }
}

#[test]
fn plan_loads_with_bom_crlf_and_utf16() {
    let text = format!("\u{feff}{}", quiet().to_json().replace('\n', "\r\n"));
    let wide = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    for bytes in [text.as_bytes(), &wide] {
        let mut file = tempfile::NamedTempFile::new().expect("a file");
        std::io::Write::write_all(&mut file, bytes).expect("it is written");
        assert_eq!(Plan::load(file.path()).expect("a plan"), quiet());
    }
}
