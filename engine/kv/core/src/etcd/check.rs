//! Request checks that need no store: well-formedness and required permissions.

use crate::KeyRange;
use bytes::Bytes;
use holdfast_etcd::{Code, Error, messages::*};
use std::collections::BTreeSet;

/// Converts etcd's `key` and `range_end` to a key range.
pub fn span(key: &Bytes, end: &Bytes) -> KeyRange {
    match &end[..] {
        [] => KeyRange::key(key.clone()),
        [0] => KeyRange::from(key.clone()),
        _ => KeyRange::between(key.clone(), end.clone()),
    }
}

/// A key-value request, standalone or as a step of a transaction.
#[derive(Clone, Copy)]
pub enum Op<'a> {
    /// Reads a range of keys.
    Range(&'a RangeRequest),
    /// Puts a key.
    Put(&'a PutRequest),
    /// Deletes a range of keys.
    Delete(&'a DeleteRangeRequest),
    /// A transaction.
    Txn(&'a TxnRequest),
}

/// Returns the request of a transaction step. Fails if the step is empty.
pub fn op(step: &RequestOp) -> Result<Op<'_>, Error> {
    let range = step.request_range.as_deref().map(Op::Range);
    let found = range
        .or(step.request_put.as_deref().map(Op::Put))
        .or(step.request_delete_range.as_deref().map(Op::Delete))
        .or(step.request_txn.as_deref().map(Op::Txn));
    found.ok_or(Error::KEY_NOT_FOUND)
}

/// Rejects a step with several requests, of which [`op`] would pick only one. Runs only before proposing, because the
/// log may already contain such steps.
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

/// Returns the steps of both branches.
fn steps(txn: &TxnRequest) -> impl Iterator<Item = Op<'_>> {
    let all = txn.success.iter().chain(&txn.failure);
    all.filter_map(|step| op(step).ok())
}

/// A permission that a request requires.
#[derive(Clone, Copy)]
pub enum Requirement<'a> {
    /// Read permission on a key and its range end.
    Read(&'a Bytes, &'a Bytes),
    /// Write permission on a key and its range end.
    Write(&'a Bytes, &'a Bytes),
    /// Write permission on all keys attached to this lease.
    Lease(i64),
}

/// The `range_end` that selects a single key.
pub static SINGLE: Bytes = Bytes::new();

impl<'a> Op<'a> {
    /// Whether the request accesses a single key.
    pub fn is_single(&self) -> bool {
        match self {
            Op::Range(range) => range.range_end.is_empty(),
            Op::Delete(delete) => delete.range_end.is_empty(),
            Op::Put(_) => true,
            Op::Txn(_) => false,
        }
    }

    /// Whether `is_so` holds for every range, put and delete in the request, in all branches.
    pub fn all(self, is_so: &mut impl FnMut(Op<'a>) -> bool) -> bool {
        match self {
            Op::Txn(txn) => steps(txn).all(|step| step.all(is_so)),
            other => is_so(other),
        }
    }

    /// Calls `allow` for each permission that the request requires, in all branches.
    pub fn needs(
        self,
        allow: &mut impl FnMut(Requirement<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let (key, end, returns_previous) = match self {
            Op::Range(range) => return allow(Requirement::Read(&range.key, &range.range_end)),
            Op::Txn(txn) => {
                for compare in &txn.compare {
                    allow(Requirement::Read(&compare.key, &compare.range_end))?;
                }
                return steps(txn).try_for_each(|step| step.needs(allow));
            }
            Op::Put(put) => (&put.key, &SINGLE, put.prev_kv),
            Op::Delete(delete) => (&delete.key, &delete.range_end, delete.prev_kv),
        };
        allow(Requirement::Write(key, end))?;
        if let Op::Put(PutRequest { lease, .. }) = self
            && *lease != 0
        {
            allow(Requirement::Lease(*lease))?;
        }
        if returns_previous {
            allow(Requirement::Read(key, end))
        } else {
            Ok(())
        }
    }

    /// Rejects a request that is malformed, has more than `max_steps` steps, or may change a key twice.
    pub fn check(self, max_steps: usize) -> Result<(), Error> {
        self.check_form(max_steps)?;
        if let Op::Txn(txn) = self {
            WriteSet::of(&txn.success)?;
            WriteSet::of(&txn.failure)?;
        }
        Ok(())
    }

    fn check_form(self, max_steps: usize) -> Result<(), Error> {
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
                let step_count = (txn.compare.len().max(txn.success.len())).max(txn.failure.len());
                let left = max_steps
                    .checked_sub(step_count)
                    .ok_or(Error::TOO_MANY_OPS)?;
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

/// The keys that a set of steps may change. A revision and a key identify one version, so no key may be put twice, or
/// both put and deleted.
#[derive(Default)]
struct WriteSet<'a> {
    puts: BTreeSet<&'a Bytes>,
    deleted: Vec<KeyRange>,
}

impl<'a> WriteSet<'a> {
    fn of(branch: &'a [RequestOp]) -> Result<WriteSet<'a>, Error> {
        let mut all = WriteSet::default();
        for step in branch {
            let mut step_writes = WriteSet::default();
            match op(step)? {
                Op::Range(_) => {}
                Op::Put(put) => step_writes.puts = [&put.key].into(),
                Op::Delete(delete) => step_writes
                    .deleted
                    .push(span(&delete.key, &delete.range_end)),
                // Only one of its branches executes, so they may overlap.
                Op::Txn(nested) => {
                    step_writes = WriteSet::of(&nested.success)?;
                    step_writes.add(WriteSet::of(&nested.failure)?);
                }
            }
            if !step_writes.puts.is_disjoint(&all.puts)
                || step_writes.deletes(&all)
                || all.deletes(&step_writes)
            {
                return Err(Error::DUPLICATE_KEY);
            }
            all.add(step_writes);
        }
        Ok(all)
    }

    fn add(&mut self, other: WriteSet<'a>) {
        self.puts.extend(other.puts);
        self.deleted.extend(other.deleted);
    }

    fn deletes(&self, other: &WriteSet<'_>) -> bool {
        let mut ranges = self.deleted.iter().filter(|keys| !keys.is_empty());
        !other.puts.is_empty()
            && ranges.any(|keys| other.puts.range::<Bytes, _>(keys.bounds()).next().is_some())
    }
}
