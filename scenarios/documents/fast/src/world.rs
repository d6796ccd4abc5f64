//! The replicas of a document, and the steps that edit, synchronize and crash them.

use crate::{
    MARKS,
    containers::{Container, Nested},
    editor::{Checked, Editor, LOCAL_EFFECT, contents, expect, expect_json, name, pick_stably},
    models::{CONTENTS, Content, Models},
    numbers::Numbers,
    ordering,
    shared::Shared,
    tree::Trees,
    views,
};
use holdfast_crdt::{ApplyError, Document, Order, StateVector, Undo, authors};
use holdfast_sim::{
    check::Violation,
    draw::{Domain, SeededRng},
    marks::Marks,
    steps::Steps,
    trace::Trace,
};
use holdfast_worker::{Run, record::Stepped, step_log::StepLog};
use serde_json::Value;
use std::collections::BTreeSet;

const STEP_NS: u64 = 1_000_000;
const MAX_REPLICAS: u64 = 50;
/// The number of missing updates from which the next one to be delivered is chosen.
const WINDOW: usize = 8;
/// The [`Domain::Scenario`] entity of the replicas whose order of concurrent inserts is checked.
const ORDERING: u64 = 1 << 42;

/// The state of a replica that a crash rolls back.
#[derive(Clone, Default)]
struct State {
    document: Document,
    /// The indexes of the updates that were applied.
    applied: BTreeSet<usize>,
    /// The index of an earlier update of this replica, and the data to undo it.
    undo: Option<(usize, Undo)>,
}

struct Replica {
    live: State,
    /// The state at the last sync to disk.
    disk: State,
    /// The author id, which changes on every restart.
    author: u64,
}

pub(crate) struct World {
    seed: u64,
    /// The random stream and the number of the current step.
    rng: SeededRng,
    step: u32,
    contents: Vec<Content>,
    /// The relative frequency of deliveries, against 400 for edits.
    deliveries: u64,
    empty: Document,
    replicas: Vec<Replica>,
    /// The updates, each with the number of the step that made it.
    updates: Vec<(u32, Vec<u8>)>,
    models: Models,
    now: u64,
    marks: Marks,
    log: StepLog,
    trace: Trace,
}

impl World {
    pub fn new(run: &Run) -> World {
        let seed = run.source.seed();
        let mut rng = SeededRng::new(seed, Domain::Workload, 0);
        let max_replicas = *rng.pick(&[4, 8, MAX_REPLICAS]);
        let count = rng.magnitude(2, max_replicas + 1);
        let empty = Document::new(*rng.pick(&[Order::Yjs, Order::Yjs, Order::FugueMax]));
        let state = State {
            document: empty.clone(),
            ..State::default()
        };
        let replicas = (0..count).map(|number| Replica {
            live: state.clone(),
            disk: state.clone(),
            author: draw_author(&mut rng, number),
        });
        let replicas = replicas.collect();

        let mut contents = CONTENTS.to_vec();
        rng.shuffle(&mut contents);
        contents.truncate(rng.magnitude(1, CONTENTS.len() as u64 + 1) as usize);
        let trace = if run.timeline {
            let lanes = (1..=count).map(|number| format!("replica {number}"));
            Trace::with_timeline(seed, lanes.collect())
        } else {
            Trace::new(seed)
        };
        World {
            seed,
            step: 0,
            contents,
            deliveries: rng.magnitude(200, 1_200),
            empty,
            replicas,
            updates: Vec::new(),
            models: Models {
                nested: Nested::default(),
                numbers: Numbers::default(),
                shared: Shared::default(),
                trees: Trees::new(rng.magnitude(2, 13)),
            },
            rng,
            now: 0,
            marks: Marks::new(MARKS),
            log: StepLog::new(&trace),
            trace,
        }
    }

    /// Draws the number of steps of a seed.
    pub fn step_count(&mut self) -> u32 {
        self.rng.magnitude(60, 1_500) as u32
    }

    pub fn run(&mut self, mut steps: Steps) -> Checked {
        if self.replicas.len() > 10 {
            self.marks.hit("copies-many");
        }
        while let Some(rng) = steps.next(&mut self.trace) {
            self.rng = rng;
            self.step = steps.number();
            self.now = u64::from(self.step + 1) * STEP_NS;
            let at = self.pick_replica();
            self.log.move_to(self.now, at as u32);
            self.step(at).map_err(|violation| violation.at(at as u32))?;
        }
        self.now += STEP_NS;
        self.check_convergence()?;

        let rng = &mut SeededRng::new(self.seed, Domain::Scenario, ORDERING);
        ordering::check(*rng.pick(&[Order::Yjs, Order::FugueMax]), rng)
    }

    pub fn finish(mut self, broken: Option<Violation>) -> Stepped {
        self.log.finish(&mut self.trace, broken.as_ref());
        Stepped {
            now: self.now,
            operations: self.updates.len() as u64,
            marks: self.marks.counts(),
            trace: self.trace,
            broken,
        }
    }

    fn pick_replica(&mut self) -> usize {
        self.rng.range(0, self.replicas.len() as u64) as usize
    }

    fn step(&mut self, at: usize) -> Checked {
        let replica = &mut self.replicas[at];
        match self.rng.range(0, 500 + self.deliveries) {
            0..400 => self.edit(at)?,
            400..410 => self.undo_earlier(at),
            410..446 => self.fetch_diff(at)?,
            446..450 => self.check_views(at)?,
            450..480 => {
                self.log.call(|| "sync to disk".to_owned());
                replica.disk = replica.live.clone();
            }
            480..490 => self.reload(at)?,
            490..500 => {
                self.log
                    .call(|| "is killed and restarts from its disk".to_owned());
                self.marks.hit("copy-killed");
                replica.live = replica.disk.clone();
                replica.author = draw_author(&mut self.rng, MAX_REPLICAS + u64::from(self.step));
            }
            _ => self.deliver(at)?,
        }
        Ok(())
    }

    /// Makes one or several edits in one update, and sometimes undoes a single one at once.
    fn edit(&mut self, at: usize) -> Checked {
        let content = *self.rng.pick(&self.contents);
        let count = *self.rng.pick(&[1, 1, 1, 1, 1, 1, 2, 3]);
        let reversals = *self.rng.pick(&[0, 0, 0, 0, 0, 0, 0, 0, 1, 2]);
        let Replica { live, author, .. } = &mut self.replicas[at];
        let earlier = self.rng.chance(0.1).then(|| live.document.clone());
        let clock = live.document.state_vector().get(*author);
        let edits = live.document.edits();

        let mut editor = Editor {
            edit: live.document.edit(*author),
            author: *author,
            step: self.step,
            rng: &mut self.rng,
            log: &mut self.log,
        };
        editor.edit.remember();
        let mut edited = None;
        for _ in 0..count {
            edited = self.models.edit(&mut editor, content)?;
        }
        let (update, undo) = editor.edit.finish_undoable().unzip();
        if count > 1 {
            self.log.call(|| format!("finish these {count} edits"));
        }

        let has_changed = live.document.edits() != edits;
        expect(
            LOCAL_EFFECT,
            "whether there is an update",
            &has_changed,
            &update.is_some(),
        )?;
        if let Some(update) = &update {
            let has_inserted = live.document.state_vector().get(*author) > clock;
            let expected = BTreeSet::from_iter(has_inserted.then_some(*author));
            expect(
                LOCAL_EFFECT,
                "the update's authors",
                &Ok(expected),
                &authors(update),
            )?;
        }
        if let Some(mut twin) = earlier {
            update
                .iter()
                .try_for_each(|update| apply(&mut twin, update))?;
            let subject = "an equal replica after applying the update";
            expect_json(
                "equal-state",
                subject,
                &contents(&live.document),
                &contents(&twin),
            )?;
        }
        let index = self.updates.len();
        self.publish(at, update);

        match (edited.filter(|_| count == 1), undo) {
            (Some((container, before)), Some(undo)) if reversals > 0 => {
                return self.reverse(at, &container, before, undo, reversals);
            }
            (Some(_), Some(undo)) => self.replicas[at].live.undo = Some((index, undo)),
            _ => {}
        }
        Ok(())
    }

    /// Alternately undoes and redoes the last edit of a container, `times` in all.
    fn reverse(
        &mut self,
        at: usize,
        container: &Container,
        mut expected: Value,
        mut undo: Undo,
        times: usize,
    ) -> Checked {
        for verb in ["undo", "redo"].into_iter().take(times) {
            let current = container.read(&self.replicas[at].live.document);
            self.log.call(|| verb.to_owned());
            let reversal = self.undo(at, &undo);

            // Deleted nested types are not restored.
            if !has_nested_type(&expected) {
                let got = container.read(&self.replicas[at].live.document);
                let subject = format!("{} after the {verb}", name(&container.type_ref));
                expect_json(LOCAL_EFFECT, &subject, &expected, &got)?;
            }
            let Some(reversal) = reversal.filter(|_| !has_nested_type(&expected)) else {
                break;
            };
            undo = reversal;
            expected = current;
        }
        Ok(())
    }

    /// Undoes an edit after which the replica may have applied other updates.
    fn undo_earlier(&mut self, at: usize) {
        if let Some((index, undo)) = self.replicas[at].live.undo.take() {
            self.log.call(|| format!("undo update {}", index + 1));
            self.undo(at, &undo);
        }
    }

    /// Undoes an edit. Returns the data to redo it.
    fn undo(&mut self, at: usize, undo: &Undo) -> Option<Undo> {
        let Replica { live, author, .. } = &mut self.replicas[at];
        let mut edit = live.document.edit(*author);
        edit.remember();
        edit.undo(undo);
        let (update, redo) = edit.finish_undoable().unzip();
        self.publish(at, update);
        redo
    }

    /// Records a replica's update for delivery to the others.
    fn publish(&mut self, at: usize, update: Option<Vec<u8>>) {
        let Some(update) = update else {
            return;
        };
        let index = self.updates.len();
        self.log.result(|| format!("update {}", index + 1));
        self.trace
            .record(self.now, at as u32, 1, index as u64, update.len() as u64);
        self.replicas[at].live.applied.insert(index);
        self.updates.push((self.step, update));
    }

    /// Delivers an update: usually one of the next few that the replica lacks, sometimes any.
    fn deliver(&mut self, at: usize) -> Checked {
        let live = &mut self.replicas[at].live;
        let all = self.updates.iter().map(|(step, _)| *step).zip(0..);
        let chosen = if self.rng.chance(0.1) {
            pick_stably(&mut self.rng, all)
        } else {
            let missing = all.filter(|(_, index)| !live.applied.contains(index));
            pick_stably(&mut self.rng, missing.take(WINDOW))
        };
        let Some(index) = chosen else {
            return Ok(());
        };

        // The update is first cut off in transit, and then sent again.
        if self.rng.chance(0.02) {
            let update = &self.updates[index].1;
            let length = self.rng.range(0, update.len() as u64) as usize;
            self.log
                .call(|| format!("receive {length} bytes of update {}", index + 1));
            self.marks.hit("update-truncated");
            check_malformed(&mut live.document, &update[..length])?;
        }

        self.log.call(|| format!("apply update {}", index + 1));
        let edits = live.document.edits();
        apply(&mut live.document, &self.updates[index].1)?;
        let pending = live.document.waiting().count();
        self.trace
            .record(self.now, at as u32, 2, index as u64, pending as u64);
        if pending > 0 {
            self.log.result(|| format!("{pending} pending"));
            self.marks.hit("update-late");
        }
        if live.applied.insert(index) {
            return Ok(());
        }

        self.marks.hit("update-twice");
        let subject = "the inserted and deleted units after a duplicate";
        expect("exactly-once", subject, &edits, &live.document.edits())
    }

    /// Makes a replica fetch all of its missing updates from another replica.
    fn fetch_diff(&mut self, to: usize) -> Checked {
        let from = self.pick_replica();
        let source = &self.replicas[from].live;
        // The request may be stale, in which case the replica already has part of the response.
        let is_stale = self.rng.chance(0.5);
        let Replica { live, disk, .. } = &self.replicas[to];
        let known = if is_stale { disk } else { live }.document.state_vector();
        self.log.call(|| {
            let base = if is_stale {
                ", based on its own disk"
            } else {
                ""
            };
            format!("fetch a diff from replica {}{base}", from + 1)
        });
        let decoded = StateVector::decode(&known.encode());
        expect(
            "equal-state",
            "a decoded state vector",
            &Ok(&known),
            &decoded.as_ref(),
        )?;

        let mut updates = vec![source.document.encode(&known)];
        updates.extend(source.document.waiting().map(<[u8]>::to_vec));
        let applied = source.applied.clone();
        let live = &mut self.replicas[to].live;
        live.applied.extend(applied);
        self.marks.hit("diff-taken");
        updates
            .iter()
            .try_for_each(|update| apply(&mut live.document, update))
    }

    fn check_views(&mut self, at: usize) -> Checked {
        self.log
            .call(|| "read the JSON, and restore the state of the disk on a copy".to_owned());
        let author = draw_author(&mut self.rng, MAX_REPLICAS + u64::from(self.step));
        let Replica { live, disk, .. } = &self.replicas[at];
        views::check_json(&live.document)?;
        views::check_restore(&live.document, &disk.document, author)
    }

    /// Replaces a replica's document by one that is built from its encoding.
    fn reload(&mut self, at: usize) -> Checked {
        self.log
            .call(|| "encode the document and load it again".to_owned());
        let document = &mut self.replicas[at].live.document;
        document.check();
        let mut loaded = self.empty.clone();
        apply(&mut loaded, &document.encode(&StateVector::default()))?;
        document
            .waiting()
            .try_for_each(|update| apply(&mut loaded, update))?;

        let subject = "the loaded document";
        expect_json(
            "equal-state",
            subject,
            &contents(document),
            &contents(&loaded),
        )?;
        *document = loaded;
        Ok(())
    }

    /// Delivers all missing updates to every replica, then checks that the replicas are equal and match the models.
    fn check_convergence(&mut self) -> Checked {
        let mut first = None;
        for at in 0..self.replicas.len() {
            self.log.move_to(self.now, at as u32);
            let checked = self
                .catch_up(at)
                .and_then(|()| self.check_replica(at, &mut first));
            if let Err(violation) = checked {
                self.log
                    .call(|| "apply all missing updates in order, like every replica".to_owned());
                return Err(violation.at(at as u32));
            }
        }
        Ok(())
    }

    fn catch_up(&mut self, at: usize) -> Checked {
        let live = &mut self.replicas[at].live;
        for (index, (_, update)) in self.updates.iter().enumerate() {
            if !live.applied.contains(&index) {
                apply(&mut live.document, update)?;
            }
        }
        live.document.check();
        let pending = live.document.waiting().count();
        expect("convergence", "the number of pending updates", &0, &pending)
    }

    /// Compares the first replica with the models, and every other with the first.
    fn check_replica(&mut self, at: usize, first: &mut Option<(Value, Vec<u8>)>) -> Checked {
        let document = &self.replicas[at].live.document;
        let bytes = document.encode(&StateVector::default());
        self.trace
            .record(self.now, at as u32, 3, bytes.len() as u64, 0);
        let units: u64 = document.state_vector().0.into_values().map(u64::from).sum();
        expect(
            "exactly-once",
            "the number of inserted units",
            &units,
            &document.edits().0,
        )?;
        self.models.numbers.check(document)?;
        let Some((expected, encoding)) = first else {
            *first = Some((contents(document), bytes));
            self.models.shared.check(document)?;
            return self.models.trees.check(document);
        };

        // The encoding does not show the resulting order of concurrent inserts at one position.
        let subject = |label| format!("{label}, compared with replica 1");
        expect_json(
            "equal-state",
            &subject("the contents"),
            expected,
            &contents(document),
        )?;
        expect("equal-state", &subject("the encoding"), &*encoding, &bytes)
    }
}

/// Returns an author id that is unique if `number` is. Ids are not monotonic.
fn draw_author(rng: &mut SeededRng, number: u64) -> u64 {
    rng.magnitude(1, 1 << 36) * 10_000 + number
}

fn apply(document: &mut Document, update: &[u8]) -> Checked {
    expect(
        "refusal",
        "the result of applying an update",
        &Ok(()),
        &document.apply(update),
    )
}

/// Checks that an update is rejected, and changes nothing.
fn check_malformed(document: &mut Document, update: &[u8]) -> Checked {
    let state = |document: &Document| (document.edits(), document.waiting().count());
    let before = state(document);
    let is_rejected = matches!(document.apply(update), Err(ApplyError::Malformed(_)));
    expect(
        "malformed-update",
        "whether a truncated update is rejected, and the units and pending updates after it",
        &(true, before),
        &(is_rejected, state(document)),
    )
}

/// Returns whether the contents of a container include a nested text, array or map.
fn has_nested_type(container: &Value) -> bool {
    let text = container.to_string();
    let count = |shape| text.matches(shape).count();
    count("$text") + count("$array") + count("$map") > 1
}
