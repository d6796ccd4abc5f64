//! Account references in client requests.

use super::{ledger, read_as};
use crate::account_cache::{AccountCache, CachedAccount};
use holdfast_api::{Consistency, Problem, RequestContext};
use holdfast_host::{BoxFuture, Execution};
use holdfast_ledger_state::id_of;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};
use std::{borrow::Cow, collections::BTreeMap, fmt};
use xxhash_rust::xxh3::xxh3_128;

/// Maximum length of an account name, in characters.
const MAX_LETTERS: usize = 200;

/// A reference to an account: its number, or a name such as `assets:bank`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(transparent)]
pub struct AccountName(String);

impl AccountName {
    /// Parses a number or a name.
    ///
    /// # Errors
    /// Returns a message that describes the valid syntax.
    pub fn parse(text: &str) -> Result<AccountName, &'static str> {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        if is_number && text.parse::<u128>().is_err() {
            return Err("an account number must be less than 2^128");
        }
        let starts_well = text.starts_with(char::is_alphanumeric) && !text.ends_with(' ');
        let is_bad = |letter: char| {
            let is_other_space = letter.is_whitespace() && letter != ' ';
            letter.is_control() || is_other_space || "=;\"".contains(letter)
        };
        let is_good = starts_well
            && !text.contains("  ")
            && !text.contains(is_bad)
            && text.chars().count() <= MAX_LETTERS;
        is_good.then(|| AccountName(text.to_owned())).ok_or(
            "an account must be a number, or a name such as assets:bank. A name must begin with a letter or a digit, \
             have at most 200 characters, not contain = ; or \", and use only single, ordinary spaces",
        )
    }

    /// Returns the account number, or `None` for a name.
    pub fn number(&self) -> Option<u128> {
        self.0.parse().ok()
    }

    /// Returns the name or number as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the id that a new account with this name gets.
    pub(super) fn new_id(&self) -> u128 {
        let hash = || xxh3_128(self.0.as_bytes()).clamp(1, u128::MAX - 1);
        self.number().unwrap_or_else(hash)
    }

    pub(super) fn is_none(&self) -> bool {
        self.0.is_empty() || self.number() == Some(0)
    }
}

impl From<u128> for AccountName {
    fn from(number: u128) -> Self {
        AccountName(number.to_string())
    }
}

impl fmt::Display for AccountName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<'de> Deserialize<'de> for AccountName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<AccountName, D::Error> {
        struct Visitor;

        impl de::Visitor<'_> for Visitor {
            type Value = AccountName;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an account number or name")
            }

            fn visit_u64<E: de::Error>(self, number: u64) -> Result<AccountName, E> {
                Ok(u128::from(number).into())
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<AccountName, E> {
                AccountName::parse(text).map_err(E::custom)
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}

impl JsonSchema for AccountName {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "AccountName".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({"type": "string", "minLength": 1, "maxLength": MAX_LETTERS})
    }
}

/// The consistency levels that a lookup tries in turn. A local read can miss on a node that has just started or is
/// lagging.
const STEPS: [Consistency; 2] = [Consistency::Stale, Consistency::Linearizable];

/// The ids of accounts that a request names.
#[derive(Default)]
pub(super) struct Ids {
    ids: BTreeMap<String, u128>,
    ledgers: BTreeMap<u128, u32>,
}

impl Ids {
    /// Resolves names to ids. Numbers need no lookup.
    pub async fn of<'n>(
        context: &RequestContext<'_>,
        names: impl IntoIterator<Item = &'n AccountName>,
    ) -> Result<Ids, Problem> {
        let names = names.into_iter().filter(|name| name.number().is_none());
        let mut missing: Vec<String> = names.map(|name| name.0.clone()).collect();
        let mut ids = BTreeMap::new();
        for consistency in STEPS {
            if missing.is_empty() {
                break;
            }
            let requested = missing.clone();
            let execution = Execution::for_lookups(requested.len());
            let found = context
                .backend
                .read_tables_as(execution, consistency, move |reader| {
                    let found = requested
                        .into_iter()
                        .map(|name| Ok((id_of(reader, &name)?, name)));
                    found.collect::<Result<Vec<_>, _>>()
                });
            for (id, name) in found.await? {
                ids.extend(id.map(|id| (name, id)));
            }
            missing.retain(|name| !ids.contains_key(name));
        }
        Ok(Ids {
            ids,
            ledgers: BTreeMap::new(),
        })
    }

    /// Looks up the ids and the ledgers of accounts.
    pub async fn resolve<'n>(
        context: &RequestContext<'_>,
        names: impl Iterator<Item = &'n AccountName> + Clone,
    ) -> Result<Ids, Problem> {
        if names.clone().next().is_none() {
            return Ok(Ids::default());
        }
        let cache = &ledger(context)?.accounts;
        if let Some(ids) = Ids::cached(cache, names.clone()) {
            return Ok(ids);
        }

        let ids = Ids::of(context, names.clone()).await?;
        let ids = ids.with_ledgers(context, names.clone()).await?;
        for name in names.filter(|name| ids.is_known(name)) {
            let id = ids.get(name);
            if let Some(ledger) = ids.ledger(id) {
                cache.insert(&name.0, CachedAccount { id, ledger });
            }
        }
        Ok(ids)
    }

    /// Returns the ids and the ledgers of accounts, if all are cached.
    fn cached<'n>(
        cache: &AccountCache,
        names: impl Iterator<Item = &'n AccountName>,
    ) -> Option<Ids> {
        let mut found = Ids::default();
        for name in names {
            let account = cache.get(&name.0)?;
            found.ids.insert(name.0.clone(), account.id);
            found.ledgers.insert(account.id, account.ledger);
        }
        Some(found)
    }

    /// Returns whether the reference is a number, or a name that an account has.
    pub fn is_known(&self, name: &AccountName) -> bool {
        name.number().is_some() || self.ids.contains_key(&name.0)
    }

    /// Looks up the ledgers of accounts.
    pub async fn with_ledgers<'n>(
        mut self,
        context: &RequestContext<'_>,
        accounts: impl Iterator<Item = &'n AccountName>,
    ) -> Result<Ids, Problem> {
        let mut missing: Vec<u128> = accounts.map(|account| self.get(account)).collect();
        for consistency in STEPS {
            if missing.is_empty() {
                break;
            }
            let requested = missing.clone();
            let execution = Execution::for_lookups(requested.len());
            let found = read_as(context, execution, consistency, move |ledger| {
                ledger.lookup_accounts(&requested)
            });
            let found = found.await?.into_iter();
            self.ledgers
                .extend(found.map(|account| (account.id, account.ledger)));
            missing.retain(|id| !self.ledgers.contains_key(id));
        }
        Ok(self)
    }

    /// Returns the ledger of an account that was looked up, or `None` if it was not found.
    pub fn ledger(&self, account: u128) -> Option<u32> {
        self.ledgers.get(&account).copied()
    }

    /// Returns the account's id, or for an unknown name the id that a new account would get.
    pub fn get(&self, name: &AccountName) -> u128 {
        let known = self.ids.get(&name.0);
        known.copied().unwrap_or_else(|| name.new_id())
    }
}

/// Resolves one account to its id.
pub(super) async fn id(context: &RequestContext<'_>, name: &AccountName) -> Result<u128, Problem> {
    Ok(Ids::of(context, [name]).await?.get(name))
}

/// Resolves many accounts to ids, for use by other services. An unknown name maps to an unused id.
pub fn account_ids<'a>(
    context: &'a RequestContext<'_>,
    names: &'a [AccountName],
) -> BoxFuture<'a, Result<Vec<u128>, Problem>> {
    Box::pin(async move {
        let ids = Ids::of(context, names).await?;
        Ok(names.iter().map(|name| ids.get(name)).collect())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_valid_account_names_and_rejects_malformed_ones() {
        for name in ["assets:bank", "Aktiva:Kasse Süd", "1200 Bank", "é", "7"] {
            assert!(AccountName::parse(name).is_ok(), "{name}");
        }
        for name in [
            "",
            " a",
            "a ",
            "a  b",
            "a\u{a0}b",
            "a=b",
            "a\tb",
            "(a)",
            "9".repeat(40).as_str(),
        ] {
            assert!(AccountName::parse(name).is_err(), "{name}");
        }
        let seven: AccountName = serde_json::from_str("7").expect("a number");
        assert_eq!(seven.new_id(), 7);
    }
}
