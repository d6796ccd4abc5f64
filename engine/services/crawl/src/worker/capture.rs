//! Records how a page was last read in full, and builds conditional requests from that.

use super::{Mode, Running};
use crate::command::Validators;
use holdfast_http::Request;
use holdfast_web::sitemap::url_hash;
use serde::{Deserialize, Serialize};
use url::Url;

/// The circumstances in which a page was read in full.
///
/// It is stored after the page's `ETag` and a line break. No header can contain one, so older members drop the `ETag`
/// and otherwise need not know this type.
#[derive(Serialize, Deserialize)]
pub(super) struct Capture {
    /// A hash of the options that decide which links are followed.
    rules: u64,
    /// The date and the payload digest of the response's WARC record.
    pub record: Option<(String, String)>,
    /// For a job that reconciles an index, the digest of the page's document, or an empty string if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    indexed: Option<String>,
}

fn rules(job: &Running) -> u64 {
    let stores_links = u64::from(job.mode == Mode::Standalone) << 1;
    url_hash(&job.rules.options.selection()) ^ u64::from(job.renders) ^ stores_links
}

impl Capture {
    pub fn new(job: &Running, record: Option<(String, String)>, digest: Option<String>) -> Capture {
        let indexed = job.reconciles.then(|| digest.unwrap_or_default());
        Capture {
            rules: rules(job),
            record,
            indexed,
        }
    }

    pub fn of(validators: &Validators) -> Option<Capture> {
        serde_json::from_str(validators.etag.as_ref()?.split_once('\n')?.1).ok()
    }

    /// Returns the digest of the document that the page was indexed as.
    pub fn indexed_digest(self) -> Option<String> {
        self.indexed.filter(|digest| !digest.is_empty())
    }

    /// Stores the capture with a response's validators, if it has any.
    pub fn store(&self, validators: &mut Validators) {
        if *validators != Validators::default() {
            let json = serde_json::to_string(self).expect("a capture encodes");
            validators.etag = Some(format!(
                "{}\n{json}",
                validators.etag.take().unwrap_or_default()
            ));
        }
    }

    /// Builds the request for a page. It is conditional, and the capture is returned, only if reading the same page
    /// again would find no other links and add nothing to the archive or the index.
    pub fn request(
        url: Url,
        validators: Option<&Validators>,
        job: &Running,
    ) -> (Request, Option<Capture>) {
        let request = Request::get(url);
        let options = &job.rules.options;
        let conditional = validators.and_then(|validators| {
            let etag = validators.etag.as_ref()?.split('\n').next()?;
            let capture = Capture::of(validators)?;
            if capture.rules != rules(job)
                || (options.archive && capture.record.is_none())
                || (job.reconciles && capture.indexed.is_none())
            {
                return None;
            }
            let date = validators.last_modified.as_deref().unwrap_or_default();
            let headers = [("If-None-Match", etag), ("If-Modified-Since", date)].into_iter();
            let mut headers = headers.filter(|(_, value)| !value.is_empty());
            let request = headers.try_fold(request.clone(), |request, (name, value)| {
                request.header(name, value)
            });
            Some((request.ok()?, Some(capture)))
        });
        conditional.unwrap_or((request, None))
    }
}
