//! The parts of a row besides its time, unit, name and value.

use crate::{
    cells::{self, is_missing},
    columns::Field,
    rows::Record,
};
use std::{cell::OnceCell, collections::BTreeMap};

/// The other columns of an exposure or an event. The default has none.
#[derive(Default)]
pub struct Attributes<'a> {
    record: Option<&'a Record<'a>>,
    anonymous_id: Option<&'a str>,
    currency: &'a str,
    json: Option<&'a str>,
    parsed: OnceCell<BTreeMap<String, String>>,
}

/// Returns how well a column matches an attribute's name: 0 exactly, 1 as a member of a nested object.
fn rank(column: &str, name: &str) -> Option<u8> {
    let inner = column.split_once('.').map(|(_, inner)| inner);
    [Some(column), inner]
        .into_iter()
        .zip(0..)
        .find_map(|(attribute, rank)| attribute?.eq_ignore_ascii_case(name).then_some(rank))
}

impl<'a> Attributes<'a> {
    #[inline]
    pub(crate) fn of(record: &'a Record<'a>, anonymous_id: Option<&'a str>) -> Attributes<'a> {
        let currency = match record.get(Field::Currency) {
            "" => &record.layout.currency,
            cell => cell,
        };
        Attributes {
            record: Some(record),
            anonymous_id,
            currency,
            ..Attributes::default()
        }
    }

    /// Restores attributes from a currency and a JSON object of strings.
    pub fn stored(currency: Option<&'a str>, json: Option<&'a str>) -> Attributes<'a> {
        Attributes {
            currency: currency.unwrap_or_default(),
            json,
            ..Attributes::default()
        }
    }

    /// Returns the unit's anonymous id, if the row also has its user id.
    pub fn anonymous_id(&self) -> Option<&'a str> {
        self.anonymous_id
    }

    /// Returns the currency of the value, if it is given as a code of three letters.
    pub fn currency(&self) -> Option<&'a str> {
        Some(self.currency)
            .filter(|code| code.len() == 3 && code.bytes().all(|byte| byte.is_ascii_alphabetic()))
    }

    /// Returns the feature flag that an exposure is for.
    pub fn flag(&self) -> Option<&'a str> {
        let is_boolean = |cell: &str| {
            ["0", "1", "true", "false"]
                .iter()
                .any(|word| word.eq_ignore_ascii_case(cell))
        };
        Some(self.record?.get(Field::Flag))
            .filter(|cell| !cell.is_empty() && !is_missing(cell) && !is_boolean(cell))
    }

    /// Returns an attribute. `country` also finds `properties.country`, and case is ignored.
    pub fn get(&self, name: &str) -> Option<String> {
        if let Some(currency) = self.currency().filter(|_| name == "currency") {
            return Some(currency.to_ascii_uppercase());
        }
        let Some(record) = self.record else {
            let all = self.parsed.get_or_init(|| {
                self.json
                    .and_then(|json| serde_json::from_str(json).ok())
                    .unwrap_or_default()
            });
            return all
                .iter()
                .filter_map(|(column, value)| Some((rank(column, name)?, column, value)))
                .min()
                .map(|found| found.2.clone());
        };
        let columns = record.layout.names().iter().enumerate();
        let found = columns.filter_map(|(index, column)| {
            Some((rank(column, name)?, column, usable(record, index)?))
        });
        found.min().map(|found| found.2)
    }

    /// Returns whether a row of a file has a column for an attribute, even if its cell is empty.
    pub fn has_column(&self, name: &str) -> bool {
        self.record.is_some_and(|record| {
            record
                .layout
                .names()
                .iter()
                .any(|column| rank(column, name).is_some())
        })
    }

    /// Returns the attributes of a row of a file, by column.
    pub fn all(&self) -> BTreeMap<&'a str, String> {
        let Some(record) = self.record else {
            return BTreeMap::new();
        };
        let columns = record
            .layout
            .names()
            .iter()
            .enumerate()
            .filter(|(index, _)| record.layout.is_attribute(*index));
        columns
            .filter_map(|(index, name)| Some((name.as_str(), usable(record, index)?)))
            .collect()
    }
}

/// Returns a cell, unless it is missing, too long or has control characters.
fn usable(record: &Record<'_>, column: usize) -> Option<String> {
    Some((record.cell)(column))
        .filter(|cell| !cells::is_missing_name(cell) && cells::text(cell).is_ok())
}
