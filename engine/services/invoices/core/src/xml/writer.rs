//! Writes indented XML without empty elements, which the rules of e-invoices forbid.

use std::fmt::Display;

/// An XML document that is being written. A path such as `a/b` stands for an element `b` in a new element `a`.
pub(crate) struct Writer {
    out: String,
    depth: usize,
}

impl Writer {
    /// Writes a document with this root element, whose attributes declare the namespaces.
    pub fn document(
        root: &str,
        attributes: &[(&str, &str)],
        content: impl FnOnce(&mut Writer),
    ) -> String {
        let out = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>".to_owned();
        let mut xml = Writer { out, depth: 0 };
        xml.open(root, attributes);
        xml.children(root, content);
        xml.out + "\n"
    }

    /// Writes an element with others in it, or nothing if `content` writes nothing.
    pub fn group(&mut self, path: &str, content: impl FnOnce(&mut Writer)) {
        let before = self.out.len();
        let mut names: Vec<&str> = path.split('/').collect();
        for name in &names {
            self.open(name, &[]);
            self.depth += 1;
        }
        let opened = self.out.len();
        content(self);
        let is_empty = self.out.len() == opened;
        while let Some(name) = names.pop() {
            self.depth -= 1;
            self.new_line();
            self.close(name);
        }
        if is_empty {
            self.out.truncate(before);
        }
    }

    /// Writes an element that a schema demands even if it is empty.
    pub fn required_group(&mut self, name: &str, content: impl FnOnce(&mut Writer)) {
        self.open(name, &[]);
        self.children(name, content);
    }

    /// Writes an element with text, or nothing if the text is blank.
    pub fn text(&mut self, path: &str, value: impl Display) {
        self.text_with(path, &[], value);
    }

    /// Writes an element with text, if there is a value.
    pub fn optional(&mut self, path: &str, value: Option<impl Display>) {
        if let Some(value) = value {
            self.text(path, value);
        }
    }

    /// Writes an element with attributes and text, or nothing if the text is blank.
    pub fn text_with(&mut self, path: &str, attributes: &[(&str, &str)], value: impl Display) {
        let text = escape(&value.to_string());
        if text.is_empty() {
            return;
        }
        let leaf = |xml: &mut Writer, name| {
            xml.open(name, attributes);
            xml.out += &text;
            xml.close(name);
        };
        match path.rsplit_once('/') {
            Some((parents, name)) => self.group(parents, |xml| leaf(xml, name)),
            None => leaf(self, path),
        }
    }

    fn children(&mut self, name: &str, content: impl FnOnce(&mut Writer)) {
        let opened = self.out.len();
        self.depth += 1;
        content(self);
        self.depth -= 1;
        if self.out.len() > opened {
            self.new_line();
        }
        self.close(name);
    }

    fn open(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.new_line();
        self.out.extend(["<", name]);
        for (name, value) in attributes {
            self.out.extend([" ", name, "=\"", &escape(value), "\""]);
        }
        self.out.push('>');
    }

    fn close(&mut self, name: &str) {
        self.out.extend(["</", name, ">"]);
    }

    fn new_line(&mut self) {
        self.out.push('\n');
        self.out.extend(std::iter::repeat_n("  ", self.depth));
    }
}

/// Returns true for a character that XML 1.0 forbids or discourages.
fn is_forbidden(c: char) -> bool {
    (c.is_control() && !matches!(c, '\t' | '\n' | '\r')) || matches!(c, '\u{FFFE}' | '\u{FFFF}')
}

/// Trims and escapes a text. A forbidden character becomes a space.
fn escape(text: &str) -> String {
    let text = text.trim_matches(|c: char| c.is_whitespace() || is_forbidden(c));
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\r' => escaped += "&#13;",
            c if is_forbidden(c) => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_escaped_and_empty_elements_left_out() {
        let xml = Writer::document("r", &[], |xml| {
            xml.group("a/b", |xml| xml.text("c/d", " \u{0}\n"));
            xml.text_with("e/f", &[("g", "\"")], " <&>\u{7}\r\nx ");
            xml.required_group("h", |_| {});
        });
        let (_, body) = xml.split_once('\n').expect("a declaration");
        let expected =
            "<r>\n  <e>\n    <f g=\"&quot;\">&lt;&amp;&gt; &#13;\nx</f>\n  </e>\n  <h></h>\n</r>\n";
        assert_eq!(body, expected);
    }
}
