//! Ledger nodes, and clients that transfer money over the TigerBeetle protocol.
//!
//! Each client retries until it gets a response, so together the clients know what the ledger must contain. At the end,
//! every node must have exactly that: each created transfer, no rejected one, and the resulting balances.

use super::{
    NAME,
    user::{User, read_along},
};
use crate::{
    FullLane, Run,
    cluster::{self, name},
    events::EventMenu,
    record::own_bug,
};
use holdfast_host::Host;
use holdfast_ledger::{Account, AccountStatus, Transfer, TransferStatus};
use holdfast_ledger_service::{Client, Evicted, Mutant};
use holdfast_node::{LedgerTestHooks, TestHooks, config::NodeConfig};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use std::{collections::BTreeMap, net::SocketAddr, time::Duration};
use tokio::sync::watch;

const SECOND: u64 = 1_000_000_000;
/// The port for TigerBeetle clients.
const PORT: u16 = 3001;
const BANKERS: u32 = 4;
const ACCOUNTS: u128 = 6;
/// The account with unlimited overdraft, which funds the others.
const BANK: u128 = 1;
/// The upper bound on transfers per batch.
const BATCH: u64 = 30;
/// The number of records per history segment. Small, so that there are many segments and merges.
const PART: usize = 64;
/// The timeout for a node's response.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The time allowed for expired reservations to be released.
const RELEASE: Duration = Duration::from_secs(30);
/// The time allowed after the last fault for all requests to complete, and for the audit of each node.
const SETTLING: Duration = Duration::from_secs(45);
/// The first [`Domain::Workload`] entity of the RNG streams for TigerBeetle clients.
const BANKER: u64 = 1 << 38;
/// The first entity of the RNG streams for reservation timeouts.
const TIMEOUTS: u64 = 1 << 39;
/// The fraction of reservations that have a timeout, and its upper bound in seconds.
const RUNS_OUT: (f64, u64) = (0.3, 8);

pub(super) const MARKS: &[&str] = &[
    "asked-again",
    "clerk-refused",
    "reservation-posted",
    "reservation-ran-out",
    "reservation-voided",
    "transfer-created",
    "transfer-refused",
    "transaction-booked",
    "transaction-read-elsewhere",
    "transaction-reversed",
];

pub(super) static FULL: FullLane = FullLane {
    name: NAME,
    default_seeds: 40,
    marks: MARKS,
    // Three more: a user, a reader and the auditor.
    clients: BANKERS + 3,
    faults: |seed| cluster::faults(seed, &cluster::menu(NAME, 30 * SECOND, 120 * SECOND)),
    events: EventMenu::cluster(&["ledger"]),
    simulate: |world, run| Box::pin(simulate(world, run)),
};

async fn simulate(world: World, run: Run) -> u64 {
    let ledger = LedgerTestHooks {
        mutant: own_bug(&run, &Mutant::ALL, |bug| bug as u8),
        part: Some(PART),
    };
    let configure = move |node, config: &mut NodeConfig, hooks: &mut TestHooks| {
        hooks.ledger = ledger;
        adapt(node, config);
    };
    cluster::start_processes(&world, configure);
    work(world).await
}

/// Adjusts a node's configuration for this workload.
pub(crate) fn adapt(node: u32, config: &mut NodeConfig) {
    config.ledger.listen = Some(SocketAddr::new(World::ip(node), PORT));
}

/// Runs the clients and their checks. Returns the number of operations.
pub(crate) async fn work(world: World) -> u64 {
    let bankers: Vec<_> = (0..BANKERS)
        .map(|number| {
            let outside = world.clone();
            world.client(&format!("banker-{}", number + 1), move |host| async move {
                let work = Banker::work(&outside, &host, number);
                let limit = outside.horizon().saturating_sub(outside.now()) + SETTLING;
                match host.timeout(limit, work).await {
                    Ok(Ok(books)) => return Some(books),
                    Ok(Err(told)) => outside.fail(
                        "refusal",
                        format!("a TigerBeetle client was evicted: {told:?}"),
                        None,
                    ),
                    Err(_) => outside.fail(
                        "liveness",
                        "a TigerBeetle client is still waiting long after the last fault".into(),
                        None,
                    ),
                }
                None
            })
        })
        .collect();
    let (booked, last) = watch::channel(None);
    let outside = world.clone();
    drop(world.client("reader", move |host| async move {
        read_along(&outside, &host, last).await
    }));
    let outside = world.clone();
    let user = world.client("clerk", move |host| async move {
        let limit = outside.horizon().saturating_sub(outside.now()) + SETTLING;
        let worked = host
            .timeout(limit, User::work(&outside, &host, booked))
            .await;
        if worked.is_err() {
            outside.fail(
                "liveness",
                "the HTTP client is still waiting long after the last fault".into(),
                None,
            );
        }
        worked.ok()
    });
    let mut books = Books::default();
    for banker in bankers {
        match banker.await.flatten() {
            Some(own) => books.add(own),
            None => return 0,
        }
    }
    let Some(user) = user.await.flatten() else {
        return 0;
    };
    let count = books.transfers.len() as u64;
    let outside = world.clone();
    let auditor = world.client("auditor", move |host| async move {
        for node in 0..outside.plan().nodes {
            let audit = async {
                audit(&outside, &host, node, &books).await?;
                user.audit(&host, node).await
            };
            match host.timeout(SETTLING, audit).await {
                Ok(Ok(())) => {}
                Ok(Err(fault)) => return outside.fail("recall", fault, Some(node)),
                Err(_) => {
                    let message = "a node does not respond to the audit long after the last fault";
                    return outside.fail("liveness", message.into(), Some(node));
                }
            }
        }
    });
    auditor.await;
    count
}

/// The transfers and balances that the ledger must have.
#[derive(Default)]
struct Books {
    /// Each requested transfer, with its timestamp if it was created.
    transfers: BTreeMap<u128, Option<u64>>,
    /// Excludes reservations that expire on their own.
    balances: BTreeMap<u128, Balance>,
    /// The unresolved reservations that expire, with their deadlines by the leader's clock.
    passing: Vec<(u64, Transfer)>,
}

/// Posted debits, posted credits, reserved debits and reserved credits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Balance([i128; 4]);

impl Books {
    fn add(&mut self, other: Books) {
        self.transfers.extend(other.transfers);
        self.passing.extend(other.passing);
        for (account, Balance(sums)) in other.balances {
            let own = &mut self.balances.entry(account).or_default().0;
            own.iter_mut().zip(sums).for_each(|(own, sum)| *own += sum);
        }
    }

    /// Returns the minimum and maximum balance of an account. A reservation may remain until it has expired by every
    /// clock: a clock that was an hour ahead may have released it, while others may take another hour.
    fn bounds(&self, account: u128, slowest_clock: u64) -> (Balance, Balance) {
        let least = self.balances.get(&account).copied().unwrap_or_default();
        let mut most = least;
        for (_, reserved) in self.passing.iter().filter(|(end, _)| *end > slowest_clock) {
            let sides = [reserved.debit_account_id, reserved.credit_account_id];
            for (sum, side) in most.0[2..].iter_mut().zip(sides) {
                *sum += if side == account {
                    reserved.amount as i128
                } else {
                    0
                };
            }
        }
        (least, most)
    }

    /// Whether an account has more reserved than is currently allowed.
    fn waits_for(&self, account: &Account, slowest_clock: u64) -> bool {
        let (_, Balance(most)) = self.bounds(account.id, slowest_clock);
        account.debits_pending as i128 > most[2] || account.credits_pending as i128 > most[3]
    }

    fn book(&mut self, transfer: &Transfer, posted: i128, reserved: i128) {
        let mut add = |account, [a, b, c, d]: [i128; 4]| {
            let own = &mut self.balances.entry(account).or_default().0;
            own.iter_mut()
                .zip([a, b, c, d])
                .for_each(|(own, sum)| *own += sum);
        };
        add(transfer.debit_account_id, [posted, 0, reserved, 0]);
        add(transfer.credit_account_id, [0, posted, 0, reserved]);
    }
}

struct Banker<'a> {
    world: &'a World,
    draws: Draws,
    timeouts: Draws,
    number: u32,
    next: u64,
    books: Books,
    /// Reservations that were neither posted nor voided.
    reserved: Vec<Transfer>,
    /// The amounts of reservations that are being posted.
    ending: BTreeMap<u128, i128>,
    /// Reservations that expire unless they are resolved first, with their deadlines.
    passing: BTreeMap<u128, (u64, Transfer)>,
}

impl Banker<'_> {
    /// Makes transfers until the last fault has ended.
    async fn work(world: &World, host: &Host, number: u32) -> Result<Books, Evicted> {
        let mut banker = Banker {
            world,
            draws: Draws::new(
                world.plan().seed,
                Domain::Workload,
                BANKER + u64::from(number),
            ),
            timeouts: Draws::new(
                world.plan().seed,
                Domain::Workload,
                TIMEOUTS + u64::from(number),
            ),
            number,
            next: 1,
            books: Books::default(),
            reserved: Vec::new(),
            ending: BTreeMap::new(),
            passing: BTreeMap::new(),
        };
        let mut nodes: Vec<_> = (0..world.plan().nodes)
            .map(|node| (name(node), PORT))
            .collect();
        nodes.rotate_left(number as usize % world.plan().nodes as usize);
        let id = u128::from(number) + 1;
        let mut client = Client::register(host, nodes, 0, TIMEOUT, id).await?;
        let accounts: Vec<Account> = (BANK..=ACCOUNTS).map(account).collect();
        for result in client.create_accounts(&accounts).await? {
            let is_there = matches!(
                result.status,
                AccountStatus::Created | AccountStatus::Exists
            );
            if !is_there {
                world.fail(
                    "register",
                    format!("account creation returned {:?}", result.status),
                    None,
                );
            }
        }
        let mean = banker.draws.magnitude(5, 1_000);
        while world.now() < world.horizon() {
            host.sleep(Duration::from_millis(banker.draws.range(1, 2 * mean)))
                .await;
            let batch: Vec<Transfer> = (0..banker.draws.range(1, BATCH))
                .map(|_| banker.draw())
                .collect();
            let asked = client.repetitions();
            let results = client.create_transfers(&batch).await?;
            if client.repetitions() > asked {
                world.mark("asked-again");
            }
            for (transfer, result) in batch.iter().zip(results) {
                banker.note(transfer, result.status, result.timestamp);
            }
        }
        for (end, reserved) in std::mem::take(&mut banker.passing).into_values() {
            world.mark("reservation-ran-out");
            banker.books.book(&reserved, 0, -(reserved.amount as i128));
            banker.books.passing.push((end, reserved));
        }
        Ok(banker.books)
    }

    fn draw(&mut self) -> Transfer {
        let id = u128::from(self.number + 1) << 64 | u128::from(self.next);
        self.next += 1;
        if !self.reserved.is_empty() && self.draws.chance(0.3) {
            let at = self.draws.range(0, self.reserved.len() as u64) as usize;
            let reserved = self.reserved.swap_remove(at);
            self.ending.insert(reserved.id, reserved.amount as i128);
            let (flags, amount) = match self.draws.chance(0.5) {
                true => (Transfer::POST_PENDING_TRANSFER, reserved.amount / 2),
                false => (Transfer::VOID_PENDING_TRANSFER, reserved.amount),
            };
            return Transfer {
                id,
                pending_id: reserved.id,
                flags,
                amount,
                timeout: 0,
                ..reserved
            };
        }
        let mut account = || u128::from(self.draws.range(0, ACCOUNTS as u64)) + BANK;
        let (debit, credit) = (account(), account());
        let amount = self.draws.magnitude(1, 1_000).into();
        let flags = match self.draws.chance(0.3) {
            true => Transfer::PENDING,
            false => 0,
        };
        let runs_out = flags == Transfer::PENDING && self.timeouts.chance(RUNS_OUT.0);
        Transfer {
            id,
            debit_account_id: debit,
            credit_account_id: if credit == debit {
                debit % ACCOUNTS + 1
            } else {
                credit
            },
            amount,
            ledger: 1,
            code: 1,
            flags,
            timeout: match runs_out {
                true => self.timeouts.range(1, RUNS_OUT.1) as u32,
                false => 0,
            },
            ..Transfer::default()
        }
    }

    fn note(&mut self, transfer: &Transfer, status: TransferStatus, time: u64) {
        let ends = transfer.has(Transfer::POST_PENDING_TRANSFER | Transfer::VOID_PENDING_TRANSFER);
        let is_created = status == TransferStatus::Created;
        let ran_out = status == TransferStatus::PendingTransferExpired
            && self.passing.contains_key(&transfer.pending_id);
        if !is_created && !ran_out && (ends || status != TransferStatus::ExceedsCredits) {
            let message = format!("a valid transfer returned {status:?}: {transfer:?}");
            return self.world.fail("register", message, None);
        }
        self.books
            .transfers
            .insert(transfer.id, is_created.then_some(time));
        if !is_created {
            return self.world.mark("transfer-refused");
        }
        self.world.mark("transfer-created");
        let amount = transfer.amount as i128;
        if transfer.has(Transfer::PENDING) {
            self.books.book(transfer, 0, amount);
            self.reserved.push(*transfer);
            if transfer.timeout > 0 {
                let end = time + u64::from(transfer.timeout) * SECOND;
                self.passing.insert(transfer.id, (end, *transfer));
            }
        } else if transfer.has(Transfer::VOID_PENDING_TRANSFER) {
            self.world.mark("reservation-voided");
            self.passing.remove(&transfer.pending_id);
            self.books.book(transfer, 0, -amount);
        } else if transfer.has(Transfer::POST_PENDING_TRANSFER) {
            self.world.mark("reservation-posted");
            // Half of the amount was posted, and the whole reservation is released.
            let reserved = self.ending.remove(&transfer.pending_id).unwrap_or(0);
            self.passing.remove(&transfer.pending_id);
            self.books.book(transfer, amount, -reserved);
        } else {
            self.books.book(transfer, amount, 0);
        }
    }
}

fn account(id: u128) -> Account {
    Account {
        id,
        ledger: 1,
        code: 1,
        flags: match id {
            BANK => 0,
            _ => Account::DEBITS_MUST_NOT_EXCEED_CREDITS,
        },
        ..Account::default()
    }
}

/// Compares one node's accounts and transfers with the expected state.
async fn audit(world: &World, host: &Host, node: u32, books: &Books) -> Result<(), String> {
    let nodes = vec![(name(node), PORT)];
    let told = |told: Evicted| format!("the audit client was evicted: {told:?}");
    let id = u128::from(BANKERS + 1 + node);
    let mut client = Client::register(host, nodes, 0, TIMEOUT, id)
        .await
        .map_err(told)?;
    let all: Vec<u128> = (BANK..=ACCOUNTS).collect();
    let mut accounts = client.lookup_accounts(&all).await.map_err(told)?;
    let clocks = (0..world.plan().nodes)
        .map(|node| world.clock(node, |clock, now| clock.wall(now).as_nanos()));
    let slowest_clock = clocks.min().expect("there are nodes");
    let until = host.now().saturating_add(RELEASE);
    while host.now() < until
        && accounts
            .iter()
            .any(|account| books.waits_for(account, slowest_clock))
    {
        host.sleep(TIMEOUT).await;
        accounts = client.lookup_accounts(&all).await.map_err(told)?;
    }
    for account in accounts {
        let sums = [
            account.debits_posted,
            account.credits_posted,
            account.debits_pending,
            account.credits_pending,
        ];
        let found = Balance(sums.map(|sum| sum as i128));
        let (least, most) = books.bounds(account.id, slowest_clock);
        let is_right = |place: usize| (least.0[place]..=most.0[place]).contains(&found.0[place]);
        if !(0..4).all(is_right) {
            return Err(format!(
                "account {} has {found:?}, expected between {least:?} and {most:?}",
                account.id
            ));
        }
        let [debits, credits, reserved, _] = found.0;
        if account.id != BANK && debits + reserved > credits {
            return Err(format!("account {} is overdrawn: {found:?}", account.id));
        }
    }
    let ids: Vec<u128> = books.transfers.keys().copied().collect();
    let mut found = BTreeMap::new();
    // Keep responses small enough to arrive in time on a slow network.
    for some in ids.chunks(1_000) {
        let transfers = client.lookup_transfers(some).await.map_err(told)?;
        found.extend(
            transfers
                .into_iter()
                .map(|transfer| (transfer.id, transfer.timestamp)),
        );
    }
    let wrong = books
        .transfers
        .iter()
        .find(|(id, time)| found.get(id) != time.as_ref());
    match wrong {
        Some((id, time)) => Err(format!(
            "transfer {id:x} was acknowledged as {time:?}, but is stored as {:?}",
            found.get(id)
        )),
        None => Ok(()),
    }
}
