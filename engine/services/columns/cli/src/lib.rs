//! `engine sql`, and the `engine columns` commands that need more than one API operation.
#![allow(missing_docs, reason = "clap turns doc comments into help")]

mod import;
mod publish;
pub mod sql;

use clap::Subcommand;
use holdfast_api::{
    client::{Call, Client, ClientError, Effect},
    idempotency::IDEMPOTENCY_KEY_HEADER,
    percent_encode,
};
use holdfast_cli::{Connection, Failure, finish};
use holdfast_columns::api::QUERY_PATH;
use holdfast_host::Host;
use http::{HeaderName, Method};
use http_body_util::BodyExt;
use rand_chacha::rand_core::Rng;
use std::{io::Write, process::ExitCode, time::Duration};

/// The timeout for one statement.
const TIMEOUT: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Subcommand)]
pub enum Columns {
    Import(import::Import),
    Publish(publish::Publish),
}

pub async fn run(host: Host, command: Columns, connection: Connection) -> ExitCode {
    finish(match command {
        Columns::Import(import) => import.run(&host, &connection).await,
        Columns::Publish(publish) => publish.run(&host, &connection).await,
    })
}

fn random(host: &Host) -> u128 {
    let mut rng = host.rng("columns");
    u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64())
}

/// Builds a write request that is safe to retry. It carries the user's idempotency key, or a random one.
fn change(host: &Host, target: String, key: Option<&String>) -> Call {
    let mut call = Call::new(Method::POST, target, Effect::Command);
    call.headers.push((
        HeaderName::from_static(IDEMPOTENCY_KEY_HEADER),
        key.cloned()
            .unwrap_or_else(|| format!("{:032x}", random(host))),
    ));
    call
}

fn query(sql: &str, format: &str) -> Call {
    Call::new(
        Method::GET,
        format!(
            "{QUERY_PATH}?format={format}&sql={}",
            percent_encode(sql.as_bytes())
        ),
        Effect::Read,
    )
}

/// Runs a query on a reachable node and streams the result to `out`. Returns the number of bytes written.
async fn stream(client: &Client, call: &Call, out: &mut impl Write) -> Result<u64, Failure> {
    let mut opened = match client.open(call).await {
        Err(error)
            if error
                .problem_kind()
                .is_none_or(|kind| kind.status().as_u16() == 503) =>
        {
            // Wait for a reachable node with the usual retries. The client then stays on that node.
            client.send(&query("SELECT 1", "csv")).await?;
            client.open(call).await?
        }
        opened => opened?,
    };
    let mut bytes = 0;
    while let Some(frame) = opened.body.frame().await {
        let broken = |_| {
            Failure::Incomplete(
                "the response was truncated; if the query failed, see the node's log for the cause"
                    .into(),
            )
        };
        let chunk = frame.map_err(broken)?.into_data().unwrap_or_default();
        out.write_all(&chunk)?;
        bytes += chunk.len() as u64;
    }
    out.flush()?;
    Ok(bytes)
}

fn decoded<T: serde::de::DeserializeOwned>(body: &[u8]) -> Result<T, Failure> {
    serde_json::from_slice(body).map_err(|error| {
        ClientError::Unknown(format!("cannot decode the node's response: {error}")).into()
    })
}

fn rows(count: u64) -> String {
    format!("{count} row{}", if count == 1 { "" } else { "s" })
}
