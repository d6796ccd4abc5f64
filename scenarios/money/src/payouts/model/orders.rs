//! Creating, routing, approving, cancelling, retrying and recalling payouts.

use super::{
    Approval, Attempt, AttemptId, CONFLICT, Model, Order, Payout, Prediction, Reports, Status,
};
use crate::payouts::{
    calendar::Slot,
    catalog::{Party, Rail, Scheme},
};
use holdfast_api::ProblemKind;

const MAX_ATTEMPTS: usize = 15;
const MAX_ACH_REFERENCE: usize = 80;

impl Model {
    /// Chooses a rail other than `avoided`, and returns an attempt on it that needs no approval.
    pub(super) fn route(
        &self,
        order: &Order,
        payee: Party,
        avoided: &[&str],
    ) -> Prediction<Attempt> {
        if order
            .rail
            .is_some_and(|rail| !self.rails.contains_key(rail))
        {
            return Err(ProblemKind::NotFound);
        }

        let has_long_reference = order
            .reference
            .as_ref()
            .is_some_and(|text| text.len() > MAX_ACH_REFERENCE);
        let is_usable = |rail: &&Rail| {
            let is_allowed = match order.rail {
                Some(named) => named == rail.id,
                None => rail.scheme != Scheme::Test || self.rails.len() == 1,
            };
            is_allowed
                && !avoided.contains(&rail.id)
                && rail.account.currency == order.currency
                && rail.can_pay(&payee, order.amount)
                && !(rail.scheme.is_ach() && has_long_reference)
        };
        let schedule = |rail: &Rail| {
            let earliest = order.on.map_or(0, |day| rail.hours.region.time(day, 0));
            rail.hours.next(earliest.max(self.now))
        };
        let is_in_time = |slot: &Slot| order.arrive_by.is_none_or(|day| slot.arrives <= day);
        let usable = self.rails.values().filter(is_usable);
        let offers = usable
            .map(|rail| (rail, schedule(rail)))
            .filter(|(_, slot)| is_in_time(slot));

        let best = if order.is_fastest {
            offers.min_by_key(|(rail, slot)| {
                (
                    slot.arrives,
                    !rail.scheme.is_instant(),
                    slot.departs,
                    rail.cost,
                )
            })
        } else {
            offers.min_by_key(|(rail, slot)| (rail.cost, rail.scheme, slot.arrives))
        };
        let (rail, slot) = best.ok_or(ProblemKind::BadRequest)?;
        Ok(Attempt {
            status: Status::Created,
            payee,
            rail: rail.id,
            fee: rail.fee,
            slot,
            approval: Approval::default(),
            is_reserved: false,
            delivery: None,
            reports: Reports::default(),
        })
    }

    /// Returns the attempt that a user's request would start.
    pub fn plan(&self, order: &Order, user: usize) -> Prediction<Attempt> {
        let payee = match order.recipient {
            Some(id) => *self.recipients.get(id).ok_or(ProblemKind::NotFound)?,
            None => order.payee,
        };
        if self.is_blocked(&payee) {
            return Err(CONFLICT);
        }

        let mut attempt = self.route(order, payee, &[])?;
        for (id, rule) in &self.rules {
            if rule.currency != order.currency || order.amount <= rule.above {
                continue;
            }
            if rule.rejects {
                return Err(CONFLICT);
            }
            attempt.approval.missing = attempt.approval.missing.max(rule.approvals);
            attempt.approval.rules.push(id);
            attempt.approval.maker = Some(user);
        }
        Ok(attempt)
    }

    /// Creates a payout, and returns its index.
    pub fn create(&mut self, order: &Order, user: usize) -> Prediction<usize> {
        let mut attempt = self.plan(order, user)?;
        let id = order.id.clone().unwrap_or_default();
        let is_plain = id.len() <= 31 && id.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        let code = if is_plain {
            id.to_uppercase()
        } else {
            String::new()
        };
        if self.forgotten == Some(&code) {
            attempt.require_approval();
        }
        self.payouts.push(Payout {
            order: order.clone(),
            id,
            code,
            maker: user,
            attempts: Vec::new(),
            current: 0,
        });

        let index = self.payouts.len() - 1;
        self.start(index, attempt);
        Ok(index)
    }

    /// Returns the payout that an earlier import made of this row.
    pub fn find_row(&self, row: &Order) -> Option<usize> {
        self.payouts.iter().position(|payout| {
            let known = &payout.order;
            if row.id.is_some() {
                return known.id == row.id;
            }
            known.is_row_without_id()
                && (known.payee, known.amount, &known.reference)
                    == (row.payee, row.amount, &row.reference)
                && (row.run.is_none() || row.run == known.run)
        })
    }

    pub(super) fn start(&mut self, index: usize, mut attempt: Attempt) {
        let order = &self.payouts[index].order;
        attempt.is_reserved = self.can_reserve(order, order.amount + attempt.fee);

        let payout = &mut self.payouts[index];
        payout.current = payout.attempts.len();
        payout.attempts.push(attempt);
        self.check(self.current(index));
    }

    /// Returns whether the approval counted.
    pub fn approve(&mut self, id: AttemptId, user: usize) -> Prediction<bool> {
        let Attempt {
            status, approval, ..
        } = &self[id];
        if approval.approved_by.contains(&user) {
            return Ok(false);
        }
        if status.is_unpaid() {
            return Err(CONFLICT);
        }
        if approval.missing == 0 {
            return Ok(false);
        }
        let mut rules = approval
            .rules
            .iter()
            .filter_map(|rule| self.rules.get(rule));
        let is_excluded =
            rules.any(|rule| !rule.approvers.is_empty() && !rule.approvers.contains(&user));
        if is_excluded || approval.maker == Some(user) {
            return Err(CONFLICT);
        }

        let next = self.rail(id).hours.next(self.now);
        let attempt = &mut self[id];
        attempt.approval.approved_by.push(user);
        attempt.approval.missing -= 1;
        if attempt.approval.missing > 0 {
            return Ok(true);
        }

        attempt.approval.is_on_hold = false;
        if attempt.status == Status::AwaitingApproval {
            attempt.status = Status::Approved;
            if next.departs > attempt.slot.departs {
                attempt.slot = next;
            }
        }
        Ok(true)
    }

    /// Returns whether the status changed.
    pub fn cancel(&mut self, id: AttemptId) -> Prediction<bool> {
        match self[id].status {
            Status::Cancelled => Ok(false),
            status if status >= Status::Batched => Err(CONFLICT),
            _ => {
                self.end_locally(id, Status::Cancelled);
                Ok(true)
            }
        }
    }

    pub(super) fn end_locally(&mut self, id: AttemptId, status: Status) {
        let attempt = &mut self[id];
        attempt.status = status;
        attempt.approval.missing = 0;
        attempt.approval.is_on_hold = false;
        attempt.reports.has_ended_locally = true;
        attempt.reports.was_settled = false;
    }

    pub(super) fn can_try_again(&self, payout: usize) -> bool {
        let attempts = &self.payouts[payout].attempts;
        attempts.len() < MAX_ATTEMPTS && attempts.iter().all(|attempt| attempt.status.is_unpaid())
    }

    pub fn retry(&mut self, index: usize, rail: Option<&'static str>, user: usize) -> Prediction {
        let payout = &self.payouts[index];
        if !self.can_try_again(index) || payout.attempts.iter().any(Attempt::is_in_doubt) {
            return Err(CONFLICT);
        }

        // A later attempt is due at the next departure. If that is before its date, it is deferred then.
        let order = Order {
            rail: rail.or(payout.order.rail),
            on: None,
            arrive_by: None,
            ..payout.order.clone()
        };
        let attempt = self.plan(&order, user)?;
        self.start(index, attempt);
        Ok(())
    }

    pub fn recall(&mut self, id: AttemptId, code: &'static str) -> Prediction {
        let attempt = &self[id];
        if matches!(attempt.reports.recall, Some("requested" | "accepted")) {
            return Ok(());
        }
        let was_sent = attempt.delivery.is_some()
            && (Status::Sent..=Status::Settled).contains(&attempt.status);
        if !was_sent || self.rail(id).scheme.is_ach() {
            return Err(CONFLICT);
        }

        self[id].reports.recall = Some("requested");
        self.recalls.push((id, code));
        Ok(())
    }
}
