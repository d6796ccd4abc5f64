//! `CREATE`.

use super::{Dialect, Reader, type_of};
use crate::{
    Command, Error, ErrorKind, Field, Name, Result, SqlType, Statement, Subtype, Type,
    command::{
        ColumnOptions, Constraint, Identity, KeyKind, Lifetime, SequenceOptions, TableChange,
        TableOptions,
    },
    statement::{ColumnDefinition, Create, IfAbsent, IfThere, Select},
    time::Interval,
};
use sqlparser::{
    ast::{DataType, EnumMember, Expr, SetExpr},
    tokenizer::Token,
};

impl Reader<'_> {
    pub(super) fn if_there(&mut self) -> IfThere {
        if self.takes("IF NOT EXISTS") {
            IfThere::Skip
        } else {
            IfThere::Fail
        }
    }

    pub(super) fn if_absent(&mut self) -> IfAbsent {
        if self.takes("IF EXISTS") {
            IfAbsent::Skip
        } else {
            IfAbsent::Fail
        }
    }

    pub(super) fn skip_to_end(&mut self) {
        while !self.is_at_end() {
            self.parser.advance_token();
        }
    }

    /// Rejects a statement as unsupported, naming its first words.
    pub(super) fn reject_object<T>(&self, verb: &str) -> Result<T> {
        Err(Error::unsupported(format!(
            "{verb} {}",
            self.parser
                .peek_token_ref()
                .token
                .to_string()
                .to_uppercase()
        )))
    }

    pub(super) fn create(&mut self) -> Result<Command> {
        let replaces = self.takes("OR REPLACE");
        if !replaces && self.takes_schema("CREATE")? {
            return self.create_schema().map(Command::Basic);
        }
        if self.takes("INDEX") {
            self.skip_to_end();
            let notice =
                "no index was created: queries skip rows using the table's ORDER BY and zone maps";
            return Ok(Command::Basic(Statement::Nothing(
                "CREATE INDEX",
                Some(notice),
            )));
        }
        if self.takes("UNIQUE INDEX") {
            return self.create_unique_index();
        }

        // An unlogged table is an ordinary one, which is at least as durable.
        let is_temporary = !self.takes("UNLOGGED")
            && ["TEMP", "TEMPORARY", "LOCAL TEMP", "LOCAL TEMPORARY"]
                .iter()
                .any(|words| self.takes(words));
        let lifetime = if is_temporary {
            Lifetime::Session
        } else {
            Lifetime::Permanent
        };
        let kinds = ["TABLE", "VIEW", "MATERIALIZED VIEW", "SEQUENCE"];
        let Some(kind) = kinds.into_iter().find(|kind| self.takes(kind)) else {
            return self.reject_object("CREATE");
        };
        let if_there = if replaces {
            IfThere::Replace
        } else {
            self.if_there()
        };
        match kind {
            "TABLE" => self.create_table(if_there, lifetime),
            "SEQUENCE" if is_temporary || replaces => {
                Err(Error::unsupported("a temporary or replaced sequence"))
            }
            "SEQUENCE" => Ok(Command::CreateSequence(
                self.name()?,
                if_there,
                self.sequence_options()?,
            )),
            _ => self.create_view(if_there, lifetime, kind != "VIEW"),
        }
    }

    fn create_unique_index(&mut self) -> Result<Command> {
        self.takes("CONCURRENTLY");
        let if_there = self.if_there();
        let name = (!self.sees("ON")).then(|| self.word()).transpose()?;
        self.expect("ON")?;
        self.takes("ONLY");
        let table = self.name()?;
        self.takes("USING btree");
        let key = Constraint::Key(name, KeyKind::Index, self.key_columns()?);
        self.reject(&["WHERE", "NULLS NOT DISTINCT"])?;
        Ok(Command::Alter(
            table,
            IfAbsent::Fail,
            vec![TableChange::AddConstraint(key, if_there)],
        ))
    }

    fn create_table(&mut self, if_there: IfThere, lifetime: Lifetime) -> Result<Command> {
        let mut create = without_columns(self.name()?, if_there);
        let mut options = TableOptions {
            lifetime,
            ..TableOptions::default()
        };
        if self.parser.consume_token(&Token::LParen) && !self.parser.consume_token(&Token::RParen) {
            self.list(|reader| reader.table_element(&mut create, &mut options))?;
            self.parser.expect_token(&Token::RParen)?;
        }
        while self.table_option(&mut create, &mut options)? {}
        if self.takes("AS") {
            create.query = Some(self.select()?);
            options.is_empty = !self.takes("WITH DATA") && self.takes("WITH NO DATA");
        }

        create.has_keys = options
            .constraints
            .iter()
            .any(|constraint| !matches!(constraint, Constraint::Check(..)));
        for constraint in &mut options.constraints {
            if let Constraint::Key(_, KeyKind::Primary, columns) = constraint {
                if create.sort_by.is_empty() {
                    create.sort_by.clone_from(columns);
                }
                for column in &mut create.columns {
                    column.field.nullable &= self.dialect == Dialect::ClickHouse
                        || !columns.contains(&column.field.name);
                }
            }
        }
        // ClickHouse's primary key is only a sort order.
        options.constraints.retain(|constraint| {
            self.dialect == Dialect::Postgres || !matches!(constraint, Constraint::Key(..))
        });
        Ok(Command::CreateTable(create, options))
    }

    /// Turns a query into a command. `SELECT INTO` creates a table.
    pub(super) fn query_command(mut select: Select) -> Result<Command> {
        let SetExpr::Select(body) = &mut *select.query.body else {
            return Ok(Statement::Query(select).into());
        };
        let Some(into) = body.into.take() else {
            return Ok(Statement::Query(select).into());
        };
        let parts = match &into.targets[..] {
            [Expr::Identifier(table)] => std::slice::from_ref(table),
            [Expr::CompoundIdentifier(parts)] => parts,
            _ => return Err(ErrorKind::Syntax.because("SELECT INTO requires one table name")),
        };
        let name = Dialect::Postgres.table_name(parts.iter(), None)?;
        let lifetime = if into.temporary {
            Lifetime::Session
        } else {
            Lifetime::Permanent
        };
        let create = Create {
            query: Some(select),
            ..without_columns(name, IfThere::Fail)
        };
        Ok(Command::CreateTable(
            create,
            TableOptions {
                lifetime,
                ..TableOptions::default()
            },
        ))
    }

    /// Consumes the keyword for a schema, which is `DATABASE` in ClickHouse.
    pub(super) fn takes_schema(&mut self, verb: &str) -> Result<bool> {
        if self.dialect == Dialect::Postgres && self.sees("DATABASE") {
            return Err(ErrorKind::Unsupported.because(format!(
                "{verb} DATABASE is not supported: all database names refer to the same tables; use {verb} SCHEMA"
            )));
        }
        Ok(self.takes("SCHEMA") || self.takes("DATABASE"))
    }

    pub(super) fn schema_name(&mut self) -> Result<Name> {
        let schema = self
            .dialect
            .table_name([&self.parser.parse_identifier()?], None)?;
        Ok(Name::new("", "").within(&schema.table))
    }

    fn create_schema(&mut self) -> Result<Statement> {
        let if_there = self.if_there();
        // If no name is given, a schema is named after its owner.
        self.takes("AUTHORIZATION");
        let name = self.schema_name()?;

        // Both clauses are ignored: schemas have no owners, and exist on every node.
        if self.takes("AUTHORIZATION") || self.takes("ON CLUSTER") {
            self.word()?;
        }
        if self.takes("ENGINE") {
            let _ = self.parser.consume_token(&Token::Eq);
            if !self.takes("Atomic") && !self.takes("Ordinary") {
                return self.reject_object("the database engine");
            }
        }
        if self.takes("COMMENT") {
            self.setting()?;
        }
        Ok(Statement::Create(without_columns(name, if_there)))
    }

    /// Parses a column, a constraint or `LIKE`. `key` and `index` are column names here, not MySQL constraints.
    fn table_element(&mut self, create: &mut Create, options: &mut TableOptions) -> Result<()> {
        if self.takes("LIKE") {
            if !create.columns.is_empty() || options.like.is_some() {
                return Err(Error::unsupported("LIKE after other columns"));
            }
            options.like = Some((self.name()?, self.takes("INCLUDING ALL")));
            return self
                .reject(&["INCLUDING", "EXCLUDING"])
                .map_err(|error| error.at("LIKE supports only INCLUDING ALL"));
        }
        if self.sees_constraint() {
            options.constraints.push(self.constraint(None)?);
            return Ok(());
        }
        let (column, column_options) = self.column(&mut options.constraints)?;
        create.columns.push(column);
        options.columns.push(column_options);
        Ok(())
    }

    pub(super) fn sees_constraint(&self) -> bool {
        [
            "CONSTRAINT",
            "PRIMARY KEY",
            "UNIQUE",
            "FOREIGN KEY",
            "CHECK",
            "REFERENCES",
        ]
        .iter()
        .any(|words| self.sees(words))
    }

    /// Parses a constraint of a table, or of the given column.
    pub(super) fn constraint(&mut self, column: Option<&str>) -> Result<Constraint> {
        let name = self.takes("CONSTRAINT").then(|| self.word()).transpose()?;
        let columns = |reader: &mut Self| {
            column.map_or_else(
                || reader.key_columns(),
                |column| Ok(vec![column.to_owned()]),
            )
        };
        let constraint = if self.takes("PRIMARY KEY") {
            Constraint::Key(name, KeyKind::Primary, columns(self)?)
        } else if self.takes("UNIQUE") {
            self.reject(&["NULLS NOT DISTINCT"])?;
            Constraint::Key(name, KeyKind::Unique, columns(self)?)
        } else if self.takes("CHECK") {
            let mut condition =
                self.parser
                    .parse_subexpr(if self.dialect == Dialect::Postgres {
                        u8::MAX
                    } else {
                        0
                    })?;
            while let Expr::Nested(inner) = condition {
                condition = *inner;
            }
            Constraint::Check(name, format!("({condition})"))
        } else {
            if column.is_none() {
                self.expect("FOREIGN KEY")?;
                self.key_columns()?;
            }
            self.references()?;
            Constraint::Unenforced
        };

        let mut is_enforced = true;
        let timing = [
            "DEFERRABLE",
            "INITIALLY DEFERRED",
            "INITIALLY IMMEDIATE",
            "NOT VALID",
        ];
        if !matches!(constraint, Constraint::Unenforced) {
            // A deferred key can hold duplicates between statements, so it is not checked.
            is_enforced = !self.sees("DEFERRABLE") && !self.sees("INITIALLY DEFERRED");
            self.reject(&["NOT VALID"])?;
        }
        while timing
            .iter()
            .chain(&["NOT DEFERRABLE"])
            .any(|words| self.takes(words))
        {}
        Ok(if !self.takes("NOT ENFORCED") && is_enforced {
            constraint
        } else {
            Constraint::Unenforced
        })
    }

    /// Parses the target of a foreign key. Actions that change other rows are rejected, because it is not enforced.
    fn references(&mut self) -> Result<()> {
        self.expect("REFERENCES")?;
        self.target()?;
        let _ = self.takes("MATCH FULL") || self.takes("MATCH SIMPLE");
        while let Some(event) = ["ON DELETE", "ON UPDATE"]
            .into_iter()
            .find(|event| self.takes(event))
        {
            if !self.takes("NO ACTION") && !self.takes("RESTRICT") {
                let actions = ["CASCADE", "SET NULL", "SET DEFAULT"];
                let action = actions.into_iter().find(|action| self.sees(action));
                return Err(action.map_or_else(
                    || self.unexpected("an action"),
                    |action| Error::unsupported(format!("{event} {action}")),
                ));
            }
        }
        Ok(())
    }

    fn key_columns(&mut self) -> Result<Vec<String>> {
        self.enclosed(|reader| {
            reader.list(|reader| {
                let column = reader.word()?;
                if reader.sees_parenthesis() {
                    return Err(Error::unsupported("a key on an expression"));
                }
                let _ = reader.takes("ASC") || reader.takes("DESC");
                Ok(column)
            })
        })
    }

    /// Parses a table option after the columns. Returns whether there was one.
    pub(super) fn table_option(
        &mut self,
        create: &mut Create,
        options: &mut TableOptions,
    ) -> Result<bool> {
        let is_clickhouse = self.dialect == Dialect::ClickHouse;
        if self.takes("ENGINE") {
            self.engine(options)?;
        } else if self.takes("ORDER BY") {
            create.sort_by = self.sorting_clause()?;
        } else if self.takes("PRIMARY KEY") {
            // Beside `ORDER BY`, it only selects the columns of ClickHouse's index.
            let key = self.sorting_clause()?;
            if create.sort_by.is_empty() {
                create.sort_by = key;
            }
        } else if is_clickhouse && self.takes("PARTITION BY") {
            options.partition_by = self.partition_key()?;
        } else if is_clickhouse && self.takes("TTL") {
            options.ttl = Some(self.with_text(|reader| Ok(reader.parser.parse_expr()?))?.1);
            self.takes("DELETE");
        } else if is_clickhouse && self.sees("SETTINGS") {
            self.settings()?;
        } else if is_clickhouse && self.takes("COMMENT") {
            options.comment = Some(self.setting()?);
        } else if options.lifetime == Lifetime::Session && self.takes("ON COMMIT DROP") {
            options.lifetime = Lifetime::Transaction;
        } else if self.takes("WITH") {
            create.history = Some(self.history()?);
        } else if !self.takes("ON COMMIT PRESERVE ROWS") {
            self.reject(&[
                "TTL",
                "PARTITION BY",
                "LIKE",
                "INHERITS",
                "ON CLUSTER",
                "SAMPLE BY",
                "ON COMMIT DELETE ROWS",
            ])?;
            return Ok(false);
        }
        Ok(true)
    }

    fn engine(&mut self, options: &mut TableOptions) -> Result<()> {
        let _ = self.parser.consume_token(&Token::Eq);
        let engine = self.word()?;
        let mut arguments = Vec::new();
        if self.parser.consume_token(&Token::LParen) && !self.parser.consume_token(&Token::RParen) {
            arguments = self.list(Reader::setting)?;
            self.parser.expect_token(&Token::RParen)?;
        }
        match engine.to_lowercase().as_str() {
            "mergetree" | "replicatedmergetree" | "memory" | "log" | "tinylog" | "stripelog" => {}
            "replacingmergetree" if arguments.len() <= 1 => {
                options.replacing = Some(arguments.pop())
            }
            _ => return Err(Error::unsupported(format!("table engine {engine}"))),
        }
        Ok(())
    }

    /// Parses a partition key, and returns it as a list of expressions without parentheses.
    fn partition_key(&mut self) -> Result<Option<String>> {
        self.takes("tuple");
        if self.parser.consume_tokens(&[Token::LParen, Token::RParen]) {
            return Ok(None);
        }

        let (key, text) = self.with_text(|reader| Ok(reader.parser.parse_expr()?))?;
        let list = text
            .strip_prefix('(')
            .and_then(|text| text.strip_suffix(')'));
        Ok(Some(match (key, list) {
            (Expr::Tuple(_), Some(list)) => list.to_owned(),
            _ => text,
        }))
    }

    fn sorting_clause(&mut self) -> Result<Vec<String>> {
        if self.parser.consume_tokens(&[Token::LParen, Token::RParen]) {
            return Ok(Vec::new());
        }
        let keys = self.list(|reader| Ok(reader.parser.parse_expr()?))?;
        self.sorting_key(keys)
    }

    fn sorting_key(&self, keys: impl IntoIterator<Item = Expr>) -> Result<Vec<String>> {
        let mut columns = Vec::new();
        for key in keys {
            match key {
                Expr::Identifier(column) => columns.push(self.dialect.fold(&column)),
                Expr::Nested(key) => columns.extend(self.sorting_key([*key])?),
                Expr::Tuple(keys) => columns.extend(self.sorting_key(keys)?),
                other if other.to_string().eq_ignore_ascii_case("tuple()") => {}
                other => {
                    return Err(Error::unsupported(format!(
                        "sorting a table by expression {other}"
                    )));
                }
            }
        }
        Ok(columns)
    }

    /// Parses `(history = '7 days')`.
    pub(super) fn history(&mut self) -> Result<i64> {
        self.enclosed(|reader| {
            reader.expect("history")?;
            reader.parser.expect_token(&Token::Eq)?;
            let packed = Type::Interval.read(&reader.setting()?)?.int();
            let Interval { months, micros } = Interval::unpack(packed);
            let micros = i64::from(months)
                .saturating_mul(Interval::MONTH)
                .saturating_add(micros);
            if micros < 0 {
                Err(ErrorKind::Value.because("history retention must not be negative"))
            } else {
                Ok(micros)
            }
        })
    }

    /// Parses a column definition, and adds its constraints to `constraints`.
    pub(super) fn column(
        &mut self,
        constraints: &mut Vec<Constraint>,
    ) -> Result<(ColumnDefinition, ColumnOptions)> {
        let name = self.word()?;
        let mut options = ColumnOptions::default();
        let serials = [
            ("smallserial", Type::Int16),
            ("serial", Type::Int32),
            ("serial4", Type::Int32),
            ("bigserial", Type::Int64),
            ("serial8", Type::Int64),
        ];
        let labels = self.peek_enum_labels();
        let (ty, is_nullable) = match serials.into_iter().find(|(serial, _)| self.takes(serial)) {
            Some((_, ty)) => {
                options.identity = Some((Identity::Serial, SequenceOptions::default()));
                (ty.into(), false)
            }
            None => self.column_type()?,
        };
        options.subtype = ty.subtype;

        let mut nullable = is_nullable || self.dialect == Dialect::Postgres;
        let mut default = None;
        loop {
            if self.takes("NULL") {
                nullable = true;
            } else if self.takes("NOT NULL") {
                nullable = false;
            } else if self.takes("DEFAULT") {
                default = Some(self.default_value()?);
            } else if self.takes("COMMENT") {
                options.comment = Some(self.setting()?);
            } else if self.takes("GENERATED") {
                options.identity = Some(self.identity()?);
            } else if self.sees_constraint() {
                let constraint = self.constraint(Some(&name))?;
                nullable &= !matches!(constraint, Constraint::Key(_, KeyKind::Primary, _));
                constraints.push(constraint);
            } else {
                self.reject(&[
                    "COLLATE",
                    "MATERIALIZED",
                    "ALIAS",
                    "EPHEMERAL",
                    "TTL",
                    "AUTO_INCREMENT",
                ])
                .map_err(|error| error.at("column option"))?;
                break;
            }
        }

        if options.identity.is_some() && (default.is_some() || !ty.ty.is_integer()) {
            return Err(ErrorKind::Invalid
                .because("an identity column must have an integer type and no DEFAULT"));
        }
        if self.dialect == Dialect::ClickHouse && !nullable {
            default =
                default.or_else(|| labels.first().map(String::as_str).or(zero(ty)).map(literal));
        }
        let field = Field {
            name,
            ty: ty.ty,
            nullable: nullable && options.identity.is_none(),
        };
        Ok((ColumnDefinition { field, default }, options))
    }

    /// Returns the labels of the enum type that comes next, if one does.
    fn peek_enum_labels(&mut self) -> Vec<String> {
        let start = self.parser.index();
        let written = self.parser.parse_data_type();
        while self.parser.index() > start {
            self.parser.prev_token();
        }
        let labels = written.ok().and_then(|written| enum_labels(&written));
        labels.unwrap_or_default()
    }

    pub(super) fn column_type(&mut self) -> Result<(SqlType, bool)> {
        let written = self.parser.parse_data_type()?;
        let (mut ty, is_nullable) = type_of(&written)?;
        if let Some(labels) = enum_labels(&written) {
            let is_alphabetical = labels.is_sorted();
            ty.subtype = Subtype::Enum { is_alphabetical };
        }
        Ok((ty, is_nullable))
    }

    /// Parses the expression after `DEFAULT`, which ends before `NOT NULL`.
    pub(super) fn default_value(&mut self) -> Result<String> {
        Ok(self
            .parser
            .parse_subexpr(super::precedence::above_predicates())?
            .to_string())
    }

    /// Parses the rest of `GENERATED ... AS IDENTITY`.
    pub(super) fn identity(&mut self) -> Result<(Identity, SequenceOptions)> {
        let identity = if self.takes("ALWAYS") {
            Identity::Always
        } else {
            self.expect("BY DEFAULT").map(|()| Identity::ByDefault)?
        };
        if !self.takes("AS IDENTITY") {
            return Err(Error::unsupported("a generated column"));
        }
        let options = self
            .sees_parenthesis()
            .then(|| self.enclosed(Reader::sequence_options));
        Ok((identity, options.transpose()?.unwrap_or_default()))
    }
}

pub(super) fn without_columns(name: Name, if_there: IfThere) -> Create {
    Create {
        name,
        if_there,
        columns: Vec::new(),
        sort_by: Vec::new(),
        history: None,
        query: None,
        has_keys: false,
    }
}

/// Returns the labels of an enum type, in the order of their numbers.
fn enum_labels(written: &DataType) -> Option<Vec<String>> {
    let members = match written {
        DataType::Nullable(inner) => return enum_labels(inner),
        DataType::Enum(members, _) => members,
        _ => return None,
    };

    let mut number = 0_i64;
    let mut numbered = Vec::new();
    for member in members {
        let (EnumMember::Name(label) | EnumMember::NamedValue(label, _)) = member;
        number = match member {
            EnumMember::Name(_) => number.saturating_add(1),
            EnumMember::NamedValue(_, value) => value.to_string().parse().unwrap_or(number),
        };
        numbered.push((number, label.clone()));
    }
    numbered.sort();
    Some(numbered.into_iter().map(|(_, label)| label).collect())
}

/// Quotes text for a stored expression, which has PostgreSQL's syntax.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the default value that ClickHouse uses for an omitted column.
pub(crate) fn zero(ty: SqlType) -> Option<&'static str> {
    match ty.ty {
        _ if ty.subtype.is_composite() => Some("{}"),
        Type::Text | Type::Bytes => Some(""),
        Type::Uuid => Some("00000000-0000-0000-0000-000000000000"),
        Type::Date | Type::Timestamp | Type::TimestampTz => Some("1970-01-01"),
        _ => (ty.ty.is_number() || ty.ty == Type::Bool).then_some("0"),
    }
}
