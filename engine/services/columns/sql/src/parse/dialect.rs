use super::precedence;
use sqlparser::{
    ast::Expr,
    dialect::{GenericDialect, PostgreSqlDialect, Precedence},
    keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS, RESERVED_FOR_TABLE_ALIAS},
    parser::{Parser, ParserError},
    tokenizer::Token,
};
use std::any::TypeId;

/// The SQL dialect, which determines behaviour where PostgreSQL and ClickHouse differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Dialect {
    /// Unquoted names are folded to lowercase, `/` on integers truncates, and nulls sort as the largest values.
    #[default]
    Postgres,
    /// Names keep their case, `/` returns a fraction, nulls sort last, and backslash is an escape character in strings.
    ClickHouse,
}

/// Returns whether the next word is a function without parentheses in PostgreSQL, but can be a column name in
/// ClickHouse.
fn sees_session_keyword(parser: &Parser<'_>) -> bool {
    const KEYWORDS: [Keyword; 9] = [
        Keyword::USER,
        Keyword::CURRENT_USER,
        Keyword::SESSION_USER,
        Keyword::CURRENT_CATALOG,
        Keyword::CURRENT_DATE,
        Keyword::CURRENT_TIME,
        Keyword::CURRENT_TIMESTAMP,
        Keyword::LOCALTIME,
        Keyword::LOCALTIMESTAMP,
    ];
    matches!(&parser.peek_token_ref().token, Token::Word(word) if KEYWORDS.contains(&word.keyword))
        && parser.peek_nth_token_ref(1).token != Token::LParen
}

/// Enables optional grammar features.
macro_rules! supports {
    ($($name:ident)+) => {
        $(fn $name(&self) -> bool { true })+
    };
}

impl sqlparser::dialect::Dialect for Dialect {
    // The parser checks this before it accepts ClickHouse's types or PostgreSQL's `OPERATOR(...)`.
    fn dialect(&self) -> TypeId {
        TypeId::of::<GenericDialect>()
    }

    fn is_identifier_start(&self, letter: char) -> bool {
        letter.is_alphabetic() || letter == '_'
    }

    fn is_identifier_part(&self, letter: char) -> bool {
        letter.is_alphanumeric() || letter == '_' || letter == '$'
    }

    fn supports_string_literal_backslash_escape(&self) -> bool {
        *self == Dialect::ClickHouse
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        precedence::of_next(parser)
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        if *self == Dialect::ClickHouse && sees_session_keyword(parser) {
            return Some(parser.parse_identifier().map(Expr::Identifier));
        }
        precedence::prefix(parser).transpose()
    }

    fn parse_infix(
        &self,
        parser: &mut Parser<'_>,
        left: &Expr,
        level: u8,
    ) -> Option<Result<Expr, ParserError>> {
        match self {
            Dialect::Postgres => precedence::check_chain(parser, left, level).err().map(Err),
            Dialect::ClickHouse => None,
        }
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        PostgreSqlDialect {}.prec_value(precedence)
    }

    fn is_reserved_for_identifier(&self, keyword: Keyword) -> bool {
        PostgreSqlDialect {}.is_reserved_for_identifier(keyword)
    }

    fn is_column_alias(&self, keyword: &Keyword, _: &mut Parser<'_>) -> bool {
        let is_clause =
            *self == Dialect::ClickHouse && matches!(keyword, Keyword::SETTINGS | Keyword::FORMAT);
        !is_clause && !RESERVED_FOR_COLUMN_ALIAS.contains(keyword)
    }

    fn is_table_alias(&self, keyword: &Keyword, _: &mut Parser<'_>) -> bool {
        // If `ANY` could be an alias, `ANY JOIN` would be parsed as an ordinary join.
        !matches!(keyword, Keyword::ANY | Keyword::ARRAY)
            && !RESERVED_FOR_TABLE_ALIAS.contains(keyword)
    }

    supports! {
        allow_extract_custom allow_extract_single_quotes supports_array_join_syntax supports_array_typedef_with_brackets
        supports_bitwise_shift_operators supports_comma_separated_trim supports_cte_materialization
        supports_filter_during_aggregation supports_group_by_expr supports_group_by_with_modifier supports_limit_by
        supports_limit_comma supports_map_typedef_with_parentheses supports_nested_comments supports_notnull_operator
        supports_numeric_literal_underscores supports_prewhere supports_select_wildcard_exclude
        supports_singular_value_keyword supports_string_escape_constant supports_table_partitions supports_table_versioning
        supports_tilde_like_match_operator supports_unicode_string_literal
    }
}
