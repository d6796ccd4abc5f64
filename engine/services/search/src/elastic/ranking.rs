//! Builds the query of a search from `query`, `knn`, `rank` and `retriever`, and applies `rescore`.

use super::{
    hits::HitsRequest,
    query::{self, Parsed},
    scope::Scope,
};
use holdfast_fulltext::{
    Address, Clause, Error, Hit, Hits, Page, Search, View,
    options::{Options, fits, listed},
};
use holdfast_lucene::{Occur, Query};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};

/// The maximum number of slices of a scroll.
const MAX_SLICES: usize = 1024;

/// A query, parsed for each view.
type Ranking = Vec<Parsed>;

struct Builder<'a> {
    views: &'a [Arc<View>],
    now: i64,
    /// The number of hits up to the end of the page.
    size: usize,
}

/// Returns the query of a search for each view.
pub(super) fn read(views: &[Arc<View>], body: &Options<'_>, now: i64) -> Result<Ranking, Error> {
    let builder = Builder {
        views,
        now,
        size: body.count("from")?.unwrap_or(0) + body.count("size")?.unwrap_or(10),
    };
    let mut parts = Vec::new();
    if body.get("query").is_some() || body.get("knn").is_none() {
        parts.push(builder.query(body.value("query"))?);
    }
    for knn in body.list("knn") {
        parts.push(builder.nearest(knn)?);
    }

    let mut ranking = match (body.get("retriever"), body.get("rank")) {
        (Some(_), _)
            if ["query", "knn", "rank"]
                .iter()
                .any(|name| body.get(name).is_some()) =>
        {
            return Err(
                "[retriever] cannot be combined with [query], [knn] or [rank]"
                    .to_owned()
                    .into(),
            );
        }
        (Some(retriever), _) => builder.retriever(retriever)?,
        (_, Some(rank)) => {
            let rank = Options::of("rank", rank)?;
            let options = Options::of("rrf", rank.value("rrf"))?;
            let fused = builder.fused(parts, &options)?;
            rank.finish().and(options.finish()).map(|()| fused)?
        }
        _ if parts.len() == 1 => parts.remove(0),
        _ => builder.any(parts, 1.0),
    };
    for ((number, view), parsed) in views.iter().enumerate().zip(&mut ranking) {
        let mut clause = std::mem::replace(&mut parsed.clause, Clause::NOTHING)
            .boosted(index_boost(view, body.value("indices_boost"))?);
        if let Some(slice) = body.get("slice") {
            clause = sliced(Search(&views[number..=number]), clause, slice)?;
        }
        parsed.clause = clause;
    }
    Ok(ranking)
}

/// Returns the boost of the first entry that names an index.
fn index_boost(view: &View, boosts: &Value) -> Result<f32, Error> {
    let mut found = None;
    for entry in listed(boosts) {
        for (pattern, boost) in Options::of("indices_boost", entry)?.others() {
            let boost = boost.as_f64().ok_or_else(|| {
                format!("the boost of [{pattern}] in [indices_boost] must be a number")
            })?;
            found = found.or(view
                .aliases()
                .iter()
                .chain([&view.name])
                .any(|name| fits(pattern, name))
                .then_some(boost as f32));
        }
    }
    Ok(found.unwrap_or(1.0))
}

/// Keeps the matches of one slice. A document's slice depends on its sequence number.
fn sliced(search: Search<'_>, clause: Clause, slice: &Value) -> Result<Clause, Error> {
    let options = Options::of("slice", slice)?;
    let valid = options
        .count("id")?
        .zip(options.count("max")?)
        .filter(|(id, count)| id < count && (2..=MAX_SLICES).contains(count));
    let (id, count) = valid.ok_or_else(|| {
        format!("[slice] requires a [max] of 2 to {MAX_SLICES}, and an [id] below it")
    })?;
    options.finish()?;
    let matches = search
        .matching(std::slice::from_ref(&clause))
        .addresses()?
        .into_iter();
    let own = matches
        .filter(|address| search.version(*address) % count as u64 == id as u64)
        .map(|address| (address, 0.0));
    Ok(clause.filtered(Clause::scored("slice", own.collect(), Query::Nothing)?))
}

fn clauses(ranking: &Ranking) -> Vec<Clause> {
    ranking.iter().map(|parsed| parsed.clause.clone()).collect()
}

impl Builder<'_> {
    fn query(&self, query: &Value) -> Result<Ranking, Error> {
        self.views
            .iter()
            .map(|view| query::parse(view, None, query, self.now))
            .collect()
    }

    fn top(&self, ranking: &Ranking, size: usize) -> Result<Vec<Hit>, Error> {
        Ok(Search(self.views)
            .matching(&clauses(ranking))
            .top(&Page {
                size,
                ..Page::default()
            })?
            .hits)
    }

    /// Splits scored documents by view.
    fn listed(&self, description: &str, matches: &[(Address, f32)]) -> Result<Vec<Clause>, Error> {
        let own = |view| {
            matches
                .iter()
                .filter(|(address, _)| address.view() == view)
                .copied()
                .collect()
        };
        (0..self.views.len())
            .map(|view| Ok(Clause::scored(description, own(view), Query::Nothing)?))
            .collect()
    }

    /// Finds the nearest neighbours among all indexes.
    fn nearest(&self, knn: &Value) -> Result<Ranking, Error> {
        let options = Options::of("knn", knn)?;
        let k = options.count("k")?.unwrap_or(
            self.size
                .max(1)
                .min(options.count("num_candidates")?.unwrap_or(usize::MAX)),
        );
        let mut query = json!({"knn": knn});
        query["knn"]["k"] = k.into();
        let mut ranking = self.query(&query)?;
        if ranking.len() > 1 {
            let best: Vec<_> = self
                .top(&ranking, k)?
                .iter()
                .map(|hit| (hit.address, hit.score))
                .collect();
            ranking
                .iter_mut()
                .zip(self.listed("knn", &best)?)
                .for_each(|(parsed, clause)| parsed.clause = clause);
        }
        Ok(ranking)
    }

    /// Matches what any of the rankings matches, with the sum of their scores times a factor.
    fn any(&self, rankings: Vec<Ranking>, factor: f32) -> Ranking {
        let mut by_view: Vec<_> = self
            .views
            .iter()
            .map(|_| (Vec::new(), Vec::new()))
            .collect();
        for ranking in rankings {
            for ((clauses, inner_hits), parsed) in by_view.iter_mut().zip(ranking) {
                clauses.push((Occur::Should, parsed.clause));
                inner_hits.extend(parsed.inner_hits);
            }
        }
        by_view
            .into_iter()
            .map(|(clauses, inner_hits)| Parsed {
                clause: Clause::Bool(clauses, 1).boosted(factor),
                inner_hits,
            })
            .collect()
    }

    /// Combines rankings by reciprocal rank fusion. Matches outside every window count towards the total, with the score 0.
    fn fused(&self, rankings: Vec<Ranking>, options: &Options<'_>) -> Result<Ranking, Error> {
        let constant = options.count("rank_constant")?.unwrap_or(60);
        let window = options
            .count("rank_window_size")?
            .or(options.count("window_size")?)
            .unwrap_or(self.size.max(1));
        if constant == 0 || window < self.size || window > super::MAX_HITS {
            return Err("[rrf] requires a [rank_constant] above 0, and a [rank_window_size] from from + size to 10000".to_owned().into());
        }

        let mut scores = BTreeMap::new();
        for ranking in &rankings {
            for (rank, hit) in (1..).zip(self.top(ranking, window)?) {
                *scores.entry(hit.address).or_default() += 1.0 / (constant + rank) as f32;
            }
        }
        let mut fused = self.any(rankings, 0.0);
        for (parsed, ranks) in fused
            .iter_mut()
            .zip(self.listed("rrf", &Vec::from_iter(scores))?)
        {
            let matches = std::mem::replace(&mut parsed.clause, Clause::NOTHING);
            parsed.clause = Clause::Bool(vec![(Occur::Must, matches), (Occur::Should, ranks)], 0);
        }
        Ok(fused)
    }

    fn retriever(&self, retriever: &Value) -> Result<Ranking, Error> {
        let (kind, body) = Options::of("retriever", retriever)?.other("one retriever")?;
        let options = Options::of(kind, body)?;
        let ranking = match kind {
            "knn" => return self.nearest(body),
            "standard" => {
                let query = options
                    .get("query")
                    .cloned()
                    .unwrap_or(json!({"match_all": {}}));
                self.query(&json!({"bool": {"must": query, "filter": options.value("filter")}}))?
            }
            "rrf" => {
                let inner = options
                    .list("retrievers")
                    .iter()
                    .map(|inner| self.retriever(&with_filters(inner, options.list("filter"))));
                let rankings = inner.collect::<Result<_, _>>()?;
                options.ignore(&["filter"]);
                self.fused(rankings, &options)?
            }
            _ => {
                return Err(format!(
                    "retriever [{kind}] is not supported; known: knn, rrf, standard"
                )
                .into());
            }
        };
        options.finish()?;
        Ok(ranking)
    }
}

/// Returns a retriever with additional filters.
fn with_filters(retriever: &Value, filters: &[Value]) -> Value {
    let mut retriever = retriever.clone();
    for options in retriever
        .as_object_mut()
        .into_iter()
        .flat_map(|kinds| kinds.values_mut())
        .filter(|options| options.is_object())
    {
        options["filter"] = [listed(&options["filter"]), filters].concat().into();
    }
    retriever
}

type Combine = fn(f32, f32) -> f32;

/// A second query that changes the scores of the best hits.
struct Rescore {
    window: usize,
    clauses: Vec<Clause>,
    weights: (f32, f32),
    combine: Combine,
}

impl Rescore {
    fn read(scope: Scope<'_>, rescore: &Value) -> Result<Rescore, Error> {
        let outer = Options::of("rescore", rescore)?;
        let options = Options::of("query", outer.value("query"))?;
        let query = options
            .get("rescore_query")
            .ok_or_else(|| options.wrong("rescore_query", "a query"))?;
        let weight = |name| {
            options
                .number(name)
                .map(|weight| weight.unwrap_or(1.0) as f32)
        };
        let modes: [(&str, Combine); 5] = [
            ("total", |x, y| x + y),
            ("multiply", |x, y| x * y),
            ("avg", f32::midpoint),
            ("max", f32::max),
            ("min", f32::min),
        ];
        let rescore = Rescore {
            window: outer.count("window_size")?.unwrap_or(10),
            clauses: query::read_all(scope.search.0, query, scope.now)?,
            weights: (weight("query_weight")?, weight("rescore_query_weight")?),
            combine: options.choice("score_mode", &modes)?.unwrap_or(modes[0].1),
        };
        scope.check_limit(
            "[window_size] of [rescore]",
            rescore.window,
            "max_rescore_window",
        )?;
        outer.finish().and(options.finish())?;
        Ok(rescore)
    }

    fn apply(&self, search: Search<'_>, hits: &mut [Hit]) -> Result<(), Error> {
        let mut window: Vec<Address> = hits
            .iter()
            .take(self.window)
            .map(|hit| hit.address)
            .collect();
        window.sort_unstable();
        let second = BTreeMap::from_iter(search.matching(&self.clauses).within(&window).scored()?);
        for hit in hits.iter_mut() {
            let first = hit.score * self.weights.0;
            hit.score = second.get(&hit.address).map_or(first, |second| {
                (self.combine)(first, second * self.weights.1)
            });
        }
        hits.sort_by(|left, other| {
            other
                .score
                .total_cmp(&left.score)
                .then(left.address.cmp(&other.address))
        });
        Ok(())
    }
}

/// Finds the hits of a search, and applies its list `rescore`.
pub(super) fn find(
    scope: Scope<'_>,
    hits_request: &mut HitsRequest<'_>,
    clauses: &[Clause],
    rescore: &[Value],
) -> Result<Hits, Error> {
    let steps = rescore
        .iter()
        .map(|step| Rescore::read(scope, step))
        .collect::<Result<Vec<_>, _>>()?;
    let Some(window) = steps.iter().map(|step| step.window).max() else {
        return hits_request.find(clauses);
    };
    if hits_request.collapse.is_some() {
        return Err("cannot use `collapse` in conjunction with `rescore`"
            .to_owned()
            .into());
    }
    if !hits_request.sort.is_empty() || !hits_request.page.after.is_empty() {
        return Err("[rescore] cannot be combined with [sort] or [search_after]"
            .to_owned()
            .into());
    }

    let size = hits_request.page.size;
    hits_request.page.size = size.max(window);
    let mut found = hits_request.find(clauses)?;
    steps
        .iter()
        .try_for_each(|step| step.apply(scope.search, &mut found.hits))?;
    found.hits.truncate(size);
    Ok(found)
}
