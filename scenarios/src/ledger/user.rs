//! A user who books transactions over HTTP, and reverses some of them. Each request is retried until it gets a response, also after a timeout.

use crate::cluster::{endpoints, name};
use holdfast_host::Host;
use holdfast_ledger_service::api::{
    AccountName, Book, BookRequest, GetTransaction, Journal, JournalRequest, Limit, LimitRequest,
    Number, Open, OpenRequest, Reverse, ReverseRequest, Signed, TransactionReply,
    TransactionRequest,
};
use holdfast_node::{
    client::{Client, ClientConfig, ClientError, Retry},
    http::{Consistency, ProblemKind, Typed},
};
use holdfast_sim::{
    draw::{Domain, Draws},
    full::World,
};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::watch;

/// The [`Domain::Workload`] entity of the user's RNG stream.
const USER: u64 = 1 << 39;
/// The entity of the reader's RNG stream.
const READER: u64 = USER + 1;
/// The account with unlimited overdraft.
const CASH: &str = "liabilities:cash";
/// Accounts with a floor of 0, so that some transactions are rejected.
const GUESTS: [&str; 3] = ["liabilities:ann", "liabilities:bob", "equity:tips"];
/// The timeout for a node's response.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The debits and credits of a transaction, by account.
type Postings = BTreeMap<String, (u128, u128)>;

/// The transactions that the ledger must contain.
pub(super) struct User {
    booked: BTreeMap<String, Postings>,
}

impl User {
    /// Books transactions until the last fault has ended. Publishes the latest one to `booked`.
    pub async fn work(
        world: &World,
        host: &Host,
        booked: watch::Sender<Option<TransactionReply>>,
    ) -> User {
        let mut draws = Draws::new(world.plan().seed, Domain::Workload, USER);
        let client = client(host, endpoints(world.plan().nodes));
        let account = |name: &str| AccountName::parse(name).expect("a name");
        for name in [CASH].iter().chain(&GUESTS) {
            let open = OpenRequest {
                id: account(name),
                name: None,
                class: None,
                ledger: 1,
                code: 1,
                rule: Default::default(),
                user_data_128: Number(0),
                user_data_64: 0,
                user_data_32: 0,
            };
            ask::<Open>(world, host, &client, &open).await;
            if *name != CASH {
                let limit = LimitRequest {
                    id: account(name),
                    floor: Some(Signed(0)),
                    ceiling: None,
                };
                ask::<Limit>(world, host, &client, &limit).await;
            }
        }
        let mut user = User {
            booked: BTreeMap::new(),
        };
        let mean = draws.magnitude(20, 2_000);
        for number in 0.. {
            if world.now() >= world.horizon() {
                break;
            }
            host.sleep(Duration::from_millis(draws.range(1, 2 * mean)))
                .await;
            let sale = sale(&mut draws, number);
            let Some(told) = ask::<Book>(world, host, &client, &sale).await else {
                world.mark("clerk-refused");
                continue;
            };
            world.mark("transaction-booked");
            booked.send_replace(Some(told.clone()));
            user.note(told);
            if draws.chance(0.3) {
                let reverse = ReverseRequest { id: sale.id };
                let reversed = ask::<Reverse>(world, host, &client, &reverse).await;
                if let Some(told) = reversed {
                    world.mark("transaction-reversed");
                    // Sometimes repeat the reversal.
                    let again = match draws.chance(0.3) {
                        true => ask::<Reverse>(world, host, &client, &reverse).await,
                        false => None,
                    };
                    if again.is_some_and(|again| again != told) {
                        let message = format!("{} was reversed twice", reverse.id);
                        world.fail("register", message, None);
                    }
                    user.note(told);
                }
            }
        }
        user
    }

    fn note(&mut self, told: TransactionReply) {
        let id = told.id.clone();
        self.booked.insert(id, postings(&told));
    }

    /// Compares one node's journal with the expected transactions.
    pub async fn audit(&self, host: &Host, node: u32) -> Result<(), String> {
        let client = client(
            host,
            vec![format!("{}:{}", name(node), crate::cluster::CLIENT_PORT)],
        );
        let (mut cursor, mut found) = (None, BTreeMap::new());
        loop {
            let request = JournalRequest {
                cursor: cursor.take(),
                ..JournalRequest::default()
            };
            let page = match client.ask::<Journal>(&request).await {
                Ok(page) => page,
                Err(ClientError::Refused(problem)) if problem.kind == ProblemKind::Internal => {
                    return Err(format!("the journal cannot be read: {problem}"));
                }
                // The node may still be starting.
                Err(_) => {
                    host.sleep(TIMEOUT).await;
                    cursor = request.cursor;
                    continue;
                }
            };
            for told in page.transactions {
                let own = postings(&told);
                // The other transactions belong to the TigerBeetle clients.
                let is_own = own.keys().any(|account| account == CASH);
                if is_own && found.insert(told.id.clone(), own).is_some() {
                    return Err(format!("transaction {} is in the journal twice", told.id));
                }
            }
            match page.next {
                Some(next) => cursor = Some(next),
                None => break,
            }
        }
        let is_wrong = |id: &&String| self.booked.get(*id) != found.get(*id);
        match self.booked.keys().chain(found.keys()).find(is_wrong) {
            Some(id) => {
                let (told, found) = (self.booked.get(id), found.get(id));
                Err(format!(
                    "transaction {id} was acknowledged as {told:?}, but is stored as {found:?}"
                ))
            }
            None => Ok(()),
        }
    }
}

/// Reads the latest transaction from random nodes until the user is done. Any node that responds must return all of it,
/// even right after a restart.
pub(super) async fn read_along(
    world: &World,
    host: &Host,
    booked: watch::Receiver<Option<TransactionReply>>,
) {
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, READER);
    let nodes = endpoints(world.plan().nodes).into_iter();
    let clients: Vec<Client> = nodes.map(|node| client(host, vec![node])).collect();
    while booked.has_changed().is_ok() {
        host.sleep(Duration::from_millis(draws.range(1, 200))).await;
        let Some(told) = booked.borrow().clone() else {
            continue;
        };
        let request = TransactionRequest {
            id: told.id.clone(),
            consistency: Consistency::Linearizable,
        };
        let node = draws.range(0, clients.len() as u64);
        match clients[node as usize].ask::<GetTransaction>(&request).await {
            Ok(read) => {
                world.mark("transaction-read-elsewhere");
                // It may have been reversed since.
                let read = TransactionReply {
                    reversed_by: None,
                    ..read
                };
                if read != told {
                    let message = format!("{told:?} was booked, but a read returned {read:?}");
                    return world.fail("recall", message, Some(node as u32));
                }
            }
            Err(ClientError::Refused(problem)) if problem.kind == ProblemKind::NotFound => {
                let message = format!("transaction {} was booked but is not found", told.id);
                return world.fail("recall", message, Some(node as u32));
            }
            // The node is down, or cannot confirm that it is up to date.
            Err(_) => {}
        }
    }
}

fn client(host: &Host, endpoints: Vec<String>) -> Client {
    let config = ClientConfig {
        attempt_timeout: TIMEOUT,
        retry: Retry::Never,
        ..ClientConfig::single_attempt(endpoints)
    };
    Client::new(host, config)
}

fn postings(told: &TransactionReply) -> Postings {
    let postings = told.postings.iter();
    let postings = postings.map(|one| (one.account.clone(), (one.debit.0, one.credit.0)));
    postings.collect()
}

/// Generates a balanced payment: some accounts are debited, and others credited by the same total.
fn sale(draws: &mut Draws, number: u64) -> BookRequest {
    let amounts = || -> [BTreeMap<String, Number>; 2] { Default::default() };
    let [mut debit, mut credit] = amounts();
    let mut sum = 0;
    let gives = draws.chance(0.6);
    for guest in GUESTS {
        if sum == 0 || draws.chance(0.5) {
            let amount = u128::from(draws.magnitude(1, 500));
            let side = if gives { &mut debit } else { &mut credit };
            side.insert(guest.to_owned(), Number(amount));
            sum += amount;
        }
    }
    let other = if gives { &mut credit } else { &mut debit };
    other.insert(CASH.to_owned(), Number(sum));
    BookRequest {
        id: format!("sale {number}"),
        debit,
        credit,
        description: format!("Sale {number}"),
        date: None,
        notes: BTreeMap::new(),
        code: 1,
    }
}

/// Retries until there is a definite response. Returns `None` on a permanent rejection.
async fn ask<T: Typed>(
    world: &World,
    host: &Host,
    client: &Client,
    request: &T::Request,
) -> Option<T::Reply> {
    loop {
        match client.ask::<T>(request).await {
            Ok(reply) => return Some(reply),
            Err(ClientError::Refused(problem)) if problem.kind == ProblemKind::WrongStatus => {
                return None;
            }
            Err(ClientError::Refused(problem)) if problem.kind == ProblemKind::BadRequest => {
                world.fail(
                    "refusal",
                    format!("an HTTP client's request was rejected: {problem}"),
                    None,
                );
                return None;
            }
            Err(_) => host.sleep(TIMEOUT / 4).await,
        }
    }
}
