use clap::{Args, Subcommand};
use holdfast_api::{Grant, parse_rfc3339};
use holdfast_cli::{Connection, Failure, finish, operations::time, print_json};
use holdfast_host::Host;
use holdfast_node::config::parse_grant;
use holdfast_secrets::api_key::ApiKey;
use serde::Serialize;
use std::{
    collections::BTreeSet,
    error::Error,
    fmt::Write as _,
    io::{self, Write},
    process::ExitCode,
};

/// Create and revoke API keys.
#[derive(Debug, Subcommand)]
pub enum Keys {
    /// Generate a key and the configuration lines that enable it
    New(New),
}

impl Keys {
    /// Returns an error message if the options in `connection` do not apply to this command.
    pub fn conflict(&self, connection: &Connection) -> Option<&'static str> {
        let Keys::New(_) = self;
        connection.is_for_nodes().then_some(
            "--endpoint, --timeout, --api-key-file and --ca-file are connection options, and `keys new` does not contact a node",
        )
    }
}

/// Generate a key and the configuration lines that enable it.
///
/// No node is contacted. The key is shown only once: the configuration contains its hash, from which the key cannot be
/// recovered.
#[derive(Debug, Args)]
pub struct New {
    /// A scope to grant, such as kv:read; can be repeated. `kv:*`, `*:read` and `*` are wildcards; `kv:*:app/` covers
    /// only keys that start with app/
    #[arg(long = "scope", value_name = "SCOPE", required = true, value_parser = parse_scope)]
    scopes: Vec<Grant>,
    /// A human-readable name, such as the key's owner
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The expiry time, such as 2027-01-01T00:00:00Z
    #[arg(long, value_name = "TIME", value_parser = time)]
    expires: Option<String>,
}

fn parse_scope(text: &str) -> Result<Grant, Box<dyn Error + Send + Sync>> {
    let grant = parse_grant(text)?;
    grant.check_single()?;
    Ok(grant)
}

/// A generated key, as printed in JSON and, without the secret, as written in a configuration.
#[derive(Serialize)]
struct GeneratedKey {
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<String>,
    id: String,
    hash: String,
    scopes: BTreeSet<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
}

/// Runs a command.
pub fn run(host: &Host, keys: Keys, connection: &Connection) -> ExitCode {
    let Keys::New(new) = keys;
    finish(new.run(host, connection).map_err(Failure::Io))
}

impl New {
    fn run(self, host: &Host, connection: &Connection) -> io::Result<()> {
        let expires = self.expires.as_deref().and_then(parse_rfc3339);
        if expires.is_some_and(|expires| expires <= host.unix_time()) {
            return Err(io::Error::other("--expires: the time is in the past"));
        }
        let key = ApiKey::generate(&mut host.rng("api-key"));
        let generated = GeneratedKey {
            key: connection.json.then(|| key.reveal().to_owned()),
            id: key.id().to_string(),
            hash: key.hash().to_string(),
            scopes: self.scopes.iter().map(Grant::to_string).collect(),
            expires: self.expires,
            name: self.name,
        };
        if connection.json {
            return print_json(&generated);
        }
        let mut text = String::new();
        let lines = toml::to_string(&generated).map_err(io::Error::other)?;
        // Writing to a string cannot fail.
        let _ = write!(
            text,
            "{}\n\n# The key above will not be shown again. Add this to the configuration of the nodes that should \
             accept it:\n[auth]\nmode = \"keys\"\n\n[[auth.keys]]\n{lines}",
            key.reveal()
        );
        let mut out = io::stdout().lock();
        out.write_all(text.as_bytes())?;
        out.flush()
    }
}
