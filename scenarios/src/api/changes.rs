//! Records when changes may take effect, so that a check can tell whether another client has interfered.

use super::request::Request;
use percent_encoding::percent_decode_str;
use std::{
    sync::{Mutex, MutexGuard},
    time::Duration,
};

#[derive(Default)]
pub(super) struct ChangeLog(Mutex<Vec<Change>>);

/// A change's position in the log.
#[derive(Clone, Copy)]
pub(super) struct ChangeId(usize);

struct Change {
    service: &'static str,
    /// The collection and the name of the object, if the path has them.
    object: Option<(&'static str, String)>,
    began: Duration,
    /// `None` while the request is in flight, and forever if its outcome is unknown.
    ended: Option<Duration>,
}

impl ChangeLog {
    pub fn begin(&self, request: &Request<'_>, now: Duration) -> ChangeId {
        let endpoint = request.endpoint;
        let collection = endpoint.template.split_once('{').map(|(start, _)| start);
        let object = collection.and_then(|collection| {
            let name = request.path.strip_prefix(collection)?.split('/').next()?;
            let name = percent_decode_str(name).decode_utf8_lossy();
            Some((collection, name.to_lowercase()))
        });

        let mut changes = self.changes();
        changes.push(Change {
            service: endpoint.service,
            object: object.filter(|_| endpoint.is_documented()),
            began: now,
            ended: None,
        });
        ChangeId(changes.len() - 1)
    }

    pub fn end(&self, id: ChangeId, now: Duration) {
        self.changes()[id.0].ended = Some(now);
    }

    /// Returns whether no other change can have affected this change's object since it began.
    pub fn is_undisturbed(&self, id: ChangeId) -> bool {
        let changes = self.changes();
        let own = &changes[id.0];
        changes.iter().enumerate().all(|(index, other)| {
            let is_earlier = other.ended.is_some_and(|ended| ended < own.began);
            let is_sibling = match (&own.object, &other.object) {
                (Some(own), Some(other)) => own.0 == other.0 && own.1 != other.1,
                _ => false,
            };
            index == id.0 || other.service != own.service || is_earlier || is_sibling
        })
    }

    fn changes(&self) -> MutexGuard<'_, Vec<Change>> {
        self.0.lock().expect("no panic under this lock")
    }
}
