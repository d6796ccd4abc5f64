//! Builds a document from a draft and the records.

use super::{
    EXCHANGE_RATES, Model, Predicted,
    amounts::{
        Amounts, HUNDRED, Line, ONE, Rate, SCALE, adjustment, decimal, decimals, fixed, share,
        split,
    },
    calendar::{Day, date, day_of},
    conflict, first, invalid, items, require, text,
};
use serde_json::{Value, json};
use std::{cell::RefCell, collections::BTreeMap};

#[derive(Clone, Default)]
pub struct Document {
    pub customer: String,
    pub currency: String,
    pub issue_date: Day,
    pub due_date: Day,
    pub amounts: Amounts,
    /// The id under which each rate of the draft is booked, if any.
    pub rate_ids: BTreeMap<Rate, Option<String>>,
    /// Whether the VAT must also be stated in euros, and the exchange rate if there is a recent one.
    pub needs_exchange: bool,
    pub exchange_rate: Option<i64>,
    /// The customer's Peppol participant id at the time, or null.
    pub buyer_id: Value,
    /// The other expected fields.
    pub fields: Value,
}

impl Document {
    /// Returns the VAT in euros, if the document states it besides its own currency.
    pub fn tax_in_euros(&self) -> Option<String> {
        let tax = self.amounts.total() - self.amounts.net();
        let unit = 10_i64.pow(decimals(&self.currency));
        Some(decimal(
            share(100 * tax, self.exchange_rate?, unit * ONE),
            2,
        ))
    }

    /// Returns whether EN 16931 can state the amounts: at most two decimals, and VAT less than a unit off its rate.
    pub fn fits_en16931(&self) -> bool {
        let Some(missing) = 2_u32.checked_sub(decimals(&self.currency)) else {
            return false;
        };
        let cents = 10_i64.pow(missing);
        self.amounts.subtotals.iter().all(|(rate, subtotal)| {
            (subtotal.tax * cents - share(subtotal.net * cents, rate.percent, HUNDRED)).abs() < 100
        })
    }
}

/// The settings that a line inherits from its document.
struct Defaults<'a> {
    currency: &'a str,
    tax: &'a Value,
    /// The day that determines the VAT rates.
    day: Day,
    is_abroad: bool,
    rate_ids: RefCell<BTreeMap<Rate, Option<String>>>,
}

/// Returns the discounts and charges of a line or a draft, each with its sign.
fn adjustments(request: &Value) -> impl Iterator<Item = (i64, &Value)> {
    let discounts = items(&request["discounts"])
        .iter()
        .map(|discount| (-1, discount));
    discounts.chain(items(&request["charges"]).iter().map(|charge| (1, charge)))
}

/// Returns the fields of a record that have these names and are `known`.
fn select(record: &Value, names: &[&str], known: fn(&Value) -> bool) -> Value {
    let names = names.iter().filter(|name| known(&record[name]));
    names.map(|name| (*name, record[name].clone())).collect()
}

/// Returns the seller or a customer as a document shows them.
fn party(record: &Value, known: fn(&Value) -> bool) -> Value {
    let names = [
        "name",
        "vat_id",
        "tax_number",
        "registration",
        "legal",
        "contact",
        "email",
        "phone",
    ];
    let mut party = select(record, &names, known);
    party["address"] = select(
        record,
        &["street", "postcode", "city", "region", "country"],
        known,
    );
    party
}

impl Model {
    /// Builds the document of a draft, with `extra` lines after its own.
    pub(super) fn compose(&self, draft: &Value, extra: &[Line]) -> Predicted<Document> {
        let seller = self.seller();
        let customer = self.record("customers", text(&draft["customer"]));
        require(!customer.is_null(), invalid("the customer does not exist"))?;
        let inherited = |name: &str| first(&[&draft[name], &customer[name], &seller[name]]);

        let issue_date = day_of(&draft["issue_date"]).unwrap_or(self.today);
        let period_end = day_of(&draft["period"]["end"]);
        let delivery_date =
            day_of(&draft["delivery_date"]).or(period_end.is_none().then_some(issue_date));
        let due_days = inherited("due_days").as_i64().unwrap_or(30);
        let defaults = Defaults {
            currency: inherited("currency").as_str().unwrap_or("EUR"),
            tax: first(&[&draft["tax"], &customer["tax"]]),
            day: delivery_date.or(period_end).unwrap_or(issue_date),
            is_abroad: *first(&[&draft["delivery_address"]["country"], &customer["country"]])
                != seller["country"],
            rate_ids: RefCell::default(),
        };
        let notes = [&draft["note"], &seller["note"]].map(Value::as_str);
        let notes = Vec::from_iter(notes.into_iter().flatten());
        let mut payment = select(seller, &["bic", "account_name"], |value| !value.is_null());
        payment["iban"] = seller["iban"].clone();
        payment["terms"] = seller["terms"].clone();

        let amounts = self.amounts(draft, extra, &defaults)?;
        let buyer = party(customer, |_| true);
        // BR-IC-12
        let mut rates = amounts.subtotals.keys();
        let crosses_border = rates.any(|rate| rate.category() == "intra-community");
        let default_address = if crosses_border {
            &buyer["address"]
        } else {
            &Value::Null
        };

        let needs_exchange = seller["tax_currency"] == "EUR"
            && defaults.currency != "EUR"
            && amounts.total() != amounts.net();
        let exchange_day = defaults.day.min(issue_date);
        let exchange_rate = (exchange_day - 31..=exchange_day).rev().find_map(|day| {
            let id = format!("{}-EUR-{}", defaults.currency, date(day));
            fixed(&self.record(EXCHANGE_RATES, &id)["rate"], SCALE)
        });

        Ok(Document {
            needs_exchange,
            exchange_rate: exchange_rate.filter(|_| needs_exchange),
            buyer_id: customer["peppol_id"].clone(),
            customer: text(&draft["customer"]).to_owned(),
            currency: defaults.currency.to_owned(),
            issue_date,
            due_date: day_of(&draft["due_date"]).unwrap_or(issue_date + due_days),
            amounts,
            rate_ids: defaults.rate_ids.take(),
            fields: json!({
                "language": inherited("language").as_str().unwrap_or("en"),
                "buyer_reference": inherited("buyer_reference"),
                "order_reference": draft["order_reference"],
                "delivery_date": delivery_date.map(date),
                "period": draft["period"],
                "notes": notes,
                "delivery_address": first(&[&draft["delivery_address"], default_address]),
                "payment": payment,
                "buyer": buyer,
                // Another workload may set the fields that this one has not.
                "seller": party(seller, |value| !value.is_null()),
            }),
        })
    }

    fn amounts(&self, draft: &Value, extra: &[Line], defaults: &Defaults) -> Predicted<Amounts> {
        let mut amounts = Amounts {
            is_gross: draft["prices_include_tax"] == true,
            prepaid: fixed(&draft["prepaid"], decimals(defaults.currency)).unwrap_or(0),
            ..Amounts::default()
        };
        for line in items(&draft["lines"]) {
            amounts.lines.push(self.line(line, defaults)?);
        }
        amounts.lines.extend_from_slice(extra);

        let sums = amounts.line_sums();
        let weights = Vec::from_iter(sums.values().copied());
        for (sign, request) in adjustments(draft) {
            let size = adjustment(request, weights.iter().sum(), defaults.currency);
            if request["tax"].is_null() {
                let parts = split(size, &weights).into_iter().map(|part| sign * part);
                amounts.adjustments.extend(sums.keys().copied().zip(parts));
            } else {
                let rate = self.use_rate(&request["tax"], defaults.day, defaults)?;
                amounts.adjustments.push((rate, sign * size));
            }
        }

        let mut amounts = amounts.with_subtotals();
        let step = draft["round_to"].as_i64().unwrap_or(1).max(1);
        amounts.rounding = share(amounts.payable(), 1, step) * step - amounts.payable();
        Ok(amounts)
    }

    /// Resolves a rate. One that is a record is booked under its id abroad, unless another rate has its percentage.
    fn use_rate(&self, name: &Value, day: Day, defaults: &Defaults) -> Predicted<Rate> {
        let rate = self.rate(name, day)?;
        let is_named = defaults.is_abroad && !self.record("rates", text(name)).is_null();
        let id = is_named.then(|| text(name).to_owned());
        let mut ids = defaults.rate_ids.borrow_mut();
        let known = ids.entry(rate).or_insert(id.clone());
        if *known != id {
            *known = None;
        }
        Ok(rate)
    }

    fn line(&self, request: &Value, defaults: &Defaults) -> Predicted<Line> {
        let product = self.record("products", text(&request["product"]));
        let name = first(&[&request["name"], &product["name"]]).as_str();
        let name = name.ok_or(invalid("a line has no name"))?;
        let price = first(&[&request["price"], &product["prices"][defaults.currency]]);
        let price = fixed(price, SCALE).ok_or(invalid("a line has no price"))?;
        let tax = first(&[
            &request["tax"],
            defaults.tax,
            &product["tax"],
            &self.seller()["tax"],
        ]);
        let rate = self.use_rate(
            tax,
            day_of(&request["period"]["end"]).unwrap_or(defaults.day),
            defaults,
        )?;
        let quantity = fixed(&request["quantity"], SCALE).unwrap_or(ONE);

        let mut line = Line::new(quantity, price, rate, defaults.currency);
        line.name = Some(name.to_owned());
        line.product = request["product"].as_str().map(str::to_owned);
        for (sign, request) in adjustments(request) {
            line.adjustments
                .push(sign * adjustment(request, line.base, defaults.currency));
        }
        Ok(line)
    }

    /// Checks that a document may be issued in a series.
    pub(super) fn check_issuable(&self, document: &Document, series: &str) -> Predicted {
        let amounts = &document.amounts;
        require(!self.is_paused, conflict("billing is paused"))?;
        require(
            document.issue_date <= self.today + 366,
            invalid("the date is too far ahead"),
        )?;
        require(!amounts.lines.is_empty(), invalid("there are no lines"))?;
        require(
            document.due_date >= document.issue_date,
            invalid("it is due before its date"),
        )?;
        require(
            amounts.prepaid <= amounts.total().max(0),
            invalid("`prepaid` exceeds the total"),
        )?;
        let is_overdrawn = amounts.lines.iter().any(Line::is_overdrawn)
            || (amounts.net() < 0 && amounts.adjustments.iter().any(|(_, amount)| *amount < 0));
        require(!is_overdrawn, invalid("a discount exceeds its base"))?;

        require(
            !document.needs_exchange || document.exchange_rate.is_some(),
            invalid("there is no recent exchange rate"),
        )?;

        let buyer = &document.fields["buyer"];
        let has_vat_id = !buyer["vat_id"].is_null();
        for rate in amounts.subtotals.keys() {
            let is_allowed = match rate.category() {
                "outside-scope" => amounts.subtotals.len() == 1,
                "intra-community" => {
                    has_vat_id
                        && document.fields["delivery_address"]["country"]
                            != self.seller()["country"]
                }
                "reverse-charge" => has_vat_id || !buyer["registration"].is_null(),
                _ => true,
            };
            require(
                is_allowed,
                invalid("EN 16931 does not allow this VAT category here"),
            )?;
        }
        self.pattern(series).map(drop)
    }
}
