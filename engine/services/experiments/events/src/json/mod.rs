//! JSON record scanner: JSON lines, arrays, and arrays within an object.

mod cursor;

use crate::{
    Fault, Kind, MAX_ROW, Options,
    cells::{quote, shorten},
    columns::{FIELDS, Field, Layout, PROPERTIES},
    rows::{Record, Scanner, Sink},
};

use cursor::{Cursor, Member, Nesting, Reached, Stop, Type, embedded};
use holdfast_tabular::{Mark, line_breaks, trim};
use holdfast_text::Ending;
use holdfast_text::key;
use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

/// The layout cache is cleared when its keys exceed this many bytes.
const MAX_REMEMBERED: usize = 256 << 10;
/// The maximum total size of a row's keys, each prefixed with the key of its enclosing object.
const MAX_KEYS: usize = 2 * MAX_ROW;

const CUT_OFF: &str = "unexpected end of JSON: the file is truncated";

/// Returns whether the text begins with an object or an array of objects.
pub fn is_json(text: &str) -> bool {
    let mut cursor = Cursor { text, at: 0 };
    match cursor.peek() {
        Ok(b'{') => true,
        Ok(b'[') => cursor.enter_list() != Ok(false),
        _ => false,
    }
}

/// Returns whether a row is one of Segment's calls that have no `event`.
fn is_segment_call(members: &[Member<'_>]) -> bool {
    let calls = ["identify", "alias", "page", "screen", "group"];
    members.iter().any(|member| {
        member.outer.is_none() && member.key == "type" && calls.contains(&&*member.text)
    })
}

/// The parser state before the next token.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Top,
    InArray,
    /// Inside the list of rows of a wrapper object.
    InList,
    /// Inside the wrapper object, after the list.
    AfterList,
}

/// The outcome of one parser step.
enum Step {
    Row,
    NoObject,
    SecondList,
    To(State),
}

/// Scans objects, each of which has its own keys.
#[derive(Clone)]
pub struct Json<'a> {
    kind: Kind,
    options: &'a Options,
    state: State,
    line: u64,
    /// The cached layouts, indexed by the keys of their rows.
    layouts: BTreeMap<String, Layout>,
    remembered: usize,
    /// Maps each key that was outranked as the unit or name of some row to the preferred key. It is never used as a
    /// fallback for that key.
    outranked: BTreeMap<String, String>,
    /// The fields whose keys are set in the options and occur in some row. No other key is used as a fallback for them.
    is_chosen: [bool; FIELDS],
    /// The keys from which units were read.
    unit_keys: BTreeSet<String>,
    keys: String,
}

impl<'a> Json<'a> {
    pub fn new(kind: Kind, options: &'a Options) -> Json<'a> {
        Json {
            kind,
            options,
            state: State::Top,
            line: 1,
            layouts: BTreeMap::new(),
            remembered: 0,
            outranked: BTreeMap::new(),
            is_chosen: [false; FIELDS],
            unit_keys: BTreeSet::new(),
            keys: String::new(),
        }
    }

    fn step<'t>(
        &self,
        cursor: &mut Cursor<'t>,
        members: &mut Vec<Member<'t>>,
    ) -> Result<Step, Stop> {
        members.clear();
        if cursor.eat(b',')? {
            return Ok(Step::To(self.state));
        }
        Ok(match self.state {
            State::Top if cursor.eat(b'[')? => Step::To(State::InArray),
            State::Top if cursor.eat(b'{')? => match cursor.members(Nesting::Top, members)? {
                Reached::End => Step::Row,
                Reached::List => Step::To(State::InList),
            },
            State::Top => return Err(Stop::Broken),
            State::AfterList => match cursor.members(Nesting::Top, members)? {
                Reached::End => Step::To(State::Top),
                Reached::List => Step::SecondList,
            },
            State::InArray if cursor.eat(b']')? => Step::To(State::Top),
            State::InList if cursor.eat(b']')? => Step::To(State::AfterList),
            _ if cursor.eat(b'{')? => cursor
                .members(Nesting::Listed, members)
                .map(|_| Step::Row)?,
            _ => cursor.value().map(|_| Step::NoObject)?,
        })
    }

    /// Passes a row of a table to the sink as an object. `cells` has its column names and cells, and its `properties` are
    /// an object as JSON text.
    pub fn take_cells<'t>(
        &mut self,
        line: u64,
        cells: impl Iterator<Item = (&'t str, Cow<'t, str>)>,
        sink: &mut impl Sink,
    ) -> Result<(), Fault> {
        let mut members = Vec::new();
        for (name, text) in cells {
            if name == PROPERTIES {
                let invalid =
                    || Fault::of_line(line, format!("`{PROPERTIES}` is not a JSON object"));
                members.extend(embedded(name, &text).ok_or_else(invalid)?);
            } else {
                members.push(Member {
                    outer: None,
                    key: name.into(),
                    text,
                    of_type: Type::Text,
                });
            }
        }

        self.line = line;
        self.take(&members, sink)
    }

    /// Passes an object to the sink.
    fn take(&mut self, members: &[Member<'_>], sink: &mut impl Sink) -> Result<(), Fault> {
        self.keys.clear();
        for member in members {
            if let Some(outer) = &member.outer {
                self.keys.extend([outer, "."]);
            }
            // The separator must not occur within a key.
            self.keys.extend(member.key.split('\0').chain(["\0"]));
            if self.keys.len() > MAX_KEYS
                || member
                    .outer
                    .as_ref()
                    .is_some_and(|outer| outer.contains('\0'))
            {
                return Err(Fault::of_line(
                    self.line,
                    "the row's keys are too long or contain control characters",
                ));
            }
        }
        if !self.layouts.contains_key(&self.keys) {
            self.add_layout(sink);
        }
        let layout = &self.layouts[&self.keys];
        let mut record = Record {
            line: self.line,
            layout,
            cells: [""; FIELDS],
            cell: &|column| trim(&members[column].text).to_owned(),
            has_json_number: false,
            customary_mark: Mark::Point,
        };
        for &(field, column) in &layout.used {
            let member = &members[column];
            let is_chosen = self.is_chosen[field as usize];
            if is_chosen && !layout.chosen.contains(&field) {
                continue;
            }
            if member.of_type == Type::Nested {
                return Err(record.fault(
                    field,
                    "the value is an object or an array: use `columns` to select a scalar field",
                ));
            }
            if !is_chosen
                && matches!(field, Field::Unit | Field::Name)
                && let Some(better) = self.outranked.get(&layout.names()[column])
                && !(field == Field::Name && is_segment_call(members))
            {
                let word = field.word(self.kind);
                let other = quote(&member.key);
                let reason = format!(
                    "the {word} is missing: set `columns.{word}` to read {other} in all rows, or `on_error` to `skip`"
                );
                return Err(Fault {
                    column: Some(shorten(better)),
                    ..Fault::of_line(self.line, reason)
                });
            }
            record.has_json_number |= field == Field::Value && member.of_type == Type::Number;
            record.cells[field as usize] = trim(&member.text);
        }
        record.check_twins(|column| trim(&members[column].text))?;
        sink.take(&record)
    }

    fn add_layout(&mut self, sink: &mut impl Sink) {
        let names = self
            .keys
            .split_terminator('\0')
            .map(str::to_owned)
            .collect();
        let layout = Layout::new(self.kind, self.options, names);
        for note in &layout.notes {
            sink.note(note);
        }
        self.rank(&layout);
        if let Some(name) = layout.name(Field::Unit)
            && !self.outranked.contains_key(&name)
            && self.unit_keys.len() < 2
        {
            self.unit_keys.insert(key(&name));
            if self.unit_keys.len() == 2 {
                sink.note(&format!(
                    "The rows use different keys for the unit, such as `{name}` on line {}.",
                    self.line
                ));
            }
        }
        self.remembered += self.keys.len() + 64;
        if self.remembered > MAX_REMEMBERED {
            self.layouts.clear();
            self.remembered = self.keys.len();
        }
        self.layouts.insert(self.keys.clone(), layout);
    }

    /// Records the keys that must not be used as a fallback for the unit or the name of this layout.
    fn rank(&mut self, layout: &Layout) {
        for field in &layout.chosen {
            self.is_chosen[*field as usize] = true;
        }
        let alternatives = layout
            .alternatives
            .iter()
            .map(|(field, column)| (*field, layout.names()[*column].as_str()));
        for (field, alternative) in alternatives.chain([(Field::Unit, "id")]) {
            let is_needed = matches!(field, Field::Unit | Field::Name);
            let has_room = self.outranked.len() < 256 && alternative.len() <= 128;
            if is_needed
                && has_room
                && let Some(best) = layout.name(field)
                && key(&best) != key(alternative)
            {
                self.outranked.entry(alternative.to_owned()).or_insert(best);
            }
        }
    }

    /// Handles invalid JSON at `at`. Returns the length of the malformed line, if reading can continue after it.
    fn pass_broken(&self, text: &str, at: usize, sink: &mut impl Sink) -> Result<usize, Fault> {
        let length = text.find(['\n', '\r']).unwrap_or(text.len());
        let further_lines = line_breaks(&text.as_bytes()[..at]);
        let next = text[length..].trim_start_matches(['\n', '\r']);
        let is_line = self.state == State::Top
            && further_lines <= 2
            && (next.is_empty() || next.starts_with('{') || further_lines == 0);
        if is_line {
            sink.reject(Fault::of_line(
                self.line,
                format!("{} is not a JSON object", quote(&text[..length])),
            ))?;
            return Ok(length);
        }
        let reason = match text[at..].lines().next() {
            Some(rest) => format!("invalid JSON at {}", quote(rest)),
            None => CUT_OFF.to_owned(),
        };
        Err(Fault::of_line(self.line + further_lines, reason))
    }
}

impl Scanner for Json<'_> {
    fn scan(&mut self, text: &str, ending: Ending, sink: &mut impl Sink) -> Result<usize, Fault> {
        let mut at = 0;
        let mut members = Vec::new();
        loop {
            let mut cursor = Cursor { text, at };
            let is_at_end = cursor.peek().is_err();
            // An LF in the next window may belong to this CR.
            let start = cursor.at - usize::from(is_at_end && text[at..].ends_with('\r'));
            self.line += line_breaks(&text.as_bytes()[at..start]);
            if is_at_end {
                let is_cut_off = ending == Ending::Final && self.state != State::Top;
                return if is_cut_off {
                    Err(Fault::of_line(self.line, CUT_OFF))
                } else {
                    Ok(start)
                };
            }
            let rest = &text[start..text.floor_char_boundary(start + MAX_ROW)];
            let is_clipped = start + rest.len() < text.len();
            let mut cursor = Cursor { text: rest, at: 0 };
            match self.step(&mut cursor, &mut members) {
                Ok(Step::Row) => self
                    .take(&members, sink)
                    .or_else(|error| sink.reject(error))?,
                Ok(Step::NoObject) => {
                    sink.reject(Fault::of_line(self.line, "the row is not a JSON object"))?
                }
                Ok(Step::SecondList) => {
                    return Err(Fault::of_line(
                        self.line,
                        "the object contains a second list of rows: put each list in its own file",
                    ));
                }
                Ok(Step::To(state)) => self.state = state,
                Err(stop) => {
                    let is_incomplete = stop == Stop::More || !rest.contains(['\n', '\r']);
                    if is_incomplete
                        && is_clipped
                        && (stop == Stop::More || self.state == State::Top)
                    {
                        return Err(Fault::of_line(self.line, "the row exceeds 1 MiB"));
                    }
                    if is_incomplete && !is_clipped && ending == Ending::Open {
                        return Ok(start);
                    }
                    let broken_at = if stop == Stop::More {
                        rest.len()
                    } else {
                        cursor.at
                    };
                    cursor.at = self.pass_broken(rest, broken_at, sink)?;
                }
            }
            at = start + cursor.at;
            self.line += line_breaks(&rest.as_bytes()[..cursor.at]);
        }
    }

    fn learn(&mut self, scout: Self) {
        self.outranked = scout.outranked;
        self.is_chosen = scout.is_chosen;
    }
}
