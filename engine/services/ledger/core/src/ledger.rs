use crate::{
    Account, AccountStatus, CreateResult, History, Transfer, TransferStatus, accounts::Accounts,
    chain::Chain, limits::Limits, reservations::Reservations,
};

/// The largest valid timestamp.
pub const MAX_TIMESTAMP: u64 = (1 << 63) - 1;

/// The most accounts, transfers or balances in one answer.
pub const MAX_RESULTS: usize = 8_189;

/// The most change events in one answer.
pub const MAX_CHANGE_EVENTS: usize = 2_730;

/// A ledger: accounts, and the rules by which transfers change them.
///
/// Its methods are of three kinds:
/// - [`create_accounts`](Ledger::create_accounts), [`create_transfers`](Ledger::create_transfers) and
///   [`expire`](Ledger::expire) change it. All replicas call them in the same order and with the same times;
///   [`request_time`](Ledger::request_time) makes such a time from what a clock shows. So does [`limit`](Ledger::limit).
/// - Lookups and queries change nothing. One that is invalid has no results.
/// - [`digest`](Ledger::digest), `write` and `read` compare it with others, store it and bring it back.
///
/// Call [`expire`](Ledger::expire) when the clock reaches [`next_expiry`](Ledger::next_expiry). Until then the amounts of
/// reservations that have run out stay in the accounts' pending sums.
#[derive(Clone, Debug)]
pub struct Ledger<H> {
    pub(crate) accounts: Accounts,
    pub(crate) reservations: Reservations,
    pub(crate) limits: Limits,
    pub(crate) history: H,
    /// The time of the last request: no later event may have it or an earlier one.
    pub(crate) last_timestamp: u64,
    /// The time of the newest transfer, which an imported one must not have or precede.
    pub(crate) newest_transfer: u64,
    pub(crate) chain: Chain,
}

impl<H: History> Ledger<H> {
    /// An empty ledger with an empty history.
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

    /// Exchanges the history for another with the same content.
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

    /// Its history.
    pub fn history(&self) -> &H {
        &self.history
    }

    /// The open reservations from an id on, in order of their ids.
    pub fn open_reservations(&self, from: u128) -> impl Iterator<Item = &Transfer> {
        self.reservations.from(from)
    }

    /// The time of a request with some events that is run when the clock shows `clock`. The clock may stand or go back.
    pub fn request_time(&self, clock: u64, events: usize) -> u64 {
        clock.max(self.last_timestamp + 1) + events as u64
    }

    /// Creates accounts, each or with its chain.
    ///
    /// # Panics
    /// When `time` is not later than that of the request before by the number of accounts.
    pub fn create_accounts(
        &mut self,
        time: u64,
        accounts: &[Account],
    ) -> Vec<CreateResult<AccountStatus>> {
        self.run(time, accounts)
    }

    /// Creates transfers, each or with its chain.
    ///
    /// # Panics
    /// When `time` is not later than that of the request before by the number of transfers.
    pub fn create_transfers(
        &mut self,
        time: u64,
        transfers: &[Transfer],
    ) -> Vec<CreateResult<TransferStatus>> {
        self.run(time, transfers)
    }
}
