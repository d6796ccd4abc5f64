//! The client of the service. It is the only writer of its objects and resolves each request before the next, so its
//! model is exact.

mod audit;
mod background;
mod bank;
mod catalog;
mod charges;
mod drafts;
mod files;
mod invoices;
mod reads;
mod reports;
mod statements;
mod subscriptions;
mod time;
mod values;

use super::{
    SWARM,
    api::Api,
    check::Check,
    model::{Invoice, Model, calendar::Day},
    outside::Outside,
};
use holdfast_host::Host;
use holdfast_sim::{
    draw::{Domain, SeededRng},
    full::World,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// Faults may leave time for only a few steps. The user then continues after them, within these bounds.
const MIN_STEPS: u32 = 110;
const OVERTIME: Duration = Duration::from_secs(40);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Create,
    EditDraft,
    Send,
    Pay,
    Refund,
    Credit,
    ApplyCredit,
    Close,
    Repeat,
    Collect,
    InterruptCharge,
    Checkout,
    Catalog,
    Webhook,
    Subscribe,
    Statement,
    Assign,
    Read,
    Export,
    RemoveLogo,
    Tasks,
    Pause,
    AdvanceDate,
    WrongClock,
}

/// The actions with their weights. The last three would disturb other workloads on the same cluster.
const ACTIONS: [(Action, usize); 24] = [
    (Action::Create, 16),
    (Action::EditDraft, 5),
    (Action::Send, 7),
    (Action::Pay, 8),
    (Action::Refund, 4),
    (Action::Credit, 9),
    (Action::ApplyCredit, 3),
    (Action::Close, 5),
    (Action::Repeat, 5),
    (Action::Collect, 4),
    (Action::InterruptCharge, 3),
    (Action::Checkout, 3),
    (Action::Catalog, 7),
    (Action::Webhook, 1),
    (Action::Subscribe, 9),
    (Action::Statement, 5),
    (Action::Assign, 3),
    (Action::Read, 7),
    (Action::Export, 6),
    (Action::RemoveLogo, 1),
    (Action::Tasks, 2),
    (Action::Pause, 2),
    (Action::AdvanceDate, 5),
    (Action::WrongClock, 1),
];

pub struct User {
    world: World,
    api: Api,
    outside: Arc<Outside>,
    model: Model,
    /// The number of the current step.
    step: u32,
    /// The requests that may be repeated.
    history: Vec<invoices::Request>,
    /// The latest day that the service is known to have recorded.
    recorded_day: Day,
    /// The number of events that were checked for each webhook and invoice.
    delivered: BTreeMap<(String, String), usize>,
    /// The sequence number of the last event that was read from the list of all events.
    last_sequence: i64,
    /// The number of events that were read from that list for each invoice.
    listed: BTreeMap<String, usize>,
    /// The ids of the emails, webhook calls and charges that a proof has shown as done.
    completed_tasks: BTreeSet<String>,
}

/// Returns whether a summary belongs to this workload.
fn is_own(summary: &serde_json::Value) -> bool {
    super::model::text(&summary["customer"]).starts_with("customer-")
}

impl User {
    pub fn new(world: &World, host: &Host, outside: Arc<Outside>) -> User {
        User {
            world: world.clone(),
            api: Api::new(world, host),
            outside,
            model: Model::default(),
            step: 0,
            history: Vec::new(),
            recorded_day: 0,
            delivered: BTreeMap::new(),
            last_sequence: 0,
            listed: BTreeMap::new(),
            completed_tasks: BTreeSet::new(),
        }
    }

    pub fn requests(&self) -> u64 {
        self.api.requests
    }

    /// Runs steps until the last fault has ended.
    pub async fn work(&mut self) -> Check {
        let mut swarm = SeededRng::new(self.world.plan().seed, Domain::Workload, SWARM);
        let count = ACTIONS.len()
            - if self.world.is_shared_by_workloads() {
                3
            } else {
                0
            };
        let mut actions = Vec::new();
        for (action, weight) in &ACTIONS[..count] {
            if *action == Action::Create || swarm.chance(0.75) {
                actions.extend(std::iter::repeat_n(*action, *weight));
            }
        }
        // Renewals would compete for credit in an order that the model cannot follow.
        if swarm.chance(0.25) && !self.world.is_shared_by_workloads() {
            self.model.is_credit_automatic = true;
            actions.retain(|action| *action != Action::Subscribe);
        }
        self.set_up(&mut swarm).await?;

        let horizon = self.world.horizon();
        let overtime = if self.world.is_shared_by_workloads() {
            Duration::ZERO
        } else {
            OVERTIME
        };
        let mut steps = self.world.steps(5..80).until(horizon + overtime);
        while let Some(mut rng) = steps.next().await {
            self.step = steps.number();
            if rng.chance(0.3) {
                self.api.switch_node();
            }
            if rng.chance(0.15) && self.model.is_paused {
                self.resume().await?;
            }
            let action = *rng.pick(&actions);
            Box::pin(self.perform(action, &mut rng)).await?;
            self.check_webhooks()?;
            if self.step >= MIN_STEPS && self.world.now() >= horizon {
                break;
            }
        }
        drop(steps);

        if self.model.is_paused {
            self.resume().await?;
        }
        self.settle_all().await
    }

    async fn perform(&mut self, action: Action, rng: &mut SeededRng) -> Check {
        match action {
            Action::Create => self.create(rng).await,
            Action::EditDraft => self.edit_draft(rng).await,
            Action::Send => self.send(rng).await,
            Action::Pay => self.pay(rng).await,
            Action::Refund => self.refund(rng).await,
            Action::Credit => self.credit(rng).await,
            Action::ApplyCredit => self.apply_credit(rng).await,
            Action::Close => self.close(rng).await,
            Action::Repeat => self.repeat(rng).await,
            Action::Collect => self.collect(rng).await,
            Action::InterruptCharge => self.interrupt_charge(rng).await,
            Action::Checkout => self.checkout(rng).await,
            Action::Catalog => self.edit_catalog(rng).await,
            Action::Webhook => self.edit_webhook(rng).await,
            Action::Subscribe => self.edit_subscription(rng).await,
            Action::Statement => self.import_statement(rng).await,
            Action::Assign => self.assign(rng).await,
            Action::Read => self.read(rng).await,
            Action::Export => self.export_any(rng).await,
            Action::RemoveLogo => self.remove_logo().await,
            Action::Tasks => self.manage_tasks(rng).await,
            Action::Pause => self.pause_with_mail(rng).await,
            Action::AdvanceDate => self.advance_date(rng).await,
            Action::WrongClock => self.set_wrong_clock(rng).await,
        }
    }

    /// Picks a document, usually a recent one that suits the operation.
    fn pick(&self, rng: &mut SeededRng, suits: fn(&Invoice) -> bool) -> Option<usize> {
        let invoices = &self.model.invoices;
        let is_any = rng.chance(0.15);
        let count = *rng.pick(&[1, 3, 3, usize::MAX]);
        let indexes = (0..invoices.len()).rev().filter(|index| {
            let invoice = &invoices[*index];
            is_any || (!invoice.is_deleted && suits(invoice))
        });
        let indexes = Vec::from_iter(indexes.take(count));
        let choice = rng.bits() as usize;
        indexes.get(choice % indexes.len().max(1)).copied()
    }
}
