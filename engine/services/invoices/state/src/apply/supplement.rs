//! Builds the part of a document that data version 20 adds.

use super::ApplyContext;
use crate::{
    store::{self, FullDocument},
    types::{Customer, CustomerOptions, ExchangeRate, Record, SELLER, Seller, SellerOptions},
};
use holdfast_invoice::{Document, NamedRate, Profile, Supplement};
use holdfast_ledger_state::rates::{self, MAX_RATE_AGE};
use holdfast_money::{Currency, Date, Number};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, invalid},
};

/// Returns the rates of a document that have a name or parts, given the rate of each use.
///
/// The breakdown has one entry per percentage, so rates of one percentage that differ lose their names.
pub(super) fn distinct_rates(mut used: Vec<NamedRate>) -> Applied<Vec<NamedRate>> {
    used.sort_by_key(|rate| rate.percent);
    let mut rates = Vec::new();
    for group in used.chunk_by(|rate, next| rate.percent == next.percent) {
        let first = &group[0];
        if group.iter().any(|rate| rate.parts != first.parts) {
            return Err(invalid(format!(
                "`tax`: two rates of {} % consist of different taxes, and need separate invoices",
                first.percent
            )));
        }
        let is_named = first.name.is_some() && group.iter().all(|rate| rate == first);
        if is_named || !first.parts.is_empty() {
            rates.push(first.clone());
        }
    }
    Ok(rates)
}

/// Returns the day that determines the exchange rate: that of the supply, but none after the invoice's date.
fn exchange_day(document: &Document) -> Date {
    let supplied = document
        .delivery_date
        .or(document.period.map(|period| period.end));
    supplied.map_or(document.issue_date, |day| day.min(document.issue_date))
}

impl ApplyContext<'_, '_> {
    pub(super) fn supplement(
        &self,
        document: &Document,
        rates: Vec<NamedRate>,
    ) -> Result<Supplement, SqlError> {
        let seller = self.seller_options()?;
        let customer = document.buyer.id.as_deref().unwrap_or_default();
        let customer: CustomerOptions =
            store::any_record(self.tables(), Customer::KIND, customer)?.unwrap_or_default();

        let mut supplement = Supplement::default();
        if let Some(currency) = tax_currency(&seller, document) {
            let rate = self.exchange_rate(document, currency)?;
            supplement.exchange = rate.map(|rate| (currency, rate));
        }
        supplement.rates = rates;
        supplement.paper = seller.paper;
        supplement.tax_name = seller.tax_name;
        supplement.account_number = seller.account_number;
        supplement.routing_number = seller.routing_number;
        supplement.sort_code = seller.sort_code;
        supplement.bank_code = seller.bank_code;
        supplement.seller_peppol_id = seller.peppol_id;
        supplement.buyer_peppol_id = customer.peppol_id;
        supplement.profile = customer
            .e_invoice
            .filter(|profile| *profile != Profile::En16931);
        Ok(supplement)
    }

    fn seller_options(&self) -> Result<SellerOptions, SqlError> {
        Ok(store::any_record(self.tables(), Seller::KIND, SELLER)?.unwrap_or_default())
    }

    fn exchange_rate(&self, document: &Document, to: Currency) -> Result<Option<Number>, SqlError> {
        let day = exchange_day(document);
        let [first, last] = [day.plus(-MAX_RATE_AGE), day]
            .map(|day| ExchangeRate::id_of(document.currency, to, day));
        let sql = "SELECT body FROM invoices_records WHERE kind = ?1 AND id BETWEEN ?2 AND ?3 ORDER BY id DESC LIMIT 1";
        let found = self
            .tables()
            .first(sql, [ExchangeRate::KIND, &first, &last], store::body)?;
        let configured = found.and_then(|found: ExchangeRate| found.rate);
        // Only data version 30 can set a home currency, so older commands replay as before.
        if configured.is_some() || rates::home_currency(self.tables())? != Some(to) {
            return Ok(configured);
        }
        Ok(rates::rate_on(self.tables(), document.currency, day)?.map(|found| found.rate))
    }

    /// Rejects an invoice that must state its VAT in another currency, and cannot.
    pub(super) fn check_exchange(&self, document: &FullDocument) -> Applied {
        if document.supplement.converted_tax(document).is_some() {
            return Ok(());
        }
        let Some(currency) = tax_currency(&self.seller_options()?, document) else {
            return Ok(());
        };
        let day = exchange_day(document);
        Err(invalid(format!(
            "`currency`: the VAT must also be stated in {currency}, but there is no usable exchange rate from the \
             {MAX_RATE_AGE} days up to {day}. Run `engine invoices set-exchange-rate {} --rate RATE`",
            ExchangeRate::id_of(document.currency, currency, day)
        )))
    }
}

/// Returns the currency in which a document must also state its VAT.
fn tax_currency(seller: &SellerOptions, document: &Document) -> Option<Currency> {
    let currency = seller.tax_currency.as_ref()?.parse().ok()?;
    (currency != document.currency && document.totals.tax != 0).then_some(currency)
}
