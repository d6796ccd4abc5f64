//! `payouts`: users order, approve, cancel, retry and recall payouts while nodes fail, and a bank pays them.
//!
//! The steps of the [workload] run one at a time, and the calendar advances only in a step. The [model] can therefore
//! predict every response, every payout's state, the ledger's balances and the contents of every file. The faults hit
//! the requests, and the service's worker while it carries out a step's consequences.
//!
//! The [bank] sends late, repeated and out-of-order responses. It is also inconsistent: it rejects transfers that it has
//! paid, pays those that it has rejected, makes partial returns, and changes the letter case of ids.

mod api;
mod bank;
mod calendar;
mod catalog;
mod json;
mod model;
mod server;
mod webdav;
mod workload;

use api::LIMITED_USER;
use holdfast_harness::{FullLane, Planted, Scenario, cluster, events::EventMenu, planted_bugs};
use holdfast_node::config::{AuthKey, AuthMode, EngineConfig};
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{full::World, plan::Plan};
use holdfast_worker::info::describe;
use workload::Workload;

/// The scenario.
pub struct Payouts;

const NAME: &str = "payouts";
/// The model must know on which side of a cut-off every node's clock is.
const MAX_CLOCK_ERROR: u64 = 10 * SECOND;
const SECOND: u64 = 1_000_000_000;

const MARKS: &[&str] = &[
    "ach-copy-rejected",
    "ach-entry-rejected",
    "ach-offset-rejected",
    "corrected-account-used",
    "date-checked",
    "date-corrected",
    "file-taken",
    "handover-answer-lost",
    "held",
    "held-in-file",
    "inbox-used",
    "line-assigned",
    "outage-reported",
    "paid-at-second-attempt",
    "paid-then-rejected",
    "rejected-then-paid",
    "rename-undone",
    "rerouted",
    "restored",
    "returned",
    "unfunded",
];

const BUGS: &[Planted] = planted_bugs! {
    "payouts" Full {
        "P1" "silence-is-failure" "holdfast-payouts",
            "hyperswitch#2380: a payment with no response is marked as failed without querying the provider",
            "a payout is paid both by a slow bank and over another rail";
        "P2" "return-again" "holdfast-payouts-state",
            "common ACH bug: the same return file arrives twice",
            "the source account is refunded twice";
        "P3" "handed-in-one-step" "holdfast-payouts",
            "common file transfer bug: the upload succeeds, but the record of it is lost",
            "the bank receives a file twice";
        "P4" "sent-unreserved" "holdfast-payouts",
            "common dual-write bug: the second write is not awaited",
            "a payout is sent without reserved funds";
        "P5" "latest-report-wins" "holdfast-payouts-state",
            "common status report bug: the last report to arrive is treated as the newest",
            "a settled payout is reopened";
        "P6" "return-by-amount" "holdfast-payouts-state",
            "moov-io/ach#1024: a return cannot be matched to its trace number",
            "the wrong one of two identical payouts is returned and paid again";
        "P7" "duplicate-fails" "holdfast-payouts-state",
            "common ISO 20022 bug: the rejection of a duplicate carries the id of the original",
            "a payout that the bank pays is marked as failed";
        "P8" "line-again" "holdfast-payouts-state",
            "common bank import bug: a statement arrives twice",
            "the ledger differs from the bank's records";
        "P9" "answer-moved-first" "holdfast-payouts",
            "hyperswitch#3408: a message is marked as handled before it is processed",
            "a return or statement is never processed";
        "P10" "cancelled-in-file" "holdfast-payouts-state",
            "common batch bug: the row is cancelled, but stays in the file",
            "a cancelled payout is paid";
        "P11" "holidays-ignored" "holdfast-payouts-state",
            "common payroll bug: every weekday is treated as a banking day",
            "a file requests execution on a bank holiday";
        "P12" "maker-approves" "holdfast-payouts-state",
            "common approval bug: approvals are counted without checking the approver",
            "one user sends a large payout without a second approver";
        "P13" "sent-unchecked" "holdfast-payouts",
            "common bank portal problem: a file is uploaded twice and the duplicate is rejected",
            "a payout that the bank has paid and then rejected is paid again";
        "P14" "payout-id-expires" "holdfast-payouts-state",
            "common idempotency bug: keys expire before clients stop retrying",
            "an order that is repeated after a day is paid again";
        "P15" "resume-skips-approval" "holdfast-payouts-state",
            "common restore bug: a restored queue runs its jobs again",
            "payouts that were sent after the backup are sent again";
        "P16" "webhook-failure-ignored" "holdfast-payouts",
            "common outbox bug: the cursor advances past a failed delivery",
            "a webhook misses an event";
        "P17" "webhook-events-race" "holdfast-payouts",
            "common queue bug: events are partitioned by their id instead of their subject",
            "a webhook receives a payout's events out of order";
        "P18" "charges-not-split" "holdfast-payouts-state",
            "common reconciliation bug: a tolerated difference is not booked",
            "the bank's charges stay in the in-transit account";
        "P19" "withdrawn-file-reopened" "holdfast-payouts-state",
            "common state machine bug: a resend does not check for a final state",
            "a withdrawn file can be sent";
        "P20" "resend-forgotten" "holdfast-payouts-state",
            "common ACH bug: the rejection of a duplicate file has no code of its own",
            "an ACH payout that the bank pays is marked as failed";
        "P21" "stopped-payout-batched" "holdfast-payouts-state",
            "common batch bug: the result of the final check is recorded, but not used",
            "a payout that is not approved is put into a file";
        "P22" "return-skips-settlement" "holdfast-payouts-state",
            "common ordering bug: a return that overtakes its settlement is treated as a rejection",
            "a payout is returned although it was never settled";
        "P23" "posted-reservation-voided" "holdfast-payouts-state",
            "common card payment bug: a captured authorisation is voided instead of refunded",
            "a late rejection voids a reservation that is already posted";
        "P24" "charges-ignored" "holdfast-payouts-state",
            "common reconciliation bug: a difference within the tolerance counts as zero",
            "a matched statement line differs from its payouts and charges";
        "P25" "retried-under-new-name" "holdfast-payouts",
            "common upload bug: a retry takes a new name, so that it overwrites nothing",
            "the bank's duplicate check misses a file that reappears after a power failure";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 6,
    marks: MARKS,
    // The bank and the users.
    clients: 2,
    faults: plan,
    events: EventMenu::cluster(&[
        "payouts",
        "payouts-inbox",
        "payouts-outbox",
        "payouts-booking",
    ])
    .without_wrong_clock(),
    max_clock_error_ns: Some(MAX_CLOCK_ERROR),
    simulate: |world, _| Box::pin(simulate(world)),
};

impl Scenario for Payouts {
    fn info(&self) -> ScenarioInfo {
        describe(
            NAME,
            "payouts on a cluster with a simulated bank: each is paid once, and the ledger matches the statements",
            &[
                "duplicate payouts",
                "payouts that are stuck without an alarm",
            ],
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
    let mut menu = cluster::menu(NAME, 30 * SECOND, 600 * SECOND);
    menu.max_step_ns = MAX_CLOCK_ERROR;
    let mut plan = cluster::faults(seed, &menu);
    cluster::spare_clients(&mut plan);
    plan
}

fn configure(config: &mut EngineConfig) {
    let auth_key = |user| {
        let key = api::key(user);
        let scopes: &[&str] = match user {
            LIMITED_USER => &[
                "payouts:read",
                "payouts:write",
                "ledger:read",
                "status:read",
            ],
            _ => &["*"],
        };
        AuthKey {
            id: key.id(),
            hash: key.hash(),
            scopes: scopes
                .iter()
                .map(|scope| scope.parse().expect("a scope"))
                .collect(),
            expires: None,
            name: String::new(),
        }
    };
    config.auth.mode = AuthMode::Keys;
    config.auth.keys = (0..=LIMITED_USER).map(auth_key).collect();
    config.ledger.enabled = true;
    config.payouts.enabled = true;
    config.payouts.outbox = Some(format!("{}/out", webdav::URL));
    config.payouts.inbox = Some(format!("{}/in", webdav::URL));
    config.payouts.user = Some(server::USER.to_owned());
    config.payouts.password = serde_json::from_value(server::PASSWORD.into()).expect("a string");
}

async fn simulate(world: World) -> u64 {
    holdfast_node_harness::start(&world, |_, config| configure(config));
    Workload::drive(&world, |workload| Box::pin(workload.run())).await
}
