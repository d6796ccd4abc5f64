//! The QRP tables that a servent sends and merges.

use super::{CloseReason, Servent};
use crate::{
    Config, Guid, Keywords, LinkId, Nanos, Role, Turn,
    qrp::{self, MAX_BITS, Table, Width},
    wire::{Header, kind},
};
use holdfast_planted::planted;
use std::sync::Arc;

/// The minimum number of slots per keyword in a leaf's table, up to the maximum table size.
const SLOTS_PER_WORD: usize = 8;
/// The maximum fill ratio of a leaf's table. A fuller table would attract all queries, which is typical of spammers.
const MAX_FILL: f64 = 0.9;

/// A servent's QRP tables.
#[derive(Debug)]
pub(super) struct Tables {
    /// The merged tables, present only on an ultrapeer.
    merged: Option<Box<Merged>>,
    /// The cached messages that transfer the full table to a new link.
    full_transfer: Option<(Width, Arc<[Vec<u8>]>)>,
}

#[derive(Debug)]
struct Merged {
    /// The keywords of local files.
    own: Table,
    /// The keywords of local files and of all leaves. Removed keywords remain until the next publication.
    current: Table,
    /// The table last published to all neighbours.
    published: Table,
    has_changed: bool,
    publish_at: Nanos,
    /// Whether any leaf lacks the Holdfast extensions. If so, a query matches when most of its keywords are present.
    has_plain_leaves: bool,
}

impl Tables {
    pub fn new(config: &Config) -> Tables {
        let merged = (config.role == Role::Ultrapeer).then(|| {
            let own = Table::new(config.table_bits, []);
            let current = own.clone();
            let published = own.clone();
            Box::new(Merged {
                own,
                current,
                published,
                has_changed: false,
                publish_at: 0,
                has_plain_leaves: false,
            })
        });
        Tables {
            merged,
            full_transfer: None,
        }
    }

    /// Returns false if none of an ultrapeer's own files can match. This avoids an index lookup.
    #[inline]
    pub fn may_match_own(&self, keywords: &Keywords) -> bool {
        self.merged
            .as_ref()
            .is_none_or(|merged| keywords.are_all_in(|hash| merged.own.has(hash)))
    }

    /// Returns false if neither the ultrapeer nor any of its leaves can match. This avoids a lookup in each leaf's
    /// table.
    #[inline]
    pub fn may_match(&self, keywords: &Keywords) -> bool {
        self.merged.as_ref().is_none_or(|merged| {
            if merged.has_plain_leaves {
                keywords.are_mostly_in(|hash| merged.current.has(hash))
            } else {
                keywords.are_all_in(|hash| merged.current.has(hash))
            }
        })
    }
}

impl Servent {
    fn leaf_table(&self) -> Table {
        let hashes = self.library.hashes();
        // If the table were smaller than the ultrapeer's, each keyword would set several slots there.
        let bits = (hashes.len() * SLOTS_PER_WORD).next_power_of_two().ilog2() as u8;
        Table::new(bits.clamp(self.config.table_bits, MAX_BITS), hashes)
    }

    /// Sends the full table to a peer, if it accepts tables.
    pub(super) fn send_table(&mut self, turn: &mut Turn<'_>, to: LinkId) {
        let Some(width) = self.links.get(to).and_then(|link| link.peer.table_width) else {
            return;
        };
        let parts = match self.tables.full_transfer.take() {
            Some((cached_width, parts)) if cached_width == width => parts,
            _ => {
                let published = self
                    .tables
                    .merged
                    .as_ref()
                    .map(|merged| merged.published.clone());
                let table = published.unwrap_or_else(|| self.leaf_table());
                [qrp::reset(table.bits())]
                    .into_iter()
                    .chain(qrp::patch(None, &table, width))
                    .collect()
            }
        };
        let skipped = usize::from(planted!("patch-before-reset"));
        self.send_parts(turn, to, &parts[skipped..]);
        self.tables.full_transfer = Some((width, parts));
    }

    fn send_parts(&mut self, turn: &mut Turn<'_>, to: LinkId, parts: &[Vec<u8>]) {
        for part in parts {
            let header = Header::direct(Guid::random(turn.rng), kind::TABLE);
            self.send(turn, to, header, part);
        }
    }

    pub(super) fn on_new_library(&mut self, turn: &mut Turn<'_>) {
        self.tables.full_transfer = None;
        let Some(merged) = &mut self.tables.merged else {
            return self
                .links
                .ultrapeers
                .clone()
                .into_iter()
                .for_each(|to| self.send_table(turn, to));
        };
        merged.own = Table::new(self.config.table_bits, self.library.hashes());
        merged.current = merged.current.clone().with([&merged.own]);
        self.record_change(turn);
    }

    pub(super) fn on_table(
        &mut self,
        turn: &mut Turn<'_>,
        from: LinkId,
        payload: &[u8],
    ) -> Result<(), CloseReason> {
        let (Some(link), Some(merged)) = (self.links.get_mut(from), &mut self.tables.merged) else {
            return Ok(());
        };
        let patched = link
            .table
            .take(payload)
            .map_err(|error| CloseReason(413, error.to_string()))?;
        let (Some(bytes), Some(table)) = (patched, link.table.table()) else {
            return Ok(());
        };
        if link.peer.role == Role::Leaf {
            if table.fill() > MAX_FILL {
                return Err(CloseReason(
                    413,
                    "a QRP table that is almost full".to_owned(),
                ));
            }
            merged.current = merged.current.clone().with([table]);
            merged.has_plain_leaves |= !link.peer.has_extensions;
            if !planted!("leaf-words-unpublished") {
                self.record_change(turn);
            }
        }
        // A small compressed patch can be expensive to apply.
        self.charge(turn, from, bytes / 2)
    }

    pub(super) fn on_leaf_closed(&mut self, turn: &Turn<'_>) {
        self.record_change(turn);
    }

    fn record_change(&mut self, turn: &Turn<'_>) {
        if let Some(merged) = &mut self.tables.merged {
            merged.has_changed = true;
            self.timers.maintain_by(merged.publish_at.max(turn.now));
        }
    }

    /// Sends table changes to the neighbours if an update is due.
    pub(super) fn publish_table(&mut self, turn: &mut Turn<'_>) {
        let Some(merged) = self
            .tables
            .merged
            .as_mut()
            .filter(|merged| merged.has_changed)
        else {
            return;
        };
        if turn.now < merged.publish_at {
            return self.timers.maintain_by(merged.publish_at);
        }
        let leaves = || self.links.of(Role::Leaf);
        merged.current = merged
            .own
            .clone()
            .with(leaves().filter_map(|leaf| leaf.table.table()));
        merged.has_plain_leaves = leaves().any(|leaf| !leaf.peer.has_extensions);
        merged.has_changed = false;
        if merged.current == merged.published {
            return;
        }
        merged.publish_at = turn.now + self.config.table_period;
        self.tables.full_transfer = None;
        let old = std::mem::replace(&mut merged.published, merged.current.clone());
        let new = merged.current.clone();
        for width in [Width::Flips, Width::Nibbles] {
            let recipients = self
                .links
                .of(Role::Ultrapeer)
                .filter(|link| link.peer.table_width == Some(width));
            let recipients: Vec<LinkId> = recipients.map(|link| link.id).collect();
            if !recipients.is_empty() {
                let parts = qrp::patch(Some(&old), &new, width);
                recipients
                    .into_iter()
                    .for_each(|to| self.send_parts(turn, to, &parts));
            }
        }
    }
}
