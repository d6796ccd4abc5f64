//! Translates [UBJSON](https://ubjson.org), XGBoost's default format, to JSON.

use std::io::Write as _;

const MAX_DEPTH: usize = 32;

struct Translator<'a> {
    rest: &'a [u8],
    json: Vec<u8>,
}

/// Returns `None` if the input is not one complete value. Numbers that are not finite become `null`.
pub fn to_json(input: &[u8]) -> Option<Vec<u8>> {
    let mut translator = Translator {
        rest: input,
        json: Vec::new(),
    };
    let marker = translator.marker()?;
    translator.value(marker, 0)?;
    translator.rest.is_empty().then_some(translator.json)
}

impl Translator<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.rest.split_off(..N)?.try_into().ok()
    }

    fn marker(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    fn eat(&mut self, marker: u8) -> bool {
        self.rest.first() == Some(&marker) && self.marker().is_some()
    }

    fn integer(&mut self, marker: u8) -> Option<i64> {
        Some(match marker {
            b'i' => i8::from_be_bytes(self.take()?).into(),
            b'U' => u8::from_be_bytes(self.take()?).into(),
            b'I' => i16::from_be_bytes(self.take()?).into(),
            b'l' => i32::from_be_bytes(self.take()?).into(),
            b'L' => i64::from_be_bytes(self.take()?),
            _ => return None,
        })
    }

    /// Reads a length or a count. It cannot exceed the remaining bytes, which bounds the size of the JSON.
    fn length(&mut self) -> Option<usize> {
        let marker = self.marker()?;
        usize::try_from(self.integer(marker)?)
            .ok()
            .filter(|length| *length <= self.rest.len())
    }

    fn string(&mut self) -> Option<()> {
        let length = self.length()?;
        let text = String::from_utf8_lossy(self.rest.split_off(..length)?);
        serde_json::to_writer(&mut self.json, &text).ok()
    }

    fn value(&mut self, marker: u8, depth: usize) -> Option<()> {
        let written = match marker {
            b'[' | b'{' if depth < MAX_DEPTH => return self.container(marker, depth),
            b'S' => return self.string(),
            b'Z' => write!(self.json, "null"),
            b'T' => write!(self.json, "true"),
            b'F' => write!(self.json, "false"),
            b'd' | b'D' => {
                let number = match marker {
                    b'd' => f32::from_be_bytes(self.take()?).into(),
                    _ => f64::from_be_bytes(self.take()?),
                };
                return serde_json::to_writer(&mut self.json, &number).ok();
            }
            _ => {
                let number = self.integer(marker)?;
                write!(self.json, "{number}")
            }
        };
        written.ok()
    }

    fn container(&mut self, opening: u8, depth: usize) -> Option<()> {
        let closing = if opening == b'[' { b']' } else { b'}' };
        // Items of a common type must take at least a byte each.
        let common = if self.eat(b'$') {
            Some(self.marker().filter(|marker| !b"ZTF".contains(marker))?)
        } else {
            None
        };
        let count = if self.eat(b'#') {
            Some(self.length()?)
        } else {
            None
        };
        self.json.push(opening);
        let mut index = 0;
        while count.map_or_else(|| !self.eat(closing), |count| index < count) {
            self.json.extend((index > 0).then_some(b','));
            if opening == b'{' {
                self.string()?;
                self.json.push(b':');
            }
            let marker = common.or_else(|| self.marker())?;
            self.value(marker, depth + 1)?;
            index += 1;
        }
        self.json.push(closing);
        Some(())
    }
}
