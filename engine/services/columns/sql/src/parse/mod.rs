//! Parses statements. The `sqlparser` crate parses queries and expressions. The enclosing statements are parsed here,
//! so that no clause is accepted and then silently ignored.

mod alter;
mod clickhouse;
mod connection;
mod definition;
mod dialect;
mod locks;
mod postgres;
mod precedence;
mod session;
mod tokens;
mod types;
mod views;
mod writes;

use crate::{
    Command, Error, ErrorKind, Name, Result, SqlType, Statement, Type, quote,
    statement::{Assignment, Change, CopyOptions, ForcedNulls, Parsed, Select, Target},
};
pub(crate) use clickhouse::{SCALAR_QUOTE, Strictness};
pub(crate) use definition::zero;
pub use dialect::Dialect;
pub(crate) use locks::UNCHANGED;
pub(crate) use postgres::{EXCLUSIONS, VARIADIC};
pub(crate) use precedence::{DISTINCT, NOT_DISTINCT};
use sqlparser::{
    ast::{self, Ident},
    keywords::Keyword,
    parser::{Parser, ParserError},
    tokenizer::{Location, Span, Token, TokenWithSpan},
};
pub(crate) use types::type_of;

/// The maximum size of the SQL text.
const MAX_BYTES: usize = 16 << 20;
/// The maximum nesting depth of parentheses and subqueries.
const MAX_NESTING: usize = 48;
/// The maximum length of an operator chain, such as `a OR b OR ...`. Each operator adds a level to the syntax tree.
const MAX_CHAIN: usize = 4000;

impl From<ParserError> for Error {
    fn from(error: ParserError) -> Error {
        match error {
            ParserError::TokenizerError(message) | ParserError::ParserError(message) => {
                let (description, location) =
                    message.rsplit_once(" at Line: ").unwrap_or((&message, ""));
                let location = location
                    .split_once(", Column: ")
                    .map_or(String::new(), |(line, column)| {
                        format!(" at line {line}, column {column}")
                    });
                let description = description
                    .replace("Expected:", "expected")
                    .replace("found: EOF", "found end of input")
                    .replace("found:", "found");
                ErrorKind::Syntax.because(format!(
                    "syntax error{location}: {}",
                    description.chars().take(200).collect::<String>()
                ))
            }
            ParserError::RecursionLimitExceeded => too_deep(),
        }
    }
}

fn too_deep() -> Error {
    ErrorKind::Limit.because(format!(
        "the statement is nested more than {MAX_NESTING} levels deep"
    ))
}

/// Parses semicolon-separated statements, each with the name in its `FORMAT` clause, if any. To execute them, use
/// [`parse_in`], which also returns their settings, and the commands that a [`Statement`] cannot represent.
pub fn parse(text: &str, dialect: Dialect) -> Result<Vec<(Statement, Option<String>)>> {
    let statements = parse_in(text, dialect, None)?.into_iter();
    statements
        .map(|parsed| Ok((parsed.command.into_statement()?, parsed.format)))
        .collect()
}

/// Parses semicolon-separated statements. If a database is given, tables in any other database are rejected.
pub fn parse_in(text: &str, dialect: Dialect, database: Option<&str>) -> Result<Vec<Parsed>> {
    let mut reader = Reader::new(text, &dialect)?;
    reader.database = database;

    let mut statements = Vec::new();
    loop {
        while reader.parser.consume_token(&Token::SemiColon) {}
        if reader.is_at_end() {
            return Ok(statements);
        }
        let command = reader.command()?;
        reader.settings()?;
        let format = if reader.takes("FORMAT") {
            Some(reader.word()?)
        } else {
            None
        };
        reader.settings()?;
        if !reader.is_at_end() {
            return Err(reader.unexpected("the end of the statement"));
        }
        statements.push(Parsed {
            command,
            format,
            settings: std::mem::take(&mut reader.settings),
            assignments: std::mem::take(&mut reader.assignments),
            forced_nulls: std::mem::take(&mut reader.forced_nulls),
        });
    }
}

/// Parses a table name as it would appear in a statement.
pub fn parse_name(text: &str) -> Result<Name> {
    Reader::parse_all(text, Reader::name)
}

/// Parses a type name.
pub fn parse_type(text: &str) -> Result<Type> {
    parse_sql_type(text).map(|ty| ty.ty)
}

/// Parses a type name, and keeps its refinement.
pub fn parse_sql_type(text: &str) -> Result<SqlType> {
    Reader::parse_all(text, |reader| {
        Ok(type_of(&reader.parser.parse_data_type()?)?.0)
    })
}

/// Parses the parts of a qualified name.
pub(crate) fn parse_identifiers(text: &str) -> Result<Vec<String>> {
    let name = Reader::parse_all(text, |reader| Ok(reader.parser.parse_object_name(false)?))?;
    Ok(identifiers(&name)
        .map(|part| Dialect::Postgres.fold(part))
        .collect())
}

pub(crate) fn parse_query(text: &str, dialect: Dialect) -> Result<Select> {
    Reader::new(text, &dialect)?.select()
}

/// Renames a column in the text of an expression.
pub fn rename_column(text: &str, dialect: Dialect, old: &str, new: &str) -> Result<String> {
    let reader = Reader::new(text, &dialect)?;
    let mut renamed = String::new();
    let mut copied = 0;
    for at in (0..).take_while(|at| reader.parser.token_at(*at).token != Token::EOF) {
        let TokenWithSpan { token, span } = reader.parser.token_at(at);
        let is_name =
            matches!(token, Token::Word(word) if dialect.fold(&word.to_ident(*span)) == old);
        let is_type = at > 0 && reader.parser.token_at(at - 1).token == Token::DoubleColon;
        if is_name
            && !is_type
            && !matches!(
                reader.parser.token_at(at + 1).token,
                Token::LParen | Token::SingleQuotedString(_)
            )
        {
            renamed += &text[copied..reader.offset(span.start)];
            renamed += &quote(new);
            copied = reader.offset(span.end);
        }
    }
    Ok(renamed + &text[copied..])
}

pub(crate) fn parse_expression(text: &str) -> Result<ast::Expr> {
    Reader::parse_all(text, |reader| Ok(reader.parser.parse_expr()?))
}

/// Returns the keywords of the parser, in lowercase.
pub fn keywords() -> impl Iterator<Item = String> {
    sqlparser::keywords::ALL_KEYWORDS
        .iter()
        .map(|word| word.to_lowercase())
}

impl Dialect {
    /// Returns the name that an identifier denotes, after case folding.
    pub(crate) fn fold(self, identifier: &Ident) -> String {
        match (self, identifier.quote_style) {
            (Dialect::Postgres, None) => identifier.value.to_lowercase(),
            _ => identifier.value.clone(),
        }
    }

    /// Parses `table`, `schema.table` or `database.schema.table`. If `database` is given, no other database may be
    /// named.
    pub(crate) fn table_name<'i>(
        self,
        parts: impl IntoIterator<Item = &'i Ident>,
        database: Option<&str>,
    ) -> Result<Name> {
        let parts: Vec<String> = parts.into_iter().map(|part| self.fold(part)).collect();
        if parts.iter().any(String::is_empty) {
            return Err(ErrorKind::Syntax.because("a quoted identifier must not be empty"));
        }

        match (&parts[..], database) {
            ([table], _) => Ok(Name::new("", table)),
            ([other, _, _], Some(own)) if !other.eq_ignore_ascii_case(own) => Err(ErrorKind::Unsupported.because(format!(
                "cross-database references are not supported: {} is not in the current database, {}",
                parts.join("."),
                quote(own)
            ))),
            ([schema, table] | [_, schema, table], _) => Ok(Name::new(schema, table)),
            _ => Err(ErrorKind::Syntax.because(format!("{} is not a valid table name", parts.join(".")))),
        }
    }
}

/// Returns the identifiers of a name. The supported dialects have no other kinds of name parts.
pub(crate) fn identifiers(name: &ast::ObjectName) -> impl Iterator<Item = &Ident> {
    name.0.iter().filter_map(ast::ObjectNamePart::as_ident)
}

/// Rejects input whose syntax tree would be deep enough to overflow the stack.
fn check_depth(tokens: &[TokenWithSpan]) -> Result<()> {
    // For each open parenthesis: the tokens since the last comma, and the chained set operations.
    let mut levels = vec![(0, 0)];
    for token in tokens {
        let level = levels.last_mut().expect("the first one stays");
        match &token.token {
            Token::LParen | Token::LBracket => levels.push((0, 0)),
            Token::RParen | Token::RBracket => levels.truncate((levels.len() - 1).max(1)),
            Token::Comma => level.0 = 0,
            Token::SemiColon => *level = (0, 0),
            Token::Word(word)
                if matches!(
                    word.keyword,
                    Keyword::UNION | Keyword::EXCEPT | Keyword::INTERSECT | Keyword::MINUS
                ) =>
            {
                *level = (0, level.1 + 4)
            }
            Token::Word(word) if word.keyword == Keyword::NoKeyword => {}
            Token::Whitespace(_) | Token::Number(..) | Token::SingleQuotedString(_) => {}
            _ => level.0 += 1,
        }
        if levels.len() > MAX_NESTING {
            return Err(too_deep());
        }
        if levels
            .iter()
            .map(|(operators, queries)| operators + queries)
            .sum::<usize>()
            > MAX_CHAIN
        {
            return Err(ErrorKind::Limit.because(format!(
                "the statement chains more than {MAX_CHAIN} operators; use IN for a long list"
            )));
        }
    }
    Ok(())
}

struct Reader<'a> {
    parser: Parser<'a>,
    text: &'a str,
    dialect: Dialect,
    database: Option<&'a str>,
    /// The settings and assignments of the current statement. See [`Parsed`].
    settings: Vec<(String, String)>,
    assignments: Vec<Assignment>,
    forced_nulls: ForcedNulls,
}

impl<'a> Reader<'a> {
    fn new(text: &'a str, dialect: &'a Dialect) -> Result<Reader<'a>> {
        if text.len() > MAX_BYTES {
            return Err(ErrorKind::Limit.because(format!(
                "the SQL text exceeds {MAX_BYTES} bytes; load large numbers of rows with COPY or a file import"
            )));
        }
        let text = text.trim_start_matches('\u{feff}');
        let mut tokens = tokens::tokenize(text, *dialect)?;
        check_depth(&tokens)?;
        types::respell(&mut tokens);
        Ok(Reader {
            parser: Parser::new(dialect)
                .with_recursion_limit(MAX_NESTING)
                .with_tokens_with_locations(tokens),
            text,
            dialect: *dialect,
            database: None,
            settings: Vec::new(),
            forced_nulls: ForcedNulls::default(),
            assignments: Vec::new(),
        })
    }

    fn parse_all<T>(text: &'a str, read: impl FnOnce(&mut Reader<'a>) -> Result<T>) -> Result<T> {
        let mut reader = Reader::new(text, &Dialect::Postgres)?;
        let read = read(&mut reader)?;
        match reader.parser.peek_token_ref().token {
            Token::EOF => Ok(read),
            _ => Err(reader.unexpected("end of input")),
        }
    }

    /// Returns the byte offset of a location in the text.
    fn offset(&self, location: Location) -> usize {
        let lines = self
            .text
            .split_inclusive('\n')
            .take(location.line.saturating_sub(1) as usize);
        let start: usize = lines.map(str::len).sum();
        let before = self.text[start..]
            .chars()
            .take(location.column.saturating_sub(1) as usize);
        start + before.map(char::len_utf8).sum::<usize>()
    }

    /// Runs `read`, and also returns the text that it consumed.
    fn with_text<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, String)> {
        let start = self.offset(self.parser.peek_token_ref().span.start);
        let read = read(self)?;
        let end = self.offset(self.parser.token_at(self.parser.index() - 1).span.end);
        Ok((
            read,
            self.text.get(start..end).unwrap_or_default().to_owned(),
        ))
    }

    fn integer(&mut self) -> Result<i64> {
        Ok(Type::Int64.read(&self.setting()?)?.int() as i64)
    }

    fn sees_number(&self) -> bool {
        matches!(
            self.parser.peek_token_ref().token,
            Token::Number(..) | Token::Minus
        )
    }

    fn is_at_end(&self) -> bool {
        matches!(
            self.parser.peek_token_ref().token,
            Token::EOF | Token::SemiColon
        )
    }

    fn unexpected(&self, expected: &str) -> Error {
        let error = self
            .parser
            .expected_ref::<()>(expected, self.parser.peek_token_ref());
        error.expect_err("it only makes errors").into()
    }

    /// Returns whether these words come next.
    fn sees(&self, words: &str) -> bool {
        words.split(' ').enumerate().all(|(at, keyword)| matches!(&self.parser.peek_nth_token_ref(at).token, Token::Word(word) if word.quote_style.is_none() && word.value.eq_ignore_ascii_case(keyword)))
    }

    /// Consumes these words if they come next.
    fn takes(&mut self, words: &str) -> bool {
        let is_there = self.sees(words);
        words
            .split(' ')
            .filter(|_| is_there)
            .for_each(|_| self.parser.advance_token());
        is_there
    }

    fn expect(&mut self, words: &str) -> Result<()> {
        if self.takes(words) {
            Ok(())
        } else {
            Err(self.unexpected(words))
        }
    }

    /// Rejects the next clause if it begins with one of these keywords.
    fn reject(&self, clauses: &[&str]) -> Result<()> {
        clauses
            .iter()
            .find(|words| self.sees(words))
            .map_or(Ok(()), |words| Err(Error::unsupported(words)))
    }

    fn word(&mut self) -> Result<String> {
        Ok(self.dialect.fold(&self.parser.parse_identifier()?))
    }

    fn name(&mut self) -> Result<Name> {
        let name = self.parser.parse_object_name(false)?;
        self.dialect.table_name(identifiers(&name), self.database)
    }

    /// Parses a word, a number or a string literal.
    fn setting(&mut self) -> Result<String> {
        let sign = if self.parser.consume_token(&Token::Minus) {
            "-"
        } else {
            ""
        };
        let text = match &self.parser.peek_token_ref().token {
            Token::Word(word) => self.dialect.fold(&word.to_ident(Span::empty())),
            Token::Number(text, _)
            | Token::SingleQuotedString(text)
            | Token::EscapedStringLiteral(text) => text.clone(),
            Token::DollarQuotedString(text) => text.value.clone(),
            _ => return Err(self.unexpected("a value")),
        };
        self.parser.advance_token();
        Ok(format!("{sign}{text}"))
    }

    fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![read(self)?];
        while self.parser.consume_token(&Token::Comma) {
            items.push(read(self)?);
        }
        Ok(items)
    }

    fn enclosed<T>(&mut self, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.parser.expect_token(&Token::LParen)?;
        let read = read(self)?;
        self.parser.expect_token(&Token::RParen)?;
        Ok(read)
    }

    fn sees_parenthesis(&self) -> bool {
        self.parser.peek_token_ref().token == Token::LParen
    }

    /// Parses ClickHouse's `SETTINGS` clause.
    fn settings(&mut self) -> Result<()> {
        if self.takes("SETTINGS") {
            let settings = self.list(|reader| {
                let name = reader.word()?;
                reader.parser.expect_token(&Token::Eq)?;
                Ok((name, reader.setting()?))
            })?;
            self.settings.extend(settings);
        }
        Ok(())
    }

    fn select(&mut self) -> Result<Select> {
        let first = self.parser.index();
        let query = self.parser.parse_query()?;
        let has_word = |keyword: &str| {
            (first..self.parser.index())
                .any(|at| precedence::is_word(&self.parser.token_at(at).token, keyword))
        };
        Ok(Select {
            query,
            claim: None,
            has_select: has_word("SELECT"),
            uses_sequences: has_word("nextval") || has_word("setval"),
        })
    }

    fn command(&mut self) -> Result<Command> {
        if self.sees("WITH") && self.sees_write_after_with() {
            return self.write_after_with();
        }
        if ["SELECT", "WITH", "VALUES"]
            .iter()
            .any(|word| self.sees(word))
            || self.sees_parenthesis()
        {
            let select = self.select()?;
            return Reader::query_command(self.with_claim(select)?);
        }
        let Token::Word(first) = self.parser.peek_token().token else {
            return Err(self.unexpected("a statement, such as SELECT"));
        };
        self.parser.advance_token();

        let first = first.value.to_uppercase();
        let statement = match first.as_str() {
            "INSERT" => return self.insert(),
            "UPDATE" => return self.update(),
            "DELETE" => return self.delete(),
            "MERGE" => return self.merge(),
            "CREATE" => return self.create(),
            "ALTER" => return self.alter(),
            "RENAME" => return self.rename(),
            "DROP" => return self.drop(),
            "COMMENT" => return self.comment(),
            "REFRESH" => return self.refresh(),
            "DECLARE" | "FETCH" | "MOVE" | "CLOSE" | "PREPARE" | "EXECUTE" => {
                return self.connection_command(&first).map(Command::Connection);
            }
            "TABLE" => Statement::Query(everything(&Target {
                table: self.name()?,
                columns: Vec::new(),
            })?),
            "EXPLAIN" if self.takes("ANALYZE") => Statement::Analyze(self.select()?),
            "EXPLAIN" => Statement::Explain(self.select()?),
            "COPY" => self.copy()?,
            "TRUNCATE" => {
                self.takes("TABLE");
                self.takes("ONLY");
                let tables = self.list(|reader| reader.name().map(delete_all))?;
                let _ = self.takes("RESTRICT") || self.takes("CONTINUE IDENTITY");
                Statement::Truncate(tables)
            }
            _ => self.about_the_session(&first)?,
        };
        Ok(Command::Basic(statement))
    }

    fn target(&mut self) -> Result<Target> {
        let table = self.name()?;
        Ok(Target {
            table,
            columns: self.column_list()?,
        })
    }

    /// Parses column names in parentheses, if they come next.
    fn column_list(&mut self) -> Result<Vec<String>> {
        let opens_query = matches!(&self.parser.peek_nth_token_ref(1).token, Token::Word(word) if matches!(word.keyword, Keyword::SELECT | Keyword::WITH | Keyword::VALUES));
        if self.sees_parenthesis() && !opens_query {
            self.enclosed(|reader| reader.list(Reader::word))
        } else {
            Ok(Vec::new())
        }
    }

    fn copy(&mut self) -> Result<Statement> {
        let query = if self.sees_parenthesis() {
            self.enclosed(Reader::select)?
        } else {
            match self.target()? {
                target if self.takes("FROM STDIN") => {
                    return Ok(Statement::CopyIn(target, self.copy_options()?));
                }
                target => everything(&target)?,
            }
        };
        if !self.takes("TO STDOUT") {
            return Err(ErrorKind::Unsupported.because("COPY supports only FROM STDIN and TO STDOUT; use \\copy in psql, or engine columns import"));
        }

        let options = self.copy_options()?;
        if !self.forced_nulls.null.is_empty() || !self.forced_nulls.not_null.is_empty() {
            return Err(
                ErrorKind::Invalid.because("FORCE_NULL and FORCE_NOT_NULL apply only to COPY FROM")
            );
        }
        Ok(Statement::CopyOut(query, options))
    }

    /// Parses `COPY` options, in parentheses or in the older form without them.
    fn copy_options(&mut self) -> Result<CopyOptions> {
        self.takes("WITH");
        let mut options = CopyOptions {
            format: "text".into(),
            ..CopyOptions::default()
        };
        let is_enclosed = self.parser.consume_token(&Token::LParen);
        let mut specified = Vec::new();
        while !self.is_at_end() && self.parser.peek_token_ref().token != Token::RParen {
            let option = self.word()?.to_lowercase();
            if specified.contains(&option) {
                return Err(
                    ErrorKind::Syntax.because(format!("COPY option {option} is specified twice"))
                );
            }
            specified.push(option.clone());

            if is_enclosed
                && self.dialect == Dialect::Postgres
                && matches!(&*option, "force_null" | "force_not_null")
            {
                let columns = self.enclosed(|reader| reader.list(Reader::word))?;
                if option == "force_null" {
                    self.forced_nulls.null = columns;
                } else {
                    self.forced_nulls.not_null = columns;
                }
                let _ = self.parser.consume_token(&Token::Comma);
                continue;
            }
            self.takes("AS");
            let is_bare = matches!(
                self.parser.peek_token_ref().token,
                Token::Comma | Token::RParen
            ) || !is_enclosed && matches!(&*option, "csv" | "binary" | "header");
            match (
                option.as_str(),
                if is_bare {
                    "true".into()
                } else {
                    self.setting()?
                },
            ) {
                ("csv" | "binary", _) if is_bare => options.format = option,
                ("format", format) => options.format = format.to_lowercase(),
                ("delimiter", delimiter) if delimiter.len() == 1 => {
                    options.delimiter = delimiter.bytes().next()
                }
                ("null", null) => options.null = Some(null),
                ("header", header) => options.header = Type::Bool.read(&header)? == true.into(),
                ("quote" | "escape", quote) if quote == "\"" => {}
                ("encoding", encoding)
                    if encoding.replace('-', "").eq_ignore_ascii_case("utf8") => {}
                ("freeze", _) => {}
                (_, value) => {
                    return Err(Error::unsupported(format!(
                        "COPY option {option} '{value}'"
                    )));
                }
            }
            let _ = self.parser.consume_token(&Token::Comma);
        }
        if is_enclosed {
            self.parser.expect_token(&Token::RParen)?;
        }

        check_copy_options(&options, &specified)?;
        Ok(options)
    }
}

/// Rejects options that do not apply to the format.
fn check_copy_options(options: &CopyOptions, specified: &[String]) -> Result<()> {
    let format = &options.format;
    let is_text = ["text", "csv", "tsv", "tabseparated"]
        .iter()
        .any(|known| format.starts_with(known));
    let misplaced = specified.iter().find(|option| match option.as_str() {
        "quote" | "escape" => !format.starts_with("csv"),
        "force_null" | "force_not_null" => format != "csv",
        "delimiter" | "null" => !is_text,
        "header" => options.header && !is_text,
        _ => false,
    });
    misplaced.map_or(Ok(()), |option| {
        Err(Error::unsupported(format!(
            "COPY option {option} with format {format}"
        )))
    })
}

/// Returns a change that deletes all rows.
fn delete_all(table: Name) -> Change {
    Change {
        table,
        alias: None,
        assignments: Vec::new(),
        condition: None,
    }
}

fn everything(Target { table, columns }: &Target) -> Result<Select> {
    // Always quote, since a column may be named `current_date`.
    let quote = |name: &str| format!("\"{}\"", name.replace('"', "\"\""));
    let columns = if columns.is_empty() {
        "*".into()
    } else {
        columns
            .iter()
            .map(|column| quote(column))
            .collect::<Vec<_>>()
            .join(", ")
    };
    let schema = if table.schema.is_empty() {
        String::new()
    } else {
        quote(&table.schema) + "."
    };
    Reader::parse_all(
        &format!("SELECT {columns} FROM {schema}{}", quote(&table.table)),
        Reader::select,
    )
}
