//! `invoices`: a user calls every operation of the service while nodes fail, and a model predicts each result
//! and each rejection.
//!
//! Payments are entered manually, or come from bank statements or a payment provider. The user repeats its requests,
//! the bank its statements, and the provider its events. The user also moves the nodes' clocks, so that invoices
//! become overdue and subscriptions renew.

mod api;
mod bank_account;
mod business;
mod check;
mod model;
mod outside;
#[cfg(test)]
mod script;
mod user;

pub use business::Business;

use check::Violation;
use holdfast_harness::{FullLane, Planted, Scenario, cluster, events::EventMenu, planted_bugs};
use holdfast_invoices::{Secret, render::Format};
use holdfast_node::config::EngineConfig;
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{full::World, plan::Plan};
use holdfast_worker::info::describe;
use outside::{Outside, provider};
use user::User;

/// The scenario.
pub struct Invoices;

const NAME: &str = "invoices";
const SECOND: u64 = 1_000_000_000;
/// The model must know the date on every node's clock.
const MAX_CLOCK_ERROR: u64 = 3_600 * SECOND;
/// The entities of the workload's RNG streams for the external services and for the choices of a seed.
const OUTSIDE: u64 = 1 << 50;
const SWARM: u64 = 1 << 51;

const MARKS: &[&str] = &[
    "bank-line-matched",
    "charge-answer-lost",
    "charge-cancelled",
    "charge-declined",
    "credit-refused",
    "entry-under-way",
    "proration-billed",
    "provider-error-stored",
    "provider-event-repeated",
    "reminder-mailed",
    "subscription-renewed",
    "webhook-repeated",
];

const BUGS: &[Planted] = planted_bugs! {
    "invoices" Full {
        "I1" "number-at-draft" "holdfast-invoices-state",
            "common numbering bug: the number is taken from a sequence when the row is created",
            "drafts leave gaps in the invoice numbers";
        "I2" "finalized-again" "holdfast-invoices-state",
            "common retry bug: the response is lost and a second number is allocated",
            "an invoice's number changes";
        "I3" "entry-id-by-attempt" "holdfast-invoices",
            "common idempotency bug: a new key is generated for each attempt",
            "the ledger has entries that the invoice does not reference";
        "I4" "silence-is-booked" "holdfast-invoices",
            "common dual-write bug: an error from the second write is ignored",
            "an invoice is missing from the ledger";
        "I5" "provider-event-again" "holdfast-invoices-state",
            "sokosumi#3120: a redelivered webhook is processed twice",
            "one charge is recorded as two payments";
        "I6" "silence-is-declined" "holdfast-invoices",
            "hyperswitch#2380: a payment with no response is marked as failed without querying the provider",
            "a customer has paid, but the invoice stays open";
        "I7" "charged-in-one-step" "holdfast-invoices",
            "commcare-hq#33509: the provider's idempotency key expires before the retry",
            "a customer is charged twice";
        "I8" "subscribed-again" "holdfast-invoices-state",
            "storj#6501: rerunning a billing job duplicates its invoices",
            "a period is billed twice";
        "I9" "statement-line-again" "holdfast-invoices-state",
            "common bank import bug: two statements overlap",
            "one transfer is recorded as two payments";
        "I10" "hook-not-retried" "holdfast-invoices",
            "hyperswitch#3408: a webhook is marked as sent before it is delivered",
            "the customer's system misses an event";
        "I11" "hook-before-change" "holdfast-invoices-state",
            "hyperswitch#9278: a webhook carries the status from before the change",
            "a `paid` event carries an invoice that is still open";
        "I12" "tasks-overtake" "holdfast-invoices-state",
            "common queue bug: a retry is ordered after later work",
            "the customer's system is notified of a payment before its invoice";
        "I13" "credits-forgotten" "holdfast-invoices-state",
            "common refund bug: each refund is checked against the full amount",
            "credit notes add up to more than their invoice";
        "I14" "clock-believed" "holdfast-invoices-state",
            "common bug in wall-clock billing: one machine's clock is a year ahead for a few seconds",
            "subscriptions are billed a year ahead, using next year's invoice numbers";
        "I15" "charged-unchecked" "holdfast-invoices",
            "common retry bug: the job reruns with stale data from its first attempt",
            "a card is charged for an invoice that has since been paid";
        "I16" "message-id-by-attempt" "holdfast-invoices",
            "common retry bug: the mail library generates a Message-ID for each attempt",
            "a customer cannot tell a repeated email from a new one";
        "I17" "hook-id-by-attempt" "holdfast-invoices",
            "common webhook bug: the id names the delivery instead of the event",
            "the customer's system processes an event twice";
        "I18" "refund-reduces-paid" "holdfast-invoices-state",
            "common accounting bug: a refund is netted against the payments",
            "an invoice no longer shows that it was paid";
        "I19" "void-number-reissued" "holdfast-invoices-state",
            "common numbering bug: the next number follows the highest of the valid invoices",
            "two invoices have the same number";
        "I20" "sent-mail-restarted" "holdfast-invoices-state",
            "common queue bug: a bulk retry also selects completed jobs",
            "customers get old invoices again";
        "I21" "invoice-id-expires" "holdfast-invoices-state",
            "common idempotency bug: keys expire before clients stop retrying",
            "a request that is repeated on a later day creates a second invoice";
        "I22" "finalized-replaced" "holdfast-invoices-state",
            "common idempotency bug: a repeated create is an upsert",
            "an issued invoice becomes a draft, and loses its number";
        "I23" "void-reopened" "holdfast-invoices-state",
            "common state machine bug: a repeated step does not check for a final state",
            "a void invoice is in force again";
        "I24" "overpayment-dropped" "holdfast-invoices-state",
            "common billing bug: the balance is clamped at zero",
            "a customer's overpayment is missing from the invoice";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 12,
    marks: MARKS,
    // The external services, the user and the final checks.
    clients: 3,
    faults: plan,
    events: EventMenu::cluster(&["invoices"]).without_wrong_clock(),
    max_clock_error_ns: Some(MAX_CLOCK_ERROR),
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Invoices {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "invoices on a cluster: gapless numbering, a consistent ledger, and every payment recorded once",
            &["gaps in invoice numbers", "double charges"],
            vec![FULL.info()],
        )
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }
}

fn plan(seed: u64) -> Plan {
    let mut menu = cluster::menu(NAME, 25 * SECOND, 400 * SECOND);
    menu.max_step_ns = MAX_CLOCK_ERROR;
    let mut plan = cluster::faults(seed, &menu);
    cluster::spare_clients(&mut plan);
    plan
}

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, adapt);
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub fn adapt(_: u32, config: &mut EngineConfig) {
    config.ledger.enabled = true;
    let invoices = &mut config.invoices;
    invoices.enabled = true;
    invoices.smtp = Some(outside::MAIL.to_owned());
    invoices.smtp_plain = true;
    invoices.smtp_user = Some(outside::USER.to_owned());
    invoices.smtp_password = Some(Secret(outside::PASSWORD.to_owned()));
    // A seed must give the same run in builds with and without PDF support.
    invoices.attachment = Format::Cii;
    invoices.stripe_url = outside::WEB.to_owned();
    invoices.stripe_key = Some(Secret(provider::API_KEY.to_owned()));
    invoices.stripe_webhook_secret = Some(Secret(provider::EVENT_SECRET.to_owned()));
}

/// Runs the clients and their checks. Returns the number of operations.
pub async fn work(world: World) -> u64 {
    run_user(&world)
        .await
        .unwrap_or_else(|Violation(property, message)| {
            world.fail(property, message, None);
            0
        })
}

async fn run_user(world: &World) -> Result<u64, Violation> {
    let outside = Outside::serve(world);
    let own = world.clone();
    let worked = world.client("user", move |host| async move {
        let mut user = User::new(&own, &host, outside);
        Box::pin(user.work()).await.map(|()| user)
    });
    let Some(mut user) = worked.await.transpose()? else {
        return Ok(0);
    };

    cluster::settle(world).await;
    let audited = world.client("auditor", move |host| async move {
        Box::pin(user.audit(&host)).await.map(|()| user.requests())
    });
    audited.await.unwrap_or(Ok(0))
}
