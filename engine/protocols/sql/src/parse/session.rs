//! Statements about transactions, settings and the catalogue.

use super::Reader;
use crate::{
    Error, ErrorKind, Result, Statement,
    statement::{Control, Modes},
};
use sqlparser::tokenizer::Token;

/// The first words of statements that other systems have.
const LACKING: &str = "CALL CLOSE COMMENT DECLARE DO EXECUTE FETCH GRANT KILL LISTEN LOCK MERGE NOTIFY PREPARE REFRESH REINDEX REPLACE REVOKE SYSTEM UPSERT";

impl Reader<'_> {
    /// Reads the rest of a statement that begins with this word.
    pub(super) fn about_the_session(&mut self, first: &str) -> Result<Statement> {
        if matches!(first, "DESCRIBE" | "DESC" | "EXISTS" | "OPTIMIZE") {
            self.takes("TABLE");
        }
        Ok(match first {
            "DESCRIBE" | "DESC" => Statement::Describe(self.name()?),
            "EXISTS" => Statement::Exists(self.name()?),
            "OPTIMIZE" | "VACUUM" => {
                while self.takes("FULL") || self.takes("ANALYZE") {}
                let table = (!self.is_at_end()).then(|| self.name()).transpose()?;
                self.takes("FINAL");
                Statement::Optimize(table)
            }
            "ANALYZE" | "UNLISTEN" => {
                self.skip_the_rest();
                Statement::Nothing(
                    if first == "ANALYZE" {
                        "ANALYZE"
                    } else {
                        "UNLISTEN"
                    },
                    None,
                )
            }
            "SHOW" if self.takes("TABLES") => Statement::ShowTables(
                (self.takes("FROM") || self.takes("IN"))
                    .then(|| self.word())
                    .transpose()?,
            ),
            "SHOW" => {
                self.refuse(&["CREATE TABLE"])?;
                Statement::Show(self.setting_name()?)
            }
            _ => Statement::Control(self.control(first)?),
        })
    }

    fn control(&mut self, first: &str) -> Result<Control> {
        if matches!(
            first,
            "BEGIN" | "START" | "COMMIT" | "END" | "ROLLBACK" | "ABORT"
        ) {
            let _ = self.takes("TRANSACTION") || self.takes("WORK");
        }
        Ok(match first {
            "BEGIN" | "START" => Control::Begin(self.modes()?),
            "COMMIT" | "END" => Control::Commit,
            "ROLLBACK" if self.takes("TO SAVEPOINT") || self.takes("TO") => {
                Control::RollbackTo(self.word()?)
            }
            "ROLLBACK" | "ABORT" => Control::Rollback,
            "SAVEPOINT" => Control::Savepoint(self.word()?),
            "RELEASE" => {
                self.takes("SAVEPOINT");
                Control::Release(self.word()?)
            }
            "DISCARD" => self.expect("ALL").map(|()| Control::Deallocate(None))?,
            "DEALLOCATE" => {
                self.takes("PREPARE");
                Control::Deallocate((!self.takes("ALL")).then(|| self.word()).transpose()?)
            }
            "USE" => Control::Set("search_path".into(), Some(self.word()?)),
            "RESET" => Control::Set(self.setting_name()?, None),
            "SET"
                if self.takes("TRANSACTION")
                    || self.takes("SESSION CHARACTERISTICS AS TRANSACTION") =>
            {
                Control::SetModes(self.modes()?)
            }
            "SET" => {
                let _ = self.takes("SESSION") || self.takes("LOCAL");
                let name = self.setting_name()?;
                let _ = self.takes("TO") || self.parser.consume_token(&Token::Eq);
                Control::Set(
                    name,
                    (!self.takes("DEFAULT"))
                        .then(|| self.list(Reader::setting))
                        .transpose()?
                        .map(|values| values.join(", ")),
                )
            }
            _ if LACKING.split(' ').any(|word| word == first) => {
                return Err(Error::unsupported(format!("the statement {first}")));
            }
            _ => {
                self.parser.prev_token();
                return Err(self.unexpected("a statement, such as SELECT"));
            }
        })
    }

    fn setting_name(&mut self) -> Result<String> {
        let spelt = [
            ("TIME ZONE", "timezone"),
            ("TRANSACTION ISOLATION LEVEL", "transaction_isolation"),
            ("NAMES", "client_encoding"),
            ("SCHEMA", "search_path"),
        ];
        match spelt.into_iter().find(|(words, _)| self.takes(words)) {
            Some((_, name)) => Ok(name.to_owned()),
            None => Ok(self
                .parser
                .parse_object_name(false)?
                .to_string()
                .replace('"', "")
                .to_lowercase()),
        }
    }

    fn modes(&mut self) -> Result<Modes> {
        let mut modes = Modes::default();
        while !self.is_at_end() {
            if self.takes("ISOLATION LEVEL SERIALIZABLE") {
                return Err(ErrorKind::Unsupported.because(
                    "SERIALIZABLE is not supported; REPEATABLE READ gives snapshot isolation",
                ));
            } else if self.takes("ISOLATION LEVEL REPEATABLE READ") {
                modes.is_repeatable = true;
            } else if self.takes("READ ONLY") {
                modes.is_read_only = true;
            } else if ![
                "ISOLATION LEVEL READ COMMITTED",
                "ISOLATION LEVEL READ UNCOMMITTED",
                "READ WRITE",
                "NOT DEFERRABLE",
                "DEFERRABLE",
            ]
            .iter()
            .any(|words| self.takes(words))
            {
                self.parser.expect_token(&Token::Comma)?;
            }
        }
        Ok(modes)
    }
}
