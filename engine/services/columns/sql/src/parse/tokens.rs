//! Tokenizes SQL text and decodes backslash escapes.

use super::{Dialect, precedence};
use crate::{Error, ErrorKind, Result, excerpt};
use sqlparser::{
    keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS},
    parser::ParserError,
    tokenizer::{Token, TokenWithSpan, Tokenizer},
};

pub(super) fn tokenize(text: &str, dialect: Dialect) -> Result<Vec<TokenWithSpan>> {
    // `sqlparser` applies MySQL's escapes, which would turn the `\d` of a regular expression into `d`.
    let mut tokens = Tokenizer::new(&dialect, text)
        .with_unescape(dialect == Dialect::Postgres)
        .tokenize_with_location()
        .map_err(ParserError::from)?;
    tokens.retain(|token| !matches!(token.token, Token::Whitespace(_)));

    if dialect == Dialect::ClickHouse {
        for token in &mut tokens {
            match &mut token.token {
                Token::SingleQuotedString(text) => *text = dialect.decode(text, Some(b'\''))?,
                Token::Word(word) if let Some(quote) = word.quote_style => {
                    word.value = word
                        .value
                        .replace(&format!("{quote}{quote}"), &quote.to_string());
                }
                _ => {}
            }
        }
    }

    // `sqlparser` would parse the second string as an alias.
    let is_string = |token: &TokenWithSpan| matches!(token.token, Token::SingleQuotedString(_));
    if let Some(pair) = tokens.windows(2).find(|pair| pair.iter().all(is_string)) {
        return Err(Error::from(ParserError::ParserError(format!(
            "two adjacent string literals; separate them with a comma or ||{}",
            pair[1].span.start
        ))));
    }
    let tokens = match dialect {
        Dialect::Postgres => {
            super::postgres::rewrite(with_plain_operators(with_key_operators(tokens)))
        }
        Dialect::ClickHouse => super::clickhouse::rewrite(tokens),
    };
    Ok(precedence::rewrite(with_aliases(tokens), dialect))
}

/// Recognizes the `jsonb` operators `?`, `?|` and `?&`, which `sqlparser` reads as placeholders.
fn with_key_operators(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if let Some(last) = output
            .last_mut()
            .filter(|last| matches!(&last.token, Token::Placeholder(text) if text == "?"))
        {
            match &token.token {
                Token::Pipe | Token::Ampersand => {
                    last.token = if token.token == Token::Pipe {
                        Token::QuestionPipe
                    } else {
                        Token::QuestionAnd
                    };
                    continue;
                }
                Token::SingleQuotedString(_) | Token::Placeholder(_) | Token::LParen => {
                    last.token = Token::Question
                }
                Token::Word(word)
                    if !RESERVED_FOR_COLUMN_ALIAS.contains(&word.keyword)
                        && !matches!(word.keyword, Keyword::AND | Keyword::OR) =>
                {
                    last.token = Token::Question
                }
                _ => {}
            }
        }
        output.push(token);
    }
    output
}

/// Unwraps `OPERATOR(pg_catalog.=)` before `ANY` or `ALL`, where `sqlparser` accepts only plain operators.
fn with_plain_operators(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut output: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    for token in tokens {
        if let [.., word, _, schema, _, operator, close] = &output[..]
            && ["ANY", "ALL"]
                .iter()
                .any(|word| precedence::is_word(&token.token, word))
            && precedence::is_word(&word.token, "OPERATOR")
            && precedence::is_word(&schema.token, "pg_catalog")
            && close.token == Token::RParen
        {
            let operator = operator.clone();
            output.splice(output.len() - 6.., [operator]);
        }
        output.push(token);
    }
    output
}

/// Turns `at`, `before` and `changes` into ordinary names, unless they start a clause. After a table, `sqlparser` would
/// take them for a version.
fn with_aliases(mut tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    for at in 0..tokens.len() {
        let starts_clause = tokens.get(at + 1).is_some_and(|next| {
            next.token == Token::LParen || precedence::is_word(&next.token, "TIME")
        });
        if let Token::Word(word) = &mut tokens[at].token
            && !starts_clause
            && matches!(
                word.keyword,
                Keyword::AT | Keyword::BEFORE | Keyword::CHANGES
            )
        {
            word.keyword = Keyword::NoKeyword;
        }
    }
    tokens
}

impl Dialect {
    /// Decodes the backslash escapes of a value in `COPY`'s text format, or in ClickHouse's `TabSeparated`.
    pub fn unescape(self, text: &str) -> Result<String> {
        self.decode(text, None)
    }

    /// Decodes backslash escapes. An unescaped `quote` appears doubled.
    fn decode(self, text: &str, quote: Option<u8>) -> Result<String> {
        let mut decoded = Vec::with_capacity(text.len());
        let mut rest = text.as_bytes();
        while let [byte, after @ ..] = rest {
            let (byte, length) = match byte {
                b'\\' => self.escape(after),
                _ => (*byte, usize::from(Some(*byte) == quote)),
            };
            decoded.push(byte);
            rest = after.get(length..).unwrap_or_default();
        }

        String::from_utf8(decoded).map_err(|_| {
            ErrorKind::Value.because(format!(
                "the escape sequences in \"{}\" are not valid UTF-8",
                excerpt(text)
            ))
        })
    }

    /// Decodes the escape at the start of `after`, which follows a backslash. Returns the byte and the number of bytes
    /// consumed.
    fn escape(self, after: &[u8]) -> (u8, usize) {
        let number = |digits: &[u8], radix: u32, max_digits: usize| {
            let digits = digits
                .iter()
                .take(max_digits)
                .map_while(|digit| char::from(*digit).to_digit(radix));
            digits.fold((0u8, 0), |(value, length), digit| {
                ((u32::from(value) * radix + digit) as u8, length + 1)
            })
        };

        match (self, after) {
            (_, [b'x', digits @ ..]) if let (value, length @ 1..) = number(digits, 16, 2) => {
                (value, length + 1)
            }
            (_, [b'b', ..]) => (0x08, 1),
            (_, [b'f', ..]) => (0x0c, 1),
            (_, [b'n', ..]) => (b'\n', 1),
            (_, [b'r', ..]) => (b'\r', 1),
            (_, [b't', ..]) => (b'\t', 1),
            (_, [b'v', ..]) => (0x0b, 1),
            (Dialect::Postgres, [b'0'..=b'7', ..]) => number(after, 8, 3),
            (Dialect::Postgres, [byte, ..]) => (*byte, 1),
            (Dialect::ClickHouse, [b'0', ..]) => (0, 1),
            (Dialect::ClickHouse, [b'a', ..]) => (0x07, 1),
            (Dialect::ClickHouse, [b'e', ..]) => (0x1b, 1),
            (
                Dialect::ClickHouse,
                [
                    byte @ (b'\\' | b'\'' | b'"' | b'`' | b'/' | b'=' | ..b' '),
                    ..,
                ],
            ) => (*byte, 1),
            _ => (b'\\', 0),
        }
    }
}
