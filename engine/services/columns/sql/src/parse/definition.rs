//! `CREATE`, `ALTER` and `DROP`.

use super::{Dialect, Reader, type_of, whole};
use crate::{
    Error, ErrorKind, Field, Name, Result, Statement, Type,
    statement::{Alteration, ColumnDefinition, Create, IfAbsent, IfThere},
    time::Interval,
};
use sqlparser::{
    ast::{
        ColumnDef, ColumnOption, ColumnOptionDef, Expr, ForeignKeyConstraint, ReferentialAction,
        TableConstraint,
    },
    tokenizer::Token,
};

impl Reader<'_> {
    fn if_there(&mut self) -> IfThere {
        if self.takes("IF NOT EXISTS") {
            IfThere::Skip
        } else {
            IfThere::Fail
        }
    }

    fn if_absent(&mut self) -> IfAbsent {
        if self.takes("IF EXISTS") {
            IfAbsent::Skip
        } else {
            IfAbsent::Fail
        }
    }

    pub(super) fn skip_the_rest(&mut self) {
        while !self.is_at_end() {
            self.parser.advance_token();
        }
    }

    /// Rejects a statement as unsupported, naming its first words.
    fn refuse_object<T>(&self, verb: &str) -> Result<T> {
        Err(Error::unsupported(format!(
            "{verb} {}",
            self.parser
                .peek_token_ref()
                .token
                .to_string()
                .to_uppercase()
        )))
    }

    pub(super) fn create(&mut self) -> Result<Statement> {
        let replaces = self.takes("OR REPLACE");
        if !replaces && self.takes_schema("CREATE")? {
            return self.create_schema();
        }
        if self.takes("INDEX") {
            self.skip_the_rest();
            return Ok(Statement::Nothing(
                "CREATE INDEX",
                Some(
                    "no index was created: queries skip rows using the table's ORDER BY and zone maps",
                ),
            ));
        }
        if !self.takes("TABLE") {
            return self.refuse_object("CREATE");
        }
        let if_there = if replaces {
            IfThere::Replace
        } else {
            self.if_there()
        };
        let mut create = without_columns(self.name()?, if_there);
        let (columns, constraints) = self.columns()?;
        for column in &columns {
            let definition = self.column(column)?;
            for option in &column.options {
                create.sort_by.extend(
                    matches!(option.option, ColumnOption::PrimaryKey(_))
                        .then(|| definition.field.name.clone()),
                );
                create.has_keys |= is_key(&option.option);
            }
            create.columns.push(definition);
        }
        for constraint in constraints {
            create.has_keys = true;
            match constraint {
                TableConstraint::PrimaryKey(key) => {
                    create.sort_by =
                        self.sorting_key(key.columns.into_iter().map(|column| column.column.expr))?;
                    for column in &mut create.columns {
                        column.field.nullable &= self.dialect == Dialect::ClickHouse
                            || !create.sort_by.contains(&column.field.name);
                    }
                }
                TableConstraint::ForeignKey(key) => check_foreign_key(&key)?,
                TableConstraint::Unique(_) => {}
                other => return Err(Error::unsupported(other)),
            }
        }
        while self.table_option(&mut create)? {}
        Ok(Statement::Create(create))
    }

    /// Consumes the keyword for a schema, which is `DATABASE` in ClickHouse.
    fn takes_schema(&mut self, verb: &str) -> Result<bool> {
        if self.dialect == Dialect::Postgres && self.sees("DATABASE") {
            return Err(ErrorKind::Unsupported.because(format!(
                "{verb} DATABASE is not supported: all database names refer to the same tables; use {verb} SCHEMA"
            )));
        }
        Ok(self.takes("SCHEMA") || self.takes("DATABASE"))
    }

    fn schema_name(&mut self) -> Result<Name> {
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
                return self.refuse_object("the database engine");
            }
        }
        if self.takes("COMMENT") {
            self.setting()?;
        }
        Ok(Statement::Create(without_columns(name, if_there)))
    }

    /// Parses the columns and constraints, if any. `key` and `index` are column names here, not MySQL constraints.
    fn columns(&mut self) -> Result<(Vec<ColumnDef>, Vec<TableConstraint>)> {
        let (mut columns, mut constraints) = (Vec::new(), Vec::new());
        if self.parser.consume_token(&Token::LParen) && !self.parser.consume_token(&Token::RParen) {
            self.list(|reader| {
                let words = [
                    "CONSTRAINT",
                    "PRIMARY KEY",
                    "UNIQUE",
                    "FOREIGN KEY",
                    "CHECK",
                ];
                match words.into_iter().any(|word| reader.sees(word)) {
                    true => constraints.extend(reader.parser.parse_optional_table_constraint()?),
                    false => columns.push(reader.parser.parse_column_def()?),
                }
                Ok(())
            })?;
            self.parser.expect_token(&Token::RParen)?;
        }
        Ok((columns, constraints))
    }

    /// Parses a table option after the columns. Returns whether more options may follow.
    fn table_option(&mut self, create: &mut Create) -> Result<bool> {
        if self.takes("ENGINE") {
            let _ = self.parser.consume_token(&Token::Eq);
            let engine = self.word()?;
            if ![
                "mergetree",
                "replicatedmergetree",
                "memory",
                "log",
                "tinylog",
                "stripelog",
            ]
            .contains(&engine.to_lowercase().as_str())
            {
                return Err(Error::unsupported(format!("table engine {engine}")));
            }
            if self.parser.consume_token(&Token::LParen)
                && !self.parser.consume_token(&Token::RParen)
            {
                self.list(Reader::setting)?;
                self.parser.expect_token(&Token::RParen)?;
            }
        } else if self.takes("ORDER BY") || self.takes("PRIMARY KEY") {
            let is_empty = self.parser.consume_tokens(&[Token::LParen, Token::RParen]);
            let keys = if is_empty {
                Vec::new()
            } else {
                self.list(|reader| Ok(reader.parser.parse_expr()?))?
            };
            create.sort_by = self.sorting_key(keys)?;
        } else if self.dialect == Dialect::ClickHouse && self.takes("PARTITION BY") {
            // Ignored: partitions do not affect results, and zone maps skip the same rows.
            self.parser.parse_expr()?;
        } else if self.takes("WITH") {
            create.history = Some(self.history()?);
        } else if self.takes("AS") {
            create.query = Some(self.select()?);
            return Ok(false);
        } else {
            self.refuse(&[
                "TTL",
                "PARTITION BY",
                "LIKE",
                "INHERITS",
                "ON CLUSTER",
                "SAMPLE BY",
            ])?;
            return Ok(false);
        }
        Ok(true)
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
    fn history(&mut self) -> Result<i64> {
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

    fn column(&self, column: &ColumnDef) -> Result<ColumnDefinition> {
        let ColumnDef {
            name,
            data_type,
            options,
        } = column;
        let (ty, is_nullable) = type_of(data_type)?;
        let (mut nullable, mut default) = (is_nullable || self.dialect == Dialect::Postgres, None);
        for ColumnOptionDef { name: _, option } in options {
            match option {
                ColumnOption::Null => nullable = true,
                ColumnOption::NotNull | ColumnOption::PrimaryKey(_) => nullable = false,
                ColumnOption::Default(expression) => default = Some(expression.to_string()),
                ColumnOption::Comment(_) => {}
                ColumnOption::ForeignKey(key) => check_foreign_key(key)?,
                ColumnOption::Unique(_) => {}
                other => {
                    return Err(Error::unsupported(format!("column option {other}")));
                }
            }
        }
        if self.dialect == Dialect::ClickHouse && !nullable {
            default = default.or_else(|| zero(ty).map(|zero| format!("'{zero}'")));
        }
        Ok(ColumnDefinition {
            field: Field {
                name: self.dialect.fold(name),
                ty,
                nullable,
            },
            default,
        })
    }

    pub(super) fn alter(&mut self) -> Result<Statement> {
        if !self.takes("TABLE") {
            return self.refuse_object("ALTER");
        }
        let (if_absent, table) = (self.if_absent(), self.name()?);
        if self.takes("UPDATE") {
            return self.update(whole(table));
        }
        if self.takes("DELETE") {
            return if self.sees("WHERE") {
                self.condition(whole(table))
            } else {
                Err(self.unexpected("WHERE"))
            };
        }
        Ok(Statement::Alter(
            table,
            if_absent,
            self.list(Reader::alteration)?,
        ))
    }

    fn alteration(&mut self) -> Result<Alteration> {
        self.refuse(&[
            "ADD CONSTRAINT",
            "ADD PRIMARY KEY",
            "ADD FOREIGN KEY",
            "ADD INDEX",
            "DROP CONSTRAINT",
            "DROP PARTITION",
            "ALTER COLUMN",
            "MODIFY COLUMN",
        ])?;
        if self.takes("RENAME TO") {
            return self.name().map(Alteration::RenameTable);
        }
        if self.takes("SET") {
            return self.history().map(Alteration::History);
        }
        let Some(verb) = ["ADD", "DROP", "RENAME"]
            .into_iter()
            .find(|verb| self.takes(verb))
        else {
            return self.refuse_object("ALTER TABLE ...");
        };
        self.takes("COLUMN");
        Ok(match verb {
            "ADD" => {
                let (if_there, column) = (self.if_there(), self.parser.parse_column_def()?);
                if column.options.iter().any(|option| is_key(&option.option)) {
                    return Err(Error::unsupported("adding a key"));
                }
                Alteration::Add(self.column(&column)?, if_there)
            }
            "DROP" => {
                let if_absent = self.if_absent();
                Alteration::Drop(self.word()?, if_absent)
            }
            _ => {
                let old = self.word()?;
                self.expect("TO")?;
                Alteration::Rename(old, self.word()?)
            }
        })
    }

    pub(super) fn rename(&mut self) -> Result<Statement> {
        self.expect("TABLE")?;
        let old = self.name()?;
        self.expect("TO")?;
        Ok(Statement::Alter(
            old,
            IfAbsent::Fail,
            vec![Alteration::RenameTable(self.name()?)],
        ))
    }

    pub(super) fn drop(&mut self) -> Result<Statement> {
        if self.takes_schema("DROP")? {
            let if_absent = self.if_absent();
            let name = self.schema_name()?;
            if self.takes("CASCADE") || self.dialect == Dialect::ClickHouse {
                return Ok(Statement::DropSchema(name.schema));
            }
            self.takes("RESTRICT");
            return Ok(Statement::Drop(vec![name], if_absent));
        }
        if !self.takes("TABLE") {
            return self.refuse_object("DROP");
        }
        let (if_absent, tables) = (self.if_absent(), self.list(Reader::name)?);
        let _ = self.takes("CASCADE") || self.takes("RESTRICT") || self.takes("SYNC");
        Ok(Statement::Drop(tables, if_absent))
    }
}

fn without_columns(name: Name, if_there: IfThere) -> Create {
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

/// Rejects referential actions that change other rows. Options that only affect checking are accepted, since a notice
/// reports that keys are not enforced.
fn check_foreign_key(key: &ForeignKeyConstraint) -> Result<()> {
    let ForeignKeyConstraint {
        name: _,
        index_name: _,
        columns: _,
        foreign_table: _,
        referred_columns: _,
        on_delete,
        on_update,
        match_kind: _,
        characteristics: _,
    } = key;
    for (event, action) in [("DELETE", on_delete), ("UPDATE", on_update)] {
        match action {
            None | Some(ReferentialAction::NoAction | ReferentialAction::Restrict) => {}
            Some(action) => return Err(Error::unsupported(format!("ON {event} {action}"))),
        }
    }
    Ok(())
}

fn is_key(option: &ColumnOption) -> bool {
    matches!(
        option,
        ColumnOption::PrimaryKey(_) | ColumnOption::Unique(_) | ColumnOption::ForeignKey(_)
    )
}

/// Returns the default value that ClickHouse uses for an omitted column.
fn zero(ty: Type) -> Option<&'static str> {
    match ty {
        Type::Text | Type::Bytes => Some(""),
        Type::Date | Type::Timestamp | Type::TimestampTz => Some("1970-01-01"),
        _ => (ty.is_number() || ty == Type::Bool).then_some("0"),
    }
}
