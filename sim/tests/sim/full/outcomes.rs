//! The record of what faults did, and partitions that include clients.

use super::*;
use holdfast_host::write_durably;
use holdfast_record::TimelineEvent;
use holdfast_sim::{
    disk::DiskFault,
    full::{FaultEffect, FaultOutcome},
    plan::{Action, FaultKind, Loss, Plan, Reaction, Target, Trigger},
};
use std::{collections::BTreeSet, path::Path, time::Duration};

const SECOND: u64 = 1_000_000_000;

fn plan(seed: u64) -> Plan {
    Plan::quiet("outcomes", seed, 3, 10 * SECOND)
}

/// Runs three machines, of which only the first does anything: it writes a file and sends to the second.
fn outcomes(plan: Plan) -> Vec<FaultOutcome> {
    let settings = Settings::new(plan, 0);
    let ended = simulate(settings, move |world| async move {
        world.machine(&name(0), |host| async move {
            let socket = host
                .network
                .bind("0.0.0.0:7".parse().unwrap())
                .await
                .unwrap();
            loop {
                host.sleep(Duration::from_millis(100)).await;
                socket
                    .send_to(b"ping", SocketAddr::new(ip(1), 7))
                    .await
                    .unwrap();
                // Faults make these fail.
                let _ = host.fault_point("write").await;
                let _ = host
                    .blocking(|disk| write_durably(disk, Path::new("/"), "file", b"data"))
                    .await;
            }
        });
        for node in 1..3 {
            world.machine(&name(node), |_| std::future::pending());
        }
        world.sleep_until(world.horizon()).await;
        world
    });
    ended.output.unwrap().fault_outcomes()
}

fn describe(outcome: &FaultOutcome) -> String {
    match &outcome.effect {
        FaultEffect::Full => "full".to_owned(),
        FaultEffect::Partial(reason) => format!("partial: {reason}"),
        FaultEffect::None(reason) => format!("none: {reason}"),
    }
}

fn nodes(numbers: &[u32]) -> Vec<Target> {
    numbers.iter().copied().map(Target::Node).collect()
}

#[test]
fn fault_is_reported_as_effective_only_if_it_affects_a_machine() {
    let hold = |from, to| FaultKind::Hold {
        from: nodes(&[from]),
        to: nodes(&[to]),
    };
    let loss = |probability| FaultKind::Loss {
        from: nodes(&[0]),
        to: nodes(&[1]),
        probability,
    };
    let slow = |node| FaultKind::SlowDisk {
        targets: nodes(&[node]),
        factor: 2,
    };
    let lose_disk = FaultKind::LoseDisk {
        targets: nodes(&[0]),
        loss: Loss::Everything,
    };
    for (kind, expected) in [
        (FaultKind::Partition { side: nodes(&[1]) }, "full"),
        (
            FaultKind::Partition { side: nodes(&[2]) },
            "none: it affected no packet",
        ),
        (hold(0, 1), "full"),
        (hold(1, 0), "none: it affected no packet"),
        (loss(0.9), "full"),
        (loss(0.0), "none: it affected no packet"),
        (slow(0), "full"),
        (slow(1), "none: node-1 did not use its disk"),
        (
            FaultKind::SyncError {
                targets: nodes(&[0, 1]),
            },
            "partial: node-1 did not sync",
        ),
        (
            FaultKind::Kill {
                targets: vec![Target::Leader],
            },
            "partial: there was no leader",
        ),
        (
            FaultKind::Ambush {
                lives_ns: 1,
                down_ns: 1,
            },
            "none: no leader was elected",
        ),
        (lose_disk, "none: the disk of node-0 was not erased"),
    ] {
        let plan = plan(1).with(|plan| plan.add(SECOND, Some(3 * SECOND), kind.clone()));
        let actual = describe(&outcomes(plan)[0]);
        assert!(actual.starts_with(expected), "{kind:?}: {actual}");
    }
}

#[test]
fn event_is_reported_as_effective_only_if_it_affects_a_machine() {
    let on = |point, then, times| {
        let mut trigger = Trigger::new(point, then);
        trigger.times = times;
        Action::On(trigger)
    };
    let failing = |operation| Action::FailingDisk {
        node: 0,
        operation,
        for_ns: SECOND,
    };
    let cut = |operations| Reaction::PowerCutDuringIo {
        operations,
        for_ns: SECOND,
    };
    for (action, expected) in [
        (on("write", Reaction::Fail, 2), "full"),
        (on("write", Reaction::Fail, 1_000), "partial: it fired"),
        (
            on("read", Reaction::Fail, 1),
            "none: no task reached `read`",
        ),
        (on("write", cut(1), 1), "full"),
        (on("write", cut(500), 1), "partial: the disk did too few"),
        (Action::WriteError { node: 0 }, "full"),
        (failing(DiskFault::Write), "full"),
        (failing(DiskFault::Read), "none: node-0 did not read"),
        (Action::ReadError { node: 0 }, "none: node-0 did not read"),
        (
            Action::FullDisk {
                node: 0,
                for_ns: SECOND,
            },
            "full",
        ),
        (
            Action::NearlyFullDisk {
                node: 0,
                for_ns: SECOND,
            },
            "none: node-0 did not notice",
        ),
    ] {
        let plan = plan(1).with(|plan| plan.add_event(SECOND, action.clone()));
        let actual = describe(&outcomes(plan)[0]);
        assert!(actual.starts_with(expected), "{action:?}: {actual}");
    }
}

#[test]
fn overlapping_kills_are_reported_as_partially_effective() {
    let kill = |numbers| FaultKind::Kill {
        targets: nodes(numbers),
    };
    let mut plan = plan(1);
    plan.add(SECOND, None, kill(&[1]));
    plan.add(2 * SECOND, Some(3 * SECOND), kill(&[1, 2]));

    let outcomes = outcomes(plan);
    assert!(describe(&outcomes[0]).starts_with("partial: node-1 was restarted at 3.000 s"));
    assert_eq!(describe(&outcomes[1]), "partial: node-1 was already down");
    assert_eq!(outcomes[1].detail, "node-2");
}

/// Returns whether a client that is created during a partition is cut off from each side, and the faults on the timeline.
fn client_links(plan: Plan) -> ([bool; 2], String) {
    let mut settings = Settings::new(plan, 1);
    settings.timeline = true;
    let ended = simulate(settings, move |world| async move {
        for node in 0..3 {
            world.machine(&name(node), |_| std::future::pending());
        }
        world.sleep(Duration::from_secs(2)).await;
        world.client("late", |_| async {}).await;
        [0, 1].map(|node| world.links(|links| links.blocked(3, node)))
    });
    let events = ended.timeline.unwrap().events.into_iter();
    let details = events.filter_map(|event| match event {
        TimelineEvent::Fault { detail, .. } => Some(detail),
        _ => None,
    });
    (ended.output.unwrap(), details.collect())
}

#[test]
fn partitions_include_clients_only_with_the_option() {
    let mut placements = BTreeSet::new();
    for seed in 0..16 {
        let mut plan = plan(seed);
        plan.add(SECOND, None, FaultKind::Partition { side: nodes(&[0]) });
        assert_eq!(client_links(plan.clone()).0, [false, false]);

        plan.add_event(0, Action::PartitionClients);
        let (blocked, details) = client_links(Plan::from_json("plan", &plan.to_json()).unwrap());
        let shown =
            ["node-0", "node-1"].map(|node| details.contains(&format!("late cannot reach {node}")));
        assert_eq!(shown, blocked, "{details}");
        placements.insert(blocked);
    }
    assert_eq!(
        Vec::from_iter(placements),
        [[false, false], [false, true], [true, false]]
    );
}
