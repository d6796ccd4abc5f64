//! A simulated bank with a euro account and a dollar account. It checks each incoming file against the users' orders.

use super::{BANK, messages};
use bytes::Bytes;
use holdfast_iso20022::{self as iso, Body};
use holdfast_money::{Currency, Date};
use holdfast_sim::{
    clock::WORLD_BEGINS,
    draw::{Domain, Draws},
    full::World,
};
use serde_json::Value;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

pub(super) const IBAN: &str = "DE89370400440532013000";
pub(super) const NUMBER: &str = "4400112233";
/// The closed recipient accounts.
pub(super) const CLOSED: [&str; 2] = ["NL91ABNA0417164300", "1000"];
/// The text of a statement line for a partially returned transfer.
pub(super) const PARTIAL_RETURN: &str = "PARTIAL RETURN";
const DAY: i64 = 86_400;
/// The number of ticks per half day.
const HALF_DAY: u64 = 5;
/// The start dates of runs, each shortly before a holiday or a daylight saving time change.
const BEGINNINGS: [&str; 5] = [
    "2026-01-14",
    "2026-03-04",
    "2026-03-30",
    "2026-11-23",
    "2026-12-21",
];
/// The weekday holidays of TARGET and of the Federal Reserve.
const HOLIDAYS: [&str; 2] = [
    "2026-04-03 2026-04-06 2026-05-01 2026-12-25 2027-01-01 2027-03-26 2027-03-29",
    "2026-01-19 2026-02-16 2026-05-25 2026-06-19 2026-11-26 2026-12-25 2027-01-01 2027-01-18 2027-02-15",
];

/// The users' actions on a payout, recorded before each request is sent.
#[derive(Clone, Debug, Default)]
pub(super) struct Ordered {
    pub amount: i64,
    pub user: u32,
    pub is_acknowledged: bool,
    /// Whether its source account does not exist, so that funds can never be reserved.
    pub is_unfunded: bool,
    /// Whether it requires a second user's approval and none has attempted it.
    pub lacks_approval: bool,
    /// Whether a user has attempted to cancel or recall it.
    pub is_unwanted: bool,
    pub has_rail: bool,
    pub on: Option<Date>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// Scheduled for execution on this day.
    Waiting(Date),
    /// Silently lost by the bank.
    Lost,
    Rejected(&'static str),
    /// Paid, optionally with the date and reason code of a scheduled return.
    Paid(Option<(Date, &'static str)>),
    Returned,
}

/// The bank's record of a payout attempt.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    pub payout: String,
    /// The end-to-end id, or the trace number.
    pub reference: String,
    pub file: String,
    pub amount: i64,
    pub to: String,
    pub is_instant: bool,
    /// The file header, batch header and entry, for ACH transfers.
    pub ach: Option<[String; 3]>,
    pub state: State,
    /// The partially returned amount of a transfer that stays paid.
    pub returned_part: i64,
}

pub(super) struct Account {
    /// Its id in a statement.
    pub xml: String,
    pub currency: Currency,
    pub balance: i64,
    /// The closing balance of the last statement, and the entries since.
    pub stated: i64,
    pub entries: String,
}

pub(super) struct Bank {
    pub world: World,
    draws: Draws,
    turns: u64,
    /// The offset of all wall clocks from simulated time, in seconds.
    ahead: i64,
    /// The files on the bank's server, by path.
    pub files: BTreeMap<String, Bytes>,
    received: BTreeSet<String>,
    /// In-flight responses, by arrival time and sequence number.
    post: BTreeMap<(Duration, usize), String>,
    posted: usize,
    last_delivered: usize,
    pub accounts: [Account; 2],
    pub transfers: Vec<Transfer>,
    pub ordered: BTreeMap<String, Ordered>,
    /// The events that the webhook has received.
    pub hooks: Vec<Value>,
}

fn is_open(account: usize, day: Date) -> bool {
    // 1970-01-01 was a Thursday.
    ![2, 3].contains(&(day.number() % 7)) && !HOLIDAYS[account].contains(&day.to_string())
}

impl Transfer {
    /// Returns the end-to-end id as the bank writes it: for some amounts, in lower case.
    pub fn echoed_reference(&self) -> String {
        if self.amount % 2 == 1 {
            self.reference.to_lowercase()
        } else {
            self.reference.clone()
        }
    }

    fn account(&self) -> usize {
        self.ach.is_some().into()
    }
}

impl Bank {
    pub fn new(world: &World) -> Bank {
        let account = |xml, currency| Account {
            xml,
            currency,
            balance: 100_000_000,
            stated: 100_000_000,
            entries: String::new(),
        };
        let mut bank = Bank {
            world: world.clone(),
            draws: Draws::new(world.plan().seed, Domain::Workload, BANK),
            turns: 0,
            ahead: 0,
            files: BTreeMap::new(),
            received: BTreeSet::new(),
            post: BTreeMap::new(),
            posted: 0,
            last_delivered: 0,
            accounts: [
                account(format!("<IBAN>{IBAN}</IBAN>"), Currency::EUR),
                account(format!("<Othr><Id>{NUMBER}</Id></Othr>"), Currency::USD),
            ],
            transfers: Vec::new(),
            ordered: BTreeMap::new(),
            hooks: Vec::new(),
        };
        let first: Date = bank.draws.pick(&BEGINNINGS).parse().expect("a day");
        let hour = bank.draws.range(0, 12) as i64;
        bank.let_pass((first.number() - bank.today().number()) * DAY + hour * 3_600);
        bank
    }

    fn let_pass(&mut self, seconds: i64) {
        self.ahead += seconds;
        for node in 0..self.world.plan().nodes {
            self.world
                .clock(node, |clock, _| clock.step(seconds * 1_000_000_000));
        }
    }

    pub fn today(&self) -> Date {
        let nanos = WORLD_BEGINS.as_nanos() + self.ahead as u64 * 1_000_000_000;
        Date::at(nanos, "UTC").expect("a zone")
    }

    /// Decides randomly whether a request fails. No request fails after the last fault.
    pub fn fails(&mut self, chance: f64) -> bool {
        self.world.now() < self.world.horizon() && self.draws.chance(chance)
    }

    /// Returns whether the bank has no pending work or responses, and all its responses have been read.
    pub fn is_done(&self) -> bool {
        let is_open = |it: &Transfer| matches!(it.state, State::Waiting(_) | State::Paid(Some(_)));
        let is_unread = |path: &String| path.starts_with("/in/") && !path.starts_with("/in/read/");
        self.post.is_empty()
            && !self.transfers.iter().any(is_open)
            && self.accounts.iter().all(|it| it.entries.is_empty())
            && !self.files.keys().any(is_unread)
    }

    fn holds(&self, is_true: bool, property: &str, message: impl FnOnce() -> String) {
        if !is_true {
            self.world.fail(property, message(), None);
        }
    }

    /// Sends a response after a random delay, sometimes twice.
    fn say(&mut self, text: String) {
        for _ in 0..1 + u64::from(self.draws.chance(0.2)) {
            let delay = Duration::from_millis(self.draws.magnitude(10, 6_000));
            self.posted += 1;
            self.post
                .insert((self.world.now() + delay, self.posted), text.clone());
        }
    }

    pub fn turn(&mut self) {
        self.turns += 1;
        let day = self.today();
        self.execute(day);
        if self.turns.is_multiple_of(HALF_DAY) {
            self.let_pass(DAY / 2);
        }
        for account in 0..2 {
            if self.today() != day && !self.accounts[account].entries.is_empty() {
                self.say(messages::statement(&self.accounts[account], day));
                let account = &mut self.accounts[account];
                (account.stated, account.entries) = (account.balance, String::new());
            }
        }
        while let Some(due) = self
            .post
            .first_entry()
            .filter(|due| due.key().0 <= self.world.now())
        {
            let ((_, number), text) = due.remove_entry();
            if number < self.last_delivered {
                self.world.mark("answer-overtaken");
            }
            self.last_delivered = number;
            self.files
                .insert(format!("/in/{:08x}", self.draws.bits() >> 32), text.into());
        }
    }

    /// Handles a file that was renamed on the bank's server.
    pub fn arrive(&mut self, path: &str, bytes: Bytes) {
        let Some(name) = path.strip_prefix("/out/") else {
            self.holds(!path.starts_with("/in/refused/"), "answers-read", || {
                format!(
                    "this bank response was rejected: {}",
                    String::from_utf8_lossy(&bytes)
                )
            });
            if path.starts_with("/in/read/") {
                self.contradict(&String::from_utf8_lossy(&bytes));
            }
            self.files.insert(path.to_owned(), bytes);
            return;
        };
        let is_new = self.received.insert(name.to_owned());
        self.holds(is_new, "handed-once", || {
            format!("the bank received file {name} twice")
        });
        match iso::read(&bytes).map(|message| (message.id, message.body)) {
            Ok((id, Body::Payments(payments))) => self.take_payments(&id, payments),
            Ok((_, Body::Recalls(mut recalls))) => {
                self.recall(&recalls.remove(0).refs.end_to_end.expect("an id"))
            }
            _ => self.take_ach(name, std::str::from_utf8(&bytes).expect("ASCII")),
        }
    }

    /// Sometimes rejects a duplicate of a paid transfer, once the cluster has read a report of the payment. An earlier
    /// rejection would be indistinguishable from a real one.
    fn contradict(&mut self, report: &str) {
        let is_reported = |it: &&Transfer| {
            let id = format!(">{}<", it.echoed_reference());
            it.state == State::Paid(None) && report.contains(&id)
        };
        let is_payment = report.contains(">ACSC<") || report.contains("<Stmt>");
        if is_payment
            && let Some(it) = self.transfers.iter().find(is_reported)
            && self.draws.chance(0.3)
        {
            let rejection = messages::status(it, "RJCT", Some("TM01"));
            self.say(rejection);
            self.world.mark("paid-then-rejected");
        }
    }

    fn take_payments(&mut self, file: &str, payments: Vec<iso::Payment>) {
        self.say(messages::file_status(file, "ACCP", None));
        // The bank's gateway forwarded the file twice.
        if self.draws.chance(0.08) {
            self.say(messages::file_status(file, "RJCT", Some("DU01")));
        }
        for it in payments {
            let (reference, to) = (
                it.refs.end_to_end.expect("an id"),
                it.creditor.iban.expect("an IBAN"),
            );
            let (is_instant, state) = (
                it.instrument.is_some(),
                State::Waiting(it.date.expect("a day")),
            );
            self.take(Transfer {
                payout: it.text,
                file: file.to_owned(),
                amount: it.money.amount,
                ach: None,
                reference,
                to,
                is_instant,
                state,
                returned_part: 0,
            });
        }
    }

    fn take_ach(&mut self, file: &str, text: &str) {
        let (lines, mut batch): (Vec<&str>, _) = (text.lines().collect(), "");
        for pair in lines.windows(2) {
            batch = if pair[0].starts_with('5') {
                pair[0]
            } else {
                batch
            };
            let [entry, addenda] = [pair[0], pair[1]];
            if entry.starts_with('6') {
                let day = format!("20{}-{}-{}", &batch[69..71], &batch[71..73], &batch[73..75]);
                self.take(Transfer {
                    payout: addenda[3..83].trim().to_owned(),
                    reference: entry[79..].to_owned(),
                    file: file.to_owned(),
                    amount: entry[29..39].parse().expect("an amount"),
                    to: entry[12..29].trim().to_owned(),
                    is_instant: false,
                    ach: Some([lines[0], batch, entry].map(str::to_owned)),
                    state: State::Waiting(day.parse().expect("a day")),
                    returned_part: 0,
                });
            }
        }
    }

    /// Checks a transfer against its order, and randomly loses or delays it.
    fn take(&mut self, mut it: Transfer) {
        let (State::Waiting(day), name) = (it.state, it.payout.clone()) else {
            unreachable!("a new transfer is always waiting")
        };
        let ordered = self.ordered[&name].clone();
        self.holds(it.amount == ordered.amount, "as-ordered", || {
            format!("{name} arrived with the wrong amount")
        });
        self.holds(ordered.on.is_none_or(|on| on <= day), "as-ordered", || {
            format!("{name} is dated {day}, before its scheduled date")
        });
        self.holds(!ordered.is_unfunded, "reserved-first", || {
            format!("{name} was sent without funds in its source account")
        });
        self.holds(!ordered.lacks_approval, "approved-first", || {
            format!("{name} was sent without a second approver")
        });
        self.holds(
            it.is_instant || is_open(it.account(), day),
            "banking-day",
            || format!("{name} is dated {day}, which is not a banking day"),
        );
        let is_live = |other: &&Transfer| {
            other.payout == name && matches!(other.state, State::Waiting(_) | State::Paid(_))
        };
        let twin = self.transfers.iter().find(is_live);
        self.holds(twin.is_none(), "paid-once", || {
            format!(
                "{name} arrived as {}, but the bank already has it as {twin:?}",
                it.reference
            )
        });
        if it.ach.is_some() && it.to.starts_with('9') {
            self.world.mark("corrected-account-used");
        }
        match self.draws.range(0, 100) {
            _ if it.ach.is_some() => {}
            0..3 => it.state = State::Lost,
            3..12 => it.state = State::Waiting(day.plus(7)),
            _ => {}
        }
        self.transfers.push(it);
    }

    fn recall(&mut self, end_to_end: &str) {
        let (day, is_granted) = (self.today().plus(1), self.draws.chance(0.6));
        match self
            .transfers
            .iter_mut()
            .find(|it| it.reference == end_to_end && it.state == State::Paid(None) && is_granted)
        {
            // The recipient has spent the rest.
            Some(it) if it.amount > 100_000 => {
                it.returned_part = it.amount * 6 / 10;
                let part = Transfer {
                    amount: it.returned_part,
                    ..it.clone()
                };
                self.say(messages::returned(&part, "FOCR"));
                let details = messages::detail(&part, part.amount, Some("FOCR"));
                self.book(0, part.amount, &details, PARTIAL_RETURN);
                self.world.mark("partly-returned");
            }
            Some(it) => {
                it.state = State::Paid(Some((day, "FOCR")));
                self.world.mark("recall-granted");
            }
            None => self.say(messages::recall_refused(end_to_end)),
        }
    }

    /// Books an amount to an account, and sometimes sends an immediate notification.
    fn book(&mut self, account: usize, amount: i64, details: &str, text: &str) {
        self.posted += 1;
        let entry = messages::entry(
            self.posted,
            self.today(),
            (amount, self.accounts[account].currency),
            details,
            text,
        );
        self.accounts[account].balance += amount;
        self.accounts[account].entries += &entry;
        if self.draws.chance(0.15) {
            self.say(messages::notification(&self.accounts[account], &entry));
        }
    }

    /// Pays, rejects or returns the transfers that are due, unless the bank is closed.
    fn execute(&mut self, today: Date) {
        let mut paid = BTreeMap::<String, Vec<Transfer>>::new();
        for at in 0..self.transfers.len() {
            let it = self.transfers[at].clone();
            self.transfers[at].state = match it.state {
                _ if !it.is_instant && !is_open(it.account(), today) => continue,
                State::Waiting(day) if day <= today => self.decide(&it, today),
                State::Paid(Some((day, code))) if day <= today => {
                    self.say(messages::returned(&it, code));
                    let details = if it.ach.is_some() {
                        String::new()
                    } else {
                        messages::detail(&it, it.amount, Some(code))
                    };
                    self.book(it.account(), it.amount, &details, "RETURN");
                    self.world.mark("returned");
                    State::Returned
                }
                _ => continue,
            };
            if matches!(self.transfers[at].state, State::Paid(_)) {
                paid.entry(it.file.clone()).or_default().push(it);
            }
        }
        paid.into_iter()
            .for_each(|(file, all)| self.debit(&file, &all));
    }

    fn decide(&mut self, it: &Transfer, today: Date) -> State {
        let (is_ach, roll) = (it.ach.is_some(), self.draws.range(0, 100));
        let state = match roll {
            _ if CLOSED.contains(&it.to.trim_start_matches('9')) => {
                State::Paid(Some((today.plus(3), if is_ach { "R02" } else { "AC04" })))
            }
            0..15 => State::Paid(Some((today.plus(3), if is_ach { "R23" } else { "MS02" }))),
            15..22 if !is_ach => State::Rejected("MS03"),
            22..50 if it.is_instant => State::Rejected("CNOR"),
            _ => State::Paid(None),
        };
        match state {
            State::Rejected(code) => self.say(messages::status(it, "RJCT", Some(code))),
            _ if is_ach && roll >= 85 && !it.to.starts_with('9') => {
                self.say(messages::correction(it, &format!("9{}", it.to)))
            }
            _ if !is_ach && roll >= 60 => self.say(messages::status(
                it,
                if it.is_instant { "ACCC" } else { "ACSC" },
                None,
            )),
            _ => {}
        }
        state
    }

    /// Debits a file's transfers that are paid today, in one of several booking styles.
    fn debit(&mut self, file: &str, paid: &[Transfer]) {
        let (total, way): (i64, _) = (
            paid.iter().map(|it| it.amount).sum(),
            self.draws.range(0, 3),
        );
        let mut others = self
            .transfers
            .iter()
            .filter(|it| it.file == file && !paid.iter().any(|own| own.reference == it.reference));
        let is_whole = others.all(|it| matches!(it.state, State::Rejected(_)));
        match way {
            _ if paid[0].ach.is_some() => self.book(1, -total, "", "ACH SETTLEMENT"),
            0 if is_whole => {
                self.book(0, -total, &messages::batch(file), "");
                self.world.mark("batch-booked");
            }
            1 => self.book(
                0,
                -total,
                &paid
                    .iter()
                    .map(|it| messages::detail(it, -it.amount, None))
                    .collect::<String>(),
                "",
            ),
            _ => paid.iter().for_each(|it| {
                self.book(0, -it.amount, &messages::detail(it, -it.amount, None), "")
            }),
        }
        if self.draws.chance(0.05) {
            self.book(paid[0].account(), 777, "", "INTEREST");
        }
    }
}
