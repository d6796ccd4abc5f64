//! `payouts`: users order, approve, cancel, retry and recall payouts while nodes fail, and a bank pays them.
//!
//! Half a day passes about every second, in weeks that include holidays. The bank is slow, sends duplicate and
//! out-of-order responses, returns money on the third day, and occasionally loses a payment silently. It is also
//! inconsistent: it rejects transfers that it has paid, makes partial returns, and changes the letter case of ids. Its
//! WebDAV server fails both before and after executing a request.

mod bank;
mod judge;
mod messages;
mod server;
mod user;

use crate::{
    FullLane, Outcome, Planted, Run, Scenario, Switch::OfScenario, cluster, events::EventMenu,
    record::own_bug, zoo::zoo,
};
use bank::Bank;
use holdfast_node::{
    config::{AuthKey, AuthMode},
    http::ApiKey,
};
use holdfast_payouts::{CheckMutant, Mutant};
use holdfast_record::worker::ScenarioInfo;
use holdfast_sim::{full::World, plan::FaultPlan};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::sync::{Arc, Mutex, MutexGuard};

/// The scenario.
pub struct Payouts;

const NAME: &str = "payouts";
const SECOND: u64 = 1_000_000_000;
const USERS: u32 = 3;
/// The workload RNG streams of the bank and the users.
const BANK: u64 = 1 << 50;
const USER: u64 = 1 << 51;

const MARKS: &[&str] = &[
    "answer-overtaken",
    "batch-booked",
    "corrected-account-used",
    "handover-answer-lost",
    "line-assigned",
    "lost-payout-alarmed",
    "paid-at-second-attempt",
    "paid-then-rejected",
    "partly-returned",
    "recall-granted",
    "rerouted",
    "returned",
];

/// The switch number of [`CheckMutant::Disabled`], following those of [`Mutant`].
const UNCHECKED: u8 = Mutant::ALL.len() as u8;

const BUGS: &[Planted] = zoo! {
    "payouts" Full {
        "P1" "silence-is-failure" "holdfast-payouts" OfScenario(Mutant::SilenceIsFailure as u8),
            "hyperswitch#2380: a payment with no response is marked as failed without querying the provider",
            "a payout is paid both by a slow bank and over another rail";
        "P2" "return-again" "holdfast-payouts" OfScenario(Mutant::ReturnAgain as u8),
            "common ACH bug: the same return file arrives twice",
            "the source account is refunded twice";
        "P3" "handed-in-one-step" "holdfast-payouts" OfScenario(Mutant::HandedInOneStep as u8),
            "common file transfer bug: the upload succeeds, but the record of it is lost",
            "the bank receives a file twice";
        "P4" "sent-unreserved" "holdfast-payouts" OfScenario(Mutant::SentUnreserved as u8),
            "common dual-write bug: the second write is not awaited",
            "a payout is sent without reserved funds";
        "P5" "latest-report-wins" "holdfast-payouts" OfScenario(Mutant::LatestReportWins as u8),
            "common status report bug: the last report to arrive is treated as the newest",
            "a settled payout is reopened";
        "P6" "return-by-amount" "holdfast-payouts" OfScenario(Mutant::ReturnByAmount as u8),
            "moov-io/ach#1024: a return cannot be matched to its trace number",
            "the wrong one of two identical payouts is returned and paid again";
        "P7" "duplicate-fails" "holdfast-payouts" OfScenario(Mutant::DuplicateFails as u8),
            "common ISO 20022 bug: the rejection of a duplicate carries the id of the original",
            "a payout that the bank pays is marked as failed";
        "P8" "line-again" "holdfast-payouts" OfScenario(Mutant::LineAgain as u8),
            "common bank import bug: a statement arrives twice",
            "the ledger differs from the bank's records";
        "P9" "answer-moved-first" "holdfast-payouts" OfScenario(Mutant::AnswerMovedFirst as u8),
            "hyperswitch#3408: a message is marked as handled before it is processed",
            "a return or statement is never processed";
        "P10" "cancelled-in-file" "holdfast-payouts" OfScenario(Mutant::CancelledInFile as u8),
            "common batch bug: the row is cancelled, but stays in the file",
            "a cancelled payout is paid";
        "P11" "holidays-ignored" "holdfast-payouts" OfScenario(Mutant::HolidaysIgnored as u8),
            "common payroll bug: every weekday is treated as a banking day",
            "a file requests execution on a bank holiday";
        "P12" "maker-approves" "holdfast-payouts" OfScenario(Mutant::MakerApproves as u8),
            "common approval bug: approvals are counted without checking the approver",
            "one user sends a large payout without a second approver";
        "P13" "sent-unchecked" "holdfast-payouts" OfScenario(UNCHECKED),
            "common bank portal problem: a file is uploaded twice and the duplicate is rejected",
            "a payout that the bank has paid and then rejected is paid again";
    }
};

static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 6,
    marks: MARKS,
    // Two more: the bank and the checker.
    clients: USERS + 2,
    faults: plan,
    events: EventMenu::cluster(&["payouts"]).without_restore(),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

impl Scenario for Payouts {
    fn info(&self) -> ScenarioInfo {
        ScenarioInfo {
            name: NAME.to_owned(),
            description: "payouts on a cluster with a simulated bank: each is paid once, and the ledger matches the statements".to_owned(),
            finds: ["duplicate payouts", "payouts that are stuck without an alarm"].map(str::to_owned).to_vec(),
            lanes: vec![FULL.info()],
        }
    }

    fn planted(&self) -> &'static [Planted] {
        BUGS
    }

    fn full_lane(&self) -> Option<&'static FullLane> {
        Some(&FULL)
    }

    fn run(&self, run: &Run) -> Outcome {
        FULL.run(run, &[])
    }
}

fn plan(seed: u64) -> FaultPlan {
    let mut plan = cluster::faults(seed, &cluster::menu(NAME, 20 * SECOND, 400 * SECOND));
    cluster::spare_clients(&mut plan);
    plan
}

/// The bank, shared by the server, the users and the checker.
#[derive(Clone)]
struct Shared(Arc<Mutex<Bank>>);

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Bank> {
        self.0.lock().expect("no panic under this lock")
    }
}

/// Returns the API key of a user. The number after the last user belongs to the checker.
fn key(number: u32) -> ApiKey {
    ApiKey::generate(&mut ChaCha8Rng::seed_from_u64(number.into()))
}

async fn simulate(world: World, run: Run) -> u64 {
    let planted = cluster::plant(own_bug(&run, &Mutant::ALL, |bug| bug as u8)).with(own_bug(
        &run,
        &[CheckMutant::Disabled],
        |_| UNCHECKED,
    ));
    cluster::start(&world, planted, |_, config| {
        let all = |key: ApiKey| AuthKey {
            id: key.id(),
            hash: key.hash(),
            scopes: ["*".parse().expect("a scope")].into(),
            expires: None,
            name: String::new(),
        };
        (config.auth.mode, config.auth.keys) =
            (AuthMode::Keys, (0..=USERS).map(key).map(all).collect());
        (config.ledger.enabled, config.payouts.enabled) = (true, true);
        (config.payouts.outbox, config.payouts.inbox) = (
            Some(format!("{}/out", server::URL)),
            Some(format!("{}/in", server::URL)),
        );
    });
    let bank = Shared(Arc::new(Mutex::new(Bank::new(&world))));
    server::serve(&world, &bank);
    let users = (0..USERS).map(|number| {
        let (own, bank) = (world.clone(), bank.clone());
        world.client(&format!("clerk-{}", number + 1), move |host| {
            user::work(own, host, bank, number)
        })
    });
    let mut requests = 0;
    for user in users.collect::<Vec<_>>() {
        requests += user.await.unwrap_or(0);
    }
    cluster::settle(&world).await;
    let own = world.clone();
    let judged = world.client("judge", move |host| async move {
        let verdict = judge::judge(&own, &host, &bank).await;
        verdict.unwrap_or_else(|(property, message)| own.fail(property, message, None));
    });
    judged.await;
    requests
}
