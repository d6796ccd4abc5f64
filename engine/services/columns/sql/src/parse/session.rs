//! Statements about transactions, settings and the catalogue.

use super::Reader;
use crate::{
    Error, ErrorKind, Result, Statement,
    statement::{Assignment, Control, Modes},
};
use sqlparser::tokenizer::Token;

/// The first keywords of unsupported statements that other systems have.
const LACKING: &str = "CALL DO GRANT KILL LISTEN NOTIFY REINDEX REPLACE REVOKE SYSTEM UPSERT";

impl Reader<'_> {
    /// Parses the rest of a statement that begins with this keyword.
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
                self.skip_to_end();
                Statement::Nothing(
                    if first == "ANALYZE" {
                        "ANALYZE"
                    } else {
                        "UNLISTEN"
                    },
                    None,
                )
            }
            "LOCK" => {
                self.takes("TABLE");
                self.list(Reader::name)?;
                // A snapshot keeps its tables readable, which is all that this mode guarantees.
                if !self.takes("IN ACCESS SHARE MODE") {
                    return Err(Error::unsupported("LOCK in a mode other than ACCESS SHARE"));
                }
                self.takes("NOWAIT");
                Statement::Nothing("LOCK TABLE", None)
            }
            "SHOW" if self.takes("TABLES") => Statement::ShowTables(
                (self.takes("FROM") || self.takes("IN"))
                    .then(|| self.word())
                    .transpose()?,
            ),
            "SHOW" => {
                self.reject(&["CREATE TABLE"])?;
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
            "BEGIN" | "START" => Control::Begin(self.modes("")?),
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
            "DISCARD" => {
                self.expect("ALL")?;
                self.assign("all", None);
                Control::Deallocate(None)
            }
            "DEALLOCATE" => {
                self.takes("PREPARE");
                Control::Deallocate((!self.takes("ALL")).then(|| self.word()).transpose()?)
            }
            "USE" => {
                let schema = self.word()?;
                self.assign("search_path", Some(&schema))
            }
            "RESET" => {
                let name = self.setting_name()?;
                self.assign(&name, None)
            }
            "SET" => self.set()?,
            _ if LACKING.split(' ').any(|word| word == first) => {
                return Err(Error::unsupported(format!("statement {first}")));
            }
            _ => {
                self.parser.prev_token();
                return Err(self.unexpected("a statement, such as SELECT"));
            }
        })
    }

    fn set(&mut self) -> Result<Control> {
        if self.takes("SESSION CHARACTERISTICS AS TRANSACTION") {
            return self.modes("default_").map(Control::SetModes);
        }
        self.reject(&["SESSION AUTHORIZATION"])?;

        let is_local = !self.takes("SESSION") && self.takes("LOCAL");
        if self.takes("TRANSACTION") {
            return self.modes("").map(Control::SetModes);
        }

        let name = self.setting_name()?;
        let _ = self.takes("TO") || self.parser.consume_token(&Token::Eq);
        let value = if self.takes("DEFAULT") {
            None
        } else {
            Some(self.list(Reader::setting)?.join(", "))
        };
        self.assignments.push(Assignment {
            name: name.clone(),
            value: value.clone(),
            is_local,
        });
        Ok(Control::Set(name, value))
    }

    /// Records a non-`LOCAL` assignment to a setting.
    fn assign(&mut self, name: &str, value: Option<&str>) -> Control {
        let name = name.to_owned();
        let value = value.map(str::to_owned);
        self.assignments.push(Assignment {
            name: name.clone(),
            value: value.clone(),
            is_local: false,
        });
        Control::Set(name, value)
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

    /// Parses transaction modes, and records each as a setting whose name has this prefix.
    fn modes(&mut self, prefix: &str) -> Result<Modes> {
        let mut modes = Modes::default();
        while !self.is_at_end() {
            if self.takes("ISOLATION LEVEL") {
                let levels = [
                    "read committed",
                    "read uncommitted",
                    "repeatable read",
                    "serializable",
                ];
                let level = levels.into_iter().find(|level| self.takes(level));
                let level = level.ok_or_else(|| self.unexpected("an isolation level"))?;
                if level == "serializable" {
                    return Err(ErrorKind::Unsupported.because(
                        "SERIALIZABLE is not supported; REPEATABLE READ provides snapshot isolation",
                    ));
                }
                modes.is_repeatable = level == "repeatable read";
                self.assign(&format!("{prefix}transaction_isolation"), Some(level));
            } else if self.takes("READ") {
                modes.is_read_only = self.takes("ONLY");
                if !modes.is_read_only {
                    self.expect("WRITE")?;
                }
                let value = if modes.is_read_only { "on" } else { "off" };
                self.assign(&format!("{prefix}transaction_read_only"), Some(value));
            } else if !self.takes("NOT DEFERRABLE") && !self.takes("DEFERRABLE") {
                // `DEFERRABLE` has an effect only with `SERIALIZABLE`.
                self.parser.expect_token(&Token::Comma)?;
            }
        }
        Ok(modes)
    }
}
