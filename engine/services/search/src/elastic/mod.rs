//! The Elasticsearch API under `/elasticsearch`. Any unsupported option that would affect a result is rejected by name.

mod aggregations;
mod bulk;
mod by_query;
mod cluster;
mod documents;
mod hits;
mod indexes;
mod inspect;
mod parameters;
mod query;
mod reply;
mod request;
mod search;
mod suggest;

use crate::{
    api::{READS, WRITES},
    handle::SearchError,
};
pub(crate) use hits::{Budget, MAX_HITS, key_text};
use holdfast_api::table::{
    Access, Answering, Call, Effect, Head, Operation, Path, Reply as Described,
};
use holdfast_host::BoxFuture;
use http::Method;
pub(crate) use indexes::aliases;
pub(crate) use parameters::Parameters;
use reply::Reply;
use request::Request;

const ROOT: &str = "/elasticsearch";

type Answer = Result<Reply, SearchError>;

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
        refusals: &[],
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
    path("/elasticsearch/_mget", READING),
    path("/elasticsearch/_msearch", READING),
    path("/elasticsearch/_pit", READING),
    path("/elasticsearch/_search", READING),
    path("/elasticsearch/_search/{+rest}", READING),
    path("/elasticsearch/{index}/_analyze", READING),
    path("/elasticsearch/{index}/_count", READING),
    path("/elasticsearch/{index}/_explain/{id}", READING),
    path("/elasticsearch/{index}/_mget", READING),
    path("/elasticsearch/{index}/_msearch", READING),
    path("/elasticsearch/{index}/_pit", READING),
    path("/elasticsearch/{index}/_search", READING),
    path("/elasticsearch/{index}/_validate/query", READING),
    Path {
        label: "elasticsearch",
        ..path("/elasticsearch/{+rest}", ANY)
    },
];

fn serve(mut call: Call<'_>) -> Answering<'_> {
    Box::pin(async move {
        let parameters = match Parameters::parse(call.head.uri.query()) {
            Ok(parameters) => parameters,
            Err(problem) => return Ok(Reply::refusing(&problem.into()).into_response()),
        };
        let identity = call.identity.take();
        let request = match Request::read(&mut call, &parameters, identity.as_ref()).await {
            Ok(request) => request,
            Err(rejection) => return Ok(Reply::refusing(&rejection).into_response()),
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

        let change =
            || changes(&request, method, &path).filter(|_| call.operation.effect == Effect::Change);
        let answer = match reads(&request, method, &path).or_else(change) {
            Some(answer) => {
                async {
                    request.check().await?;
                    let reply = answer.await?;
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
        let reply = answer.map_or_else(
            |rejection| Reply::refusing(&rejection),
            |reply| reply.filtered(&filter_path),
        );
        Ok(if is_pretty { reply.indented() } else { reply }.into_response())
    })
}

/// Finds the handler for a request that changes no index. `path` is the part after the index names.
fn reads<'a>(
    request: &'a Request<'a>,
    method: &str,
    path: &'a [&'a str],
) -> Option<BoxFuture<'a, Answer>> {
    Some(match (method, path) {
        ("GET", []) if request.indexes.is_none() => Box::pin(async { Ok(cluster::info()) }),
        (_, ["_cluster" | "_cat", ..] | ["_search", "scroll", ..]) if request.indexes.is_some() => {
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
        ("GET", []) => Box::pin(indexes::describe(request, None)),
        ("GET", ["_mapping" | "_mappings"]) => {
            Box::pin(indexes::describe(request, Some("mappings")))
        }
        ("GET", ["_settings"]) => Box::pin(indexes::describe(request, Some("settings"))),
        ("GET", ["_alias" | "_aliases", names @ ..]) => {
            Box::pin(indexes::list_aliases(request, names.first().copied()))
        }
        ("GET" | "POST", ["_refresh" | "_flush" | "_forcemerge"]) => {
            Box::pin(indexes::refresh(request))
        }
        ("GET", ["_doc", id]) => Box::pin(documents::get(request, id)),
        ("GET", ["_source", id]) => Box::pin(documents::source(request, id)),
        ("GET" | "POST", ["_mget"]) => Box::pin(documents::get_many(request)),
        ("GET" | "POST", ["_search"]) => Box::pin(search::search(request)),
        ("GET" | "POST", ["_msearch"]) => Box::pin(search::many(request)),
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
) -> Option<BoxFuture<'a, Answer>> {
    Some(match (method, path) {
        ("PUT" | "POST", ["_bulk"]) => Box::pin(bulk::bulk(request)),
        ("POST", ["_aliases" | "_reindex"]) if request.indexes.is_some() => return None,
        ("POST", ["_aliases"]) => Box::pin(indexes::change_aliases(request)),
        ("POST", ["_reindex"]) => Box::pin(by_query::reindex(request)),
        _ if request.indexes.is_none() => return None,
        ("PUT", []) => Box::pin(indexes::create(request)),
        ("DELETE", []) => Box::pin(indexes::delete(request)),
        ("PUT" | "POST", ["_mapping" | "_mappings"]) => {
            Box::pin(indexes::define(request, "mappings"))
        }
        ("PUT", ["_settings"]) => Box::pin(indexes::define(request, "settings")),
        ("PUT" | "POST", ["_alias" | "_aliases", name]) => {
            Box::pin(indexes::change_alias(request, "add", name))
        }
        ("DELETE", ["_alias" | "_aliases", name]) => {
            Box::pin(indexes::change_alias(request, "remove", name))
        }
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
