use crate::{
    any::Any,
    document::Document,
    edit::{Marks, TypeRef},
    item::{Item, NONE},
    json,
    update::{Kind, Shape},
    wire::{MAX_DEPTH, Reader},
};
use serde_json::Value;
use std::collections::BTreeMap;

/// The content at a location in a document.
#[derive(Clone, Debug, PartialEq)]
pub enum Content {
    /// A value.
    Value(Any),
    /// A text, split into spans with the same marks.
    Text(Vec<Span>),
    /// A map with its members.
    Map(BTreeMap<String, Content>),
    /// An array.
    Array(Vec<Content>),
    /// XML nodes, serialized.
    Xml(String),
    /// A subdocument.
    Document {
        /// The subdocument's ID.
        guid: String,
        /// The subdocument's options.
        options: Any,
    },
}

impl Content {
    fn empty(shape: Shape<'_>) -> Content {
        match shape {
            Shape::Text | Shape::XmlText => Content::Text(Vec::new()),
            Shape::Map => Content::Map(BTreeMap::new()),
            Shape::Array => Content::Array(Vec::new()),
            Shape::XmlFragment | Shape::XmlElement(_) | Shape::XmlHook(_) => {
                Content::Xml(String::new())
            }
        }
    }
}

/// A span of rich text.
#[derive(Clone, Debug, PartialEq)]
pub struct Span {
    /// A string or an embedded object.
    pub content: Content,
    /// The marks on the span.
    pub marks: Marks,
}

/// The state of a recursive read.
#[derive(Clone, Copy)]
pub(crate) struct Reading {
    pub depth: usize,
    /// Whether text within XML is escaped. Yjs does not escape it.
    is_escaped: bool,
}

impl Reading {
    pub const AS_YJS: Reading = Reading {
        depth: 0,
        is_escaped: false,
    };
    const ESCAPED: Reading = Reading {
        depth: 0,
        is_escaped: true,
    };

    pub fn nested(self) -> Reading {
        Reading {
            depth: self.depth + 1,
            ..self
        }
    }

    fn text(self, text: &str) -> String {
        if !self.is_escaped {
            return text.to_owned();
        }
        text.replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;")
    }

    fn attribute(self, key: &str, value: &Content) -> String {
        let key = self.text(key);
        let value = plain(value, self);
        if self.is_escaped {
            return format!(" {key}=\"{}\"", value.replace('"', "&quot;"));
        }
        format!(" {key}=\"{value}\"")
    }
}

impl Document {
    /// Returns a text without its marks.
    pub fn text(&self, target: &TypeRef) -> String {
        let Some(number) = self.find_type(target) else {
            return String::new();
        };
        let mut text = Vec::new();
        for item in self.items_of(self.types[number as usize].list) {
            if item.kind == Kind::Text {
                text.extend_from_slice(self.bytes_of(item));
            }
        }
        String::from_utf8(text).expect("texts are UTF-8")
    }

    /// Returns the length of a text, an array or an XML node.
    pub fn length(&self, target: &TypeRef) -> u32 {
        let list = self
            .find_type(target)
            .map(|number| self.types[number as usize].list);
        let list = list.filter(|list| *list != NONE);
        list.map_or(0, |list| self.lists[list as usize].length)
    }

    /// Returns the name and inferred shape of each root type. The format does not record root shapes.
    pub fn roots(&self) -> impl Iterator<Item = (&str, Shape<'_>)> {
        self.roots
            .iter()
            .map(|(name, number)| (&name[..], self.guess(*number)))
    }

    /// Infers the shape of the root type with this name. Returns `None` if it is empty.
    pub fn shape_of(&self, name: &str) -> Option<Shape<'_>> {
        let number = *self.roots.get(name)?;
        let known = &self.types[number as usize];
        let has_value = |list: &u32| {
            let last = self.lists[*list as usize].last;
            last != NONE && !self.items[last as usize].is_deleted()
        };
        let is_empty = self.items_of(known.list).all(Item::is_deleted)
            && !known.members.values().any(has_value);
        (!is_empty).then(|| self.guess(number))
    }

    pub(crate) fn guess(&self, number: u32) -> Shape<'_> {
        let known = &self.types[number as usize];
        let of = |item: &Item| match item.kind {
            Kind::Text | Kind::Format | Kind::Embed => Some(Shape::Text),
            Kind::Type => match self.shape(item.begin) {
                Shape::XmlElement(_) | Shape::XmlText | Shape::XmlHook(_) => {
                    Some(Shape::XmlFragment)
                }
                _ => Some(Shape::Array),
            },
            Kind::Deleted | Kind::Gone => None,
            _ => Some(Shape::Array),
        };
        let listed = self.items_of(known.list).find_map(of);
        listed.unwrap_or(if known.members.is_empty() {
            Shape::Text
        } else {
            Shape::Map
        })
    }

    pub(crate) fn shape(&self, number: u32) -> Shape<'_> {
        let shape = &self.types[number as usize].shape;
        Shape::read(&mut Reader(shape)).expect("content was validated when it was decoded")
    }

    pub(crate) fn items_of(&self, list: u32) -> impl Iterator<Item = &Item> {
        let first = self
            .lists
            .get(list as usize)
            .map_or(NONE, |list| list.first);
        let get = |number: u32| (number != NONE).then(|| &self.items[number as usize]);
        std::iter::successors(get(first), move |item| get(item.right))
    }

    /// Reads the content at `target`, to a nesting depth of 100. `shape` gives the shape of a root type, which is
    /// otherwise inferred.
    pub fn read(&self, target: &TypeRef, shape: Option<Shape<'_>>) -> Option<Content> {
        let Some(number) = self.find_type(target) else {
            // A root type that was never created reads as empty.
            return match target {
                TypeRef::Root(_) => shape.map(Content::empty),
                TypeRef::Unit(_) => None,
            };
        };
        let known = match target {
            TypeRef::Root(_) => shape.unwrap_or_else(|| self.guess(number)),
            TypeRef::Unit(_) => self.shape(number),
        };
        Some(self.read_type(number, known, Reading::AS_YJS))
    }

    /// Like [`read`](Document::read) for a root type, but escapes the text within XML, so that it cannot be taken for markup.
    pub fn read_escaped(&self, root: &str) -> Option<Content> {
        let number = *self.roots.get(root)?;
        Some(self.read_type(number, self.guess(number), Reading::ESCAPED))
    }

    /// Returns the shape of a type. That of a root type is inferred, and `None` if it is empty.
    pub fn shape_at(&self, target: &TypeRef) -> Option<Shape<'_>> {
        match target {
            TypeRef::Root(name) => self.shape_of(name),
            TypeRef::Unit(_) => Some(self.shape(self.find_type(target)?)),
        }
    }

    fn read_type(&self, number: u32, shape: Shape<'_>, reading: Reading) -> Content {
        if reading.depth > MAX_DEPTH {
            return Content::Value(Any::Null);
        }
        let list = self.types[number as usize].list;
        match shape {
            Shape::Text | Shape::XmlText => Content::Text(self.spans(list, reading)),
            Shape::Array => {
                let mut all = Vec::new();
                for item in self.items_of(list) {
                    self.read_item(item, reading, &mut |content| all.push(content));
                }
                Content::Array(all)
            }
            Shape::Map => Content::Map(self.members(number, reading)),
            Shape::XmlFragment | Shape::XmlElement(_) | Shape::XmlHook(_) => {
                let mut text = String::new();
                self.write_xml(number, shape, reading, &mut text);
                Content::Xml(text)
            }
        }
    }

    fn members(&self, number: u32, reading: Reading) -> BTreeMap<String, Content> {
        let mut members = BTreeMap::new();
        for (key, list) in &self.types[number as usize].members {
            let last = &self.items[self.lists[*list as usize].last as usize];
            self.read_item(last, reading, &mut |content| {
                drop(members.insert(key.to_string(), content))
            });
        }
        members
    }

    /// Appends the content of a root type as JSON, without building it in memory. Arrays and maps are written here, and
    /// everything else by `write`, as [`read_escaped`](Document::read_escaped) returns it.
    pub fn write_json(&self, root: &str, out: &mut Vec<u8>, write: fn(&Content, &mut Vec<u8>)) {
        match self.roots.get(root) {
            Some(&number) => {
                self.write_type(number, self.guess(number), Reading::ESCAPED, out, write)
            }
            None => out.extend(b"null"),
        }
    }

    fn write_type(
        &self,
        number: u32,
        shape: Shape<'_>,
        reading: Reading,
        out: &mut Vec<u8>,
        write: fn(&Content, &mut Vec<u8>),
    ) {
        let write_item = |item: &Item, prefix: &[u8], out: &mut Vec<u8>| {
            if item.kind == Kind::Type {
                out.extend(prefix);
                self.write_type(
                    item.begin,
                    self.shape(item.begin),
                    reading.nested(),
                    out,
                    write,
                );
                return out.push(b',');
            }
            self.read_item(item, reading, &mut |content| {
                out.extend(prefix);
                write(&content, out);
                out.push(b',');
            });
        };
        let known = &self.types[number as usize];
        let end = match shape {
            Shape::Array if reading.depth <= MAX_DEPTH => {
                out.push(b'[');
                self.items_of(known.list)
                    .for_each(|item| write_item(item, b"", out));
                b']'
            }
            Shape::Map if reading.depth <= MAX_DEPTH => {
                out.push(b'{');
                for (key, list) in &known.members {
                    let last = &self.items[self.lists[*list as usize].last as usize];
                    write_item(last, format!("{}:", Value::from(&key[..])).as_bytes(), out);
                }
                b'}'
            }
            _ => return write(&self.read_type(number, shape, reading), out),
        };
        out.pop_if(|last| *last == b',');
        out.push(end);
    }

    /// Calls `emit` with each value in an item.
    pub(crate) fn read_item(&self, item: &Item, reading: Reading, emit: &mut impl FnMut(Content)) {
        const READ: &str = "it was validated when it was decoded";
        let mut reader = match item.kind {
            Kind::Deleted | Kind::Gone | Kind::Format | Kind::Skip => return,
            Kind::Type => {
                return emit(self.read_type(item.begin, self.shape(item.begin), reading.nested()));
            }
            _ => Reader(self.bytes_of(item)),
        };
        match item.kind {
            Kind::Any => {
                for _ in 0..item.length {
                    emit(Content::Value(Any::read(&mut reader).expect(READ)));
                }
            }
            Kind::Json | Kind::Embed => {
                for _ in 0..item.length {
                    let value = json::parse(reader.text().expect(READ));
                    emit(Content::Value(
                        value.map_or(Any::Undefined, |value| Any::from(&value)),
                    ));
                }
            }
            Kind::Binary => {
                let bytes = reader.buffer().expect(READ).to_vec();
                emit(Content::Value(Any::Bytes(bytes)));
            }
            Kind::Document => {
                let guid = reader.text().expect(READ).to_owned();
                let options = Any::read(&mut reader).expect(READ);
                emit(Content::Document { guid, options });
            }
            _ => {
                let text = String::from_utf8(reader.0.to_vec()).expect(READ);
                emit(Content::Value(Any::Text(text)));
            }
        }
    }

    fn spans(&self, list: u32, reading: Reading) -> Vec<Span> {
        let mut spans: Vec<Span> = Vec::new();
        let mut marks = Marks::new();
        let mut ends_in_text = false;
        for item in self.items_of(list) {
            if item.kind == Kind::Format {
                match self.mark_of(item) {
                    (name, Value::Null) => drop(marks.remove(&name)),
                    (name, value) => drop(marks.insert(name, value)),
                }
                continue;
            }
            let is_text = item.kind == Kind::Text;
            self.read_item(item, reading, &mut |content| {
                let joins = std::mem::replace(&mut ends_in_text, is_text) && is_text;
                if let Some(last) = spans.last_mut().filter(|last| joins && last.marks == marks)
                    && let (Content::Value(Any::Text(text)), Content::Value(Any::Text(more))) =
                        (&mut last.content, &content)
                {
                    return text.push_str(more);
                }
                spans.push(Span {
                    content,
                    marks: marks.clone(),
                });
            });
        }
        spans
    }

    /// Serializes XML nodes as Yjs does.
    fn write_xml(&self, number: u32, shape: Shape<'_>, reading: Reading, out: &mut String) {
        if reading.depth > MAX_DEPTH {
            return;
        }
        let name = match shape {
            Shape::XmlElement(name) | Shape::XmlHook(name) => reading.text(&name.to_lowercase()),
            _ => String::new(),
        };
        if !name.is_empty() {
            *out += &format!("<{name}");
            for (key, value) in self.members(number, reading) {
                *out += &reading.attribute(&key, &value);
            }
            out.push('>');
        }
        let list = self.types[number as usize].list;
        for item in self.items_of(list) {
            if item.kind != Kind::Type {
                // A root type that begins with a node may be a text all the same.
                self.read_item(item, reading, &mut |content| {
                    *out += &plain(&content, reading)
                });
                continue;
            }
            match self.shape(item.begin) {
                Shape::XmlText | Shape::Text => {
                    let list = self.types[item.begin as usize].list;
                    for span in self.spans(list, reading) {
                        write_span(&span, reading, out);
                    }
                }
                shape => self.write_xml(item.begin, shape, reading.nested(), out),
            }
        }
        if !name.is_empty() {
            *out += &format!("</{name}>");
        }
    }
}

/// Serializes a span as XML, wrapping it in one element per mark.
fn write_span(span: &Span, reading: Reading, out: &mut String) {
    for (name, value) in &span.marks {
        *out += &format!("<{}", reading.text(name));
        for (key, value) in value.as_object().into_iter().flatten() {
            *out += &reading.attribute(key, &Content::Value(Any::from(value)));
        }
        out.push('>');
    }
    *out += &plain(&span.content, reading);
    for name in span.marks.keys().rev() {
        *out += &format!("</{}>", reading.text(name));
    }
}

/// Returns a value as inline text.
fn plain(content: &Content, reading: Reading) -> String {
    match content {
        Content::Xml(xml) => xml.clone(),
        Content::Value(Any::Text(text)) => reading.text(text),
        Content::Value(value) => reading.text(&value.to_json().to_string()),
        Content::Text(spans) => {
            let mut text = String::new();
            for span in spans {
                write_span(span, reading, &mut text);
            }
            text
        }
        _ => String::new(),
    }
}
