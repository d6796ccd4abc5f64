//! Serves the web console: the shell in `src/console`, and each service's own page.

use super::state;
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind, ReplyBody,
    table::{Access, Effect, Head, Operation, Path, Reply, Routes, Run},
};
use http::{HeaderValue, Method, Response, header};
use serde_json::{Value, json};

macro_rules! files {
    ($($name:literal,)+) => {
        &[$(($name, include_str!(concat!("../console/", $name)))),+]
    };
}

const PAGE: &str = include_str!("../console/index.html");
/// The console's files. Services provide their own pages, such as `flags.js`, which `pages.js` lists.
const FILES: &[(&str, &str)] = files![
    "audit.js",
    "chart.js",
    "console.css",
    "events.js",
    "explorer.js",
    "format.js",
    "forms.js",
    "http.js",
    "main.js",
    "node.js",
    "overview.js",
    "schema.js",
    "show.js",
    "text.js",
    "ui.js",
];
/// The path by which a service's page imports the shell's modules in the source tree, where `tsc` checks it. Any number of
/// `../` precede it.
const SHELL_IN_SOURCE: &str = "cluster/src/console/";
/// The response to `/` for non-browser clients: an index of API paths. Riak clients discover their paths here.
const INDEX: &str = r#"{"openapi":"/openapi.json","riak_kv_wm_buckets":"/buckets","riak_kv_wm_bucket_type":"/types","riak_kv_wm_counter":"/buckets","riak_kv_wm_ping":"/ping","riak_kv_wm_stats":"/stats"}"#;
/// The console's Content-Security-Policy: scripts and styles come only from the node, and no string is parsed as HTML.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; \
     form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'",
);

/// The console's routes.
pub const PATHS: &[Path] = &[
    Path {
        template: "/",
        operations: &[operation(|call| {
            let accepted = call.head.headers.get_all(header::ACCEPT).iter();
            let mut accepted = accepted.filter_map(|value| value.to_str().ok());
            let response = if accepted.any(|kinds| kinds.contains("text/html")) {
                file("text/html; charset=utf-8", PAGE)
            } else {
                file("application/json", INDEX)
            };
            Box::pin(std::future::ready(Ok(response)))
        })],
        ..PATH
    },
    Path {
        template: "/console/{file}",
        operations: &[operation(|call| {
            let file_name = call.path.get("file");
            let file_name = std::str::from_utf8(&file_name).unwrap_or_default();
            let response =
                find_file(state(&call).maintenance.catalog.services, file_name).map(|text| {
                    if file_name.ends_with(".css") {
                        file("text/css", text)
                    } else {
                        file("text/javascript", text)
                    }
                });
            let none = || Problem::new(ProblemKind::NotFound, "console file not found");
            Box::pin(std::future::ready(response.ok_or_else(none)))
        })],
        ..PATH
    },
];

const PATH: Path = Path {
    template: "",
    label: "console",
    parameters: &[],
    operations: &[],
};

const fn operation(run: Run) -> Operation {
    Operation {
        method: Method::GET,
        head: Head::AsGet,
        id: "console",
        summary: "Get the web console",
        access: Access::Open,
        effect: Effect::Read,
        types: None,
        parameters: &[],
        request: None,
        reply: Reply::text("text/html", "The console page or one of its assets."),
        errors: &[&[ProblemKind::NotFound]],
        run,
    }
}

/// Finds a console file by name.
fn find_file(services: &[&Routes], name: &str) -> Option<Bytes> {
    if name == "pages.js" {
        return Some(pages(services).into());
    }
    if let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) {
        return Some(Bytes::from(*text));
    }
    let name = name.strip_suffix(".js")?;
    let page = services.iter().find(|service| service.name == name)?.page?;
    Some(rewrite_imports(page).into())
}

/// Replaces a page's paths to the shell's modules with those at which the node serves them.
fn rewrite_imports(page: &str) -> String {
    let mut rewritten = String::with_capacity(page.len());
    let mut rest = page;
    while let Some((before, after)) = rest.split_once(SHELL_IN_SOURCE) {
        let before_path = before.trim_end_matches("../");
        if before_path.ends_with('"') {
            rewritten.push_str(before_path);
            rewritten.push_str("./");
        } else {
            rewritten.push_str(before);
            rewritten.push_str(SHELL_IN_SOURCE);
        }
        rest = after;
    }
    rewritten.push_str(rest);
    rewritten
}

/// Generates the script that lists the services' pages. The first line of a page names its group and title.
fn pages(services: &[&Routes]) -> String {
    let pages = services.iter().filter_map(|service| {
        let first_line = service.page?.lines().next().unwrap_or_default();
        let location = first_line
            .strip_prefix("// ")
            .and_then(|location| location.split_once(" > "));
        let (group, title) = location.unwrap_or(("Other", service.name));
        Some(json!({"name": service.name, "group": group, "title": title}))
    });
    format!("export const PAGES = {};\n", Value::from_iter(pages))
}

fn file(kind: &'static str, text: impl Into<Bytes>) -> Response<ReplyBody> {
    let mut response = Response::new(ReplyBody::full(text));
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_TYPE, HeaderValue::from_static(kind)),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        // The next request may reach a node with a different version.
        (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (header::VARY, HeaderValue::from_static("Accept")),
    ] {
        headers.insert(name, value);
    }
    response
}
