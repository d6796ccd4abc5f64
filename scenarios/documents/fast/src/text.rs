//! Edits of rich text, checked against a list of characters with their marks.

use crate::editor::{Checked, Editor, LOCAL_EFFECT, expect, name, to_json};
use holdfast_crdt::{Any, Changed, Content, Document, EditError, Marks, Shape, TypeRef};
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

fn read(document: &Document, type_ref: &TypeRef) -> Vec<Cell> {
    let Some(Content::Text(spans)) = document.read(type_ref, Some(Shape::Text)) else {
        return Vec::new();
    };
    let mut cells = Vec::new();
    for span in spans {
        match &span.content {
            Content::Value(Any::Text(text)) => cells.extend(cells_of(text, &span.marks)),
            object => cells.push(Cell {
                content: Err(to_json(object)),
                marks: span.marks,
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
            Changed::Unchanged(start),
            Changed::Deleted(deleted),
            Changed::Unchanged(end),
        ],
        (_, new) if !new.is_empty() => vec![
            Changed::Unchanged(start),
            Changed::Inserted(new),
            Changed::Unchanged(end),
        ],
        _ => vec![Changed::Unchanged(start + &end)],
    };
    changes.retain(|change| *change != Changed::Unchanged(String::new()));
    changes
}

impl Editor<'_> {
    /// Makes one random edit of a text that exists on this replica.
    pub fn edit_text(&mut self, type_ref: &TypeRef) -> Checked {
        let choice = self.rng.range(0, 20);
        let earlier = self.rng.chance(0.1).then(|| self.document().clone());
        let before = read(self.document(), type_ref);
        let anchored = self.draw_range(before.len(), 0).start;
        let anchored = units(&before[..anchored]);
        let anchor = self.anchor(type_ref, anchored)?;

        let max_length = if self.rng.chance(0.05) { 200 } else { 6 };
        let range = self.draw_range(before.len(), max_length);
        let mut expected = before.clone();
        let mut removed = range.start..range.start;
        let mut inserted = Vec::new();
        match choice {
            0 => self.exceed_text(type_ref, units(&before))?,
            1..5 => self.mark(type_ref, &mut expected, range)?,
            5..9 => {
                let position = units(&before[..range.start]);
                let length = units(&before[range.clone()]);
                self.log
                    .call(|| format!("{}: delete {length} at {position}", name(type_ref)));
                let result = self.edit.delete(type_ref, position, length);
                self.check_result(Ok(()), result)?;
                removed = range;
            }
            _ => inserted = self.insert_text(type_ref, &before[..range.start])?,
        }
        expected.splice(removed.clone(), inserted.clone());

        let document = self.edit.document();
        self.log.result(|| {
            format!(
                "{:?}",
                String::from_iter(document.text(type_ref).chars().take(40))
            )
        });
        expect(
            LOCAL_EFFECT,
            "the text",
            &plain(&expected),
            &document.text(type_ref),
        )?;
        expect(
            LOCAL_EFFECT,
            "the rich text",
            &expected,
            &read(document, type_ref),
        )?;
        expect(
            LOCAL_EFFECT,
            "the length",
            &units(&expected),
            &document.length(type_ref),
        )?;
        if let Some(earlier) = earlier {
            let expected = changes(&before, removed.clone(), &inserted);
            expect(
                LOCAL_EFFECT,
                "the diff",
                &expected,
                &document.changes_since(&earlier, type_ref),
            )?;
        }
        let removed = units(&before[..removed.start])..units(&before[..removed.end]);
        self.check_anchor(&anchor, anchored, removed, units(&inserted))
    }

    /// Inserts text or an object after `prefix`. Returns the cells that must appear.
    fn insert_text(&mut self, type_ref: &TypeRef, prefix: &[Cell]) -> Result<Vec<Cell>, Violation> {
        let choice = self.rng.range(0, 10);
        let repeats = if self.rng.chance(0.02) {
            self.rng.magnitude(1, 100)
        } else {
            1
        };
        let text = self.rng.pick(&WORDS).repeat(repeats as usize);
        // A position inside a character is rounded up to its end.
        let is_inside =
            self.rng.chance(0.3) && units(&prefix[prefix.len().saturating_sub(1)..]) == 2;
        let position = units(prefix) - u32::from(is_inside);
        let inherited = prefix
            .last()
            .map(|cell| cell.marks.clone())
            .unwrap_or_default();

        let (cells, result) = match choice {
            0 => {
                let object = json!({"image": self.step});
                self.log
                    .call(|| format!("{}: embed {object} at {position}", name(type_ref)));
                let result = self.edit.embed(type_ref, position, &object);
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
                        name(type_ref),
                        json!(marks)
                    )
                });
                let result = self.edit.write_marked(type_ref, position, &text, &marks);
                (cells_of(&text, &marks), result)
            }
            _ => {
                self.log
                    .call(|| format!("{}: write {text:?} at {position}", name(type_ref)));
                (
                    cells_of(&text, &inherited),
                    self.edit.write(type_ref, position, &text),
                )
            }
        };
        self.check_result(Ok(()), result)?;
        Ok(cells)
    }

    fn draw_mark(&mut self) -> Value {
        self.rng
            .pick(&[Value::Null, json!(true), json!("a")])
            .clone()
    }

    fn mark(&mut self, type_ref: &TypeRef, cells: &mut [Cell], range: Range<usize>) -> Checked {
        let mark = *self.rng.pick(&MARK_NAMES);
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
                name(type_ref)
            )
        });
        let result = self.edit.mark(type_ref, position, length, mark, &value);
        self.check_result(Ok(()), result)
    }

    /// Attempts an edit that ends just beyond the text.
    fn exceed_text(&mut self, type_ref: &TypeRef, length: u32) -> Checked {
        let verb = *self
            .rng
            .pick(&["write", "write marked", "embed", "mark", "delete"]);
        self.log
            .call(|| format!("{}: {verb} beyond the end", name(type_ref)));
        let edit = &mut self.edit;
        let result = match verb {
            "write" => edit.write(type_ref, length + 1, "a"),
            "write marked" => edit.write_marked(type_ref, length + 1, "a", &Marks::new()),
            "embed" => edit.embed(type_ref, length + 1, &json!({})),
            "mark" => edit.mark(type_ref, 0, length + 1, "bold", &json!(true)),
            _ => edit.delete(type_ref, length, 1),
        };
        self.check_result(Err(EditError::TooFar { length }), result)
    }
}
