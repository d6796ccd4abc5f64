//! Triggers, disk errors and client steps.

use super::*;
use holdfast_host::write_durably;
use holdfast_record::TimelineEvent;
use holdfast_sim::{
    disk::DiskFault,
    draw::{Domain, SeededRng},
    plan::{Action, NodeFilter, Plan, Reaction, Trigger},
};
use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

const SECOND: Duration = Duration::from_secs(1);
const SECOND_NS: u64 = 1_000_000_000;

fn plan(events: impl IntoIterator<Item = (u64, Action)>) -> Plan {
    let mut plan = Plan::quiet("events", 1, 1, 10 * SECOND_NS);
    for (second, action) in events {
        plan.add_event(second * SECOND_NS + SECOND_NS / 2, action);
    }
    Plan::from_json("plan", &plan.to_json()).expect("a valid plan")
}

/// Runs `work` once a second on one machine. Returns the whole seconds at which it succeeded.
fn successes<F>(plan: Plan, work: fn(Host) -> F) -> Vec<u64>
where
    F: Future<Output = bool> + Send + 'static,
{
    let ended = simulate(Settings::new(plan, 0), move |world| async move {
        let seconds = Arc::new(Mutex::new(Vec::new()));
        let outside = world.clone();
        let noted = seconds.clone();
        world.machine("node", move |host| {
            let world = outside.clone();
            let noted = noted.clone();
            async move {
                loop {
                    let next = Duration::from_secs(world.now().as_secs() + 1);
                    world.sleep_until(next).await;
                    if work(host.clone()).await {
                        noted.lock().unwrap().push(world.now().as_secs());
                    }
                }
            }
        });
        world.sleep_until(world.horizon() + SECOND * 3 / 2).await;
        seconds.lock().unwrap().clone()
    });
    ended.output.unwrap()
}

async fn send(host: Host) -> bool {
    host.fault_point("send").await.is_ok()
}

async fn write(host: Host) -> bool {
    let written = host.blocking(|disk| write_durably(disk, Path::new("/"), "file", b"data"));
    written.await.is_ok()
}

fn on_send(then: Reaction, adjust: impl FnOnce(&mut Trigger)) -> Plan {
    let mut trigger = Trigger::new("send", then);
    adjust(&mut trigger);
    plan([(2, Action::On(trigger))])
}

#[test]
fn a_trigger_skips_and_then_fires_a_number_of_times() {
    let plan = on_send(Reaction::Fail, |trigger| {
        trigger.skip = 1;
        trigger.times = 2;
    });
    assert_eq!(successes(plan, send), [1, 2, 3, 6, 7, 8, 9, 10, 11]);
}

#[test]
fn a_trigger_ends_with_the_safety_phase_and_ignores_other_tasks() {
    let endless = on_send(Reaction::Fail, |trigger| trigger.times = 1_000);
    assert_eq!(successes(endless, send), [1, 2, 10, 11]);
    let elsewhere = on_send(Reaction::Fail, |trigger| trigger.task = "mail".into());
    assert_eq!(successes(elsewhere, send).len(), 11);
}

#[test]
fn kill_occurs_at_the_fault_point_or_after_the_configured_delay() {
    let kill = |after_ns| {
        let for_ns = 5 * SECOND_NS / 2;
        successes(on_send(Reaction::Kill { after_ns, for_ns }, |_| {}), send)
    };
    assert_eq!(kill(0), [1, 2, 6, 7, 8, 9, 10, 11]);
    assert_eq!(kill(10_000), [1, 2, 3, 6, 7, 8, 9, 10, 11]);
}

#[test]
fn power_fails_in_the_disk_job_after_the_fault_point() {
    let operations = 2;
    let for_ns = 5 * SECOND_NS / 2;
    let plan = on_send(Reaction::PowerCutDuringIo { operations, for_ns }, |_| {});
    let send_and_write = |host: Host| async { send(host.clone()).await && write(host).await };
    assert_eq!(successes(plan, send_and_write), [1, 2, 6, 7, 8, 9, 10, 11]);
}

#[test]
fn delay_blocks_only_the_triggering_task() {
    let for_ns = 2 * SECOND_NS;
    let plan = on_send(Reaction::Delay { for_ns }, |_| {});
    assert_eq!(successes(plan, send), [1, 2, 5, 6, 7, 8, 9, 10, 11]);
}

#[test]
fn writes_fail_once_or_while_the_disk_is_full() {
    let for_ns = 2 * SECOND_NS;
    let events = [
        (1, Action::WriteError { node: 0 }),
        (5, Action::FullDisk { node: 0, for_ns }),
    ];
    assert_eq!(successes(plan(events), write), [1, 3, 4, 5, 8, 9, 10, 11]);
}

#[test]
fn a_failing_disk_fails_every_operation_of_its_kind_until_it_ends() {
    let successes_with = |operation| {
        let fault = Action::FailingDisk {
            node: 0,
            operation,
            for_ns: 3 * SECOND_NS,
        };
        successes(plan([(2, fault)]), write)
    };
    assert_eq!(successes_with(DiskFault::Write), [1, 2, 6, 7, 8, 9, 10, 11]);
    assert_eq!(successes_with(DiskFault::Sync), [1, 2, 6, 7, 8, 9, 10, 11]);
    assert_eq!(successes_with(DiskFault::Read).len(), 11);
}

#[test]
fn a_trigger_arms_the_next_one_on_the_nodes_that_it_names() {
    let successes_with = |nodes| {
        let mut next = Trigger::new("send", Reaction::Fail);
        next.skip = 1;
        next.nodes = nodes;
        let chain = on_send(Reaction::Fail, |first| first.next = Some(Box::new(next)));
        successes(chain, send)
    };
    assert_eq!(successes_with(NodeFilter::Same)[..4], [1, 2, 4, 6]);
    assert_eq!(successes_with(NodeFilter::Other)[..4], [1, 2, 4, 5]);
}

#[test]
fn a_chain_can_wait_for_a_disk_job_and_a_restart() {
    let kill = Reaction::Kill {
        after_ns: 0,
        for_ns: 3 * SECOND_NS / 2,
    };
    let mut first = Trigger::new("disk-job", kill);
    first.next = Some(Box::new(Trigger::new("restarted", kill)));
    let plan = plan([(2, Action::On(first))]);
    assert_eq!(successes(plan, write), [1, 2, 7, 8, 9, 10, 11]);
}

#[test]
fn slow_tasks_wake_up_late_until_the_safety_phase_ends() {
    async fn is_punctual(host: Host) -> bool {
        let began = host.now();
        host.sleep(Duration::from_millis(1)).await;
        host.now().since(began) <= Duration::from_millis(1)
    }
    let slow = Action::SlowTasks {
        one_in: 1,
        max_ns: SECOND_NS / 10,
    };
    assert_eq!(successes(plan([(2, slow)]), is_punctual), [1, 2, 10, 11]);
}

#[test]
fn clients_prefer_a_node_just_after_its_restart() {
    let mut plan = Plan::quiet("events", 1, 3, 10 * SECOND_NS);
    plan.add_event(0, Action::ProbeRestarts);
    let settings = Settings::new(plan, 0);
    let ended = simulate(settings, |world| async move {
        for name in ["a", "b", "c"] {
            world.machine(name, |_| std::future::pending());
        }
        let mut rng = SeededRng::new(1, Domain::Workload, 0);
        let mut picks_only_1 = || (0..20).all(|_| world.pick_node(&mut rng) == 1);

        world.sleep(SECOND).await;
        world.restart(1);
        let just_after = picks_only_1();
        world.sleep(3 * SECOND).await;
        (just_after, picks_only_1())
    });
    assert_eq!(ended.output, Some((true, false)));
}

#[test]
fn a_plan_selects_steps_without_changing_them() {
    let run = |plan: Plan| {
        let mut settings = Settings::new(plan, 1);
        settings.timeline = true;
        let ended = simulate(settings, |world| async move {
            idle(&world, 0);
            let outside = world.clone();
            let client = world.client("client", move |_| async move {
                let mut steps = outside.steps(500..1_000);
                while let Some(mut rng) = steps.next().await {
                    outside.log_call(outside.now(), || format!("put {}", rng.bits()));
                }
                outside.now()
            });
            assert_eq!(client.await, Some(world.horizon()));
        });
        let timeline = ended.timeline.unwrap();
        let is_call = |event: &TimelineEvent| matches!(event, TimelineEvent::Operation { .. });
        let calls: Vec<_> = timeline.events.into_iter().filter(is_call).collect();
        (calls, timeline.calls)
    };
    let mut plan = plan([]);
    let (all, calls) = run(plan.clone());
    assert!(all.len() >= 10);

    plan.calls = Some(vec![calls[3], calls[8]]);
    assert_eq!(run(plan).0, [all[3].clone(), all[8].clone()]);
}
