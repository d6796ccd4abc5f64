use crate::{
    any::Any,
    document::Document,
    edit::{Marks, Place},
    item::{Item, NONE},
    json,
    update::{Kind, Shape},
    wire::{MAX_DEPTH, Reader},
};
use serde_json::Value;
use std::collections::BTreeMap;

/// The content at a location in a document.
#[derive(Clone, Debug, PartialEq)]
pub enum Held {
    /// A value.
    Value(Any),
    /// A text, split into spans with the same marks.
    Text(Vec<Piece>),
    /// A map with its members.
    Map(BTreeMap<String, Held>),
    /// An array.
    Array(Vec<Held>),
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

impl Held {
    fn empty(shape: Shape<'_>) -> Held {
        match shape {
            Shape::Text | Shape::XmlText => Held::Text(Vec::new()),
            Shape::Map => Held::Map(BTreeMap::new()),
            Shape::Array => Held::Array(Vec::new()),
            Shape::XmlFragment | Shape::XmlElement(_) | Shape::XmlHook(_) => {
                Held::Xml(String::new())
            }
        }
    }
}

/// A span of rich text.
#[derive(Clone, Debug, PartialEq)]
pub struct Piece {
    /// A string or an embedded object.
    pub held: Held,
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

    fn attribute(self, key: &str, value: &Held) -> String {
        let (key, value) = (self.text(key), plain(value, self));
        if self.is_escaped {
            return format!(" {key}=\"{}\"", value.replace('"', "&quot;"));
        }
        format!(" {key}=\"{value}\"")
    }
}

impl Document {
    /// Returns a text without its marks.
    pub fn text(&self, place: &Place) -> String {
        let Some(number) = self.find_type(place) else {
            return String::new();
        };
        let mut text = Vec::new();
        for item in self.items_of(self.types[number as usize].list) {
            if item.kind == Kind::Text {
                text.extend_from_slice(self.held(item));
            }
        }
        String::from_utf8(text).expect("texts are UTF-8")
    }

    /// Returns the length of a text, an array or an XML node.
    pub fn length(&self, place: &Place) -> u32 {
        let list = self
            .find_type(place)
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
        listed.unwrap_or(match known.members.is_empty() {
            true => Shape::Text,
            false => Shape::Map,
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

    /// Reads the content at `place`, to a nesting depth of 100. `shape` gives the shape of a root type, which is
    /// otherwise inferred.
    pub fn read(&self, place: &Place, shape: Option<Shape<'_>>) -> Option<Held> {
        let Some(number) = self.find_type(place) else {
            // A root type that was never created reads as empty.
            return shape
                .filter(|_| matches!(place, Place::Root(_)))
                .map(Held::empty);
        };
        let known = match place {
            Place::Root(_) => shape.unwrap_or_else(|| self.guess(number)),
            Place::Unit(_) => self.shape(number),
        };
        Some(self.read_type(number, known, Reading::AS_YJS))
    }

    /// Like [`read`](Document::read) for a root type, but escapes the text within XML, so that it cannot be taken for markup.
    pub fn read_escaped(&self, root: &str) -> Option<Held> {
        let number = *self.roots.get(root)?;
        Some(self.read_type(number, self.guess(number), Reading::ESCAPED))
    }

    /// Returns the shape of a type. That of a root type is inferred, and `None` if it is empty.
    pub fn shape_at(&self, place: &Place) -> Option<Shape<'_>> {
        match place {
            Place::Root(name) => self.shape_of(name),
            Place::Unit(_) => Some(self.shape(self.find_type(place)?)),
        }
    }

    fn read_type(&self, number: u32, shape: Shape<'_>, how: Reading) -> Held {
        if how.depth > MAX_DEPTH {
            return Held::Value(Any::Null);
        }
        let list = self.types[number as usize].list;
        match shape {
            Shape::Text | Shape::XmlText => Held::Text(self.pieces(list, how)),
            Shape::Array => {
                let mut all = Vec::new();
                for item in self.items_of(list) {
                    self.read_item(item, how, &mut |held| all.push(held));
                }
                Held::Array(all)
            }
            Shape::Map => Held::Map(self.members(number, how)),
            Shape::XmlFragment | Shape::XmlElement(_) | Shape::XmlHook(_) => {
                let mut text = String::new();
                self.write_xml(number, shape, how, &mut text);
                Held::Xml(text)
            }
        }
    }

    fn members(&self, number: u32, how: Reading) -> BTreeMap<String, Held> {
        let mut members = BTreeMap::new();
        for (key, list) in &self.types[number as usize].members {
            let last = &self.items[self.lists[*list as usize].last as usize];
            self.read_item(last, how, &mut |held| {
                drop(members.insert(key.to_string(), held))
            });
        }
        members
    }

    /// Appends the content of a root type as JSON, without building it in memory. Arrays and maps are written here, and
    /// everything else by `write`, as [`read_escaped`](Document::read_escaped) returns it.
    pub fn write_json(&self, root: &str, out: &mut Vec<u8>, write: fn(&Held, &mut Vec<u8>)) {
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
        how: Reading,
        out: &mut Vec<u8>,
        write: fn(&Held, &mut Vec<u8>),
    ) {
        let write_item = |item: &Item, prefix: &[u8], out: &mut Vec<u8>| {
            if item.kind == Kind::Type {
                out.extend(prefix);
                self.write_type(item.begin, self.shape(item.begin), how.nested(), out, write);
                return out.push(b',');
            }
            self.read_item(item, how, &mut |held| {
                out.extend(prefix);
                write(&held, out);
                out.push(b',');
            });
        };
        let known = &self.types[number as usize];
        let end = match shape {
            Shape::Array if how.depth <= MAX_DEPTH => {
                out.push(b'[');
                self.items_of(known.list)
                    .for_each(|item| write_item(item, b"", out));
                b']'
            }
            Shape::Map if how.depth <= MAX_DEPTH => {
                out.push(b'{');
                for (key, list) in &known.members {
                    let last = &self.items[self.lists[*list as usize].last as usize];
                    write_item(last, format!("{}:", Value::from(&key[..])).as_bytes(), out);
                }
                b'}'
            }
            _ => return write(&self.read_type(number, shape, how), out),
        };
        out.pop_if(|last| *last == b',');
        out.push(end);
    }

    /// Calls `emit` with each value in an item.
    pub(crate) fn read_item(&self, item: &Item, how: Reading, emit: &mut impl FnMut(Held)) {
        const READ: &str = "it was validated when it was decoded";
        let mut reader = match item.kind {
            Kind::Deleted | Kind::Gone | Kind::Format | Kind::Skip => return,
            Kind::Type => {
                return emit(self.read_type(item.begin, self.shape(item.begin), how.nested()));
            }
            _ => Reader(self.held(item)),
        };
        match item.kind {
            Kind::Any => {
                for _ in 0..item.length {
                    emit(Held::Value(Any::read(&mut reader).expect(READ)));
                }
            }
            Kind::Json | Kind::Embed => {
                for _ in 0..item.length {
                    let value = json::parse(reader.text().expect(READ));
                    emit(Held::Value(
                        value.map_or(Any::Undefined, |value| Any::from(&value)),
                    ));
                }
            }
            Kind::Binary => {
                let bytes = reader.buffer().expect(READ).to_vec();
                emit(Held::Value(Any::Bytes(bytes)));
            }
            Kind::Document => {
                let guid = reader.text().expect(READ).to_owned();
                let options = Any::read(&mut reader).expect(READ);
                emit(Held::Document { guid, options });
            }
            _ => {
                let text = String::from_utf8(reader.0.to_vec()).expect(READ);
                emit(Held::Value(Any::Text(text)));
            }
        }
    }

    fn pieces(&self, list: u32, how: Reading) -> Vec<Piece> {
        let mut pieces: Vec<Piece> = Vec::new();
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
            self.read_item(item, how, &mut |held| {
                let joins = std::mem::replace(&mut ends_in_text, is_text) && is_text;
                if let Some(last) = pieces
                    .last_mut()
                    .filter(|last| joins && last.marks == marks)
                    && let (Held::Value(Any::Text(text)), Held::Value(Any::Text(more))) =
                        (&mut last.held, &held)
                {
                    return text.push_str(more);
                }
                pieces.push(Piece {
                    held,
                    marks: marks.clone(),
                });
            });
        }
        pieces
    }

    /// Serializes XML nodes as Yjs does.
    fn write_xml(&self, number: u32, shape: Shape<'_>, how: Reading, out: &mut String) {
        if how.depth > MAX_DEPTH {
            return;
        }
        let name = match shape {
            Shape::XmlElement(name) | Shape::XmlHook(name) => how.text(&name.to_lowercase()),
            _ => String::new(),
        };
        if !name.is_empty() {
            *out += &format!("<{name}");
            for (key, value) in self.members(number, how) {
                *out += &how.attribute(&key, &value);
            }
            out.push('>');
        }
        let list = self.types[number as usize].list;
        for item in self.items_of(list) {
            if item.kind != Kind::Type {
                // A root type that begins with a node may be a text all the same.
                self.read_item(item, how, &mut |held| *out += &plain(&held, how));
                continue;
            }
            match self.shape(item.begin) {
                Shape::XmlText | Shape::Text => {
                    let list = self.types[item.begin as usize].list;
                    for piece in self.pieces(list, how) {
                        write_piece(&piece, how, out);
                    }
                }
                shape => self.write_xml(item.begin, shape, how.nested(), out),
            }
        }
        if !name.is_empty() {
            *out += &format!("</{name}>");
        }
    }
}

/// Serializes a span as XML, wrapping it in one element per mark.
fn write_piece(piece: &Piece, how: Reading, out: &mut String) {
    for (name, value) in &piece.marks {
        *out += &format!("<{}", how.text(name));
        for (key, value) in value.as_object().into_iter().flatten() {
            *out += &how.attribute(key, &Held::Value(Any::from(value)));
        }
        out.push('>');
    }
    *out += &plain(&piece.held, how);
    for name in piece.marks.keys().rev() {
        *out += &format!("</{}>", how.text(name));
    }
}

/// Returns a value as inline text.
fn plain(held: &Held, how: Reading) -> String {
    match held {
        Held::Xml(xml) => xml.clone(),
        Held::Value(Any::Text(text)) => how.text(text),
        Held::Value(value) => how.text(&value.to_json().to_string()),
        Held::Text(pieces) => {
            let mut text = String::new();
            for piece in pieces {
                write_piece(piece, how, &mut text);
            }
            text
        }
        _ => String::new(),
    }
}
