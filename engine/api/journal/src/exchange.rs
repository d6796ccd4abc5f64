//! Anti-entropy: nodes announce the writes that they hold, and pull those that they lack. It needs no leader, and tolerates lost and
//! duplicated messages.

use crate::{
    Journal, Ticket, encode,
    journal::TIMEOUT,
    message::{Envelope, Message, Status},
};
use bytes::Bytes;
use holdfast_api::{Problem, ProblemKind};
use holdfast_host::race::{First, first};
use holdfast_tables::merge::Fragment;
use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};
use tokio::sync::broadcast::{self, error::RecvError};

/// The time for which a write may be pending before it is announced. A healthy cluster commits it sooner.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(100);
/// The interval between two announcements of the same writes.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between two queries, while a request waits for peers.
const QUERY_INTERVAL: Duration = Duration::from_millis(20);
/// The size after which a message takes no further fragment, and the maximum size of a fragment. Gossip carries 64 KiB.
const MESSAGE_BYTES: usize = 28 << 10;
/// The maximum number of actors in a status. The others follow once these are committed.
const MAX_ACTORS: usize = 1024;

/// The start of an entry that is being received, by actor.
type Partials = BTreeMap<u64, (u64, Vec<u8>)>;

impl Journal {
    fn topic(&self) -> String {
        format!("journal/{}", self.0.service)
    }

    fn send(&self, peer: Option<u64>, message: Message) {
        let envelope = Envelope {
            topic: self.topic(),
            from: self.role_status().id,
            message,
        };
        let bytes = encode(&envelope).into();
        match peer {
            Some(peer) => self.0.gossip.send_to(peer, &bytes),
            None => self.0.gossip.broadcast(&bytes),
        }
    }

    fn status(&self, other_actors: impl IntoIterator<Item = u64>) -> Status {
        let stored = self.positions().stored;
        let queue = self.queue();
        let actors = queue
            .actors()
            .take(MAX_ACTORS)
            .chain([self.0.actor])
            .chain(other_actors);
        Status {
            reply_to: 0,
            merged: 0,
            stored: actors
                // Only stored writes are reported, because the peer counts this status towards a write quorum.
                .map(|actor| (actor, queue.last_sequence_up_to(actor, stored)))
                .collect(),
        }
    }

    /// Announces writes that stay pending.
    pub(crate) async fn announce(&self) {
        let host = &self.0.backend.host;
        loop {
            let before = self
                .wait_for(|progress| progress.committed < progress.stored)
                .await;
            host.sleep(ANNOUNCE_DELAY).await;
            let now = self.positions();
            if now.committed < before.stored {
                self.send(None, Message::Status(self.status([])));
                first(
                    self.wait_for(|progress| progress.stored > now.stored),
                    host.sleep(ANNOUNCE_INTERVAL),
                )
                .await;
            }
        }
    }

    /// Handles the peers' messages.
    pub(crate) async fn listen(&self, mut messages: broadcast::Receiver<Bytes>) {
        let prefix = encode(&self.topic());
        let mut partials = Partials::new();
        loop {
            match messages.recv().await {
                Ok(bytes) if bytes.starts_with(&prefix) => {
                    if let Ok(Envelope { from, message, .. }) = postcard::from_bytes(&bytes) {
                        self.handle(from, message, &mut partials).await;
                    }
                }
                // Messages lost to lag need no recovery, since announcements and queries are repeated.
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            }
        }
    }

    async fn handle(&self, peer: u64, message: Message, partials: &mut Partials) {
        let (query, status) = match message {
            Message::Status(status) => (None, status),
            Message::Query(query, status) => (Some(query), status),
            Message::Pull {
                actor,
                after,
                partial,
            } => return self.send_fragments(peer, actor, after, partial),
            Message::Fragments { after, fragments } => {
                if let Some(actor) = self.receive_fragments(after, fragments, partials) {
                    self.pull(peer, actor, partials);
                }
                return;
            }
        };

        let actors = Vec::from_iter(status.stored.keys().copied());
        // Refresh before comparing, so that writes that this node's tables already have are not pulled.
        let Ok(merged) = self.refresh(actors.clone()).await else {
            return;
        };
        partials.retain(|actor, (sequence, _)| *sequence > self.queue().last_sequence(*actor));
        for (actor, sequence) in &status.stored {
            if self.queue().last_sequence(*actor) < *sequence {
                self.pull(peer, *actor, partials);
            }
        }
        if let Some(reply_to) = query {
            self.send(
                Some(peer),
                Message::Status(Status {
                    reply_to,
                    merged,
                    ..self.status(actors)
                }),
            );
        } else if status.reply_to != 0 {
            self.0
                .peers
                .send_modify(|peers| drop(peers.insert(peer, status)));
        }
    }

    fn pull(&self, peer: u64, actor: u64, partials: &Partials) {
        let after = self.queue().last_sequence(actor);
        let partial = partials
            .get(&actor)
            .map_or((0, 0), |(sequence, bytes)| (*sequence, bytes.len()));
        self.send(
            Some(peer),
            Message::Pull {
                actor,
                after,
                partial,
            },
        );
    }

    fn send_fragments(&self, peer: u64, actor: u64, after: u64, (partial, length): (u64, usize)) {
        let mut fragments = Vec::new();
        let mut bytes = 0;
        for pending in self.queue().of_actor(actor, after) {
            // The peer's offset applies only to the write that it names, which may have been committed since.
            let start = if pending.entry.sequence == partial {
                length
            } else {
                0
            };
            let fragment = pending.entry.fragment(start, MESSAGE_BYTES);
            bytes += fragment.part.bytes();
            fragments.push(fragment);
            // A fragment that leaves its write incomplete fills the message, so no later write can overtake it.
            if bytes > MESSAGE_BYTES {
                break;
            }
        }
        if !fragments.is_empty() {
            self.send(Some(peer), Message::Fragments { after, fragments });
        }
    }

    /// Stores the fragments that are next. Returns their actor if there were any, so that duplicates do not multiply.
    fn receive_fragments(
        &self,
        after: u64,
        fragments: Vec<Fragment>,
        partials: &mut Partials,
    ) -> Option<u64> {
        let actor = fragments.first()?.part.actor;
        let last_sequence = self.queue().last_sequence(actor);
        let total = fragments.iter().map(|fragment| fragment.total).sum();
        // Skipped writes are known to be committed only relative to `after`. If this node's number has moved, the
        // response is to an older pull.
        if last_sequence != after || self.admit(total).is_err() {
            return None;
        }

        let mut entries = Vec::new();
        for fragment in fragments {
            let (sequence, bytes) = partials.entry(actor).or_default();
            if *sequence != fragment.part.sequence {
                *sequence = fragment.part.sequence;
                *bytes = Vec::new();
            }
            // The fragment is a duplicate, or follows a lost one. The next status makes this node pull again.
            if bytes.len() != fragment.start {
                return None;
            }
            bytes.extend(&fragment.part.payload);
            if fragment.is_last() {
                let payload = std::mem::take(bytes).into();
                partials.remove(&actor);
                let mut entry = fragment.part;
                entry.payload = payload;
                entries.push(entry);
            }
        }
        self.receive(entries);
        Some(actor)
    }

    /// Queries the peers, also about `actor`, until `is_done` accepts the responses to these queries.
    async fn query_until(
        &self,
        actor: Option<u64>,
        mut is_done: impl AsyncFnMut(BTreeMap<u64, Status>) -> bool,
    ) {
        let first_query = self.0.last_query.load(Ordering::Relaxed) + 1;
        let mut peers = self.0.peers.subscribe();
        loop {
            let query = self.0.last_query.fetch_add(1, Ordering::Relaxed) + 1;
            self.send(None, Message::Query(query, self.status(actor)));
            let mut interval = self.0.backend.host.sleep(QUERY_INTERVAL);
            while let First::One(_) = first(peers.changed(), &mut interval).await {
                let last_query = self.0.last_query.load(Ordering::Relaxed);
                let mut responses = peers.borrow_and_update().clone();
                // A response to an earlier query may predate writes that the caller must see.
                responses.retain(|_, status| (first_query..=last_query).contains(&status.reply_to));
                if is_done(responses).await {
                    return;
                }
            }
        }
    }

    /// Waits until this many peers have stored a write.
    pub(crate) async fn replicated(&self, ticket: Ticket, peers: usize) {
        let has_write =
            move |status: &&Status| status.stored.get(&ticket.actor) >= Some(&ticket.sequence);
        self.query_until(Some(ticket.actor), async move |responses| {
            responses.values().filter(has_write).count() >= peers
        })
        .await;
    }

    /// Fetches the writes of other nodes until this one has all that `nodes` nodes had, counting itself.
    ///
    /// # Errors
    /// `read-timeout` if too few respond, or if this node does not get their committed writes in time.
    pub async fn synchronize(&self, nodes: usize) -> Result<(), Problem> {
        if nodes <= 1 {
            return Ok(());
        }

        // Later responses would be a moving target.
        let mut first_responses: BTreeMap<u64, Status> = BTreeMap::new();
        let journal = self.clone();
        let synchronized = self.query_until(None, async move |responses| {
            for (peer, status) in responses {
                first_responses.entry(peer).or_insert(status);
            }
            let merged = journal.refresh(Vec::new()).await.unwrap_or(0);
            let queue = journal.queue();
            // A peer's status omits most actors whose writes are all committed, so the count of merged writes stands in
            // for them.
            let is_covered = |status: &&Status| {
                status.merged <= merged
                    && status
                        .stored
                        .iter()
                        .all(|(actor, last)| queue.last_sequence(*actor) >= *last)
            };
            first_responses.values().filter(is_covered).count() + 1 >= nodes
        });
        self.0
            .backend
            .host
            .timeout(TIMEOUT, synchronized)
            .await
            .map_err(|_| {
                Problem::new(
                    ProblemKind::ReadTimeout,
                    format!("timed out waiting for the writes of {nodes} nodes"),
                )
            })
    }
}
