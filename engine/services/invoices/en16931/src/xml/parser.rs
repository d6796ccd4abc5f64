//! A parser of XML 1.0 with namespaces. It does not recurse, and it expands only the five predefined entities.

use super::{
    decode::is_legal,
    tree::{Attribute, Document, Element, NONE, NodeId},
};
use crate::{
    Cause, Unreadable,
    names::{Namespace, Vocabulary},
    value::excerpt,
};
use std::borrow::Cow;

// These limits bound the memory, and the work for each element. Real invoices stay far below them.
const MAX_DEPTH: usize = 100;
const MAX_ELEMENTS: usize = 4_000_000;
const MAX_ATTRIBUTES: usize = 100;
const MAX_BINDINGS: usize = 200;

/// The bytes that may occur in a name, apart from the colon. All characters beyond ASCII are accepted.
const IS_NAME_BYTE: [bool; 256] = {
    let mut table = [true; 256];
    let mut byte = 0u8;
    while byte < 0x80 {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        byte += 1;
    }
    table
};

type Parsed<T = ()> = Result<T, Unreadable>;

/// A name as written.
#[derive(Clone, Copy)]
struct QualifiedName<'s> {
    whole: &'s str,
    prefix: &'s str,
    local: &'s str,
}

/// An element whose end tag is still to come.
struct Open<'s> {
    id: NodeId,
    name: &'s str,
    /// The number of namespace bindings outside the element.
    outer_bindings: usize,
}

/// The name and the place of a document's root element.
pub(crate) struct Root<'s> {
    pub namespace: Namespace,
    pub local_name: &'s str,
    pub offset: usize,
}

/// A parser that reads in two steps: [`Parser::root`], then [`Parser::finish`].
pub(crate) struct Parser<'s> {
    source: &'s str,
    at: usize,
    vocabulary: &'s Vocabulary,
    document: Document<'s>,
    open: Vec<Open<'s>>,
    /// The prefixes in scope, innermost last. The default namespace has the empty prefix.
    bindings: Vec<(&'s str, Namespace)>,
    /// The names of the attributes in the current start tag.
    attribute_names: Vec<QualifiedName<'s>>,
}

impl<'s> Parser<'s> {
    /// Starts on text that [`super::decode`] returned.
    pub fn new(source: &'s str, vocabulary: &'s Vocabulary) -> Self {
        let document = Document {
            source,
            elements: Vec::with_capacity(source.len() / 48),
            attributes: Vec::with_capacity(source.len() / 256),
            text: String::with_capacity(source.len() / 2),
            firsts: vec![NONE; vocabulary.len()],
            root: 0,
        };
        let mut bindings = Vec::with_capacity(16);
        bindings.extend([("xml", Namespace::Other), ("", Namespace::Other)]);
        Self {
            source,
            at: 0,
            vocabulary,
            document,
            open: Vec::with_capacity(16),
            bindings,
            attribute_names: Vec::with_capacity(16),
        }
    }

    /// Reads the prolog and the start tag of the root element.
    pub fn root(&mut self) -> Parsed<Root<'s>> {
        self.skip_space();
        if self.eat("<?xml ") || self.eat("<?xml\n") || self.eat("<?xml\t") {
            self.until("?>", "the XML declaration")?;
        }
        self.skip_trivia()?;
        if self.eat("<!DOCTYPE") || self.eat("<!doctype") {
            self.doctype()?;
            self.skip_trivia()?;
        }
        let offset = self.at;
        self.expect("<")?;
        let (namespace, local_name) = self.start_tag()?;
        Ok(Root {
            namespace,
            local_name,
            offset,
        })
    }

    /// Reads the rest of the document.
    pub fn finish(mut self) -> Parsed<Document<'s>> {
        while let Some(&Open { name, .. }) = self.open.last() {
            self.character_data(name)?;
            if self.eat("</") {
                self.end_tag(name)?;
            } else if self.eat("<![CDATA[") {
                let text = self.until("]]>", "a CDATA section")?;
                self.document.text.push_str(text);
            } else if !self.comment_or_instruction()? {
                self.at += 1;
                self.start_tag()?;
            }
        }
        self.skip_trivia()?;
        if self.at < self.source.len() {
            return Err(self.malformed("there is more after the end of the root element"));
        }
        Ok(self.document.narrow_to(0))
    }

    /// Skips a document type declaration that declares nothing. An external DTD is never read.
    fn doctype(&mut self) -> Parsed {
        self.skip_space();
        if self.name()?.whole.eq_ignore_ascii_case("html") {
            return Err(self.error(Cause::Html));
        }
        let refusal = self.error(Cause::Dtd);
        if self
            .until(">", "the document type declaration")?
            .contains('[')
        {
            return Err(refusal);
        }
        Ok(())
    }

    /// Skips white space, comments and processing instructions.
    fn skip_trivia(&mut self) -> Parsed {
        self.skip_space();
        while self.comment_or_instruction()? {
            self.skip_space();
        }
        Ok(())
    }

    /// Skips one comment or processing instruction, and returns whether there was one.
    fn comment_or_instruction(&mut self) -> Parsed<bool> {
        if self.eat("<!--") {
            self.until("--", "a comment")?;
            if !self.eat(">") {
                return Err(self.malformed("a comment must not contain \"--\""));
            }
        } else if self.eat("<?") {
            if self.name()?.whole.eq_ignore_ascii_case("xml") {
                return Err(self
                    .malformed("the XML declaration must come first, as <?xml version=\"1.0\"?>"));
            }
            self.until("?>", "a processing instruction")?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Copies the text up to the next `<`, inside the element with this name.
    fn character_data(&mut self, name: &str) -> Parsed {
        loop {
            let rest = &self.source[self.at..];
            let Some(length) = memchr::memchr3(b'<', b'&', b'>', rest.as_bytes()) else {
                self.at = self.source.len();
                return Err(self.malformed(format!("the file ends before </{}>", excerpt(name))));
            };
            let text = &rest[..length];
            self.document.text.push_str(text);
            self.at += length;
            let character = match rest.as_bytes()[length] {
                b'<' => return Ok(()),
                b'&' => self.reference()?,
                _ if text.ends_with("]]") => {
                    return Err(self.malformed("\"]]>\" must be written as \"]]&gt;\""));
                }
                _ => {
                    self.at += 1;
                    '>'
                }
            };
            self.document.text.push(character);
        }
    }

    /// Reads a reference such as `&amp;` or `&#228;`.
    fn reference(&mut self) -> Parsed<char> {
        let rest = &self.source[self.at + 1..];
        let length = rest
            .bytes()
            .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'#')
            .count();
        let (name, after) = rest.split_at(length);
        if !after.starts_with(';') {
            return Err(self.malformed("\"&\" must be written as \"&amp;\""));
        }
        let numbered = |digits, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
        let character = match name.as_bytes() {
            b"amp" => Some('&'),
            b"lt" => Some('<'),
            b"gt" => Some('>'),
            b"quot" => Some('"'),
            b"apos" => Some('\''),
            [b'#', b'x', ..] => numbered(&name[2..], 16),
            [b'#', ..] => numbered(&name[1..], 10),
            _ => None,
        };
        let Some(character) = character.filter(|&character| is_legal(character)) else {
            return Err(self.malformed(format!(
                "&{}; is not a character that XML knows",
                excerpt(name)
            )));
        };
        self.at += length + 2;
        Ok(character)
    }

    /// Reads a start tag after its `<`, and returns the element's name.
    fn start_tag(&mut self) -> Parsed<(Namespace, &'s str)> {
        self.limit(self.open.len(), MAX_DEPTH, "levels of nesting")?;
        self.limit(self.document.elements.len(), MAX_ELEMENTS, "elements")?;
        let name = self.name()?;
        let local_name = (self.at - name.local.len()) as u32..self.at as u32;
        let outer_bindings = self.bindings.len();
        let first_attribute = self.document.attributes.len() as u32;
        if self.peek() != Some(b'>') {
            self.attributes()?;
        }
        let namespace = self.resolve(name.prefix)?;
        let id = self.document.elements.len() as NodeId;
        let text = self.document.text.len() as u32;
        self.document.elements.push(Element {
            symbol: self.vocabulary.find(namespace, name.local),
            namespace,
            depth: self.open.len() as u8,
            parent: self.open.last().map_or(NONE, |parent| parent.id),
            end: NONE,
            namesake: NONE,
            local_name,
            text: text..text,
            attributes: first_attribute..self.document.attributes.len() as u32,
        });
        self.open.push(Open {
            id,
            name: name.whole,
            outer_bindings,
        });
        if self.eat("/>") {
            self.close();
        } else {
            self.expect(">")?;
        }
        Ok((namespace, name.local))
    }

    /// Reads the end tag of the element with this name, after its `</`.
    fn end_tag(&mut self, name: &str) -> Parsed {
        let start = self.at;
        if self.eat(name) {
            self.skip_space();
            if self.eat(">") {
                self.close();
                return Ok(());
            }
        }
        self.at = start;
        let found = self.name()?.whole;
        Err(self.malformed(if found == name {
            format!("</{} lacks its \">\"", excerpt(name))
        } else {
            format!("expected </{}>, found </{}>", excerpt(name), excerpt(found))
        }))
    }

    fn close(&mut self) {
        let open = self.open.pop().expect("an element is open");
        self.bindings.truncate(open.outer_bindings);
        let end = self.document.elements.len() as NodeId;
        let element = &mut self.document.elements[open.id as usize];
        element.end = end;
        element.text.end = self.document.text.len() as u32;
    }

    /// Reads the attributes and namespace declarations of a start tag.
    fn attributes(&mut self) -> Parsed {
        self.attribute_names.clear();
        while self.skip_space() && !matches!(self.peek(), Some(b'>' | b'/')) {
            self.limit(
                self.attribute_names.len(),
                MAX_ATTRIBUTES,
                "attributes in one tag",
            )?;
            let name = self.name()?;
            if self
                .attribute_names
                .iter()
                .any(|other| other.whole == name.whole)
            {
                return Err(self.malformed(format!(
                    "the attribute {} occurs twice",
                    excerpt(name.whole)
                )));
            }
            self.attribute_names.push(name);
            self.skip_space();
            self.expect("=")?;
            self.skip_space();
            let value = self.attribute_value()?;
            match (name.prefix, name.local) {
                ("", "xmlns") => self.bind("", &value)?,
                ("xmlns", prefix) => self.bind(prefix, &value)?,
                ("", local) => {
                    let symbol = self.vocabulary.find(Namespace::Attribute, local);
                    if symbol.is_known() {
                        self.document.attributes.push(Attribute { symbol, value });
                    }
                }
                _ => {}
            }
        }
        for name in &self.attribute_names {
            if !matches!(name.prefix, "" | "xmlns") {
                self.resolve(name.prefix)?;
            }
        }
        Ok(())
    }

    fn attribute_value(&mut self) -> Parsed<Cow<'s, str>> {
        let Some(quote @ (b'"' | b'\'')) = self.peek() else {
            return Err(self.malformed("the value of an attribute must be in quotes"));
        };
        self.at += 1;
        let mut value = Cow::Borrowed(self.take_plain_value(quote));
        loop {
            let character = match self.peek() {
                Some(b'&') => self.reference()?,
                Some(b'\n' | b'\t') => {
                    self.at += 1;
                    ' '
                }
                Some(b'<') | None => {
                    return Err(self.malformed("the value of an attribute lacks its closing quote"));
                }
                Some(_) => {
                    self.at += 1;
                    return Ok(value);
                }
            };
            value.to_mut().push(character);
            value.to_mut().push_str(self.take_plain_value(quote));
        }
    }

    fn take_plain_value(&mut self, quote: u8) -> &'s str {
        self.take_while(|byte| byte != quote && !matches!(byte, b'&' | b'<' | b'\n' | b'\t'))
    }

    fn bind(&mut self, prefix: &'s str, uri: &str) -> Parsed {
        self.limit(
            self.bindings.len(),
            MAX_BINDINGS,
            "namespace declarations in scope",
        )?;
        self.bindings.push((prefix, Namespace::of_uri(uri)));
        Ok(())
    }

    fn resolve(&self, prefix: &str) -> Parsed<Namespace> {
        // Prefixes are short, so comparing their bytes in place is faster than a call to `memcmp`.
        let is_bound =
            |bound: &str| bound.len() == prefix.len() && bound.bytes().eq(prefix.bytes());
        match self.bindings.iter().rfind(|(bound, _)| is_bound(bound)) {
            Some(&(_, namespace)) => Ok(namespace),
            None => Err(self.malformed(format!(
                "the prefix \"{}\" is not declared",
                excerpt(prefix)
            ))),
        }
    }

    fn name(&mut self) -> Parsed<QualifiedName<'s>> {
        let start = self.at;
        let first = self.name_part()?;
        let (prefix, local) = if self.eat(":") {
            (first, self.name_part()?)
        } else {
            ("", first)
        };
        let whole = &self.source[start..self.at];
        Ok(QualifiedName {
            whole,
            prefix,
            local,
        })
    }

    fn name_part(&mut self) -> Parsed<&'s str> {
        let part = self.take_while(|byte| IS_NAME_BYTE[usize::from(byte)]);
        match part.as_bytes().first() {
            None | Some(b'0'..=b'9' | b'-' | b'.') => {
                Err(self.malformed("expected a name; in text, \"<\" must be written as \"&lt;\""))
            }
            Some(_) => Ok(part),
        }
    }

    fn peek(&self) -> Option<u8> {
        self.source.as_bytes().get(self.at).copied()
    }

    /// Takes bytes while they pass a test, which must treat all bytes beyond ASCII alike.
    fn take_while(&mut self, test: impl Fn(u8) -> bool) -> &'s str {
        let rest = &self.source[self.at..];
        let length = rest
            .as_bytes()
            .iter()
            .position(|&byte| !test(byte))
            .unwrap_or(rest.len());
        self.at += length;
        &rest[..length]
    }

    /// Skips white space, and returns whether there was any.
    fn skip_space(&mut self) -> bool {
        !self
            .take_while(|byte| byte.is_ascii_whitespace())
            .is_empty()
    }

    /// Skips a token if it comes next. It is inlined, so that a constant token needs no call to `memcmp`.
    #[inline(always)]
    fn eat(&mut self, token: &str) -> bool {
        let is_next =
            self.source.as_bytes().get(self.at..self.at + token.len()) == Some(token.as_bytes());
        if is_next {
            self.at += token.len();
        }
        is_next
    }

    #[inline(always)]
    fn expect(&mut self, token: &str) -> Parsed {
        if self.eat(token) {
            return Ok(());
        }
        Err(self.malformed(format!("expected \"{token}\"")))
    }

    /// Returns the text up to a terminator, and moves past the terminator.
    fn until(&mut self, terminator: &str, construct: &str) -> Parsed<&'s str> {
        let rest = &self.source[self.at..];
        let Some(length) = memchr::memmem::find(rest.as_bytes(), terminator.as_bytes()) else {
            return Err(self.malformed(format!("{construct} never ends")));
        };
        self.at += length + terminator.len();
        Ok(&rest[..length])
    }

    /// Checks that there is room for one more of something.
    fn limit(&self, count: usize, limit: usize, things: &'static str) -> Parsed {
        if count < limit {
            return Ok(());
        }
        Err(self.error(Cause::Limit(limit, things)))
    }

    #[cold]
    fn malformed(&self, problem: impl Into<String>) -> Unreadable {
        self.error(Cause::Malformed(problem.into()))
    }

    #[cold]
    fn error(&self, cause: Cause) -> Unreadable {
        Unreadable::at(self.source.as_bytes(), self.at, cause)
    }
}
