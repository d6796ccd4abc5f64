//! The progress and the result of a change by query.

use super::reply::Object;
use crate::error::SearchError;
use holdfast_fulltext::{Effect, Error, ErrorKind};
use serde_json::json;

#[derive(Default)]
pub(super) struct Tally {
    continues_after_conflicts: bool,
    pub total: usize,
    pub done: usize,
    pub noops: usize,
    pub batches: u64,
    created: u64,
    updated: u64,
    deleted: u64,
    conflicts: u64,
    pub failures: Vec<Object>,
    pub status: u16,
    pub elapsed_ms: i64,
}

impl Tally {
    pub fn new(total: usize, continues_after_conflicts: bool) -> Tally {
        Tally {
            total,
            continues_after_conflicts,
            ..Tally::default()
        }
    }

    pub fn add(&mut self, result: Result<Effect, SearchError>, named: Object) {
        let is_conflict = matches!(
            result,
            Err(SearchError::Index(Error {
                kind: ErrorKind::Conflict,
                ..
            }))
        );
        self.conflicts += u64::from(is_conflict);
        match result {
            Ok(Effect::Created) => self.created += 1,
            Ok(Effect::Deleted) => self.deleted += 1,
            Ok(Effect::NotFound) => self.noops += 1,
            Ok(_) => self.updated += 1,
            Err(_) if is_conflict && self.continues_after_conflicts => {}
            Err(rejection) => {
                let (status, cause) = super::reply::describe(&rejection);
                self.status = self.status.max(status);
                self.failures
                    .push(named.with("cause", cause).with("status", status));
            }
        }
    }

    pub fn counts(&self) -> Object {
        Object::default()
            .with("total", self.total)
            .with("created", self.created)
            .with("updated", self.updated)
            .with("deleted", self.deleted)
            .with("batches", self.batches)
            .with("version_conflicts", self.conflicts)
            .with("noops", self.noops)
            .with("retries", json!({"bulk": 0, "search": 0}))
    }

    pub fn describe(&self) -> Object {
        self.counts()
            .with("took", self.elapsed_ms)
            .with("timed_out", false)
            .list("failures", &self.failures)
    }
}
