//! Requests and answers as JSON, in the format of the recorded sessions.

use crate::sessions::request::{Request, Response};
use holdfast_ledger::{
    Account, AccountFilter, ChangeEventsFilter, ChangedAccount, QueryFilter, Transfer,
};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

const ACCOUNT_FLAGS: &str =
    "linked debits_must_not_exceed_credits credits_must_not_exceed_debits history imported closed";
const TRANSFER_FLAGS: &str = "linked pending post_pending_transfer void_pending_transfer balancing_debit \
    balancing_credit closing_debit closing_credit imported";

/// An event, and the times that have names.
struct Fields<'a>(&'a Value, &'a BTreeMap<String, u64>);

impl Fields<'_> {
    /// A number, whatever way it is written; 0 if it is left out.
    fn number<T: TryFrom<u128>>(&self, name: &str) -> T {
        let value = match &self.0[name] {
            Value::Null => 0,
            Value::String(time) if time.starts_with('t') => self.time(time),
            Value::String(number) => number.parse().expect("a number"),
            number => number.as_u64().expect("a number").into(),
        };
        T::try_from(value).ok().expect("it fits")
    }

    /// `t2+5` is 5 nanoseconds after the time with the name `t2`.
    fn time(&self, text: &str) -> u128 {
        let end = text.find(['+', '-']).unwrap_or(text.len());
        let (name, offset) = text.split_at(end);
        let offset: i64 = if offset.is_empty() {
            0
        } else {
            offset.parse().expect("an offset")
        };
        self.1[name]
            .checked_add_signed(offset)
            .expect("a time")
            .into()
    }

    fn flags(&self, names: &str) -> u32 {
        let flags = self.0["flags"].as_array().into_iter().flatten();
        let bits = flags.map(|flag| {
            let flag = flag.as_str().expect("a name");
            let known = names.split_whitespace().position(|name| name == flag);
            let bit = known.unwrap_or_else(|| flag[3..].parse().expect("`bit` and a number"));
            1 << bit
        });
        bits.sum()
    }

    fn account(&self) -> Account {
        Account {
            id: self.number("id"),
            debits_pending: self.number("debits_pending"),
            debits_posted: self.number("debits_posted"),
            credits_pending: self.number("credits_pending"),
            credits_posted: self.number("credits_posted"),
            user_data_128: self.number("user_data_128"),
            user_data_64: self.number("user_data_64"),
            user_data_32: self.number("user_data_32"),
            reserved: self.number("reserved"),
            ledger: self.number("ledger"),
            code: self.number("code"),
            flags: self.flags(ACCOUNT_FLAGS) as u16,
            timestamp: self.number("timestamp"),
        }
    }

    fn transfer(&self) -> Transfer {
        Transfer {
            id: self.number("id"),
            debit_account_id: self.number("debit_account_id"),
            credit_account_id: self.number("credit_account_id"),
            amount: self.number("amount"),
            pending_id: self.number("pending_id"),
            user_data_128: self.number("user_data_128"),
            user_data_64: self.number("user_data_64"),
            user_data_32: self.number("user_data_32"),
            timeout: self.number("timeout"),
            ledger: self.number("ledger"),
            code: self.number("code"),
            flags: self.flags(TRANSFER_FLAGS) as u16,
            timestamp: self.number("timestamp"),
        }
    }

    fn account_filter(&self) -> AccountFilter {
        AccountFilter {
            account_id: self.number("account_id"),
            user_data_128: self.number("user_data_128"),
            user_data_64: self.number("user_data_64"),
            user_data_32: self.number("user_data_32"),
            code: self.number("code"),
            reserved: [0; 58],
            timestamp_min: self.number("timestamp_min"),
            timestamp_max: self.number("timestamp_max"),
            limit: self.number("limit"),
            flags: self.flags("debits credits reversed"),
        }
    }

    fn query_filter(&self) -> QueryFilter {
        QueryFilter {
            user_data_128: self.number("user_data_128"),
            user_data_64: self.number("user_data_64"),
            user_data_32: self.number("user_data_32"),
            ledger: self.number("ledger"),
            code: self.number("code"),
            reserved: [0; 6],
            timestamp_min: self.number("timestamp_min"),
            timestamp_max: self.number("timestamp_max"),
            limit: self.number("limit"),
            flags: self.flags("reversed"),
        }
    }

    fn change_events_filter(&self) -> ChangeEventsFilter {
        ChangeEventsFilter {
            timestamp_min: self.number("timestamp_min"),
            timestamp_max: self.number("timestamp_max"),
            limit: self.number("limit"),
            reserved: [0; 44],
        }
    }
}

/// The request of a line, if it has one, and the results that it must have.
pub fn read_request<'a>(
    line: &'a Value,
    times: &BTreeMap<String, u64>,
) -> Option<(Request, &'a Vec<Value>)> {
    let name = line["request"].as_str()?;
    let events = line["events"].as_array().expect("a list of events");
    let events: Vec<_> = events.iter().map(|event| Fields(event, times)).collect();
    let ids = || events.iter().map(|event| event.number("id")).collect();
    let only = || match &events[..] {
        [filter] => filter,
        _ => panic!("a query has one filter"),
    };
    let request = match name {
        "create_accounts" => Request::CreateAccounts(events.iter().map(Fields::account).collect()),
        "create_transfers" => {
            Request::CreateTransfers(events.iter().map(Fields::transfer).collect())
        }
        "lookup_accounts" => Request::LookupAccounts(ids()),
        "lookup_transfers" => Request::LookupTransfers(ids()),
        "get_account_transfers" => Request::GetAccountTransfers(only().account_filter()),
        "get_account_balances" => Request::GetAccountBalances(only().account_filter()),
        "query_accounts" => Request::QueryAccounts(only().query_filter()),
        "query_transfers" => Request::QueryTransfers(only().query_filter()),
        "get_change_events" => Request::GetChangeEvents(only().change_events_filter()),
        other => panic!("{other} is no request"),
    };
    let results = line["results"].as_array().expect("a list of results");
    Some((request, results))
}

/// Numbers of 128 bits are texts.
fn long(number: u128) -> Value {
    number.to_string().into()
}

fn names(flags: u16, names: &str) -> Value {
    let names = names.split_whitespace().enumerate();
    names
        .filter(|(bit, _)| flags >> bit & 1 == 1)
        .map(|(_, name)| name)
        .collect()
}

/// An object without the fields that are 0 or empty.
fn object(mut value: Value) -> Value {
    let fields: &mut Map<_, _> = value.as_object_mut().expect("an object");
    fields.retain(|_, value| *value != json!(0) && *value != json!("0") && *value != json!([]));
    value
}

fn account(account: &Account) -> Value {
    object(json!({
        "id": long(account.id),
        "debits_pending": long(account.debits_pending),
        "debits_posted": long(account.debits_posted),
        "credits_pending": long(account.credits_pending),
        "credits_posted": long(account.credits_posted),
        "user_data_128": long(account.user_data_128),
        "user_data_64": account.user_data_64,
        "user_data_32": account.user_data_32,
        "reserved": account.reserved,
        "ledger": account.ledger,
        "code": account.code,
        "flags": names(account.flags, ACCOUNT_FLAGS),
        "timestamp": account.timestamp,
    }))
}

fn transfer(transfer: &Transfer) -> Value {
    object(json!({
        "id": long(transfer.id),
        "debit_account_id": long(transfer.debit_account_id),
        "credit_account_id": long(transfer.credit_account_id),
        "amount": long(transfer.amount),
        "pending_id": long(transfer.pending_id),
        "user_data_128": long(transfer.user_data_128),
        "user_data_64": transfer.user_data_64,
        "user_data_32": transfer.user_data_32,
        "timeout": transfer.timeout,
        "ledger": transfer.ledger,
        "code": transfer.code,
        "flags": names(transfer.flags, TRANSFER_FLAGS),
        "timestamp": transfer.timestamp,
    }))
}

/// The fields of a changed account, which have the account's side before their names.
fn changed<'a>(
    side: &'a str,
    account: &ChangedAccount,
) -> impl Iterator<Item = (String, Value)> + use<'a> {
    let fields = [
        ("id", long(account.id)),
        ("debits_pending", long(account.debits_pending)),
        ("debits_posted", long(account.debits_posted)),
        ("credits_pending", long(account.credits_pending)),
        ("credits_posted", long(account.credits_posted)),
        ("user_data_128", long(account.user_data_128)),
        ("user_data_64", account.user_data_64.into()),
        ("user_data_32", account.user_data_32.into()),
        ("code", account.code.into()),
        ("flags", names(account.flags, ACCOUNT_FLAGS)),
    ];
    fields
        .into_iter()
        .map(move |(name, value)| (format!("{side}_{name}"), value))
}

fn change(event: &holdfast_ledger::ChangeEvent) -> Value {
    let mut value = json!({
        "transfer_id": long(event.transfer_id),
        "transfer_amount": long(event.transfer_amount),
        "transfer_pending_id": long(event.transfer_pending_id),
        "transfer_user_data_128": long(event.transfer_user_data_128),
        "transfer_user_data_64": event.transfer_user_data_64,
        "transfer_user_data_32": event.transfer_user_data_32,
        "transfer_timeout": event.transfer_timeout,
        "transfer_code": event.transfer_code,
        "transfer_flags": names(event.transfer_flags, TRANSFER_FLAGS),
        "ledger": event.ledger,
        "type": event.kind,
        "timestamp": event.timestamp,
        "transfer_timestamp": event.transfer_timestamp,
        "debit_account_timestamp": event.debit_account_timestamp,
        "credit_account_timestamp": event.credit_account_timestamp,
    });
    let fields = value.as_object_mut().expect("an object");
    fields.extend(changed("debit_account", &event.debit_account));
    fields.extend(changed("credit_account", &event.credit_account));
    object(value)
}

/// The results of an answer.
pub fn write_response(response: &Response) -> Vec<Value> {
    let created = |status: &str, timestamp: u64| json!({"status": status, "timestamp": timestamp});
    match response {
        Response::CreatedAccounts(results) => {
            let results = results.iter();
            results
                .map(|result| created(result.status.name(), result.timestamp))
                .collect()
        }
        Response::CreatedTransfers(results) => {
            let results = results.iter();
            results
                .map(|result| created(result.status.name(), result.timestamp))
                .collect()
        }
        Response::Accounts(accounts) => accounts.iter().map(account).collect(),
        Response::Transfers(transfers) => transfers.iter().map(transfer).collect(),
        Response::Changes(changes) => changes.iter().map(change).collect(),
        Response::Balances(balances) => {
            let balances = balances.iter().map(|balance| {
                object(json!({
                    "debits_pending": long(balance.debits_pending),
                    "debits_posted": long(balance.debits_posted),
                    "credits_pending": long(balance.credits_pending),
                    "credits_posted": long(balance.credits_posted),
                    "timestamp": balance.timestamp,
                }))
            });
            balances.collect()
        }
    }
}
