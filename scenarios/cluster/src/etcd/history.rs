//! Checks the recorded requests and responses against the history of revisions.
//!
//! Revisions give the order in which requests took effect. The requests are therefore linearizable if each revision has
//! one cause, each response matches the [model](super::model) at its revision, and no response precedes a revision that
//! was observed before its request was sent.

use super::{
    book::{Book, Completion, EMPTY, Notification, Watch},
    describe::{brief, difference, event_difference, list},
    leadership::Leadership,
    leases::{ELECTION, LOCK},
    model::{Keys, States, covers, deletion, pair_of, strip, successor},
    rest::expected_pairs,
    writers::PREFIX,
};
use holdfast_etcd::messages::*;
use holdfast_sim::full::World;
use std::{collections::BTreeSet, ops::Range, time::Duration};

/// The result of a check. An error has the violated property and a description.
type Verdict = Result<(), (&'static str, String)>;

fn ensure(holds: bool, property: &'static str, message: impl FnOnce() -> String) -> Verdict {
    holds.then_some(()).ok_or_else(|| (property, message()))
}

/// Returns the key that has waited longest for a lock or in an election.
fn first_in<'a>(keys: &'a Keys, queue: &str) -> Option<&'a KeyValue> {
    let waiting = keys
        .values()
        .filter(|pair| pair.key.starts_with(queue.as_bytes()));
    waiting.min_by_key(|pair| pair.create_revision)
}

struct History<'a> {
    world: &'a World,
    book: &'a Book,
    states: States,
    /// The events of each revision after [`EMPTY`], with the pairs that they replace.
    events: Vec<Vec<Event>>,
}

pub fn check(world: &World, book: &Book) -> Verdict {
    let received = || book.revisions.iter().map(|revision| &revision.events[..]);
    let states = States::of(received());
    let completed = |(events, base): (&[Event], i64)| {
        let before = states.at(base).expect("it was played");
        let complete = |event: &Event| Event {
            prev_kv: before.get(&pair_of(event).key).cloned(),
            ..event.clone()
        };
        events.iter().map(complete).collect()
    };
    let events = received().zip(EMPTY..).map(completed).collect();
    let history = History {
        world,
        book,
        states,
        events,
    };
    history.check_causes()?;
    (book.watches.iter()).try_for_each(|watch| history.check_watch(watch))?;
    history.check_turns()?;
    history.check_rest_ranges()?;
    let mut missed = book.leases.iter();
    missed.try_for_each(|(id, lease)| {
        lease
            .missed_at
            .map_or(Ok(()), |at| history.check_end(*id, Duration::ZERO..at))
    })
}

impl History<'_> {
    fn events_at(&self, revision: i64) -> &[Event] {
        let index = usize::try_from(revision - EMPTY - 1).ok();
        index
            .and_then(|at| self.events.get(at))
            .map_or(&[], |all| all)
    }

    /// Checks that every response is correct and every revision has exactly one cause.
    fn check_causes(&self) -> Verdict {
        let mut claimed = BTreeSet::new();
        for completion in &self.book.completed {
            self.check_response(completion, &mut claimed)?;
        }
        let mut spent = BTreeSet::new();
        for revision in (EMPTY + 1..=self.book.recorded()).filter(|at| !claimed.contains(at)) {
            let events = self.events_at(revision);
            match events
                .iter()
                .all(|event| pair_of(event).key.starts_with(PREFIX.as_bytes()))
            {
                true => self.check_unanswered(revision, &mut spent)?,
                false if events[0].kind == EventType::DELETE => self.check_revocation(revision)?,
                false if self.is_queueing(revision) => {}
                false => self.check_unanswered(revision, &mut spent)?,
            }
        }
        Ok(())
    }

    fn check_response(&self, completion: &Completion, claimed: &mut BTreeSet<i64>) -> Verdict {
        let invocation = &completion.invocation;
        let revision = completion.revision;
        let node = completion.node + 1;
        let mut response = completion.response.clone();
        let has_changed = strip(&mut response);
        let base = revision - i64::from(has_changed);
        let mut ranges = invocation
            .txn
            .success
            .iter()
            .flat_map(|step| &step.request_range);
        let may_be_stale = ranges.any(|range| range.serializable);
        ensure(
            may_be_stale || base >= invocation.after,
            "linearizability",
            || {
                let known = invocation.after;
                format!(
                    "expected at least revision {known}, which was already observed, got revision {base} from node-{node} for {}",
                    brief(&invocation.txn)
                )
            },
        )?;
        let (right, events) = self.states.play(invocation, base).unzip();
        ensure(right.as_ref() == Some(&response), "model", || {
            let problem = match &right {
                Some(right) => difference(right, &response),
                None => format!("expected an error, got {}", brief(&response)),
            };
            format!(
                "node-{node} at revision {revision}: {problem}, for {}",
                brief(&invocation.txn)
            )
        })?;
        let events = events.unwrap_or_default();
        let received = self.events_at(revision);
        let is_its_own = !has_changed || (events == received && claimed.insert(revision));
        ensure(is_its_own, "linearizability", || {
            if events == received {
                return format!(
                    "expected one request for revision {revision}, got two with {}",
                    list(&events)
                );
            }
            let problem = event_difference(&events, received);
            format!("the events of revision {revision}, which node-{node} acknowledged: {problem}")
        })
    }

    /// Checks that an unanswered request explains a revision. Values are unique, so each request can put its value at
    /// most once.
    fn check_unanswered(&self, revision: i64, spent: &mut BTreeSet<usize>) -> Verdict {
        let received = self.events_at(revision);
        let cause = self.book.unanswered.iter().position(|invocation| {
            let played = || self.states.play(invocation, revision - 1);
            invocation.after < revision && played().is_some_and(|(_, events)| events == received)
        });
        let only_deletes = received.iter().all(|event| event.kind == EventType::DELETE);
        let has_cause = cause.is_some_and(|cause| only_deletes || spent.insert(cause));
        self.world.mark("unanswered-write-happened");
        ensure(has_cause, "never-put", || {
            format!(
                "expected revision {revision} to result from a request that may have succeeded, got {}",
                list(received)
            )
        })
    }

    /// Whether a revision is a single put by a contender for the lock or the election.
    fn is_queueing(&self, revision: i64) -> bool {
        let [event] = self.events_at(revision) else {
            return false;
        };
        let pair = pair_of(event);
        let put = PutRequest {
            key: pair.key.clone(),
            value: pair.value.clone(),
            lease: pair.lease,
            ..PutRequest::default()
        };
        let is_own = |queue: &&str| pair.key == format!("{queue}/{:x}", pair.lease);
        [LOCK, ELECTION].iter().any(is_own)
            && *pair == successor(event.prev_kv.as_ref(), &put, revision)
    }

    /// Checks that a revision deletes all keys of one lease, and not prematurely.
    fn check_revocation(&self, revision: i64) -> Verdict {
        let received = self.events_at(revision);
        let id = received[0].prev_kv.as_ref().map_or(0, |old| old.lease);
        let before = self.states.at(revision - 1).expect("it was played");
        let own = before.values().filter(|pair| pair.lease == id);
        let right = Vec::from_iter(own.map(|pair| deletion(pair, revision)));
        ensure(id != 0 && received == right, "lease-keys", || {
            format!(
                "the revocation of lease {id}: {}",
                event_difference(&right, received)
            )
        })?;

        let earlier_writes = self.book.writes.iter().filter(|(at, _)| *at < revision);
        let after = earlier_writes.map(|(_, sent)| *sent).max();
        let seen_at = self.book.revisions[(revision - EMPTY - 1) as usize].seen_at;
        self.check_end(id, after.unwrap_or_default()..seen_at)
    }

    /// Checks that a lease that ended during `time` had expired or been released.
    fn check_end(&self, id: i64, time: Range<Duration>) -> Verdict {
        let at = time.end;
        let lease = &self.book.leases[&id];
        if lease.released_at.is_some_and(|released| released <= at) {
            return Ok(());
        }
        self.world.mark("lease-expired");
        ensure(at >= lease.promised, "lease-time", || {
            format!(
                "expected lease {id} to last until {:.3?}, got its end by {at:.3?}",
                lease.promised
            )
        })?;

        let leadership = self.world.shared::<Leadership>();
        let deadline = leadership.deadline_after_outages(lease);
        if deadline > lease.promised {
            self.world.mark("lease-outlived-outage");
        }
        ensure(at >= deadline, "lease-after-outage", || {
            format!(
                "expected lease {id} to start again after the loss of quorum and last until {deadline:.3?}, got its end by {at:.3?}"
            )
        })?;
        // An expiry that follows a write in the log cannot come from an earlier leader than that write.
        let earliest = leadership.earliest_expiry(self.world, deadline.max(time.start));
        ensure(at >= earliest, "lease-after-election", || {
            format!(
                "expected the new leader to wait until {earliest:.3?} for a renewal of lease {id}, got its end by {at:.3?}"
            )
        })
    }

    /// Returns the events in these revisions that match a watch request.
    fn due(&self, request: &WatchCreateRequest, first: i64, last: i64) -> Vec<Event> {
        let is_match = |event: &&Event| {
            let filter = match event.kind {
                EventType::PUT => FilterType::NOPUT,
                _ => FilterType::NODELETE,
            };
            covers(&request.key, &request.range_end, &pair_of(event).key)
                && !request.filters.contains(&filter)
        };
        let shown = |event: &Event| Event {
            prev_kv: event.prev_kv.clone().filter(|_| request.prev_kv),
            ..event.clone()
        };
        let all = (first..=last).flat_map(|revision| self.events_at(revision));
        all.filter(is_match).map(shown).collect()
    }

    /// Checks that each response has exactly the events since the previous one, up to a revision boundary.
    fn check_watch(&self, watch: &Watch) -> Verdict {
        let request = &watch.request;
        let node = watch.node + 1;
        let mut next = request.start_revision;
        for received in &watch.received {
            let (events, last, compacting) = match received {
                Notification::Events(events, compacting) => {
                    let last = events.last().expect("it has events");
                    (&events[..], pair_of(last).mod_revision, *compacting)
                }
                Notification::Progress(revision) => (&[][..], *revision, 0),
            };
            let mut due = self.due(request, next, last);
            for (due, event) in due.iter_mut().zip(events) {
                // The previous pair may be gone if the revision was compacted.
                if event.prev_kv.is_none() && pair_of(event).mod_revision <= compacting {
                    due.prev_kv = None;
                }
            }
            ensure(events == due, "watch", || {
                let id = request.watch_id;
                let problem = event_difference(&due, events);
                format!(
                    "watch {id} on node-{node}, after revision {} and up to {last}: {problem}, for {}",
                    next - 1,
                    brief(request)
                )
            })?;
            next = next.max(last + 1);
        }
        Ok(())
    }

    /// Checks that the REST API shows the keys and revisions that etcd's watches have reported.
    fn check_rest_ranges(&self) -> Verdict {
        for (after, reply) in &self.book.rest_ranges {
            let revision = reply["revision"].as_i64().expect("a range has a revision");
            let expected = self
                .states
                .at(revision)
                .map(expected_pairs)
                .unwrap_or_default();
            ensure(
                revision >= *after && reply["kvs"] == expected,
                "both-apis",
                || {
                    format!(
                        "expected a REST range at revision {after} or later with {expected}, got {reply}"
                    )
                },
            )?;
            self.world.mark("rest-range-compared");
        }
        Ok(())
    }

    /// Checks that only the oldest key of a queue becomes the holder and is reported as the leader.
    fn check_turns(&self) -> Verdict {
        for turn in &self.book.turns {
            let first = (self.states.at(turn.revision)).and_then(|keys| first_in(keys, turn.queue));
            ensure(
                first.is_some_and(|first| first.key == turn.key),
                "one-holder",
                || {
                    let key = &turn.key;
                    let revision = turn.revision;
                    let expected = first.map_or("none".into(), |first| brief(&first.key));
                    format!(
                        "the holder of {} at revision {revision}: expected {expected}, got {}",
                        turn.queue,
                        brief(key)
                    )
                },
            )?;
            let before = first.and_then(|own| self.states.at(own.create_revision - 1));
            if before.is_some_and(|keys| first_in(keys, turn.queue).is_some()) {
                self.world.mark("lock-waited-for");
            }
        }
        for (revision, received) in &self.book.leaders {
            let first = self
                .states
                .at(*revision)
                .and_then(|keys| first_in(keys, ELECTION));
            ensure(first == Some(received), "one-holder", || {
                format!(
                    "the leader at revision {revision}: {}",
                    difference(&first, &Some(received))
                )
            })?;
        }
        Ok(())
    }
}
