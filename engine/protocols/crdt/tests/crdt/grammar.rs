//! Corrupt updates, compared with a recognizer of the Yjs format (v1).

use crate::{
    foreign::{self, varint},
    malformed::sample,
    random::Random,
};
use holdfast_crdt::{ApplyError, Document, MAX_DEPTH, StateVector, authors};
use serde_json::value::RawValue;
use std::collections::BTreeSet;

const MAX_CLOCK: u64 = u32::MAX as u64;

/// The unread part of an update. Every method returns `None` if the input is malformed.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: u64) -> Option<&'a [u8]> {
        self.0.split_off(..usize::try_from(count).ok()?)
    }

    /// Takes the bytes of a variable-length integer of at most `limit` bytes.
    fn digits(&mut self, limit: usize) -> Option<&'a [u8]> {
        let last = self.0.iter().take(limit).position(|byte| *byte < 128)?;
        self.take(last as u64 + 1)
    }

    fn number(&mut self) -> Option<u64> {
        Some(
            self.digits(8)?
                .iter()
                .rev()
                .fold(0, |sum, byte| sum * 128 + u64::from(byte % 128)),
        )
    }

    fn clock(&mut self) -> Option<u64> {
        self.number().filter(|clock| *clock <= MAX_CLOCK)
    }

    fn id(&mut self) -> Option<()> {
        self.number()?;
        self.clock().map(drop)
    }

    fn buffer(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.take(length)
    }

    fn string(&mut self) -> Option<&'a str> {
        std::str::from_utf8(self.buffer()?).ok()
    }

    fn json(&mut self) -> Option<()> {
        serde_json::from_str::<&RawValue>(self.string()?)
            .ok()
            .map(drop)
    }

    /// Reads a count and that many items. Returns the count.
    fn repeat(&mut self, mut item: impl FnMut(&mut Self) -> Option<()>) -> Option<u64> {
        let count = self.number()?;
        (0..count).try_for_each(|_| item(self)).map(|()| count)
    }

    fn any(&mut self, levels: usize) -> Option<()> {
        let inner = |input: &mut Self| input.any(levels.checked_sub(1)?);
        match self.take(1)?[0] {
            120 | 121 | 126 | 127 => Some(()),
            125 => self.digits(9).map(drop),
            124 => self.take(4).map(drop),
            122 | 123 => self.take(8).map(drop),
            119 => self.string().map(drop),
            118 => self
                .repeat(|input| input.string().and_then(|_| inner(input)))
                .map(drop),
            117 => self.repeat(inner).map(drop),
            116 => self.buffer().map(drop),
            _ => None,
        }
    }

    /// Reads a run and returns its length.
    fn run(&mut self) -> Option<u64> {
        let info = self.take(1)?[0];
        let kind = info % 32;
        let origins = (info >> 6).count_ones();
        if kind == 0 || kind == 10 {
            return self.clock();
        }
        (0..origins).try_for_each(|_| self.id())?;
        if origins == 0 {
            match self.number()? {
                1 => self.string().map(drop)?,
                _ => self.id()?,
            }
            if info & 32 != 0 {
                self.string()?;
            }
        }
        match kind {
            1 => self.clock(),
            2 => self.repeat(|input| input.string().map(drop)),
            3 => self.buffer().map(|_| 1),
            4 => self.string().map(|text| text.encode_utf16().count() as u64),
            5 => self.json().map(|()| 1),
            6 => self.string().and_then(|_| self.json()).map(|()| 1),
            7 => match self.number()? {
                3 | 5 => self.string().map(|_| 1),
                shape => (shape <= 6).then_some(1),
            },
            8 => self.repeat(|input| input.any(MAX_DEPTH)),
            9 => self.string().and_then(|_| self.any(MAX_DEPTH)).map(|()| 1),
            _ => None,
        }
    }

    /// Reads a whole update and returns the clients of its runs.
    fn update(mut self) -> Option<BTreeSet<u64>> {
        let mut clients = BTreeSet::new();
        self.repeat(|input| {
            let runs = input.number()?;
            let client = input.number()?;
            let start = input.clock()?;
            let end = (0..runs).try_fold(start, |clock, _| Some(clock + input.run()?))?;
            clients.extend((end > start).then_some(client));
            (end <= MAX_CLOCK).then_some(())
        })?;
        self.repeat(|input| {
            input.number()?;
            input
                .repeat(|input| (input.clock()? + input.clock()? <= MAX_CLOCK).then_some(()))
                .map(drop)
        })?;
        self.0.is_empty().then_some(clients)
    }

    fn reads_as_state_vector(mut self) -> bool {
        self.repeat(Self::id).is_some() && self.0.is_empty()
    }
}

fn corrupt(original: &[u8], rng: &mut Random) -> Vec<u8> {
    let mut bytes = original.to_vec();
    let mut at = rng.range(0, bytes.len());
    let replacement = match rng.range(0, 9) {
        0 => return bytes[..at].to_vec(),
        1 => Vec::new(),
        2 => vec![bytes[at], rng.range(0, 256) as u8],
        3 => vec![bytes[at] ^ (1 << rng.range(0, 8))],
        4 => vec![*rng.pick(&[0, 7, 11, 115, 128, 255])],
        5 | 6 => varint(*rng.pick(&[
            MAX_CLOCK - 1,
            MAX_CLOCK,
            MAX_CLOCK + 1,
            (1 << 56) - 1,
            1 << 56,
        ])),
        kind => {
            // Nest a value about as deeply as is allowed, or replace it with a long integer.
            at += bytes[at..]
                .iter()
                .position(|byte| [120, 121, 126, 127].contains(byte))
                .unwrap_or(0);
            let level = *rng.pick::<&[u8]>(&[&[117, 1], &[118, 1, 0]]);
            match kind {
                7 => [level.repeat(MAX_DEPTH - 1 + rng.range(0, 3)), vec![126]].concat(),
                _ => [vec![125], vec![129; rng.range(7, 10)], vec![1]].concat(),
            }
        }
    };
    bytes.splice(at..=at, replacement);
    bytes
}

#[test]
fn exactly_the_malformed_updates_are_rejected_and_change_nothing() {
    let sample = sample();
    let mut document = Document::default();
    document.apply(&sample).unwrap();
    let before = document.encode(&StateVector::default());

    Random::for_seeds(200, |rng| {
        for original in [&sample, &foreign::draw_update(rng)] {
            for _ in 0..60 {
                let update = corrupt(original, rng);
                let expected = Input(&update).update();
                assert_eq!(authors(&update).ok(), expected, "{update:?}");
                assert_eq!(
                    document.contains(&update).is_ok(),
                    expected.is_some(),
                    "{update:?}"
                );
                if expected.is_none() {
                    let result = document.apply(&update);
                    assert!(
                        matches!(result, Err(ApplyError::Malformed(_))),
                        "{update:?}"
                    );
                }
            }
        }
        assert_eq!(document.encode(&StateVector::default()), before);
        assert_eq!(document.waiting().count(), 0);
    });
}

#[test]
fn exactly_the_malformed_state_vectors_are_rejected() {
    let vector = StateVector([(1, 3), (300, 70_000), (1 << 40, 1)].into()).encode();
    Random::for_seeds(500, |rng| {
        let bytes = corrupt(&vector, rng);
        let is_valid = Input(&bytes).reads_as_state_vector();
        assert_eq!(StateVector::decode(&bytes).is_ok(), is_valid, "{bytes:?}");
    });
}
