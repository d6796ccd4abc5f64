//! `business`: invoices, payouts, the bank book and the ledger of one company, against a bank that knows the truth.
//!
//! The bank's statements are late, overlapping, truncated and in several formats. Its transfers are ambiguous,
//! misdirected, short or reversed, and some pay invoices in dollars. Card payments are refunded, disputed and paid out,
//! and their events arrive days late or never. The company closes a month, and continues after the faults. If the plan
//! has a restore, that loses a day. The balances must equal those of a [model](accounting).

mod accounting;
mod bookkeeper;
mod cards;

use super::{
    MAX_CLOCK_ERROR, SECOND,
    check::Violation,
    outside::{self, Outside, provider},
};
use bookkeeper::Bookkeeper;
use holdfast_harness::{FullLane, Planted, Scenario, cluster, events::EventMenu, planted_bugs};
use holdfast_invoices::Secret;
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{full::World, plan::Plan};
use holdfast_worker::info::describe;

/// The scenario.
pub struct Business;

const NAME: &str = "business";
/// The seconds of a day.
const DAY: i64 = 86_400;

const BUGS: &[Planted] = planted_bugs! {
    "business" Full {
        "BU1" "bank-line-again" "holdfast-bank",
            "common bank import bug: each format has its own ids for the same line",
            "the ledger has more money than the bank";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 8,
    marks: &[
        "charge-answer-lost",
        "charge-cancelled",
        "charge-declined",
        "charge-lost-in-restore",
        "close-rejected",
        "exchange-difference",
        "invoice-paid",
        "line-split",
        "month-closed-during-faults",
        "payment-reversed",
        "payout-debited",
        "provider-error-stored",
        "provider-event-repeated",
        "statement-after-close",
        "stripe-payout-in-transit",
        "truncated-file-rejected",
    ],
    // Stripe's API, and the bookkeeper before and after the faults.
    clients: 3,
    faults: plan,
    events: EventMenu::cluster(&["bank", "invoices", "payouts"])
        .with_frequent_upgrades()
        .without_wrong_clock(),
    max_clock_error_ns: Some(MAX_CLOCK_ERROR),
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Business {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "the books of a company: a model predicts every balance at the close of a month, and invoices are paid only by their customers",
            &["bank lines booked twice", "wrong matches"],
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
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 20 * SECOND, 400 * SECOND));
    cluster::spare_clients(&mut plan);
    plan
}

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, |_, config| {
        config.ledger.enabled = true;
        config.invoices.enabled = true;
        config.invoices.stripe_url = outside::WEB.to_owned();
        config.invoices.stripe_key = Some(Secret(provider::API_KEY.to_owned()));
        config.invoices.stripe_webhook_secret = Some(Secret(cards::SECRET.to_owned()));
        config.payouts.enabled = true;
    });
    work(&world)
        .await
        .unwrap_or_else(|Violation(property, message)| {
            world.fail(property, message, None);
            0
        })
}

async fn work(world: &World) -> Result<u64, Violation> {
    let own = world.clone();
    let outside = Outside::serve(world);
    let first_half = world.client("bookkeeper", move |host| async move {
        let mut bookkeeper = Bookkeeper::new(&own, &host, outside);
        Box::pin(bookkeeper.start(&host)).await.map(|()| bookkeeper)
    });
    let Some(mut bookkeeper) = first_half.await.transpose()? else {
        return Ok(0);
    };

    cluster::settle(world).await;
    let second_half = world.client("auditor", move |host| async move {
        Box::pin(bookkeeper.finish(&host)).await
    });
    second_half.await.unwrap_or(Ok(0))
}
