//! Parses EDN, Clojure's data notation, into JSON values. Keywords and symbols become strings; tags are dropped.

use super::Malformed;
use serde_json::{Map, Number, Value};

/// Maximum nesting depth.
const MAX_DEPTH: usize = 100;

/// Parses all values in `text`, each with its line number. An enclosing top-level vector is unwrapped.
pub(super) fn read(text: &str) -> Result<Vec<(usize, Value)>, Malformed> {
    let mut reader = Reader {
        text,
        at: 0,
        line: 1,
    };
    let mut values = Vec::new();
    reader.skip_blanks();
    let is_wrapped = text[reader.at..].starts_with('[');
    reader.at += usize::from(is_wrapped);
    loop {
        reader.skip_blanks();
        match reader.peek() {
            None if is_wrapped => return Err(reader.malformed("unterminated list")),
            None => return Ok(values),
            Some(']') if is_wrapped => return Ok(values),
            Some(_) => values.push((reader.line, reader.value(0)?)),
        }
    }
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    line: usize,
}

impl<'a> Reader<'a> {
    fn malformed(&self, problem: impl Into<String>) -> Malformed {
        Malformed::new(self.line, problem)
    }

    fn peek(&self) -> Option<char> {
        self.text[self.at..].chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.at += next.len_utf8();
        self.line += usize::from(next == '\n');
        Some(next)
    }

    /// Skips whitespace, commas and comments.
    fn skip_blanks(&mut self) {
        while let Some(next) = self.peek() {
            if next == ';' {
                while self.peek().is_some_and(|next| next != '\n') {
                    self.next();
                }
            } else if next.is_whitespace() || next == ',' {
                self.next();
            } else {
                return;
            }
        }
    }

    fn value(&mut self, depth: usize) -> Result<Value, Malformed> {
        if depth > MAX_DEPTH {
            return Err(self.malformed("too deeply nested"));
        }
        match self.peek() {
            None => Err(self.malformed("unexpected end of input")),
            Some('"') => self.string().map(Value::String),
            Some('[') => self.list(']', depth).map(Value::Array),
            Some('(') => self.list(')', depth).map(Value::Array),
            Some('{') => self.map(depth),
            Some('#') => {
                self.next();
                if self.peek() == Some('{') {
                    return self.list('}', depth).map(Value::Array);
                }
                // A tag, such as that of a record.
                self.word();
                self.skip_blanks();
                self.value(depth + 1)
            }
            Some(_) => self.atom(),
        }
    }

    fn list(&mut self, end: char, depth: usize) -> Result<Vec<Value>, Malformed> {
        self.next();
        let mut values = Vec::new();
        loop {
            self.skip_blanks();
            match self.peek() {
                None => return Err(self.malformed(format!("`{end}` is missing"))),
                Some(next) if next == end => {
                    self.next();
                    return Ok(values);
                }
                Some(_) => values.push(self.value(depth + 1)?),
            }
        }
    }

    fn map(&mut self, depth: usize) -> Result<Value, Malformed> {
        let all = self.list('}', depth)?;
        if all.len() % 2 == 1 {
            return Err(self.malformed("a map has a key without a value"));
        }
        let mut map = Map::new();
        let mut all = all.into_iter();
        while let (Some(key), Some(value)) = (all.next(), all.next()) {
            let key = match key {
                Value::String(key) => key,
                other => other.to_string(),
            };
            map.insert(key, value);
        }
        Ok(Value::Object(map))
    }

    fn string(&mut self) -> Result<String, Malformed> {
        self.next();
        let mut string = String::new();
        loop {
            match self.next() {
                None => return Err(self.malformed("unterminated string")),
                Some('"') => return Ok(string),
                Some('\\') => match self.next() {
                    Some('n') => string.push('\n'),
                    Some('t') => string.push('\t'),
                    Some('r') => string.push('\r'),
                    Some(other) => string.push(other),
                    None => {}
                },
                Some(other) => string.push(other),
            }
        }
    }

    fn word(&mut self) -> &'a str {
        let from = self.at;
        while let Some(next) = self.peek() {
            if next.is_whitespace() || ",;\"()[]{}".contains(next) {
                break;
            }
            self.next();
        }
        &self.text[from..self.at]
    }

    fn atom(&mut self) -> Result<Value, Malformed> {
        let word = self.word();
        Ok(match word {
            "" => {
                return Err(self.malformed(format!("unexpected `{}`", self.peek().unwrap_or(' '))));
            }
            "nil" => Value::Null,
            "true" => Value::Bool(true),
            "false" => Value::Bool(false),
            _ => match word.trim_end_matches('N').parse::<i64>() {
                Ok(number) => Value::Number(number.into()),
                Err(_) => match word.parse::<f64>().ok().and_then(Number::from_f64) {
                    Some(number) => Value::Number(number),
                    None => Value::String(word.trim_start_matches(':').to_owned()),
                },
            },
        })
    }
}
