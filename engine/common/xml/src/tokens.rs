//! Reads tokens with `quick-xml`, and adds the checks of XML 1.0 that it omits.

use crate::{ErrorKind, error::malformed, excerpt};
use quick_xml::{
    Error, Reader,
    errors::{IllFormedError, SyntaxError},
    escape::resolve_xml_entity,
    events::Event,
    parser::{ElementParser, Parser},
};

pub(crate) type Parsed<T = ()> = Result<T, ErrorKind>;

/// A name as written.
#[derive(Clone, Copy)]
pub(crate) struct QualifiedName<'s> {
    pub full: &'s str,
    pub prefix: &'s str,
    pub local: &'s str,
}

/// A token. Tags are unchecked and may be unterminated, so that the first error in them is reported.
pub(crate) enum Token {
    StartTag,
    EndTag,
    Content,
    Eof,
}

/// A reader of tokens.
pub(crate) struct Tokens<'s> {
    reader: Reader<&'s [u8]>,
    /// The offset at which the reader started.
    base: usize,
    pub source: &'s str,
    /// The offset up to which the source is checked. After an error, it points to the error.
    pub at: usize,
    lenient: bool,
}

impl<'s> Tokens<'s> {
    pub fn new(source: &'s str, lenient: bool) -> Self {
        Self {
            reader: Reader::from_str(source),
            source,
            base: 0,
            at: 0,
            lenient,
        }
    }

    /// Checks that the document has only characters that XML allows.
    pub fn check_characters(&mut self) -> Parsed {
        // A branchless pass, which the compiler vectorizes, accepts most files. U+FFFE and U+FFFF start with 0xEF.
        let is_suspect = |byte| (byte < b' ') & (byte != b'\n') & (byte != b'\t') | (byte == 0xef);
        let bytes = self.source.as_bytes().iter();
        if self.lenient || !bytes.fold(false, |found, &byte| found | is_suspect(byte)) {
            return Ok(());
        }

        let Some((offset, character)) = self
            .source
            .char_indices()
            .find(|&(_, found)| !is_legal(found))
        else {
            return Ok(());
        };
        self.at = offset;
        Err(malformed(format!(
            "the character U+{:04X} is not allowed",
            character as u32
        )))
    }

    /// Restarts the reader at the current offset.
    pub fn restart(&mut self) {
        self.base = self.at;
        self.reader = Reader::from_str(self.rest());
        self.reader.config_mut().check_end_names = false;
    }

    /// Reads a token, and appends its character data to `out`.
    pub fn next(&mut self, out: &mut String) -> Parsed<Token> {
        let event = self.reader.read_event();
        let raw = &self.source[self.at..self.end()];
        match event {
            Ok(Event::Eof) => return Ok(Token::Eof),
            Ok(Event::Text(_)) => {
                if !self.lenient
                    && let Some(offset) = raw.find("]]>")
                {
                    self.at += offset + 2;
                    return Err(malformed("\"]]>\" must be written as \"]]&gt;\""));
                }
                out.push_str(raw);
            }
            Ok(Event::GeneralRef(_)) | Err(Error::IllFormed(IllFormedError::UnclosedReference)) => {
                self.reference(out)?
            }
            Ok(Event::CData(text)) => out.push_str(&raw["<![CDATA[".len()..][..text.len()]),
            Ok(Event::Comment(text)) => {
                if !self.lenient && raw["<!--".len()..].find("--") != Some(text.len()) {
                    self.at = self.end();
                    return Err(malformed("a comment must not contain \"--\""));
                }
            }
            _ if self.eat("<?") => self.instruction(event.is_ok())?,
            _ if self.eat("</") => return Ok(Token::EndTag),
            Err(Error::Syntax(SyntaxError::UnclosedComment)) if self.eat("<!--") => {
                return Err(unterminated("a comment"));
            }
            Err(Error::Syntax(SyntaxError::UnclosedCData)) if self.eat("<![CDATA[") => {
                return Err(unterminated("a CDATA section"));
            }
            _ => {
                self.at += 1;
                return Ok(Token::StartTag);
            }
        }
        self.at = self.end();
        Ok(Token::Content)
    }

    /// Checks a processing instruction or the XML declaration, after its `<?`.
    fn instruction(&mut self, is_terminated: bool) -> Parsed {
        if self.lenient || !self.name()?.full.eq_ignore_ascii_case("xml") {
            if !is_terminated {
                return Err(unterminated("a processing instruction"));
            }
            if !self.lenient && !self.skip_space() {
                self.expect("?>")?;
            }
            return Ok(());
        }

        // XML forbids white space before the declaration, but templates often leave some.
        let is_first = self.source[..self.at].trim_ascii_start() == "<?xml";
        let mut names = Vec::new();
        while self.skip_space() && !self.rest().starts_with('?') && names.len() < 3 {
            names.push(self.attribute(&mut String::new())?.full);
        }
        let is_valid = matches!(
            names[..],
            ["version"]
                | ["version", "encoding" | "standalone"]
                | ["version", "encoding", "standalone"]
        );
        if is_first && is_valid && self.eat("?>") {
            return Ok(());
        }
        Err(malformed(
            "the XML declaration must come first, as <?xml version=\"1.0\"?>",
        ))
    }

    /// Resolves a reference such as `&amp;` or `&#228;`.
    fn reference(&mut self, out: &mut String) -> Parsed {
        let rest = &self.source[self.at + 1..];
        let length = rest
            .bytes()
            .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'#')
            .count();
        let (name, after) = rest.split_at(length);
        if !after.starts_with(';') {
            return Err(malformed("\"&\" must be written as \"&amp;\""));
        }
        let numbered = |digits, radix| char::from_u32(u32::from_str_radix(digits, radix).ok()?);
        let character = match name.as_bytes() {
            [b'#', b'x', ..] => numbered(&name[2..], 16),
            [b'#', ..] => numbered(&name[1..], 10),
            _ => resolve_xml_entity(name).and_then(|text| text.chars().next()),
        };
        let is_allowed =
            |&character: &char| is_legal(character) || (self.lenient && character != '\0');
        let Some(character) = character.filter(is_allowed) else {
            return Err(malformed(format!(
                "&{}; is not a valid XML entity or character reference",
                excerpt(name)
            )));
        };
        self.at += length + 2;
        out.push(character);
        Ok(())
    }

    /// Reads an attribute, appends its normalized value (XML 1.0, section 3.3.3) to `out`, and returns its name.
    pub fn attribute(&mut self, out: &mut String) -> Parsed<QualifiedName<'s>> {
        let name = self.name()?;
        self.skip_space();
        self.expect("=")?;
        self.skip_space();
        let Some(quote @ (b'"' | b'\'')) = self.rest().bytes().next() else {
            return Err(malformed("the value of an attribute must be in quotes"));
        };
        self.at += 1;

        // The attribute iterator of `quick-xml` cannot find the value: it does not treat a form feed as white space.
        let rest_of_tag = &self.source.as_bytes()[self.at..self.end()];
        let end =
            memchr::memchr(quote, rest_of_tag).map_or(self.source.len(), |length| self.at + length);
        loop {
            let value = &self.source[self.at..end];
            let length = value.find(['&', '<']).unwrap_or(value.len());
            out.push_str(&value[..length].replace(['\n', '\t'], " "));
            self.at += length;
            if self.rest().starts_with('&') {
                self.reference(out)?;
            } else if self.eat("\"") || self.eat("'") {
                return Ok(name);
            } else {
                return Err(malformed(
                    "the value of an attribute is missing its closing quote",
                ));
            }
        }
    }

    /// Skips attributes that may be malformed, up to the `>` or `/>` of the current tag.
    pub fn skip_attributes(&mut self) -> Parsed {
        let mut state = ElementParser::Outside;
        let rest = self.rest();
        if let Some(length) = state.feed(rest.as_bytes()) {
            self.at += length - usize::from(rest[..length].ends_with('/'));
            return Ok(());
        }
        let quote = match state {
            ElementParser::SingleQ => '\'',
            ElementParser::DoubleQ => '"',
            ElementParser::Outside => {
                self.at += rest.strip_suffix('/').unwrap_or(rest).len();
                return Ok(());
            }
        };
        self.at += rest.rfind(quote).map_or(0, |offset| offset + 1);
        Err(unterminated("the value of an attribute"))
    }

    pub fn name(&mut self) -> Parsed<QualifiedName<'s>> {
        let start = self.at;
        let first = self.name_part()?;
        let (prefix, local) = if self.eat(":") {
            (first, self.name_part()?)
        } else {
            ("", first)
        };
        let full = &self.source[start..self.at];
        Ok(QualifiedName {
            full,
            prefix,
            local,
        })
    }

    fn name_part(&mut self) -> Parsed<&'s str> {
        let rest = self.rest();
        let part = &rest[..rest
            .find(|character| !is_name_character(character))
            .unwrap_or(rest.len())];
        if !part.starts_with(is_name_start) {
            return Err(malformed(
                "expected a name; in text, \"<\" must be written as \"&lt;\"",
            ));
        }
        self.at += part.len();
        Ok(part)
    }

    /// Returns the offset after the last token.
    fn end(&self) -> usize {
        self.base + self.reader.buffer_position() as usize
    }

    pub fn rest(&self) -> &'s str {
        &self.source[self.at..]
    }

    /// Skips white space, and returns whether there was any.
    pub fn skip_space(&mut self) -> bool {
        let length = self.rest().len() - self.rest().trim_ascii_start().len();
        self.at += length;
        length > 0
    }

    /// Skips a string if it comes next.
    pub fn eat(&mut self, expected: &str) -> bool {
        let is_next = self.rest().starts_with(expected);
        if is_next {
            self.at += expected.len();
        }
        is_next
    }

    pub fn expect(&mut self, token: &str) -> Parsed {
        if self.eat(token) {
            return Ok(());
        }
        Err(malformed(format!("expected \"{token}\"")))
    }
}

pub(crate) fn unterminated(construct: &str) -> ErrorKind {
    malformed(format!("{construct} is not terminated"))
}

/// Returns whether XML 1.0 allows a character.
pub(crate) fn is_legal(character: char) -> bool {
    matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..)
}

/// Returns whether a character matches the XML 1.0 production `NameStartChar`, excluding the colon.
fn is_name_start(character: char) -> bool {
    matches!(character,
        'A'..='Z' | 'a'..='z' | '_' | '\u{c0}'..='\u{d6}' | '\u{d8}'..='\u{f6}' | '\u{f8}'..='\u{2ff}' | '\u{370}'..='\u{37d}'
        | '\u{37f}'..='\u{1fff}' | '\u{200c}'..='\u{200d}' | '\u{2070}'..='\u{218f}' | '\u{2c00}'..='\u{2fef}'
        | '\u{3001}'..='\u{d7ff}' | '\u{f900}'..='\u{fdcf}' | '\u{fdf0}'..='\u{fffd}' | '\u{10000}'..='\u{effff}')
}

fn is_name_character(character: char) -> bool {
    is_name_start(character)
        || matches!(character, '0'..='9' | '-' | '.' | '\u{b7}' | '\u{300}'..='\u{36f}' | '\u{203f}'..='\u{2040}')
}
