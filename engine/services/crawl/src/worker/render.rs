//! Renders a page in Chromium. The page's requests are sent like the crawler's own: paced, after robots.txt, and only
//! to permitted addresses.

use super::{exchange::ActiveVisit, robots};
use crate::{
    chromium::{Error, Rendered, Subrequest},
    command::Kind,
};
use holdfast_http::{BodyPolicy, Origin, Response};
use holdfast_web::{Robots, urls::path_and_query};
use url::Url;

/// A rendered page, and the number of bytes that were downloaded for it.
pub(super) struct Rendering {
    pub page: Rendered,
    pub bytes: u64,
}

/// The reason why a page was not rendered.
pub(super) enum NotRendered {
    /// The job has stopped, or this node may no longer crawl.
    Stopped,
    /// No page can be rendered.
    NoBrowser(String),
    /// A retry may succeed.
    Transient(String),
}

impl From<Error> for NotRendered {
    fn from(error: Error) -> NotRendered {
        match error {
            Error::Start(_) => NotRendered::NoBrowser(error.to_string()),
            _ => NotRendered::Transient(error.to_string()),
        }
    }
}

/// The reason why a page must do without a response.
#[derive(Debug, thiserror::Error)]
enum Omission {
    #[error("excluded")]
    Excluded,
    #[error("it would carry credentials on behalf of another site")]
    Credentials,
    #[error("robots.txt forbids it")]
    Disallowed,
    #[error("it exceeds the page size limit")]
    TooLarge,
    /// The request to another site has failed, or that for its robots.txt.
    #[error("{0}")]
    Failed(String),
}

/// Returns whether a response is a page with a script.
fn has_script(response: &Response) -> bool {
    response.head.status.is_success()
        && response.head.media_type() == "text/html"
        && response
            .body
            .windows(7)
            .any(|window| window.eq_ignore_ascii_case(b"<script"))
}

struct Renderer<'a> {
    visit: &'a ActiveVisit<'a>,
    page: &'a Url,
    robots: &'a Robots,
    bytes: u64,
}

/// Renders the response for `url`, if it has a script. `robots` has the rules of its origin.
pub(super) async fn render(
    visit: &ActiveVisit<'_>,
    url: &str,
    response: &Response,
    robots: &Robots,
) -> Result<Option<Rendering>, NotRendered> {
    if !has_script(response) {
        return Ok(None);
    }
    let worker = &visit.session.worker;
    let missing =
        || NotRendered::NoBrowser("`chromium.path` is not set on the crawling node".to_owned());
    let chromium = worker.chromium.as_ref().ok_or_else(missing)?;
    let mut page = chromium
        .open(
            &worker.host,
            response,
            url,
            &worker.settings.client.user_agent,
        )
        .await?;
    let mut renderer = Renderer {
        visit,
        page: &response.head.url,
        robots,
        bytes: 0,
    };
    while let Some(request) = page.next_request().await? {
        match renderer.fetch(&request).await? {
            Ok(response) => page.respond(&request, &response),
            Err(reason) => page.reject(&request, &reason.to_string()),
        }
    }
    Ok(Some(Rendering {
        page: page.finish().await?,
        bytes: renderer.bytes,
    }))
}

impl Renderer<'_> {
    /// Returns the response, or the reason why the page must do without it.
    async fn fetch(
        &mut self,
        Subrequest {
            request, is_static, ..
        }: &Subrequest,
    ) -> Result<Result<Response, Omission>, NotRendered> {
        let visit = self.visit;
        let url = &request.url;
        let worker = &visit.session.worker;
        let rules = &visit.job.rules;
        let memory = &visit.job.memory;
        let is_same_origin = url.origin() == self.page.origin();
        if !rules.admits(url.as_str(), Kind::Asset) {
            return Ok(Err(Omission::Excluded));
        }
        // The browser does not see these headers, so it would let another site read the response.
        if !is_same_origin
            && Origin::of(url)
                .is_ok_and(|origin| worker.settings.client.own_headers.contains_key(&origin))
        {
            return Ok(Err(Omission::Credentials));
        }
        let other;
        let robots = if is_same_origin {
            self.robots
        } else {
            other = robots::rules_of_other(visit, url)
                .await
                .ok_or(NotRendered::Stopped)?;
            match &other {
                Ok(robots) => robots,
                Err(error) => return Ok(Err(Omission::Failed(error.to_string()))),
            }
        };
        if !rules.options.ignore_robots && !robots.allows(path_and_query(url)) {
            return Ok(Err(Omission::Disallowed));
        }

        // The CORS headers of a response may depend on the page's origin.
        let key = format!("{} {url}", self.page.origin().ascii_serialization());
        if let Some(response) = is_static
            .then(|| memory.files.get(&key, worker.host.now()))
            .flatten()
        {
            return Ok(Ok(response));
        }
        let choose = |_: &_| BodyPolicy::Prefix {
            max: rules.page_bytes(),
        };
        let exchange = visit
            .exchange(request, visit.pause(url, robots), &choose)
            .await;
        let mut exchange = exchange.ok_or(NotRendered::Stopped)?;
        let is_overloaded = visit.back_off(&mut exchange);
        let error = match exchange.result {
            Ok(response) if response.is_truncated => {
                return Ok(Err(Omission::TooLarge));
            }
            Ok(response) if is_overloaded || response.head.status.is_server_error() => {
                response.head.status.to_string()
            }
            Ok(response) => {
                self.bytes += response.body.len() as u64;
                if *is_static {
                    memory.files.insert(
                        key,
                        response.body.len(),
                        response.clone(),
                        worker.host.now(),
                    );
                }
                return Ok(Ok(response));
            }
            Err(error) => error.to_string(),
        };
        // The content would be missing, and the page would replace its last complete version.
        if is_same_origin {
            Err(NotRendered::Transient(format!(
                "{url}, which the page needs: {error}"
            )))
        } else {
            Ok(Err(Omission::Failed(error)))
        }
    }
}
