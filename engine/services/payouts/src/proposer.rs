//! Proposes commands, for a client or for the worker.

use crate::{
    Payouts,
    apply::AT_ONCE,
    command::{Applied, Command, Done, Order, separated},
    fact::Fact,
    formats::Heard,
    rails::{MAX_RECORDS, Timetable},
    store,
    types::{Answer, Rail, time},
};
use holdfast_api::{Backend, Consistency, Problem};
use holdfast_host::Host;
use holdfast_money::Date;
use holdfast_tables::{Caller, Reader};
use std::collections::BTreeSet;

/// The maximum number of errors reported for a bank response.
const MAX_FAULTS: usize = 20;

/// Returns the Unix time in seconds.
pub(crate) fn now(host: &Host) -> i64 {
    (host.unix_time().as_nanos() / 1_000_000_000).cast_signed()
}

/// Reads the tables, converting errors to `Problem`.
pub(crate) async fn read<T: Send + 'static>(
    backend: &Backend,
    consistency: Consistency,
    read: impl FnOnce(Reader<'_>) -> Applied<T> + Send + 'static,
) -> Result<T, Problem> {
    Ok(backend
        .read_tables(consistency, |tables| separated(read(tables)))
        .await??)
}

#[derive(Clone)]
pub(crate) struct Proposer<'a> {
    pub backend: &'a Backend,
    /// The client, for the audit log.
    pub caller: Option<Caller>,
    pub timetable: Timetable,
}

impl<'a> Proposer<'a> {
    pub fn new(backend: &'a Backend, caller: Option<Caller>) -> Self {
        Proposer {
            backend,
            caller,
            timetable: Timetable::default(),
        }
    }

    /// Drops the `Idempotency-Key`, which the commands of a multi-command request cannot share.
    pub fn in_parts(mut self) -> Self {
        self.caller
            .iter_mut()
            .for_each(|caller| caller.idempotency = None);
        self
    }

    /// Attaches the next departures of all rails, from now and from each of `days`.
    pub async fn timed(mut self, days: &BTreeSet<Date>) -> Result<Self, Problem> {
        let rails = self
            .backend
            .read_tables(Consistency::Linearizable, |tables| {
                store::records::<Rail>(tables, "", MAX_RECORDS)
            });
        self.timetable = Timetable::of(rails.await?.iter(), now(&self.backend.host), days);
        Ok(self)
    }

    /// Proposes a command with a byte payload. Returns its result, and whether it was replayed from an earlier request
    /// with the same idempotency key.
    pub async fn carry(&self, order: Order, bytes: Vec<u8>) -> Result<(Done, bool), Problem> {
        let command = Command {
            now: now(&self.backend.host),
            actor: self
                .caller
                .as_ref()
                .map(|caller| caller.actor.clone())
                .unwrap_or_default(),
            timetable: self.timetable.clone(),
            order,
            bytes: bytes.into(),
        };
        self.backend.begin_proposal()?;
        let proposed = self
            .backend
            .tables
            .propose::<Payouts>(self.caller.clone(), &command)
            .await;
        let proposed = proposed.map_err(|error| self.backend.not_carried_out(error))?;
        Ok((proposed.outcome?, proposed.replayed))
    }

    pub async fn propose(&self, order: Order) -> Result<Done, Problem> {
        Ok(self.carry(order, Vec::new()).await?.0)
    }

    /// Proposes the facts of a bank response. Idempotent.
    pub async fn answer(
        self,
        id: String,
        name: &str,
        Heard {
            format,
            mut facts,
            mut faults,
        }: Heard,
    ) -> Result<Answer, Problem> {
        let proposer = self.in_parts().timed(&BTreeSet::new()).await?;
        if faults.len() > MAX_FAULTS {
            faults[MAX_FAULTS - 1] =
                format!("{} more records have faults", faults.len() + 1 - MAX_FAULTS);
            faults.truncate(MAX_FAULTS);
        }
        let read = time(now(&proposer.backend.host));
        let mut answer = Answer {
            id,
            name: name.to_owned(),
            format,
            read,
            facts: facts.len() as u32,
            faults,
            ..Answer::default()
        };
        // Sorting facts by payout touches fewer table pages. The facts of one payout keep their order, as do those that
        // refer to none.
        if facts.len() > AT_ONCE {
            facts.sort_by_cached_key(|fact| {
                fact.end_to_end().map_or((true, String::new()), |end| {
                    (
                        false,
                        end.rsplit_once('-')
                            .map_or(end, |(code, _)| code)
                            .to_owned(),
                    )
                })
            });
        }
        let mut facts = facts.into_iter().peekable();
        while facts.peek().is_some() {
            let (mut some, mut weight) = (Vec::new(), 0);
            while let Some(fact) = facts.next_if(|_| weight < AT_ONCE) {
                weight += weight_of(&fact);
                some.push(fact);
            }
            let done = proposer
                .propose(Order::Facts {
                    name: name.to_owned(),
                    facts: some,
                })
                .await?;
            (answer.new, answer.unmatched) =
                (answer.new + done.count, answer.unmatched + done.left);
        }
        proposer.propose(Order::Answered(answer.clone())).await?;
        Ok(answer)
    }
}

/// Estimates the number of payouts that a fact concerns.
fn weight_of(fact: &Fact) -> usize {
    match fact {
        Fact::File { .. } => AT_ONCE / 2,
        Fact::Line(line) if line.ends.is_empty() && line.file.is_some() => AT_ONCE / 2,
        Fact::Line(line) => line.ends.len().max(1),
        _ => 1,
    }
}
