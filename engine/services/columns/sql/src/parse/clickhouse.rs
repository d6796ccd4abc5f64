//! Rewrites the ClickHouse syntax that `sqlparser` lacks into syntax that it has.

use super::precedence::is_word;
use sqlparser::{
    ast::{Join, JoinOperator},
    tokenizer::{Token, TokenWithSpan},
};
use std::collections::BTreeSet;

/// The quote that marks the name of a `WITH` query as that of a scalar: `WITH 2 AS k` becomes `WITH [k] AS (SELECT 2)`.
/// In `FROM`, it marks a table that `FINAL` follows: `t FINAL` becomes `[t]`.
pub(crate) const SCALAR_QUOTE: char = '[';

/// Which of the matching rows a join keeps.
///
/// `GLOBAL` has no meaning without shards, so it is removed, and then marks the other two: `ANY` becomes `GLOBAL [LEFT]`,
/// and `ASOF` becomes `GLOBAL INNER` or `GLOBAL LEFT OUTER`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Strictness {
    All,
    Any,
    AsOf,
}

impl Strictness {
    /// Returns the strictness of a join in the ClickHouse dialect.
    pub fn of(join: &Join) -> Strictness {
        match join.join_operator {
            _ if !join.global => Strictness::All,
            JoinOperator::Join(_) | JoinOperator::Left(_) => Strictness::Any,
            _ => Strictness::AsOf,
        }
    }
}

type Tokens = Vec<TokenWithSpan>;

pub(super) fn rewrite(tokens: Tokens) -> Tokens {
    let mut rewritten = Tokens::with_capacity(tokens.len());
    // The token that closes each open parenthesis.
    let mut closers = Vec::new();
    let mut rest = &tokens[..];
    while let [first, after @ ..] = rest {
        let like = |token| TokenWithSpan::new(token, first.span);
        let opens = after
            .first()
            .is_some_and(|next| next.token == Token::LParen);
        rest = after;
        match &first.token {
            // Codecs cannot change a result.
            token if opens && is_word(token, "CODEC") && ends_operand(&rewritten) => {
                rest = &after[item_length(after, true)..]
            }
            Token::Word(word) if opens && word.value == "Array" && word.quote_style.is_none() => {
                rewritten.extend([first.clone(), like(Token::Lt)]);
                closers.push(Token::Gt);
                rest = &after[1..];
            }
            Token::Number(zero, _)
                if zero == "0"
                    && let Some(number) = binary_digits(first, after) =>
            {
                rewritten.push(like(Token::Number(number.to_string(), false)));
                rest = &after[1..];
            }
            Token::LParen => {
                closers.push(Token::RParen);
                rewritten.push(first.clone());
            }
            Token::RParen => rewritten.push(like(closers.pop().unwrap_or(Token::RParen))),
            token
                if is_word(token, "FINAL")
                    && let Some(start) = start_of_table(&rewritten) =>
            {
                if let Token::Word(name) = &rewritten[start].token {
                    rewritten[start].token = Token::make_word(&name.value, Some(SCALAR_QUOTE));
                }
            }
            token if is_word(token, "JOIN") => {
                mark_join(&mut rewritten);
                rewritten.push(first.clone());
            }
            // Without `DISTINCT`, they keep duplicates.
            token
                if (is_word(token, "INTERSECT") || is_word(token, "EXCEPT"))
                    && starts_query(after) =>
            {
                rewritten.extend([first.clone(), like(Token::make_keyword("ALL"))]);
            }
            _ => rewritten.push(first.clone()),
        }
    }
    with_scalars(&with_limited_operands(&rewritten))
}

/// Parses the rest of a literal such as `0b101`, which `sqlparser` takes for an alias of 0.
fn binary_digits(zero: &TokenWithSpan, after: &[TokenWithSpan]) -> Option<u64> {
    let next = after
        .first()
        .filter(|next| next.span.start == zero.span.end)?;
    u64::from_str_radix(next.token.to_string().strip_prefix('b')?, 2).ok()
}

fn starts_query(tokens: &[TokenWithSpan]) -> bool {
    let mut tokens = tokens
        .iter()
        .skip_while(|token| token.token == Token::LParen);
    tokens
        .next()
        .is_some_and(|first| is_word(&first.token, "SELECT") || is_word(&first.token, "WITH"))
}

/// Encloses the last `SELECT` of a set operation in parentheses if it has a `LIMIT` or `OFFSET`, which applies only to it.
fn with_limited_operands(tokens: &[TokenWithSpan]) -> Tokens {
    #[derive(Default)]
    struct Level {
        follows_operator: bool,
        /// The index of the `SELECT` after the operator.
        operand: Option<usize>,
        is_limited: bool,
    }

    let mut opening = BTreeSet::new();
    let mut closing = BTreeSet::new();
    let mut close = |level: Level, end: usize| {
        if let Some(start) = level.operand.filter(|_| level.is_limited) {
            opening.insert(start);
            closing.insert(end - 1);
        }
    };
    let mut level = Level::default();
    let mut outer = Vec::new();
    for (index, TokenWithSpan { token, .. }) in tokens.iter().enumerate() {
        let is = |words: &[&str]| words.iter().any(|word| is_word(token, word));
        let next = tokens.get(index + 1).map(|next| &next.token);
        match token {
            Token::LParen => outer.push(std::mem::take(&mut level)),
            Token::RParen => close(
                std::mem::replace(&mut level, outer.pop().unwrap_or_default()),
                index,
            ),
            Token::SemiColon => close(std::mem::take(&mut level), index),
            _ if level.is_limited && is(&["SETTINGS", "FORMAT"]) => {
                close(std::mem::take(&mut level), index)
            }
            _ if is(&["UNION", "INTERSECT", "EXCEPT"]) => {
                close(std::mem::take(&mut level), index);
                level.follows_operator = true;
            }
            _ if level.follows_operator && is(&["SELECT"]) => level.operand = Some(index),
            _ if is(&["LIMIT", "OFFSET"])
                && matches!(next, Some(Token::Number(..) | Token::LParen)) =>
            {
                level.is_limited = true;
            }
            _ => {}
        }
    }
    close(level, tokens.len());

    let mut rewritten = Tokens::with_capacity(tokens.len());
    for (index, token) in tokens.iter().enumerate() {
        let like = |parenthesis| TokenWithSpan::new(parenthesis, token.span);
        rewritten.extend(opening.contains(&index).then(|| like(Token::LParen)));
        rewritten.push(token.clone());
        rewritten.extend(closing.contains(&index).then(|| like(Token::RParen)));
    }
    rewritten
}

fn ends_operand(tokens: &[TokenWithSpan]) -> bool {
    tokens.last().is_some_and(|last| match &last.token {
        Token::Word(_) => !["SELECT", "AS", "TABLE", "INTO", "EXISTS"]
            .iter()
            .any(|word| is_word(&last.token, word)),
        token => matches!(
            token,
            Token::RParen | Token::Gt | Token::Number(..) | Token::SingleQuotedString(_)
        ),
    })
}

/// Returns the index of the table's name, if the tokens end with a table and its optional alias.
fn start_of_table(tokens: &[TokenWithSpan]) -> Option<usize> {
    let is_start =
        |token: &TokenWithSpan| is_word(&token.token, "FROM") || is_word(&token.token, "JOIN");
    let is_part = |token: &TokenWithSpan| matches!(token.token, Token::Word(_) | Token::Period);
    let length = tokens
        .iter()
        .rev()
        .take(7)
        .take_while(|token| is_part(token))
        .position(is_start);
    let start = tokens.len() - length?;
    let table = &tokens[start..];
    let is_clause = |token: &TokenWithSpan| {
        ["WHERE", "PREWHERE", "BY", "ON", "USING", "AND", "OR", "NOT"]
            .iter()
            .any(|word| is_word(&token.token, word))
    };
    let last = &table.last()?.token;
    (!table.iter().any(is_clause) && *last != Token::Period && !is_word(last, "AS"))
        .then_some(start)
}

/// Replaces the words before `JOIN`. See [`Strictness`].
fn mark_join(tokens: &mut Tokens) {
    let modifiers = [
        "GLOBAL", "ANY", "ASOF", "ALL", "LEFT", "INNER", "OUTER", "RIGHT", "FULL",
    ];
    let count = tokens
        .iter()
        .rev()
        .take_while(|token| modifiers.iter().any(|word| is_word(&token.token, word)))
        .count();
    let mut words = tokens.split_off(tokens.len() - count);
    words.retain(|token| !is_word(&token.token, "GLOBAL") && !is_word(&token.token, "ALL"));
    let has = |keyword| words.iter().any(|token| is_word(&token.token, keyword));
    let replacement: &[&str] = match (has("ANY"), has("ASOF"), has("LEFT")) {
        _ if has("RIGHT") || has("FULL") => &[],
        (true, false, false) => &["GLOBAL"],
        (true, false, true) => &["GLOBAL", "LEFT"],
        (false, true, false) => &["GLOBAL", "INNER"],
        (false, true, true) => &["GLOBAL", "LEFT", "OUTER"],
        _ => &[],
    };
    match replacement {
        [] => tokens.extend(words),
        _ => tokens.extend(
            replacement
                .iter()
                .map(|word| TokenWithSpan::new(Token::make_keyword(word), words[0].span)),
        ),
    }
}

/// Returns the number of tokens up to the next comma or `SELECT` outside brackets, or with `is_group`, the length of the
/// group in parentheses that comes first.
fn item_length(tokens: &[TokenWithSpan], is_group: bool) -> usize {
    let mut depth = 0;
    for (at, TokenWithSpan { token, .. }) in tokens.iter().enumerate() {
        match token {
            Token::LParen | Token::LBracket => depth += 1,
            Token::RParen if is_group && depth == 1 => return at + 1,
            Token::RParen | Token::RBracket if depth > 0 => depth -= 1,
            Token::Comma | Token::RParen | Token::SemiColon if depth == 0 => return at,
            _ if depth == 0 && (is_word(token, "SELECT") || is_word(token, "WITH")) => return at,
            _ => {}
        }
    }
    tokens.len()
}

/// Rewrites the scalars of `WITH` clauses. Those in the value of another scalar are left as they are.
fn with_scalars(mut rest: &[TokenWithSpan]) -> Tokens {
    let mut rewritten = Tokens::with_capacity(rest.len());
    // For each open parenthesis: whether its `WITH` clause is being read.
    let mut levels = vec![false];
    while let [first, after @ ..] = rest {
        rewritten.push(first.clone());
        rest = after;
        let is_in_with = levels.last_mut().expect("the first one stays");
        match &first.token {
            Token::LParen | Token::LBracket => levels.push(false),
            Token::RParen | Token::RBracket => levels.truncate((levels.len() - 1).max(1)),
            token if is_word(token, "SELECT") || *token == Token::SemiColon => *is_in_with = false,
            token if is_word(token, "WITH") || *is_in_with && *token == Token::Comma => {
                *is_in_with = true;
                // A limit keeps the time linear if parentheses are nested too deeply.
                let (item, after) = after.split_at(if levels.len() < 64 {
                    item_length(after, false)
                } else {
                    0
                });
                if let [
                    value @ ..,
                    keyword,
                    TokenWithSpan {
                        token: Token::Word(name),
                        span,
                    },
                ] = item
                    && is_word(&keyword.token, "AS")
                {
                    let start = [
                        Token::make_word(&name.value, Some(SCALAR_QUOTE)),
                        keyword.token.clone(),
                        Token::LParen,
                        Token::make_keyword("SELECT"),
                    ];
                    rewritten.extend(start.map(|token| TokenWithSpan::new(token, *span)));
                    rewritten.extend_from_slice(value);
                    rewritten.push(TokenWithSpan::new(Token::RParen, *span));
                    rest = after;
                }
            }
            _ => {}
        }
    }
    rewritten
}
