//! `ALTER` and `DROP`.

use super::{Dialect, Reader};
use crate::{
    Command, Name, Result, Statement,
    command::{Action, DropRelations, RelationKind, TableChange, Write},
    statement::{Alteration, IfAbsent, IfThere},
};
use sqlparser::ast;

const NO_OWNERS: &str =
    "the owner was not changed: objects have no owners, and API keys grant access";

impl Reader<'_> {
    pub(super) fn relation_kind(&mut self) -> Option<RelationKind> {
        let kinds = [
            ("TABLE", RelationKind::Table),
            ("VIEW", RelationKind::View),
            ("MATERIALIZED VIEW", RelationKind::MaterializedView),
            ("SEQUENCE", RelationKind::Sequence),
        ];
        kinds
            .into_iter()
            .find(|(words, _)| self.takes(words))
            .map(|(_, kind)| kind)
    }

    pub(super) fn alter(&mut self) -> Result<Command> {
        let is_schema = self.takes("SCHEMA");
        if !is_schema && self.relation_kind().is_none() {
            return self.reject_object("ALTER");
        }
        let if_absent = self.if_absent();
        self.takes("ONLY");
        let table = self.name()?;
        if self.takes("OWNER TO") {
            self.word()?;
            return Ok(Command::Basic(Statement::Nothing(
                "ALTER TABLE",
                Some(NO_OWNERS),
            )));
        }
        if is_schema {
            return self.reject_object("ALTER SCHEMA ...");
        }

        if self.takes("UPDATE") {
            let assignments = self.assignments_list()?;
            return self.change(table, None, assignments);
        }
        if self.takes("DELETE") {
            return if self.sees("WHERE") {
                self.change(table, None, Vec::new())
            } else {
                Err(self.unexpected("WHERE"))
            };
        }
        let changes = self.list(|reader| reader.table_changes(&table))?;
        Ok(Command::Alter(table, if_absent, changes.concat()))
    }

    /// Parses one clause. A new column with constraints makes several changes.
    fn table_changes(&mut self, table: &Name) -> Result<Vec<TableChange>> {
        self.reject(&[
            "ADD INDEX",
            "DROP PARTITION",
            "MODIFY COLUMN",
            "RENAME CONSTRAINT",
        ])?;
        if !self.takes("ADD") {
            return Ok(vec![self.table_change(table)?]);
        }
        if self.sees_constraint() {
            return Ok(vec![TableChange::AddConstraint(
                self.constraint(None)?,
                IfThere::Fail,
            )]);
        }
        self.takes("COLUMN");
        let if_there = self.if_there();
        let mut constraints = Vec::new();
        let (column, options) = self.column(&mut constraints)?;
        let constraints = constraints
            .into_iter()
            .map(|constraint| TableChange::AddConstraint(constraint, if_there));
        Ok([TableChange::AddColumn(column, options, if_there)]
            .into_iter()
            .chain(constraints)
            .collect())
    }

    fn table_change(&mut self, table: &Name) -> Result<TableChange> {
        let alteration = if self.takes("RENAME TO") {
            Alteration::RenameTable(self.name()?)
        } else if self.takes("SET SCHEMA") {
            Alteration::RenameTable(Name::new(&self.word()?, &table.table))
        } else if self.takes("SET") {
            Alteration::History(self.history()?)
        } else if self.takes("RESTART") {
            self.takes("WITH");
            return Ok(TableChange::Restart(
                self.sees_number().then(|| self.integer()).transpose()?,
            ));
        } else if self.takes("OWNED BY") {
            return self
                .column_name()
                .map(|(table, column)| TableChange::OwnedBy(table, column));
        } else if self.takes("DROP CONSTRAINT") {
            let if_absent = self.if_absent();
            let name = self.word()?;
            // Nothing depends on a constraint.
            let _ = self.takes("CASCADE") || self.takes("RESTRICT");
            return Ok(TableChange::DropConstraint(name, if_absent));
        } else if self.takes("ALTER COLUMN") || self.takes("ALTER") {
            return self.column_change(table);
        } else if self.takes("DROP COLUMN") || self.takes("DROP") {
            let if_absent = self.if_absent();
            let name = self.word()?;
            // A column that a view uses is never dropped.
            let _ = self.takes("CASCADE") || self.takes("RESTRICT");
            Alteration::Drop(name, if_absent)
        } else if self.takes("RENAME COLUMN") || self.takes("RENAME") {
            let old = self.word()?;
            self.expect("TO")?;
            Alteration::Rename(old, self.word()?)
        } else {
            return self.reject_object("ALTER TABLE ...");
        };
        Ok(TableChange::Basic(alteration))
    }

    fn column_change(&mut self, table: &Name) -> Result<TableChange> {
        let column = self.word()?;
        Ok(if self.takes("SET NOT NULL") {
            TableChange::SetNullable(column, false)
        } else if self.takes("DROP NOT NULL") {
            TableChange::SetNullable(column, true)
        } else if self.takes("SET DEFAULT") {
            TableChange::SetDefault(column, Some(self.default_value()?))
        } else if self.takes("DROP DEFAULT") {
            TableChange::SetDefault(column, None)
        } else if self.takes("ADD GENERATED") {
            self.identity()
                .map(|(identity, options)| TableChange::AddIdentity(column, identity, options))?
        } else if self.takes("TYPE") || self.takes("SET DATA TYPE") {
            let (ty, _) = self.column_type()?;
            let value = if self.takes("USING") {
                self.parser.parse_expr()?
            } else {
                ast::Expr::Identifier(ast::Ident::with_quote('"', &column))
            };
            let update = Action::Change {
                assignments: vec![(column.clone(), value)],
                from: Vec::new(),
                condition: None,
            };
            TableChange::SetType(column, ty, Box::new(Write::new(table.clone(), update)))
        } else {
            return self.reject_object("ALTER COLUMN ...");
        })
    }

    pub(super) fn rename(&mut self) -> Result<Command> {
        self.expect("TABLE")?;
        let old = self.name()?;
        self.expect("TO")?;
        Ok(Command::Alter(
            old,
            IfAbsent::Fail,
            vec![TableChange::Basic(Alteration::RenameTable(self.name()?))],
        ))
    }

    pub(super) fn drop(&mut self) -> Result<Command> {
        if self.takes_schema("DROP")? {
            let if_absent = self.if_absent();
            let name = self.schema_name()?;
            if self.takes("CASCADE") || self.dialect == Dialect::ClickHouse {
                return Ok(Command::Basic(Statement::DropSchema(name.schema)));
            }
            self.takes("RESTRICT");
            return Ok(Command::Basic(Statement::Drop(vec![name], if_absent)));
        }

        let is_index = self.takes("INDEX CONCURRENTLY") || self.takes("INDEX");
        let Some(kind) = is_index
            .then_some(RelationKind::Index)
            .or_else(|| self.relation_kind())
        else {
            return self.reject_object("DROP");
        };
        let if_absent = self.if_absent();
        let names = self.list(Reader::name)?;
        let cascades = self.takes("CASCADE");
        let _ = self.takes("RESTRICT") || self.takes("SYNC");
        Ok(Command::Drop(DropRelations {
            kind,
            names,
            if_absent,
            cascades,
        }))
    }
}
