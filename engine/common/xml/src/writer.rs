//! Writes XML into a string.

use crate::tokens::is_legal;
use std::fmt::Display;

/// The layout and escaping rules of a format.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// Puts each element on its own line, with two spaces for each level.
    pub indent: bool,
    /// Selects the characters that [`Writer::text`] trims from both ends of a value.
    pub trim: fn(char) -> bool,
    /// Returns the replacement for a quote, a control character or a non-ASCII character.
    ///
    /// For `None`, a character that XML forbids becomes a space, `"` in an attribute becomes `&quot;`, and any other is
    /// unchanged.
    pub escape: fn(char) -> Option<&'static str>,
}

impl Style {
    /// No indentation, and only the escaping that XML requires.
    pub const COMPACT: Self = Self {
        indent: false,
        trim: |_| false,
        escape: |_| None,
    };
}

/// A writer for a document or fragment. A path such as `a/b` denotes an element `b` inside a new element `a`.
#[derive(Debug)]
pub struct Writer {
    out: String,
    style: Style,
    depth: usize,
    /// Whether the most recent output closed an element.
    after_element: bool,
}

/// The elements that [`Writer::start_group`] has started.
#[derive(Debug)]
#[must_use]
pub struct Group<'p> {
    path: &'p str,
    start: usize,
    content_start: usize,
    after_element: bool,
}

impl Writer {
    /// Starts a fragment.
    pub fn new(style: Style) -> Self {
        Self {
            out: String::new(),
            style,
            depth: 0,
            after_element: false,
        }
    }

    /// Starts a document with the XML declaration.
    pub fn with_declaration(style: Style) -> Self {
        let mut xml = Self::new(style);
        xml.raw("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n");
        xml
    }

    /// Returns the output so far.
    pub fn as_str(&self) -> &str {
        &self.out
    }

    /// Takes the output so far, leaving the buffer empty. Open elements stay open.
    pub fn take(&mut self) -> String {
        std::mem::take(&mut self.out)
    }

    /// Writes markup or whitespace verbatim.
    pub fn raw(&mut self, markup: &str) {
        self.out.push_str(markup);
    }

    /// Writes a start tag.
    pub fn start(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes);
        self.out.push('>');
        self.depth += 1;
        self.after_element = false;
    }

    /// Writes the end tag of the innermost open element.
    pub fn end(&mut self, name: &str) {
        self.depth -= 1;
        if self.after_element {
            self.new_line();
        }
        self.out.extend(["</", name, ">"]);
        self.after_element = true;
    }

    /// Writes an empty-element tag.
    pub fn empty(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.tag(name, attributes);
        self.out.push_str("/>");
        self.after_element = true;
    }

    /// Writes character data.
    pub fn characters(&mut self, text: &str) {
        self.escape(text, "\"");
    }

    /// Writes an element with text, even if the text is empty.
    pub fn leaf(&mut self, name: &str, text: &str) {
        self.element(name, &[], |xml| xml.characters(text));
    }

    /// Writes an element, even if `content` writes nothing.
    pub fn element(
        &mut self,
        name: &str,
        attributes: &[(&str, &str)],
        content: impl FnOnce(&mut Self),
    ) {
        self.start(name, attributes);
        content(self);
        self.end(name);
    }

    /// Writes the elements of a path, or nothing if `content` writes nothing.
    pub fn group(&mut self, path: &str, content: impl FnOnce(&mut Self)) {
        let group = self.start_group(path);
        content(self);
        self.end_group(group);
    }

    /// Starts a [`Writer::group`], for a caller that cannot lend the writer to a closure.
    pub fn start_group<'p>(&mut self, path: &'p str) -> Group<'p> {
        let start = self.out.len();
        let after_element = self.after_element;
        for name in path.split('/') {
            self.start(name, &[]);
        }
        Group {
            path,
            start,
            content_start: self.out.len(),
            after_element,
        }
    }

    /// Ends the elements of a group, or removes them if they are empty.
    pub fn end_group(&mut self, group: Group<'_>) {
        let is_empty = self.out.len() == group.content_start;
        for name in group.path.rsplit('/') {
            self.end(name);
        }
        if is_empty {
            self.out.truncate(group.start);
            self.after_element = group.after_element;
        }
    }

    /// Writes an element with text, or nothing if the trimmed text is empty.
    pub fn text(&mut self, path: &str, value: impl Display) {
        self.text_with(path, &[], value);
    }

    /// Writes an element with text, if there is a value.
    pub fn optional(&mut self, path: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.text(path, value);
        }
    }

    /// Writes an element with attributes and text, or nothing if the trimmed text is empty.
    pub fn text_with(&mut self, path: &str, attributes: &[(&str, &str)], value: impl Display) {
        let text = value.to_string();
        let text = text.trim_matches(self.style.trim);
        if text.is_empty() {
            return;
        }

        let leaf = |xml: &mut Self, name| xml.element(name, attributes, |xml| xml.characters(text));
        match path.rsplit_once('/') {
            Some((parents, name)) => self.group(parents, |xml| leaf(xml, name)),
            None => leaf(self, path),
        }
    }

    /// Writes a tag without its closing `>`.
    fn tag(&mut self, name: &str, attributes: &[(&str, &str)]) {
        if self.depth > 0 {
            self.new_line();
        }
        self.out.extend(["<", name]);
        for (name, value) in attributes {
            self.out.extend([" ", name, "=\""]);
            self.escape(value.trim_matches(self.style.trim), "&quot;");
            self.out.push('"');
        }
    }

    fn new_line(&mut self) {
        if self.style.indent {
            self.out.push('\n');
            self.out.extend(std::iter::repeat_n("  ", self.depth));
        }
    }

    /// Writes escaped text, using `quote` for each `"` that the style does not replace.
    fn escape(&mut self, text: &str, quote: &str) {
        let is_plain = |byte| {
            matches!(byte, b' '..=b'~') && !matches!(byte, b'&' | b'<' | b'>' | b'"' | b'\'')
        };
        if text.bytes().all(is_plain) {
            return self.out.push_str(text);
        }

        for character in text.chars() {
            match (character, (self.style.escape)(character)) {
                ('&', _) => self.out.push_str("&amp;"),
                ('<', _) => self.out.push_str("&lt;"),
                ('>', _) => self.out.push_str("&gt;"),
                (_, Some(replacement)) => self.out.push_str(replacement),
                ('"', None) => self.out.push_str(quote),
                (_, None) if is_legal(character) => self.out.push(character),
                (_, None) => self.out.push(' '),
            }
        }
    }
}
