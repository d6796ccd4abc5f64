use super::{
    KvApi, check_key_change, check_key_scope, check_size, convert,
    leases::lease_id,
    types::{DeleteReply, GetReply, PutReply},
};
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind, Query, ReplyBody, Scope,
    call::{consistency, json_reply},
    conditional::{Conditions, EntityTag, Tags, Verdict},
    session::session,
    table::Call,
};
use holdfast_kv_core::{
    Compare, CompareWith, Comparison, Delete, KeyRange, KvCommand, KvOutcome, Put, Step,
    StepOutcome, Txn,
};
use holdfast_replica::Session;
use http::{HeaderMap, Response, StatusCode, header, request::Parts};
use std::collections::BTreeSet;

impl KvApi {
    /// Reads a key.
    pub(super) async fn get(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let key = self.key(&mut call)?;
        let head = call.head;
        check_key_scope(&call, Scope::KV_READ, &key)?;
        let mut query = Query::parse(head.uri.query())?;
        let consistency = consistency(&mut query)?;
        let revision = query.number("revision")?;
        query.finish()?;
        let conditions = Conditions::of(&head.headers)?;
        let store = self.read(consistency).await?;
        let found = match revision {
            None => store.get(&key),
            Some(revision) => store.get_at(&key, revision).map_err(convert::to_problem)?,
        };
        let revision = store.revision();
        let tag = found
            .as_ref()
            .map(|pair| EntityTag::of_version(pair.mod_revision));
        let verdict = conditions.evaluate(tag.as_ref());
        if verdict == Verdict::Failed {
            return Err(precondition_failed().with("revision", revision));
        }
        let (Some(pair), Some(tag)) = (found, tag) else {
            return Err(
                Problem::new(ProblemKind::KeyNotFound, "key not found").with("revision", revision)
            );
        };
        let mut response = match verdict {
            Verdict::NotModified => {
                let mut response = Response::new(ReplyBody::Full(None));
                *response.status_mut() = StatusCode::NOT_MODIFIED;
                response
            }
            _ => json_reply(&GetReply {
                pair: convert::pair(pair),
                revision,
            }),
        };
        response.headers_mut().insert(header::ETAG, tag.to_value());
        Ok(response)
    }

    /// Puts a key.
    pub(super) async fn put(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let key = self.key(&mut call)?;
        let head = call.head;
        let mut query = Query::parse(head.uri.query())?;
        let lease = query.text("lease")?.as_deref().map(lease_id).transpose()?;
        let (return_previous, session) = command_options(query, head)?;
        check_key_change(&call, &key, return_previous)?;
        let compare = conditions(&head.headers, &key)?;
        let value = call.read_body().await?;
        let put = Put {
            key,
            value,
            return_previous,
        };
        let (revision, previous) = if let Some(lease) = lease {
            Box::pin(self.put_leased(&call, session, (put, lease), &compare)).await?
        } else if compare.is_empty() {
            match self.execute(session, &KvCommand::Put(put)).await? {
                KvOutcome::Put { revision, previous } => (revision, previous),
                other => return Err(unexpected(&other)),
            }
        } else {
            match Box::pin(self.when(session, compare, Step::Put(put))).await? {
                (revision, StepOutcome::Put { previous }) => (revision, previous),
                (_, other) => return Err(unexpected(&other)),
            }
        };
        let mut response = json_reply(&PutReply {
            revision,
            prev_kv: previous.map(convert::pair),
        });
        let tag = EntityTag::version_value(revision);
        response.headers_mut().insert(header::ETAG, tag);
        Ok(response)
    }

    /// Deletes a key.
    pub(super) async fn delete(&self, mut call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let key = self.key(&mut call)?;
        let head = call.head;
        let (return_previous, session) = command_options(Query::parse(head.uri.query())?, head)?;
        check_key_change(&call, &key, return_previous)?;
        let compare = conditions(&head.headers, &key)?;
        let delete = Delete {
            keys: KeyRange::key(key),
            return_previous,
        };
        let (revision, deleted, previous) = if compare.is_empty() {
            match self.execute(session, &KvCommand::Delete(delete)).await? {
                KvOutcome::Delete {
                    revision,
                    deleted,
                    previous,
                } => (revision, deleted, previous),
                other => return Err(unexpected(&other)),
            }
        } else {
            match self.when(session, compare, Step::Delete(delete)).await? {
                (revision, StepOutcome::Delete { deleted, previous }) => {
                    (revision, deleted, previous)
                }
                (_, other) => return Err(unexpected(&other)),
            }
        };
        Ok(json_reply(&DeleteReply {
            revision,
            deleted,
            prev_kvs: convert::pairs(previous),
        }))
    }

    /// Takes the key from the request path, and validates it.
    fn key(&self, call: &mut Call<'_>) -> Result<Bytes, Problem> {
        let key = call.path.take("key");
        self.check_key(&key)?;
        Ok(key)
    }

    /// Executes `step` if all of `compare` hold. Returns the store's revision and the step's outcome.
    async fn when(
        &self,
        session: Option<Session>,
        compare: Vec<Compare>,
        step: Step,
    ) -> Result<(u64, StepOutcome), Problem> {
        let command = KvCommand::Txn(Txn {
            compare,
            success: vec![step],
            failure: Vec::new(),
        });
        let (revision, succeeded, mut steps) = match self.execute(session, &command).await? {
            KvOutcome::Txn {
                revision,
                succeeded,
                steps,
            } => (revision, succeeded, steps),
            other => return Err(unexpected(&other)),
        };
        if !succeeded {
            return Err(precondition_failed().with("revision", revision));
        }
        let step = steps.pop().expect("one outcome for one step");
        Ok((revision, step))
    }

    /// Replicates a command and returns its outcome, or an error if the store rejected it.
    pub(super) async fn execute(
        &self,
        session: Option<Session>,
        command: &KvCommand,
    ) -> Result<KvOutcome, Problem> {
        command.check().map_err(convert::to_problem)?;
        let bytes = command.encode();
        check_size("the command", bytes.len(), self.limits.command_bytes)?;
        if let Some(keeper) = &self.keeper {
            keeper.admit(command).await?;
        }
        let bytes = self.propose(session, bytes).await?;
        match KvOutcome::decode(&bytes) {
            Some(KvOutcome::Rejected { error, .. }) => Err(convert::to_problem(error)),
            Some(outcome) => Ok(outcome),
            None => Err(unexpected(&"undecodable outcome")),
        }
    }
}

/// Parses the options common to all commands: `prev_kv` and the session ticket.
fn command_options(mut query: Query, head: &Parts) -> Result<(bool, Option<Session>), Problem> {
    let return_previous = query.switch("prev_kv")?;
    query.finish()?;
    Ok((return_previous, session(&head.headers)?))
}

/// Returns the error for a mismatched outcome, which means that a session ticket was reused for a different command.
pub(super) fn unexpected(outcome: &dyn std::fmt::Debug) -> Problem {
    tracing::debug!(?outcome, "outcome belongs to a different command");
    Problem::new(
        ProblemKind::SequenceReused,
        "the session already used this sequence number for a different command",
    )
}

pub(super) fn precondition_failed() -> Problem {
    Problem::new(
        ProblemKind::PreconditionFailed,
        "the If-Match or If-None-Match precondition failed; nothing was changed",
    )
}

/// Converts `If-Match` and `If-None-Match` into transaction conditions. A key's entity tag is its last modified
/// revision; a missing key has revision 0.
pub fn conditions(headers: &HeaderMap, key: &Bytes) -> Result<Vec<Compare>, Problem> {
    let conditions = Conditions::of(headers)?;
    let compare = |comparison, revision| Compare {
        key: key.clone(),
        comparison,
        with: CompareWith::ModRevision(revision),
    };
    // A tag that is not a valid revision matches no key.
    let revisions = |tags: &[EntityTag]| {
        let revisions = tags.iter().filter_map(EntityTag::version);
        revisions
            .filter(|revision| *revision > 0)
            .collect::<BTreeSet<u64>>()
    };
    let mut all = Vec::new();
    match &conditions.if_match {
        None => {}
        Some(Tags::Any) => all.push(compare(Comparison::Greater, 0)),
        Some(Tags::These(tags)) => {
            let revisions = revisions(tags);
            match (revisions.first(), revisions.len()) {
                (Some(revision), 1) => all.push(compare(Comparison::Equal, *revision)),
                (None, _) => return Err(precondition_failed()),
                // All conditions of a transaction must hold, so "one of these" cannot be expressed.
                _ => return Err(Problem::bad_request("If-Match accepts only one ETag")),
            }
        }
    }
    match conditions.if_none_match {
        None => {}
        Some(Tags::Any) => all.push(compare(Comparison::Equal, 0)),
        Some(Tags::These(mut tags)) => {
            // `If-None-Match` uses weak comparison (RFC 9110, §13.1.2).
            tags.iter_mut().for_each(|tag| tag.is_weak = false);
            let revisions = revisions(&tags).into_iter();
            all.extend(revisions.map(|revision| compare(Comparison::NotEqual, revision)));
        }
    }
    Ok(all)
}
