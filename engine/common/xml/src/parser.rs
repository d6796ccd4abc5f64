//! An XML 1.0 parser with namespace support that builds a [`Document`] directly.

use crate::{
    Document, Element, Error, ErrorKind,
    error::malformed,
    excerpt,
    tokens::{Parsed, QualifiedName, Token, Tokens, unterminated},
    tree::{Attribute, Node, OPEN, Span, widen},
};

const XML_NAMESPACE: &str = "http://www.w3.org/XML/1998/namespace";
const XMLNS_NAMESPACE: &str = "http://www.w3.org/2000/xmlns/";

// These limits bound the work for each element. Real documents stay far below them.
const MAX_ATTRIBUTES: usize = 100;
const MAX_BINDINGS: usize = 200;
/// The maximum input size, because offsets have 32 bits.
const MAX_BYTES: usize = 1 << 31;

/// The checks and limits of a [`Parser`].
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Tolerates multiple root elements, undeclared prefixes, illegal characters, and malformed comments and
    /// declarations. A malformed attribute is dropped, along with those after it. Names and references must still be
    /// valid, and tags must match.
    pub lenient: bool,
    /// Skips a document type declaration that declares nothing, instead of rejecting it.
    pub allow_empty_doctype: bool,
    /// The maximum nesting depth of elements.
    pub max_depth: usize,
    /// The maximum number of elements in the tree, excluding discarded ones.
    pub max_elements: usize,
    /// The maximum number of children of one element, excluding discarded ones.
    pub max_children: usize,
    /// The maximum length of a local name, in bytes.
    pub max_name: usize,
    /// The maximum length in bytes of the text between two tags, and of the attributes in one tag.
    pub max_text: usize,
}

impl Options {
    /// Well-formed XML with namespaces and without a document type declaration.
    pub const STRICT: Self = Self {
        lenient: false,
        allow_empty_doctype: false,
        max_depth: 100,
        max_elements: 4_000_000,
        max_children: usize::MAX,
        max_name: usize::MAX,
        max_text: usize::MAX,
    };
}

/// An open element, or the document itself.
#[derive(Clone, Copy, Default)]
struct Open<'s> {
    id: u32,
    name: &'s str,
    /// The number of namespace bindings, and the length of [`Document::values`], before the element.
    outer_bindings: usize,
    outer_values: usize,
    children: usize,
    last_position: u32,
    /// The length of [`Document::text`] after the element's start tag or its last retained child.
    text_start: usize,
}

/// A parser for text that [`decode`](crate::decode) or [`decode_lenient`](crate::decode_lenient) returned.
pub struct Parser<'s> {
    tokens: Tokens<'s>,
    options: Options,
    document: Document<'s>,
    current: Open<'s>,
    ancestors: Vec<Open<'s>>,
    /// Whether `current` came from an empty-element tag, and so ends immediately.
    is_empty: bool,
    /// The child of `current` that has just ended, and its `outer_values`.
    closed: Option<(u32, usize)>,
    /// The prefixes in scope and their URIs, innermost last. The default namespace has the empty prefix.
    bindings: Vec<(&'s str, Span)>,
    /// The names of the attributes and namespace declarations in the current start tag, and the URIs of prefixed attributes.
    attribute_names: Vec<(QualifiedName<'s>, Option<Span>)>,
    /// The first error. The tokenizer cannot resume after one, so later calls return it again.
    failure: Option<Error>,
}

impl<'s> Parser<'s> {
    /// Creates a parser for a document.
    ///
    /// # Errors
    /// The text is too long or has a character that XML forbids.
    pub fn new(source: &'s str, options: Options) -> Result<Self, Error> {
        let mut tokens = Tokens::new(source, options.lenient);
        limit(source.len(), MAX_BYTES, "bytes")
            .and_then(|()| tokens.check_characters())
            .map_err(|kind| Error::after(&source[..tokens.at], kind))?;

        let expected_elements = (source.len() / 48).min(options.max_elements);
        let mut document = Document {
            source,
            nodes: Vec::with_capacity(expected_elements),
            attributes: Vec::with_capacity(expected_elements / 4),
            text: String::with_capacity(expected_elements * 24),
            values: XML_NAMESPACE.to_owned(),
        };
        document.nodes.push(Node::default());

        Ok(Self {
            tokens,
            options,
            document,
            current: Open::default(),
            ancestors: Vec::with_capacity(16),
            is_empty: false,
            closed: None,
            bindings: vec![("xml", 0..XML_NAMESPACE.len() as u32), ("", 0..0)],
            attribute_names: Vec::new(),
            failure: None,
        })
    }

    /// Parses up to the end of the root's start tag, so that the caller can reject a document of the wrong type early.
    ///
    /// # Errors
    /// The input up to there is malformed or exceeds a limit, or there is no element.
    pub fn root(&mut self) -> Result<Element<'_>, Error> {
        if self.document.nodes.len() == 1 && !self.guarded(Self::next_root)? {
            return Err(self.error(malformed("there is no root element")));
        }
        Ok(self.document.root())
    }

    /// Reads the rest of the document.
    ///
    /// # Errors
    /// The document is malformed or exceeds a limit.
    pub fn finish(mut self) -> Result<Document<'s>, Error> {
        self.root()?;
        while self.next_element()?.is_some() {}
        Ok(self.document)
    }

    /// Reads up to the next end tag and returns its element. The tree holds its descendants, its ancestors and their earlier children.
    ///
    /// # Errors
    /// The input up to there is malformed or exceeds a limit.
    pub fn next_element(&mut self) -> Result<Option<Element<'_>>, Error> {
        if self.closed.take().is_some() {
            self.current.children += 1;
            self.current.text_start = self.document.text.len();
        }
        let closed = self.guarded(Self::advance)?;
        Ok(closed.map(|id| self.document.element(id)))
    }

    /// Removes the element that [`Parser::next_element`] has just returned, and the text before it, so that a long list fits in memory.
    pub fn discard(&mut self) {
        let Some((id, outer_values)) = self.closed.take() else {
            return;
        };
        let document = &mut self.document;
        let attributes = widen(&document.nodes[id as usize].attributes);
        document.nodes.truncate(id as usize);
        document.attributes.truncate(attributes.start);
        document.values.truncate(outer_values);
        document.text.truncate(self.current.text_start);
    }

    /// Returns the innermost open element. After an error, this is the element that contains it.
    pub fn current(&self) -> Option<Element<'_>> {
        (!self.ancestors.is_empty()).then(|| self.document.element(self.current.id))
    }

    /// Runs a parsing step, unless an earlier one has failed.
    #[inline]
    fn guarded<T>(&mut self, step: impl FnOnce(&mut Self) -> Parsed<T>) -> Result<T, Error> {
        if let Some(error) = &self.failure {
            return Err(error.clone());
        }
        step(self).map_err(|kind| {
            let error = self.error(kind);
            self.failure.insert(error).clone()
        })
    }

    /// Reads up to the end of an element and returns its id, or up to the end of the file.
    #[inline]
    fn advance(&mut self) -> Parsed<Option<u32>> {
        if self.ancestors.is_empty() && !self.next_root()? {
            return Ok(None);
        }
        while !std::mem::take(&mut self.is_empty) {
            if matches!(self.tokens.rest().bytes().next(), Some(b'<') | None) {
                let length = self.document.text.len() - self.current.text_start;
                limit(length, self.options.max_text, "bytes in one value")?;
            }
            match self.tokens.next(&mut self.document.text)? {
                Token::Content => {}
                Token::StartTag => self.start_tag()?,
                Token::EndTag => {
                    self.end_tag()?;
                    break;
                }
                Token::Eof => return Err(ErrorKind::Truncated(excerpt(self.current.name))),
            }
        }
        Ok(Some(self.close()))
    }

    /// Reads the content outside elements, and the next start tag. Returns false at the end of the file.
    fn next_root(&mut self) -> Parsed<bool> {
        loop {
            self.tokens.skip_space();
            self.tokens.restart();
            let rest = self.tokens.rest();
            if rest.is_empty() {
                return Ok(false);
            } else if rest.starts_with("<!--") || rest.starts_with("<?") {
                self.tokens.next(&mut String::new())?;
            } else if !self.options.lenient && self.current.last_position > 0 {
                return Err(malformed(
                    "there is content after the end of the root element",
                ));
            } else if self.tokens.eat("<!DOCTYPE") || self.tokens.eat("<!doctype") {
                self.doctype()?;
            } else if rest.starts_with('<') {
                let start = self.tokens.at;
                // Any other token fails the check of the name.
                let _ = self.tokens.next(&mut String::new());
                self.tokens.at = start + 1;
                return self.start_tag().map(|()| true);
            } else {
                return Err(malformed("there is text outside the root element"));
            }
        }
    }

    /// Skips a document type declaration that declares nothing. An external DTD is never read.
    fn doctype(&mut self) -> Parsed {
        self.tokens.skip_space();
        if self.tokens.name()?.full.eq_ignore_ascii_case("html") {
            return Err(ErrorKind::Html);
        }
        // A document has at most one.
        if !std::mem::take(&mut self.options.allow_empty_doctype) {
            return Err(ErrorKind::Doctype);
        }

        let Some((declaration, _)) = self.tokens.rest().split_once('>') else {
            return Err(unterminated("the document type declaration"));
        };
        if declaration.contains('[') {
            return Err(ErrorKind::InternalSubset);
        }
        self.tokens.at += declaration.len() + 1;
        Ok(())
    }

    /// Reads a start tag after its `<`.
    fn start_tag(&mut self) -> Parsed {
        let options = &self.options;
        let id = self.document.nodes.len();
        let depth = self.ancestors.len();
        limit(depth + 1, options.max_depth, "levels of nesting")?;
        limit(id, options.max_elements, "elements")?;
        limit(
            self.current.children + 1,
            options.max_children,
            "children in one element",
        )?;
        let name = self.tokens.name()?;
        limit(name.local.len(), options.max_name, "bytes in one name")?;

        let local_name = (self.tokens.at - name.local.len()) as u32..self.tokens.at as u32;
        let first_attribute = self.document.attributes.len() as u32;
        let open = Open {
            id: id as u32,
            name: name.full,
            outer_bindings: self.bindings.len(),
            outer_values: self.document.values.len(),
            text_start: self.document.text.len(),
            ..Open::default()
        };
        if !self.tokens.eat(">") {
            self.attributes()?;
            self.is_empty = self.tokens.eat("/");
            self.tokens.expect(">")?;
        }
        let namespace = self.resolve(name.prefix)?;

        let parent = &mut self.document.nodes[self.current.id as usize];
        let previous = std::mem::replace(&mut parent.last_child, local_name.clone());
        if self.document.source.as_bytes()[widen(&previous)] != *name.local.as_bytes() {
            self.current.last_position = 0;
        }
        self.current.last_position += 1;

        self.document.nodes.push(Node {
            name: local_name,
            namespace,
            text: open.text_start as u32..OPEN,
            attributes: first_attribute..self.document.attributes.len() as u32,
            parent: self.current.id,
            end: OPEN,
            depth: depth as u32,
            position: self.current.last_position,
            last_child: 0..0,
        });
        self.ancestors
            .push(std::mem::replace(&mut self.current, open));
        Ok(())
    }

    /// Reads the end tag of the current element, after its `</`.
    #[inline]
    fn end_tag(&mut self) -> Parsed {
        let name = self.current.name;
        let start = self.tokens.at;
        if self.tokens.eat(name) {
            self.tokens.skip_space();
            if self.tokens.eat(">") {
                return Ok(());
            }
        }
        self.tokens.at = start;
        let found = self.tokens.name()?.full;
        Err(malformed(if found == name {
            format!("</{} is missing its \">\"", excerpt(name))
        } else {
            format!("expected </{}>, found </{}>", excerpt(name), excerpt(found))
        }))
    }

    #[inline]
    fn close(&mut self) -> u32 {
        let id = self.current.id;
        self.bindings.truncate(self.current.outer_bindings);
        self.closed = Some((id, self.current.outer_values));
        self.current = self.ancestors.pop().expect("an element is open");

        let end = self.document.nodes.len() as u32;
        let node = &mut self.document.nodes[id as usize];
        node.end = end;
        node.text.end = self.document.text.len() as u32;
        id
    }

    /// Reads the attributes and namespace declarations of a start tag.
    fn attributes(&mut self) -> Parsed {
        let start = self.tokens.at;
        self.attribute_names.clear();
        while self.tokens.skip_space() && !self.tokens.rest().starts_with(['>', '/']) {
            match self.attribute() {
                Err(ErrorKind::Malformed(_)) if self.options.lenient => break,
                outcome => outcome?,
            }
        }

        if self.options.lenient {
            self.tokens.at = start;
            self.tokens.skip_attributes()?;
        } else {
            self.check_attribute_names()?;
        }
        limit(
            self.tokens.at - start,
            self.options.max_text,
            "bytes of attributes in one tag",
        )
    }

    fn attribute(&mut self) -> Parsed {
        limit(
            self.attribute_names.len() + 1,
            MAX_ATTRIBUTES,
            "attributes in one tag",
        )?;
        let offset = self.tokens.at as u32;
        let values = &mut self.document.values;
        let start = values.len();
        let name = self.tokens.attribute(values)?;
        let value = start as u32..values.len() as u32;
        self.attribute_names.push((name, None));

        let prefix = match (name.prefix, name.local) {
            ("", "xmlns") => "",
            ("xmlns", prefix) => prefix,
            _ => {
                let name = offset..offset + name.full.len() as u32;
                self.document.attributes.push(Attribute { name, value });
                return Ok(());
            }
        };
        let uri = &values[start..];
        if prefix == "xmlns"
            || uri == XMLNS_NAMESPACE
            || (prefix == "xml") != (uri == XML_NAMESPACE)
        {
            return Err(malformed(
                "the prefixes xml and xmlns and their namespaces are reserved",
            ));
        }

        // Equal URIs in scope share one span, so that later comparisons are cheap.
        let mut spans = self.bindings.iter().map(|(_, span)| span);
        let shared = spans.find(|span| values[widen(span)] == *uri).cloned();
        self.bindings.push((prefix, shared.unwrap_or(value)));
        limit(
            self.bindings.len(),
            MAX_BINDINGS,
            "namespace declarations in scope",
        )
    }

    /// Checks that the prefixes in a start tag are declared, which may happen later in the tag, and that no name occurs twice.
    fn check_attribute_names(&mut self) -> Parsed {
        for index in 0..self.attribute_names.len() {
            let (name, _) = self.attribute_names[index];
            if !matches!(name.prefix, "" | "xmlns") {
                self.attribute_names[index].1 = Some(self.resolve(name.prefix)?);
            }

            let (_, uri) = &self.attribute_names[index];
            let is_repeated = self.attribute_names[..index]
                .iter()
                .any(|(other, other_uri)| {
                    other.full == name.full
                        || (uri.is_some() && other_uri == uri && other.local == name.local)
                });
            if is_repeated {
                let name = excerpt(name.full);
                return Err(malformed(format!("the attribute {name} occurs twice")));
            }
        }
        Ok(())
    }

    /// Returns the URI of a prefix.
    #[inline]
    fn resolve(&self, prefix: &str) -> Parsed<Span> {
        // Prefixes are short, so comparing their bytes in place is faster than a call to `memcmp`.
        let is_bound =
            |bound: &str| bound.len() == prefix.len() && bound.bytes().eq(prefix.bytes());
        match self.bindings.iter().rfind(|(bound, _)| is_bound(bound)) {
            Some((_, uri)) => Ok(uri.clone()),
            None if self.options.lenient => Ok(0..0),
            None => Err(malformed(format!(
                "the prefix \"{}\" is not declared",
                excerpt(prefix)
            ))),
        }
    }

    #[cold]
    fn error(&self, kind: ErrorKind) -> Error {
        Error::after(&self.tokens.source[..self.tokens.at], kind)
    }
}

#[inline]
fn limit(count: usize, max: usize, unit: &'static str) -> Parsed {
    if count > max {
        return Err(ErrorKind::Limit(max, unit));
    }
    Ok(())
}
