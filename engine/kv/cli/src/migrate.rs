//! `engine kv migrate`: copies a running etcd, which it reads through the JSON gateway.

use super::REPORT_INTERVAL;
use clap::Args;
use holdfast_api::{
    TlsConnector, Typed,
    client::{Call, Client, ClientConfig, Effect, check_endpoint},
};
use holdfast_cli::{
    Connection, Failure, os::environment, print_json, progress::Progress, read_credential,
};
use holdfast_client::{RangeQuery, wire::KeySet};
use holdfast_etcd::{Json, messages::*};
use holdfast_host::Host;
use holdfast_kv::api::import::{Import, ImportReply, ImportRequest};
use http::{Method, header};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

const PAGE_KEYS: i64 = 200;
/// The size at which a request ends, with the revision that it has reached.
const BATCH_BYTES: usize = 256 << 10;
/// The JSON of a key, without the key and the value.
const KEY_OVERHEAD_BYTES: usize = 128;
const BATCH_LEASES: usize = 1000;
/// The TTL of all leases until the last key is copied, in seconds. An expiry would interrupt the migration.
const INTERIM_TTL: u64 = 24 * 3600;
const TIMEOUT: Duration = Duration::from_secs(60);

/// Copy all keys and leases from a running etcd into an unused cluster
#[derive(Debug, Args)]
#[command(
    after_help = "Stop etcd's writers first. Keys keep their revisions, versions and leases, and each lease starts again with its full TTL.
History, users and roles are not copied. If etcd has users, set ETCDCTL_USER=NAME:PASSWORD."
)]
pub struct Migrate {
    /// A client URL of etcd 3.4 or later, such as https://10.0.0.1:2379
    etcd: String,
    /// PEM file with the certificates used to verify etcd
    #[arg(long, value_name = "FILE")]
    etcd_cacert: Option<PathBuf>,
    /// PEM file with a client certificate for etcd
    #[arg(long, value_name = "FILE", requires_all = ["etcd_cacert", "etcd_key"])]
    etcd_cert: Option<PathBuf>,
    /// PEM file with the key of that certificate
    #[arg(long, value_name = "FILE", requires = "etcd_cert")]
    etcd_key: Option<PathBuf>,
    /// Continue this far beyond etcd's revision, so that no client has seen a higher one and all watchers read again
    #[arg(long, value_name = "NUMBER", default_value = "1000000000", value_parser = clap::value_parser!(u64).range(..1 << 48))]
    skip_revisions: u64,
}

struct Source {
    client: Client,
    token: Option<String>,
}

impl Source {
    async fn call<T: Json>(&self, method: &str, request: Value) -> Result<T, Failure> {
        let mut call =
            Call::new(Method::POST, format!("/v3/{method}"), Effect::Read).json(&request);
        let token = self.token.clone();
        call.headers
            .extend(token.map(|token| (header::AUTHORIZATION, token)));
        let failed = |error: &dyn std::fmt::Display| {
            Failure::Incomplete(format!("etcd's /v3/{method} failed: {error}"))
        };
        let reply = self
            .client
            .send(&call)
            .await
            .map_err(|error| failed(&error))?;
        let reply = serde_json::from_slice(&reply.body).map_err(|error| failed(&error))?;
        T::from_json(&reply).map_err(|error| failed(&error))
    }

    async fn revision(&self) -> Result<i64, Failure> {
        let request = json!({"key": "AA==", "count_only": true});
        let reply: RangeResponse = self.call("kv/range", request).await?;
        Ok(reply.header.unwrap_or_default().revision)
    }

    /// Returns all keys at a revision, in the order of their last modification.
    async fn keys(&self, revision: i64) -> Result<Vec<KeyValue>, Failure> {
        let mut keys: Vec<KeyValue> = Vec::new();
        loop {
            let last = keys.last().map_or(&[][..], |last| &last.key);
            let request = RangeRequest {
                key: [last, &[0]].concat().into(),
                range_end: vec![0].into(),
                limit: PAGE_KEYS,
                revision,
                ..RangeRequest::default()
            };
            let page: RangeResponse = self.call("kv/range", request.to_json()).await?;
            keys.extend(page.kvs);
            if !page.more {
                keys.sort_by_key(|kv| kv.mod_revision);
                return Ok(keys);
            }
        }
    }

    /// Returns the granted TTL of each lease, including those of `keys`. It is one second for a lease that has expired.
    async fn leases(&self, keys: &[KeyValue]) -> Result<BTreeMap<i64, u64>, Failure> {
        let listed: LeaseLeasesResponse = self.call("lease/leases", json!({})).await?;
        let listed = listed.leases.iter().map(|lease| lease.id);
        let ids = listed.chain(keys.iter().map(|kv| kv.lease));
        let mut leases = BTreeMap::from_iter(ids.filter(|id| *id != 0).map(|id| (id, 0)));
        for (id, ttl) in &mut leases {
            let request = json!({"ID": id.to_string()});
            let found: LeaseTimeToLiveResponse = self.call("lease/timetolive", request).await?;
            *ttl = found.granted_ttl.max(1) as u64;
        }
        Ok(leases)
    }
}

struct Target {
    client: holdfast_client::Client,
    revision: u64,
}

impl Target {
    async fn import(&mut self, mut request: ImportRequest) -> Result<(), Failure> {
        request.after = self.revision;
        request.revision = request.revision.max(self.revision);
        let call = Call::new(Method::POST, Import::PATH, Effect::Read).json(&request);
        let reply: ImportReply = self.client.call(call).await.inspect_err(|_| {
            eprintln!("the migration is incomplete; restart the cluster with empty data directories before you retry");
        })?;
        self.revision = reply.revision;
        Ok(())
    }

    async fn set_leases(
        &mut self,
        leases: impl Iterator<Item = (i64, u64)>,
    ) -> Result<(), Failure> {
        let leases = Vec::from_iter(leases.map(|(id, ttl)| (format!("{id:x}"), ttl)));
        for batch in leases.chunks(BATCH_LEASES) {
            let mut request = ImportRequest::default();
            request.leases.extend(batch.iter().cloned());
            self.import(request).await?;
        }
        Ok(())
    }

    async fn add_keys(&mut self, keys: &[KeyValue], mut progress: Progress) -> Result<(), Failure> {
        let mut request = ImportRequest::default();
        let mut bytes = 0;
        for (index, kv) in keys.iter().enumerate() {
            if bytes >= BATCH_BYTES && kv.mod_revision as u64 > request.revision {
                self.import(std::mem::take(&mut request)).await?;
                progress.report(format_args!("copied {index} of {} keys", keys.len()));
                bytes = 0;
            }
            request.keys.push(kv.into());
            request.revision = kv.mod_revision as u64;
            bytes += kv.key.len() + kv.value.len() + KEY_OVERHEAD_BYTES;
        }
        self.import(request).await
    }
}

impl Migrate {
    async fn tls(&self, host: &Host, roots: &Path) -> Result<TlsConnector, Failure> {
        let invalid = |error| Failure::Credential(format!("etcd's certificates: {error}"));
        let roots = read_credential(host, roots).await?;
        let tls = TlsConnector::from_pem(host, &roots).map_err(invalid)?;
        let (Some(cert), Some(key)) = (&self.etcd_cert, &self.etcd_key) else {
            return Ok(tls);
        };
        let cert = read_credential(host, cert).await?;
        let key = read_credential(host, key).await?;
        tls.with_certificate(&cert, &key).map_err(invalid)
    }

    async fn source(&self, host: &Host) -> Result<Source, Failure> {
        check_endpoint(&self.etcd).map_err(Failure::Invalid)?;
        if self.etcd.starts_with("https://") != self.etcd_cacert.is_some() {
            let message = "an https:// URL and --etcd-cacert must be given together";
            return Err(Failure::Invalid(message.to_owned()));
        }
        let mut config = ClientConfig::new(vec![self.etcd.clone()]);
        config.attempt_timeout = TIMEOUT;
        if let Some(roots) = &self.etcd_cacert {
            config.tls = Some(self.tls(host, roots).await?);
        }

        let client = Client::new(host, config);
        let mut source = Source {
            client,
            token: None,
        };
        if let Some(user) = environment("ETCDCTL_USER") {
            let password = environment("ETCDCTL_PASSWORD").unwrap_or_default();
            let (name, password) = user.split_once(':').unwrap_or((&user, &password));
            let request = json!({"name": name, "password": password});
            let reply: AuthenticateResponse = source.call("auth/authenticate", request).await?;
            source.token = Some(reply.token);
        }
        Ok(source)
    }

    pub async fn run(self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        let source = self.source(host).await?;
        let client = connection.client_for(host, Some(TIMEOUT)).await?;
        let everything = RangeQuery {
            keys: KeySet::prefix(Vec::new()),
            limit: Some(1),
            ..RangeQuery::default()
        };
        let revision = client.range(&everything).await?.revision;
        if revision > 1 {
            return Err(Failure::Incomplete(format!(
                "the cluster is already at revision {revision}, and must be unused. Nothing was changed. To add keys \
                 without their revisions, use `engine kv import`"
            )));
        }

        let copied_revision = source.revision().await?;
        let keys = source.keys(copied_revision).await?;
        let leases = source.leases(&keys).await?;
        let last_revision = source.revision().await?;
        if last_revision != copied_revision {
            eprintln!(
                "warning: etcd is still being written to. Its changes after revision {copied_revision} are not copied"
            );
        }

        let mut target = Target { client, revision };
        target
            .set_leases(leases.keys().map(|id| (*id, INTERIM_TTL)))
            .await?;
        target
            .add_keys(&keys, Progress::every(host, REPORT_INTERVAL))
            .await?;
        let last = ImportRequest {
            revision: last_revision as u64 + self.skip_revisions,
            ..ImportRequest::default()
        };
        target.import(last).await?;
        target
            .set_leases(leases.iter().map(|(id, ttl)| (*id, *ttl)))
            .await?;

        let keys = keys.len();
        let leases = leases.len();
        let revision = target.revision;
        if connection.json {
            print_json(
                &json!({"keys": keys, "leases": leases, "etcd_revision": copied_revision, "revision": revision}),
            )?;
        } else {
            println!(
                "copied {keys} keys and {leases} leases as of etcd's revision {copied_revision}; the cluster is at revision {revision}"
            );
        }
        Ok(())
    }
}
