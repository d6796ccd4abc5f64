//! Joins the anonymous ids of visitors to the user ids that they get when they log in.

use crate::join::{Key, key};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a stored event that links its unit, an anonymous id, to the user in its `id`.
pub const ALIAS_EVENT: &str = "$alias";

/// The user of each anonymous id. An id that several users share belongs to none.
#[derive(Clone, Debug, Default)]
pub struct Aliases(BTreeMap<Key, Option<Key>>);

impl Aliases {
    /// Records that both ids appeared in one row. Returns whether that is new.
    pub fn link(&mut self, anonymous: &str, user: &str) -> bool {
        let before = self.0.len();
        let user = Some(key(user));
        let known = self.0.entry(key(anonymous)).or_insert(user);
        let is_shared = known.is_some() && *known != user;
        if is_shared {
            *known = None;
        }
        is_shared || self.0.len() > before
    }

    /// Returns the usable links. An id that is also some user's is not joined to another.
    pub(crate) fn resolved(&self) -> BTreeMap<Key, Key> {
        let links = || {
            self.0
                .iter()
                .filter_map(|(anonymous, user)| Some((*anonymous, (*user)?)))
        };
        let users: BTreeSet<Key> = links().map(|(_, user)| user).collect();
        links()
            .filter(|(anonymous, _)| !users.contains(anonymous))
            .collect()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.len() * 128
    }
}
