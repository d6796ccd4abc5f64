//! The `engine bank` command that reads a file. The others are generated from the API operations.

use clap::Subcommand;
use holdfast_bank::api::{IMPORT_PATH, ImportReply};
use holdfast_cli::{Connection, Failure, finish, print_json, upload::upload};
use holdfast_host::Host;
use std::{
    io::{self, Write},
    path::PathBuf,
    process::ExitCode,
};

#[derive(Debug, Subcommand)]
pub enum Bank {
    /// Import a bank statement and match its lines; lines already imported are skipped
    Import {
        /// camt, MT940, BAI2, OFX, CSV, or a ZIP file of these; `-` reads standard input
        file: PathBuf,
        /// The account's id, for a file that names none
        #[arg(long)]
        account: Option<String>,
        #[command(flatten)]
        table: holdfast_tabular::Options,
    },
}

impl Bank {
    pub async fn run(self, host: Host, connection: Connection) -> ExitCode {
        finish(self.import(&host, &connection).await)
    }

    async fn import(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let Bank::Import {
            file,
            account,
            table,
        } = self;
        let options = table.values();
        let options = options
            .iter()
            .map(|(name, value)| (*name, value.as_deref()));
        let parameters = Vec::from_iter(options.chain([("account", account.as_deref())]));
        let reply: ImportReply = upload(host, connection, &file, IMPORT_PATH, &parameters).await?;
        Ok(if connection.json {
            print_json(&reply)
        } else {
            io::stdout().write_all(reply.text().as_bytes())
        }?)
    }
}
