//! A bookkeeper who uses every HTTP operation, and checks each response against a model.
//!
//! An attempt that has timed out may still be executed at any later time. Most requests are then harmless, because they
//! are idempotent or are rejected permanently. After the others, the client avoids the changes that would let the late
//! attempt take effect.

mod accounts;
mod books;
mod export;
mod feed;
mod http;
mod reads;
mod reports;
mod time;
mod transactions;
mod transfers;

use self::http::Http;
use super::client::{Checked, clocks, settings};
use books::Books;
use holdfast_host::Host;
use holdfast_sim::{draw::SeededRng, full::World};
use std::collections::BTreeSet;
use time::DAY;

/// The client's first ledger: the Bahraini dinar, which has three decimal places.
const CURRENCY: u32 = 48;
/// Its second ledger, which is not a currency.
const POINTS: u32 = 7_000;
/// The number of its random stream of settings.
const SETTINGS: u8 = 100;

#[derive(Clone, Copy)]
enum Action {
    Open,
    Limit,
    Transfer,
    Batch,
    Book,
    Reverse,
    Close,
    Read,
    Report,
}

/// The actions with their weights, and the share of seeds that enable them.
const ACTIONS: [(Action, usize, f64); 9] = [
    (Action::Open, 2, 0.6),
    (Action::Limit, 2, 0.7),
    (Action::Transfer, 4, 0.7),
    (Action::Batch, 2, 0.6),
    (Action::Book, 6, 0.9),
    (Action::Reverse, 3, 0.7),
    (Action::Close, 2, 0.6),
    (Action::Read, 6, 0.9),
    (Action::Report, 4, 0.8),
];

pub(super) struct RestClient {
    world: World,
    http: Http,
    books: Books,
    /// Whether no other client uses the ledger.
    is_sole_client: bool,
    /// The number of the current step.
    step: u32,
    /// The time up to which the model has the change feed.
    feed_position: u64,
    opened: Vec<accounts::Opening>,
    sent_transfers: Vec<transfers::TransferBatch>,
    sent_bookings: Vec<transactions::Booking>,
    /// The accounts whose limits and types must not change, because a late attempt may set them again.
    pinned: BTreeSet<u128>,
    /// Whether a late attempt may close a period again, which would book any new income of that period.
    may_close_again: bool,
    /// Whether a late attempt of a rejected request would succeed if balances or limits changed.
    is_read_only: bool,
}

impl RestClient {
    /// Sends requests until the last fault has ended.
    pub(super) async fn work(
        world: &World,
        host: &Host,
        is_sole_client: bool,
    ) -> Checked<RestClient> {
        let mut rng = settings(world.plan().seed, SETTINGS);
        let mut client = RestClient {
            world: world.clone(),
            http: Http::new(world, host),
            books: Books::default(),
            is_sole_client,
            step: 0,
            feed_position: 0,
            opened: Vec::new(),
            sent_transfers: Vec::new(),
            sent_bookings: Vec::new(),
            pinned: BTreeSet::new(),
            may_close_again: false,
            is_read_only: false,
        };
        let mut actions = vec![Action::Book];
        for (action, weight, share) in ACTIONS {
            if rng.chance(share) {
                actions.extend(vec![action; weight]);
            }
        }
        client.open_main_accounts(&mut rng).await?;

        let mut steps = world.steps(1..rng.magnitude(150, 800));
        while let Some(mut rng) = steps.next().await {
            client.step = steps.number();
            client.switch_node(&mut rng);
            client.act(*rng.pick(&actions), &mut rng).await?;
        }
        Ok(client)
    }

    async fn act(&mut self, action: Action, rng: &mut SeededRng) -> Checked {
        match action {
            Action::Read => self.read(rng).await,
            Action::Report => self.report(rng).await,
            _ if self.is_read_only => self.read(rng).await,
            Action::Open => self.open_account(rng).await,
            Action::Limit => self.limit(rng).await,
            Action::Transfer => self.transfer(rng).await,
            Action::Batch => self.transfer_batch(rng).await,
            Action::Book => self.book(rng).await,
            Action::Reverse => self.reverse(rng).await,
            Action::Close => self.close(rng).await,
        }
    }

    /// Checks that every node has what the model has. Returns the number of requests of the whole run.
    pub(super) async fn audit(&mut self, host: &Host) -> Checked<u64> {
        let requests = self.http.requests;
        self.http = Http::new(&self.world, host);
        self.http.fails_over = false;
        for node in 0..self.world.plan().nodes {
            self.http.node = node as usize;
            let checked = self.check_node().await;
            checked.map_err(|violation| violation.at(node))?;
        }
        self.check_all().await?;
        Ok(requests + self.http.requests)
    }

    fn switch_node(&mut self, rng: &mut SeededRng) {
        self.http.node = self.world.pick_node(rng) as usize;
    }

    /// Returns the date, and the number of days from it beyond which all nodes agree on what is past.
    fn today(&self) -> (u64, u64) {
        let clocks = clocks(&self.world);
        let is_midday = clocks
            .iter()
            .all(|clock| (DAY / 4..3 * DAY / 4).contains(&(clock % DAY)));
        ((clocks[0] + DAY / 4) / DAY, if is_midday { 0 } else { 2 })
    }

    /// Picks a date near today.
    fn day(&self, rng: &mut SeededRng) -> u64 {
        self.today().0 + 3 - rng.range(0, 11)
    }
}
