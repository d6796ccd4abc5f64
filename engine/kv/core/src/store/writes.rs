//! Puts, deletes and nested transactions, with etcd's semantics.

use super::{
    Batch, Kv, SearchScope,
    lookup::NOW,
    reads::{TOO_MUCH, header},
};
use crate::{
    budget::Budget,
    command::SHARED_BYTES,
    etcd::check::{Op, op},
};
use bytes::Bytes;
use holdfast_etcd::{Error, messages::*};
use holdfast_planted::planted;

/// Up to this many single-key steps cannot exceed a command's budget.
const CHEAP_STEPS: usize = 8;

/// The branches that a transaction takes, and their steps. All comparisons are evaluated before the first step.
#[derive(Default)]
struct Plan<'a> {
    verdicts: Vec<bool>,
    steps: Vec<Op<'a>>,
}

impl Batch {
    /// Returns the revision to report in a step's response.
    fn reached(&self) -> u64 {
        self.revision - u64::from(self.changes.is_empty())
    }
}

impl Kv {
    /// Runs `work` as one revision.
    fn in_one_revision<T>(
        &mut self,
        budget: Budget,
        work: impl FnOnce(&mut Kv, &mut Batch) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut batch = Batch::new(self.revision + 1);
        batch.budget = budget;
        let output = work(self, &mut batch)?;
        self.commit(batch);
        Ok(output)
    }

    /// Executes a standalone put. A large value remains a slice of its log entry.
    pub fn execute_put(&mut self, request: &PutRequest) -> Result<PutResponse, Error> {
        self.check_lease(request)?;
        self.check_present(request)?;
        let value = if request.value.len() >= SHARED_BYTES.max(8 * request.key.len()) {
            request.value.clone()
        } else {
            Bytes::copy_from_slice(&request.value)
        };
        self.in_one_revision(Budget::of_etcd_command(), |store, batch| {
            store.put_step(request, value, batch)
        })
    }

    pub(crate) fn execute_delete(
        &mut self,
        request: &DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, Error> {
        self.in_one_revision(Budget::of_etcd_command(), |store, batch| {
            store.delete_step(request, batch)
        })
    }

    /// Executes a transaction atomically.
    pub fn execute_txn(
        &mut self,
        request: &TxnRequest,
        mut budget: Budget,
    ) -> Result<TxnResponse, Error> {
        let mut plan = Plan::default();
        self.plot(request, &mut budget, &mut plan)?;
        for step in &plan.steps {
            if let Op::Put(put) = step {
                self.check_present(put)?;
                self.check_lease(put)?;
            }
        }
        let fails_late = planted!("txn-fails-late");
        for step in plan.steps.iter().filter(|_| !fails_late) {
            if let Op::Range(range) = step {
                self.check_readable(range.revision)?;
            }
        }
        // A put without `prev_kv` consumes no budget.
        let is_free = |step: &Op<'_>| matches!(step, Op::Put(put) if !put.prev_kv);
        let is_cheap = plan.steps.len() <= CHEAP_STEPS && plan.steps.iter().all(Op::is_single)
            || plan.steps.iter().all(is_free);
        // Keep a snapshot, to roll back earlier steps if the budget runs out.
        let before = (!is_cheap).then(|| self.clone());
        let mut batch = Batch::new(self.revision + 1);
        batch.budget = budget;
        let response = self.follow(request, &mut plan.verdicts.into_iter(), &mut batch);
        match before {
            Some(before) if response.is_err() && !fails_late => *self = before,
            _ => drop(self.commit(batch)),
        }
        response
    }

    fn plot<'a>(
        &self,
        txn: &'a TxnRequest,
        budget: &mut Budget,
        plan: &mut Plan<'a>,
    ) -> Result<(), Error> {
        let mut holds = true;
        for compare in &txn.compare {
            holds = holds && self.is_true(compare, budget)?;
        }
        plan.verdicts.push(holds);
        for step in if holds { &txn.success } else { &txn.failure } {
            match op(step)? {
                Op::Txn(nested) => self.plot(nested, budget, plan)?,
                other => plan.steps.push(other),
            }
        }
        Ok(())
    }

    fn follow(
        &mut self,
        txn: &TxnRequest,
        verdicts: &mut impl Iterator<Item = bool>,
        batch: &mut Batch,
    ) -> Result<TxnResponse, Error> {
        let succeeded = verdicts.next().expect("one for each transaction");
        let mut responses = Vec::new();
        for step in if succeeded {
            &txn.success
        } else {
            &txn.failure
        } {
            let mut response = ResponseOp::default();
            match op(step)? {
                Op::Range(range) => {
                    let result = self.execute_range(range, &mut batch.budget)?;
                    let header = header(batch.reached());
                    response.response_range = Some(RangeResponse { header, ..result }.into());
                }
                Op::Put(put) => {
                    let result = self.put_step(put, Bytes::copy_from_slice(&put.value), batch)?;
                    let header = header(batch.reached());
                    response.response_put = Some(PutResponse { header, ..result }.into());
                }
                Op::Delete(delete) => {
                    let result = self.delete_step(delete, batch)?;
                    let header = header(batch.reached());
                    let result = DeleteRangeResponse { header, ..result };
                    response.response_delete_range = Some(result.into());
                }
                Op::Txn(nested) => {
                    let result = self.follow(nested, verdicts, batch)?;
                    let header = header(0);
                    response.response_txn = Some(TxnResponse { header, ..result }.into());
                }
            }
            responses.push(response);
        }
        Ok(TxnResponse {
            header: None,
            succeeded,
            responses,
        })
    }

    fn check_lease(&self, put: &PutRequest) -> Result<(), Error> {
        if put.lease == 0 || self.metadata.leases.get(put.lease).is_some() {
            Ok(())
        } else {
            Err(Error::LEASE_NOT_FOUND)
        }
    }

    fn check_present(&self, put: &PutRequest) -> Result<(), Error> {
        if (put.ignore_value || put.ignore_lease) && self.pair_at(&put.key, NOW).is_none() {
            Err(Error::KEY_NOT_FOUND)
        } else {
            Ok(())
        }
    }

    fn put_step(
        &mut self,
        put: &PutRequest,
        mut value: Bytes,
        batch: &mut Batch,
    ) -> Result<PutResponse, Error> {
        let mut lease = put.lease;
        let mut response = PutResponse::default();
        let looks_back = put.prev_kv || put.ignore_value || put.ignore_lease;
        if looks_back && let Some(old) = self.before(&put.key, NOW) {
            if put.ignore_value {
                value = old.value.clone();
            }
            if put.ignore_lease {
                lease = old.lease;
            }
            if put.prev_kv {
                let bytes = old.key.len() + old.value.len();
                batch.budget.charge_message(bytes).map_err(|_| TOO_MUCH)?;
                response.prev_kv = Some(old);
            }
        }
        self.set(&put.key, value, lease, batch);
        Ok(response)
    }

    fn delete_step(
        &mut self,
        delete: &DeleteRangeRequest,
        batch: &mut Batch,
    ) -> Result<DeleteRangeResponse, Error> {
        let mut doomed = Vec::new();
        let mut response = DeleteRangeResponse::default();
        let keys = (&delete.key, &delete.range_end);
        self.for_each_pair(keys, NOW, &mut batch.budget, |pair, budget| {
            doomed.push((pair.key.clone().into_owned(), SearchScope::at(&pair)));
            if delete.prev_kv {
                budget.charge_message(pair.bytes()).map_err(|_| TOO_MUCH)?;
                response.prev_kvs.push(self.message(pair));
            }
            Ok(())
        })?;
        for (key, scope) in &doomed {
            self.remove(key, *scope, batch);
        }
        response.deleted = doomed.len() as i64;
        Ok(response)
    }
}
