//! Loads one page, and hands its requests to the caller.

use super::{
    Chromium, Error,
    process::{BrowserError, Process},
};
use base64::prelude::{BASE64_STANDARD, Engine};
use holdfast_host::Host;
use holdfast_http::{Request, Response};
use serde_json::{Value, json};
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use url::Url;

/// A page is complete once it has loaded, and has sent no request for this long.
const QUIET: Duration = Duration::from_millis(500);
/// The limits for a page that never becomes quiet. The time excludes that of the caller's requests.
const MAX_TIME: Duration = Duration::from_secs(20);
const MAX_REQUESTS: usize = 300;

/// Serializes the document with its open shadow roots, and with its base URL, which the History API may have changed.
const SERIALIZE: &str = "(() => {
  const roots = (node) => [...node.querySelectorAll('*')].flatMap(({shadowRoot}) => shadowRoot ? [shadowRoot, ...roots(shadowRoot)] : []);
  const html = document.documentElement ?? document.createElement('html');
  const base = Object.assign(document.createElement('base'), {href: document.baseURI});
  const start = html.cloneNode().outerHTML.replace('</html>', '');
  return (start + base.outerHTML + html.getHTML({shadowRoots: roots(html)})).toWellFormed();
})()";

/// A page that is loading. If it is dropped, its browser is stopped.
pub(crate) struct Page<'a> {
    pool: &'a Chromium,
    _permit: SemaphorePermit<'a>,
    host: &'a Host,
    process: Process,
    context: Value,
    frame: Value,
    session: String,
    /// The response that has not been served yet.
    document: Option<&'a Response>,
    is_loaded: bool,
    time_left: Duration,
    requests: usize,
    rendered: Rendered,
}

/// The state of a page after its scripts have run.
#[derive(Debug, Default)]
pub(crate) struct Rendered {
    /// The serialized document.
    pub html: String,
    /// The URL to which a script tried to navigate.
    pub navigation: Option<Url>,
    /// The first reason, if any, why content may be missing.
    pub omission: Option<String>,
}

/// A request of a page. The caller must [respond](Page::respond) to it or [reject](Page::reject) it.
#[derive(Debug)]
pub(crate) struct Subrequest {
    id: Value,
    /// The request, without cookies and user agent.
    pub request: Request,
    /// Whether it is for a script or a style sheet, which other pages are likely to share.
    pub is_static: bool,
}

impl Chromium {
    /// Starts to load a response in a new browser context, which shares no state with other pages.
    pub(crate) async fn open<'a>(
        &'a self,
        host: &'a Host,
        document: &'a Response,
        url: &str,
        user_agent: &str,
    ) -> Result<Page<'a>, Error> {
        let permit = self.permits.acquire().await.expect("it is never closed");
        let mut page = Page {
            pool: self,
            _permit: permit,
            host,
            process: self.take(host).await?,
            context: Value::Null,
            frame: Value::Null,
            session: String::new(),
            document: Some(document),
            is_loaded: false,
            time_left: MAX_TIME,
            requests: 0,
            rendered: Rendered::default(),
        };
        page.navigate(url, user_agent).await.map_err(Error::Page)?;
        Ok(page)
    }
}

impl Page<'_> {
    async fn navigate(&mut self, url: &str, user_agent: &str) -> Result<(), BrowserError> {
        let process = &mut self.process;
        self.context = process
            .call("", "Target.createBrowserContext", json!({}))
            .await?["browserContextId"]
            .take();
        process.send(
            "",
            "Browser.setDownloadBehavior",
            json!({"behavior": "deny", "browserContextId": self.context}),
        );
        let target = json!({"url": "about:blank", "browserContextId": self.context});
        self.frame = process.call("", "Target.createTarget", target).await?["targetId"].take();
        let attached = process
            .call(
                "",
                "Target.attachToTarget",
                json!({"targetId": self.frame, "flatten": true}),
            )
            .await?;
        self.session = attached["sessionId"]
            .as_str()
            .unwrap_or_default()
            .to_owned();

        process.send(&self.session, "Page.enable", json!({}));
        process.send(
            &self.session,
            "Emulation.setUserAgentOverride",
            json!({"userAgent": user_agent}),
        );
        process
            .call(&self.session, "Fetch.enable", json!({}))
            .await?;
        process.send(&self.session, "Page.navigate", json!({"url": url}));
        Ok(())
    }

    /// Runs the page until it sends a request. Returns `None` once it can be [finished](Page::finish).
    pub async fn next_request(&mut self) -> Result<Option<Subrequest>, Error> {
        let start = self.host.now();
        let mut last_activity = start;
        let request = loop {
            let now = self.host.now();
            let time_left = self.time_left.saturating_sub(now.since(start));
            if time_left.is_zero() || self.requests >= MAX_REQUESTS {
                self.omit(format!(
                    "it was still loading after {} requests",
                    self.requests
                ));
                break None;
            }
            let quiet_in = QUIET.saturating_sub(now.since(last_activity));
            let timeout = if self.is_loaded { quiet_in } else { time_left };
            let event = match self.host.timeout(timeout, self.process.event()).await {
                Ok(event) => event.map_err(Error::Page)?,
                Err(_) if self.is_loaded => break None,
                Err(_) => continue,
            };
            let is_served = self.document.is_none();
            match event["method"]
                .as_str()
                .filter(|_| event["sessionId"] == *self.session)
            {
                Some("Page.frameStoppedLoading")
                    if is_served && event["params"]["frameId"] == self.frame =>
                {
                    self.is_loaded = true
                }
                Some("Fetch.requestPaused") => {
                    if let Some(request) = self.intercept(&event["params"]) {
                        self.requests += 1;
                        break Some(request);
                    }
                }
                _ => continue,
            }
            last_activity = self.host.now();
        };
        self.time_left = self.time_left.saturating_sub(self.host.now().since(start));
        Ok(request)
    }

    /// Returns a request that can change the page's text or links. Answers all others.
    fn intercept(&mut self, paused: &Value) -> Option<Subrequest> {
        let id = &paused["requestId"];
        let request = &paused["request"];
        let url = request["url"].as_str().and_then(|url| Url::parse(url).ok());
        let kind = paused["resourceType"].as_str().unwrap_or_default();
        let method = request["method"].as_str().unwrap_or_default();
        match (kind, url.filter(|url| url.scheme().starts_with("http"))) {
            ("Document", url) if paused["frameId"] == self.frame => match self.document.take() {
                Some(document) => {
                    self.fulfill(id, document);
                    return None;
                }
                None if method == "GET" => self.rendered.navigation = url,
                None => {}
            },
            ("Script" | "Stylesheet" | "XHR" | "Fetch" | "Preflight", Some(url)) => {
                match method.parse() {
                    Ok(parsed) if matches!(method, "GET" | "HEAD" | "OPTIONS") => {
                        return Some(Subrequest {
                            id: id.clone(),
                            request: with_headers(Request::new(parsed, url), &request["headers"]),
                            is_static: matches!(kind, "Script" | "Stylesheet"),
                        });
                    }
                    _ => self.omit(format!("{method} {url} was not sent")),
                }
            }
            _ => {}
        }
        self.abort(id);
        None
    }

    fn omit(&mut self, reason: String) {
        self.rendered.omission.get_or_insert(reason);
    }

    fn abort(&mut self, id: &Value) {
        self.process.send(
            &self.session,
            "Fetch.failRequest",
            json!({"requestId": id, "errorReason": "Aborted"}),
        );
    }

    fn fulfill(&mut self, id: &Value, Response { head, body, .. }: &Response) {
        // The body is decoded.
        let headers = head.headers.iter().filter(|(name, _)| {
            !matches!(
                name.as_str(),
                "content-encoding" | "content-length" | "transfer-encoding"
            )
        });
        let headers = headers.map(|(name, value)| json!({"name": name.as_str(), "value": String::from_utf8_lossy(value.as_bytes())}));
        let response = json!({
            "requestId": id, "responseCode": head.status.as_u16(), "responsePhrase": "-",
            "responseHeaders": Vec::from_iter(headers), "body": BASE64_STANDARD.encode(body),
        });
        self.process
            .send(&self.session, "Fetch.fulfillRequest", response);
    }

    /// Gives the page the response to a request. The page follows a redirect with another request.
    pub fn respond(&mut self, request: &Subrequest, response: &Response) {
        self.fulfill(&request.id, response);
    }

    /// Fails a request.
    pub fn reject(&mut self, request: &Subrequest, reason: &str) {
        self.omit(format!("{}: {reason}", request.request.url));
        self.abort(&request.id);
    }

    /// Returns the page as it is now, and makes its browser available again.
    pub async fn finish(mut self) -> Result<Rendered, Error> {
        self.rendered.html = self.serialize().await.map_err(Error::Page)?;
        let disposed = self
            .process
            .call(
                "",
                "Target.disposeBrowserContext",
                json!({"browserContextId": self.context}),
            )
            .await;
        if disposed.is_ok() {
            self.pool.idle().push(self.process);
        }
        Ok(self.rendered)
    }

    async fn serialize(&mut self) -> Result<String, BrowserError> {
        if self.document.is_some() {
            return Err(BrowserError::NotLoaded);
        }
        // The page's scripts may have changed the built-in objects of their own world.
        let world = self
            .process
            .call(
                &self.session,
                "Page.createIsolatedWorld",
                json!({"frameId": self.frame}),
            )
            .await?;
        let script = json!({"expression": SERIALIZE, "contextId": world["executionContextId"]});
        match self
            .process
            .call(&self.session, "Runtime.evaluate", script)
            .await?["result"]
            .take()
        {
            Value::Object(mut result) if result["type"] == "string" => {
                Ok(serde_json::from_value(result["value"].take())?)
            }
            other => Err(BrowserError::Unserializable {
                description: other["description"].to_string(),
            }),
        }
    }
}

/// Adds the headers that the page has set, or that its server needs for CORS.
fn with_headers(request: Request, headers: &Value) -> Request {
    let is_browsers =
        |name: &str| name.starts_with("sec-") || matches!(name, "cookie" | "user-agent");
    let headers = headers
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(name, _)| !is_browsers(&name.to_lowercase()));
    headers.fold(request, |request, (name, value)| {
        request
            .clone()
            .header(name, value.as_str().unwrap_or_default())
            .unwrap_or(request)
    })
}
