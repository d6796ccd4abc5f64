//! Searches, scrolls and points in time. Scrolls and points in time are pins in the replicated state, so any node can
//! continue them.

use super::{
    HandlerResult, Reply, Request, aggregations,
    hits::HitsRequest,
    lookups, query, ranking,
    reply::{Object, SHARDS},
    request::{check_expansion, object, search_body},
    scope::Scope,
    suggest,
};
use crate::{budget::Budget, error::SearchError};
use holdfast_fulltext::{
    Absent, Clause, Command, Error, ErrorKind, Key, Search, View,
    date::duration,
    options::{Options, text_of},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::sync::Arc;

/// The maximum keep-alive of a scroll or a point in time.
const MAX_KEEP: &str = "24h";

/// A search in progress. A scroll stores it between pages.
#[derive(Clone, Serialize, Deserialize)]
struct Progress {
    body: Value,
    now: i64,
    /// Whether aggregation and suggestion names are prefixed with their types.
    is_typed: bool,
    /// Whether the total is returned as a bare number.
    is_total_bare: bool,
    /// The sort keys of the last hit, in postcard encoding, which preserves numbers exactly.
    after: Vec<u8>,
    /// The total from the first page.
    total: Option<u64>,
}

/// A page of a search.
struct Page {
    response: Object,
    /// The encoded sort keys of the last hit, if there is one.
    after: Option<Vec<u8>>,
    total: u64,
}

impl Progress {
    fn new(request: &Request<'_>, body: Value) -> Progress {
        let is_typed = request.flag("typed_keys");
        let is_total_bare = request.flag("rest_total_hits_as_int");
        Progress {
            body,
            now: request.access.now(),
            is_typed,
            is_total_bare,
            after: Vec::new(),
            total: None,
        }
    }

    fn next_page(&self, views: &[Arc<View>], budget: &Budget) -> Result<Page, Error> {
        let body = Options::of("search", &self.body)?;
        let parsed = ranking::read(views, &body, self.now)?.into_iter();
        let (queries, inner_hits): (Vec<Clause>, _) = parsed
            .map(|parsed| (parsed.clause, parsed.inner_hits))
            .unzip();
        let filters = Default::default();
        let scope = Scope {
            search: Search(views),
            queries: &queries,
            path: None,
            now: self.now,
            is_typed: self.is_typed,
            is_total_bare: self.is_total_bare,
            budget,
            filters: &filters,
        };
        let aggregations = Some(body.either("aggs", "aggregations")?).filter(|all| !all.is_null());
        let suggestions = body.get("suggest");
        let rescore = body.list("rescore");
        let only_suggests = suggestions.is_some()
            && aggregations.is_none()
            && ["query", "knn", "retriever"]
                .iter()
                .all(|name| body.get(name).is_none());

        let mut hits_request = HitsRequest::of_search(scope, &body)?;
        hits_request.inner_hits = inner_hits;
        check_inner_hits(scope, &hits_request)?;
        let shown = match body.get("post_filter") {
            _ if only_suggests => vec![Clause::NOTHING; views.len()],
            None => queries.clone(),
            Some(filter) => {
                let filters = query::read_all(views, filter, self.now)?
                    .into_iter()
                    .zip(queries.clone());
                filters
                    .map(|(filter, query)| query.filtered(filter))
                    .collect()
            }
        };
        // Ignored: a search always runs to completion, and there are no statistics groups.
        body.ignore(&["timeout", "stats"]);
        body.finish()?;

        let is_counted = hits_request.page.counted > 0;
        if let Ok(after) = postcard::from_bytes::<Vec<Key>>(&self.after) {
            hits_request.page.after = after;
            hits_request.page.counted = 0;
        } else if self.is_total_bare && is_counted {
            hits_request.page.counted = u64::MAX;
        }
        let found = ranking::find(scope, &mut hits_request, &shown, rescore)?;
        let total = match self.total.unwrap_or(found.total) {
            _ if self.is_total_bare && !is_counted => Some(json!(-1)),
            total if self.total.is_some() && !self.is_total_bare => {
                Some(json!({"value": total, "relation": "eq"}))
            }
            total => hits_request.total(total),
        };

        let mut response = Object::default()
            .with("timed_out", false)
            .raw("_shards", SHARDS)
            .raw(
                "hits",
                hits_request.write(&shown, total, &found.hits)?.json(),
            );
        if self.total.is_none() {
            let aggregations = aggregations.map(|all| {
                aggregations::of_search(scope, all, &hits_request.all_matches(&queries)?)
            });
            response = response.maybe("aggregations", aggregations.transpose()?);
            response = response.maybe(
                "suggest",
                suggestions
                    .map(|all| suggest::of(&scope, all, hits_request.source.as_ref()))
                    .transpose()?,
            );
        }
        let last = found.hits.last();
        Ok(Page {
            response,
            after: last.map(|last| postcard::to_vec(&last.keys).expect("keys encode")),
            total: found.total,
        })
    }

    async fn resume(
        self,
        request: &Request<'_>,
        views: Vec<Arc<View>>,
    ) -> Result<(Object, Progress), SearchError> {
        let progress = Arc::new(self);
        let shared = progress.clone();
        let render = move |budget: &Budget| shared.next_page(&views, budget);
        let page = request.access.render(render).await?;

        let mut progress = Arc::unwrap_or_clone(progress);
        progress.after = page.after.unwrap_or(progress.after);
        progress.total.get_or_insert(page.total);
        Ok((page.response.with("took", request.elapsed_ms()), progress))
    }
}

/// Validates the options that only a hit would use, and their combination with `search_after`.
fn check_inner_hits(scope: Scope<'_>, hits_request: &HitsRequest<'_>) -> Result<(), Error> {
    for inner_hits in &hits_request.inner_hits {
        let mut names = std::collections::BTreeSet::new();
        for inner in inner_hits {
            let (name, _) = HitsRequest::of_inner_hits(
                Scope {
                    path: Some(&inner.path),
                    ..scope
                },
                &inner.options,
            )?;
            if let Some(name) = names.replace(name.unwrap_or_else(|| inner.path.clone())) {
                return Err(
                    format!("[inner_hits] already contains an entry for key [{name}]").into(),
                );
            }
        }
    }
    let Some(collapse) = hits_request
        .collapse
        .as_ref()
        .filter(|_| !hits_request.page.after.is_empty())
    else {
        return Ok(());
    };
    match &hits_request.sort[..] {
        [only] if only.field_name() == collapse.field.map(|field| field.name.as_str()) => Ok(()),
        _ => Err("cannot use `collapse` in conjunction with `search_after` unless the search is sorted only by the same field".to_owned().into()),
    }
}

fn keep(text: &str) -> Result<i64, Error> {
    match duration(text)? {
        keep if keep <= duration(MAX_KEEP)? => Ok(keep),
        _ => Err(format!("keep alive [{text}] exceeds the limit of [{MAX_KEEP}]").into()),
    }
}

pub(super) fn pin_named(id: &str) -> Result<u64, Error> {
    u64::from_str_radix(id, 16)
        .map_err(|_| format!("[{id}] is not a valid scroll or point-in-time id").into())
}

async fn pin(request: &Request<'_>, keep: i64) -> Result<u64, SearchError> {
    let names = request.present_names().await?;
    Ok(request
        .access
        .propose(Command::Pin(names, keep))
        .await?
        .pins[0])
}

async fn pinned(request: &Request<'_>, pin: u64) -> Result<(Vec<Arc<View>>, String), SearchError> {
    let found = request
        .access
        .with_store(move |store, disk| store.pinned(disk, pin))
        .await?;
    let (views, note) = found.ok_or_else(|| ErrorKind::NoPin.because("No search context found"))?;
    for view in &views {
        // The pin may have been opened through an alias.
        let mut aliases = view.aliases().iter();
        if !aliases.any(|alias| request.access.searchable(alias).is_ok()) {
            request.access.searchable(&view.name)?;
        }
    }
    Ok((request.access.filtered(views).await?, note))
}

/// The indexes of one search.
struct Target {
    /// `None` for all indexes, or those of a point in time.
    names: Option<String>,
    absent: Absent,
}

impl Target {
    fn of(request: &Request<'_>) -> Target {
        Target {
            names: request.indexes.clone(),
            absent: request.absent(),
        }
    }

    /// Reads the header line of a search in `_msearch`.
    fn of_header(request: &Request<'_>, header: &str) -> Result<Target, Error> {
        let header = object(header)?;
        let options = Options::of("msearch header", &header)?;
        let default = Target::of(request);
        let names = Some(options.texts("index")?.join(",")).filter(|names| !names.is_empty());
        let absent = options.choice(
            "ignore_unavailable",
            &[("true", Absent::Skipped), ("false", Absent::Rejected)],
        )?;
        options.choice("allow_no_indices", &[("true", ())])?;
        if options.get("expand_wildcards").is_some() {
            check_expansion(&options.texts("expand_wildcards")?.join(","))?;
        }
        // Ignored for the same reasons as in the URL. No index is throttled, and mapping types no longer exist.
        options.ignore(&[
            "routing",
            "preference",
            "search_type",
            "request_cache",
            "allow_partial_search_results",
            "ccs_minimize_roundtrips",
            "ignore_throttled",
            "type",
        ]);
        options.finish()?;

        Ok(Target {
            names: names.or(default.names),
            absent: absent.unwrap_or(default.absent),
        })
    }
}

async fn once(
    request: &Request<'_>,
    target: &Target,
    mut body: Value,
) -> Result<Object, SearchError> {
    lookups::resolve(request.access, &mut body).await?;
    let progress = Progress::new(request, body);
    let point = progress.body["pit"].clone();
    if point.is_null() {
        if !progress.body["slice"].is_null() {
            return Err("[slice] can only be used with [scroll] or [pit]"
                .to_owned()
                .into());
        }
        let names = target.names.as_deref().unwrap_or("*");
        let views = request.access.views(names, target.absent).await?;
        return Ok(progress.resume(request, views).await?.0);
    }
    if let Some(names) = target
        .names
        .as_deref()
        .filter(|names| !matches!(*names, "*" | "_all"))
    {
        return Err(format!(
            "[pit] already specifies the indexes and cannot be used with [{names}]"
        )
        .into());
    }

    let (id, keep_alive) = read_point(&point)?;
    let pin = pin_named(&id)?;
    let (views, note) = pinned(request, pin).await?;
    if let Some(time) = keep_alive {
        request
            .access
            .propose(Command::Renew(pin, keep(&time)?, note))
            .await?;
    }
    Ok(progress.resume(request, views).await?.0.with("pit_id", id))
}

/// Returns `id` and `keep_alive`.
fn read_point(point: &Value) -> Result<(String, Option<String>), Error> {
    let options = Options::of("pit", point)?;
    let members = (options.required("id")?, options.text("keep_alive")?);
    options.finish()?;
    Ok(members)
}

pub(super) async fn search(request: &Request<'_>) -> HandlerResult {
    run(request, request.search()?).await
}

/// Runs a search, or begins a scroll.
pub(super) async fn run(request: &Request<'_>, mut body: Value) -> HandlerResult {
    let Some(keep) = request.parameter("scroll").map(keep).transpose()? else {
        return Ok(once(request, &Target::of(request), body).await?.into());
    };
    if text_of(&body["from"]).is_some_and(|from| from != "0") {
        return Err("using [from] is not allowed in a scroll".to_owned().into());
    }
    if !body["pit"].is_null() {
        return Err("using [pit] is not allowed in a scroll".to_owned().into());
    }
    if let Some(name) = ["collapse", "rescore"]
        .into_iter()
        .find(|name| !body[name].is_null())
    {
        return Err(format!("cannot use `{name}` in a scroll context").into());
    }
    lookups::resolve(request.access, &mut body).await?;
    body["track_total_hits"] = true.into();
    let progress = Progress::new(request, body);
    let pin = pin(request, keep).await?;
    let response = fetch_page(request, pin, keep, Some(progress)).await;
    if response.is_err() {
        // Best effort: the pin expires anyway.
        let _ = request
            .access
            .propose(Command::Unpin(Some(vec![pin])))
            .await;
    }
    response
}

async fn fetch_page(
    request: &Request<'_>,
    pin: u64,
    keep: i64,
    first: Option<Progress>,
) -> HandlerResult {
    let (views, note) = pinned(request, pin).await?;
    let mut progress = first
        .or_else(|| serde_json::from_str(&note).ok())
        .ok_or_else(|| "the id refers to a point in time, not a scroll".to_owned())?;
    let flag = |name, first| request.parameters.flag(name).unwrap_or(first);
    progress.is_total_bare = flag("rest_total_hits_as_int", progress.is_total_bare);
    progress.is_typed = flag("typed_keys", progress.is_typed);
    let (response, progress) = progress.resume(request, views).await?;
    request
        .access
        .propose(Command::Renew(
            pin,
            keep,
            serde_json::to_string(&progress).expect("it was JSON"),
        ))
        .await?;
    Ok(response.with("_scroll_id", format!("{pin:x}")).into())
}

pub(super) async fn scroll(request: &Request<'_>, id: Option<&str>) -> HandlerResult {
    let (pin, keep) = read_scroll(request, id)?;
    fetch_page(request, pin, keep, None).await
}

/// Returns the pin and its keep-alive. The body overrides the URL.
fn read_scroll(request: &Request<'_>, id: Option<&str>) -> Result<(u64, i64), Error> {
    let body = request.json()?;
    let options = Options::of("scroll", &body)?;
    let text = |name| {
        let parameter = request.parameter(name).map(str::to_owned);
        options.text(name).map(|member| member.or(parameter))
    };
    let pin = pin_named(text("scroll_id")?.as_deref().or(id).unwrap_or_default())?;
    let keep = keep(text("scroll")?.as_deref().unwrap_or("0"))?;
    options.finish()?;
    Ok((pin, keep))
}

pub(super) async fn open_point(request: &Request<'_>) -> HandlerResult {
    let pin = pin(
        request,
        keep(
            request
                .parameter("keep_alive")
                .ok_or_else(|| "[keep_alive] is missing".to_owned())?,
        )?,
    )
    .await?;
    Ok(Object::default()
        .with("id", format!("{pin:x}"))
        .raw("_shards", SHARDS)
        .into())
}

pub(super) async fn close(request: &Request<'_>, ids: Option<&str>) -> HandlerResult {
    let mut body = request.json()?;
    if let Some(id) = request
        .parameter("scroll_id")
        .filter(|_| body["scroll_id"].is_null())
    {
        body["scroll_id"] = id.into();
    }
    let named = Options::of("request", &body).and_then(|options| {
        let named = [options.texts("id")?, options.texts("scroll_id")?].concat();
        options.finish().map(|()| named)
    })?;
    // The body overrides the URL.
    let named = named
        .iter()
        .map(String::as_str)
        .chain(ids.filter(|_| named.is_empty()));
    let ids: Vec<&str> = named.flat_map(|ids| ids.split(',')).collect();
    let pins: Option<Vec<u64>> = (ids != ["_all"])
        .then(|| ids.iter().map(|id| pin_named(id)).collect())
        .transpose()?;
    if pins.is_none() {
        // This also closes the scrolls of other clients.
        request.may_write.clone()?;
    }
    let freed = request
        .access
        .propose(Command::Unpin(pins))
        .await?
        .pins
        .len();
    Ok(Reply {
        status: if freed > 0 || ids == ["_all"] {
            200
        } else {
            404
        },
        ..json!({"succeeded": true, "num_freed": freed}).into()
    })
}

pub(super) async fn multi_search(request: &Request<'_>) -> HandlerResult {
    let lines = request.body().trim_end().lines().collect::<Vec<_>>();
    let mut responses = Vec::new();
    let budget = Budget::new(request.access.memory);
    let (pairs, []) = lines.as_chunks() else {
        return Err("each search requires two lines: a header and a body"
            .to_owned()
            .into());
    };
    if pairs.is_empty() {
        return Err("the request has no searches".to_owned().into());
    }
    for [header, body] in pairs {
        let target = Target::of_header(request, header)?;
        let response = once(request, &target, search_body(body)?).await;
        let response = response.map_or_else(
            |rejection| Object::default().failing(&rejection),
            |response| response.with("status", 200),
        );
        let host = &request.access.backend.host;
        budget.retain(host, response.json().len()).await?;
        responses.push(response);
    }
    Ok(Object::default()
        .with("took", request.elapsed_ms())
        .list("responses", &responses)
        .into())
}
