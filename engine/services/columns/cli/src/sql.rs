//! `engine sql`.

use super::{Connection, Failure, TIMEOUT, change, decoded, finish, query, rows, stream};
use clap::Args;
use holdfast_cli::os::files::{create_output, read_input};
use holdfast_columns::api::{ChangeReply, SQL_PATH};
use holdfast_host::Host;
use holdfast_sql::{Dialect, parse_in};
use std::{
    io::{self, IsTerminal, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The maximum size of the SQL input.
const MAX_BYTES: u64 = 16 << 20;
/// The maximum length of a request target. A longer one does not fit in the HTTP request head.
const MAX_TARGET_BYTES: usize = 7000;
const FORMATS: [&str; 7] = ["table", "csv", "tsv", "json", "jsonl", "arrow", "parquet"];

#[derive(Debug, Args)]
#[command(
    after_help = "Multiple statements run in one transaction, and the result of the last one is printed.

Examples:
  engine sql 'SHOW TABLES'
  engine sql 'SELECT city, sum(amount) FROM sales GROUP BY city ORDER BY 2 DESC'
  engine sql 'SELECT * FROM sales VERSION AS OF 3' --output sales.parquet"
)]
pub struct Sql {
    /// SQL statements [default: read from --file or standard input]
    #[arg(allow_hyphen_values = true)]
    sql: Option<String>,
    /// Read the statements from this file
    #[arg(long, short, value_name = "FILE", conflicts_with = "sql")]
    file: Option<PathBuf>,
    /// Output format [default: inferred from the --output file name, otherwise table]
    #[arg(long, value_parser = FORMATS)]
    format: Option<String>,
    /// Write the result to this file
    #[arg(long, short, value_name = "FILE")]
    output: Option<String>,
    /// Idempotency key: repeating the command with the same key within a day does not apply the changes again
    #[arg(long, value_name = "NAME")]
    idempotency_key: Option<String>,
}

pub async fn run(host: Host, sql: Sql, connection: Connection) -> ExitCode {
    finish(sql.run(&host, &connection).await)
}

impl Sql {
    fn text(&self) -> Result<String, Failure> {
        if let Some(sql) = self.sql.clone().filter(|sql| sql != "-") {
            return Ok(sql);
        }
        if self.file.is_none() && self.sql.is_none() && io::stdin().is_terminal() {
            return Err(Failure::Invalid("no statement given; example: engine sql 'SHOW TABLES'. For an interactive prompt, set \
             columns.postgres_listen and use psql".into()));
        }
        let path = self.file.as_deref().unwrap_or(Path::new("-"));
        let bytes = read_input(path, MAX_BYTES)
            .map_err(|error| Failure::Invalid(format!("{}: {error}", path.display())))?;
        holdfast_text::decode_owned(bytes, holdfast_text::Charset::Detect)
            .map_err(|error| Failure::Invalid(format!("{}: {error}", path.display())))
    }

    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let text = self.text()?;
        let named = self.output.as_deref().and_then(|name| {
            FORMATS
                .into_iter()
                .find(|format| name.to_lowercase().ends_with(&format!(".{format}")))
        });
        let format = self
            .format
            .as_deref()
            .or(named)
            .unwrap_or(if connection.json { "json" } else { "table" });
        if matches!(format, "arrow" | "parquet")
            && self.output.is_none()
            && io::stdout().is_terminal()
        {
            return Err(Failure::Invalid(format!(
                "cannot write {format} to a terminal; pass --output"
            )));
        }
        let statements = parse_in(&text, Dialect::Postgres, None)
            .map_err(|error| Failure::Incomplete(error.message))?;
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let read = query(&text, format);
        let mut out = Lazy {
            name: self.output,
            out: None,
        };
        let writes = statements.iter().any(|parsed| parsed.command.writes());
        let has_rows = statements
            .last()
            .is_some_and(|last| last.command.has_rows());
        if !writes && has_rows && read.target.len() <= MAX_TARGET_BYTES {
            return stream(&client, &read, &mut out).await.map(drop);
        }
        let mut call = change(
            host,
            format!("{SQL_PATH}?format={format}"),
            self.idempotency_key.as_ref(),
        );
        call.body = bytes::Bytes::from(text).into();
        let response = client.send(&call).await?;
        if has_rows || connection.json {
            return Ok(out.write_all(&response.body).and_then(|()| out.flush())?);
        }
        let reply: ChangeReply = decoded(&response.body)?;
        reply
            .notices
            .iter()
            .for_each(|notice| eprintln!("note: {notice}"));
        let done = if reply.replayed {
            "already applied".into()
        } else if statements.len() > 1 {
            format!("{} statements", statements.len())
        } else {
            reply.command.replace("SELECT", "CREATE TABLE")
        };
        let changed = (reply.changed > 0 || ["INSERT", "UPDATE", "DELETE"].contains(&&*done))
            .then(|| format!(": {}", rows(reply.changed)));
        let version = reply
            .version
            .filter(|_| reply.changed > 0)
            .map(|version| format!(", version {version}"));
        Ok(writeln!(
            io::stdout(),
            "{done}{}{}",
            changed.unwrap_or_default(),
            version.unwrap_or_default()
        )?)
    }
}

/// Standard output, or a file that is not created until a response arrives.
struct Lazy {
    name: Option<String>,
    out: Option<Box<dyn Write>>,
}

impl Lazy {
    fn out(&mut self) -> io::Result<&mut Box<dyn Write>> {
        let out = match (self.out.take(), &self.name) {
            (Some(out), _) => out,
            (None, Some(name)) => Box::new(create_output(name)?),
            (None, None) => Box::new(io::stdout()),
        };
        Ok(self.out.insert(out))
    }
}

impl Write for Lazy {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.out()?.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out()?.flush()
    }
}
