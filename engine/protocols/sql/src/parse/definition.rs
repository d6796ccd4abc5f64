//! `CREATE`, `ALTER` and `DROP`.

use super::{Dialect, Reader, type_of, whole};
use crate::{
    Error, ErrorKind, Field, Name, Result, Statement, Type,
    statement::{Alteration, ColumnDefinition, Create, IfAbsent, IfThere},
    time::Interval,
};
use sqlparser::{
    ast::{ColumnDef, ColumnOption, Expr, TableConstraint},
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

    /// Refuses a statement by its first words.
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
        if self.takes("SCHEMA") || self.takes("DATABASE") {
            self.skip_the_rest();
            return Ok(Statement::Nothing("CREATE SCHEMA", None));
        }
        if self.takes("INDEX") {
            self.skip_the_rest();
            return Ok(Statement::Nothing(
                "CREATE INDEX",
                Some(
                    "no index is made: queries skip rows by the table's ORDER BY and its zone maps",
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
        let mut create = Create {
            name: self.name()?,
            if_there,
            columns: Vec::new(),
            sort_by: Vec::new(),
            history: None,
            query: None,
            has_keys: false,
        };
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
                        self.sorting_key(key.columns.into_iter().map(|column| column.column.expr))?
                }
                TableConstraint::Unique(_) | TableConstraint::ForeignKey(_) => {}
                other => return Err(Error::unsupported(other)),
            }
        }
        while self.table_option(&mut create)? {}
        Ok(Statement::Create(create))
    }

    /// Reads the columns and constraints, if there are any. `key` and `index` are names here, not MySQL's constraints.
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

    /// Reads a clause after the columns. Returns false if there is none.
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
                return Err(Error::unsupported(format!("the engine {engine}")));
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
            // Partitions change no answer, and zone maps skip the same rows.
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
                        "sorting a table by the expression {other}"
                    )));
                }
            }
        }
        Ok(columns)
    }

    /// Reads `(history = '7 days')`.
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
                Err(ErrorKind::Value.because("the history must not be negative"))
            } else {
                Ok(micros)
            }
        })
    }

    fn column(&self, column: &ColumnDef) -> Result<ColumnDefinition> {
        let (ty, is_nullable) = type_of(&column.data_type)?;
        let (mut nullable, mut default) = (is_nullable || self.dialect == Dialect::Postgres, None);
        for option in &column.options {
            match &option.option {
                ColumnOption::Null => nullable = true,
                ColumnOption::NotNull | ColumnOption::PrimaryKey(_) => nullable = false,
                ColumnOption::Default(expression) => default = Some(expression.to_string()),
                ColumnOption::Comment(_) => {}
                key if is_key(key) => {}
                other => {
                    return Err(Error::unsupported(format!(
                        "the option {other} of a column"
                    )));
                }
            }
        }
        if self.dialect == Dialect::ClickHouse && !nullable {
            default = default.or_else(|| zero(ty).map(|zero| format!("'{zero}'")));
        }
        Ok(ColumnDefinition {
            field: Field {
                name: self.dialect.fold(&column.name),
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
        if self.takes("SCHEMA") || self.takes("DATABASE") {
            self.if_absent();
            let schema = Name::new("", "").within(&self.word()?).schema;
            return match self.takes("CASCADE") || self.dialect == Dialect::ClickHouse {
                true => Ok(Statement::DropSchema(schema)),
                false => Err(ErrorKind::Unsupported.because(
                    "a schema exists as long as it has tables; DROP SCHEMA ... CASCADE drops them",
                )),
            };
        }
        if !self.takes("TABLE") {
            return self.refuse_object("DROP");
        }
        let (if_absent, tables) = (self.if_absent(), self.list(Reader::name)?);
        let _ = self.takes("CASCADE") || self.takes("RESTRICT") || self.takes("SYNC");
        Ok(Statement::Drop(tables, if_absent))
    }
}

fn is_key(option: &ColumnOption) -> bool {
    matches!(
        option,
        ColumnOption::PrimaryKey(_) | ColumnOption::Unique(_) | ColumnOption::ForeignKey(_)
    )
}

/// The value that ClickHouse gives a column that is left out.
fn zero(ty: Type) -> Option<&'static str> {
    match ty {
        Type::Text | Type::Bytes => Some(""),
        Type::Date | Type::Timestamp | Type::TimestampTz => Some("1970-01-01"),
        _ => (ty.is_number() || ty == Type::Bool).then_some("0"),
    }
}
