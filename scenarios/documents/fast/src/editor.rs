//! An edit in progress, and the comparisons that all kinds of content share.

use holdfast_crdt::{Anchor, Any, Content, Document, Edit, EditError, TypeRef};
use holdfast_sim::{check::Violation, draw::SeededRng};
use holdfast_worker::step_log::{StepLog, mismatch};
use serde_json::{Value, json};
use std::{fmt::Debug, ops::Range};

/// The property that an edit has the same effect on its own replica as on the model.
pub(crate) const LOCAL_EFFECT: &str = "local-effect";

pub(crate) type Checked = Result<(), Violation>;

pub(crate) struct Editor<'a> {
    pub edit: Edit<'a>,
    pub author: u64,
    /// The number of the step, from which new values are derived.
    pub step: u32,
    pub rng: &'a mut SeededRng,
    pub log: &'a mut StepLog,
}

/// Checks that a value is the expected one.
pub(crate) fn expect<T: PartialEq + Debug + ?Sized>(
    property: &'static str,
    subject: &str,
    expected: &T,
    got: &T,
) -> Checked {
    if expected == got {
        return Ok(());
    }
    let message = format!("{subject}: {}", mismatch(expected, got));
    Err(Violation::new(property, message))
}

/// Like [`expect`], but shows the values as JSON.
pub(crate) fn expect_json(
    property: &'static str,
    subject: &str,
    expected: &Value,
    got: &Value,
) -> Checked {
    expect(property, subject, &Json(expected), &Json(got))
}

#[derive(PartialEq)]
struct Json<'a>(&'a Value);

impl Debug for Json<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Converts content to JSON. A nested type becomes an object whose only member names its shape.
pub(crate) fn to_json(content: &Content) -> Value {
    match content {
        Content::Value(value) => value.to_json(),
        Content::Text(spans) => {
            let spans = spans
                .iter()
                .map(|span| json!([to_json(&span.content), span.marks]));
            json!({"$text": Value::from_iter(spans)})
        }
        Content::Array(all) => json!({"$array": Value::from_iter(all.iter().map(to_json))}),
        Content::Map(members) => {
            let members = members
                .iter()
                .map(|(key, content)| (key.clone(), to_json(content)));
            json!({"$map": Value::Object(members.collect())})
        }
        Content::Xml(xml) => json!({"$xml": xml}),
        Content::Document { guid, .. } => json!({"$document": guid}),
    }
}

/// Returns the contents of all roots that are not empty.
pub(crate) fn contents(document: &Document) -> Value {
    // An empty root exists as soon as it is accessed, so it differs between equal replicas.
    let names = document.roots().map(|(name, _)| name);
    let names = names.filter(|name| document.shape_of(name).is_some());
    let read = |name: &str| {
        let content = || {
            document
                .read(&name.into(), None)
                .map(|content| to_json(&content))
        };
        (
            name.to_owned(),
            json!(document.shared(name).or_else(content)),
        )
    };
    Value::Object(names.map(read).collect())
}

/// Picks one of the candidates, which are identified by step numbers. The choice stays the same when others are removed.
pub(crate) fn pick_stably<T>(
    rng: &mut SeededRng,
    candidates: impl Iterator<Item = (u32, T)>,
) -> Option<T> {
    let mut ranks = rng.clone();
    ranks.branch(rng.bits() as u32);
    let best = candidates.min_by_key(|(step, _)| ranks.nth(u64::from(*step)));
    best.map(|(_, candidate)| candidate)
}

/// Returns the name of a type in descriptions.
pub(crate) fn name(type_ref: &TypeRef) -> String {
    match type_ref {
        TypeRef::Root(name) => name.clone(),
        TypeRef::Unit(id) => format!("#{}:{}", id.client, id.clock),
    }
}

impl Editor<'_> {
    pub fn document(&self) -> &Document {
        self.edit.document()
    }

    /// Draws a range of at most `max_length` out of `length` elements. It is often at an end, so that authors edit the
    /// same position.
    pub fn draw_range(&mut self, length: usize, max_length: usize) -> Range<usize> {
        let anywhere = self.rng.range(0, length as u64 + 1) as usize;
        let start = *self
            .rng
            .pick(&[0, length, length, anywhere, anywhere, anywhere, anywhere]);
        let count = self.rng.range(0, max_length as u64 + 1) as usize;
        start..length.min(start + count)
    }

    /// Draws a value of any type, as JSON and as the engine takes it.
    pub fn draw_value(&mut self) -> (Value, Any) {
        let integer = self.rng.magnitude(1, 1 << 53) as i64 - 1;
        let json = match self.rng.range(0, 20) {
            0 => Value::Null,
            1 => json!(self.rng.chance(0.5)),
            2 => json!(integer),
            3 => json!(-integer),
            4 => json!(
                self.rng
                    .pick(&[63_i64, 64, -64, (1 << 31) - 1, 1 << 31, (1 << 53) - 1])
            ),
            5 => json!(self.rng.pick(&[0.5, -0.1, 1e300])),
            6 => json!({"$number": self.rng.pick(&["-0", "inf", "NaN"])}),
            7 => json!({"$bigint": (-integer).to_string()}),
            8 => json!({"$undefined": true}),
            9 => json!({"$bytes": "aGk="}),
            10 => json!([self.step, "ö", [], {}]),
            11 => json!({"id": self.step, "tags": [null, true]}),
            12 => json!("🙂".repeat(self.rng.magnitude(1, 200) as usize - 1)),
            _ => json!(self.step),
        };
        let any = Any::from(&json);
        (json, any)
    }

    /// Checks whether an edit was accepted or rejected as the model predicts.
    pub fn check_result(
        &mut self,
        expected: Result<(), EditError>,
        got: Result<(), EditError>,
    ) -> Checked {
        if let Err(error) = got {
            self.log.result(|| format!("rejected: {error}"));
        }
        expect("refusal", "the result of the edit", &expected, &got)
    }

    /// Creates an anchor, and passes it through its JSON form.
    pub fn anchor(&self, type_ref: &TypeRef, position: u32) -> Result<Anchor, Violation> {
        let anchor = self.document().anchor(type_ref, position);
        let parsed = Anchor::from_json(&anchor.to_json());
        expect(
            LOCAL_EFFECT,
            "a parsed anchor",
            &Some(&anchor),
            &parsed.as_ref(),
        )?;
        Ok(anchor)
    }

    /// Checks where an anchor at `before` is after the units in `removed` were replaced by `inserted` units.
    pub fn check_anchor(
        &self,
        anchor: &Anchor,
        before: u32,
        removed: Range<u32>,
        inserted: u32,
    ) -> Checked {
        let expected = if before < removed.start {
            before
        } else {
            before.max(removed.end) - removed.len() as u32 + inserted
        };
        let got = self.document().position(anchor);
        let subject = format!("the position of an anchor that was at {before}");
        expect(LOCAL_EFFECT, &subject, &Some(expected), &got)
    }
}
