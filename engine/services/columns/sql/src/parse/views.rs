//! Views, sequences and comments.

use super::{Dialect, Reader, definition::without_columns, identifiers};
use crate::{
    Command, Error, ErrorKind, Name, Result,
    command::{CreateView, Lifetime, SequenceOptions, TableOptions},
    statement::IfThere,
};

impl Reader<'_> {
    /// Parses the rest of `CREATE [MATERIALIZED] VIEW`.
    pub(super) fn create_view(
        &mut self,
        if_there: IfThere,
        lifetime: Lifetime,
        is_materialized: bool,
    ) -> Result<Command> {
        let mut create = without_columns(self.name()?, if_there);
        let is_trigger = is_materialized && self.dialect == Dialect::ClickHouse;
        let destination = (is_trigger && self.takes("TO"))
            .then(|| self.name())
            .transpose()?;
        let column_names = self.column_list()?;
        let mut options = TableOptions {
            lifetime,
            ..TableOptions::default()
        };
        while is_materialized && self.table_option(&mut create, &mut options)? {}
        let is_populated = !is_trigger || self.takes("POPULATE");

        self.expect("AS")?;
        let (query, sql) = self.with_text(Reader::select)?;
        if query.uses_sequences {
            return Err(Error::unsupported("a view that changes a sequence"));
        }
        create.query = Some(query);
        options.is_empty = !is_populated;
        self.reject(&[
            "WITH CHECK OPTION",
            "WITH LOCAL CHECK OPTION",
            "WITH CASCADED CHECK OPTION",
        ])?;
        options.is_empty |=
            is_materialized && !self.takes("WITH DATA") && self.takes("WITH NO DATA");
        Ok(Command::CreateView(CreateView {
            create,
            column_names,
            sql,
            dialect: self.dialect,
            is_materialized,
            destination,
            options,
        }))
    }

    pub(super) fn refresh(&mut self) -> Result<Command> {
        self.expect("MATERIALIZED VIEW")?;
        // No refresh blocks readers.
        self.takes("CONCURRENTLY");
        let name = self.name()?;
        self.takes("WITH DATA");
        Ok(Command::Refresh(name))
    }

    pub(super) fn sequence_options(&mut self) -> Result<SequenceOptions> {
        let mut options = SequenceOptions::default();
        loop {
            if self.takes("START WITH") || self.takes("START") {
                options.start = Some(self.integer()?);
            } else if self.takes("INCREMENT BY") || self.takes("INCREMENT") {
                let increment = Some(self.integer()?).filter(|increment| *increment > 0);
                options.increment = Some(
                    increment
                        .ok_or_else(|| Error::unsupported("a sequence that does not ascend"))?,
                );
            } else if self.takes("SEQUENCE NAME") {
                options.name = Some(self.name()?);
            } else if self.takes("CACHE") {
                // Each statement reserves exactly the values that it uses.
                self.integer()?;
            } else if self.takes("AS") {
                // The type of the column limits the values.
                self.parser.parse_data_type()?;
            } else if !["NO MINVALUE", "NO MAXVALUE", "NO CYCLE"]
                .iter()
                .any(|words| self.takes(words))
            {
                return self
                    .reject(&["MINVALUE", "MAXVALUE", "CYCLE", "OWNED BY"])
                    .map(|()| options);
            }
        }
    }

    /// Parses `[schema.]table.column`.
    pub(super) fn column_name(&mut self) -> Result<(Name, String)> {
        let name = self.parser.parse_object_name(false)?;
        match &identifiers(&name).collect::<Vec<_>>()[..] {
            [table @ .., column] if !table.is_empty() => Ok((
                self.dialect
                    .table_name(table.iter().copied(), self.database)?,
                self.dialect.fold(column),
            )),
            _ => Err(ErrorKind::Syntax
                .because(format!("column {name} must be qualified with its table"))),
        }
    }

    pub(super) fn comment(&mut self) -> Result<Command> {
        self.expect("ON")?;
        let (name, column) = if self.takes("COLUMN") {
            self.column_name()
                .map(|(name, column)| (name, Some(column)))?
        } else if self.relation_kind().is_some() {
            (self.name()?, None)
        } else {
            return self.reject_object("COMMENT ON");
        };
        self.expect("IS")?;
        let comment = (!self.takes("NULL")).then(|| self.setting()).transpose()?;
        Ok(Command::Comment(
            name,
            column,
            comment.filter(|comment| !comment.is_empty()),
        ))
    }
}
