//! Edits of counters, flags, registers and sets, and a model of how concurrent edits are merged.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect, expect_json};
use holdfast_crdt::{Document, EditError, StateVector, Wins};
use holdfast_sim::check::Violation;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// One name is a prefix of the other.
const NAMES: [&str; 2] = ["a", "ab"];
/// The largest sum that one author can add to a counter.
const MAX_SUM: i64 = (1 << 53) - 1;

/// Something that has one value.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Entry {
    Counter(&'static str),
    Register(&'static str),
    Flag(&'static str, Wins),
    /// The membership of a number in the set `tags`.
    Element(u64, Wins),
}

fn entries() -> Vec<Entry> {
    let mut entries = Vec::from(NAMES.map(Entry::Counter));
    entries.extend(NAMES.map(Entry::Register));
    for wins in [Wins::Addition, Wins::Removal] {
        entries.push(Entry::Flag(NAMES[0], wins));
        entries.extend([1, 12].map(|element| Entry::Element(element, wins)));
    }
    entries
}

fn sorted(mut values: Vec<Value>) -> Value {
    values.sort_by_key(Value::to_string);
    values.into()
}

impl Entry {
    fn read(self, document: &Document) -> Value {
        match self {
            Entry::Counter(name) => document.counter(name).into(),
            Entry::Register(name) => sorted(document.register(name)),
            Entry::Flag(name, wins) => document.flag(name, wins).into(),
            Entry::Element(element, wins) => {
                document.has_element("tags", &element.into(), wins).into()
            }
        }
    }

    /// Reads the value from the JSON form of its root map.
    fn read_json(self, document: &Document) -> Value {
        let member = |map: &str, name: &str| document.shared(map).unwrap_or_default()[name].clone();
        let list = |value: Value| value.as_array().cloned().unwrap_or_default();
        let map = |wins, kind| match wins {
            Wins::Addition => format!("${kind}"),
            Wins::Removal => format!("$strict_{kind}"),
        };
        match self {
            Entry::Counter(name) => member("$counters", name).as_i64().unwrap_or(0).into(),
            Entry::Register(name) => sorted(list(member("$registers", name))),
            Entry::Flag(name, wins) => (member(&map(wins, "flags"), name) == true).into(),
            Entry::Element(element, wins) => list(member(&map(wins, "sets"), "tags"))
                .contains(&element.into())
                .into(),
        }
    }
}

/// A write to a flag, a register or a set.
struct Write {
    entry: Entry,
    value: Value,
    /// The author, and its clock after the write. `None` for a removal that leaves no record.
    clock: Option<(u64, u32)>,
    /// The author's state vector before the write.
    observed: StateVector,
}

/// The model: the effects of all edits so far.
#[derive(Default)]
pub(crate) struct Shared {
    /// The sum by counter and author.
    sums: BTreeMap<(&'static str, u64), i64>,
    writes: Vec<Write>,
}

impl Shared {
    /// Changes a random entry, and checks that it has the new value and that a random other one is unchanged.
    pub fn edit(&mut self, editor: &mut Editor<'_>) -> Checked {
        let entries = entries();
        let entry = *editor.rng.pick(&entries);
        let other = *editor.rng.pick(&entries);
        let other_before = other.read(editor.document());

        let expected = match entry {
            Entry::Counter(name) => self.count(editor, name)?,
            _ => self.write(editor, entry),
        };
        let got = entry.read(editor.document());
        expect_json(LOCAL_EFFECT, &format!("{entry:?}"), &expected, &got)?;
        if other == entry {
            return Ok(());
        }
        let got = other.read(editor.document());
        expect_json(LOCAL_EFFECT, &format!("{other:?}"), &other_before, &got)
    }

    /// Adds to a counter. Returns its expected value.
    fn count(&mut self, editor: &mut Editor<'_>, name: &'static str) -> Result<Value, Violation> {
        let before = editor.document().counter(name);
        let own = self.sums.entry((name, editor.author)).or_default();
        let by = editor.rng.range(0, 12) as i64 - 3;
        let mut terms = vec![(by, Ok(()))];
        if editor.rng.chance(0.05) {
            let sign = *editor.rng.pick(&[1, -1]);
            let headroom = sign * MAX_SUM - *own - by;
            terms.extend([
                (headroom, Ok(())),
                (sign, Err(EditError::TooMuch)),
                (-headroom, Ok(())),
            ]);
        }
        *own += by;

        for (term, expected) in terms {
            editor.log.call(|| format!("add {term} to counter {name}"));
            let result = editor.edit.count(name, term);
            editor.check_result(expected, result)?;
        }
        Ok(json!(before + by))
    }

    /// Writes to a flag, a register or a set. Returns its expected value.
    fn write(&mut self, editor: &mut Editor<'_>, entry: Entry) -> Value {
        let is_on = editor.rng.chance(0.6);
        let value = match entry {
            Entry::Register(_) => editor.draw_value().0,
            _ => is_on.into(),
        };
        let observed = editor.document().state_vector();
        editor.log.call(|| format!("set {entry:?} to {value}"));
        match entry {
            Entry::Register(name) => editor.edit.assign(name, &value),
            Entry::Flag(name, wins) => editor.edit.turn(name, is_on, wins),
            Entry::Element(element, wins) if is_on => {
                editor.edit.add("tags", &element.into(), wins)
            }
            // JavaScript does not distinguish 1.0 from 1.
            Entry::Element(element, wins) => {
                editor.edit.remove("tags", &json!(element as f64), wins)
            }
            Entry::Counter(_) => unreachable!("a counter is not written"),
        }

        let has_record = is_on || !matches!(entry, Entry::Element(_, Wins::Addition));
        let clock = editor.document().state_vector().get(editor.author);
        self.writes.push(Write {
            entry,
            value: value.clone(),
            clock: has_record.then_some((editor.author, clock)),
            observed,
        });
        match entry {
            Entry::Register(_) => json!([value]),
            _ => value,
        }
    }

    /// Checks a replica that has every update.
    pub fn check(&self, document: &Document) -> Checked {
        for entry in entries() {
            let expected = self.merged(entry);
            expect_json(
                "intention",
                &format!("{entry:?}"),
                &expected,
                &entry.read(document),
            )?;
            expect_json(
                "intention",
                &format!("{entry:?} as JSON"),
                &expected,
                &entry.read_json(document),
            )?;
        }
        expect(
            "intention",
            "a plain map as shared values",
            &None,
            &document.shared("map"),
        )
    }

    /// Returns the value of an entry after all edits. Only the writes that no later write had observed count.
    fn merged(&self, entry: Entry) -> Value {
        let writes = || self.writes.iter().filter(|write| write.entry == entry);
        let is_observed =
            |(author, clock)| writes().any(|later| later.observed.get(author) >= clock);
        let latest = writes().filter(|write| write.clock.is_some_and(|clock| !is_observed(clock)));
        let values: Vec<Value> = latest.map(|write| write.value.clone()).collect();

        match entry {
            Entry::Counter(name) => {
                let sums = self
                    .sums
                    .iter()
                    .filter(|((counter, _), _)| *counter == name);
                sums.map(|(_, sum)| sum).sum::<i64>().into()
            }
            Entry::Register(_) => sorted(values),
            Entry::Flag(_, wins) | Entry::Element(_, wins) => {
                let is_removed = wins == Wins::Removal && values.contains(&false.into());
                (values.contains(&true.into()) && !is_removed).into()
            }
        }
    }
}
