//! Edits of arrays, maps and XML, checked against plain JSON. Arrays and maps can contain nested types.

use crate::editor::{
    Checked, Editor, LOCAL_EFFECT, expect, expect_json, name, pick_stably, to_json,
};
use holdfast_crdt::{Any, Content, Document, EditError, Marks, Shape, TypeRef};
use holdfast_sim::check::Violation;
use serde_json::{Value, json};

const KEYS: [&str; 4] = ["a", "b", "ö", ""];
/// The number of nested types, counted from the newest, that edits choose from.
const RECENT: usize = 6;

/// A text, an array or a map.
#[derive(Clone)]
pub(crate) struct Container {
    pub type_ref: TypeRef,
    shape: Shape<'static>,
}

impl Container {
    pub fn root(name: &str, shape: Shape<'static>) -> Container {
        let type_ref = name.into();
        Container { type_ref, shape }
    }

    /// Returns the contents, or `null` if the replica does not have the container.
    pub fn read(&self, document: &Document) -> Value {
        let content = document.read(&self.type_ref, Some(self.shape));
        content.map_or(Value::Null, |content| to_json(&content))
    }
}

/// The nested types that any replica has created, each with the number of its step.
#[derive(Default)]
pub(crate) struct Nested(Vec<(u32, Container)>);

impl Editor<'_> {
    /// Picks a nested type, which this replica may have deleted or not yet received.
    pub fn pick_nested(&mut self, nested: &Nested) -> Option<Container> {
        pick_stably(self.rng, nested.0.iter().rev().take(RECENT).cloned())
    }

    /// Makes one random edit of a container.
    pub fn edit_container(&mut self, container: &Container, nested: &mut Nested) -> Checked {
        let type_ref = &container.type_ref;
        if matches!(type_ref, TypeRef::Unit(_)) && self.document().read(type_ref, None).is_none() {
            self.log
                .call(|| format!("{}: edit a missing type", name(type_ref)));
            let result = match container.shape {
                Shape::Map => self.edit.set(type_ref, "a", &Any::Null),
                _ => self.edit.delete(type_ref, 0, 0),
            };
            return self.check_result(Err(EditError::NotThere), result);
        }
        if container.shape == Shape::Text {
            return self.edit_text(type_ref);
        }

        let mut expected = container.read(self.document());
        if let Some(Value::Array(elements)) = expected.get_mut("$array") {
            self.edit_array(type_ref, elements, nested)?;
        } else if let Some(Value::Object(members)) = expected.get_mut("$map") {
            self.edit_map(type_ref, members, nested)?;
        } else {
            let message = format!(
                "expected {} to be {}, got {expected}",
                name(type_ref),
                container.shape
            );
            return Err(Violation::new(LOCAL_EFFECT, message));
        }
        let got = container.read(self.document());
        expect_json(LOCAL_EFFECT, &name(type_ref), &expected, &got)
    }

    /// Draws the shape of a nested type, with its contents when it is new.
    fn draw_shape(&mut self) -> (Shape<'static>, Value) {
        match self.rng.range(0, 3) {
            0 => (Shape::Text, json!({"$text": []})),
            1 => (Shape::Array, json!({"$array": []})),
            _ => (Shape::Map, json!({"$map": {}})),
        }
    }

    fn add_nested(&mut self, nested: &mut Nested, shape: Shape<'static>, type_ref: TypeRef) {
        self.log.result(|| name(&type_ref));
        nested.0.push((self.step, Container { type_ref, shape }));
    }

    fn edit_array(
        &mut self,
        type_ref: &TypeRef,
        elements: &mut Vec<Value>,
        nested: &mut Nested,
    ) -> Checked {
        let choice = self.rng.range(0, 20);
        let range = self.draw_range(elements.len(), 4);
        let at = range.start;
        let length = elements.len() as u32;
        let mut expected = Ok(());

        let result = match choice {
            0 => {
                self.log
                    .call(|| format!("{}: insert beyond the end", name(type_ref)));
                expected = Err(EditError::TooFar { length });
                self.edit.push(type_ref, length + 1, &[Any::Null])
            }
            1..7 => {
                self.log
                    .call(|| format!("{}: delete {} at {at}", name(type_ref), range.len()));
                let count = elements.drain(range).count();
                self.edit.delete(type_ref, at as u32, count as u32)
            }
            7..11 => {
                let (shape, empty) = self.draw_shape();
                self.log
                    .call(|| format!("{}: insert a new {shape} at {at}", name(type_ref)));
                elements.insert(at, empty);
                let created = self.edit.push_type(type_ref, at as u32, shape);
                created.map(|created| self.add_nested(nested, shape, created))
            }
            _ => {
                let count = self.rng.range(0, 4);
                let (json, values): (Vec<_>, Vec<_>) =
                    (0..count).map(|_| self.draw_value()).unzip();
                self.log
                    .call(|| format!("{}: insert {} at {at}", name(type_ref), json!(json)));
                elements.splice(at..at, json);
                self.edit.push(type_ref, at as u32, &values)
            }
        };
        self.check_result(expected, result)?;
        let got = self.document().length(type_ref) as usize;
        expect(LOCAL_EFFECT, "the length", &elements.len(), &got)
    }

    fn edit_map(
        &mut self,
        type_ref: &TypeRef,
        members: &mut serde_json::Map<String, Value>,
        nested: &mut Nested,
    ) -> Checked {
        let key = *self.rng.pick(&KEYS);
        let result = match self.rng.range(0, 10) {
            0 | 1 => {
                self.log
                    .call(|| format!("{}: unset {key:?}", name(type_ref)));
                members.remove(key);
                self.edit.unset(type_ref, key)
            }
            2 | 3 => {
                let (shape, empty) = self.draw_shape();
                self.log
                    .call(|| format!("{}: set {key:?} to a new {shape}", name(type_ref)));
                members.insert(key.to_owned(), empty);
                let created = self.edit.set_type(type_ref, key, shape);
                created.map(|created| self.add_nested(nested, shape, created))
            }
            _ => {
                let (json, value) = self.draw_value();
                self.log
                    .call(|| format!("{}: set {key:?} to {json}", name(type_ref)));
                members.insert(key.to_owned(), json);
                self.edit.set(type_ref, key, &value)
            }
        };
        self.check_result(Ok(()), result)
    }

    /// Inserts or deletes a paragraph of the XML fragment.
    pub fn edit_xml(&mut self) -> Checked {
        let type_ref = TypeRef::from("xml");
        let read = |document: &Document| match document.read(&type_ref, Some(Shape::XmlFragment)) {
            Some(Content::Xml(xml)) => xml,
            other => format!("{other:?}"),
        };
        let is_delete = self.rng.chance(0.4);
        let before = read(self.document());
        let mut paragraphs: Vec<String> =
            before.split_inclusive("</p>").map(str::to_owned).collect();
        let range = self.draw_range(paragraphs.len(), 2);
        let at = range.start;

        let result = if is_delete {
            self.log
                .call(|| format!("xml: delete {} at {at}", range.len()));
            let count = paragraphs.drain(range).count();
            self.edit.delete(&type_ref, at as u32, count as u32)
        } else {
            let step = self.step;
            let paragraph = format!(r#"<p id="{step}"><a href="u"><b>ö</b></a></p>"#);
            self.log.call(|| format!("xml: insert {paragraph} at {at}"));
            paragraphs.insert(at, paragraph);
            self.insert_paragraph(&type_ref, at as u32)
        };
        self.check_result(Ok(()), result)?;
        expect(
            LOCAL_EFFECT,
            "xml",
            &paragraphs.concat(),
            &read(self.document()),
        )
    }

    fn insert_paragraph(&mut self, fragment: &TypeRef, position: u32) -> Result<(), EditError> {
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
