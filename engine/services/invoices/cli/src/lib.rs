//! The commands of `engine invoices` that read or write files. The others are derived from the operations.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod create;

use clap::{Args, Subcommand};
use holdfast_api::{percent_encode, typed::members};
use holdfast_cli::{
    Connection, Failure, finish,
    os::{Output, exists, files::read_input},
    print_json,
};
use holdfast_client::{Call, Effect};
use holdfast_host::Host;
use holdfast_invoices::{
    api::{GetInvoice, ImportStatement, InvoiceRequest, LOGO_PATH, MAX_LOGO_BYTES, StatementReply},
    render::{self, Export, Finding, Format, Verdict},
};
use holdfast_paper::FallbackFonts;
use http::Method;
use serde_json::json;
use std::{
    io::{self, Write},
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The maximum size of an input file, in bytes.
const MAX_FILE_BYTES: u64 = 64 << 20;

#[derive(Debug, Subcommand)]
pub enum Invoices {
    Create(create::Create),
    /// Export an invoice as a PDF with an embedded e-invoice (Factur-X, ZUGFeRD)
    Pdf(Target),
    /// Export an invoice as UBL, CII, XRechnung, Peppol BIS, HTML or text
    Export {
        #[command(flatten)]
        target: Target,
        /// The output format
        #[arg(long, value_parser = Export::NAMES, default_value = "ubl")]
        format: String,
    },
    /// Validate e-invoices against the profile that they claim; needs no node
    ///
    /// Checks the XML Schema and the rules of EN 16931, XRechnung, Peppol BIS or Factur-X. Prints one line per violated
    /// rule, starting with its official id. Standard error names the profile, and any rules that were not checked.
    #[command(
        after_help = "Exit codes: 0 all files are valid, 1 a fatal rule is violated or a file is not an e-invoice"
    )]
    Validate {
        /// UBL, CII, or PDFs with Factur-X; `-` reads standard input
        #[arg(required = true, value_name = "FILE")]
        files: Vec<PathBuf>,
    },
    /// Print a third-party e-invoice; needs no node
    Read {
        /// UBL, CII, or a PDF with Factur-X; `-` reads standard input
        file: PathBuf,
    },
    /// Alias of `engine bank import` that shows the lines which concern invoices
    Statement {
        /// camt, MT940, BAI2, OFX, CSV, or a ZIP file of these; `-` reads standard input
        file: PathBuf,
    },
    /// Set the logo for future invoices
    SetLogo {
        /// PNG or JPEG, at most 512 KiB
        #[arg(required_unless_present = "none")]
        file: Option<PathBuf>,
        /// Remove the logo
        #[arg(long, conflicts_with = "file")]
        none: bool,
    },
}

/// An invoice to export, and the output file.
#[derive(Debug, Args)]
pub struct Target {
    /// The invoice id or number; or an e-invoice file, which is rendered without a node and without an attachment
    invoice: String,
    /// The output file, or `-` for standard output
    /// [default: the invoice number plus .pdf for a PDF, otherwise standard output]
    #[arg(long, short, value_name = "FILE", alias = "output")]
    out: Option<PathBuf>,
    /// A font for other scripts in the PDF of an e-invoice file. A node uses `pdf.fonts`
    #[arg(long = "font", value_name = "FILE")]
    fonts: Vec<PathBuf>,
}

/// Returns a closure that prefixes an error with the file name.
fn about<E: ToString>(file: &Path) -> impl Fn(E) -> Failure {
    move |reason| Failure::Incomplete(format!("{}: {}", file.display(), reason.to_string()))
}

fn contents(file: &Path) -> Result<Vec<u8>, Failure> {
    read_input(file, MAX_FILE_BYTES).map_err(about(file))
}

/// Builds an idempotent request that uploads a file.
fn upload(method: Method, path: &str, bytes: Vec<u8>) -> Call {
    Call {
        body: bytes::Bytes::from(bytes).into(),
        ..Call::new(method, path, Effect::Command)
    }
}

impl Invoices {
    pub async fn run(self, host: Host, connection: Connection) -> ExitCode {
        let host = &host;
        let connection = &connection;
        finish(match self {
            Invoices::Create(create) => create.run(host, connection).await,
            Invoices::Pdf(target) => target.write("pdf", host, connection).await,
            Invoices::Export { target, format } => target.write(&format, host, connection).await,
            Invoices::Validate { files } => validate(&files, connection),
            Invoices::Read { file } => read(&file, connection),
            Invoices::Statement { file } => import(&file, host, connection).await,
            Invoices::SetLogo { file, .. } => set_logo(file.as_deref(), host, connection).await,
        })
    }
}

impl Target {
    async fn write(
        self,
        format_name: &str,
        host: &Host,
        connection: &Connection,
    ) -> Result<(), Failure> {
        let format = Export::named(format_name)
            .expect("it is one of the names")
            .format;
        let source = Path::new(&self.invoice);
        let is_file = source
            .extension()
            .is_some_and(|end| end.eq_ignore_ascii_case("xml") || end.eq_ignore_ascii_case("pdf"));
        if !self.fonts.is_empty() && (!is_file || format != Format::Pdf) {
            return Err(Failure::Incomplete(
                "--font applies only to the PDF of an e-invoice file. A node uses `pdf.fonts`"
                    .to_owned(),
            ));
        }
        let (bytes, name) = if is_file {
            let mut fonts = FallbackFonts::default();
            for font in &self.fonts {
                fonts.add(contents(font)?).map_err(about(font))?;
            }
            let bytes = render::convert(&contents(source)?, format, fonts);
            (bytes.map_err(about(source))?, source.with_extension("pdf"))
        } else {
            let (bytes, number) = self.fetch(format_name, host, connection).await?;
            (bytes, render::file_name(&number, format).into())
        };
        let file = match self.out {
            Some(file) => Some(file).filter(|file| file != Path::new("-")),
            None if format != Format::Pdf => None,
            // The existing file may be the original or its human-readable copy.
            None if is_file && exists(&name) => {
                return Err(about(&name)(
                    "file already exists; name it with --out to overwrite it",
                ));
            }
            None => Some(name),
        };
        let mut out = Output::open(file.as_deref())?;
        out.write_all(&bytes)?;
        out.finish()?;
        match file {
            Some(file) if connection.json => {
                Ok(print_json(&json!({"file": file, "bytes": bytes.len()}))?)
            }
            Some(file) => Ok(writeln!(io::stdout(), "{}", file.display())?),
            None => Ok(()),
        }
    }

    /// Downloads the file from a node. Returns its contents and the invoice number.
    async fn fetch(
        &self,
        format: &str,
        host: &Host,
        connection: &Connection,
    ) -> Result<(Vec<u8>, String), Failure> {
        let client = connection.client(host).await?;
        let found = client
            .ask::<GetInvoice>(&InvoiceRequest {
                invoice: self.invoice.clone(),
                ..InvoiceRequest::default()
            })
            .await?;
        let id = percent_encode(found.summary.id.as_bytes()).replace('/', "%2F");
        let target = format!("/v1/invoices/id:{id}/file?format={format}");
        let response = client
            .send(&Call::new(Method::GET, target, Effect::Read))
            .await?;
        Ok((response.body.into(), found.summary.name().to_owned()))
    }
}

fn validate(files: &[PathBuf], connection: &Connection) -> Result<(), Failure> {
    let mut invalid = 0;
    for file in files {
        let checked = read_input(file, MAX_FILE_BYTES)
            .map_err(|error| error.to_string())
            .and_then(|bytes| render::validate_claimed(&bytes));
        invalid += usize::from(
            !checked
                .as_ref()
                .is_ok_and(|verdict| verdict.validation.is_valid),
        );
        match checked {
            Ok(verdict) if connection.json => {
                let mut fields = members(&verdict);
                fields.insert("file".to_owned(), json!(file));
                print_json(&fields)?
            }
            Err(reason) if connection.json => {
                print_json(&json!({"file": file, "is_valid": false, "error": reason}))?
            }
            Err(reason) => eprintln!("{}: {reason}", file.display()),
            Ok(verdict) => print_verdict(file, &verdict)?,
        }
    }
    match (invalid, files) {
        (0, _) => Ok(()),
        (_, [file]) => Err(Failure::Incomplete(format!(
            "{} is not a valid e-invoice",
            file.display()
        ))),
        _ => Err(Failure::Incomplete(format!(
            "{invalid} of {} files are not valid e-invoices",
            files.len()
        ))),
    }
}

fn print_verdict(file: &Path, verdict: &Verdict) -> io::Result<()> {
    let file = file.display();
    let validation = &verdict.validation;
    for finding in &validation.findings {
        let Finding {
            rule,
            line,
            path,
            message,
            ..
        } = finding;
        let flag = if finding.is_fatal { "fatal" } else { "warning" };
        writeln!(
            io::stdout(),
            "{rule} {flag} {file}:{line} {path}: {message}"
        )?;
    }

    let result = if validation.is_valid {
        "valid"
    } else {
        "invalid"
    };
    eprintln!(
        "{file}: {result} {} ({})",
        validation.syntax, verdict.profile
    );
    for rules in &verdict.unchecked {
        eprintln!("{file}: not checked: {rules}");
    }
    Ok(())
}

fn read(file: &Path, connection: &Connection) -> Result<(), Failure> {
    let bytes = contents(file)?;
    Ok(if connection.json {
        print_json(&render::read(&bytes).map_err(about(file))?)
    } else {
        io::stdout().write_all(
            &render::convert(&bytes, Format::Text, FallbackFonts::default())
                .map_err(about(file))?,
        )
    }?)
}

async fn import(file: &Path, host: &Host, connection: &Connection) -> Result<(), Failure> {
    let reply: StatementReply =
        holdfast_cli::upload::upload(host, connection, file, ImportStatement::PATH, &[]).await?;
    Ok(if connection.json {
        print_json(&reply)
    } else {
        io::stdout().write_all(reply.text().as_bytes())
    }?)
}

async fn set_logo(
    file: Option<&Path>,
    host: &Host,
    connection: &Connection,
) -> Result<(), Failure> {
    let bytes = file.map(contents).transpose()?.unwrap_or_default();
    if let Some(file) = file.filter(|_| !(1..=MAX_LOGO_BYTES).contains(&bytes.len())) {
        return Err(about(file)(
            "the logo must be 1 byte to 512 KiB, because every PDF embeds it. A width of about 800 pixels is enough",
        ));
    }
    connection
        .client(host)
        .await?
        .once(upload(Method::PUT, LOGO_PATH, bytes))
        .await?;
    Ok(if connection.json {
        print_json(&json!({"logo": file}))
    } else {
        writeln!(io::stdout(), "done")
    }?)
}
