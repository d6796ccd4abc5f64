//! The workload. Each step is an action of a user, of the bank or of the clock. After it, the service must reach the
//! state that the model predicts: in its payouts, in the ledger and at the bank.

mod alarms;
mod audits;
mod bank_steps;
mod candidates;
mod dates;
mod follow;
mod lists;
mod orders;
mod payouts;
mod settings;
mod setup;
mod sync;
#[cfg(test)]
mod tests;
mod treasury;

use super::{
    api::{Api, USERS, post},
    bank::{Bank, Message},
    model::{Attempt, AttemptId, Balances, Model, Payout},
    server::BankServer,
};
use holdfast_harness::{cluster, expect::Checked};
use holdfast_host::BoxFuture;
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    full::World,
};
use std::time::Duration;

/// The [`Domain::Workload`] RNG stream of the set-up and of the final steps.
const SETUP: u64 = 1 << 51;
const MAX_STEPS: u32 = 150;
/// The time for which steps continue after the faults, which may have allowed few.
const OVERTIME: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    CreateLookalike,
    Follow,
    Repeat,
    Import,
    Reimport,
    ChangeList,
    Approve,
    Cancel,
    Retry,
    Recall,
    SendNow,
    Resolve,
    ChangeFile,
    VoidReservation,
    Pause,
    Outage,
    ChangeBeforeHandover,
    ChangeRule,
    ChangeRecipient,
    ChangeRail,
    ForgetNotice,
    Invalid,
    Wait,
    JumpClock,
    Process,
    Return,
    Surprise,
    Stray,
    Truncated,
    Statement,
    Deliver,
    Audit,
}

/// The steps, each with its weight and the share of seeds that have it.
const STEPS: [(Step, usize, f64); 33] = [
    (Step::Create, 16, 1.0),
    (Step::CreateLookalike, 5, 0.6),
    (Step::Follow, 4, 0.6),
    (Step::Repeat, 2, 0.6),
    (Step::Import, 2, 0.6),
    (Step::Reimport, 3, 0.7),
    (Step::ChangeList, 2, 0.7),
    (Step::Approve, 10, 0.95),
    (Step::Cancel, 3, 0.7),
    (Step::Retry, 7, 0.85),
    (Step::Recall, 3, 0.6),
    (Step::SendNow, 5, 0.8),
    (Step::Resolve, 5, 0.7),
    (Step::ChangeFile, 4, 0.6),
    (Step::VoidReservation, 1, 0.4),
    (Step::Pause, 3, 0.35),
    (Step::Outage, 4, 0.4),
    (Step::ChangeBeforeHandover, 2, 0.5),
    (Step::ChangeRule, 2, 0.5),
    (Step::ChangeRecipient, 4, 0.6),
    (Step::ChangeRail, 2, 0.5),
    (Step::ForgetNotice, 2, 0.7),
    (Step::Invalid, 1, 0.7),
    (Step::Wait, 7, 1.0),
    (Step::JumpClock, 1, 0.2),
    (Step::Process, 10, 1.0),
    (Step::Return, 4, 0.8),
    (Step::Surprise, 3, 0.6),
    (Step::Stray, 6, 0.6),
    (Step::Truncated, 1, 0.4),
    (Step::Statement, 4, 0.85),
    (Step::Deliver, 5, 1.0),
    (Step::Audit, 5, 1.0),
];

type Script = fn(&mut Workload) -> BoxFuture<'_, Checked>;

/// Attributes a difference from the model to the guarantee that it breaks.
fn violates(property: &'static str) -> impl Fn(Violation) -> Violation {
    move |violation| Violation {
        property,
        ..violation
    }
}

pub(super) struct Workload {
    world: World,
    api: Api,
    server: BankServer,
    bank: Bank,
    model: Model,
    /// The random stream and the number of the current step.
    rng: SeededRng,
    number: u32,
    /// The payout that all operations are about, while a step follows it.
    followed: Option<usize>,
    /// The seconds by which the nodes' clocks are ahead of simulated time.
    clock_offset: i64,
    /// The share of bank responses that go through the inbox. The others are uploaded.
    inbox_share: f64,
    has_webhooks: bool,
    /// The responses that the service has read.
    delivered: Vec<Message>,
    /// The names of the responses in the inbox that concern no payout.
    strays: Vec<String>,
    /// The payouts and the balances as they were last seen in the service.
    verified: Vec<Option<Payout>>,
    verified_balances: Balances,
}

impl Workload {
    /// Starts the bank, and runs `script` on the users' machine. Returns the number of requests.
    pub async fn drive(world: &World, script: Script) -> u64 {
        let server = BankServer::start(world);
        let inside = world.clone();
        let users = world.client("users", move |host| async move {
            let mut workload = Workload::new(inside.clone(), Api::new(&inside, &host), server);
            if let Err(violation) = script(&mut workload).await {
                inside.report(violation);
            }
            workload.api.requests
        });
        users.await.unwrap_or(0)
    }

    fn new(world: World, api: Api, server: BankServer) -> Workload {
        Workload {
            rng: SeededRng::new(world.plan().seed, Domain::Workload, SETUP),
            world,
            api,
            server,
            bank: Bank::default(),
            model: Model::default(),
            number: 0,
            followed: None,
            clock_offset: 0,
            inbox_share: 0.0,
            has_webhooks: false,
            delivered: Vec::new(),
            strays: Vec::new(),
            verified: Vec::new(),
            verified_balances: Balances::new(),
        }
    }

    pub async fn run(&mut self) -> Checked {
        let mut menu = Vec::new();
        for (step, weight, share) in STEPS {
            if self.rng.chance(share) {
                menu.extend(std::iter::repeat_n(step, weight));
            }
        }
        self.set_up().await?;

        let end = self.world.horizon().max(self.world.now()) + OVERTIME;
        let mut steps = self.world.steps(20..200).until(end);
        while steps.number() < MAX_STEPS
            && let Some(rng) = steps.next().await
        {
            self.rng = rng;
            self.number = steps.number();
            self.api.switch_nodes();
            let step = *self.rng.pick(&menu);
            Box::pin(self.perform(step)).await?;
            self.sync().await?;
        }
        drop(steps);

        self.rng = SeededRng::new(self.world.plan().seed, Domain::Workload, SETUP + 1);
        self.number = MAX_STEPS + 1;
        cluster::settle(&self.world).await;
        Box::pin(self.finish()).await
    }

    async fn perform(&mut self, step: Step) -> Checked {
        match step {
            Step::Create => self.create_new().await,
            Step::CreateLookalike => self.create_lookalike().await,
            Step::Follow => self.follow().await,
            Step::Repeat => self.repeat_order().await,
            Step::Import => self.import_new().await,
            Step::Reimport => self.import_again().await,
            Step::ChangeList => self.change_list().await,
            Step::Approve => self.approve().await,
            Step::Cancel => self.cancel().await,
            Step::Retry => self.retry().await,
            Step::Recall => self.recall().await,
            Step::SendNow => self.send_now().await,
            Step::Resolve => self.resolve().await,
            Step::ChangeFile => self.change_file().await,
            Step::VoidReservation => self.void_reservation().await,
            Step::Pause => self.toggle_pause().await,
            Step::Outage => self.toggle_outage().await,
            Step::ChangeBeforeHandover => self.change_before_handover().await,
            Step::ChangeRule => self.change_rule().await,
            Step::ChangeRecipient => self.change_recipient().await,
            Step::ChangeRail => self.change_rail().await,
            Step::ForgetNotice => self.forget_notice().await,
            Step::Invalid => self.send_invalid_request().await,
            Step::Wait => self.wait().await,
            Step::JumpClock => self.jump_clock().await,
            Step::Process => self.process().await,
            Step::Return => self.return_transfer().await,
            Step::Surprise => self.surprise().await,
            Step::Stray => {
                self.send_stray();
                Ok(())
            }
            Step::Truncated => self.send_truncated().await,
            Step::Statement => self.send_statements(0.7).await,
            Step::Deliver => self.deliver_late().await,
            Step::Audit => self.audit_one().await,
        }
    }

    /// Lets everything that is in flight arrive, and then checks the whole state.
    async fn finish(&mut self) -> Checked {
        if cluster::is_restored(&self.world) {
            self.recover_from_restore().await?;
        } else {
            self.await_outage_alarm().await?;
        }
        self.set_outbox_down(false);
        self.sync().await?;
        self.api.succeed(post("/resume")).await?;
        self.model.is_paused = false;
        self.sync().await?;

        self.inbox_share = 0.0;
        self.send_statements(1.0).await?;
        self.deliver_outgoing(1.0).await?;
        self.verified.clear();
        self.verified_balances.clear();
        self.sync().await?;
        self.audit_all().await?;
        cluster::check_audit_trail(&self.world, "payouts").await?;
        self.audit_monitoring().await
    }

    fn user(&mut self) -> usize {
        self.rng.range(0, USERS as u64) as usize
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> Option<T> {
        (!choices.is_empty()).then(|| self.rng.pick(choices).clone())
    }

    /// Picks the current attempt of a payout: mostly one for which an operation is meant, and sometimes any.
    fn pick_payout(&mut self, is_suitable: impl Fn(&Attempt) -> bool) -> Option<AttemptId> {
        let mut candidates = self.model.select(is_suitable);
        if self.rng.chance(0.2) {
            candidates = self.model.select(|_| true);
        }
        candidates.retain(|id| self.followed.is_none_or(|payout| payout == id.0));
        let id = self.pick(&candidates)?;
        Some(self.model.current(id.0))
    }

    /// Adds an action that is not a request to the description of the run.
    fn log(&self, describe: impl FnOnce() -> String) {
        self.world.log_call(self.world.now(), describe);
    }
}
