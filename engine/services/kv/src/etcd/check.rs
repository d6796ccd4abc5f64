//! Checks of requests that need no store: their form, and the rights that they need.

use crate::KeyRange;
use bytes::Bytes;
use holdfast_etcd::{Code, Error, messages::*};
use std::collections::BTreeSet;

/// The keys that etcd's pair of a key and an end names.
pub fn span(key: &Bytes, end: &Bytes) -> KeyRange {
    match &end[..] {
        [] => KeyRange::key(key.clone()),
        [0] => KeyRange::from(key.clone()),
        _ => KeyRange::between(key.clone(), end.clone()),
    }
}

/// A request on keys, by itself or as a step of a transaction.
#[derive(Clone, Copy)]
pub enum Op<'a> {
    Range(&'a RangeRequest),
    Put(&'a PutRequest),
    Delete(&'a DeleteRangeRequest),
    Txn(&'a TxnRequest),
}

pub fn op(step: &RequestOp) -> Result<Op<'_>, Error> {
    let range = step.request_range.as_deref().map(Op::Range);
    let found = range
        .or(step.request_put.as_deref().map(Op::Put))
        .or(step.request_delete_range.as_deref().map(Op::Delete))
        .or(step.request_txn.as_deref().map(Op::Txn));
    found.ok_or(Error::KEY_NOT_FOUND)
}

/// Rejects a step with several requests, of which [`op`] would take one. It runs only before the log, which may hold such steps.
pub fn check_one_request_per_step(txn: &TxnRequest) -> Result<(), Error> {
    for step in txn.success.iter().chain(&txn.failure) {
        let requests = [
            step.request_range.is_some(),
            step.request_put.is_some(),
            step.request_delete_range.is_some(),
            step.request_txn.is_some(),
        ];
        if requests.into_iter().filter(|is_set| *is_set).count() > 1 {
            let reason =
                "etcdserver: a transaction step has several requests; give each its own step";
            return Err(Error::new(Code::InvalidArgument, reason));
        }
        if let Some(nested) = &step.request_txn {
            check_one_request_per_step(nested)?;
        }
    }
    Ok(())
}

/// The steps of both branches.
fn steps(txn: &TxnRequest) -> impl Iterator<Item = Op<'_>> {
    let all = txn.success.iter().chain(&txn.failure);
    all.filter_map(|step| op(step).ok())
}

/// A right that a request needs.
#[derive(Clone, Copy)]
pub enum Need<'a> {
    Read(&'a Bytes, &'a Bytes),
    Write(&'a Bytes, &'a Bytes),
    /// The right to write all keys of this lease.
    Lease(i64),
}

/// The end of a range of one key.
pub static SINGLE: Bytes = Bytes::new();

impl<'a> Op<'a> {
    /// Whether it looks at one key only.
    pub fn is_single(&self) -> bool {
        match self {
            Op::Range(range) => range.range_end.is_empty(),
            Op::Delete(delete) => delete.range_end.is_empty(),
            Op::Put(_) => true,
            Op::Txn(_) => false,
        }
    }

    /// Whether `is_so` holds for every range, put and deletion in it, in any branch.
    pub fn all(self, is_so: &mut impl FnMut(Op<'a>) -> bool) -> bool {
        match self {
            Op::Txn(txn) => steps(txn).all(|step| step.all(is_so)),
            other => is_so(other),
        }
    }

    /// Asks `allow` for each right that it needs, in any branch.
    pub fn needs(self, allow: &mut impl FnMut(Need<'_>) -> Result<(), Error>) -> Result<(), Error> {
        let (key, end, tells) = match self {
            Op::Range(range) => return allow(Need::Read(&range.key, &range.range_end)),
            Op::Txn(txn) => {
                for compare in &txn.compare {
                    allow(Need::Read(&compare.key, &compare.range_end))?;
                }
                return steps(txn).try_for_each(|step| step.needs(allow));
            }
            Op::Put(put) => (&put.key, &SINGLE, put.prev_kv),
            Op::Delete(delete) => (&delete.key, &delete.range_end, delete.prev_kv),
        };
        allow(Need::Write(key, end))?;
        if let Op::Put(PutRequest { lease, .. }) = self
            && *lease != 0
        {
            allow(Need::Lease(*lease))?;
        }
        match tells {
            true => allow(Need::Read(key, end)),
            false => Ok(()),
        }
    }

    /// Refuses a request that is malformed, has more than `most` steps, or may change a key twice.
    pub fn check(self, most: usize) -> Result<(), Error> {
        self.check_form(most)?;
        if let Op::Txn(txn) = self {
            Touched::of(&txn.success)?;
            Touched::of(&txn.failure)?;
        }
        Ok(())
    }

    fn check_form(self, most: usize) -> Result<(), Error> {
        match self {
            Op::Range(RangeRequest { key, .. })
            | Op::Put(PutRequest { key, .. })
            | Op::Delete(DeleteRangeRequest { key, .. })
                if key.is_empty() =>
            {
                Err(Error::EMPTY_KEY)
            }
            Op::Range(range)
                if !(0..=2).contains(&range.sort_order.0)
                    || !(0..=4).contains(&range.sort_target.0) =>
            {
                Err(Error::INVALID_SORT_OPTION)
            }
            Op::Put(put) if put.ignore_value && !put.value.is_empty() => Err(Error::VALUE_PROVIDED),
            Op::Put(put) if put.ignore_lease && put.lease != 0 => Err(Error::LEASE_PROVIDED),
            Op::Txn(txn) => {
                let own = (txn.compare.len().max(txn.success.len())).max(txn.failure.len());
                let left = most.checked_sub(own).ok_or(Error::TOO_MANY_OPS)?;
                if txn.compare.iter().any(|compare| compare.key.is_empty()) {
                    return Err(Error::EMPTY_KEY);
                }
                let mut all = txn.success.iter().chain(&txn.failure);
                all.try_for_each(|step| op(step)?.check_form(left))
            }
            _ => Ok(()),
        }
    }
}

/// The keys that some steps may change. A revision and a key name one version, so no key may be put twice, or put and deleted.
#[derive(Default)]
struct Touched<'a> {
    puts: BTreeSet<&'a Bytes>,
    deleted: Vec<KeyRange>,
}

impl<'a> Touched<'a> {
    fn of(branch: &'a [RequestOp]) -> Result<Touched<'a>, Error> {
        let mut all = Touched::default();
        for step in branch {
            let mut own = Touched::default();
            match op(step)? {
                Op::Range(_) => {}
                Op::Put(put) => own.puts = [&put.key].into(),
                Op::Delete(delete) => own.deleted.push(span(&delete.key, &delete.range_end)),
                // Only one of its branches is taken, so they may overlap.
                Op::Txn(nested) => {
                    own = Touched::of(&nested.success)?;
                    own.add(Touched::of(&nested.failure)?);
                }
            }
            if !own.puts.is_disjoint(&all.puts) || own.deletes(&all) || all.deletes(&own) {
                return Err(Error::DUPLICATE_KEY);
            }
            all.add(own);
        }
        Ok(all)
    }

    fn add(&mut self, other: Touched<'a>) {
        self.puts.extend(other.puts);
        self.deleted.extend(other.deleted);
    }

    fn deletes(&self, other: &Touched<'_>) -> bool {
        let mut ranges = self.deleted.iter().filter(|keys| !keys.is_empty());
        !other.puts.is_empty()
            && ranges.any(|keys| other.puts.range::<Bytes, _>(keys.bounds()).next().is_some())
    }
}
