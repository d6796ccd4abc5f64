//! The web console. Its forms are generated from the OpenAPI document.

use super::state;
use bytes::Bytes;
use holdfast_api::{
    Problem, ProblemKind, ReplyBody,
    table::{Access, Effect, Head, Operation, Path, Reply, Run, Service},
};
use http::{HeaderValue, Method, Response, header};

const PAGE: &str = include_str!("../console/index.html");
/// The console's files. Services provide their own pages, such as `flags.js`, which `pages.js` lists.
const FILES: &[(&str, &str)] = &[
    ("again.js", include_str!("../console/again.js")),
    ("api.js", include_str!("../console/api.js")),
    ("cluster.js", include_str!("../console/cluster.js")),
    ("console.css", include_str!("../console/console.css")),
    ("forms.js", include_str!("../console/forms.js")),
    ("main.js", include_str!("../console/main.js")),
    ("schema.js", include_str!("../console/schema.js")),
    ("show.js", include_str!("../console/show.js")),
    ("text.js", include_str!("../console/text.js")),
];
/// The response to `/` for non-browser clients: an index of API paths. Riak clients discover their paths here.
const INDEX: &str = r#"{"openapi":"/openapi.json","riak_kv_wm_buckets":"/buckets","riak_kv_wm_bucket_type":"/types","riak_kv_wm_counter":"/buckets","riak_kv_wm_ping":"/ping","riak_kv_wm_stats":"/stats"}"#;
/// The console's Content-Security-Policy: scripts and styles come only from the node.
const POLICY: HeaderValue = HeaderValue::from_static(
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; \
     form-action 'none'; frame-ancestors 'none'",
);

/// The console's routes.
pub const PATHS: &[Path] = &[
    Path {
        template: "/",
        operations: &[operation(|call| {
            let accepted = call.head.headers.get_all(header::ACCEPT).iter();
            let mut accepted = accepted.filter_map(|value| value.to_str().ok());
            let response = match accepted.any(|kinds| kinds.contains("text/html")) {
                true => file("text/html; charset=utf-8", PAGE),
                false => file("application/json", INDEX),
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
                    match file_name.ends_with(".css") {
                        true => file("text/css", text),
                        false => file("text/javascript", text),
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
        refusals: &[&[ProblemKind::NotFound]],
        run,
    }
}

/// Finds a console file by name.
fn find_file(services: &[&Service], name: &str) -> Option<Bytes> {
    if name == "pages.js" {
        return Some(pages(services).into());
    }
    let own = FILES.iter().find(|(known, _)| *known == name);
    let text = own.map(|(_, text)| *text).or_else(|| {
        let service = name.strip_suffix(".js")?;
        services.iter().find(|known| known.name == service)?.page
    });
    text.map(Bytes::from)
}

/// Generates the script that imports the services' own pages.
fn pages(services: &[&Service]) -> String {
    let paged = services.iter().filter(|service| service.page.is_some());
    let names: Vec<&str> = paged.map(|service| service.name).collect();
    let import = |name: &&str| format!("import {{ page as {name} }} from \"./{name}.js\";\n");
    let imports: String = names.iter().map(import).collect();
    format!("{imports}export const OWN = {{ {} }};\n", names.join(", "))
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
