//! Resolves and checks the flag set that a request names.

use crate::{DEFAULT_SET, LiveSet, drafts::is_protected, live::live};
use holdfast_api::{Consistency, Problem, ProblemKind as P, RequestContext};
use holdfast_tables::Reader;
use std::sync::Arc;

/// Maximum length of a set name, in bytes.
const MAX_SET_BYTES: usize = 64;

pub(super) fn default_set() -> String {
    DEFAULT_SET.to_owned()
}

pub(super) fn check_name(set: &str) -> Result<(), Problem> {
    let is_valid = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if (1..=MAX_SET_BYTES).contains(&set.len()) && set.bytes().all(is_valid) {
        Ok(())
    } else {
        let detail =
            format!("set: must consist of 1 to {MAX_SET_BYTES} letters, digits, `-`, `_` or `.`");
        Err(Problem::bad_request(detail).with("field", "set"))
    }
}

/// Rejects unapproved changes to a protected set.
pub(super) async fn check_unprotected(
    context: &RequestContext<'_>,
    set: &str,
) -> Result<(), Problem> {
    let name = set.to_owned();
    let read = move |reader: Reader<'_>| is_protected(reader, &name);
    let is_protected = context.backend.read_tables(Consistency::Linearizable, read);
    if is_protected.await? {
        Err(Problem::new(
            P::WrongStatus,
            format!(
                "flag set `{set}` is protected: create a draft with `engine flags propose FILE` and have another user approve it"
            ),
        ))
    } else {
        Ok(())
    }
}

pub(super) async fn newest(
    context: &RequestContext<'_>,
    set: &str,
) -> Result<Arc<LiveSet>, Problem> {
    let live = live(context.parts);
    live.ask().await?;
    live.set(set, None).await
}
