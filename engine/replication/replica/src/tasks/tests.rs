//! Tests of the task driver.

use super::*;
use holdfast_host::{Clock, Moment, Sleep, UnixTime, tokio_host};
use std::{
    collections::VecDeque,
    future::poll_fn,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    task::{Context, Poll, Waker},
};

fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Counts milliseconds. It wakes nothing: the test polls after each one.
#[derive(Clone, Default)]
struct ManualClock(Arc<AtomicU64>);

impl Clock for ManualClock {
    fn now(&self) -> Moment {
        Moment::ORIGIN.saturating_add(ms(self.0.load(Ordering::Relaxed)))
    }

    fn unix_time(&self) -> UnixTime {
        UnixTime::from_nanos(0)
    }

    fn sleep_until(&self, deadline: Moment) -> Sleep {
        let clock = self.clone();
        Box::pin(poll_fn(move |_| {
            if clock.now() >= deadline {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        }))
    }
}

/// Plays steps, each a duration and a result, and then idles. Logs each event with its time.
struct Script {
    host: Host,
    steps: VecDeque<(u64, TaskResult)>,
    events: Arc<Mutex<Vec<String>>>,
}

impl Script {
    fn log(&self, event: &str) {
        let millis = self.host.now().since(Moment::ORIGIN).as_millis();
        self.events
            .lock()
            .unwrap()
            .push(format!("{event}@{millis}"));
    }
}

impl Task for Script {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            self.log("run");
            let (millis, result) = self.steps.pop_front().unwrap_or((0, Ok(Next::Idle)));
            if millis > 0 {
                self.host.sleep(ms(millis)).await;
                self.log("done");
            }
            result
        })
    }

    fn end_term(&mut self) {
        self.log("end");
    }
}

struct Harness {
    clock: ManualClock,
    standing: Option<watch::Sender<Standing>>,
    registry: Registry,
    events: Arc<Mutex<Vec<String>>>,
    driver: Option<BoxFuture<'static, ()>>,
}

impl Harness {
    fn new(schedule: Schedule, steps: impl Into<VecDeque<(u64, TaskResult)>>) -> Harness {
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        let clock = ManualClock::default();
        let mut host = tokio_host::host(".".into(), runtime.unwrap().handle().clone());
        host.clock = Arc::new(clock.clone());

        let (sender, standing) = watch::channel(Standing::default());
        let registry = Registry::default();
        let mut script = Script {
            host: host.clone(),
            steps: steps.into(),
            events: Arc::default(),
        };
        Harness {
            clock,
            standing: Some(sender),
            registry: registry.clone(),
            events: script.events.clone(),
            driver: Some(Box::pin(async move {
                let driver = Driver::new(schedule, &host, &registry);
                driver.run(standing, &mut script).await;
            })),
        }
    }

    fn advance_to(&mut self, millis: u64) {
        for now in self.clock.0.load(Ordering::Relaxed)..=millis {
            self.clock.0.store(now, Ordering::Relaxed);
            let mut context = Context::from_waker(Waker::noop());
            self.driver
                .take_if(|driver| driver.as_mut().poll(&mut context).is_ready());
        }
    }

    fn set_leader(&self, term: u64, leads: bool) {
        self.standing.as_ref().unwrap().send_replace(Standing {
            term,
            leads,
            ..Standing::default()
        });
    }

    fn events(&self) -> String {
        self.events.lock().unwrap().join(" ")
    }

    fn status(&self) -> TaskStatus {
        self.registry.statuses().remove(0)
    }
}

#[test]
fn a_leader_task_runs_only_within_a_term() {
    let mut harness = Harness::new(Schedule::on_leader("t", ms(10)).delayed(), []);
    harness.advance_to(100);
    assert_eq!(harness.status().state, TaskState::Standby);

    harness.set_leader(1, true);
    harness.advance_to(125);
    assert_eq!(harness.status().state, TaskState::Idle);
    assert!(harness.status().last_run.is_some());
    harness.set_leader(1, false);
    harness.advance_to(200);
    assert_eq!(harness.events(), "run@110 run@120 end@125");
    assert_eq!(harness.status().runs, 2);
}

#[test]
fn a_new_term_cancels_the_run_even_if_the_same_node_leads() {
    let schedule = || Schedule::on_leader("t", ms(100));
    for (schedule, expected) in [
        (schedule(), "run@0 end@5 run@5"),
        (schedule().uncancellable(), "run@0 done@20 end@20 run@20"),
    ] {
        let mut harness = Harness::new(schedule, [(20, Ok(Next::Idle))]);
        harness.set_leader(1, true);
        harness.advance_to(5);
        assert_eq!(harness.status().state, TaskState::Running);
        harness.set_leader(2, true);
        harness.advance_to(50);
        assert_eq!(harness.events(), expected);
    }
}

#[test]
fn errors_back_off_and_are_reported_until_a_run_succeeds() {
    let failure = || (0, Err("disk full".into()));
    let partial = (0, Err(TaskError::from("one of two").retry_after(ms(1))));
    let steps = [
        failure(),
        failure(),
        failure(),
        failure(),
        partial,
        failure(),
    ];
    let schedule = Schedule::on_every_node("t", ms(500)).instance("a");
    let mut harness = Harness::new(schedule.backoff(ms(10), ms(30)), steps);

    harness.advance_to(60);
    let status = harness.status();
    assert_eq!((&*status.name, status.failures), ("t/a", 4));
    assert_eq!(status.error.as_deref(), Some("disk full"));

    harness.advance_to(200);
    assert_eq!(
        harness.events(),
        "run@0 run@10 run@30 run@60 run@90 run@91 run@101"
    );
    let status = harness.status();
    assert_eq!((status.failures, status.error), (0, None));
}

#[test]
fn wakeups_are_coalesced_and_never_lost() {
    let (changes, receiver) = watch::channel(());
    let schedule = Schedule::on_every_node("t", ms(100)).woken_by(receiver, ms(5));
    let steps = [(10, Ok(Next::OnWakeup)), (0, Ok(Next::OnWakeup))];
    let mut harness = Harness::new(schedule, steps);
    for millis in [3, 4, 300] {
        harness.advance_to(millis);
        changes.send_replace(());
    }

    // A closed channel wakes nothing.
    harness.advance_to(301);
    drop(changes);
    harness.advance_to(450);
    assert_eq!(harness.events(), "run@0 done@10 run@15 run@300 run@400");
}

#[test]
fn the_result_of_a_run_decides_whether_a_wakeup_starts_the_next() {
    for (next, unwoken, woken) in [
        (Next::Now, 0, 0),
        (Next::After(ms(40)), 40, 40),
        (Next::Within(ms(30)), 30, 20),
        (Next::Idle, 50, 20),
    ] {
        for (is_woken, expected) in [(false, unwoken), (true, woken)] {
            let (changes, receiver) = watch::channel(());
            let schedule = Schedule::on_every_node("t", ms(50)).woken_by(receiver, ms(5));
            let mut harness = Harness::new(schedule, [(0, Ok(next))]);
            harness.advance_to(20);
            if is_woken {
                changes.send_replace(());
            }
            harness.advance_to(60);
            let events = harness.events();
            let second = events.split(' ').nth(1);
            assert_eq!(second, Some(&*format!("run@{expected}")), "{next:?}");
        }
    }
}

#[test]
fn a_task_ends_with_its_replica() {
    for schedule in [Schedule::on_leader, Schedule::on_every_node] {
        let mut harness = Harness::new(schedule("t", ms(100)), []);
        harness.set_leader(1, true);
        harness.advance_to(5);
        harness.standing = None;
        harness.advance_to(6);
        assert!(harness.driver.is_none());
        assert_eq!(harness.registry.statuses(), []);
    }
}
