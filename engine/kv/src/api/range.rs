use super::{
    KvApi, check_change, check_scope, check_size, convert,
    keys::unexpected,
    types::{CompactReply, CompactRequest, DeleteReply},
};
use bytes::Bytes;
use holdfast_api::{
    Problem, Query, ReplyBody, Scope,
    call::{consistency, json_reply},
    page::{PageRequest, Position, invalid_cursor, next_link},
    session::session,
    table::Call,
};
use holdfast_kv_core::{Delete, KeyRange, KvCommand, KvOutcome, MAX_COUNTED, RangeLimits};
use holdfast_planted::planted;
use http::{Response, header};
use serde::{Deserialize, Serialize};

/// The start of a page of a range.
#[derive(Debug, Serialize, Deserialize)]
struct RangePosition {
    /// The revision of all pages.
    revision: u64,
    /// The last key of the previous page.
    after: Bytes,
}

impl Position for RangePosition {
    const LIST: u8 = 1;
}

impl RangePosition {
    /// Returns the rest of `keys`, and the revision to read at. Rejects a cursor that belongs to a different range or
    /// revision.
    fn rest_of(
        self,
        keys: &KeyRange,
        requested: Option<u64>,
    ) -> Result<(KeyRange, Option<u64>), Problem> {
        let is_within =
            *keys.start() <= self.after && keys.end().is_none_or(|end| self.after < *end);
        if !is_within || requested.is_some_and(|requested| requested != self.revision) {
            return Err(invalid_cursor());
        }
        // The smallest key after the last one.
        let start = Bytes::from([&self.after[..], b"\0"].concat());
        let rest = match keys.end() {
            Some(end) => KeyRange::between(start, end.clone()),
            None => KeyRange::from(start),
        };
        Ok((rest, Some(self.revision)))
    }
}

impl KvApi {
    /// Parses and validates the key range of a query.
    fn keys(&self, query: &mut Query) -> Result<KeyRange, Problem> {
        let keys = convert::key_range(convert::key_set(query))?;
        self.check_range(&keys)?;
        Ok(keys)
    }

    /// Reads a range of keys.
    pub(super) async fn read_range(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let keys = self.keys(&mut query)?;
        check_scope(&call, Scope::KV_READ, &keys)?;
        let consistency = consistency(&mut query)?;
        let revision = query.number("revision")?;
        let page = PageRequest::<RangePosition>::take(&mut query, self.limits.range_keys)?;
        let keys_only = query.switch("keys_only")?;
        let count_only = query.switch("count_only")?;
        query.finish()?;
        let limits = RangeLimits {
            keys: if count_only { 0 } else { page.limit },
            bytes: self.limits.range_bytes as usize,
        };
        let first_at = page.from.as_ref().map(|from| from.revision);
        let (keys, revision) = match page.from {
            None => (keys, revision),
            Some(from) => from.rest_of(&keys, revision)?,
        };
        let store = self.read(consistency).await?;
        // Every page reports the first page's revision; otherwise a watch started from it would miss changes made
        // between pages.
        let now = first_at.unwrap_or(store.revision());
        let revision = revision.filter(|_| first_at.is_none() || !planted!("page-of-now"));
        // The read may scan the whole store, so run it on a blocking thread.
        let found = self
            .backend
            .host
            .blocking(move |_| store.range(&keys, revision, limits))
            .await
            .map_err(convert::to_problem)?;
        let mut reply = convert::range(found, now);
        if planted!("rest-revision-of-newest-key") {
            let revisions = reply.kvs.iter().map(|pair| pair.mod_revision);
            reply.revision = revisions.max().unwrap_or(now);
        }
        if count_only {
            // No pairs were requested, so only the count can have been truncated.
            reply.more = reply.count >= MAX_COUNTED;
        }
        if keys_only {
            for pair in &mut reply.kvs {
                pair.value = None;
            }
        }
        // A page can be empty if its first pair alone exceeds the byte limit.
        if let Some(last) = reply.kvs.last().filter(|_| reply.more) {
            let position = RangePosition {
                revision: revision.unwrap_or(now),
                after: last.key.0.clone(),
            };
            reply.next = Some(position.to_cursor());
        }
        let mut response = json_reply(&reply);
        if let Some(next) = &reply.next {
            let link = next_link(&call.head.uri, next);
            response.headers_mut().insert(header::LINK, link);
        }
        Ok(response)
    }

    /// Deletes a range of keys.
    pub(super) async fn delete_range(
        &self,
        call: Call<'_>,
    ) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let keys = self.keys(&mut query)?;
        let return_previous = query.switch("prev_kv")?;
        query.finish()?;
        check_change(&call, &keys, return_previous)?;
        let session = session(&call.head.headers)?;
        let command = KvCommand::Delete(Delete {
            keys,
            return_previous,
        });
        match self.execute(session, &command).await? {
            KvOutcome::Delete {
                revision,
                deleted,
                previous,
            } => Ok(json_reply(&DeleteReply {
                revision,
                deleted,
                prev_kvs: convert::pairs(previous),
            })),
            other => Err(unexpected(&other)),
        }
    }

    /// Compacts history up to a revision.
    pub(super) async fn compact(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        Query::parse(call.head.uri.query())?.finish()?;
        check_scope(&call, Scope::KV_WRITE, &KeyRange::all())?;
        let session = session(&call.head.headers)?;
        let CompactRequest { revision } = call.json().await?;
        if let Some(keeper) = &self.keeper {
            // An error here also fails the final compaction, which reports it.
            let _ = keeper.approach(revision).await;
        }
        match self
            .execute(session, &KvCommand::Compact { revision })
            .await?
        {
            KvOutcome::Compact {
                revision,
                compact_revision,
            } => Ok(json_reply(&CompactReply {
                revision,
                compact_revision,
            })),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the maximum number of pairs in a response for the requested `limit`; 0 means the node's limit.
    pub(super) fn max_keys(&self, limit: u64) -> usize {
        let max = self.limits.range_keys;
        match limit {
            0 => max,
            limit => usize::try_from(limit).map_or(max, |limit| limit.min(max)),
        }
    }

    /// Checks the size of a range's bounds. A bound may be one byte longer than a key, to allow the successor of the
    /// longest key.
    pub(super) fn check_range(&self, keys: &KeyRange) -> Result<(), Problem> {
        let longest = keys.start().len().max(keys.end().map_or(0, Bytes::len));
        check_size("a range bound", longest, self.limits.key_bytes + 1)
    }
}
