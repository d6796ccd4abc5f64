//! Record updates.

use super::{ApplyContext, compose::is_blank, evidence::index_payer};
use crate::{
    store::{self, LOGO, json},
    types::{
        Customer, CustomerRecord, ExchangeRate, Product, RateRecord, Record, SELLER, Seller,
        SellerRecord, Series, TaxRate, Webhook,
    },
};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict, invalid, not_found},
};
use serde::Serialize;
use serde_json::{Map, Value};

/// The maximum number of webhooks. Each event creates one task per webhook.
pub(super) const MAX_WEBHOOKS: usize = 20;

fn parse_record<R: Record>(members: &Map<String, Value>) -> Applied<R> {
    let record = R::deserialize(members).map_err(|error| invalid(error.to_string()))?;
    record.lack().map_or(Ok(record), |lack| Err(invalid(lack)))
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
        let known: Option<Map<String, Value>> = store::any_record(self.tables(), kind, id)?;
        let is_new = known.is_none();
        let first = known
            .as_ref()
            .and_then(|known| known.get("first")?.as_u64());
        let old_iban = known.as_ref().and_then(|known| known.get("iban")).cloned();
        let mut all = defaults;
        all.extend(known.into_iter().flatten().chain(members));
        all.retain(|_, value| {
            value
                .as_str()
                .is_none_or(|text| !text.chars().all(is_blank))
        });
        let tax = match kind {
            Seller::KIND => parse_record::<SellerRecord>(&all)?.base.tax,
            Customer::KIND => {
                let customer = parse_record::<CustomerRecord>(&all)?.base;
                if self.is_upgraded {
                    let old_iban = old_iban.as_ref().and_then(Value::as_str);
                    index_payer(self.change, old_iban, &customer)?;
                }
                customer.tax
            }
            Product::KIND => parse_record::<Product>(&all)?.tax,
            TaxRate::KIND => parse_record::<RateRecord>(&all).map(|_| None)?,
            ExchangeRate::KIND => parse_record::<ExchangeRate>(&all).map(|_| None)?,
            Series::KIND => {
                let series = parse_record::<Series>(&all)?;
                if let Some(new) = series.first.filter(|new| Some(u64::from(*new)) != first) {
                    self.jump(&series, new)?;
                }
                None
            }
            _ if is_new
                && store::records::<Webhook>(self.tables(), "", MAX_WEBHOOKS)?.len()
                    == MAX_WEBHOOKS =>
            {
                return Err(conflict(format!(
                    "at most {MAX_WEBHOOKS} webhooks are allowed"
                )));
            }
            _ => parse_record::<Webhook>(&all).map(|_| None)?,
        };
        tax.map(|tax| self.tax(&tax, "tax", self.today, Default::default()))
            .transpose()?;
        self.write_record(kind, id, &all)?;
        self.change.execute(
            "UPDATE invoices_subscriptions SET next_day = 0 WHERE is_stuck",
            [],
        )?;
        if kind == Seller::KIND
            && self.seller.reminders.as_deref() != all.get("reminders").and_then(Value::as_str)
        {
            self.review_reminders()?;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, kind: &str, id: &str) -> Applied {
        self.change.concerns(format!("{kind} {id}"));
        self.check_unused(kind, id)?;
        match self.delete_record(kind, id)? {
            0 => Err(not_found(format!("{kind} `{id}` not found"))),
            _ => Ok(()),
        }
    }

    /// Sets the logo for future invoices. Earlier logos are kept for the invoices that use them.
    pub(super) fn set_logo(&mut self, logo: Option<String>) -> Applied {
        let hash = |logo: &String| format!("{:032x}", xxhash_rust::xxh3::xxh3_128(logo.as_bytes()));
        if let Some(logo) = &logo {
            self.write_record(LOGO, &hash(logo), logo)?;
        }
        Ok(self.write_record(LOGO, SELLER, &logo.as_ref().map(hash))?)
    }

    /// Returns the id of the current logo.
    pub(super) fn logo(&self) -> Result<Option<String>, SqlError> {
        Ok(store::any_record(self.tables(), LOGO, SELLER)?.flatten())
    }

    pub(super) fn delete_record(&self, kind: &str, id: &str) -> Result<usize, SqlError> {
        self.change.execute(
            "DELETE FROM invoices_records WHERE kind = ?1 AND id = ?2",
            [kind, id],
        )
    }

    pub(super) fn write_record(
        &self,
        kind: &str,
        id: &str,
        body: &impl Serialize,
    ) -> Result<(), SqlError> {
        let sql = "INSERT INTO invoices_records (kind, id, body) VALUES (?1, ?2, ?3) ON CONFLICT DO UPDATE SET body = ?3";
        self.change.execute(sql, [kind, id, &json(body)]).map(drop)
    }
}
