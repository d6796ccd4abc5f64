//! Reads an experiment's ramps and pauses, and plans its next raise.

use crate::{
    ExperimentsHandle, FlagChange,
    ramps::{Raise, Raised, lowering, raises},
    record::Record,
};
use holdfast_api::{Consistency, Problem, ProblemKind as P};
use holdfast_experiment::{Design, SLOTS, Share, Timeline};
use holdfast_planted::planted;

/// An experiment's ramps and pauses since its start.
pub(crate) struct Progress {
    /// The design with the current traffic and the actual timeline.
    pub design: Design,
    pub raises: Vec<Raised>,
    pub pauses: Vec<(i64, Option<i64>)>,
}

impl Progress {
    /// Returns the time and the traffic of the next planned phase. A phase that began late still gets its planned length.
    pub fn next_phase(&self, record: &Record) -> Option<(i64, f64)> {
        let started = record.started.filter(|_| record.stopped.is_none())?;
        let schedule = self.design.schedule(self.design.start.unwrap_or(started));
        let next = schedule
            .iter()
            .position(|(_, traffic)| *traffic > self.design.plan.traffic.0)?;
        let (planned, traffic) = schedule[next];
        let previous = next.checked_sub(1).map(|previous| schedule[previous]);
        let delay = previous.and_then(|(time, traffic)| {
            Some(
                self.raises
                    .iter()
                    .find(|raised| raised.traffic >= traffic)?
                    .started
                    - time,
            )
        });
        Some((planned + delay.unwrap_or(0).max(0), traffic))
    }

    pub fn is_paused(&self) -> bool {
        self.pauses.iter().any(|(_, end)| end.is_none())
    }
}

impl ExperimentsHandle {
    /// Returns an experiment's design with its current traffic. The record must have been read before.
    pub(crate) async fn current_design(&self, record: &Record) -> Result<Design, Problem> {
        let mut design = record.design()?;
        let id = record.id.clone();
        let raises = self
            .backend
            .read_tables(Consistency::Stale, move |tables| raises(tables, &id))
            .await?;
        design.plan.traffic = raises
            .last()
            .map_or(design.plan.traffic, |raise| Share(raise.traffic));
        Ok(design)
    }

    /// Reads an experiment's phases and pauses. The record must have been read before.
    pub(crate) async fn progress(&self, record: &Record) -> Result<Progress, Problem> {
        let mut design = record.design()?;
        let flags = self.flags;
        let id = record.id.clone();
        let set = design.set().to_owned();
        let names = Vec::from_iter(design.flags().map(str::to_owned));
        let started = record.started.unwrap_or(i64::MAX);
        let stopped = record.stopped.unwrap_or(i64::MAX);
        let read = self.backend.read_tables(Consistency::Stale, move |tables| {
            let mut pauses = Vec::new();
            for flag in &names {
                pauses.extend(flags.pauses(tables, &set, flag, started)?);
            }
            Ok((raises(tables, &id)?, pauses))
        });
        let (raises, mut pauses) = read.await?;
        pauses.retain(|(begin, _)| *begin < stopped);
        pauses.sort_unstable();

        let ramps = raises.iter().map(|raise| (raise.started, raise.traffic));
        design.follow(Timeline {
            ramps: ramps.collect(),
            pauses: pauses.clone(),
        });
        design.plan.traffic = raises
            .last()
            .map_or(design.plan.traffic, |raise| Share(raise.traffic));
        Ok(Progress {
            design,
            raises,
            pauses,
        })
    }

    /// Returns the command that raises the traffic of a running experiment, or `None` if it already has that traffic.
    pub(crate) async fn raise(
        &self,
        record: &Record,
        mut design: Design,
        traffic: f64,
        author: &str,
    ) -> Result<Option<Raise>, Problem> {
        let conflict = |detail| Err(Problem::new(P::WrongStatus, detail));
        if record.stopped.is_some() {
            return conflict(format!("experiment `{}` is not running", record.id));
        }
        if traffic == design.plan.traffic.0 {
            return Ok(None);
        }
        if traffic < design.plan.traffic.0 {
            return conflict(lowering(&record.id));
        }
        design.set_traffic(Share(traffic));
        if planted!("ramp-redraws-variants") {
            design.plan.salt = Some(traffic.to_string());
        }
        if record.allocation.first_slot + design.slots() > SLOTS {
            let max_percent =
                f64::from((SLOTS - record.allocation.first_slot) * 100) / f64::from(SLOTS);
            return conflict(format!(
                "experiment `{}` can have at most {max_percent} % of its layer",
                record.id
            ));
        }

        let states = self.flag_states(&design).await?;
        let rules = states.ramping_rules(record.allocation.first_slot);
        let flags = FlagChange::of(
            &design,
            author,
            &format!("ramps to {} %", f64::from(design.slots()) / 100.0),
        );
        Ok(Some(Raise {
            id: record.id.clone(),
            traffic,
            slots: design.slots(),
            author: author.to_owned(),
            plan: design.definition(),
            flags: flags.map(|change| FlagChange { rules, ..change }),
        }))
    }
}
