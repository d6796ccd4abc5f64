//! The Elasticsearch API under `/elasticsearch`. Any unsupported option that would affect a result is rejected by name.

mod aggregations;
mod aliases;
mod bulk;
mod by_query;
mod capabilities;
mod cluster;
mod collapse;
mod data_streams;
mod documents;
mod fields;
mod highlight;
mod hits;
mod indexes;
mod inspect;
mod lookups;
mod mustache;
pub(crate) mod parameters;
pub(crate) mod query;
mod ranking;
mod reply;
mod request;
mod scope;
mod script;
mod search;
mod sort;
mod suggest;
mod tally;
mod tasks;
mod templates;
mod writes;

use crate::{
    error::SearchError,
    scopes::{READS, WRITES},
};
pub(crate) use aliases::aliases;
pub(crate) use fields::key_text;
use holdfast_api::table::{
    Access, Call, Effect, Head, Operation, Path, Reply as Described, ResponseFuture,
};
use holdfast_fulltext::ExtendedCommand;
use holdfast_host::BoxFuture;
use http::Method;
use parameters::Parameters;
use reply::Reply;
use request::Request;
pub(crate) use scope::MAX_HITS;
pub(crate) use tasks::TASK;

pub(crate) const ROOT: &str = "/elasticsearch";

type HandlerResult = Result<Reply, SearchError>;

const fn operation(method: Method, effect: Effect) -> Operation {
    let (id, scope) = match effect {
        Effect::Read => ("elasticsearchRead", READS),
        Effect::Change => ("elasticsearchChange", WRITES),
    };
    Operation {
        head: if matches!(effect, Effect::Read) {
            Head::AsGet
        } else {
            Head::No
        },
        method,
        id,
        summary: "Elasticsearch-compatible API",
        access: Access::Scope(scope),
        effect,
        parameters: &[],
        types: None,
        request: None,
        reply: Described::text("application/json", "The response in Elasticsearch format."),
        errors: &[],
        run: serve,
    }
}

const GET: Operation = operation(Method::GET, Effect::Read);
const ANY: &[Operation] = &[
    GET,
    operation(Method::PUT, Effect::Change),
    operation(Method::POST, Effect::Change),
    operation(Method::DELETE, Effect::Change),
];
const READING: &[Operation] = &[
    GET,
    operation(Method::POST, Effect::Read),
    operation(Method::DELETE, Effect::Read),
];

const fn path(template: &'static str, operations: &'static [Operation]) -> Path {
    Path {
        template,
        label: "elasticsearch-search",
        parameters: &[],
        operations,
    }
}

/// The paths where POST and DELETE need only the read scope, followed by the catch-all path.
pub(crate) const PATHS: &[Path] = &[
    path(ROOT, READING),
    path("/elasticsearch/", READING),
    path("/elasticsearch/_analyze", READING),
    path("/elasticsearch/_cat/{+rest}", READING),
    path("/elasticsearch/_count", READING),
    path("/elasticsearch/_field_caps", READING),
    path("/elasticsearch/_mget", READING),
    path("/elasticsearch/_msearch", READING),
    path("/elasticsearch/_pit", READING),
    path("/elasticsearch/_render/template", READING),
    path("/elasticsearch/_search", READING),
    path("/elasticsearch/_search/{+rest}", READING),
    path("/elasticsearch/{index}/_analyze", READING),
    path("/elasticsearch/{index}/_count", READING),
    path("/elasticsearch/{index}/_explain/{id}", READING),
    path("/elasticsearch/{index}/_field_caps", READING),
    path("/elasticsearch/{index}/_mget", READING),
    path("/elasticsearch/{index}/_msearch", READING),
    path("/elasticsearch/{index}/_pit", READING),
    path("/elasticsearch/{index}/_search", READING),
    path("/elasticsearch/{index}/_search/template", READING),
    path("/elasticsearch/{index}/_validate/query", READING),
    Path {
        label: "elasticsearch",
        ..path("/elasticsearch/{+rest}", ANY)
    },
];

fn serve(mut call: Call<'_>) -> ResponseFuture<'_> {
    Box::pin(async move {
        let parameters = match Parameters::parse(call.head.uri.query()) {
            Ok(parameters) => parameters,
            Err(problem) => return Ok(Reply::from_error(&problem.into()).into_response()),
        };
        let identity = call.identity.take();
        let memory = call.memory();
        let request = match Request::read(&mut call, &parameters, identity.as_ref(), &memory).await
        {
            Ok(request) => request,
            Err(rejection) => return Ok(Reply::from_error(&rejection).into_response()),
        };
        let method = if call.head.method == Method::HEAD {
            "GET"
        } else {
            call.head.method.as_str()
        };
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        request.begin(method, &path);
        let is_pretty = request.flag("pretty");
        let filter_path = request.list("filter_path");

        let may_change = call.operation.effect == Effect::Change;
        let of_definitions = describes(&request, method, &path)
            .or_else(|| defines(&request, method, &path).filter(|_| may_change));
        let expands_patterns = of_definitions.is_some();
        let of_documents = || {
            reads(&request, method, &path)
                .or_else(|| changes(&request, method, &path).filter(|_| may_change))
        };
        let response = match of_definitions.or_else(of_documents) {
            Some(response) => {
                async {
                    if !expands_patterns {
                        request.check().await?;
                    }
                    let reply = response.await?;
                    parameters.finish()?;
                    Ok(reply)
                }
                .await
            }
            None => Err(format!(
                "no handler found for uri [{}] and method [{method}]: it is not supported",
                call.head.uri.path()
            )
            .into()),
        };
        let reply = response.map_or_else(
            |rejection| Reply::from_error(&rejection),
            |reply| reply.filtered(&filter_path),
        );
        Ok(if is_pretty { reply.indented() } else { reply }.into_response())
    })
}

/// Finds the handler for a request that reads definitions. `path` is the part after the index names.
fn describes<'a>(
    request: &'a Request<'a>,
    method: &str,
    path: &'a [&'a str],
) -> Option<BoxFuture<'a, HandlerResult>> {
    Some(match (method, path) {
        ("GET", []) if request.indexes.is_none() => Box::pin(async { Ok(cluster::info()) }),
        ("GET", []) => Box::pin(indexes::describe(request, None, "*")),
        ("GET", ["_mapping" | "_mappings"]) => {
            Box::pin(indexes::describe(request, Some("mappings"), "*"))
        }
        ("GET", ["_mapping", "field", names]) => {
            Box::pin(capabilities::field_mappings(request, names))
        }
        ("GET" | "POST", ["_field_caps"]) => Box::pin(capabilities::field_capabilities(request)),
        ("GET", ["_settings", names @ ..]) if names.len() < 2 => Box::pin(indexes::describe(
            request,
            Some("settings"),
            names.first().unwrap_or(&"*"),
        )),
        ("GET", ["_alias" | "_aliases", names @ ..]) => {
            Box::pin(aliases::list(request, names.first().copied()))
        }
        ("GET" | "POST", ["_refresh" | "_flush" | "_forcemerge"]) => {
            Box::pin(indexes::refresh(request))
        }
        ("GET", ["_data_stream", names @ ..]) if request.indexes.is_none() && names.len() < 2 => {
            Box::pin(data_streams::list(request, names.first().unwrap_or(&"*")))
        }
        ("GET", [kind, names @ ..]) if request.indexes.is_none() && names.len() < 2 => Box::pin(
            templates::get(request, templates::kind(kind)?, names.first().copied()),
        ),
        _ => return None,
    })
}

/// Finds the handler for a request that changes definitions.
fn defines<'a>(
    request: &'a Request<'a>,
    method: &str,
    path: &'a [&'a str],
) -> Option<BoxFuture<'a, HandlerResult>> {
    Some(match (method, path, request.indexes.is_some()) {
        ("PUT", ["_settings"], _) => Box::pin(indexes::define(request, "settings")),
        ("POST", ["_aliases"], false) => Box::pin(aliases::change_many(request)),
        ("PUT", ["_data_stream", name], false) => Box::pin(data_streams::create(request, name)),
        ("DELETE", ["_data_stream", names], false) => {
            Box::pin(data_streams::delete(request, names))
        }
        ("PUT" | "POST", [kind, name], false) => {
            Box::pin(templates::put(request, templates::kind(kind)?, name))
        }
        ("DELETE", [kind, name], false) => {
            Box::pin(templates::delete(request, templates::kind(kind)?, name))
        }
        ("PUT", [], true) => Box::pin(indexes::create(request)),
        ("DELETE", [], true) => Box::pin(indexes::delete(request)),
        ("PUT" | "POST", ["_mapping" | "_mappings"], true) => {
            Box::pin(indexes::define(request, "mappings"))
        }
        ("POST", ["_close"], true) => Box::pin(indexes::set_open(request, ExtendedCommand::Close)),
        ("POST", ["_open"], true) => Box::pin(indexes::set_open(request, ExtendedCommand::Open)),
        ("POST", ["_rollover", name @ ..], true) if name.len() < 2 => {
            Box::pin(aliases::rollover(request, name.first().copied()))
        }
        ("PUT" | "POST", ["_alias" | "_aliases", name], true) => {
            Box::pin(aliases::change(request, "add", name))
        }
        ("DELETE", ["_alias" | "_aliases", name], true) => {
            Box::pin(aliases::change(request, "remove", name))
        }
        _ => return None,
    })
}

/// Finds the handler for any other request that changes no document.
fn reads<'a>(
    request: &'a Request<'a>,
    method: &str,
    path: &'a [&'a str],
) -> Option<BoxFuture<'a, HandlerResult>> {
    Some(match (method, path) {
        (_, ["_cluster" | "_cat" | "_tasks" | "_render", ..] | ["_search", "scroll", ..])
            if request.indexes.is_some() =>
        {
            return None;
        }
        ("GET", ["_cluster", "health", names @ ..]) => {
            Box::pin(cluster::health(request, names.first().unwrap_or(&"*")))
        }
        ("GET", ["_cluster", "state", "metadata", names]) => {
            Box::pin(cluster::state(request, names))
        }
        ("GET" | "POST", ["_cat", table, names @ ..]) => {
            Box::pin(cluster::cat(request, table, names.first().unwrap_or(&"*")))
        }
        ("GET", ["_stats", ..]) => Box::pin(cluster::statistics(request)),
        ("GET", ["_cluster", "settings"]) => Box::pin(async { Ok(cluster::settings(request)) }),
        ("GET", ["_tasks", id]) => Box::pin(tasks::get(request, id)),
        ("GET" | "POST", ["_search", "template"]) => Box::pin(templates::search(request)),
        ("GET" | "POST", ["_render", "template"]) => Box::pin(templates::render(request)),
        ("GET", ["_doc", id]) => Box::pin(documents::get(request, id)),
        ("GET", ["_source", id]) => Box::pin(documents::source(request, id)),
        ("GET" | "POST", ["_mget"]) => Box::pin(documents::get_many(request)),
        ("GET" | "POST", ["_search"]) => Box::pin(search::search(request)),
        ("GET" | "POST", ["_msearch"]) => Box::pin(search::multi_search(request)),
        ("GET" | "POST", ["_search", "scroll", id @ ..]) => {
            Box::pin(search::scroll(request, id.first().copied()))
        }
        ("DELETE", ["_search", "scroll", id @ ..] | ["_pit", id @ ..]) => {
            Box::pin(search::close(request, id.first().copied()))
        }
        ("POST", ["_pit"]) => Box::pin(search::open_point(request)),
        ("GET" | "POST", ["_count"]) => Box::pin(inspect::count(request)),
        ("GET" | "POST", ["_explain", id]) => Box::pin(inspect::explain(request, id)),
        ("GET" | "POST", ["_validate", "query"]) => Box::pin(inspect::validate(request)),
        ("GET" | "POST", ["_analyze"]) => Box::pin(inspect::analyze(request)),
        _ => return None,
    })
}

fn changes<'a>(
    request: &'a Request<'a>,
    method: &str,
    path: &'a [&'a str],
) -> Option<BoxFuture<'a, HandlerResult>> {
    Some(match (method, path) {
        ("PUT" | "POST", ["_bulk"]) => Box::pin(bulk::bulk(request)),
        ("POST", ["_reindex"]) if request.indexes.is_none() => Box::pin(by_query::reindex(request)),
        _ if request.indexes.is_none() => return None,
        ("POST", ["_doc"]) => Box::pin(documents::write(request, "index", None)),
        ("PUT" | "POST", ["_doc", id]) => Box::pin(documents::write(request, "index", Some(id))),
        ("PUT" | "POST", ["_create", id]) => {
            Box::pin(documents::write(request, "create", Some(id)))
        }
        ("POST", ["_update", id]) => Box::pin(documents::write(request, "update", Some(id))),
        ("DELETE", ["_doc", id]) => Box::pin(documents::write(request, "delete", Some(id))),
        ("POST", ["_delete_by_query"]) => {
            Box::pin(by_query::change(request, by_query::Change::Delete))
        }
        ("POST", ["_update_by_query"]) => {
            Box::pin(by_query::change(request, by_query::Change::IndexAgain))
        }
        _ => return None,
    })
}
