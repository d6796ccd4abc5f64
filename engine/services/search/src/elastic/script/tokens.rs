//! Splits a script into tokens.

use super::{Outcome, fail, value::Value};

/// The maximum number of tokens, which also bounds the depth of the tree.
const MAX_TOKENS: usize = 512;
/// The symbols, each before its prefixes.
const SYMBOLS: [&str; 38] = [
    "===", "!==", "==", "!=", "<=", ">=", "&&", "||", "+=", "-=", "*=", "/=", "%=", "++", "--",
    "->", "?.", "?:", "+", "-", "*", "/", "%", "<", ">", "=", "!", "?", ":", "(", ")", "[", "]",
    "{", "}", ".", ",", ";",
];

/// A constant. Unlike a [`Value`], it can be sent to another thread.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Literal {
    Null,
    Boolean(bool),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Text(String),
}

impl Literal {
    pub fn value(&self) -> Value {
        match self {
            Literal::Null => Value::Null,
            Literal::Boolean(flag) => Value::Boolean(*flag),
            Literal::Int(number) => Value::Int(*number),
            Literal::Long(number) => Value::Long(*number),
            Literal::Float(number) => Value::Float(*number),
            Literal::Double(number) => Value::Double(*number),
            Literal::Text(text) => text.as_str().into(),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    Literal(Literal),
    Name(String),
    Symbol(&'static str),
}

pub(super) fn split(mut text: &str) -> Outcome<Vec<Token>> {
    let mut tokens = Vec::new();
    loop {
        text = text.trim_start();
        if let Some(comment) = text.strip_prefix("//") {
            text = comment.split_once('\n').map_or("", |(_, rest)| rest);
        } else if let Some(comment) = text.strip_prefix("/*") {
            let Some((_, rest)) = comment.split_once("*/") else {
                return fail("a comment is not closed");
            };
            text = rest;
        } else if text.is_empty() {
            return Ok(tokens);
        } else if tokens.len() == MAX_TOKENS {
            return fail(format!("it exceeds the limit of {MAX_TOKENS} tokens"));
        } else {
            let (token, length) = token(text)?;
            tokens.push(token);
            text = &text[length..];
        }
    }
}

/// Reads the token at the start of a text. Returns it with its length.
fn token(text: &str) -> Outcome<(Token, usize)> {
    let first = text.chars().next().unwrap_or_default();
    if first.is_ascii_digit() {
        return number(text);
    }
    if first == '\'' || first == '"' {
        return string(text, first);
    }

    let rest =
        text.trim_start_matches(|letter: char| letter.is_ascii_alphanumeric() || letter == '_');
    let name = &text[..text.len() - rest.len()];
    let token = match name {
        "" => {
            return match SYMBOLS.into_iter().find(|symbol| text.starts_with(symbol)) {
                Some(symbol) => Ok((Token::Symbol(symbol), symbol.len())),
                None => fail(format!("[{first}] is not supported")),
            };
        }
        "true" | "false" => Token::Literal(Literal::Boolean(name == "true")),
        "null" => Token::Literal(Literal::Null),
        _ => Token::Name(name.to_owned()),
    };
    Ok((token, name.len()))
}

fn string(text: &str, quote: char) -> Outcome<(Token, usize)> {
    let mut value = String::new();
    let mut letters = text.char_indices().skip(1);
    while let Some((offset, letter)) = letters.next() {
        match letter {
            '\\' => match letters.next() {
                Some((_, escaped)) if escaped == quote || escaped == '\\' => value.push(escaped),
                _ => {
                    return fail(
                        "a backslash in a string can escape only a backslash or the quote",
                    );
                }
            },
            _ if letter == quote => return Ok((Token::Literal(Literal::Text(value)), offset + 1)),
            _ => value.push(letter),
        }
    }
    fail("a string is not closed")
}

fn number(text: &str) -> Outcome<(Token, usize)> {
    let is_hex = text.starts_with("0x") || text.starts_with("0X");
    let mut previous = ' ';
    let is_end = |letter: char| {
        let is_sign = !is_hex && matches!((previous, letter), ('e' | 'E', '+' | '-'));
        previous = letter;
        !(is_sign || letter.is_ascii_alphanumeric() || letter == '.')
    };
    let written = &text[..text.find(is_end).unwrap_or(text.len())];
    let digits = written.strip_suffix(['l', 'L']).unwrap_or(written);

    let literal = if is_hex || digits.bytes().all(|byte| byte.is_ascii_digit()) {
        let integer = match digits.strip_prefix('0') {
            Some(rest) if is_hex => i64::from_str_radix(&rest[1..], 16),
            Some(_) => i64::from_str_radix(digits, 8),
            None => digits.parse(),
        };
        integer.ok().map(|integer| match i32::try_from(integer) {
            Ok(integer) if digits == written => Literal::Int(integer),
            _ => Literal::Long(integer),
        })
    } else if let Some(digits) = written.strip_suffix(['f', 'F']) {
        digits
            .parse()
            .ok()
            .filter(|number: &f32| number.is_finite())
            .map(Literal::Float)
    } else {
        let digits = written.strip_suffix(['d', 'D']).unwrap_or(written);
        digits
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .map(Literal::Double)
    };
    match literal {
        Some(literal) => Ok((Token::Literal(literal), written.len())),
        None => fail(format!("[{written}] is not a number")),
    }
}
