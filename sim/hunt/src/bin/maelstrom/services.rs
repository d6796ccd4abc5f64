//! Key-value services available to nodes: `lin-kv`, `seq-kv` and `lww-kv`. All are linearizable, which is stronger than
//! the last two guarantee.

use serde_json::{Value, json};
use std::collections::BTreeMap;

pub struct Service {
    pub name: &'static str,
    values: BTreeMap<String, Value>,
}

impl Service {
    pub fn all() -> Vec<Service> {
        let service = |name| Service {
            name,
            values: BTreeMap::new(),
        };
        ["lin-kv", "seq-kv", "lww-kv"].map(service).into()
    }

    pub fn handle(&mut self, request: &Value) -> Value {
        let key = request["key"].to_string();
        let missing = json!({"type": "error", "code": 20, "text": "key does not exist"});
        match request["type"].as_str().unwrap_or_default() {
            "read" => match self.values.get(&key) {
                Some(value) => json!({"type": "read_ok", "value": value}),
                None => missing,
            },
            "write" => {
                self.values.insert(key, request["value"].clone());
                json!({"type": "write_ok"})
            }
            "cas" => {
                let may_create = request["create_if_not_exists"] == true;
                match self.values.get(&key) {
                    None if !may_create => return missing,
                    Some(value) if *value != request["from"] => {
                        let text = format!("expected {}, but had {value}", request["from"]);
                        return json!({"type": "error", "code": 22, "text": text});
                    }
                    _ => {}
                }
                self.values.insert(key, request["to"].clone());
                json!({"type": "cas_ok"})
            }
            other => {
                json!({"type": "error", "code": 10, "text": format!("{other} is not supported")})
            }
        }
    }
}
