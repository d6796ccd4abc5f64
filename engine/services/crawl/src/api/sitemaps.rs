//! Serves the sitemaps of jobs.

use super::{READ_PROBLEMS, READS};
use crate::{CrawlError, CrawlHandle, job::Job, sitemap::Sitemap};
use holdfast_api::{
    Consistency, HandlerFuture, HandlerResult, Parts, Problem, ProblemKind, Query, ReplyBody,
    RequestContext, Typed, operations,
    table::{Access, Call, Operation, Path, Reply, ResponseFuture},
};
use http::{HeaderValue, Response, header};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use url::Url;

/// The public path for search engines. A site's web server proxies their requests to it.
pub(super) const PUBLIC: &[Path] = &[Path {
    template: "/sitemaps/{job}/{name}",
    label: "sitemaps",
    parameters: &[],
    operations: &[SERVE],
}];

const SERVE: Operation = {
    let mut open = SitemapFile::OPERATION;
    (open.id, open.access, open.types) = ("sitemapsServe", Access::Open, None);
    open
};

/// A request for a job's sitemap.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SitemapRequest {
    /// The job ID.
    pub job: String,
    /// The URL of the directory where the sitemap will be published. Defaults to the root of the job's first site.
    pub site: Option<String>,
}

/// One file of a sitemap.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SitemapFile")]
pub struct FileReply {
    /// The file name.
    pub name: String,
    /// The size in bytes.
    pub bytes: usize,
}

/// The files of a sitemap.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Sitemap")]
pub struct SitemapReply {
    /// The URL of the directory that the sitemap covers.
    pub site: String,
    /// The number of URLs listed.
    pub urls: u64,
    /// The files, with `sitemap.xml` last. Empty if there are no pages.
    pub files: Vec<FileReply>,
    /// A summary of the omitted URLs, one line per reason.
    pub omitted: String,
}

async fn sitemap(
    parts: &Parts,
    id: &str,
    site: Option<&str>,
    access: Access,
) -> Result<Arc<Sitemap>, Problem> {
    let base = site.map(|site| {
        let url = Url::parse(site)
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"));
        url.ok_or_else(|| {
            Problem::bad_request(format!("site: `{site}` is not an http or https URL"))
        })
    });
    let handle = CrawlHandle::of(parts)?;
    let named = id.to_owned();
    let is_public = access == Access::Open;
    let consistency = if is_public {
        Consistency::Stale
    } else {
        Consistency::Linearizable
    };
    let job = handle
        .read(consistency, move |reader| Job::by_id(reader, &named))
        .await?;
    let job = match job {
        Some(job) if !is_public || job.info.options.publish_sitemap => job,
        _ if is_public => {
            return Err(Problem::new(
                ProblemKind::NotFound,
                "job not found, or it does not publish a sitemap",
            ));
        }
        _ => return Err(CrawlError::NoJob(id.to_owned()).into()),
    };
    handle.published.get(handle, &job, base.transpose()?).await
}

operations! {
    /// Lists the files of a job's sitemap.
    Sitemaps: SitemapRequest => SitemapReply, at "/v1/crawl/jobs/{job}/sitemap", by sitemaps,
        Operation::read::<Self>(
            "crawlSitemap",
            READS,
            "List the files of a job's sitemap",
            "The files.",
        )
        .with_errors(READ_PROBLEMS);
}

async fn sitemaps(
    context: RequestContext<'_>,
    request: SitemapRequest,
) -> HandlerResult<SitemapReply> {
    let generated = sitemap(
        context.parts,
        &request.job,
        request.site.as_deref(),
        Access::Scope(READS),
    )
    .await?;
    let files = generated.files.iter().map(|(name, bytes)| FileReply {
        name: name.clone(),
        bytes: bytes.len(),
    });
    let site = generated.base.to_string();
    let omitted = generated.summary.to_string();
    Ok(SitemapReply {
        site,
        urls: generated.summary.urls,
        files: files.collect(),
        omitted,
    }
    .into())
}

/// A request for one file of a job's sitemap.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "SitemapFileRequest")]
pub struct FileRequest {
    /// The job ID.
    pub job: String,
    /// The file name, such as `sitemap.xml`.
    pub name: String,
    /// The URL of the directory where the sitemap will be published. Defaults to the root of the job's first site.
    pub site: Option<String>,
}

/// Reads a file of a job's sitemap. The response is not JSON, so clients must send a raw request.
pub struct SitemapFile;

impl Typed for SitemapFile {
    type Request = FileRequest;
    type Reply = ();
    const PATH: &'static str = "/v1/crawl/jobs/{job}/sitemap/{name}";
    const OPERATION: Operation = {
        let mut read = Operation::read::<Self>(
            "crawlSitemapFile",
            READS,
            "Download a file of a job's sitemap",
            "",
        );
        read.reply = Reply::text(
            "application/xml",
            "The file, gzip-compressed if its name ends in `.gz`.",
        );
        read.with_errors(READ_PROBLEMS).by(serve)
    };

    fn handle(_: RequestContext<'_>, _: FileRequest) -> HandlerFuture<'_, ()> {
        unreachable!("`serve` handles this operation")
    }
}

fn serve(call: Call<'_>) -> ResponseFuture<'_> {
    Box::pin(async move {
        let [job, name] =
            ["job", "name"].map(|part| String::from_utf8_lossy(&call.path.get(part)).into_owned());
        let access = call.operation.access;
        let mut site = None;
        // Anonymous clients always get the cached sitemap; their query parameters are ignored.
        if access != Access::Open {
            let mut query = Query::parse(call.head.uri.query())?;
            site = query.text("site")?;
            query.finish()?;
        }
        let generated = sitemap(call.parts, &job, site.as_deref(), access).await?;
        let found = generated.files.iter().find(|file| file.0 == name);
        let missing = || {
            Problem::new(
                ProblemKind::NotFound,
                format!("sitemap file `{name}` not found"),
            )
        };
        let mut response = Response::new(ReplyBody::full(found.ok_or_else(missing)?.1.clone()));
        let media = if name.ends_with(".gz") {
            "application/gzip"
        } else {
            "application/xml"
        };
        response
            .headers_mut()
            .insert(header::CONTENT_TYPE, HeaderValue::from_static(media));
        Ok(response)
    })
}
