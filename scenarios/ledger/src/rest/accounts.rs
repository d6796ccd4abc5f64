//! Opening, naming and limiting accounts.

use super::{
    CURRENCY, POINTS, RestClient,
    books::{Class, nonzero, sign},
    feed::number,
    http::{Request, Response},
    time::parse_time,
};
use crate::client::Checked;
use holdfast_api::ProblemKind::{self, BadRequest, WrongStatus};
use holdfast_ledger::{Account, AccountStatus, BalanceLimits};
use holdfast_ledger_fast_lane::generate::pick_stable;
use holdfast_sim::draw::SeededRng;
use serde_json::json;

/// The only accounts with reservations that expire. They have no limits, so that no result depends on when that happens.
pub(super) const UNLIMITED: [&str; 2] = ["assets:safe", "7002"];
const RULES: [&str; 3] = ["any", "no-overdraft", "no-overpayment"];

/// A request to open an account.
#[derive(Clone)]
pub(super) struct Opening {
    id: String,
    name: Option<String>,
    class: Option<Class>,
    rule: &'static str,
    /// Has the ledger, the code and the user data.
    fields: Account,
}

impl Opening {
    fn new(rng: &mut SeededRng, id: String, ledger: u32) -> Opening {
        let has_rule = rng.chance(0.15) && !UNLIMITED.contains(&id.as_str());
        Opening {
            id,
            name: None,
            class: None,
            rule: if has_rule {
                rng.pick::<&str>(&RULES[1..])
            } else {
                "any"
            },
            fields: Account {
                ledger,
                code: *rng.pick(&[1, 1, 2]),
                user_data_128: *rng.pick(&[0, 5, u128::MAX]),
                user_data_64: *rng.pick(&[0, 6, u64::MAX]),
                user_data_32: *rng.pick(&[0, 7, u32::MAX]),
                ..Account::default()
            },
        }
    }

    fn request(&self) -> Request {
        let fields = &self.fields;
        let body = json!({
            "name": self.name,
            "type": self.class.map(Class::name),
            "rule": (self.rule != "any").then_some(self.rule),
            "ledger": fields.ledger,
            "code": (fields.code != 1).then_some(fields.code),
            "user_data_128": nonzero(fields.user_data_128),
            "user_data_64": fields.user_data_64,
            "user_data_32": fields.user_data_32,
        });
        Request::put(&["accounts", &self.id], body)
    }

    /// Returns the name and the type that the request assigns.
    fn naming(&self) -> Option<(String, Option<Class>)> {
        let is_number = self.id.parse::<u128>().is_ok();
        let name = if is_number {
            self.name.as_ref()?
        } else {
            &self.id
        };
        Some((name.clone(), self.class.or(Class::of_name(name))))
    }

    fn account(&self, id: u128) -> Account {
        let flags = match (self.rule, sign(self.naming().and_then(|(_, class)| class))) {
            ("any", _) => 0,
            ("no-overdraft", 1) | ("no-overpayment", -1) => Account::DEBITS_MUST_NOT_EXCEED_CREDITS,
            _ => Account::CREDITS_MUST_NOT_EXCEED_DEBITS,
        };
        Account {
            id,
            flags,
            ..self.fields
        }
    }
}

impl RestClient {
    pub(super) async fn open_main_accounts(&mut self, rng: &mut SeededRng) -> Checked {
        let mut accounts = vec![
            "liabilities:ann",
            "equity:tips",
            "income:fees",
            "expenses:rent",
        ];
        accounts.extend(UNLIMITED);
        // Other workloads take names of three components for their own.
        if !self.world.is_shared_by_workloads() && rng.chance(0.5) {
            accounts.push("assets:safe:drawer");
        }
        let mut accounts: Vec<_> = accounts.into_iter().map(|id| (id, CURRENCY)).collect();
        if rng.chance(0.4) {
            accounts.extend([("revenues:points", POINTS), ("equity:points", POINTS)]);
        }
        for (id, ledger) in accounts {
            self.open(Opening::new(rng, id.to_owned(), ledger)).await?;
        }
        Ok(())
    }

    /// Opens a new account, or an existing one with the same or other fields.
    pub(super) async fn open_account(&mut self, rng: &mut SeededRng) -> Checked {
        let (root, class) = *rng.pick(&Class::ROOTS);
        let name = match rng.range(0, 3) {
            0 => format!("Süd {}", self.step),
            _ => format!("{root}:n{}", self.step),
        };
        let ledger = self.pick_account(rng, None).ledger;
        if rng.chance(0.4) {
            let number = (8_000 + self.step).to_string();
            let mut opening = Opening::new(rng, number, ledger);
            match rng.range(0, 3) {
                0 => opening.id = name,
                1 => opening.name = Some(name),
                _ => return self.open(opening).await,
            }
            opening.class = rng.chance(0.4).then(|| rng.pick(&Class::ROOTS).1);
            return self.open(opening).await;
        }

        let mut opening = rng.pick(&self.opened).clone();
        let is_number = opening.id.parse::<u128>().is_ok();
        let is_pinned = self
            .books
            .resolve(&opening.id)
            .is_some_and(|id| self.pinned.contains(&id));
        let may_change_type =
            !is_pinned && !self.may_close_again && !UNLIMITED.contains(&opening.id.as_str());
        match rng.range(0, 10) {
            0 => opening.rule = *rng.pick(&RULES),
            1 => opening.fields.ledger = *rng.pick(&[0, CURRENCY, POINTS]),
            2 => opening.fields.code = rng.range(0, 3) as u16,
            3 => opening.fields.user_data_64 ^= 1,
            4 if is_number => opening.name = Some("liabilities:ann".to_owned()),
            4..8 if is_number && may_change_type => opening.name = Some(name),
            4..9 if may_change_type => opening.class = Some(class),
            _ => {}
        }
        self.open(opening).await
    }

    async fn open(&mut self, opening: Opening) -> Checked {
        let known = self.books.resolve(&opening.id);
        let expected = self.predict_opening(&opening, known);
        let response = self.http.send(&opening.request()).await?;
        response.expect_status(expected)?;
        if expected.is_err() {
            self.pinned.extend(known.filter(|_| response.is_retry));
            return Ok(());
        }

        let id = known.unwrap_or(number(&response.body()["id"]));
        let time = parse_time(&response.body()["opened_at"]);
        self.books
            .model
            .create_accounts(time, &[opening.account(id)]);
        if let Some((name, class)) = opening.naming() {
            let class = class.or(self.books.class(id));
            self.books.names.insert(id, (name, class));
        }
        self.opened.push(opening);
        self.check_account(&response, id)
    }

    fn predict_opening(&self, opening: &Opening, known: Option<u128>) -> Result<(), ProblemKind> {
        let books = &self.books;
        let id = known.unwrap_or(1);
        if let Some((name, class)) = opening.naming() {
            let old_class = books.class(id);
            let is_taken = books.resolve(&name).is_some_and(|other| other != id);
            let is_renamed = books.name(id).is_some_and(|old| old != name);
            let is_retyped = class.zip(old_class).is_some_and(|(new, old)| new != old);
            let has_limits = books.model.limits(id) != (i128::MIN, i128::MAX);
            let inverts_limits = has_limits && old_class.is_none() && sign(class) < 0;
            if is_taken || is_renamed || is_retyped || inverts_limits {
                return Err(WrongStatus);
            }
        } else if opening.class.is_some() {
            return Err(BadRequest);
        }
        match books
            .model
            .clone()
            .create_accounts(1, &[opening.account(id)])[0]
            .status
        {
            AccountStatus::Created | AccountStatus::Exists => Ok(()),
            _ => Err(WrongStatus),
        }
    }

    fn check_account(&self, response: &Response, id: u128) -> Checked {
        let Some(account) = self.books.model.accounts().get(&id) else {
            return response.violation(&format!("expected a valid account id, got {id}"));
        };
        let mut expected = self.books.account_json(account);
        // A reservation may expire at any time.
        if UNLIMITED.contains(&self.books.label(id).as_str()) {
            for field in ["debits_pending", "credits_pending"] {
                expected[field] = response.body()[field].clone();
            }
        }
        response.expect(&Ok(super::http::without_nulls(expected)))
    }

    pub(super) async fn limit(&mut self, rng: &mut SeededRng) -> Checked {
        let id = self.pick_account(rng, None).id;
        if self.pinned.contains(&id) || UNLIMITED.contains(&self.books.label(id).as_str()) {
            return Ok(());
        }
        let mut limit = |low: i128| match rng.range(0, 5) {
            0 | 1 => None,
            2 => Some(0),
            _ => Some(low + i128::from(rng.range(0, 400))),
        };
        let floor = limit(-350);
        let ceiling = limit(-50);
        let body = json!({
            "floor": floor.map(|floor| floor.to_string()),
            "ceiling": ceiling.map(|ceiling| ceiling as i64),
        });
        let request = Request::put(&["accounts", &self.refer_to(rng, id), "limits"], body);
        let response = self.http.send(&request).await?;
        if floor
            .zip(ceiling)
            .is_some_and(|(floor, ceiling)| floor > ceiling)
        {
            return response.expect_status(Err(BadRequest));
        }

        let sign = sign(self.books.class(id));
        let (min, max) = if sign > 0 {
            (floor, ceiling)
        } else {
            (ceiling, floor)
        };
        self.books.model.set_limits(&BalanceLimits {
            account_id: id,
            floor: min.map_or(i128::MIN, |min| min * sign),
            ceiling: max.map_or(i128::MAX, |max| max * sign),
            reserved: [0; 16],
        });
        if response.is_retry {
            self.pinned.insert(id);
        }
        self.check_account(&response, id)
    }

    /// Picks an account, which is in the same ledger as `counterpart` if there is one.
    pub(super) fn pick_account(
        &self,
        rng: &mut SeededRng,
        counterpart: Option<&Account>,
    ) -> Account {
        let accounts = self.books.model.accounts().values();
        let accounts = accounts.filter(|account| {
            counterpart.is_none_or(|other| account.ledger == other.ledger && account.id != other.id)
        });
        *pick_stable(rng, accounts, |account| account.id).expect("each ledger has two accounts")
    }

    /// Returns an account's name or its number.
    pub(super) fn refer_to(&self, rng: &mut SeededRng, id: u128) -> String {
        if rng.chance(0.2) {
            id.to_string()
        } else {
            self.books.label(id)
        }
    }

    /// Picks an amount, sometimes one that takes `debit` just to or beyond its limit.
    pub(super) fn amount(&self, rng: &mut SeededRng, debit: &Account) -> u128 {
        let floor = self.books.model.limits(debit.id).0;
        let balance =
            debit.credits_posted as i128 - (debit.debits_posted + debit.debits_pending) as i128;
        let headroom = balance - if floor == i128::MIN { 0 } else { floor };
        match rng.range(0, 20) {
            0 => 1 << 70,
            1..5 if headroom > 0 => headroom as u128 + u128::from(rng.range(0, 2)),
            _ => rng.magnitude(1, 1_500).into(),
        }
    }
}
