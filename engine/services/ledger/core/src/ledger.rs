use crate::{
    Account, AccountStatus, CreateResult, History, Transfer, TransferStatus, accounts::Accounts,
    chain::Chain, limits::Limits, reservations::Reservations,
};
use holdfast_planted::planted;

/// The largest valid timestamp.
pub const MAX_TIMESTAMP: u64 = (1 << 63) - 1;

/// Maximum number of accounts, transfers or balances per response.
pub const MAX_RESULTS: usize = 8_189;

/// Maximum number of change events per response.
pub const MAX_CHANGE_EVENTS: usize = 2_730;

/// A ledger: accounts, and the rules by which transfers change them.
///
/// Its methods are of three kinds:
/// - [`create_accounts`](Ledger::create_accounts), [`create_transfers`](Ledger::create_transfers),
///   [`expire`](Ledger::expire) and [`limit`](Ledger::limit) mutate it. All replicas must call them in the same order
///   and with the same timestamps; [`request_time`](Ledger::request_time) derives a timestamp from a clock reading.
/// - Lookups and queries are read-only. An invalid query returns no results.
/// - [`digest`](Ledger::digest), `write` and `read` compare, save and restore its state.
///
/// Call [`expire`](Ledger::expire) when the clock reaches [`next_expiry`](Ledger::next_expiry). Until then, expired
/// reservations still count towards the accounts' pending balances.
#[derive(Clone, Debug)]
pub struct Ledger<H> {
    pub(crate) accounts: Accounts,
    pub(crate) reservations: Reservations,
    pub(crate) limits: Limits,
    pub(crate) history: H,
    /// The timestamp of the last request. Later events must have greater timestamps.
    pub(crate) last_timestamp: u64,
    /// The timestamp of the newest transfer. An imported transfer must have a greater one.
    pub(crate) newest_transfer: u64,
    pub(crate) chain: Chain,
}

impl<H: History> Ledger<H> {
    /// Creates an empty ledger. `history` must be empty.
    pub fn new(history: H) -> Self {
        Ledger {
            accounts: Accounts::default(),
            reservations: Reservations::default(),
            limits: Limits::default(),
            history,
            last_timestamp: 0,
            newest_transfer: 0,
            chain: Chain::default(),
        }
    }

    /// Replaces the history with another that has the same content.
    #[inline]
    pub fn map_history<G>(self, change: impl FnOnce(H) -> G) -> Ledger<G> {
        Ledger {
            accounts: self.accounts,
            reservations: self.reservations,
            limits: self.limits,
            history: change(self.history),
            last_timestamp: self.last_timestamp,
            newest_transfer: self.newest_transfer,
            chain: self.chain,
        }
    }

    /// Returns the history.
    pub fn history(&self) -> &H {
        &self.history
    }

    /// Returns the number of accounts.
    pub fn account_count(&self) -> usize {
        self.accounts.all().len()
    }

    /// Returns the number of open reservations.
    pub fn reservation_count(&self) -> usize {
        self.reservations.len()
    }

    /// Returns the open reservations in id order, starting at `from`.
    pub fn open_reservations(&self, from: u128) -> impl Iterator<Item = &Transfer> {
        self.reservations.from(from)
    }

    /// Returns the timestamp for a request with `events` events at clock reading `clock`. The clock need not be
    /// monotonic.
    pub fn request_time(&self, clock: u64, events: usize) -> u64 {
        if planted!("clock-step-followed") {
            return clock + events as u64;
        }
        clock.max(self.last_timestamp + 1) + events as u64
    }

    /// Creates accounts. Each succeeds or fails independently, or with its linked chain.
    ///
    /// # Panics
    /// Panics if `time` does not exceed the previous request's timestamp by at least the number of accounts.
    pub fn create_accounts(
        &mut self,
        time: u64,
        accounts: &[Account],
    ) -> Vec<CreateResult<AccountStatus>> {
        self.run(time, accounts)
    }

    /// Creates transfers. Each succeeds or fails independently, or with its linked chain.
    ///
    /// # Panics
    /// Panics if `time` does not exceed the previous request's timestamp by at least the number of transfers.
    pub fn create_transfers(
        &mut self,
        time: u64,
        transfers: &[Transfer],
    ) -> Vec<CreateResult<TransferStatus>> {
        self.run(time, transfers)
    }
}
