//! Hosts with several addresses (BEP 45): choosing a local node for a request, and running a request on each in turn.

use super::Driver;
use crate::{
    error::DhtError,
    pending::{Pending, Rounds},
    republish::SPACING,
};
use holdfast_kademlia::{Nanos, Request};
use rand::RngExt;

/// Maximum number of nodes that run a request in turn: as many as the authors of BEP 45 have run.
pub(super) const MAX_TURNS: usize = 256;
/// Maximum number of nodes checked to find one that gets responses.
const LOOKED_AT: u32 = 256;

impl Driver {
    /// Picks a random node or, if it has had no recent responses, the next one that has (BEP 45, "Determining
    /// Connectivity").
    pub(super) fn any_node(&mut self, now: Nanos) -> u32 {
        let count = self.locals.len() as u32;
        if count == 1 {
            return 0;
        }
        let lot = self.rng.random_range(0..count);
        let mut nodes = (lot..count).chain(0..lot).take(LOOKED_AT as usize);
        let responsive = nodes.find(|node| self.locals[*node as usize].has_recent_response(now));
        responsive.unwrap_or(lot)
    }

    /// Returns the turns of all nodes after the first, if there are any.
    pub(super) fn rounds(&self, request: &Request, is_republished: bool) -> Option<Box<Rounds>> {
        let left = 1..self.locals.len() as u32;
        (!left.is_empty()).then(|| {
            Box::new(Rounds {
                request: request.clone(),
                is_republished,
                left,
                started: 0,
                named: Vec::new(),
            })
        })
    }

    /// Ends a node's turn, successful or not, and schedules the next after a delay. After the last turn, reports the
    /// outcome, or the error if all nodes failed.
    pub(super) fn next_turn(&mut self, now: Nanos, mut pending: Pending, error: Option<DhtError>) {
        if !pending.has_more() {
            let outcome = match error {
                Some(error) if pending.outcome.reports.is_empty() => Err(error),
                _ => Ok(pending.outcome),
            };
            if let Some(reply) = pending.reply {
                let _ = reply.send(outcome);
            }
            return;
        }
        pending.end_turn();
        let number = self.next_number;
        self.next_number += 1;
        let at = now.saturating_add(SPACING);
        self.spaced.insert((at, number), pending);
    }

    /// Starts the turns that are due.
    pub(super) fn take_turns(&mut self, now: Nanos) {
        while let Some(entry) = self.spaced.first_entry()
            && entry.key().0 <= now
        {
            let pending = entry.remove();
            if !pending.is_given_up() {
                self.take_turn(now, pending);
            }
        }
    }

    fn take_turn(&mut self, now: Nanos, mut pending: Pending) {
        let Some((rounds, node)) = pending.rounds.as_mut().and_then(|rounds| {
            let node = rounds.left.next()?;
            Some((rounds, node))
        }) else {
            // Republishing was cancelled in the meantime.
            return self.next_turn(now, pending, None);
        };
        let request = rounds.request.clone();
        pending.node = node;
        // If the republish limit is reached, the entry is stored only this once.
        pending.keep = if rounds.is_republished {
            self.keep_by(now, node, &request)
        } else {
            None
        };
        pending.deadline = now.saturating_add(self.lookup_timeout);
        if let Err((pending, error)) = self.begin(now, pending, &request) {
            tracing::warn!(node, %error, "failed to start the request on one of the local DHT nodes");
            if let Some(key) = pending.keep {
                self.republisher.stored(now, key, 0);
            }
            self.next_turn(now, *pending, Some(error));
        }
    }
}
