//! Triggers, disk errors and client steps.

use super::*;
use holdfast_host::write_durably;
use holdfast_record::TimelineEvent;
use holdfast_sim::plan::{Action, Plan, Reaction, Trigger};
use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

const SECOND: Duration = Duration::from_secs(1);
const SECOND_NS: u64 = 1_000_000_000;

fn plan(events: impl IntoIterator<Item = (u64, Action)>) -> Plan {
    let mut plan = Plan::from(FaultPlan::quiet("events", 1, 1, 10 * SECOND_NS));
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
    let ended = simulate(
        Settings::new(plan.base.clone(), 0),
        move |world| async move {
            world.schedule(&plan.events);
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
        },
    );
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
        (trigger.skip, trigger.times) = (1, 2)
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
fn a_plan_selects_steps_without_changing_them() {
    let run = |plan: FaultPlan| {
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
    let mut plan = plan([]).base;
    let (all, calls) = run(plan.clone());
    assert!(all.len() >= 10);

    plan.calls = Some(vec![calls[3], calls[8]]);
    assert_eq!(run(plan).0, [all[3].clone(), all[8].clone()]);
}
