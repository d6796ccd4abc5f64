//! Sends a backup.

use super::{Call, Problem, ProblemKind, State};
use holdfast_api::{Query, ReplyBody, call::consistency};
use http::{HeaderValue, Response, header};

impl State {
    pub(super) async fn backup(&self, call: Call<'_>) -> Result<Response<ReplyBody>, Problem> {
        let mut query = Query::parse(call.head.uri.query())?;
        let consistency = consistency(&mut query)?.into();
        let blobs = query.switch("blobs")?;
        query.finish()?;
        let source = || call.parts.get().cloned().ok_or_else(blobs_disabled);
        let blobs = blobs.then(source).transpose()?;
        let start = self.backups.start(call.actor, consistency, blobs);
        let resource = format!("node {}", self.about.node);
        let body = self
            .administer((call.actor, call.operation), &resource, start)
            .await?;
        let mut response = Response::new(ReplyBody::Fallible(body));
        let headers = response.headers_mut();
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        Ok(response)
    }
}

/// Returns the error for a request that needs blobs on a node where they are disabled.
pub fn blobs_disabled() -> Problem {
    let detail = "blobs are disabled on this node: set `blobs.enabled = true`";
    Problem::new(ProblemKind::NotFound, detail)
}
