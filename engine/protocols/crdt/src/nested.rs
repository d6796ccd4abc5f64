//! Lossless JSON for types, in both directions.
//!
//! A type is a *node*: an object whose field `$yjs` names its shape.
//!
//! | Field | Content |
//! |---|---|
//! | `id` | The address of a nested type, as `#client:clock`. It is ignored in input |
//! | `name` | The name of an `element` or `hook` |
//! | `members` | The entries of a `map` or `hook`, or the attributes of any other node |
//! | `children` | The values and nodes in an `array`, `element` or `fragment` |
//! | `delta` | The spans of a `text` or `xml_text`, each with `insert` and optional `attributes` |
//!
//! A plain object that has a field `$yjs` is wrapped as `{"$yjs": "value", "value": …}`.

use crate::{
    Any, Content, Document, Edit, Id, Marks, Shape, TypeRef,
    item::Item,
    read::Reading,
    update::{Kind, units},
    wire::{MAX_DEPTH, put_buffer},
};
use serde_json::{Map, Value, json};

const TAG: &str = "$yjs";

/// The error for JSON that is not a valid node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidNode(String);

/// Returns whether a value is a node, or a wrapped plain value.
pub fn is_node(value: &Value) -> bool {
    value.get(TAG).is_some()
}

impl TypeRef {
    /// Parses the `id` of a node.
    pub fn parse_id(text: &str) -> Option<TypeRef> {
        let (client, clock) = text.strip_prefix('#')?.split_once(':')?;
        Some(TypeRef::Unit(Id {
            client: client.parse().ok()?,
            clock: clock.parse().ok()?,
        }))
    }
}

fn tag_of(shape: Shape<'_>) -> &'static str {
    match shape {
        Shape::Array => "array",
        Shape::Map => "map",
        Shape::Text => "text",
        Shape::XmlElement(_) => "element",
        Shape::XmlFragment => "fragment",
        Shape::XmlHook(_) => "hook",
        Shape::XmlText => "xml_text",
    }
}

fn is_text(shape: Shape<'_>) -> bool {
    matches!(shape, Shape::Text | Shape::XmlText)
}

impl Document {
    /// Returns a root type as a node, to a nesting depth of 100, or `None` if it is empty. Its shape is inferred.
    pub fn node(&self, root: &str) -> Option<Value> {
        let shape = self.shape_of(root)?;
        Some(
            self.type_to_node(self.roots[root], shape, Reading::AS_YJS)
                .into(),
        )
    }

    fn type_to_node(&self, number: u32, shape: Shape<'_>, reading: Reading) -> Map<String, Value> {
        let known = &self.types[number as usize];
        let has_text = self
            .items_of(known.list)
            .any(|item| matches!(item.kind, Kind::Text | Kind::Format | Kind::Embed));
        let shape = if has_text && !is_text(shape) {
            Shape::Text
        } else {
            shape
        };
        let mut node = Map::from_iter([(TAG.to_owned(), tag_of(shape).into())]);
        if let Shape::XmlElement(name) | Shape::XmlHook(name) = shape {
            node.insert("name".to_owned(), name.into());
        }

        let value_of = |key: &str| {
            self.item_to_values(self.member(number, key)?, reading)
                .pop()
        };
        let members = known
            .members
            .keys()
            .filter_map(|key| Some((key.to_string(), value_of(key)?)));
        let members = Map::from_iter(members);
        if !members.is_empty() || shape == Shape::Map {
            node.insert("members".to_owned(), members.into());
        }

        if is_text(shape) {
            node.insert("delta".to_owned(), self.delta(known.list, reading));
        } else {
            let children = Vec::from_iter(
                self.items_of(known.list)
                    .flat_map(|item| self.item_to_values(item, reading)),
            );
            if !children.is_empty() || !matches!(shape, Shape::Map | Shape::XmlHook(_)) {
                node.insert("children".to_owned(), children.into());
            }
        }
        node
    }

    fn item_to_values(&self, item: &Item, reading: Reading) -> Vec<Value> {
        if item.kind == Kind::Type {
            if reading.depth >= MAX_DEPTH {
                return vec![Value::Null];
            }
            let mut node = self.type_to_node(item.begin, self.shape(item.begin), reading.nested());
            let Id { client, clock } = self.id_of(item.first);
            node.insert("id".to_owned(), format!("#{client}:{clock}").into());
            return vec![node.into()];
        }

        let mut values = Vec::new();
        self.read_item(item, reading, &mut |content| {
            values.push(match content {
                Content::Value(any) => match any.to_json() {
                    value if is_node(&value) => json!({TAG: "value", "value": value}),
                    value => value,
                },
                Content::Document { guid, options } => {
                    json!({TAG: "document", "guid": guid, "options": options.to_json()})
                }
                _ => unreachable!("only types have other content"),
            });
        });
        values
    }

    fn delta(&self, list: u32, reading: Reading) -> Value {
        let mut spans: Vec<(Value, Marks)> = Vec::new();
        let mut marks = Marks::new();
        for item in self.items_of(list) {
            if item.kind == Kind::Format {
                match self.mark_of(item) {
                    (name, Value::Null) => marks.remove(&name),
                    (name, value) => marks.insert(name, value),
                };
            }
            for value in self.item_to_values(item, reading) {
                match (spans.last_mut(), value) {
                    // An embedded string is not text.
                    (_, value @ Value::String(_)) if item.kind != Kind::Text => {
                        spans.push((json!({TAG: "value", "value": value}), marks.clone()));
                    }
                    (Some((Value::String(text), same)), Value::String(more)) if *same == marks => {
                        text.push_str(&more)
                    }
                    (_, value) => spans.push((value, marks.clone())),
                }
            }
        }

        let to_json = |(insert, marks): (Value, Marks)| {
            let mut span = Map::from_iter([("insert".to_owned(), insert)]);
            if !marks.is_empty() {
                span.insert("attributes".to_owned(), Map::from_iter(marks).into());
            }
            Value::from(span)
        };
        spans.into_iter().map(to_json).collect()
    }
}

/// Validated input. Nothing is inserted until all of it has been parsed.
enum Input<'a> {
    Value(&'a Value),
    Text(&'a str),
    Embed(&'a Value),
    Mark(&'a str, &'a Value),
    Type {
        shape: Shape<'a>,
        members: Vec<(&'a str, Input<'a>)>,
        list: Vec<Input<'a>>,
    },
}

fn invalid<T>(message: impl Into<String>) -> Result<T, InvalidNode> {
    Err(InvalidNode(message.into()))
}

fn check_fields<'a>(
    value: &'a Value,
    subject: &str,
    known: &[&str],
) -> Result<&'a Map<String, Value>, InvalidNode> {
    let Some(fields) = value.as_object() else {
        return invalid(format!("{subject} must be an object"));
    };
    match fields.keys().find(|field| !known.contains(&field.as_str())) {
        Some(field) => invalid(format!("{subject} has the unknown field `{field}`")),
        None => Ok(fields),
    }
}

fn elements<'a>(node: &'a Value, field: &str) -> Result<&'a [Value], InvalidNode> {
    match node.get(field) {
        None => Ok(&[]),
        Some(Value::Array(elements)) => Ok(elements),
        Some(_) => invalid(format!("`{field}` must be a list")),
    }
}

fn entries<'a>(node: &'a Value, field: &str) -> Result<Vec<(&'a str, &'a Value)>, InvalidNode> {
    match node.get(field) {
        None => Ok(Vec::new()),
        Some(Value::Object(entries)) => Ok(entries
            .iter()
            .map(|(key, value)| (key.as_str(), value))
            .collect()),
        Some(_) => invalid(format!("`{field}` must be an object")),
    }
}

impl<'a> Input<'a> {
    fn parse(node: &'a Value) -> Result<Input<'a>, InvalidNode> {
        let Some(tag) = node.get(TAG) else {
            return Ok(Input::Value(node));
        };
        let shape = match (tag.as_str(), node["name"].as_str()) {
            (Some("value"), _) => {
                check_fields(node, "a wrapped value", &[TAG, "value"])?;
                return match node.get("value") {
                    Some(value) => Ok(Input::Value(value)),
                    None => invalid("`value` is missing"),
                };
            }
            (Some("array"), None) => Shape::Array,
            (Some("map"), None) => Shape::Map,
            (Some("text"), None) => Shape::Text,
            (Some("xml_text"), None) => Shape::XmlText,
            (Some("fragment"), None) => Shape::XmlFragment,
            (Some("element"), Some(name)) => Shape::XmlElement(name),
            (Some("hook"), Some(name)) => Shape::XmlHook(name),
            _ => {
                return invalid(format!(
                    "`{TAG}` must be array, map, text, xml_text or fragment, or element or hook with a `name`"
                ));
            }
        };
        let content = match shape {
            Shape::Text | Shape::XmlText => "delta",
            Shape::Map | Shape::XmlHook(_) => "members",
            _ => "children",
        };
        check_fields(
            node,
            &format!("the {} node", tag_of(shape)),
            &[TAG, "id", "name", "members", content],
        )?;

        let members = entries(node, "members")?
            .into_iter()
            .map(|(key, value)| Ok((key, Input::parse(value)?)));
        let members = members.collect::<Result<_, _>>()?;
        let mut list = Input::parse_delta(elements(node, "delta")?)?;
        for child in elements(node, "children")? {
            list.push(Input::parse(child)?.within(Some(shape))?);
        }
        Ok(Input::Type {
            shape,
            members,
            list,
        })
    }

    fn parse_delta(spans: &'a [Value]) -> Result<Vec<Input<'a>>, InvalidNode> {
        let mut list = Vec::new();
        for span in spans {
            let fields = check_fields(span, "a span", &["insert", "attributes"])?;
            let marks = entries(span, "attributes")?;
            list.extend(marks.iter().map(|(name, value)| Input::Mark(name, value)));
            list.push(match fields.get("insert") {
                Some(Value::String(text)) => Input::Text(text),
                Some(other) => Input::parse(other)?.within(Some(Shape::Text))?,
                None => return invalid("a span needs `insert`"),
            });
            list.extend(
                marks
                    .iter()
                    .map(|(name, _)| Input::Mark(name, &Value::Null)),
            );
        }
        Ok(list)
    }

    /// Adapts the input to the list of a type, or rejects it if editors could not read it there.
    fn within(self, parent: Option<Shape<'_>>) -> Result<Input<'a>, InvalidNode> {
        let is_xml = matches!(
            self,
            Input::Type {
                shape: Shape::XmlElement(_) | Shape::XmlText | Shape::XmlHook(_),
                ..
            }
        );
        match (parent, self) {
            (Some(Shape::XmlFragment | Shape::XmlElement(_)), _) if !is_xml => {
                invalid("the children of XML must be element, xml_text or hook nodes")
            }
            (Some(Shape::Map | Shape::XmlHook(_)), _) => invalid("a map has no children"),
            (Some(Shape::Text | Shape::XmlText), Input::Value(value)) => Ok(Input::Embed(value)),
            (_, input) => Ok(input),
        }
    }
}

impl Edit<'_> {
    /// Inserts a node or a plain value into an array, an XML node or a text.
    ///
    /// # Errors
    /// Fails if the node is invalid or does not fit its parent, the target does not exist, or the position is out of range.
    pub fn push_node(
        &mut self,
        target: &TypeRef,
        position: u32,
        node: &Value,
    ) -> Result<(), InvalidNode> {
        // The shape of a root type is only a guess: an array can hold XML too, and so can a text.
        let parent = self.document.shape_at(target);
        let is_certain = matches!(target, TypeRef::Unit(_))
            || parent != Some(Shape::XmlFragment)
            || !is_node(node);
        let input = Input::parse(node)?.within(parent.filter(|_| is_certain))?;
        let position = self
            .position(target, position)
            .or_else(|error| invalid(error.to_string()))?;
        self.build(position, input);
        Ok(())
    }

    /// Sets a member of a map, or an attribute, to a node or a plain value.
    ///
    /// # Errors
    /// Fails if the node is invalid, or the target does not exist.
    pub fn set_node(
        &mut self,
        target: &TypeRef,
        key: &str,
        node: &Value,
    ) -> Result<(), InvalidNode> {
        let input = Input::parse(node)?;
        let owner = self
            .owner(target)
            .or_else(|error| invalid(error.to_string()))?;
        let end = self.end_of(owner, Some(key));
        self.build(end, input);
        Ok(())
    }

    fn build(&mut self, (list, left): (u32, u32), input: Input<'_>) {
        let mut bytes = Vec::new();
        let (kind, length) = match &input {
            Input::Value(value) => {
                Any::from(*value).write(&mut bytes);
                (Kind::Any, 1)
            }
            Input::Text("") => return,
            Input::Text(text) => {
                bytes.extend(text.as_bytes());
                (Kind::Text, units(text))
            }
            Input::Embed(value) => {
                put_buffer(&mut bytes, value.to_string().as_bytes());
                (Kind::Embed, 1)
            }
            Input::Mark(name, value) => {
                put_buffer(&mut bytes, name.as_bytes());
                put_buffer(&mut bytes, value.to_string().as_bytes());
                (Kind::Format, 1)
            }
            Input::Type { shape, .. } => {
                shape.write(&mut bytes);
                (Kind::Type, 1)
            }
        };
        let new = self.insert(list, left, kind, length, &bytes);

        if let Input::Type { members, list, .. } = input {
            let owner = self.document.items[new as usize].begin;
            let members = members.into_iter().map(|(key, input)| (Some(key), input));
            for (key, input) in members.chain(list.into_iter().map(|input| (None, input))) {
                let end = self.end_of(owner, key);
                self.build(end, input);
            }
        }
    }
}
