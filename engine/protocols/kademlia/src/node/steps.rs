//! Drives lookups: sends queries, handles responses, sends store requests and completes the lookup.

use super::{LookupReason, Node};
use crate::{
    krpc::{Contact, Endpoint, Reply},
    lookup::{Stage, State, Token},
    output::{Event, LookupId, Outbox},
    rpc::{Purpose, Rpc},
    time::Nanos,
};
use holdfast_planted::planted;
use rand::Rng;

/// The maximum number of contacts accepted from one response.
const MAX_NAMED: usize = 32;

impl<A: Endpoint> Node<A> {
    pub(super) fn on_step_reply(
        &mut self,
        now: Nanos,
        id: LookupId,
        rpc: &Rpc<A>,
        reply: &Reply<'_>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let config = self.config.clone();
        let own = self.id;
        let Some(lookup) = self.lookup(id) else {
            return;
        };
        let contact = Contact {
            id: rpc.id.unwrap_or(reply.id),
            address: rpc.to,
        };
        let Some((path, index)) = lookup.find(&contact) else {
            return;
        };
        if lookup.paths[path][index].state == State::Responded {
            // Both the original query and its retry got a response.
            return;
        }
        let step = lookup.record_response(path, index, rpc.sent, now);
        lookup.paths[path][index].token = Token::of(reply.token);
        lookup.note_version(contact.address, &reply.item);
        let named = A::contacts(reply);
        let mut unverified = Vec::new();
        for contact in named
            .into_iter()
            .flat_map(|named| named.iter())
            .take(MAX_NAMED)
        {
            if contact.id != own {
                lookup.offer(path, contact, step, &config);
            }
            if planted!("unverified-contacts") {
                unverified.push(contact);
            }
        }
        lookup.take_values(contact, reply, out);
        for contact in unverified {
            self.table.record_response(now, contact, None, &config);
        }
        self.advance(now, id, rng, out);
    }

    /// Sends a lookup's next queries or store requests, and completes it when nothing remains.
    pub(super) fn advance(
        &mut self,
        now: Nanos,
        id: LookupId,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let config = self.config.clone();
        loop {
            let Some(lookup) = self.lookup(id) else {
                return;
            };
            let Some(contact) = lookup.next(now, &config) else {
                break;
            };
            let request = lookup.request.clone();
            let target = lookup.target;
            let to = (contact.address, Some(contact.id));
            let call = request.step_call(target);
            if !self.send_query(now, to, Purpose::Step(id), call, rng, out)
                && let Some(lookup) = self.lookup(id)
                && let Some((path, index)) = lookup.find(&contact)
            {
                lookup.worsen(path, index, now, State::Failed);
            }
        }
        let Some(lookup) = self.lookup(id) else {
            return;
        };
        if lookup.stage == Stage::Finding && lookup.is_search_done(&config) {
            lookup.found_after = now - lookup.began;
            lookup.stage = Stage::Storing;
            let request = lookup.request.clone();
            let target = lookup.target;
            let holders = lookup.holders(&config);
            let own = self.items.get(now, target, None);
            let own = own.and_then(|item| item.sequence);
            let missed = self.lookup(id).map(|lookup| lookup.missed(own));
            let missed = missed.unwrap_or_default();
            for (contact, token) in holders {
                let stored = missed.iter().find(|(at, _)| *at == contact.address);
                let stored = stored.map(|(_, sequence)| *sequence);
                let Some(call) = request.store_call(token.bytes(), self.port, stored) else {
                    continue;
                };
                let to = (contact.address, Some(contact.id));
                if self.send_query(now, to, Purpose::Store(id), call, rng, out)
                    && let Some(lookup) = self.lookup(id)
                {
                    lookup.awaited += 1;
                }
            }
        }
        let Some(lookup) = self.lookup(id) else {
            return;
        };
        if lookup.stage == Stage::Storing && lookup.awaited == 0 {
            self.end(now, id, rng, out);
        }
    }

    pub(super) fn store_ended(
        &mut self,
        now: Nanos,
        id: LookupId,
        rejection: Option<i64>,
        rng: &mut dyn Rng,
        out: &mut Outbox<A>,
    ) {
        let Some(lookup) = self.lookup(id) else {
            return;
        };
        lookup.awaited = lookup.awaited.saturating_sub(1);
        match rejection {
            None => lookup.stored += 1,
            Some(number) => lookup.record_rejection(number),
        }
        self.advance(now, id, rng, out);
    }

    fn end(&mut self, now: Nanos, id: LookupId, rng: &mut dyn Rng, out: &mut Outbox<A>) {
        let index = self.lookups.iter().position(|(_, lookup)| lookup.id == id);
        let Some(index) = index else { return };
        let (reason, lookup) = self.lookups.swap_remove(index);
        self.forget_waiting(id);
        if self.lookups.is_empty() {
            self.lookups = Vec::new();
        }
        match reason {
            LookupReason::Requested => {
                let finished = lookup.finished(now, &self.config);
                out.events.push(Event::Finished(Box::new(finished)));
            }
            LookupReason::Join => {
                self.joining = Some(0);
                self.fill_next(now, rng, out);
            }
            LookupReason::Refresh => self.fill_next(now, rng, out),
        }
    }
}
