//! Rewrites the syntax of PostgreSQL that `sqlparser` lacks to forms that it has.

use super::precedence::is_word;
use crate::statement::Exclusion;
use sqlparser::tokenizer::{Token, TokenWithSpan};

/// The clauses that exclude rows from a window frame. Each becomes a placeholder with this text, as the last sort key.
pub(crate) const EXCLUSIONS: [(&str, Exclusion); 3] = [
    ("EXCLUDE CURRENT ROW", Exclusion::CurrentRow),
    ("EXCLUDE GROUP", Exclusion::Group),
    ("EXCLUDE TIES", Exclusion::Ties),
];

/// The name that a `VARIADIC` argument gets.
pub(crate) const VARIADIC: &str = "VARIADIC";

/// The tokens so far.
struct Output {
    tokens: Vec<TokenWithSpan>,
    /// The index after each parenthesis that is still open.
    open: Vec<usize>,
}

/// Rewrites tokens that contain no whitespace.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
    let mut output = Output {
        tokens: Vec::with_capacity(tokens.len()),
        open: Vec::new(),
    };
    let mut tokens = tokens.into_iter().peekable();
    while let Some(mut token) = tokens.next() {
        let next = tokens.peek().map_or(&Token::EOF, |next| &next.token);
        match &token.token {
            Token::LParen => output.open.push(output.tokens.len() + 1),
            Token::RParen => {
                output.move_exclusion();
                output.open.pop();
            }
            Token::Assignment => token.token = Token::RArrow,
            Token::Word(_)
                if is_word(&token.token, "USING") && matches!(next, Token::Lt | Token::Gt) =>
            {
                token.token = Token::make_keyword(if *next == Token::Lt { "ASC" } else { "DESC" });
                tokens.next();
            }
            Token::Word(_)
                if is_word(&token.token, VARIADIC)
                    && output.starts_argument()
                    && !matches!(next, Token::Comma | Token::RParen) =>
            {
                output.tokens.push(TokenWithSpan::new(
                    Token::make_word(VARIADIC, Some('"')),
                    token.span,
                ));
                token.token = Token::RArrow;
            }
            Token::Word(_) => output.before_word(&mut token),
            _ => {}
        }
        output.tokens.push(token);
    }
    output.tokens
}

impl Output {
    fn ends_with(&self, words: &str) -> bool {
        let mut last = self.tokens.iter().rev();
        words
            .rsplit(' ')
            .all(|word| last.next().is_some_and(|last| is_word(&last.token, word)))
    }

    fn starts_argument(&self) -> bool {
        !self.open.is_empty()
            && matches!(
                self.tokens.last().map(|last| &last.token),
                Some(Token::LParen | Token::Comma)
            )
    }

    /// Returns whether the innermost open parenthesis follows this word.
    fn is_in_call(&self, name: &str) -> bool {
        let before = self
            .open
            .last()
            .and_then(|start| self.tokens.get(start.checked_sub(2)?));
        before.is_some_and(|before| is_word(&before.token, name))
    }

    fn insert(&mut self, index: usize, tokens: Vec<Token>) {
        let span = self.tokens[index.min(self.tokens.len() - 1)].span;
        self.tokens.splice(
            index..index,
            tokens
                .into_iter()
                .map(|token| TokenWithSpan::new(token, span)),
        );
    }

    fn before_word(&mut self, word: &mut TokenWithSpan) {
        let is = |keyword| is_word(&word.token, keyword);
        let length = self.tokens.len();
        if is("FROM")
            && self.is_in_call("TRIM")
            && ["LEADING", "TRAILING", "BOTH"]
                .iter()
                .any(|side| self.ends_with(side))
        {
            self.insert(length, vec![Token::SingleQuotedString(" ".into())]);
        } else if (is("PRECEDING") || is("FOLLOWING"))
            && let [.., text, cast, _] = &self.tokens[..]
            && matches!(
                (&text.token, &cast.token),
                (Token::SingleQuotedString(_), Token::DoubleColon)
            )
        {
            // A frame offset that starts with a string would be parsed as an interval literal.
            self.insert(length, vec![Token::RParen]);
            self.insert(length - 3, vec![Token::LParen]);
        } else if is("ESCAPE")
            && self.is_in_call("SUBSTRING")
            && length >= 2
            && is_word(&self.tokens[length - 2].token, "SIMILAR")
        {
            self.tokens[length - 2].token = Token::make_keyword("FROM");
            word.token = Token::make_keyword("FOR");
        }
    }

    /// Moves the `EXCLUDE` clause with which a window ends to its sort keys.
    fn move_exclusion(&mut self) {
        let mut clauses = EXCLUSIONS
            .iter()
            .map(|(words, _)| *words)
            .chain(["EXCLUDE NO OTHERS"]);
        let (Some(clause), Some(&start)) = (
            clauses.find(|words| self.ends_with(words)),
            self.open.last(),
        ) else {
            return;
        };

        let mut depth = 0;
        let mut frame = None;
        let mut has_order = false;
        for (index, token) in self.tokens.iter().enumerate().skip(start) {
            match &token.token {
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ if depth > 0 => {}
                word if is_word(word, "ORDER") => has_order = true,
                word if ["ROWS", "RANGE", "GROUPS"]
                    .iter()
                    .any(|unit| is_word(word, unit)) =>
                {
                    frame = Some(index)
                }
                _ => {}
            }
        }
        let Some(frame) = frame else { return };

        self.tokens
            .truncate(self.tokens.len() - clause.split(' ').count());
        if clause != "EXCLUDE NO OTHERS" {
            let mut key = if has_order {
                vec![Token::Comma]
            } else {
                ["ORDER", "BY"].map(Token::make_keyword).into()
            };
            key.push(Token::Placeholder(clause.into()));
            self.insert(frame, key);
        }
    }
}
