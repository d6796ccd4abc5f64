//! `engine search index`

use super::{TIMEOUT, progress};
use clap::Args;
use holdfast_api::{ProblemKind, Typed, percent_encode};
use holdfast_cli::{
    Connection, Failure,
    os::files::{files_within, read_input, real_path},
    print_json,
};
use holdfast_client::{Call, Client, Effect};
use holdfast_host::Host;
use holdfast_objects::is_url;
use holdfast_search::{
    api::{
        Create, CreateRequest, IndexReply, IndexRequest, Put, Show, Writes, WritesReply,
        WritesRequest,
    },
    import::{Format, Known, MAX_FILE_BYTES, decode_found, decode_named},
};
use http::Method;
use indicatif::ProgressBar;
use serde_json::{Value, json, value::RawValue};
use std::{
    collections::BTreeMap,
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The maximum size of the documents in one request, unless a single document is larger.
const BATCH_BYTES: usize = 1 << 20;
/// The maximum number of rejections printed.
const MAX_PRINTED_REJECTIONS: u64 = 100;

/// Add documents from files or directories to an index
///
/// Each row of a CSV or xlsx file and each object of a JSON file becomes a document. Any other text, Markdown or HTML
/// file becomes one document. A document replaces any existing one with the same id.
#[derive(Debug, Args)]
pub struct Index {
    /// Index name; the index is created if it does not exist
    index: String,
    /// Files and directories; - reads standard input
    #[arg(required = true)]
    paths: Vec<PathBuf>,
    /// Language of a new index, such as english; enables stemming
    #[arg(long)]
    language: Option<String>,
    /// Column or field that holds the document id [default: _id or id, otherwise file name and line]
    #[arg(long, value_name = "FIELD")]
    id: Option<String>,
    /// Format of all files [default: inferred from each file name]
    #[arg(long, value_parser = ["csv", "json", "jsonl", "text"])]
    format: Option<String>,
    /// Override the inferred type of a field: text, keyword, long, double, date or boolean
    #[arg(long = "type", value_name = "FIELD=TYPE")]
    types: Vec<String>,
    #[command(flatten)]
    options: holdfast_tabular::Options,
}

/// An import in progress.
struct Import<'a> {
    arguments: &'a Index,
    client: Client,
    known: Known,
    /// Documents to send, each with its file and line.
    batch: Vec<(Put, String)>,
    bytes: usize,
    written: WritesReply,
    rejected: u64,
    skipped: u64,
    progress: ProgressBar,
}

impl Index {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let mut files = Vec::new();
        for path in &self.paths {
            files.extend(
                files_within(path)
                    .map_err(|error| Failure::Invalid(format!("{}: {error}", path.display())))?,
            );
        }
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let known = Known {
            index: self.index.clone(),
            fields: self.open(&client).await?.fields,
            is_day_first: None,
        };
        let written = WritesReply::default();
        let progress = progress();
        let mut import = Import {
            arguments: &self,
            client,
            known,
            batch: Vec::new(),
            bytes: 0,
            written,
            rejected: 0,
            skipped: 0,
            progress,
        };
        let types = self
            .types
            .iter()
            .map(|argument| argument.rsplit_once('=').unwrap_or((argument, "")));
        import
            .define(
                types
                    .map(|(name, kind)| (name.to_owned(), json!({"type": kind})))
                    .collect(),
            )
            .await?;
        for file in files {
            import.add_file(&file).await?;
        }
        import.send().await?;
        import.progress.finish_and_clear();
        import.report(connection).await
    }

    async fn show(&self, client: &Client) -> Result<IndexReply, Failure> {
        Ok(client
            .ask::<Show>(&IndexRequest {
                index: self.index.clone(),
            })
            .await?)
    }

    async fn open(&self, client: &Client) -> Result<IndexReply, Failure> {
        let request = CreateRequest {
            index: self.index.clone(),
            language: self.language.clone(),
            definition: None,
        };
        let index = match client.ask::<Create>(&request).await {
            Err(error) if error.problem_kind() == Some(ProblemKind::WrongStatus) => {
                self.show(client).await?
            }
            created => created?,
        };
        match &self.language {
            Some(language)
                if index.definition["settings"]["analysis"]["analyzer"]["default"]["type"]
                    != language.to_lowercase() =>
            {
                Err(Failure::Invalid(format!(
                    "index {} already exists with a language other than {language}: drop it, or use a new index name",
                    self.index
                )))
            }
            _ => Ok(index),
        }
    }

    fn format(&self, name: &str, text: &str) -> Format {
        match self.format.as_deref() {
            Some("csv") => Format::Csv,
            Some("text") => Format::Text,
            Some(_) => Format::Json,
            None if name == "-" && text.trim_start().starts_with(['{', '[']) => Format::Json,
            None if name == "-" => Format::Csv,
            None => Format::of(name, text),
        }
    }
}

impl Import<'_> {
    async fn add_file(&mut self, file: &Path) -> Result<(), Failure> {
        let name = file.strip_prefix(".").unwrap_or(file).display().to_string();
        self.progress.set_message(name.clone());
        let is_named = self.arguments.paths.iter().any(|named| named == file);
        let decode = if is_named { decode_named } else { decode_found };
        match read_input(file, MAX_FILE_BYTES)
            .map_err(|error| error.to_string())
            .and_then(|bytes| decode(bytes, &self.arguments.options))
        {
            Ok(Some(text)) => self.add_text(&name, &text).await?,
            Ok(None) if is_named => {
                self.reject(&name, "not a text file; save it as CSV, JSON or plain text")
            }
            Ok(None) => self.skipped += 1,
            Err(reason) => self.reject(&name, &reason),
        }
        Ok(())
    }

    async fn add_text(&mut self, name: &str, text: &str) -> Result<(), Failure> {
        let format = self.arguments.format(name, text);
        let mut read = format.read(name, text, &self.known, &self.arguments.options);
        if !read.mappings.is_empty() && self.learn_fields().await? {
            read = format.read(name, text, &self.known, &self.arguments.options);
        }
        self.define(read.mappings).await?;
        read.warnings
            .iter()
            .for_each(|warning| self.progress.suspend(|| eprintln!("{name}: {warning}")));
        // A file gets the same ids through any path, and two files with the same name get different ones. A pipe is
        // identified by its content.
        let url = Some(PathBuf::from(name)).filter(|path| is_url(path));
        let origin = match url.or_else(|| real_path(name.as_ref())) {
            Some(path) => format!(
                "{}-{:08x}",
                path.file_name().unwrap_or_default().display(),
                crc32c::crc32c(path.as_os_str().as_encoded_bytes())
            ),
            None => format!("input-{:08x}", crc32c::crc32c(text.as_bytes())),
        };
        for record in read.records {
            let location = format!("{name}, line {}", record.line);
            match record.identified(&origin, self.arguments.id.as_deref()) {
                Ok((id, source)) => {
                    self.add(
                        Put {
                            id,
                            document: RawValue::from_string(source).map_err(io::Error::from)?,
                        },
                        location,
                    )
                    .await?
                }
                Err(reason) => self.reject(&location, &reason),
            }
        }
        Ok(())
    }

    async fn define(&mut self, mappings: BTreeMap<String, Value>) -> Result<(), Failure> {
        if !mappings.is_empty() {
            let target = format!(
                "/elasticsearch/{}/_mapping",
                percent_encode(self.arguments.index.as_bytes())
            );
            self.client
                .send(
                    &Call::new(Method::PUT, target, Effect::Read)
                        .json(&json!({"properties": mappings})),
                )
                .await?;
            self.learn_fields().await?;
        }
        Ok(())
    }

    /// Sends the pending documents and reloads the index's fields. Returns whether the fields changed.
    async fn learn_fields(&mut self) -> Result<bool, Failure> {
        self.send().await?;
        let known = std::mem::replace(
            &mut self.known.fields,
            self.arguments.show(&self.client).await?.fields,
        );
        Ok(known != self.known.fields)
    }

    async fn add(&mut self, put: Put, location: String) -> Result<(), Failure> {
        let bytes = put.id.len() + put.document.get().len() + 128;
        if self.bytes + bytes > BATCH_BYTES {
            self.send().await?;
        }
        self.bytes += bytes;
        self.batch.push((put, location));
        Ok(())
    }

    async fn send(&mut self) -> Result<(), Failure> {
        let (put, locations): (_, Vec<String>) = self.batch.drain(..).unzip();
        if std::mem::take(&mut self.bytes) == 0 {
            return Ok(());
        }
        let request = WritesRequest {
            index: self.arguments.index.clone(),
            put,
            delete: Vec::new(),
        };
        match self
            .client
            .call::<WritesReply>(Call::new(Method::POST, Writes::PATH, Effect::Read).json(&request))
            .await
        {
            Ok(reply) => {
                reply.rejected.iter().for_each(|rejection| {
                    self.reject(&locations[rejection.position], &rejection.reason)
                });
                self.written.created += reply.created;
                self.written.replaced += reply.replaced;
            }
            Err(error)
                if error.problem_kind() == Some(ProblemKind::TooLarge) && locations.len() == 1 =>
            {
                self.reject(&locations[0], &error.to_string())
            }
            Err(error) => {
                self.progress.suspend(|| {
                    eprintln!(
                        "stopped at {}; it is safe to run the same command again",
                        locations[0]
                    )
                });
                return Err(error.into());
            }
        }
        self.progress.inc(locations.len() as u64);
        Ok(())
    }

    fn reject(&mut self, location: &str, reason: &str) {
        self.rejected += 1;
        if self.rejected <= MAX_PRINTED_REJECTIONS {
            self.progress.suspend(|| eprintln!("{location}: {reason}"));
        }
    }

    async fn report(&self, connection: &Connection) -> Result<(), Failure> {
        let (
            index,
            WritesReply {
                created, replaced, ..
            },
        ) = (self.arguments.show(&self.client).await?, &self.written);
        if connection.json {
            print_json(
                &json!({"created": created, "replaced": replaced, "refused": self.rejected, "skipped": self.skipped, "index": index}),
            )?;
        } else {
            let name = &index.index;
            let documents = index.documents;
            let version = index.version;
            writeln!(
                io::stdout(),
                "{created} added, {replaced} replaced; {name} has {documents} in version {version}\nfields: {}",
                index.field_list()
            )?;
        }
        if self.skipped > 0 {
            eprintln!("non-text files skipped: {}", self.skipped);
        }
        match self.rejected {
            0 => Ok(()),
            rejected => Err(Failure::Incomplete(format!(
                "{rejected} rejected; see the errors above"
            ))),
        }
    }
}
