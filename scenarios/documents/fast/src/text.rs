//! Edits of rich text, checked against a list of characters with their marks.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect, name, to_json};
use holdfast_crdt::{Any, Changed, Document, EditError, Held, Marks, Place, Shape};
use holdfast_sim::check::Violation;
use serde_json::{Value, json};
use std::{fmt, ops::Range};

const WORDS: [&str; 7] = ["a", "lamp ", "ö", "🙂", "\n", "x🙂y", ""];
const MARK_NAMES: [&str; 2] = ["bold", "link"];

/// A character or an embedded object.
#[derive(Clone, PartialEq)]
struct Cell {
    content: Result<char, Value>,
    marks: Marks,
}

impl fmt::Debug for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Ok(character) => write!(f, "{}", character.escape_debug())?,
            Err(object) => write!(f, "{object}")?,
        }
        let mut marks = self.marks.iter();
        marks.try_for_each(|(name, value)| write!(f, "<{name}={value}>"))
    }
}

fn cells_of(text: &str, marks: &Marks) -> Vec<Cell> {
    let cell = |character| Cell {
        content: Ok(character),
        marks: marks.clone(),
    };
    text.chars().map(cell).collect()
}

fn read(document: &Document, place: &Place) -> Vec<Cell> {
    let Some(Held::Text(pieces)) = document.read(place, Some(Shape::Text)) else {
        return Vec::new();
    };
    let mut cells = Vec::new();
    for piece in pieces {
        match &piece.held {
            Held::Value(Any::Text(text)) => cells.extend(cells_of(text, &piece.marks)),
            object => cells.push(Cell {
                content: Err(to_json(object)),
                marks: piece.marks,
            }),
        }
    }
    cells
}

/// Returns the length in UTF-16 code units.
fn units(cells: &[Cell]) -> u32 {
    let width = |cell: &Cell| {
        cell.content
            .as_ref()
            .map_or(1, |character| character.len_utf16())
    };
    cells.iter().map(width).sum::<usize>() as u32
}

fn plain(cells: &[Cell]) -> String {
    cells
        .iter()
        .filter_map(|cell| cell.content.as_ref().ok())
        .collect()
}

/// Returns the difference that replacing `removed` by `inserted` makes.
fn changes(before: &[Cell], removed: Range<usize>, inserted: &[Cell]) -> Vec<Changed> {
    let start = plain(&before[..removed.start]);
    let end = plain(&before[removed.end..]);
    let mut changes = match (plain(&before[removed]), plain(inserted)) {
        (deleted, _) if !deleted.is_empty() => vec![
            Changed::Kept(start),
            Changed::Deleted(deleted),
            Changed::Kept(end),
        ],
        (_, new) if !new.is_empty() => vec![
            Changed::Kept(start),
            Changed::Inserted(new),
            Changed::Kept(end),
        ],
        _ => vec![Changed::Kept(start + &end)],
    };
    changes.retain(|change| *change != Changed::Kept(String::new()));
    changes
}

impl Editor<'_> {
    /// Makes one random edit of a text that exists on this replica.
    pub fn edit_text(&mut self, place: &Place) -> Checked {
        let choice = self.draws.range(0, 20);
        let earlier = self.draws.chance(0.1).then(|| self.document().clone());
        let before = read(self.document(), place);
        let anchored = self.draw_range(before.len(), 0).start;
        let anchored = units(&before[..anchored]);
        let anchor = self.anchor(place, anchored)?;

        let max_length = if self.draws.chance(0.05) { 200 } else { 6 };
        let range = self.draw_range(before.len(), max_length);
        let mut expected = before.clone();
        let mut removed = range.start..range.start;
        let mut inserted = Vec::new();
        match choice {
            0 => self.exceed_text(place, units(&before))?,
            1..5 => self.mark(place, &mut expected, range)?,
            5..9 => {
                let position = units(&before[..range.start]);
                let length = units(&before[range.clone()]);
                self.log
                    .call(|| format!("{}: delete {length} at {position}", name(place)));
                let result = self.edit.delete(place, position, length);
                self.check_result(Ok(()), result)?;
                removed = range;
            }
            _ => inserted = self.insert_text(place, &before[..range.start])?,
        }
        expected.splice(removed.clone(), inserted.clone());

        let document = self.edit.document();
        self.log.result(|| {
            format!(
                "{:?}",
                String::from_iter(document.text(place).chars().take(40))
            )
        });
        expect(
            LOCAL_EFFECT,
            "the text",
            &plain(&expected),
            &document.text(place),
        )?;
        expect(
            LOCAL_EFFECT,
            "the rich text",
            &expected,
            &read(document, place),
        )?;
        expect(
            LOCAL_EFFECT,
            "the length",
            &units(&expected),
            &document.length(place),
        )?;
        if let Some(earlier) = earlier {
            let expected = changes(&before, removed.clone(), &inserted);
            expect(
                LOCAL_EFFECT,
                "the diff",
                &expected,
                &document.changes_since(&earlier, place),
            )?;
        }
        let removed = units(&before[..removed.start])..units(&before[..removed.end]);
        self.check_anchor(&anchor, anchored, removed, units(&inserted))
    }

    /// Inserts text or an object after `prefix`. Returns the cells that must appear.
    fn insert_text(&mut self, place: &Place, prefix: &[Cell]) -> Result<Vec<Cell>, Violation> {
        let choice = self.draws.range(0, 10);
        let repeats = if self.draws.chance(0.02) {
            self.draws.magnitude(1, 100)
        } else {
            1
        };
        let text = self.draws.pick(&WORDS).repeat(repeats as usize);
        // A position inside a character is rounded up to its end.
        let is_inside =
            self.draws.chance(0.3) && units(&prefix[prefix.len().saturating_sub(1)..]) == 2;
        let position = units(prefix) - u32::from(is_inside);
        let inherited = prefix
            .last()
            .map(|cell| cell.marks.clone())
            .unwrap_or_default();

        let (cells, result) = match choice {
            0 => {
                let object = json!({"image": self.step});
                self.log
                    .call(|| format!("{}: embed {object} at {position}", name(place)));
                let result = self.edit.embed(place, position, &object);
                let cell = Cell {
                    content: Err(object),
                    marks: inherited,
                };
                (vec![cell], result)
            }
            1 | 2 => {
                let mut marks =
                    Marks::from(MARK_NAMES.map(|name| (name.to_owned(), self.draw_mark())));
                marks.retain(|_, value| !value.is_null());
                self.log.call(|| {
                    format!(
                        "{}: write {text:?} at {position} with marks {}",
                        name(place),
                        json!(marks)
                    )
                });
                let result = self.edit.write_marked(place, position, &text, &marks);
                (cells_of(&text, &marks), result)
            }
            _ => {
                self.log
                    .call(|| format!("{}: write {text:?} at {position}", name(place)));
                (
                    cells_of(&text, &inherited),
                    self.edit.write(place, position, &text),
                )
            }
        };
        self.check_result(Ok(()), result)?;
        Ok(cells)
    }

    fn draw_mark(&mut self) -> Value {
        self.draws
            .pick(&[Value::Null, json!(true), json!("a")])
            .clone()
    }

    fn mark(&mut self, place: &Place, cells: &mut [Cell], range: Range<usize>) -> Checked {
        let mark = *self.draws.pick(&MARK_NAMES);
        let value = self.draw_mark();
        let position = units(&cells[..range.start]);
        let length = units(&cells[range.clone()]);
        for cell in &mut cells[range] {
            match &value {
                Value::Null => cell.marks.remove(mark),
                value => cell.marks.insert(mark.to_owned(), value.clone()),
            };
        }

        self.log.call(|| {
            format!(
                "{}: mark {length} at {position} with {mark}={value}",
                name(place)
            )
        });
        let result = self.edit.mark(place, position, length, mark, &value);
        self.check_result(Ok(()), result)
    }

    /// Attempts an edit that ends just beyond the text.
    fn exceed_text(&mut self, place: &Place, length: u32) -> Checked {
        let verb = *self
            .draws
            .pick(&["write", "write marked", "embed", "mark", "delete"]);
        self.log
            .call(|| format!("{}: {verb} beyond the end", name(place)));
        let edit = &mut self.edit;
        let result = match verb {
            "write" => edit.write(place, length + 1, "a"),
            "write marked" => edit.write_marked(place, length + 1, "a", &Marks::new()),
            "embed" => edit.embed(place, length + 1, &json!({})),
            "mark" => edit.mark(place, 0, length + 1, "bold", &json!(true)),
            _ => edit.delete(place, length, 1),
        };
        self.check_result(Err(EditError::TooFar { length }), result)
    }
}
