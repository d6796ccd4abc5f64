//! The `engine payouts` commands that read or write files. The others are generated from the API operations.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

use bytes::Bytes;
use clap::{Args, Subcommand};
use holdfast_api::percent_encode;
use holdfast_cli::{
    Connection, Failure, finish,
    os::{Output, exists},
    print_json,
    upload::{about, upload},
};
use holdfast_client::{Call, ClientError, Effect};
use holdfast_host::Host;
use holdfast_payouts::api::{
    FILES_PATH, FileName, GetFile, IMPORT_PATH, ImportReply, RESPONSE_PATH, Take,
};
use holdfast_payouts_state::types::{FileState, Format, ImportedResponse};
use http::Method;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

const NANOS_PER_DAY: u64 = 86_400_000_000_000;

#[derive(Debug, Subcommand)]
pub enum Payouts {
    Import(Import),
    /// Import bank response files; importing a file again has no effect
    #[command(
        after_help = "Exit codes: 0 all files were imported, 1 a file or one of its records was skipped"
    )]
    Read {
        /// ACH files, pain.002, pacs.002, pacs.004, camt.029, camt.053 or camt.054; `-` reads standard input
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Download a payment file to upload to the bank manually. It then counts as sent and cannot be taken again
    Take {
        /// The file id
        file: String,
        /// The output file [default: the payment file's name]
        #[arg(long, short, value_name = "FILE", alias = "output")]
        out: Option<PathBuf>,
    },
    /// Print a copy of a payment file. To upload one manually, use `take` instead
    Export {
        /// The file id
        file: String,
        /// The output file [default: standard output]
        #[arg(long, short, value_name = "FILE", alias = "output")]
        out: Option<PathBuf>,
    },
}

/// Import a list of payouts from CSV or xlsx. All rows are validated first, and rows already imported are skipped
#[derive(Debug, Args)]
pub struct Import {
    /// A table with an amount, and either a name and bank details or a recipient; `-` reads standard input
    file: PathBuf,
    /// Only validate the list and show its totals
    #[arg(long)]
    dry_run: bool,
    /// A name for this payment run, such as 2027-01. Rows from a different run are paid again
    #[arg(long)]
    name: Option<String>,
    /// Import only the new rows if some were in an earlier list
    #[arg(long)]
    only_new: bool,
    /// The default currency for rows
    #[arg(long)]
    currency: Option<String>,
    /// The default rail for rows
    #[arg(long)]
    rail: Option<String>,
    /// The default earliest execution date for rows
    #[arg(long, value_name = "DATE")]
    on: Option<String>,
    /// The ledger account to pay from
    #[arg(long, value_name = "ACCOUNT")]
    source: Option<String>,
    /// The criterion for choosing a rail
    #[arg(long, value_parser = ["cheapest", "fastest"])]
    speed: Option<String>,
    #[command(flatten)]
    options: holdfast_tabular::Options,
}

impl Payouts {
    pub async fn run(self, host: Host, connection: Connection) -> ExitCode {
        let host = &host;
        let connection = &connection;
        finish(match self {
            Payouts::Import(import) => import.run(host, connection).await,
            Payouts::Read { files } => read(&files, host, connection).await,
            Payouts::Take { file, out } => take(file, out, host, connection).await,
            Payouts::Export { file, out } => export(&file, out.as_deref(), host, connection).await,
        })
    }
}

impl Import {
    async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let parameters = [
            ("dry_run", self.dry_run.then_some("true")),
            ("only_new", self.only_new.then_some("true")),
            ("name", self.name.as_deref()),
            ("currency", self.currency.as_deref()),
            ("rail", self.rail.as_deref()),
            ("on", self.on.as_deref()),
            ("source", self.source.as_deref()),
            ("speed", self.speed.as_deref()),
        ];
        let shared = self.options.values();
        let shared = shared.iter().map(|(name, value)| (*name, value.as_deref()));
        let parameters: Vec<_> = parameters.into_iter().chain(shared).collect();
        let reply = upload(host, connection, &self.file, IMPORT_PATH, &parameters).await;
        if let Err(Failure::Client(ClientError::Unknown(_))) = reply {
            eprintln!(
                "the list may be partly imported: run the same command again to finish it; no payout is duplicated"
            );
        }
        let reply: ImportReply = reply?;
        Ok(if connection.json {
            print_json(&reply)
        } else {
            io::stdout().write_all(reply.text().as_bytes())
        }?)
    }
}

async fn read(files: &[PathBuf], host: &Host, connection: &Connection) -> Result<(), Failure> {
    let mut unused = 0;
    for file in files {
        let name: String = file
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .chars()
            .take(140)
            .collect();
        match upload::<ImportedResponse>(
            host,
            connection,
            file,
            RESPONSE_PATH,
            &[("name", Some(&name))],
        )
        .await
        {
            Err(Failure::Client(error @ ClientError::Rejected(_))) if files.len() > 1 => {
                eprintln!("{}: {error}", file.display());
                unused += 1;
            }
            Err(failure) => return Err(failure),
            Ok(response) => {
                unused += usize::from(!response.faults.is_empty());
                if connection.json {
                    print_json(&response)?
                } else {
                    io::stdout().write_all(response.text().as_bytes())?
                }
            }
        }
    }
    match unused {
        0 => Ok(()),
        _ => Err(Failure::Incomplete(format!(
            "{unused} of {} files were not fully imported",
            files.len()
        ))),
    }
}

async fn take(
    id: String,
    out: Option<PathBuf>,
    host: &Host,
    connection: &Connection,
) -> Result<(), Failure> {
    let client = connection.client(host).await?;
    let file = client
        .ask::<GetFile>(&FileName { file: id.clone() })
        .await?;
    let out = out.unwrap_or_else(|| file.name.clone().unwrap_or_default().into());
    let content = content(&id, host, connection).await?;
    let target = Some(&*out).filter(|out| *out != Path::new("-"));
    // Mark the file as sent only if it can be saved, and save it only once it is marked as sent. A file that was
    // already sent is rejected below.
    let mut saved = None;
    if file.state == FileState::Written {
        if target.is_some_and(exists) {
            return Err(about(&out, "file already exists"));
        }
        saved = Some(Output::open(target)?);
    }
    let taken = client.ask::<Take>(&FileName { file: id }).await?;
    let mut saved = saved.map_or_else(|| Output::open(target), Ok)?;
    saved.write_all(&content)?;
    saved.finish()?;
    let today = (host.unix_time().as_nanos() / NANOS_PER_DAY).cast_signed();
    if taken.format != Format::Camt056 && taken.date.number() < today {
        eprintln!(
            "warning: the file asks for {}, which has passed in UTC. Make sure that the bank takes it. Otherwise, run \
             `engine payouts resolve-file {} withdrawn` and `retry` its payouts",
            taken.date, taken.id
        );
    }
    Ok(match connection.json {
        true => print_json(&taken),
        false if out == Path::new("-") => Ok(()),
        false => writeln!(io::stdout(), "{}", out.display()),
    }?)
}

async fn content(id: &str, host: &Host, connection: &Connection) -> Result<Bytes, Failure> {
    let target = format!(
        "{FILES_PATH}/{}/content",
        percent_encode(id.as_bytes()).replace('/', "%2F")
    );
    Ok(connection
        .client(host)
        .await?
        .send(&Call::new(Method::GET, target, Effect::Read))
        .await?
        .body)
}

async fn export(
    id: &str,
    out: Option<&Path>,
    host: &Host,
    connection: &Connection,
) -> Result<(), Failure> {
    let content = content(id, host, connection).await?;
    let mut out = Output::open(out.filter(|out| *out != Path::new("-")))?;
    out.write_all(&content)?;
    Ok(out.finish()?)
}
