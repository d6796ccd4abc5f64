//! Edits of arrays, maps and XML, checked against plain JSON. Arrays and maps can contain nested types.

use crate::editor::{
    Checked, Editor, LOCAL_EFFECT, expect, expect_json, name, pick_stably, to_json,
};
use holdfast_crdt::{Any, Document, EditError, Held, Marks, Place, Shape};
use holdfast_sim::check::Violation;
use serde_json::{Value, json};

const KEYS: [&str; 4] = ["a", "b", "ö", ""];
/// The number of nested types, counted from the newest, that edits choose from.
const RECENT: usize = 6;

/// A text, an array or a map.
#[derive(Clone)]
pub(crate) struct Container {
    pub place: Place,
    shape: Shape<'static>,
}

impl Container {
    pub fn root(name: &str, shape: Shape<'static>) -> Container {
        let place = name.into();
        Container { place, shape }
    }

    /// Returns the contents, or `null` if the replica does not have the container.
    pub fn read(&self, document: &Document) -> Value {
        let held = document.read(&self.place, Some(self.shape));
        held.map_or(Value::Null, |held| to_json(&held))
    }
}

/// The nested types that any replica has created, each with the number of its step.
#[derive(Default)]
pub(crate) struct Nested(Vec<(u32, Container)>);

impl Editor<'_> {
    /// Picks a nested type, which this replica may have deleted or not yet received.
    pub fn pick_nested(&mut self, nested: &Nested) -> Option<Container> {
        pick_stably(self.draws, nested.0.iter().rev().take(RECENT).cloned())
    }

    /// Makes one random edit of a container.
    pub fn edit_container(&mut self, container: &Container, nested: &mut Nested) -> Checked {
        let place = &container.place;
        if matches!(place, Place::Unit(_)) && self.document().read(place, None).is_none() {
            self.log
                .call(|| format!("{}: edit a missing type", name(place)));
            let result = match container.shape {
                Shape::Map => self.edit.set(place, "a", &Any::Null),
                _ => self.edit.delete(place, 0, 0),
            };
            return self.check_result(Err(EditError::NotThere), result);
        }
        if container.shape == Shape::Text {
            return self.edit_text(place);
        }

        let mut expected = container.read(self.document());
        if let Some(Value::Array(elements)) = expected.get_mut("$array") {
            self.edit_array(place, elements, nested)?;
        } else if let Some(Value::Object(members)) = expected.get_mut("$map") {
            self.edit_map(place, members, nested)?;
        } else {
            let message = format!(
                "expected {} to be {}, got {expected}",
                name(place),
                container.shape
            );
            return Err(Violation::new(LOCAL_EFFECT, message));
        }
        let got = container.read(self.document());
        expect_json(LOCAL_EFFECT, &name(place), &expected, &got)
    }

    /// Draws the shape of a nested type, with its contents when it is new.
    fn draw_shape(&mut self) -> (Shape<'static>, Value) {
        match self.draws.range(0, 3) {
            0 => (Shape::Text, json!({"$text": []})),
            1 => (Shape::Array, json!({"$array": []})),
            _ => (Shape::Map, json!({"$map": {}})),
        }
    }

    fn add_nested(&mut self, nested: &mut Nested, shape: Shape<'static>, place: Place) {
        self.log.result(|| name(&place));
        nested.0.push((self.step, Container { place, shape }));
    }

    fn edit_array(
        &mut self,
        place: &Place,
        elements: &mut Vec<Value>,
        nested: &mut Nested,
    ) -> Checked {
        let choice = self.draws.range(0, 20);
        let range = self.draw_range(elements.len(), 4);
        let at = range.start;
        let length = elements.len() as u32;
        let mut expected = Ok(());

        let result = match choice {
            0 => {
                self.log
                    .call(|| format!("{}: insert beyond the end", name(place)));
                expected = Err(EditError::TooFar { length });
                self.edit.push(place, length + 1, &[Any::Null])
            }
            1..7 => {
                self.log
                    .call(|| format!("{}: delete {} at {at}", name(place), range.len()));
                let count = elements.drain(range).count();
                self.edit.delete(place, at as u32, count as u32)
            }
            7..11 => {
                let (shape, empty) = self.draw_shape();
                self.log
                    .call(|| format!("{}: insert a new {shape} at {at}", name(place)));
                elements.insert(at, empty);
                let created = self.edit.push_type(place, at as u32, shape);
                created.map(|created| self.add_nested(nested, shape, created))
            }
            _ => {
                let count = self.draws.range(0, 4);
                let (json, values): (Vec<_>, Vec<_>) =
                    (0..count).map(|_| self.draw_value()).unzip();
                self.log
                    .call(|| format!("{}: insert {} at {at}", name(place), json!(json)));
                elements.splice(at..at, json);
                self.edit.push(place, at as u32, &values)
            }
        };
        self.check_result(expected, result)?;
        let got = self.document().length(place) as usize;
        expect(LOCAL_EFFECT, "the length", &elements.len(), &got)
    }

    fn edit_map(
        &mut self,
        place: &Place,
        members: &mut serde_json::Map<String, Value>,
        nested: &mut Nested,
    ) -> Checked {
        let key = *self.draws.pick(&KEYS);
        let result = match self.draws.range(0, 10) {
            0 | 1 => {
                self.log.call(|| format!("{}: unset {key:?}", name(place)));
                members.remove(key);
                self.edit.unset(place, key)
            }
            2 | 3 => {
                let (shape, empty) = self.draw_shape();
                self.log
                    .call(|| format!("{}: set {key:?} to a new {shape}", name(place)));
                members.insert(key.to_owned(), empty);
                let created = self.edit.set_type(place, key, shape);
                created.map(|created| self.add_nested(nested, shape, created))
            }
            _ => {
                let (json, value) = self.draw_value();
                self.log
                    .call(|| format!("{}: set {key:?} to {json}", name(place)));
                members.insert(key.to_owned(), json);
                self.edit.set(place, key, &value)
            }
        };
        self.check_result(Ok(()), result)
    }

    /// Inserts or deletes a paragraph of the XML fragment.
    pub fn edit_xml(&mut self) -> Checked {
        let place = Place::from("xml");
        let read = |document: &Document| match document.read(&place, Some(Shape::XmlFragment)) {
            Some(Held::Xml(xml)) => xml,
            other => format!("{other:?}"),
        };
        let is_delete = self.draws.chance(0.4);
        let before = read(self.document());
        let mut paragraphs: Vec<String> =
            before.split_inclusive("</p>").map(str::to_owned).collect();
        let range = self.draw_range(paragraphs.len(), 2);
        let at = range.start;

        let result = if is_delete {
            self.log
                .call(|| format!("xml: delete {} at {at}", range.len()));
            let count = paragraphs.drain(range).count();
            self.edit.delete(&place, at as u32, count as u32)
        } else {
            let step = self.step;
            let paragraph = format!(r#"<p id="{step}"><a href="u"><b>ö</b></a></p>"#);
            self.log.call(|| format!("xml: insert {paragraph} at {at}"));
            paragraphs.insert(at, paragraph);
            self.insert_paragraph(&place, at as u32)
        };
        self.check_result(Ok(()), result)?;
        expect(
            LOCAL_EFFECT,
            "xml",
            &paragraphs.concat(),
            &read(self.document()),
        )
    }

    fn insert_paragraph(&mut self, fragment: &Place, position: u32) -> Result<(), EditError> {
        let element = self
            .edit
            .push_type(fragment, position, Shape::XmlElement("P"))?;
        self.edit
            .set(&element, "id", &Any::Number(self.step.into()))?;
        let text = self.edit.push_type(&element, 0, Shape::XmlText)?;
        let marks = [("a", json!({"href": "u"})), ("b", json!(true))];
        let marks = Marks::from(marks.map(|(name, value)| (name.to_owned(), value)));
        self.edit.write_marked(&text, 0, "ö", &marks)
    }
}
