//! Raises the traffic of a running experiment. Its range of slots only grows, so every enrolled unit keeps its variant.

use crate::{
    ExperimentsHandle, FlagChange, FlagTables,
    apply::{ExperimentsError, conflict, now, of_flags},
    record::{Place, Record, unknown},
};
use holdfast_api::{Consistency, Problem, ProblemKind as P};
use holdfast_experiment::{Design, SLOTS, Share, Timeline};
use holdfast_tables::{Change, Fault, Migration, Reader, Schema, Service, SqlError, params};
use serde::{Deserialize, Serialize};

/// The data version that added ramps, segments and derived events.
pub(crate) const SINCE: u32 = 23;

/// The table of ramps, and the command that adds to it.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct Ramps {
    flags: &'static dyn FlagTables,
}

/// A raise of an experiment's traffic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Raise {
    id: String,
    traffic: f64,
    slots: u32,
    author: String,
    /// The plan with the new traffic.
    plan: String,
    pub(crate) flags: Option<FlagChange>,
}

/// A raise that has taken effect.
#[derive(Clone, Debug)]
pub(crate) struct Raised {
    pub traffic: f64,
    pub started: i64,
    pub author: String,
}

/// Returns the raises of an experiment, oldest first.
pub(crate) fn raises(tables: Reader<'_>, id: &str) -> Result<Vec<Raised>, SqlError> {
    let sql =
        "SELECT traffic, started_at, author FROM experiment_ramps WHERE id = ?1 ORDER BY traffic";
    tables.all(sql, params![id], |row| {
        Ok(Raised {
            traffic: row.get(0)?,
            started: row.get(1)?,
            author: row.get(2)?,
        })
    })
}

impl Ramps {
    /// Creates the table service.
    pub fn new(flags: &'static dyn FlagTables) -> Ramps {
        Ramps { flags }
    }
}

impl Service for Ramps {
    type Command = Raise;
    type Outcome = ();
    type Refusal = ExperimentsError;

    const SINCE: u32 = SINCE;
    const SCHEMA: Schema = Schema {
        name: "experiment-ramps",
        migrations: &[Migration {
            number: 1,
            name: "ramps",
            sql: include_str!("schema/ramps-001.sql"),
        }],
    };

    fn apply(&self, change: &mut Change<'_>, raise: Raise) -> Result<(), Fault<ExperimentsError>> {
        let id = &raise.id;
        let record = Record::find(**change, id)?
            .ok_or_else(|| Fault::Refused(ExperimentsError::NotFound(unknown(id))))?;
        let (Some(started), None) = (record.started, record.stopped) else {
            return Err(conflict(format!("experiment `{id}` is not running")));
        };
        let earlier = raises(**change, id)?;
        match earlier.last() {
            Some(last) if last.traffic == raise.traffic => return Ok(()),
            Some(last) if last.traffic > raise.traffic => return Err(conflict(lowering(id))),
            _ => {}
        }

        let place = Place {
            slots: raise.slots.max(record.place.slots),
            ..record.place.clone()
        };
        if let Some(other) = Record::running(**change)?
            .iter()
            .find(|other| other.id != *id && place.overlaps(&other.place))
        {
            return Err(conflict(format!(
                "experiment `{}` has the next slots of the layer",
                other.id
            )));
        }
        if let Some(flags) = &raise.flags {
            let terms = format!("{started} {} {}", place.first_slot, raise.plan);
            self.flags
                .replace(
                    change,
                    flags,
                    &terms,
                    &format!("phase {}", earlier.len() + 1),
                )
                .map_err(of_flags)?;
        }
        change.execute(
            "UPDATE experiments SET slots = ?2 WHERE id = ?1",
            params![id, place.slots],
        )?;
        // Exposures are truncated to whole seconds.
        let time = now(change) / 1_000_000 * 1_000_000;
        change.execute(
            "INSERT INTO experiment_ramps VALUES (?1, ?2, ?3, ?4)",
            params![id, raise.traffic, time, raise.author],
        )?;
        change.concerns(format!("experiment {id}"));
        Ok(())
    }
}

fn lowering(id: &str) -> String {
    format!(
        "the traffic of `{id}` can only be raised, because enrolled units keep their variants: use `engine flags off` to pause, or `stop`"
    )
}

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
                    .find(|one| one.traffic >= traffic)?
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
        let (mut design, id) = (record.design(self.mutant)?, record.id.clone());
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
        let (mut design, flags) = (record.design(self.mutant)?, self.flags);
        let (id, set, names) = (
            record.id.clone(),
            design.set().to_owned(),
            Vec::from_iter(design.flags().map(str::to_owned)),
        );
        let (started, stopped) = (
            record.started.unwrap_or(i64::MAX),
            record.stopped.unwrap_or(i64::MAX),
        );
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

        let mut timeline = Timeline::default();
        timeline.ramps = raises
            .iter()
            .map(|raise| (raise.started, raise.traffic))
            .collect();
        timeline.pauses.clone_from(&pauses);
        design.follow(timeline);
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
        if record.place.first_slot + design.slots() > SLOTS {
            let room = f64::from((SLOTS - record.place.first_slot) * 100) / f64::from(SLOTS);
            return conflict(format!(
                "experiment `{}` can have at most {room} % of its layer",
                record.id
            ));
        }

        let rules = self
            .starting_rules(&design, record.place.first_slot)
            .await?;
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
