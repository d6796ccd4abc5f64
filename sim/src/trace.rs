//! The trace of a run: a hash and, optionally, a timeline.
//!
//! The hash is 64 bits, chained over every event. Two runs are considered identical exactly when their hashes are
//! equal, which is how determinism is verified.

use crate::draw::bytes_hash;
use holdfast_record::{PlannedCall, Timeline, TimelineEvent, log_line::LogLine};
use std::{
    collections::VecDeque,
    hash::{Hash, Hasher},
};

/// Maximum number of events in a timeline. A page with more would be unusable.
pub const TIMELINE_LIMIT: usize = 200_000;

/// Maximum number of log lines among them.
const LOG_LIMIT: usize = TIMELINE_LIMIT / 4;

const FIRST: u64 = 0x243f_6a88_85a3_08d3;
const SECOND: u64 = 0x1319_8a2e_0370_7344;

/// The chained hash of a run and, if enabled, its [`Timeline`].
#[derive(Clone, Debug)]
pub struct Trace {
    hash: u64,
    records: u64,
    recording: Option<Box<Recording>>,
}

/// A timeline that is being recorded.
#[derive(Clone, Debug)]
pub struct Recording {
    lanes: Vec<String>,
    messages: VecDeque<TimelineEvent>,
    /// All events other than messages.
    events: Vec<TimelineEvent>,
    /// The number of log lines in `events`.
    log_lines: usize,
    dropped: u64,
    calls: Vec<PlannedCall>,
}

impl Recording {
    /// Records a call, so that a shrunk plan can refer to it.
    pub fn called(&mut self, call: PlannedCall) {
        self.calls.push(call);
    }

    /// Adds an event. The order is irrelevant, since [`Trace::finish`] sorts. When the timeline is full, the oldest
    /// message is dropped, because the end of a run matters most. If there is no message to drop, the new event is
    /// dropped, unless it is a fault or a violation.
    pub fn push(&mut self, event: TimelineEvent) {
        if self.messages.len() + self.events.len() >= TIMELINE_LIMIT {
            let is_essential = matches!(
                event,
                TimelineEvent::Fault { .. } | TimelineEvent::Violation { .. }
            );
            if self.messages.pop_front().is_some() {
                self.dropped += 1;
            } else if !is_essential {
                self.dropped += 1;
                return;
            }
        }
        match event {
            TimelineEvent::Message { .. } => self.messages.push_back(event),
            event => self.events.push(event),
        }
    }

    /// Adds a log line. At their limit, the older half of them is dropped, so that they cannot displace other events.
    pub(crate) fn push_log(&mut self, line: TimelineEvent) {
        if self.log_lines == LOG_LIMIT {
            let before = self.events.len();
            let mut excess = LOG_LIMIT / 2;
            self.events.retain(|event| {
                let is_dropped = excess > 0 && LogLine::of(event).is_some();
                excess -= usize::from(is_dropped);
                !is_dropped
            });
            self.dropped += (before - self.events.len()) as u64;
            self.log_lines -= LOG_LIMIT / 2;
        }
        self.log_lines += 1;
        self.push(line);
    }
}

impl Trace {
    /// Creates a trace for one run of `seed`, with a hash only.
    pub fn new(seed: u64) -> Self {
        Trace {
            hash: fold(seed ^ FIRST, SECOND),
            records: 0,
            recording: None,
        }
    }

    /// Creates a trace that also records a timeline with these lanes.
    pub fn with_timeline(seed: u64, lanes: Vec<String>) -> Self {
        Trace {
            recording: Some(Box::new(Recording {
                lanes,
                messages: VecDeque::new(),
                events: Vec::new(),
                log_lines: 0,
                dropped: 0,
                calls: Vec::new(),
            })),
            ..Trace::new(seed)
        }
    }

    /// Chains one event into the hash: its true time `time`, its `node`, a caller-defined `kind`, and two words that
    /// summarize its content. The order of events and every bit affect the hash.
    #[inline]
    pub fn record(&mut self, time: u64, node: u32, kind: u16, a: u64, b: u64) {
        let location = (u64::from(kind) << 32) | u64::from(node);
        let hash = fold(time ^ FIRST, self.hash ^ location);
        self.hash = fold(a ^ SECOND, hash.wrapping_add(b));
        self.records += 1;
    }

    /// Returns the hash of all events recorded so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the number of recorded events.
    pub fn records(&self) -> u64 {
        self.records
    }

    /// Calls `draw` if a timeline is being recorded, so that other runs do not pay for describing events.
    #[inline]
    pub fn timeline(&mut self, draw: impl FnOnce(&mut Recording)) {
        if let Some(recording) = &mut self.recording {
            draw(recording);
        }
    }

    /// Adds an instantaneous operation and its result to the timeline, if one is being recorded.
    pub fn operation(&mut self, at: u64, lane: u32, describe: impl FnOnce() -> String) {
        self.timeline(|timeline| {
            timeline.push(TimelineEvent::Operation {
                at,
                until: Some(at),
                lane,
                label: describe(),
            });
        });
    }

    /// Returns whether a timeline is being recorded.
    pub fn is_drawn(&self) -> bool {
        self.recording.is_some()
    }

    /// Takes the timeline, with its events in time order and the plan's JSON attached. Returns `None` if none was
    /// recorded.
    pub fn finish(&mut self, plan: String) -> Option<Timeline> {
        let Recording {
            lanes,
            messages,
            mut events,
            dropped,
            calls,
            ..
        } = *self.recording.take()?;
        events.extend(messages);
        events.sort_by_key(TimelineEvent::at);
        Some(Timeline {
            lanes,
            events,
            dropped,
            plan,
            portrait: None,
            nodes: Vec::new(),
            calls,
        })
    }
}

/// Hashes `value`, with the same result on every platform.
pub fn content_hash<T: Hash + ?Sized>(value: &T) -> u64 {
    let mut hasher = ContentHasher(FIRST);
    value.hash(&mut hasher);
    hasher.0
}

/// A hasher that folds its input word by word.
struct ContentHasher(u64);

impl Hasher for ContentHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.write_u64(bytes_hash(bytes));
    }

    fn write_u8(&mut self, word: u8) {
        self.write_u64(u64::from(word));
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(u64::from(word));
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = fold(self.0 ^ word, SECOND.wrapping_add(self.0.rotate_left(32)));
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

/// Multiplies two words, and XORs the halves of the 128-bit product.
#[inline]
fn fold(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hash_of(events: &[(u64, u32, u16, u64, u64)]) -> u64 {
        let mut trace = Trace::new(1);
        for &(time, node, kind, a, b) in events {
            trace.record(time, node, kind, a, b);
        }
        trace.hash()
    }

    #[test]
    fn trace_hash_depends_on_every_bit_and_on_record_order() {
        let base = (5, 1, 2, 3, 4);
        let mut seen = std::collections::BTreeSet::new();
        assert!(seen.insert(hash_of(&[base])));
        for bit in 0..64 {
            let flip = 1u64 << bit;
            assert!(seen.insert(hash_of(&[(5 ^ flip, 1, 2, 3, 4)])));
            assert!(seen.insert(hash_of(&[(5, 1, 2, 3 ^ flip, 4)])));
            assert!(seen.insert(hash_of(&[(5, 1, 2, 3, 4 ^ flip)])));
        }
        for bit in 0..32 {
            assert!(seen.insert(hash_of(&[(5, 1 ^ (1 << bit), 2, 3, 4)])));
        }
        for bit in 0..16 {
            assert!(seen.insert(hash_of(&[(5, 1, 2 ^ (1 << bit), 3, 4)])));
        }
        let other = (6, 1, 2, 3, 4);
        assert!(seen.insert(hash_of(&[base, other])));
        assert!(seen.insert(hash_of(&[other, base])));
        assert!(seen.insert(hash_of(&[base, base])));
        assert_ne!(Trace::new(1).hash(), Trace::new(2).hash());
    }

    #[test]
    fn content_hash_distinguishes_different_values() {
        let mut seen = std::collections::BTreeSet::new();
        assert!(seen.insert(content_hash(&(1u32, 2u64))));
        assert!(seen.insert(content_hash(&(2u32, 1u64))));
        assert!(seen.insert(content_hash("a")));
        assert!(seen.insert(content_hash("b")));
        assert!(seen.insert(content_hash(&vec![0u64; 2])));
        assert!(seen.insert(content_hash(&vec![0u64; 3])));
        assert!(seen.insert(content_hash(&Some(0u64))));
        assert!(seen.insert(content_hash(&None::<u64>)));
        assert_eq!(content_hash(&7usize), content_hash(&7u64));
    }

    #[test]
    fn trace_hash_stays_unbiased_over_a_million_records() {
        let mut trace = Trace::new(0);
        let mut ones = 0u64;
        for n in 0..1_000_000 {
            trace.record(n, 0, 0, 0, 0);
            ones += u64::from(trace.hash().count_ones());
        }
        assert!((31_900_000..32_100_000).contains(&ones), "{ones}");
        assert_eq!(trace.records(), 1_000_000);
    }

    fn note(at: u64) -> TimelineEvent {
        TimelineEvent::Note {
            at,
            lane: 0,
            label: "n".into(),
        }
    }

    #[test]
    fn a_timeline_is_sorted_and_bounded() {
        let mut silent = Trace::new(1);
        silent.timeline(|_| panic!("nobody looks at this run"));
        assert_eq!(silent.finish(String::new()), None);

        let mut trace = Trace::with_timeline(1, vec!["node 0".into()]);
        for at in (0..TIMELINE_LIMIT as u64 + 7).rev() {
            trace.timeline(|t| t.push(note(at)));
        }
        let timeline = trace.finish("{}".into()).unwrap();
        assert_eq!(timeline.events.len(), TIMELINE_LIMIT);
        assert_eq!(timeline.dropped, 7);
        assert_eq!(timeline.events[0], note(7));
        assert!(timeline.events.is_sorted_by_key(TimelineEvent::at));
        assert_eq!(silent.hash(), trace.hash(), "looking changes nothing");
    }

    #[test]
    fn a_full_timeline_accepts_a_violation() {
        let violation = TimelineEvent::Violation {
            at: 1,
            lane: None,
            property: "p".into(),
            message: String::new(),
        };
        let mut trace = Trace::with_timeline(1, Vec::new());
        for _ in 0..TIMELINE_LIMIT {
            trace.timeline(|t| t.push(note(0)));
        }
        trace.timeline(|t| t.push(violation.clone()));
        let timeline = trace.finish(String::new()).unwrap();
        assert_eq!(timeline.events.last(), Some(&violation));
    }

    #[test]
    fn log_lines_displace_only_older_log_lines() {
        let line = |at| TimelineEvent::Note {
            at,
            lane: 0,
            label: "INFO app: started".into(),
        };
        let mut trace = Trace::with_timeline(1, Vec::new());
        trace.timeline(|t| t.push(note(0)));
        for at in 0..=LOG_LIMIT as u64 {
            trace.timeline(|t| t.push_log(line(at)));
        }
        let timeline = trace.finish(String::new()).unwrap();
        let half = LOG_LIMIT as u64 / 2;
        assert_eq!(timeline.dropped, half);
        assert_eq!(timeline.events[..2], [note(0), line(half)]);
    }

    #[test]
    fn full_timeline_evicts_the_oldest_messages() {
        let message = |at| TimelineEvent::Message {
            at,
            from: 0,
            to: 1,
            arrives: None,
            label: String::new(),
        };
        let mut trace = Trace::with_timeline(1, Vec::new());
        for at in 0..TIMELINE_LIMIT as u64 {
            trace.timeline(|t| t.push(message(at)));
        }
        trace.timeline(|t| t.push(note(0)));
        trace.timeline(|t| t.push(message(u64::MAX)));
        let timeline = trace.finish(String::new()).unwrap();
        assert_eq!(timeline.dropped, 2);
        assert_eq!(timeline.events[..2], [note(0), message(2)]);
        assert_eq!(timeline.events.last(), Some(&message(u64::MAX)));
        assert_eq!(timeline.events.len(), TIMELINE_LIMIT);
    }
}
