//! Cursors and prepared statements.

use super::{Reader, parse_query, type_of};
use crate::{Command, Error, Result, Statement, command::ConnectionCommand};
use std::sync::Arc;

impl Reader<'_> {
    /// Parses the rest of a command that begins with this keyword.
    pub(super) fn connection_command(&mut self, first: &str) -> Result<ConnectionCommand> {
        Ok(match first {
            "DECLARE" => self.declare()?,
            "FETCH" => self
                .cursor_rows()
                .map(|(name, rows)| ConnectionCommand::Fetch(name, rows))?,
            "MOVE" => self
                .cursor_rows()
                .map(|(name, rows)| ConnectionCommand::Move(name, rows))?,
            "CLOSE" => {
                ConnectionCommand::Close((!self.takes("ALL")).then(|| self.word()).transpose()?)
            }
            "PREPARE" => self.prepare()?,
            _ => {
                let name = self.word()?;
                let values = self
                    .sees_parenthesis()
                    .then(|| self.with_text(|reader| Ok(reader.parser.parse_expr()?)))
                    .transpose()?;
                let values = values
                    .map(|(_, values)| parse_query(&format!("VALUES {values}"), self.dialect));
                ConnectionCommand::Execute(name, values.transpose()?)
            }
        })
    }

    fn declare(&mut self) -> Result<ConnectionCommand> {
        let name = self.word()?;
        // Every cursor reads a snapshot, and moves only forward.
        while self.takes("INSENSITIVE") || self.takes("ASENSITIVE") || self.takes("NO SCROLL") {}
        self.reject(&["SCROLL", "BINARY"])?;
        self.expect("CURSOR")?;
        let is_holdable = !self.takes("WITHOUT HOLD") && self.takes("WITH HOLD");
        self.expect("FOR")?;
        Ok(ConnectionCommand::Declare(
            name,
            self.select()?,
            is_holdable,
        ))
    }

    /// Parses a direction and a cursor. Returns the name and the number of rows.
    fn cursor_rows(&mut self) -> Result<(String, usize)> {
        self.reject(&["PRIOR", "FIRST", "LAST", "ABSOLUTE", "RELATIVE", "BACKWARD"])?;
        let _ = self.takes("NEXT") || self.takes("FORWARD");
        let rows = if self.takes("ALL") {
            usize::MAX
        } else if self.sees_number() {
            let rows = usize::try_from(self.integer()?)
                .ok()
                .filter(|rows| *rows > 0);
            rows.ok_or_else(|| Error::unsupported("a cursor that does not move forward"))?
        } else {
            1
        };
        let _ = self.takes("FROM") || self.takes("IN");
        Ok((self.word()?, rows))
    }

    fn prepare(&mut self) -> Result<ConnectionCommand> {
        self.reject(&["TRANSACTION"])?;
        let name = self.word()?;
        let types = if self.sees_parenthesis() {
            self.enclosed(|reader| {
                reader.list(|reader| Ok(type_of(&reader.parser.parse_data_type()?)?.0))
            })?
        } else {
            Vec::new()
        };
        self.expect("AS")?;
        self.reject(&["PREPARE"])?;
        match self.command()? {
            command @ (Command::Write(_) | Command::Basic(Statement::Query(_))) => {
                Ok(ConnectionCommand::Prepare(name, types, Arc::new(command)))
            }
            _ => Err(Error::unsupported("PREPARE of this statement")),
        }
    }
}
