//! The stored properties of a bucket, and their defaults.

use super::parts;
use crate::extended;
use holdfast_api::{Consistency, Problem, ReplyBody, call::json_reply, table::Call};
use holdfast_journal::Quorum;
use http::Response;
use serde_json::{Map, Value, json};

pub(super) const ALLOW_MULT: &str = "allow_mult";

/// The properties of one bucket that differ from the defaults.
#[derive(Default)]
pub struct Properties(Map<String, Value>);

pub(super) fn defaults() -> Value {
    json!({
        ALLOW_MULT: true, "last_write_wins": false, "dvv_enabled": true,
        "r": "quorum", "w": "quorum", "dw": "quorum", "rw": "quorum", "pr": 0, "pw": 0,
        "basic_quorum": false, "notfound_ok": true, "precommit": [], "postcommit": [], "search": false,
    })
}

pub(super) fn to_quorum(value: &Value) -> Option<Quorum> {
    match value {
        Value::String(word) if word.parse::<u64>().is_err() => Quorum::parse(word),
        number => Some(Quorum::Nodes(usize::try_from(number.as_u64()?).ok()?)),
    }
}

impl Properties {
    /// Reads this node's copy, so that it needs no quorum.
    pub async fn of(call: &Call<'_>) -> Result<Properties, Problem> {
        let (bucket, _) = parts(call)?;
        let read = call.backend.read_tables(Consistency::Stale, move |reader| {
            extended::properties(reader, &bucket)
        });
        Ok(Properties(read.await?))
    }

    pub fn quorum(&self, name: &str) -> Option<Quorum> {
        self.0.get(name).and_then(to_quorum)
    }

    pub fn allows_siblings(&self) -> bool {
        !self.0.contains_key(ALLOW_MULT)
    }

    pub fn to_reply(&self) -> Response<ReplyBody> {
        let mut all = defaults();
        self.0
            .iter()
            .for_each(|(name, value)| all[name] = value.clone());
        json_reply(&json!({"props": all}))
    }
}
