//! Parses the options that select hits, and renders the hits.

use super::{
    collapse::Collapse,
    fields::{Fields, SourceFilter, key_json, key_of},
    highlight::{self, Highlight, Highlighters},
    query::{self, InnerHits},
    reply::Object,
    scope::{MAX_HITS, Scope},
    script::{Columns, Script},
    sort::{self, Level},
};
use crate::budget::Budget;
use holdfast_fulltext::{
    Address, Clause, Document, Error, Explanation, Hit, Hits, Page, Position, options::Options,
    source,
};
use serde_json::{Map, Value, json};

impl Budget {
    pub(super) fn spend(&self, object: Object) -> Result<Object, Error> {
        self.spend_bytes(object.json().len()).map(|()| object)
    }

    /// Parses a part of the response.
    pub(super) fn parse(&self, object: &Object) -> Result<Value, Error> {
        self.spend_tree(object.json())?;
        object.value()
    }
}

/// The requested hits, and the details to return for each.
pub(super) struct HitsRequest<'a> {
    scope: Scope<'a>,
    pub page: Page<'a>,
    pub sort: Vec<Level<'a>>,
    pub source: Option<SourceFilter>,
    pub collapse: Option<Collapse<'a>>,
    /// The requests for nested objects, for each view.
    pub inner_hits: Vec<Vec<InnerHits>>,
    from: usize,
    /// The number of sort values that a hit shows.
    shown_keys: usize,
    highlight: Vec<Highlight>,
    fields: Fields,
    scripts: Vec<(&'a str, Script)>,
    /// The named queries, each parsed for every view.
    named: Vec<(String, Vec<Clause>)>,
    has_ids: bool,
    has_scores: bool,
    has_versions: bool,
    has_sequence_numbers: bool,
    explains: bool,
}

fn read_scripts(scripts: &Value) -> Result<Vec<(&str, Script)>, Error> {
    let read = |(name, field)| {
        let options = Options::of(name, field)?;
        let script = Script::read(options.value("script"))?;
        options.finish()?;
        Ok((name, script))
    };
    Options::of("script_fields", scripts)?
        .others()
        .into_iter()
        .map(read)
        .collect()
}

impl<'a> HitsRequest<'a> {
    /// Parses the options common to a search, `top_hits` and `inner_hits`.
    pub fn read(
        scope: Scope<'a>,
        options: &Options<'a>,
        default_size: usize,
    ) -> Result<Self, Error> {
        let from = options.count("from")?.unwrap_or(0);
        let size = from + options.count("size")?.unwrap_or(default_size);
        let window = scope.limit("max_result_window");
        if size > window {
            return Err(format!("Result window is too large: from + size must be at most [{window}]. Use [search_after] or a scroll").into());
        }

        let sort = options
            .list("sort")
            .iter()
            .map(|level| Level::read(scope, level))
            .collect::<Result<Vec<_>, _>>()?;
        let mut fields = Fields::default();
        ["fields", "docvalue_fields", "stored_fields"]
            .into_iter()
            .try_for_each(|name| fields.add(options.list(name)))?;
        let scripts = read_scripts(options.value("script_fields"))?;
        scope.check_limit(
            "the number of [docvalue_fields]",
            options.list("docvalue_fields").len(),
            "max_docvalue_fields_search",
        )?;
        scope.check_limit(
            "the number of [script_fields]",
            scripts.len(),
            "max_script_fields",
        )?;
        let stored = options.list("stored_fields");
        let hides_source = (options.get("stored_fields").is_some() || !scripts.is_empty())
            && options.get("_source").is_none()
            && !stored.contains(&"_source".into());

        let flag = |name| options.flag(name).map(Option::unwrap_or_default);
        Ok(HitsRequest {
            scope,
            page: Page {
                size,
                counted: u64::MAX,
                ..Page::default()
            },
            source: SourceFilter::read(options.value("_source"))?.filter(|_| !hides_source),
            collapse: options
                .get("collapse")
                .map(|collapse| Collapse::read(scope, collapse))
                .transpose()?,
            inner_hits: Vec::new(),
            from,
            shown_keys: sort.len(),
            highlight: highlight::read(scope, options.value("highlight"))?,
            fields,
            scripts,
            named: Vec::new(),
            has_ids: stored != ["_none_"],
            has_scores: flag("track_scores")?
                || sort.is_empty()
                || sort.iter().any(Level::is_score),
            has_versions: flag("version")?,
            has_sequence_numbers: flag("seq_no_primary_term")?,
            explains: flag("explain")?,
            sort,
        })
    }

    pub fn of_search(scope: Scope<'a>, options: &Options<'a>) -> Result<Self, Error> {
        let mut hits_request = HitsRequest::read(scope, options, 10)?;
        hits_request.page.counted = match options.text("track_total_hits")?.as_deref() {
            Some("true") => u64::MAX,
            Some("false" | "-1") => 0,
            _ => options.count("track_total_hits")?.unwrap_or(MAX_HITS) as u64,
        };
        hits_request.name_queries(options.value("query"))?;
        hits_request.page.least_score = options.number("min_score")?.map(|score| score as f32);
        for (position, value) in options.list("search_after").iter().enumerate() {
            hits_request.page.after.push(
                hits_request
                    .sort
                    .get(position)
                    .map_or(Ok(key_of(value)), |level| level.parse(value))?,
            );
        }
        if options.get("pit").is_some() && !hits_request.sort.last().is_some_and(Level::is_written)
        {
            hits_request.shown_keys = hits_request.sort.len().max(1) + 1;
        }
        Ok(hits_request)
    }

    /// Parses `inner_hits`. Returns its name, if it has one.
    pub fn of_inner_hits(
        scope: Scope<'a>,
        inner_hits: &'a Value,
    ) -> Result<(Option<String>, Self), Error> {
        let options = Options::of("inner_hits", inner_hits)?;
        let hits_request = HitsRequest::read(scope, &options, 3)?;
        scope.check_limit(
            "from + size of [inner_hits]",
            hits_request.page.size,
            "max_inner_result_window",
        )?;
        let name = options.text("name")?;
        // Unmapped paths are handled by the enclosing query.
        options.ignore(&["ignore_unmapped"]);
        options.finish()?;
        Ok((name, hits_request))
    }

    fn name_queries(&mut self, query: &Value) -> Result<(), Error> {
        let Scope {
            search, path, now, ..
        } = self.scope;
        for (name, named_query) in query::named(query) {
            self.named.push((
                name.to_owned(),
                query::read_all_at(search.0, path, named_query, now)?,
            ));
        }
        Ok(())
    }

    /// Returns the matches of clauses that reach `min_score`.
    pub fn all_matches(&self, clauses: &[Clause]) -> Result<Vec<Address>, Error> {
        let matching = self.scope.search.matching(clauses).at(self.scope.path);
        let matching = self
            .page
            .within
            .map_or(matching, |within| matching.within(within));
        let Some(minimum) = self.page.least_score else {
            return matching.addresses();
        };
        Ok(matching
            .scored()?
            .into_iter()
            .filter(|(_, score)| *score >= minimum)
            .map(|(address, _)| address)
            .collect())
    }

    /// Finds the hits of clauses.
    pub fn find(&self, clauses: &[Clause]) -> Result<Hits, Error> {
        let matching = self.scope.search.matching(clauses).at(self.scope.path);
        let top = |size| {
            sort::top(
                self.scope,
                matching,
                &self.sort,
                &Page {
                    size,
                    ..self.page.clone()
                },
            )
        };
        match &self.collapse {
            Some(collapse) => collapse.top(self.page.size, &top),
            None => top(self.page.size),
        }
    }

    /// Finds and renders the hits of clauses among sorted documents, as an object with the member `hits`.
    pub fn among(mut self, clauses: &[Clause], documents: &'a [Address]) -> Result<Object, Error> {
        self.page.within = Some(documents);
        let found = self.find(clauses)?;
        Ok(Object::default().raw(
            "hits",
            self.write(clauses, self.total(found.total), &found.hits)?
                .json(),
        ))
    }

    /// Returns the member `total`, unless counting is disabled.
    pub fn total(&self, total: u64) -> Option<Value> {
        let counted = self.page.counted;
        if self.scope.is_total_bare {
            return Some(total.into());
        }
        (counted > 0).then(|| json!({"value": total.min(counted), "relation": if total > counted { "gte" } else { "eq" }}))
    }

    /// Renders the member `hits` of a response, given the hits of `clauses`.
    pub fn write(
        &self,
        clauses: &[Clause],
        total: Option<Value>,
        hits: &[Hit],
    ) -> Result<Object, Error> {
        let views = 0..self.scope.search.0.len();
        let highlighters = views
            .map(|view| Highlighters::new(&self.highlight, view))
            .collect::<Result<Vec<_>, _>>()?;
        let shown = &hits[self.from.min(hits.len())..];
        let groups = self
            .collapse
            .as_ref()
            .map(|collapse| collapse.groups(shown, || self.all_matches(clauses)))
            .transpose()?;
        let mut groups = groups.into_iter().flatten();

        let mut rendered = Vec::new();
        for hit in shown {
            let mut extras = Extras::default();
            if let Some((collapse, group)) = self.collapse.as_ref().zip(groups.next()) {
                collapse.describe(clauses, &group, &mut extras)?;
            }
            rendered.push(self.scope.budget.spend(self.hit(
                hit,
                &highlighters[hit.address.view()],
                extras,
            )?)?);
        }
        let best = hits
            .iter()
            .map(|hit| hit.score)
            .reduce(f32::max)
            .filter(|_| self.has_scores);
        Ok(Object::default()
            .maybe("total", total)
            .with("max_score", best)
            .list("hits", &rendered))
    }

    fn hit(
        &self,
        hit: &Hit,
        highlighters: &Highlighters<'_>,
        mut extras: Extras,
    ) -> Result<Object, Error> {
        let search = self.scope.search;
        let number = hit.address.view();
        let view = &search.0[number];
        let document = search.document(hit.address)?;
        let position = search.position(hit.address, &document.source)?;
        let mut output = Object::default()
            .with("_index", &view.name)
            .maybe("_id", self.has_ids.then_some(&document.id))
            .maybe("_nested", position.as_ref().map(nested_identity))
            .maybe("_routing", search.routing(hit.address)?)
            .maybe("_version", self.has_versions.then_some(document.revision));
        if self.has_sequence_numbers {
            output = output.sequenced(document.version);
        }
        output = output.with("_score", self.has_scores.then_some(hit.score));

        let metadata = [
            ("_id", json!(document.id)),
            ("_index", json!(view.name)),
            ("_seq_no", json!(document.version - 1)),
            ("_version", json!(document.revision)),
        ];
        let requested = metadata
            .into_iter()
            .filter(|(name, _)| self.fields.names(name));
        extras
            .fields
            .extend(requested.map(|(name, value)| (name.to_owned(), json!([value]))));

        let (path, source) = scoped_source(document, position);
        if let Some(filter) = &self.source {
            output = output.raw(
                "_source",
                &unwrapped(&path, &filter.apply(&view.definition, &source))?,
            );
        }
        extras
            .fields
            .extend(self.fields.of(&view.definition, &source)?);
        for (name, script) in &self.scripts {
            let value =
                Columns::read(search, script, &[hit.address])?.evaluate(hit.address, hit.score)?;
            // A hit is counted only when it is complete, and each of its scripts may give a large value.
            self.scope.budget.spend_tree(&value.to_string())?;
            extras.fields.insert(
                (*name).to_owned(),
                if value.is_array() {
                    value
                } else {
                    json!([value])
                },
            );
        }
        for inner in self.inner_hits.get(number).into_iter().flatten() {
            extras
                .inner_hits
                .push(self.nested_hits(inner, hit.address)?);
        }
        let mut matched = Vec::new();
        for (name, clauses) in &self.named {
            matched.extend(
                view.explain_at(&clauses[number], hit.address)?
                    .map(|_| name),
            );
        }

        let keys = hit.keys.iter().take(self.shown_keys).enumerate();
        let keys: Vec<Value> = keys
            .map(|(index, key)| {
                self.sort
                    .get(index)
                    .map_or_else(|| key_json(key), |level| level.print(key))
            })
            .collect();
        let explanation = self
            .explains
            .then(|| view.explain_at(&self.scope.queries[number], hit.address))
            .transpose()?
            .flatten();
        let explanation = explanation.map(|of_query| explained(hit.score, of_query));
        let filled = |members: Map<String, Value>| (!members.is_empty()).then_some(members);
        output = output
            .maybe("matched_queries", (!matched.is_empty()).then_some(matched))
            .maybe("fields", filled(extras.fields))
            .maybe(
                "highlight",
                filled(highlighters.fragments(&view.definition, &source)),
            )
            .maybe("sort", (!keys.is_empty()).then_some(keys))
            .maybe("_explanation", explanation);
        if !extras.inner_hits.is_empty() {
            output = output.raw(
                "inner_hits",
                &source::object(
                    extras
                        .inner_hits
                        .iter()
                        .map(|(name, hits)| (name, hits.json())),
                ),
            );
        }
        Ok(output)
    }

    /// Returns the name and the hits of the nested objects through which a hit matched.
    fn nested_hits(&self, inner: &InnerHits, parent: Address) -> Result<(String, Object), Error> {
        let search = self.scope.search;
        let mut clauses = vec![Clause::NOTHING; search.0.len()];
        clauses[parent.view()] = inner.clause.clone();
        let objects = search.nested(&[parent], &inner.path);
        let (name, mut hits_request) = HitsRequest::of_inner_hits(
            Scope {
                queries: &clauses,
                path: Some(&inner.path),
                ..self.scope
            },
            &inner.options,
        )?;
        hits_request.inner_hits = vec![inner.inner.clone(); search.0.len()];
        hits_request.name_queries(&inner.query)?;
        Ok((
            name.unwrap_or_else(|| inner.path.clone()),
            hits_request.among(&clauses, &objects)?,
        ))
    }
}

/// The members of a hit that several options add to.
#[derive(Default)]
pub(super) struct Extras {
    pub fields: Map<String, Value>,
    pub inner_hits: Vec<(String, Object)>,
}

/// Returns the explanation of a score, which `rescore` may have changed from that of the query.
fn explained(score: f32, of_query: Explanation) -> Explanation {
    if of_query.value == score {
        return of_query;
    }
    Explanation {
        value: score,
        description: "rescored from:".to_owned(),
        details: vec![of_query],
    }
}

fn nested_identity(position: &Position) -> Value {
    let mut identity = Value::Null;
    for (depth, (path, offset)) in position.steps.iter().enumerate().rev() {
        let outer = depth
            .checked_sub(1)
            .map_or(0, |outer| position.steps[outer].0.len() + 1);
        let inner = std::mem::replace(
            &mut identity,
            json!({"field": path[outer..], "offset": offset}),
        );
        if !inner.is_null() {
            identity["_nested"] = inner;
        }
    }
    identity
}

/// Returns the path of a hit, and a source in which it is the only object at that path.
fn scoped_source(document: Document, position: Option<Position>) -> (String, String) {
    let Some((mut steps, source)) = position.map(|position| (position.steps, position.source))
    else {
        return (String::new(), document.source);
    };
    let path = steps.pop().map(|(path, _)| path).unwrap_or_default();
    let source = path
        .rsplit('.')
        .fold(source, |inner, name| source::object([(name, inner)]));
    (path, source)
}

/// Returns the object at a path of a source that [`scoped_source`] has built.
fn unwrapped(path: &str, mut json: &str) -> Result<String, Error> {
    for _ in path.split('.').filter(|name| !name.is_empty()) {
        json = source::members(json)?
            .first()
            .map_or("{}", |(_, inner)| inner);
    }
    Ok(json.to_owned())
}
