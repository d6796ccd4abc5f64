//! The client API: DHT lookups, stores and announcements.

mod table;
pub mod types;

pub use table::{NONE, SEARCHED, SERVICE, STORED};

use crate::{DhtError, DhtHandle, NewItem, Outcome, RepublishKind, Via};
use holdfast_api::{Problem, ProblemKind, Query, ReplyBody, Value, call::json_reply, table::Call};
use holdfast_kademlia::{
    Id, IdError, PutRequest, Request, SignedPut,
    bencode::{Decoder, Value as Bencode},
    item::SALT_LIMIT_BYTES,
};
use http::{Response, StatusCode};
use std::collections::BTreeSet;
use types::{
    DhtAnnounceRequest, DhtFamily, DhtItemReply, DhtLookupReply, DhtNodesReply, DhtPeersReply,
    DhtPutRequest, DhtRejection, DhtRepublishedReply, DhtSample, DhtSamplesReply, DhtSigned,
    DhtStatusReply, DhtStoredReply,
};

/// The state behind the service's operations: the DHT node, if it is enabled.
pub struct DhtApi(Option<DhtHandle>);

/// Returns the state behind the service's operations.
fn dht<'a>(call: &Call<'a>) -> &'a DhtApi {
    call.parts.get().expect("the node brings what it has")
}

/// The kind of request, which determines whether a failed call may have stored something.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestKind {
    ToFind,
    ToStore,
}

impl DhtApi {
    /// Creates an API served by this DHT node.
    pub fn new(dht: Option<DhtHandle>) -> DhtApi {
        DhtApi(dht)
    }

    pub(super) async fn dht_status(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let dht = self.dht()?;
        let status = dht.status().await.map_err(unfound)?;
        let families = status.nodes.iter().flat_map(|node| {
            let families = node.families.iter();
            families.map(|family| DhtFamily::new(node.id, family))
        });
        Ok(json_reply(&DhtStatusReply {
            id: dht.id(0),
            families: families.collect(),
            traffic: (&status.traffic).into(),
            lookups: status.lookups as u64,
            republished: status.republished as u64,
        }))
    }

    pub(super) async fn dht_nodes(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let dht = self.dht()?;
        // List a contact once, even if several local nodes know it.
        let mut nodes = BTreeSet::new();
        let mut contacts = Vec::new();
        for node in 0..dht.nodes() {
            let known = dht.contacts(node).await.map_err(unfound)?;
            contacts.extend(known.into_iter().filter(|contact| nodes.insert(*contact)));
        }
        let nodes = contacts.into_iter().map(Into::into).collect();
        Ok(json_reply(&DhtNodesReply { nodes }))
    }

    pub(super) async fn dht_lookup(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let target = target(&call)?;
        Query::parse(call.head.uri.query())?.finish()?;
        let outcome = self.dht_find(Request::FindNode { target }).await?;
        Ok(json_reply(&DhtLookupReply {
            target,
            reports: outcome.reports.iter().map(Into::into).collect(),
        }))
    }

    pub(super) async fn dht_get(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let target = target(&call)?;
        let mut query = Query::parse(call.head.uri.query())?;
        let salt = query.bytes("salt").unwrap_or_default();
        query.finish()?;
        if salt.len() > SALT_LIMIT_BYTES {
            let detail = format!("the salt must be at most {SALT_LIMIT_BYTES} bytes");
            return Err(Problem::bad_request(detail));
        }
        let request = Request::Get {
            target,
            salt: salt.to_vec(),
            is_mutable: false,
        };
        let outcome = self.dht_find(request).await?;
        let Some(item) = outcome.item else {
            let replies: u32 = outcome.reports.iter().map(|report| report.replies).sum();
            let detail =
                format!("item {target} not found on any of the {replies} nodes that responded");
            return Err(Problem::new(ProblemKind::NotFound, detail));
        };
        Ok(json_reply(&DhtItemReply {
            target,
            text: text(&item.value),
            value: Value::from(item.value),
            sequence: item.version.map(|(sequence, _)| sequence),
            signature: item
                .version
                .map(|(_, signature)| Value::from(signature.to_vec())),
        }))
    }

    pub(super) async fn dht_put(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let request: DhtPutRequest = call.json().await?;
        let keep = request.keep;
        self.dht_store(new_item(request)?, keep).await
    }

    pub(super) async fn dht_peers(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let info_hash = target(&call)?;
        Query::parse(call.head.uri.query())?.finish()?;
        let request = Request::GetPeers {
            info_hash,
            no_seeds: false,
        };
        let peers = self.dht_find(request).await?.peers;
        Ok(json_reply(&DhtPeersReply { info_hash, peers }))
    }

    pub(super) async fn dht_announce(
        &self,
        mut call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        let info_hash = target(&call)?;
        Query::parse(call.head.uri.query())?.finish()?;
        let announce: DhtAnnounceRequest = call.json().await?;
        let request = Request::Announce {
            info_hash,
            port: announce.port,
            is_seed: announce.seed,
        };
        self.dht_store(request, announce.keep).await
    }

    pub(super) async fn dht_samples(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let target = target(&call)?;
        Query::parse(call.head.uri.query())?.finish()?;
        let outcome = self.dht_find(Request::Sample { target }).await?;
        let samples = outcome.samples.into_iter().map(|sample| DhtSample {
            from: sample.from.into(),
            info_hashes: sample.ids,
            total: sample.total,
            interval_s: sample.interval.as_secs(),
        });
        let samples = samples.collect();
        Ok(json_reply(&DhtSamplesReply { samples }))
    }

    pub(super) async fn dht_republished(
        &self,
        call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        let entries = self.dht()?.republished().await.map_err(unfound)?;
        let entries = entries.iter().map(Into::into).collect();
        Ok(json_reply(&DhtRepublishedReply {
            republished: entries,
        }))
    }

    pub(super) async fn dht_forget_peer(
        &self,
        call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        self.dht_forget(call, RepublishKind::Peer).await
    }

    pub(super) async fn dht_forget_item(
        &self,
        call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        self.dht_forget(call, RepublishKind::Item).await
    }

    async fn dht_forget(
        &self,
        call: Call<'_>,
        kind: RepublishKind,
    ) -> Result<Response<ReplyBody>, Problem> {
        let target = target(&call)?;
        Query::parse(call.head.uri.query())?.finish()?;
        let was_present = self.dht()?.forget_via(Via::Each, kind, target).await;
        if !was_present.map_err(unfound)? {
            let detail = format!("{target} is not being republished");
            return Err(Problem::new(ProblemKind::NotFound, detail));
        }
        let mut response = Response::new(ReplyBody::Full(None));
        *response.status_mut() = StatusCode::NO_CONTENT;
        Ok(response)
    }

    /// Runs a lookup through any local node that gets responses.
    async fn dht_find(&self, request: Request) -> Result<Outcome, Problem> {
        let found = self.dht()?.run_via(Via::Any, request).await;
        found.map_err(unfound)
    }

    /// Stores an announcement or item. An announcement is sent from every address of this host; an item is the same
    /// from any address, so one is enough (BEP 45).
    async fn dht_store(
        &self,
        request: Request,
        keep: bool,
    ) -> Result<Response<ReplyBody>, Problem> {
        let dht = self.dht()?;
        let via = match request {
            Request::Announce { .. } => Via::Each,
            _ => Via::Any,
        };
        let stored = if keep {
            dht.keep_via(via, request).await
        } else {
            dht.run_via(via, request).await
        };
        let outcome = stored.map_err(unstored)?;
        Ok(json_reply(&stored_reply(&outcome)))
    }

    fn dht(&self) -> Result<&DhtHandle, Problem> {
        self.0.as_ref().ok_or_else(|| {
            let detail = "the DHT is not enabled on this node: set `dht.enabled = true`";
            Problem::new(ProblemKind::NotFound, detail)
        })
    }
}

fn target(call: &Call<'_>) -> Result<Id, Problem> {
    let target = call.path.get("target");
    let text = std::str::from_utf8(&target).map_err(|_| IdError);
    let parsed = text.and_then(str::parse);
    parsed.map_err(|error: IdError| Problem::bad_request(error.to_string()))
}

fn new_item(request: DhtPutRequest) -> Result<Request, Problem> {
    let value = match (request.value, request.text) {
        (Some(value), None) => value.0.to_vec(),
        (None, Some(text)) => NewItem::text(text.as_bytes()),
        _ => return Err(Problem::bad_request("specify either `value` or `text`")),
    };
    let mutable = request.mutable.map(signed).transpose()?;
    Ok(Request::Put(PutRequest { value, mutable }))
}

fn signed(signed: DhtSigned) -> Result<SignedPut, Problem> {
    fn exactly<const N: usize>(name: &str, value: &Value) -> Result<[u8; N], Problem> {
        let bytes = value.0.as_ref().try_into();
        bytes.map_err(|_| Problem::bad_request(format!("`{name}` must be {N} bytes")))
    }
    Ok(SignedPut {
        key: exactly("key", &signed.key)?,
        salt: signed.salt.0.to_vec(),
        sequence: signed.sequence,
        signature: exactly("signature", &signed.signature)?,
        cas: signed.cas,
    })
}

fn stored_reply(outcome: &Outcome) -> DhtStoredReply {
    let mut rejections: Vec<DhtRejection> = Vec::new();
    for (code, nodes) in outcome.reports.iter().flat_map(|report| &report.rejections) {
        match rejections.iter_mut().find(|known| known.code == *code) {
            Some(known) => known.nodes += u64::from(*nodes),
            None => rejections.push(DhtRejection {
                code: *code,
                nodes: u64::from(*nodes),
            }),
        }
    }
    DhtStoredReply {
        target: outcome.target,
        stored: outcome.stored().into(),
        rejections,
    }
}

/// Decodes a bencoded string, if it is valid UTF-8.
fn text(value: &[u8]) -> Option<String> {
    match Decoder::new(value).value() {
        Ok(Bencode::Bytes(bytes)) => String::from_utf8(bytes.to_vec()).ok(),
        _ => None,
    }
}

fn unfound(error: DhtError) -> Problem {
    problem(error, RequestKind::ToFind)
}

/// Converts the error of a store request into a problem.
pub fn unstored(error: DhtError) -> Problem {
    problem(error, RequestKind::ToStore)
}

fn problem(error: DhtError, request_kind: RequestKind) -> Problem {
    let kind = match error {
        DhtError::Overloaded => ProblemKind::Overloaded,
        DhtError::Invalid(_) => ProblemKind::BadRequest,
        DhtError::TimedOut | DhtError::Stopped if request_kind == RequestKind::ToStore => {
            ProblemKind::OutcomeUnknown
        }
        DhtError::TimedOut => ProblemKind::ReadTimeout,
        DhtError::Stopped => ProblemKind::Unavailable,
        DhtError::KeepsEnough => ProblemKind::QuotaReached,
        DhtError::NoSuchNode(_) | DhtError::TooManyNodes | DhtError::NotRepublishable => {
            ProblemKind::Internal
        }
    };
    Problem::new(kind, error.to_string())
}
