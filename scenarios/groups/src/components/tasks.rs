//! The driver of background tasks, against the documented schedule.

use super::{ensure, member::ELECTION_TIMEOUT, test_cluster::TestCluster};
use crate::drills::{DrillContext, expect, violation};
use holdfast_harness::expect::Checked;
use holdfast_host::{BoxFuture, Host, Moment};
use holdfast_replica::{
    DiskHandle,
    tasks::{Next, Schedule, Task, TaskError, TaskResult, TaskState},
};
use holdfast_sim::draw::SeededRng;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};

const MS: Duration = Duration::from_millis(1);
const PERIOD: Duration = Duration::from_millis(50);
const MIN_INTERVAL: Duration = Duration::from_millis(10);
const BACKOFF: [Duration; 3] = [
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(80),
];

/// A run that waits for its result, or `None` for the end of a term.
type Call = Option<oneshot::Sender<TaskResult>>;

/// A task whose runs the checker completes.
struct Remote(mpsc::UnboundedSender<Call>);

impl Task for Remote {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        let (reply, result) = oneshot::channel();
        self.0.send(Some(reply)).ok();
        Box::pin(async { result.await.unwrap_or(Ok(Next::OnWakeup)) })
    }

    fn end_term(&mut self) {
        self.0.send(None).ok();
    }
}

/// The checker's end of a [`Remote`].
struct Watched<'a> {
    host: &'a Host,
    replica: DiskHandle,
    calls: mpsc::UnboundedReceiver<Call>,
    runs: u64,
    failures: u32,
}

impl<'a> Watched<'a> {
    fn spawn(host: &'a Host, replica: DiskHandle, schedule: Schedule) -> Watched<'a> {
        let (sender, calls) = mpsc::unbounded_channel();
        schedule
            .backoff(BACKOFF[0], BACKOFF[2])
            .spawn(host, &replica, Remote(sender));
        Watched {
            host,
            replica,
            calls,
            runs: 0,
            failures: 0,
        }
    }

    async fn next(&mut self) -> Checked<Call> {
        let call = self
            .host
            .timeout(4 * ELECTION_TIMEOUT, self.calls.recv())
            .await;
        call.ok()
            .flatten()
            .ok_or_else(|| violation("a task is no longer called".into()))
    }

    async fn expect_run(
        &mut self,
        since: Moment,
        delay: Duration,
    ) -> Checked<oneshot::Sender<TaskResult>> {
        let reply = self.next().await?;
        let elapsed = self.host.now().since(since);
        ensure!(
            elapsed.abs_diff(delay) < MS,
            "expected a task to run after {delay:?}, not {elapsed:?}"
        );
        self.expect_status(TaskState::Running)?;
        reply.ok_or_else(|| violation("a task's term has ended without a cause".into()))
    }

    fn finish(&mut self, reply: oneshot::Sender<TaskResult>, result: TaskResult) -> Moment {
        self.runs += 1;
        self.failures = if result.is_ok() { 0 } else { self.failures + 1 };
        reply.send(result).ok();
        self.host.now()
    }

    fn expect_status(&self, state: TaskState) -> Checked {
        let tasks = self.replica.tasks().into_iter();
        let found = tasks.map(|task| {
            (
                task.state,
                task.runs,
                task.last_run.is_some(),
                task.failures,
                task.error.is_some(),
            )
        });
        let expected = (
            state,
            self.runs,
            self.runs > 0,
            self.failures,
            self.failures > 0,
        );
        expect("the status of a task", vec![expected], found.collect())
    }
}

pub(super) async fn run(drills: &DrillContext<'_>, rng: &mut SeededRng) -> Checked {
    let (bench, [leader, follower, other]) = TestCluster::start(drills).await?;
    follow_schedule(&bench, other, rng).await?;

    let host = drills.host;
    let is_cancellable = rng.chance(0.5);
    let mut schedule = Schedule::on_leader("led", PERIOD).delayed();
    if !is_cancellable {
        schedule = schedule.uncancellable();
    }
    let mut task = Watched::spawn(host, bench.replicas[follower].disk(), schedule);
    for _ in 0..2 {
        host.sleep(2 * PERIOD).await;
        task.expect_status(TaskState::Standby)?;
        bench.replicas[leader]
            .transfer_leader(follower as u64 + 1)
            .ok();
        let mut status = task.replica.standing();
        let elected = async { status.wait_for(|now| now.leads).await.is_ok() };
        expect(
            "a leadership transfer",
            Some(true),
            host.timeout(ELECTION_TIMEOUT, elected).await.ok(),
        )?;

        let began = host.now();
        host.sleep(MS).await;
        task.expect_status(TaskState::Idle)?;
        let reply = task.expect_run(began, PERIOD).await?;
        let ended = task.finish(reply, Err("failed".into()));
        let reply = task.expect_run(ended, BACKOFF[0]).await?;

        bench.replicas[follower]
            .transfer_leader(leader as u64 + 1)
            .ok();
        host.sleep(PERIOD).await;
        expect(
            "whether a run is cancelled at the end of its term",
            is_cancellable,
            reply.is_closed(),
        )?;
        if !is_cancellable {
            task.finish(reply, Err("failed".into()));
        }
        ensure!(task.next().await?.is_none(), "a task runs after its term");
        task.failures = 0;
    }
    Ok(())
}

async fn follow_schedule(bench: &TestCluster<'_>, member: usize, rng: &mut SeededRng) -> Checked {
    let host = bench.drills.host;
    let (wakeup, changes) = watch::channel(());
    let schedule = Schedule::on_every_node("any", PERIOD).woken_by(changes, MIN_INTERVAL);
    let mut task = Watched::spawn(host, bench.replicas[member].disk(), schedule);
    let mut reply = task.expect_run(host.now(), Duration::ZERO).await?;
    let mut backoffs = 0;
    for _ in 0..40 {
        let woken_after = *rng.pick(&[None, Some(2 * MS), Some(20 * MS)]);
        let woken = woken_after.map(|after| after.max(MIN_INTERVAL));
        let (result, delay, backs_off) = match (rng.range(0, 10), woken) {
            (0, None) => (Ok(Next::Now), Duration::ZERO, false),
            (0 | 1, Some(woken)) => (Ok(Next::OnWakeup), woken, false),
            (1 | 2, _) => (Ok(Next::Idle), woken.unwrap_or(PERIOD), false),
            (3, _) => (Ok(Next::Within(30 * MS)), woken.unwrap_or(30 * MS), false),
            (4, _) => (Ok(Next::After(40 * MS)), 40 * MS, false),
            (5, _) => (
                Err(TaskError::from("failed").retry_after(35 * MS)),
                35 * MS,
                false,
            ),
            _ => (Err("failed".into()), BACKOFF[backoffs.min(2)], true),
        };
        backoffs = if backs_off { backoffs + 1 } else { 0 };

        let ended = task.finish(reply, result);
        if let Some(after) = woken_after {
            host.sleep(after).await;
            task.expect_status(TaskState::Idle)?;
            wakeup.send_replace(());
        }
        reply = task.expect_run(ended, delay).await?;
    }

    bench.replicas[member].shutdown().await;
    host.sleep(MS).await;
    expect(
        "the tasks of a stopped replica",
        0,
        task.replica.tasks().len(),
    )
}
