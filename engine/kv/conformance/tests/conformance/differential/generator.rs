//! Random requests on keys. The keys are few, so that requests meet.

use bytes::Bytes;
use holdfast_etcd::messages::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const KEYS: [&[u8]; 24] = [
    b"\0",
    b"\0\0",
    b"/",
    b"a",
    b"a\0",
    b"a/",
    b"a/1",
    b"a/2",
    b"a/3",
    b"a0",
    b"ab",
    b"b",
    b"b/1",
    b"b/1/x",
    b"b/2",
    b"b0",
    b"c",
    b"c\xff",
    b"d",
    b"e e",
    b"k\xc3\xa9y",
    b"z",
    b"\xff",
    b"\xff\xff",
];
const LEASES: [i64; 6] = [1, 2, 3, 0x1234_5678_9abc, i64::MAX, -7];
/// The end of a range that has none.
pub const OPEN: &[u8] = b"\0";
/// etcd's limit on the steps of a transaction.
const MAX_STEPS: usize = 128;

pub struct Generator {
    rng: ChaCha8Rng,
    /// The store's revision.
    pub revision: i64,
    /// The revision of the last compaction.
    pub compacted: i64,
    /// Whether permissions are checked. etcd 3.5.1 checks none within a nested transaction, and none for one without a key; we do. It
    /// may deny a range that ends before it begins; we allow it, since it has no keys. So these requests are left out then.
    pub is_guarded: bool,
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator {
            rng: ChaCha8Rng::seed_from_u64(seed),
            revision: 1,
            compacted: 0,
            is_guarded: false,
        }
    }

    pub fn below(&mut self, bound: i64) -> i64 {
        self.rng.random_range(0..bound)
    }

    pub fn one_in(&mut self, times: i64) -> bool {
        self.below(times) == 0
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as i64) as usize]
    }

    /// Mostly the default, and one time in `times` a value of `make`.
    pub fn seldom<T: Default>(&mut self, times: i64, make: impl FnOnce(&mut Generator) -> T) -> T {
        if self.one_in(times) {
            make(self)
        } else {
            T::default()
        }
    }

    pub fn several<T>(&mut self, max: i64, mut make: impl FnMut(&mut Generator) -> T) -> Vec<T> {
        (0..self.below(max + 1)).map(|_| make(self)).collect()
    }

    fn key(&mut self) -> Bytes {
        if self.one_in(200) {
            Bytes::new()
        } else {
            self.pick(&KEYS).into()
        }
    }

    pub fn span(&mut self) -> (Bytes, Bytes) {
        loop {
            let (key, end) = self.any_span();
            if !self.is_guarded || end.is_empty() || end == OPEN || key < end {
                return (key, end);
            }
        }
    }

    /// A key and the end of its range: none, open, that of a prefix, or any key, also a lower one.
    fn any_span(&mut self) -> (Bytes, Bytes) {
        let key = self.key();
        let other = self.key();
        match self.below(12) {
            0..4 => (key, Bytes::new()),
            4 => (key, OPEN.into()),
            5 => (OPEN.into(), OPEN.into()),
            6 | 7 => {
                let mut end = key.to_vec();
                if let Some(last) = end.last_mut() {
                    *last = last.wrapping_add(1);
                }
                (key, end.into())
            }
            8 => (key, other),
            _ => (key.clone().min(other.clone()), key.max(other)),
        }
    }

    /// Only one key has empty values, and the others' end in the key. So no two keys tie in a sort by value.
    fn value(&mut self, key: &[u8]) -> Bytes {
        if key == b"a" && self.one_in(2) {
            Bytes::new()
        } else {
            [&[self.pick(b"\0mn\xff")], key].concat().into()
        }
    }

    pub fn lease(&mut self) -> i64 {
        self.pick(&LEASES)
    }

    /// A revision, often at an edge of those that can be read.
    pub fn revision(&mut self) -> i64 {
        match self.below(12) {
            0 => self.pick(&[0, -1, -5, 1, i64::MAX, i64::MIN]),
            1 => self.compacted - 1 + self.below(3),
            2 => self.revision - 1 + self.below(4),
            3..7 => (self.revision - self.below(30)).max(1),
            _ => self.compacted + self.below(self.revision - self.compacted + 1),
        }
    }

    /// Orders and targets that do not exist are left out: etcd 3.5.1 crashes on them. We refuse them, as later versions do.
    pub fn range(&mut self) -> RangeRequest {
        let (key, range_end) = self.span();
        RangeRequest {
            key,
            range_end,
            limit: self.seldom(3, |generator| {
                generator.pick(&[1, 1, 2, 3, 5, 9, 100, -1, i64::MAX, i64::MIN])
            }),
            revision: self.seldom(3, Generator::revision),
            sort_order: SortOrder(self.seldom(2, |generator| generator.below(3)) as i32),
            sort_target: SortTarget(self.seldom(2, |generator| generator.below(5)) as i32),
            serializable: self.one_in(3),
            keys_only: self.one_in(5),
            count_only: self.one_in(8),
            min_mod_revision: self.seldom(10, Generator::revision),
            max_mod_revision: self.seldom(10, Generator::revision),
            min_create_revision: self.seldom(10, Generator::revision),
            max_create_revision: self.seldom(10, Generator::revision),
        }
    }

    pub fn put(&mut self) -> PutRequest {
        let key = self.key();
        let ignore_value = self.one_in(12);
        let ignore_lease = self.one_in(12);
        PutRequest {
            value: self.seldom(if ignore_value { 8 } else { 1 }, |generator| {
                generator.value(&key)
            }),
            key,
            lease: self.seldom(if ignore_lease { 10 } else { 5 }, Generator::lease),
            prev_kv: self.one_in(2),
            ignore_value,
            ignore_lease,
        }
    }

    pub fn delete(&mut self) -> DeleteRangeRequest {
        let (key, end) = self.span();
        DeleteRangeRequest {
            key,
            range_end: self.seldom(3, |_| end),
            prev_kv: self.one_in(2),
        }
    }

    /// Now and then the operand is of another target, or missing, or the result or the target does not exist.
    fn compare(&mut self) -> Compare {
        let (key, end) = self.span();
        let target = self.below(5);
        let mut compare = Compare {
            result: CompareResult(self.below(4) as i32 + self.seldom(100, |_| 4)),
            target: CompareTarget(target as i32 + self.seldom(100, |_| 5)),
            range_end: self.seldom(2, |_| end),
            key,
            ..Compare::default()
        };
        match target + self.seldom(20, |generator| generator.below(5)) {
            0 => compare.version = Some(self.below(6) - 1),
            1 => compare.create_revision = Some(self.seldom(2, Generator::revision)),
            2 => compare.mod_revision = Some(self.revision()),
            3 => compare.value = Some(self.value(&compare.key)),
            4 => compare.lease = Some(self.seldom(2, Generator::lease)),
            _ => {}
        }
        compare
    }

    fn step(&mut self, depth: usize) -> RequestOp {
        match self.below(300) {
            0 => RequestOp::default(),
            1..50 if depth < 2 && !self.is_guarded => self.nested(depth + 1).into(),
            1..130 => self.range().into(),
            130..255 => {
                let mut put = self.put();
                // Here etcd 3.5.1 gives the previous value to a user who may not read it.
                put.prev_kv &= !self.is_guarded;
                put.into()
            }
            _ => self.delete().into(),
        }
    }

    fn nested(&mut self, depth: usize) -> TxnRequest {
        TxnRequest {
            compare: self.several(2, Generator::compare),
            success: self.several(4, |generator| generator.step(depth)),
            failure: self.several(2, |generator| generator.step(depth)),
        }
    }

    pub fn transaction(&mut self) -> TxnRequest {
        loop {
            let mut request = self.nested(0);
            if self.one_in(100) {
                let count = MAX_STEPS + 2 - self.below(8) as usize;
                if self.one_in(2) {
                    request.compare.resize(count, self.compare())
                } else {
                    request
                        .failure
                        .resize(count, crate::server::get("a").into())
                }
            }
            let has_key = request.compare.len() + request.success.len() + request.failure.len() > 0;
            if !hides_duplicate(&request) && (has_key || !self.is_guarded) {
                return request;
            }
        }
    }
}

/// A step, and all steps within it.
fn flat(step: &RequestOp) -> Vec<&RequestOp> {
    let inner = step.request_txn.iter();
    let inner = inner.flat_map(|nested| nested.success.iter().chain(&nested.failure));
    inner.flat_map(flat).chain([step]).collect()
}

/// Whether a transaction may put and delete one key in a way that etcd overlooks: the deletion has an open end, or both are in nested
/// transactions and the deletion comes later. We refuse these as we refuse all duplicates, and etcd runs them.
fn hides_duplicate(request: &TxnRequest) -> bool {
    let hides = |steps: &[RequestOp], putting: usize, deleting: usize| {
        let is_nested = |at: usize| steps[at].request_txn.is_some();
        let is_later = putting < deleting && is_nested(putting) && is_nested(deleting);
        let puts = flat(&steps[putting]);
        let deletions = flat(&steps[deleting]).into_iter();
        let mut deletions = deletions.filter_map(|step| step.request_delete_range.as_deref());
        deletions.any(|DeleteRangeRequest { key, range_end, .. }| {
            let mut puts = puts.iter().filter_map(|step| step.request_put.as_ref());
            puts.any(|put| match &range_end[..] {
                OPEN => put.key >= key,
                [] => is_later && put.key == key,
                _ => is_later && (key..range_end).contains(&&put.key),
            })
        })
    };
    [&request.success, &request.failure].iter().any(|steps| {
        let mut nested = steps.iter().filter_map(|step| step.request_txn.as_deref());
        let indexes = || 0..steps.len();
        nested.any(hides_duplicate)
            || indexes()
                .any(|left| indexes().any(|other| left != other && hides(steps, left, other)))
    })
}
