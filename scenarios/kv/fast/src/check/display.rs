//! Formats operations for reports.

use super::kv::{Body, Call, Found, Operation, Response};
use std::fmt;

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::Put { key, value } => write!(f, "put {key} = {value}"),
            Call::PutMany { from, values } => write!(f, "put {from}.. = {values:?}"),
            Call::Delete { key } => write!(f, "delete {key}"),
            Call::CompareAndSet {
                key,
                expected,
                value,
            } => write!(f, "put {key} = {value} if mod rev is {expected}"),
            Call::Get { key } => write!(f, "get {key}"),
            Call::Range { from, to } => write!(f, "range {from}..{to}"),
        }
    }
}

impl fmt::Display for Found {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Found {
            key,
            value,
            modified,
        } = self;
        write!(f, "{key} = {value} (mod rev {modified})")
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.body {
            Body::Put => write!(f, "done")?,
            Body::Deleted(true) => write!(f, "removed")?,
            Body::Deleted(false) => write!(f, "not found")?,
            Body::CompareAndSet(true) => write!(f, "comparison succeeded")?,
            Body::CompareAndSet(false) => write!(f, "comparison failed")?,
            Body::Read(found) if found.is_empty() => write!(f, "no keys")?,
            Body::Read(found) => {
                let found: Vec<String> = found.iter().map(Found::to_string).collect();
                write!(f, "{}", found.join(", "))?;
            }
        }
        write!(f, " (at rev {})", self.revision)
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ns: u64| ns as f64 / 1e9;
        // Clients, like nodes, are indexed from 0 and displayed from 1.
        let client = self.client + 1;
        let called = seconds(self.called);
        write!(f, "client {client} at {called:.6} s: {}", self.call)?;
        match &self.returned {
            Some((at, response)) => write!(f, " -> {response} at {:.6} s", seconds(*at)),
            None => write!(f, ", no response"),
        }
    }
}
