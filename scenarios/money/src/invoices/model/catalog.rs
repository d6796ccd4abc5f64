//! Records, VAT rates and number series.

use super::{
    Model, Predicted,
    amounts::{CATEGORIES, ONE, Rate, SCALE, fixed},
    calendar::{Day, date, parts},
    conflict, invalid, items, not_found, require, text,
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Clone, Default)]
pub struct Numbering {
    /// The last counter value for each text before and after a counter.
    last: BTreeMap<(String, String), i64>,
    /// The `first` of each series that has not issued a number since it was set.
    first: BTreeMap<String, i64>,
}

/// Returns the texts before and after the counter of a pattern, and the counter's width.
fn expand(pattern: &str, day: Day) -> Option<((String, String), usize)> {
    let (year, month, _) = parts(day);
    let pattern = pattern
        .replace("{year}", &year.to_string())
        .replace("{yy}", &format!("{:02}", year % 100))
        .replace("{month}", &format!("{month:02}"));
    let (prefix, rest) = pattern.split_once("{0")?;
    let (zeros, suffix) = rest.split_once('}')?;
    Some(((prefix.to_owned(), suffix.to_owned()), zeros.len() + 1))
}

fn default_pattern(series: &str) -> Option<&'static str> {
    match series {
        "invoice" => Some("INV-{year}-{0000}"),
        "credit-note" => Some("CN-{year}-{0000}"),
        _ => None,
    }
}

impl Model {
    /// Returns a record, or null.
    pub fn record(&self, collection: &str, id: &str) -> &Value {
        let record = self
            .records
            .get(collection)
            .and_then(|records| records.get(id));
        record.unwrap_or(&Value::Null)
    }

    pub fn seller(&self) -> &Value {
        self.record("seller", "")
    }

    /// Creates or updates a record.
    pub fn set(&mut self, collection: &'static str, id: &str, fields: &Value) -> Predicted {
        let before = self.record(collection, id).clone();
        let mut record = before.clone();
        for (name, value) in fields.as_object().into_iter().flatten() {
            record[name] = if value == "" {
                Value::Null
            } else {
                value.clone()
            };
        }
        if collection == "series" && record["pattern"].is_null() {
            record["pattern"] = json!(default_pattern(id));
        }

        let required: &[&str] = match collection {
            "customers" => &["name", "country"],
            "products" => &["name"],
            "rates" => &["percent"],
            "series" => &["pattern"],
            "webhooks" => &["url"],
            _ => &[],
        };
        let is_complete = required.iter().all(|name| !record[name].is_null());
        require(is_complete, invalid("a required field is missing"))?;
        if !record["tax"].is_null() {
            self.rate(&record["tax"], self.today)?;
        }
        if let Some(first) = record["first"]
            .as_i64()
            .filter(|first| before["first"] != *first)
        {
            let last = self.last_counter(text(&record["pattern"]));
            require(first > last, conflict("`first` was already issued"))?;
            self.numbering.first.insert(id.to_owned(), first);
        }
        if collection == "customers" {
            self.add_payer(id, &record);
        }

        self.records
            .entry(collection)
            .or_default()
            .insert(id.to_owned(), record);
        Ok(())
    }

    pub fn remove(&mut self, collection: &'static str, id: &str) -> Predicted {
        let mut running = self
            .subscriptions
            .iter()
            .filter(|subscription| subscription.status != "ended");
        let is_used = running.any(|subscription| match collection {
            "customers" => subscription.terms["customer"] == id,
            "products" => items(&subscription.terms["lines"])
                .iter()
                .any(|line| line["product"] == id),
            _ => false,
        });
        require(!is_used, conflict("a subscription uses the record"))?;

        let removed = self.records.entry(collection).or_default().remove(id);
        require(removed.is_some(), not_found("the record does not exist"))
    }

    /// Resolves a percentage, a category or the id of a rate.
    pub(super) fn rate(&self, name: &Value, day: Day) -> Predicted<Rate> {
        let record = self.record("rates", text(name));
        let changes = record["changes"].as_object().into_iter().flatten();
        let day = date(day);
        let change = changes
            .filter(|(from, _)| **from <= day)
            .max_by_key(|(from, _)| *from);
        let percent = match change {
            Some((_, percent)) => percent,
            None if record.is_null() => name,
            None => &record["percent"],
        };

        if let Some(category) = CATEGORIES[1..]
            .iter()
            .position(|category| percent == category)
        {
            return Ok(Rate {
                category: category + 1,
                percent: 0,
            });
        }
        let percent = fixed(percent, SCALE).filter(|percent| (0..=100 * ONE).contains(percent));
        let percent = percent.ok_or(invalid("the VAT rate is missing or unknown"))?;
        Ok(Rate {
            category: usize::from(percent == 0),
            percent,
        })
    }

    pub fn pattern(&self, series: &str) -> Predicted<&str> {
        let pattern = self.record("series", series)["pattern"].as_str();
        pattern
            .or(default_pattern(series))
            .ok_or(invalid("the series does not exist"))
    }

    /// Returns the last counter value that a pattern has issued for today's date.
    pub fn last_counter(&self, pattern: &str) -> i64 {
        let last = expand(pattern, self.today).and_then(|(form, _)| self.numbering.last.get(&form));
        last.copied().unwrap_or(0)
    }

    pub(super) fn take_number(&mut self, series: &str, day: Day) -> Predicted<String> {
        let (form, width) = expand(self.pattern(series)?, day).expect("a pattern has a counter");
        let first = self.numbering.first.remove(series).unwrap_or(1);
        let counter = self.numbering.last.entry(form.clone()).or_default();
        *counter = first.max(*counter + 1);
        Ok(format!("{}{counter:0width$}{}", form.0, form.1))
    }
}
