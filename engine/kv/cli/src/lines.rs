//! Export and import of keys as JSON lines.

use super::{
    REPORT_INTERVAL, all_pages,
    records::{Pair, Parsed, parse, text_of},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::Args;
use holdfast_api::ProblemKind;
use holdfast_cli::{Connection, Failure, os::files::read_input, print_json, progress::Progress};
use holdfast_client::{
    Client, ClientError, Condition, RangeQuery,
    wire::{KeySet, TxnOp, TxnPut, TxnRequest},
};
use holdfast_host::Host;
use serde_json::{Map, Value};
use std::{
    collections::BTreeSet,
    io::{self, BufWriter, Write},
    path::PathBuf,
};

/// The maximum size of an import file. The whole file is validated in memory first.
const MAX_FILE_BYTES: u64 = 4 << 30;
/// The maximum number of keys, and approximate maximum bytes, written per revision.
const BATCH_KEYS: usize = 1000;
const BATCH_BYTES: usize = 512 << 10;
const KEYS_ONLY: &str = "all values in this etcd export are empty, so importing it would erase the existing values. Export again without \
 --keys-only, or pass --empty-values if this is intended";

/// Export keys and values as JSON lines, from a single revision
#[derive(Debug, Args)]
#[command(
    after_help = "Each line looks like {\"key\":\"a\",\"value\":\"text\"}. Data that is not UTF-8 is written to key_base64 or value_base64 instead."
)]
pub struct Export {
    /// Export only keys with this prefix
    #[arg(default_value = "")]
    prefix: String,
}

/// Import keys from a file written by `kv export`
#[derive(Debug, Args)]
#[command(
    after_help = "Also reads the output of `etcdctl get --prefix '' -w json` and `consul kv export`. A JSON value that is not a string is
stored verbatim. The whole file is read first, and its largest key and value are checked against the node's limits.
Keys are then written in batches of up to 1,000 per revision; other keys are left unchanged."
)]
pub struct Import {
    /// The file to import; `-` reads standard input
    file: PathBuf,
    /// Accept an etcd export in which every value is empty, although it may have been made with --keys-only
    #[arg(long)]
    empty_values: bool,
}

impl Export {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let query = RangeQuery {
            keys: KeySet::prefix(self.prefix.into_bytes()),
            ..RangeQuery::default()
        };
        all_pages(&connection.client(host).await?, query, |page| {
            let mut out = BufWriter::new(io::stdout().lock());
            for pair in &page.kvs {
                let value = pair.value.as_ref().map_or(&b""[..], |value| &value.0);
                let line = Map::from_iter([field("key", &pair.key.0), field("value", value)]);
                serde_json::to_writer(&mut out, &line)?;
                out.write_all(b"\n")?;
            }
            out.flush()
        })
        .await
    }
}

fn field(name: &str, bytes: &[u8]) -> (String, Value) {
    match std::str::from_utf8(bytes) {
        Ok(text) => (name.to_owned(), text.into()),
        Err(_) => (format!("{name}_base64"), BASE64.encode(bytes).into()),
    }
}

impl Import {
    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let invalid = |reason: String| {
            Failure::Invalid(format!(
                "{}: {reason}. Nothing was changed",
                self.file.display()
            ))
        };
        let bytes =
            read_input(&self.file, MAX_FILE_BYTES).map_err(|error| invalid(error.to_string()))?;
        let Parsed {
            pairs,
            dropped,
            lacks_values,
        } = parse(&text_of(bytes).map_err(invalid)?).map_err(invalid)?;
        for (label, count) in dropped {
            eprintln!("warning: {count} of the keys have {label}");
        }
        if lacks_values && !self.empty_values {
            return Err(invalid(KEYS_ONLY.to_owned()));
        }
        let client = connection.client(host).await?;
        try_extremes(&client, &pairs).await?;
        let mut max_bytes = BATCH_BYTES;
        let mut done = 0;
        let mut revision = None;
        let mut progress = Progress::every(host, REPORT_INTERVAL);
        while done < pairs.len() {
            let batch = batch_of(&pairs[done..], max_bytes);
            match put(&client, batch).await {
                Ok(at) => revision = Some(at),
                // The node's limits are below the defaults.
                Err(error)
                    if error.problem_kind() == Some(ProblemKind::TooLarge) && batch.len() > 1 =>
                {
                    max_bytes = batch.iter().map(weight).sum::<usize>() / 2;
                    continue;
                }
                Err(error) => {
                    let key = holdfast_cli::readable(&batch[0].0);
                    eprintln!(
                        "imported the first {done} of {} keys, up to but not including `{key}`; it is safe to rerun the import",
                        pairs.len()
                    );
                    return Err(error.into());
                }
            }
            done += batch.len();
            progress.report(format_args!("imported {done} of {}", pairs.len()));
        }
        match (connection.json, revision) {
            (true, _) => print_json(&serde_json::json!({"imported": done, "revision": revision}))?,
            (false, Some(revision)) => println!("imported {done}, revision {revision}"),
            (false, None) => println!("imported 0: the file has no keys"),
        }
        Ok(())
    }
}

/// Checks that the node would accept the longest key, the largest value, and the first and last key, using puts whose
/// condition never holds.
async fn try_extremes(client: &Client, pairs: &[Pair]) -> Result<(), Failure> {
    let extremes = [
        pairs.iter().max_by_key(|(key, _)| key.len()),
        pairs.iter().max_by_key(|(_, value)| value.len()),
        pairs.iter().min_by_key(|(key, _)| key),
        pairs.iter().max_by_key(|(key, _)| key),
    ];
    for (key, value) in extremes.into_iter().flatten() {
        let tried = client
            .put(key, value.clone(), Condition::ModRevision(u64::MAX))
            .await;
        if let Err(error) = tried
            && error.problem_kind() != Some(ProblemKind::PreconditionFailed)
        {
            let key = holdfast_cli::readable(&key[..key.len().min(60)]);
            eprintln!("nothing was imported: cannot write key `{key}`");
            return Err(error.into());
        }
    }
    Ok(())
}

/// Returns the leading pairs that fit in one transaction, which cannot contain duplicate keys.
fn batch_of(pairs: &[Pair], max_bytes: usize) -> &[Pair] {
    let mut keys = BTreeSet::new();
    let mut bytes = 0;
    let fitting = pairs.iter().take(BATCH_KEYS).take_while(|pair| {
        bytes += weight(pair);
        (keys.is_empty() || bytes <= max_bytes) && keys.insert(&pair.0)
    });
    &pairs[..fitting.count()]
}

fn weight((key, value): &Pair) -> usize {
    key.len() + value.len()
}

async fn put(client: &Client, pairs: &[Pair]) -> Result<u64, ClientError> {
    if let [(key, value)] = pairs {
        // The largest values do not fit in a JSON request.
        return Ok(client
            .put(key, value.clone(), Condition::None)
            .await?
            .revision);
    }
    let step = |(key, value): &Pair| {
        TxnOp::Put(TxnPut {
            key: key.clone().into(),
            value: value.clone().into(),
            prev_kv: false,
        })
    };
    let request = TxnRequest {
        success: pairs.iter().map(step).collect(),
        ..TxnRequest::default()
    };
    Ok(client.txn(&request).await?.revision)
}
