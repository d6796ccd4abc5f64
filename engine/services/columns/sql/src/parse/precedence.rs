//! Operator precedence, where `sqlparser` differs from PostgreSQL.

use super::Dialect;
use sqlparser::{
    ast::{BinaryOperator, Expr, UnaryOperator},
    dialect::{Dialect as _, PostgreSqlDialect, Precedence},
    parser::{Parser, ParserError},
    tokenizer::{Token, TokenWithSpan},
};

type Result<T> = std::result::Result<T, ParserError>;

/// The symbols of the two binary operators that [`rewrite`] produces.
pub(crate) const DISTINCT: &str = "IS DISTINCT FROM";
pub(crate) const NOT_DISTINCT: &str = "IS NOT DISTINCT FROM";

fn level(precedence: Precedence) -> u8 {
    PostgreSqlDialect {}.prec_value(precedence)
}

/// Returns the precedence at which an expression ends before `IS`, `LIKE`, `NOT NULL` or a comparison.
pub(super) fn above_predicates() -> u8 {
    level(Precedence::Between)
}

pub(super) fn is_word(token: &Token, keyword: &str) -> bool {
    matches!(token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword))
}

/// Merges `IS [NOT] DISTINCT FROM` into one token, since `sqlparser` would parse everything after it as its operand.
/// Expands `ISNULL`, which it would parse as an alias. The tokens must contain no whitespace.
pub(super) fn rewrite(tokens: Vec<TokenWithSpan>, dialect: Dialect) -> Vec<TokenWithSpan> {
    let mut rewritten: Vec<TokenWithSpan> = Vec::with_capacity(tokens.len());
    let mut tokens = tokens.into_iter().peekable();
    while let Some(token) = tokens.next() {
        let span = token.span;
        if dialect == Dialect::Postgres
            && is_word(&token.token, "ISNULL")
            && rewritten
                .last()
                .is_some_and(|last| last.token != Token::Period && !is_word(&last.token, "AS"))
            && tokens.peek().is_none_or(|next| next.token != Token::LParen)
        {
            rewritten.extend(
                ["IS", "NULL"].map(|word| TokenWithSpan::new(Token::make_keyword(word), span)),
            );
            continue;
        }

        rewritten.push(token);
        for symbol in [DISTINCT, NOT_DISTINCT] {
            let mut last = rewritten.iter().rev();
            if symbol
                .rsplit(' ')
                .all(|word| last.next().is_some_and(|last| is_word(&last.token, word)))
            {
                rewritten.truncate(last.len());
                rewritten.push(TokenWithSpan::new(
                    Token::CustomBinaryOperator(symbol.to_owned()),
                    span,
                ));
            }
        }
    }
    rewritten
}

/// Returns the precedence of the next token as an infix or postfix operator. `None` defers to `sqlparser`.
pub(super) fn of_next(parser: &Parser<'_>) -> Option<Result<u8>> {
    let precedence = match &parser.peek_token_ref().token {
        Token::Tilde
        | Token::TildeAsterisk
        | Token::ExclamationMarkTilde
        | Token::ExclamationMarkTildeAsterisk
        | Token::DoubleTilde
        | Token::DoubleTildeAsterisk
        | Token::ExclamationMarkDoubleTilde
        | Token::ExclamationMarkDoubleTildeAsterisk => Precedence::PgOther,
        Token::QuestionPipe => Precedence::PgOther,
        token if is_word(token, "OPERATOR") => Precedence::PgOther,
        Token::CustomBinaryOperator(symbol) if symbol == DISTINCT || symbol == NOT_DISTINCT => {
            Precedence::Is
        }
        _ => return PostgreSqlDialect {}.get_next_precedence(parser),
    };
    Some(Ok(level(precedence)))
}

/// Parses a sign or `NOT` with its operand. Returns `None` if neither comes next.
pub(super) fn prefix(parser: &mut Parser<'_>) -> Result<Option<Expr>> {
    // Only casts and subscripts bind tighter than a sign.
    let sign = level(Precedence::AtTz);
    let (op, precedence) = match &parser.peek_token_ref().token {
        Token::Minus => (UnaryOperator::Minus, sign),
        Token::Plus => (UnaryOperator::Plus, sign),
        token if is_word(token, "NOT") => (UnaryOperator::Not, level(Precedence::UnaryNot)),
        _ => return Ok(None),
    };
    parser.advance_token();

    Ok(Some(match parser.parse_subexpr(precedence)? {
        Expr::Exists { subquery, negated } if op == UnaryOperator::Not => Expr::Exists {
            subquery,
            negated: !negated,
        },
        operand => Expr::UnaryOp {
            op,
            expr: Box::new(operand),
        },
    }))
}

/// Rejects the operator after `left`, which has this precedence, if chaining the two is not allowed.
pub(super) fn check_chain(parser: &Parser<'_>, left: &Expr, precedence: u8) -> Result<()> {
    if non_associative(left).is_none_or(|own| level(own) > precedence) {
        return Ok(());
    }
    let next = parser.peek_token_ref();
    Err(ParserError::ParserError(format!(
        "comparisons cannot be chained; put parentheses before {next}{}",
        next.span.start
    )))
}

/// Returns the precedence of an expression whose operator is non-associative, as in `a = b = c`.
fn non_associative(expr: &Expr) -> Option<Precedence> {
    use BinaryOperator::{Custom, Eq, Gt, GtEq, Lt, LtEq, NotEq};

    match expr {
        Expr::BinaryOp {
            op: Eq | NotEq | Lt | LtEq | Gt | GtEq,
            ..
        } => Some(Precedence::Eq),
        Expr::Between { .. } | Expr::Like { .. } | Expr::ILike { .. } => Some(Precedence::Between),
        Expr::BinaryOp {
            op: Custom(symbol), ..
        } if symbol == DISTINCT || symbol == NOT_DISTINCT => Some(Precedence::Is),
        _ => None,
    }
}
