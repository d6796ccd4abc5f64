use sqlparser::{
    dialect::{GenericDialect, PostgreSqlDialect, Precedence},
    keywords::{Keyword, RESERVED_FOR_COLUMN_ALIAS},
    parser::{Parser, ParserError},
};
use std::any::TypeId;

/// The system whose habits a statement follows where the two differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Dialect {
    /// Names without quotes are in small letters, `/` divides whole numbers without a fraction, and nulls are the largest values.
    #[default]
    Postgres,
    /// Names stay as they are written, `/` gives a fraction, nulls are sorted last, and a backslash escapes in texts.
    ClickHouse,
}

/// Says yes to parts of the grammar.
macro_rules! supports {
    ($($name:ident)+) => {
        $(fn $name(&self) -> bool { true })+
    };
}

impl sqlparser::dialect::Dialect for Dialect {
    // The parser asks for this before it reads ClickHouse's types or PostgreSQL's `OPERATOR(...)`.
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

    fn ignores_wildcard_escapes(&self) -> bool {
        true
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        PostgreSqlDialect {}.get_next_precedence(parser)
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

    supports! {
        allow_extract_custom allow_extract_single_quotes supports_array_typedef_with_brackets supports_comma_separated_trim
        supports_filter_during_aggregation supports_group_by_expr supports_group_by_with_modifier supports_limit_by supports_limit_comma
        supports_nested_comments supports_numeric_literal_underscores supports_prewhere supports_select_wildcard_exclude
        supports_string_escape_constant supports_table_versioning supports_unicode_string_literal
    }
}
