//! `INSERT`, `UPDATE`, `DELETE` and `MERGE`.

use super::{Reader, precedence::is_word};
use crate::{
    Command, ErrorKind, Name, Result, Statement,
    command::{Action, Assignments, MergeAction, MergeClause, OnConflict, Write},
    identifier::RESERVED,
    statement::{CopyOptions, Target},
};
use sqlparser::{ast, tokenizer::Token};

impl Reader<'_> {
    /// Returns whether the `WITH` clause that comes next belongs to a write.
    pub(super) fn sees_write_after_with(&self) -> bool {
        let mut depth = 0;
        let mut follows_query = false;
        for token in (self.parser.index()..).map(|at| &self.parser.token_at(at).token) {
            match token {
                Token::EOF | Token::SemiColon => break,
                Token::LParen => depth += 1,
                Token::RParen => depth -= 1,
                _ if depth == 0 && is_word(token, "SELECT") => break,
                _ if follows_query
                    && ["INSERT", "UPDATE", "DELETE", "MERGE"]
                        .iter()
                        .any(|word| is_word(token, word)) =>
                {
                    return true;
                }
                _ => {}
            }
            follows_query = depth == 0 && *token == Token::RParen;
        }
        false
    }

    pub(super) fn write_after_with(&mut self) -> Result<Command> {
        self.expect("WITH")?;
        let with = ast::With {
            with_token: ast::helpers::attached_token::AttachedToken::empty(),
            recursive: self.takes("RECURSIVE"),
            cte_tables: self.list(|reader| Ok(reader.parser.parse_cte()?))?,
        };
        match self.command()? {
            Command::Write(write) if write.with.is_none() => Ok(Write {
                with: Some(with),
                ..*write
            }
            .into()),
            _ => Err(crate::Error::unsupported("WITH before this statement")),
        }
    }

    pub(super) fn insert(&mut self) -> Result<Command> {
        self.expect("INTO")?;
        self.takes("TABLE");
        let table = self.name()?;
        let alias = self.takes("AS").then(|| self.word()).transpose()?;
        let columns = self.column_list()?;
        self.settings()?;
        if self.takes("FORMAT") && !self.sees("VALUES") {
            let options = CopyOptions {
                format: self.word()?.to_lowercase(),
                ..CopyOptions::default()
            };
            return Ok(Command::Basic(Statement::CopyIn(
                Target { table, columns },
                options,
            )));
        }

        let overrides_identity = self.takes("OVERRIDING SYSTEM VALUE");
        let rows = (!self.takes("DEFAULT VALUES"))
            .then(|| self.select())
            .transpose()?;
        self.reject(&["ON DUPLICATE KEY"])?;
        let on_conflict = self
            .takes("ON CONFLICT")
            .then(|| self.on_conflict())
            .transpose()?;
        self.returning(
            table,
            alias,
            Action::Insert {
                columns,
                rows,
                overrides_identity,
                on_conflict,
            },
        )
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let columns = self.column_list()?;
        let constraint = (columns.is_empty() && self.takes("ON CONSTRAINT"))
            .then(|| self.word())
            .transpose()?;
        let (assignments, condition) = if self.takes("DO NOTHING") {
            (Vec::new(), None)
        } else {
            self.expect("DO UPDATE SET")?;
            (self.assignments_list()?, self.condition_after("WHERE")?)
        };
        Ok(OnConflict {
            columns,
            constraint,
            assignments,
            condition,
        })
    }

    /// Parses the changed table and its alias.
    fn changed(&mut self) -> Result<(Name, Option<String>)> {
        self.takes("ONLY");
        let table = self.name()?;
        let has_alias = self.takes("AS")
            || !self.is_at_end()
                && !["SET", "WHERE", "USING", "RETURNING"]
                    .iter()
                    .any(|word| self.sees(word));
        // If a string could be an alias, `DELETE FROM t 'id = 1'` would delete all rows.
        let is_name = matches!(self.parser.peek_token_ref().token, Token::Word(_))
            && !RESERVED.split(' ').any(|word| self.sees(word));
        if has_alias && !is_name {
            return Err(self.unexpected("an alias, SET or WHERE"));
        }
        Ok((table, has_alias.then(|| self.word()).transpose()?))
    }

    pub(super) fn update(&mut self) -> Result<Command> {
        let (table, alias) = self.changed()?;
        self.expect("SET")?;
        let assignments = self.assignments_list()?;
        self.change(table, alias, assignments)
    }

    pub(super) fn delete(&mut self) -> Result<Command> {
        self.expect("FROM")?;
        let (table, alias) = self.changed()?;
        self.change(table, alias, Vec::new())
    }

    /// Parses the rest of an `UPDATE`, or of a `DELETE` if there are no assignments.
    pub(super) fn change(
        &mut self,
        table: Name,
        alias: Option<String>,
        assignments: Assignments,
    ) -> Result<Command> {
        let from = if self.takes(if assignments.is_empty() {
            "USING"
        } else {
            "FROM"
        }) {
            self.list(|reader| Ok(reader.parser.parse_table_and_joins()?))?
        } else {
            Vec::new()
        };
        let condition = self.condition_after("WHERE")?;
        self.returning(
            table,
            alias,
            Action::Change {
                assignments,
                from,
                condition,
            },
        )
    }

    pub(super) fn assignments_list(&mut self) -> Result<Assignments> {
        let groups = self.list(|reader| {
            let is_row = reader.sees_parenthesis();
            let columns = if is_row {
                reader.column_list()?
            } else {
                vec![reader.word()?]
            };
            reader.parser.expect_token(&Token::Eq)?;
            let values = match reader.parser.parse_expr()? {
                ast::Expr::Tuple(values) if is_row => values,
                value => vec![value],
            };
            if columns.len() != values.len() {
                return Err(ErrorKind::Syntax
                    .because("a list of columns must be assigned a list of as many values"));
            }
            Ok(columns.into_iter().zip(values))
        })?;
        Ok(groups.into_iter().flatten().collect())
    }

    fn condition_after(&mut self, keyword: &str) -> Result<Option<ast::Expr>> {
        Ok(self
            .takes(keyword)
            .then(|| self.parser.parse_expr())
            .transpose()?)
    }

    fn returning(&mut self, table: Name, alias: Option<String>, action: Action) -> Result<Command> {
        let returning = if self.takes("RETURNING") {
            self.list(|reader| Ok(reader.parser.parse_select_item()?))?
        } else {
            Vec::new()
        };
        Ok(Write {
            alias,
            returning,
            ..Write::new(table, action)
        }
        .into())
    }

    pub(super) fn merge(&mut self) -> Result<Command> {
        self.expect("INTO")?;
        let (table, alias) = self.changed()?;
        self.expect("USING")?;
        let source = self.parser.parse_table_and_joins()?;
        self.expect("ON")?;
        let on = self.parser.parse_expr()?;

        let mut clauses = vec![self.merge_clause()?];
        while self.sees("WHEN") {
            clauses.push(self.merge_clause()?);
        }
        self.reject(&["RETURNING"])?;
        self.returning(
            table,
            alias,
            Action::Merge {
                source,
                on,
                clauses,
            },
        )
    }

    fn merge_clause(&mut self) -> Result<MergeClause> {
        self.expect("WHEN")?;
        let is_matched = !self.takes("NOT");
        self.expect("MATCHED")?;
        self.reject(&["BY SOURCE"])?;
        let condition = self.condition_after("AND")?;
        self.expect("THEN")?;

        let action = if self.takes("DO NOTHING") {
            MergeAction::Nothing
        } else if is_matched && self.takes("DELETE") {
            MergeAction::Delete
        } else if is_matched {
            self.expect("UPDATE SET")?;
            MergeAction::Update(self.assignments_list()?)
        } else {
            self.expect("INSERT")?;
            let columns = self.column_list()?;
            self.expect("VALUES")?;
            MergeAction::Insert(
                columns,
                self.enclosed(|reader| reader.list(|reader| Ok(reader.parser.parse_expr()?)))?,
            )
        };
        Ok(MergeClause {
            is_matched,
            condition,
            action,
        })
    }
}
