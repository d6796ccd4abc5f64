//! The tokens of XML 1.0: names, references, character data, attributes, comments and processing instructions.

use crate::{ErrorKind, error::malformed, excerpt};

pub(crate) type Parsed<T = ()> = Result<T, ErrorKind>;

/// The ASCII bytes that may occur in a name, apart from the colon.
const IS_NAME_BYTE: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0u8;
    while byte < 0x80 {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-' | b'.');
        byte += 1;
    }
    table
};

/// A name as written.
#[derive(Clone, Copy)]
pub(crate) struct QualifiedName<'s> {
    pub full: &'s str,
    pub prefix: &'s str,
    pub local: &'s str,
}

/// A cursor over a document. After an error, it points to the error.
pub(crate) struct Scanner<'s> {
    pub source: &'s str,
    pub at: usize,
    pub lenient: bool,
}

impl<'s> Scanner<'s> {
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

    /// Skips one comment, processing instruction or XML declaration, and returns whether there was one.
    #[inline]
    pub fn comment_or_instruction(&mut self) -> Parsed<bool> {
        if self.eat("<!--") {
            let comment = self.until("-->", "a comment")?;
            if !self.lenient && (comment.contains("--") || comment.ends_with('-')) {
                return Err(malformed("a comment must not contain \"--\""));
            }
        } else if self.eat("<?") {
            self.instruction()?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Skips a processing instruction or the XML declaration, after its `<?`.
    #[cold]
    fn instruction(&mut self) -> Parsed {
        if self.lenient || !self.name()?.full.eq_ignore_ascii_case("xml") {
            return self.until("?>", "a processing instruction").map(drop);
        }

        // XML forbids white space before the declaration, but templates often leave some.
        let is_first = self.source[..self.at].trim_ascii_start() == "<?xml";
        let mut names = Vec::new();
        while self.skip_space() && self.peek() != Some(b'?') && names.len() < 3 {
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

    /// Copies the text up to the next `<` or the end of the file.
    #[inline]
    pub fn character_data(&mut self, out: &mut String) -> Parsed {
        loop {
            let rest = &self.source[self.at..];
            let length = memchr::memchr3(b'<', b'&', b'>', rest.as_bytes()).unwrap_or(rest.len());
            let text = &rest[..length];
            out.push_str(text);
            self.at += length;
            let character = match self.peek() {
                Some(b'<') | None => return Ok(()),
                Some(b'&') => self.reference()?,
                _ if text.ends_with("]]") && !self.lenient => {
                    return Err(malformed("\"]]>\" must be written as \"]]&gt;\""));
                }
                _ => {
                    self.at += 1;
                    '>'
                }
            };
            out.push(character);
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
            return Err(malformed("\"&\" must be written as \"&amp;\""));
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
        let is_allowed =
            |&character: &char| is_legal(character) || (self.lenient && character != '\0');
        let Some(character) = character.filter(is_allowed) else {
            return Err(malformed(format!(
                "&{}; is not a valid XML entity or character reference",
                excerpt(name)
            )));
        };
        self.at += length + 2;
        Ok(character)
    }

    /// Reads an attribute, appends its normalized value (XML 1.0, section 3.3.3) to `out`, and returns its name.
    pub fn attribute(&mut self, out: &mut String) -> Parsed<QualifiedName<'s>> {
        let name = self.name()?;
        self.skip_space();
        self.expect("=")?;
        self.skip_space();
        let Some(quote @ (b'"' | b'\'')) = self.peek() else {
            return Err(malformed("the value of an attribute must be in quotes"));
        };

        self.at += 1;
        loop {
            out.push_str(
                self.take_while(|byte| {
                    byte != quote && !matches!(byte, b'&' | b'<' | b'\n' | b'\t')
                }),
            );
            match self.peek() {
                Some(b'&') => out.push(self.reference()?),
                Some(b'\n' | b'\t') => {
                    self.at += 1;
                    out.push(' ');
                }
                Some(b'<') | None => {
                    return Err(malformed(
                        "the value of an attribute is missing its closing quote",
                    ));
                }
                Some(_) => {
                    self.at += 1;
                    return Ok(name);
                }
            }
        }
    }

    /// Skips attributes that may be malformed, up to the `>` or `/>` outside quotes.
    #[cold]
    pub fn skip_attributes(&mut self) -> Parsed {
        loop {
            let skipped = self.take_while(|byte| !matches!(byte, b'"' | b'\'' | b'>'));
            if !matches!(self.peek(), Some(b'"' | b'\'')) {
                self.at -= usize::from(skipped.ends_with('/'));
                return Ok(());
            }
            self.at += 1;
            self.until(
                &self.source[self.at - 1..self.at],
                "the value of an attribute",
            )?;
        }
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

    #[inline(always)]
    fn name_part(&mut self) -> Parsed<&'s str> {
        let start = self.at;
        let part = self.take_while(|byte| IS_NAME_BYTE[usize::from(byte)]);
        let starts_well = matches!(part.as_bytes().first(), Some(b'A'..=b'z'));
        if starts_well && self.peek().is_none_or(|byte| byte.is_ascii()) {
            return Ok(part);
        }
        self.at = start;
        self.unicode_name_part()
    }

    #[cold]
    fn unicode_name_part(&mut self) -> Parsed<&'s str> {
        let rest = &self.source[self.at..];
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

    #[inline]
    pub fn peek(&self) -> Option<u8> {
        self.source.as_bytes().get(self.at).copied()
    }

    /// Consumes bytes while `test` holds. It must treat all non-ASCII bytes alike.
    #[inline]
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
    #[inline]
    pub fn skip_space(&mut self) -> bool {
        let start = self.at;
        while self.peek().is_some_and(|byte| byte.is_ascii_whitespace()) {
            self.at += 1;
        }
        self.at > start
    }

    /// Skips a token if it comes next. It is inlined, so that a constant token needs no call to `memcmp`.
    #[inline(always)]
    pub fn eat(&mut self, token: &str) -> bool {
        let is_next =
            self.source.as_bytes().get(self.at..self.at + token.len()) == Some(token.as_bytes());
        if is_next {
            self.at += token.len();
        }
        is_next
    }

    #[inline(always)]
    pub fn expect(&mut self, token: &str) -> Parsed {
        if self.eat(token) {
            return Ok(());
        }
        Err(malformed(format!("expected \"{token}\"")))
    }

    /// Returns the text up to a terminator, and moves past the terminator.
    pub fn until(&mut self, terminator: &str, construct: &str) -> Parsed<&'s str> {
        let rest = &self.source[self.at..];
        let Some(length) = memchr::memmem::find(rest.as_bytes(), terminator.as_bytes()) else {
            return Err(malformed(format!("{construct} is not terminated")));
        };
        self.at += length + terminator.len();
        Ok(&rest[..length])
    }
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
