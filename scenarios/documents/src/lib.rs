//! The fast lane of the `documents` scenario: replicas are edited independently, receive updates late, duplicated and
//! reordered, and crash. Once all replicas have every update, their encodings must be equal.

mod shared;

use holdfast_crdt::{Any, Document, Held, Mutant, Place, Shape, StateVector};
use holdfast_record::{
    Lane, TimelineEvent,
    worker::{LaneInfo, ScenarioInfo},
};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, Draws},
    marks::Marks,
    plan::FaultPlan,
    trace::Trace,
};
use holdfast_worker::{
    Outcome, RunOptions,
    record::{Stepped, cpu_ns, in_fast_lane},
};
use serde_json::json;
use std::collections::BTreeSet;

/// The name of the scenario.
pub const NAME: &str = "documents";
const STEP_NS: u64 = 1_000_000;
const MOST_COPIES: u64 = 50;

const MARKS: &[&str] = &[
    "copy-killed",
    "copies-many",
    "diff-taken",
    "update-late",
    "update-twice",
];

/// Describes the scenario and its fast lane.
pub fn info() -> ScenarioInfo {
    ScenarioInfo {
        name: NAME.into(),
        description:
            "documents: replicas with the same edits converge, regardless of delivery order".into(),
        finds: ["divergent replicas", "lost or resurrected edits"]
            .map(String::from)
            .into(),
        lanes: vec![LaneInfo {
            lane: Lane::Fast,
            default_seeds: 500,
            varies: false,
            marks: MARKS.iter().map(|mark| mark.to_string()).collect(),
            mark_every: MARKS.iter().map(|mark| (mark.to_string(), 20)).collect(),
        }],
    }
}

/// Runs one seed in the fast lane.
pub fn run(run: &RunOptions, mutant: Option<Mutant>) -> Outcome {
    let began = cpu_ns();
    let seed = run.source.seed();
    let mut world = World::new(seed, mutant, run.timeline);
    let steps = world.draws.magnitude(100, 2_000);
    let plan = FaultPlan::quiet(NAME, seed, world.copies.len() as u32, steps * STEP_NS);
    let broken = world.run(steps).err();
    let ended = Stepped {
        now: world.now,
        operations: world.updates.len() as u64,
        marks: world.marks.counts(),
        trace: world.trace,
        broken,
    };
    in_fast_lane(NAME, &plan, began, ended)
}

/// A document and the set of updates applied to it.
#[derive(Clone, Default)]
struct Known {
    document: Document,
    updates: BTreeSet<usize>,
}

struct Copy {
    live: Known,
    /// The state at the last sync to disk.
    disk: Known,
    /// The replica's author id, which changes on every restart.
    author: u64,
}

struct World {
    draws: Draws,
    copies: Vec<Copy>,
    updates: Vec<Vec<u8>>,
    authors: u64,
    /// The next number to insert into the array, and the numbers that were removed.
    number: u32,
    taken: BTreeSet<u32>,
    shared: shared::Shared,
    now: u64,
    marks: Marks,
    trace: Trace,
}

impl World {
    fn new(seed: u64, mutant: Option<Mutant>, is_drawn: bool) -> World {
        let mut draws = Draws::new(seed, Domain::Workload, 0);
        let copies = draws.magnitude(2, MOST_COPIES + 1);
        let lanes = (1..=copies).map(|n| format!("copy {n}"));
        let mut world = World {
            draws,
            copies: Vec::new(),
            updates: Vec::new(),
            authors: 0,
            number: 0,
            taken: BTreeSet::new(),
            shared: shared::Shared::default(),
            now: 0,
            marks: Marks::new(MARKS),
            trace: match is_drawn {
                true => Trace::with_timeline(seed, lanes.collect()),
                false => Trace::new(seed),
            },
        };
        let mut empty = Known::default();
        empty.document.plant(mutant);
        for _ in 0..copies {
            let author = world.author();
            world.copies.push(Copy {
                live: empty.clone(),
                disk: empty.clone(),
                author,
            });
        }
        if copies > 10 {
            world.marks.hit("copies-many");
        }
        world
    }

    /// Returns an unused author id. Ids are not monotonic.
    fn author(&mut self) -> u64 {
        self.authors += 1;
        self.draws.range(0, 1 << 20) << 20 | self.authors
    }

    fn some(&mut self) -> usize {
        self.draws.range(0, self.copies.len() as u64) as usize
    }

    fn run(&mut self, steps: u64) -> Result<(), Violation> {
        for _ in 0..steps {
            self.now += STEP_NS;
            let at = self.some();
            match self.draws.range(0, 1_000) {
                0..320 => self.edit(at)?,
                320..400 => self.edit_shared(at)?,
                400..920 => self.deliver(at),
                920..940 => self.take_difference(at)?,
                940..980 => self.copies[at].disk = self.copies[at].live.clone(),
                _ => {
                    let author = self.author();
                    let copy = &mut self.copies[at];
                    (copy.live, copy.author) = (copy.disk.clone(), author);
                    self.note(at, "copy-killed");
                }
            }
        }
        self.end()
    }

    fn note(&mut self, at: usize, mark: &'static str) {
        self.marks.hit(mark);
        self.draw(at, || mark.to_owned());
    }

    fn draw(&mut self, at: usize, label: impl FnOnce() -> String) {
        let (now, lane) = (self.now, at as u32);
        self.trace.timeline(|timeline| {
            let label = label();
            timeline.push(TimelineEvent::Note {
                at: now,
                lane,
                label,
            });
        });
    }

    fn edit(&mut self, at: usize) -> Result<(), Violation> {
        let (text, array, map) = (
            Place::from("text"),
            Place::from("array"),
            Place::from("map"),
        );
        let what = self.draws.range(0, 10);
        let place = if what < 6 { &text } else { &array };
        let length = u64::from(self.copies[at].live.document.length(place));
        // Edit at the end or at a random position, so that authors sometimes edit at the same position.
        let position = match self.draws.chance(0.3) {
            true => length,
            false => self.draws.range(0, length + 1),
        } as u32;
        let some = self
            .draws
            .range(0, (length - u64::from(position)).min(5) + 1) as u32;
        let letters = ["a", "lamp ", "ö", "🙂", "\n"][self.draws.range(0, 5) as usize];
        let gone = match what {
            6 => numbers(&self.copies[at].live.document),
            _ => Vec::new(),
        };
        let number = self.number;
        let copy = &mut self.copies[at];
        let mut edit = copy.live.document.edit(copy.author);
        let edited = match what {
            0 | 1 => edit.delete(&text, position, some),
            2 => edit.mark(
                &text,
                position,
                some,
                "bold",
                &json!(number.is_multiple_of(2)),
            ),
            3..6 => edit.write(&text, position, letters),
            6 => edit.delete(&array, position, some),
            7 | 8 => {
                let values = [number, number + 1].map(|one| Any::Number(one.into()));
                self.number += 2;
                edit.push(&array, position, &values)
            }
            _ => edit.set(&map, letters, &Any::Number(number.into())),
        };
        let update = edit.finish();
        if let Err(error) = edited {
            let message = format!("an in-bounds edit was rejected: {error}");
            return Err(Violation::new("refusal", message).at(at as u32));
        }
        if what == 6 {
            let gone = gone.iter().skip(position as usize).take(some as usize);
            self.taken.extend(gone);
        }
        self.keep(at, what, update);
        self.draw(at, || format!("edit {what} at {position}"));
        Ok(())
    }

    /// Changes a counter or a set, or moves a tree node.
    fn edit_shared(&mut self, at: usize) -> Result<(), Violation> {
        let copy = &mut self.copies[at];
        let mut edit = copy.live.document.edit(copy.author);
        let edited = self.shared.edit(&mut edit, copy.author, &mut self.draws);
        let update = edit.finish();
        edited.map_err(|message| Violation::new("refusal", message).at(at as u32))?;
        self.keep(at, 10, update);
        self.draw(at, || "edit a counter, set or tree".to_owned());
        Ok(())
    }

    /// Records a replica's update for delivery to the others.
    fn keep(&mut self, at: usize, what: u64, update: Option<Vec<u8>>) {
        if let Some(update) = update {
            self.copies[at].live.updates.insert(self.updates.len());
            self.trace
                .record(self.now, at as u32, 1, what, update.len() as u64);
            self.updates.push(update);
        }
    }

    /// Delivers an update: usually one of the next few that the replica lacks, sometimes a duplicate.
    fn deliver(&mut self, at: usize) {
        if self.updates.is_empty() {
            return;
        }
        let live = &mut self.copies[at].live;
        let mut lacking = (0..self.updates.len()).filter(|one| !live.updates.contains(one));
        let ahead = self.draws.range(0, 8) as usize;
        let next = lacking.nth(ahead);
        let update = match next {
            Some(update) => update,
            None => self.draws.range(0, self.updates.len() as u64) as usize,
        };
        // Only a planted bug produces a malformed update, and the final check detects that it is missing.
        let _ = live.document.apply(&self.updates[update]);
        let is_new = live.updates.insert(update);
        let waits = live.document.waiting().next().is_some();
        self.trace
            .record(self.now, at as u32, 2, update as u64, u64::from(waits));
        if waits {
            self.marks.hit("update-late");
        }
        if !is_new {
            self.marks.hit("update-twice");
        }
        self.draw(at, || format!("applies update {update}"));
    }

    /// Makes a replica fetch all of its missing updates from another replica.
    fn take_difference(&mut self, to: usize) -> Result<(), Violation> {
        let from = self.some();
        let source = self.copies[from].live.clone();
        // The source cannot include updates that are still waiting for their dependencies.
        if source.document.waiting().next().is_some() {
            return Ok(());
        }
        let is_late = self.draws.chance(0.5);
        let copy = &mut self.copies[to];
        // The request may be stale, in which case the replica already has part of the response.
        let asked = if is_late { &copy.disk } else { &copy.live };
        let difference = source.document.encode(&asked.document.state_vector());
        let live = &mut copy.live;
        if let Err(error) = live.document.apply(&difference) {
            let message = format!("a diff was rejected: {error}");
            return Err(Violation::new("refusal", message).at(to as u32));
        }
        live.updates.extend(source.updates);
        self.note(to, "diff-taken");
        Ok(())
    }

    /// Delivers all missing updates to every replica, then checks that the replicas are equal.
    fn end(&mut self) -> Result<(), Violation> {
        let mut expected = None;
        for at in 0..self.copies.len() {
            let live = &mut self.copies[at].live;
            for (number, update) in self.updates.iter().enumerate() {
                if !live.updates.contains(&number) {
                    let _ = live.document.apply(update);
                }
            }
            let fault =
                |property, message: String| Err(Violation::new(property, message).at(at as u32));
            if live.document.waiting().next().is_some() {
                return fault(
                    "convergence",
                    "an update is still waiting for its dependencies".to_owned(),
                );
            }
            let told = numbers(&live.document);
            let mut found = told.clone();
            found.sort_unstable();
            let wanted = (0..self.number).filter(|number| !self.taken.contains(number));
            if !found.iter().copied().eq(wanted) {
                return fault(
                    "exactly-once",
                    format!("unexpected array contents: {told:?}"),
                );
            }
            if let Some(message) = self.shared.judge(&live.document) {
                return fault("intention", message);
            }
            // The encoding does not show the resulting order of concurrent inserts at one position.
            let bytes = live.document.encode(&StateVector::default());
            self.trace
                .record(self.now, at as u32, 3, bytes.len() as u64, 0);
            let read = |name: &str| (name.to_owned(), live.document.read(&name.into(), None));
            // An empty root exists as soon as it is accessed, so skip those.
            let names = live.document.roots().map(|(name, _)| name);
            let names = names.filter(|name| live.document.shape_of(name).is_some());
            let held: Vec<_> = names.map(read).collect();
            let shared = shared::Shared::of(&live.document);
            let first =
                expected.get_or_insert_with(|| (held.clone(), shared.clone(), bytes.clone()));
            let other = first.0.iter().zip(&held).find(|(first, own)| first != own);
            if let Some((first, own)) = other {
                return fault(
                    "equal-state",
                    format!("replica 1 has {first:?}, but this replica has {own:?}"),
                );
            }
            if (first.0.len(), &first.1, &first.2) != (held.len(), &shared, &bytes) {
                return fault(
                    "equal-state",
                    "the encoded state differs from that of replica 1".to_owned(),
                );
            }
        }
        Ok(())
    }
}

/// Returns the contents of the array.
fn numbers(document: &Document) -> Vec<u32> {
    let Some(Held::Array(all)) = document.read(&"array".into(), Some(Shape::Array)) else {
        return Vec::new();
    };
    let number = |held: &Held| match held {
        Held::Value(Any::Number(number)) => *number as u32,
        _ => u32::MAX,
    };
    all.iter().map(number).collect()
}
