//! The ids, cursors and versions of earlier responses, which later requests refer to.
//!
//! A field is stored under `service.field`. If it belongs to the response itself or to an item of its list, it is also
//! stored under `template/field`, such as `/v1/crawl/jobs/id`. A text response is stored under the operation's id.

use super::{catalog::Endpoint, transport::Response};
use serde_json::Value;
use std::{collections::BTreeMap, sync::Mutex};

/// The number of values that are kept for each key. It is small, so that requests meet the same objects.
const MAX_VALUES: usize = 5;
const MAX_FIELD_BYTES: usize = 400;
const MAX_TEXT_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(super) struct Memory(Mutex<BTreeMap<String, Vec<Value>>>);

impl Memory {
    pub fn recall(&self, key: &str) -> Vec<Value> {
        let values = self.0.lock().expect("no panic under this lock");
        values.get(key).cloned().unwrap_or_default()
    }

    /// Stores the values of a successful response.
    pub fn harvest(&self, endpoint: &Endpoint, response: &Response) {
        if let Some(tag) = response.header("etag") {
            self.store(format!("{}.etag", endpoint.service), &tag.into());
        }
        if let Some(json) = &response.json {
            self.harvest_fields(endpoint, json, 0);
        } else if (1..MAX_TEXT_BYTES).contains(&response.body.len()) {
            self.store(endpoint.id().to_owned(), &response.text().into());
        }
    }

    fn harvest_fields(&self, endpoint: &Endpoint, value: &Value, depth: usize) {
        if let Value::Array(items) = value {
            for item in items.iter().take(MAX_VALUES).rev() {
                self.harvest_fields(endpoint, item, depth);
            }
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            let is_short = field
                .as_str()
                .is_some_and(|text| text.len() <= MAX_FIELD_BYTES);
            if !is_short && !field.is_number() {
                self.harvest_fields(endpoint, field, depth + 1);
                continue;
            }
            self.store(format!("{}.{name}", endpoint.service), field);
            if depth <= 1 {
                self.store(format!("{}/{name}", endpoint.template), field);
            }
        }
    }

    fn store(&self, key: String, value: &Value) {
        let mut all = self.0.lock().expect("no panic under this lock");
        let values = all.entry(key).or_default();
        if !values.contains(value) {
            values.insert(0, value.clone());
            values.truncate(MAX_VALUES);
        }
    }
}
