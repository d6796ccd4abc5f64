//! Creates, updates and deletes records.

use super::ApplyContext;
use crate::{
    rails::{MAX_RECORDS, Terms},
    store::{self, kind},
    types::{Account, Rail, RailRecord, Recipient, Record, Rule, Status, Webhook},
};
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid, not_found},
};
use serde_json::{Map, Value};

/// The fields that determine the source of funds. They are immutable once a record has been used.
const FIXED: [&str; 6] = [
    "account",
    "scheme",
    "currency",
    "iban",
    "routing",
    "account_number",
];

fn from_members<R: Record>(members: &Map<String, Value>) -> Applied<R> {
    R::deserialize(members).map_err(|error| invalid(error.to_string()))
}

fn lacking(lack: Option<&str>) -> Applied {
    lack.map_or(Ok(()), |lack| Err(invalid(lack)))
}

impl ApplyContext<'_, '_> {
    pub(super) fn put(
        &mut self,
        kind: &str,
        id: &str,
        members: Map<String, Value>,
        defaults: Map<String, Value>,
    ) -> Applied {
        self.change.concerns(format!("{kind} {id}"));
        let known: Option<Map<String, Value>> = store::note(self.tables(), kind, id)?;
        let count = "SELECT count(*) FROM payouts_records WHERE kind = ?1";
        if known.is_none()
            && kind != Recipient::KIND
            && self
                .tables()
                .one(count, [kind], |row| row.get::<_, u32>(0))? as usize
                >= MAX_RECORDS
        {
            return Err(conflict(format!(
                "at most {MAX_RECORDS} {kind}s are allowed"
            )));
        }
        let mut all = known.clone().unwrap_or(defaults);
        all.extend(members);
        all.retain(|_, value| value.as_str() != Some(""));
        if let Some(known) = &known
            && let Some(member) = FIXED
                .iter()
                .find(|member| known.get(**member) != all.get(**member))
            && self.is_used(kind, id)?
        {
            return Err(conflict(format!(
                "{kind} `{id}` has been used, so its `{member}` cannot be changed: add another {kind}"
            )));
        }
        match kind {
            Account::KIND => self.check_account(&from_members(&all)?)?,
            Rail::KIND => self.check_rail(from_members(&all)?)?,
            Recipient::KIND => lacking(from_members::<Recipient>(&all)?.payee().lack())?,
            Rule::KIND => check_rule(&from_members(&all)?)?,
            _ => {
                let Webhook { url, secret, .. } = from_members(&all)?;
                lacking(
                    url.and(secret)
                        .is_none()
                        .then_some("a webhook needs a `url` and a `secret`"),
                )?;
                // A new webhook starts at the latest event, so that it is not sent the whole history.
                if known.is_none() {
                    store::write_note(
                        self.change,
                        kind::DELIVERED,
                        id,
                        &store::last_event(self.tables())?,
                    )?;
                }
            }
        }
        Ok(store::write_note(self.change, kind, id, &all)?)
    }

    fn check_account(&self, account: &Account) -> Applied {
        lacking(account.payee().lack())?;
        lacking(
            account
                .currency
                .is_none()
                .then_some("the account needs a `currency`"),
        )?;
        let is_twin = |other: &Account| {
            other.id != account.id
                && other.currency == account.currency
                && other.payee().key() == account.payee().key()
        };
        // A statement names an account by its number and currency, which must therefore identify one record.
        if let Some(twin) = store::records::<Account>(self.tables(), "", MAX_RECORDS)?
            .into_iter()
            .find(is_twin)
        {
            return Err(conflict(format!(
                "account `{}` already has these bank details",
                twin.id
            )));
        }
        for terms in self
            .planner
            .rails
            .values()
            .filter(|terms| terms.account.id == account.id)
        {
            Terms::of(terms.rail.clone(), terms.options.clone(), account.clone()).map_err(
                |reason| conflict(format!("it is used by rail `{}`: {reason}", terms.rail.id)),
            )?;
        }
        Ok(())
    }

    /// Validates a rail, and reschedules its waiting payouts to its next departure.
    fn check_rail(
        &self,
        RailRecord {
            base: rail,
            options,
        }: RailRecord,
    ) -> Applied {
        self.check_clock()?;
        let name = rail
            .account
            .clone()
            .ok_or_else(|| invalid("a rail needs an `account`"))?;
        let account = store::record(self.tables(), &name)?
            .ok_or_else(|| not_found(format!("account `{name}` not found")))?;
        let terms = Terms::of(rail, options, account).map_err(invalid)?;
        if let Some(slot) = self.planner.timetable.slot(&terms.rail.id, 0) {
            let sql = "UPDATE payouts_attempts SET due = ?2, arrives = ?3 WHERE status IN (?5, ?6, ?7) AND rail = ?1 AND due > ?4 AND earliest <= ?4 / 86400";
            self.change.execute(
                sql,
                params![
                    terms.rail.id,
                    slot.departs,
                    slot.arrives.number(),
                    self.now,
                    Status::Created as i64,
                    Status::AwaitingApproval as i64,
                    Status::Approved as i64
                ],
            )?;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, kind: &str, id: &str) -> Applied {
        self.change.concerns(format!("{kind} {id}"));
        if self.is_used(kind, id)? {
            let remedy = if kind == Rail::KIND {
                ": disable it instead"
            } else {
                ""
            };
            return Err(conflict(format!(
                "{kind} `{id}` has been used, so it cannot be deleted{remedy}"
            )));
        }
        if let Some(terms) = self
            .planner
            .rails
            .values()
            .find(|terms| kind == Account::KIND && terms.account.id == id)
        {
            return Err(conflict(format!(
                "the account is used by rail `{}`",
                terms.rail.id
            )));
        }
        if kind == Webhook::KIND {
            store::delete_note(self.change, kind::DELIVERED, id)?;
        }
        if store::delete_note(self.change, kind, id)? {
            Ok(())
        } else {
            Err(not_found(format!("{kind} `{id}` not found")))
        }
    }

    fn is_used(&self, kind: &str, id: &str) -> Result<bool, SqlError> {
        Ok(store::note::<bool>(self.tables(), kind::USED, &format!("{kind}:{id}"))?.is_some())
    }

    /// Records that a rail or an account has been used.
    pub(super) fn note_use(&mut self, kind: &str, id: &str) -> Result<(), SqlError> {
        let name = format!("{kind}:{id}");
        if self.memo.used.insert(name.clone()) {
            self.change.execute(
                "INSERT OR IGNORE INTO payouts_records VALUES (?1, ?2, 'true')",
                [kind::USED, &name],
            )?;
        }
        Ok(())
    }
}

fn check_rule(rule: &Rule) -> Applied {
    if let Some(above) = &rule.above {
        let currency = rule
            .currency
            .ok_or_else(|| invalid("`above` needs a `currency`"))?;
        above
            .minor(currency)
            .map_err(|reason| invalid(format!("`above`: {reason}")))?;
    }
    let approvals = usize::from(rule.approvals.unwrap_or(1));
    let approvers = rule.approvers.as_ref().map_or(0, Vec::len);
    lacking(
        (approvals == 0).then_some("`approvals` must be at least 1: to disable a rule, delete it"),
    )?;
    lacking(
        (1..approvals)
            .contains(&approvers)
            .then_some("there are fewer `approvers` than `approvals`"),
    )
}
