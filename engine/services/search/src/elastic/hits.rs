//! Parses the options that select hits, and renders the hits.

use super::{query, reply::Object};
use holdfast_fulltext::{
    Address, By, Definition, Document, Error, Field, Fragments, Highlighter, Hit, Key, Kind,
    Missing, Page, Search, Sort,
    date::{DateFormat, Zone},
    lucene::Query,
    options::{Options, fits, listed, text_of},
    source::Selection,
};
use serde_json::{Map, Value, json};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

/// The default `max_result_window`: the maximum of `from` plus `size`.
pub(crate) const MAX_HITS: usize = 10_000;
/// The maximum total size of the documents in a response.
const MAX_BYTES: usize = 256 << 20;
/// The maximum number of buckets in a response.
pub(super) const MAX_BUCKETS: usize = 65_536;

/// Enforces the size limits of a response.
#[derive(Default)]
pub(crate) struct Budget {
    bytes: Cell<usize>,
    buckets: Cell<usize>,
}

impl Budget {
    pub fn spend_bytes(&self, bytes: usize) -> Result<(), Error> {
        self.bytes.update(|spent| spent + bytes);
        match self.bytes.get() {
            0..=MAX_BYTES => Ok(()),
            _ => Err(format!(
                "the response would exceed the limit of {MAX_BYTES} bytes; request fewer documents"
            )
            .into()),
        }
    }

    pub(super) fn spend(&self, object: Object) -> Result<Object, Error> {
        self.spend_bytes(object.json().len()).map(|()| object)
    }

    pub(super) fn spend_buckets(&self, count: usize) -> Result<(), Error> {
        self.buckets.update(|spent| spent + count);
        match self.buckets.get() {
            0..=MAX_BUCKETS => Ok(()),
            _ => {
                Err(format!("the response would exceed the limit of {MAX_BUCKETS} buckets").into())
            }
        }
    }
}

/// The state shared by all parts of a search.
pub(super) struct Scope<'a> {
    pub search: Search<'a>,
    pub queries: &'a [Query],
    pub now: i64,
    pub is_typed: bool,
    pub budget: Budget,
    /// The cached matches of the first few aggregation filters, which every bucket reuses.
    pub filters: RefCell<Vec<(Value, Rc<[Address]>)>>,
}

impl Scope<'_> {
    /// Returns the key of an aggregation or a suggestion in the response.
    pub fn key(&self, kind: &str, name: &str) -> String {
        if self.is_typed {
            format!("{kind}#{name}")
        } else {
            name.to_owned()
        }
    }
}

pub(super) fn key_json(key: &Key) -> Value {
    match key {
        Key::Whole(whole) => (*whole).into(),
        Key::Real(real) => (*real).into(),
        Key::Text(text) => text.as_str().into(),
        Key::Missing => Value::Null,
    }
}

/// Formats a date or a boolean.
pub(crate) fn key_text(field: &Field, key: &Key) -> Option<String> {
    match (field.kind, key) {
        (Kind::Date, Key::Whole(date)) => Some(field.format.print(*date, &Zone::UTC)),
        (Kind::Boolean, Key::Whole(bit)) => Some((*bit == 1).to_string()),
        _ => None,
    }
}

fn key_of(value: &Value) -> Key {
    let number = value
        .as_i64()
        .map(Key::Whole)
        .or(value.as_f64().map(Key::Real));
    number
        .or(text_of(value).map(Key::Text))
        .unwrap_or(Key::Missing)
}

/// Parses `_source`. Returns `None` if the source is disabled.
pub(super) fn read_selection(source: &Value) -> Result<Option<Selection>, String> {
    let Value::Object(_) = source else {
        let includes = listed(source)
            .iter()
            .filter_map(|path| path.as_str().map(str::to_owned))
            .collect();
        return Ok((*source != false).then_some(Selection {
            includes,
            excludes: Vec::new(),
        }));
    };
    let options = Options::of("_source", source)?;
    // There are no vector fields.
    options.ignore(&["exclude_vectors"]);
    let selection = Selection {
        includes: options.texts("includes")?,
        excludes: options.texts("excludes")?,
    };
    options.finish().map(|()| Some(selection))
}

/// Parses one `sort` key, and the format for its dates.
fn read_sort(search: Search<'_>, level: &Value) -> Result<(Sort, Option<DateFormat>), Error> {
    let (name, options) = match level.as_str() {
        Some(text) => text
            .rsplit_once(':')
            .map_or((text, Value::Null), |(name, order)| (name, order.into())),
        None => Options::of("sort", level)?
            .other("one field per list item")
            .map(|(name, options)| (name, options.clone()))?,
    };
    let options = if options.is_string() {
        json!({"order": options})
    } else {
        options
    };
    let options = Options::of("sort", &options)?;
    let is_descending = options
        .choice("order", &[("asc", false), ("desc", true)])?
        .unwrap_or(name == "_score");
    let missing = options
        .choice(
            "missing",
            &[("_last", Missing::Last), ("_first", Missing::First)],
        )?
        .unwrap_or(Missing::Last);
    let by = match (
        name,
        options
            .choice("mode", &[("min", false), ("max", true)])?
            .unwrap_or(is_descending),
    ) {
        ("_score", _) => By::Score,
        ("_doc" | "_shard_doc" | "_seq_no", _) => By::Written,
        _ if options.get("unmapped_type").is_none()
            && search.valued(name)?.is_none()
            && !search.0.is_empty() =>
        {
            return Err(format!("No mapping found for [{name}] in order to sort on").into());
        }
        (_, true) => By::Greatest(name.to_owned(), missing),
        (_, false) => By::Least(name.to_owned(), missing),
    };
    let format = options
        .text("format")?
        .map(|format| DateFormat::new(&format))
        .transpose()?;
    options.finish()?;
    Ok((Sort { by, is_descending }, format))
}

fn read_shape(options: &Options<'_>, usual: &Fragments) -> Result<Fragments, String> {
    let tag = |name, usual: &String| {
        options
            .texts(name)
            .map(|tags| tags.first().unwrap_or(usual).clone())
    };
    let shape = Fragments {
        count: options.count("number_of_fragments")?.unwrap_or(usual.count),
        length: options
            .count("fragment_size")?
            .filter(|length| *length > 0)
            .unwrap_or(usual.length),
        tags: [
            tag("pre_tags", &usual.tags[0])?,
            tag("post_tags", &usual.tags[1])?,
        ],
        escapes: options
            .choice("encoder", &[("default", false), ("html", true)])?
            .unwrap_or(usual.escapes),
        is_best_first: options
            .choice("order", &[("none", false), ("score", true)])?
            .unwrap_or(usual.is_best_first),
        ignores_fields: options
            .flag("require_field_match")?
            .map_or(usual.ignores_fields, |requires| !requires),
        fallback: options.count("no_match_size")?.unwrap_or(usual.fallback),
    };
    if shape.tags.iter().any(|tag| tag.len() > 256) {
        return Err("a highlight tag exceeds the limit of 256 bytes".to_owned());
    }
    // One highlighter handles all types. It analyses the whole text, and splits at sentences and words regardless of
    // language.
    options.choice("boundary_scanner", &[("sentence", ()), ("chars", ())])?;
    options.ignore(&[
        "type",
        "fragmenter",
        "boundary_scanner_locale",
        "max_analyzed_offset",
    ]);
    options.finish().map(|()| shape)
}

/// Parses `highlight` into field patterns, each with its fragment options.
fn read_highlight(highlight: &Value) -> Result<Vec<(String, Fragments)>, String> {
    let options = Options::of("highlight", highlight)?;
    let (lists, mut fields) = (options.list("fields"), Vec::new());
    let usual = read_shape(&options, &Fragments::default())?;
    for list in lists {
        for (pattern, own) in Options::of("fields", list)?.others() {
            fields.push((
                pattern.to_owned(),
                read_shape(&Options::of("highlight", own)?, &usual)?,
            ));
        }
    }
    Ok(fields)
}

/// The requested hits, and the details to return for each.
pub(super) struct Wanted<'a> {
    pub page: Page<'a>,
    pub selection: Option<Selection>,
    from: usize,
    /// The date format of each returned sort value.
    formats: Vec<Option<DateFormat>>,
    highlight: Vec<(String, Fragments)>,
    fields: Vec<String>,
    /// The named queries, each parsed for every view.
    named: Vec<(String, Vec<Query>)>,
    has_scores: bool,
    has_versions: bool,
    has_sequence_numbers: bool,
    explains: bool,
}

impl Wanted<'_> {
    /// Parses the options common to a search and `top_hits`.
    pub fn read(
        scope: &Scope<'_>,
        options: &Options<'_>,
        usual_size: usize,
    ) -> Result<Self, Error> {
        let (from, size) = (
            options.count("from")?.unwrap_or(0),
            options.count("size")?.unwrap_or(usual_size),
        );
        let windows = scope.search.0.iter().filter_map(|view| {
            text_of(&view.definition.settings()["max_result_window"])?
                .parse()
                .ok()
        });
        let window = windows.min().unwrap_or(MAX_HITS);
        if from + size > window {
            return Err(format!("Result window is too large: from + size must be at most [{window}]. Use [search_after] or a scroll").into());
        }
        let (sort, formats): (Vec<Sort>, _) = options
            .list("sort")
            .iter()
            .map(|level| read_sort(scope.search, level))
            .collect::<Result<_, _>>()?;
        let flag = |name| options.flag(name).map(Option::unwrap_or_default);
        let field = |one: &Value| {
            text_of(one).map_or_else(
                || {
                    Options::of("fields", one).and_then(|one| {
                        one.required("field")
                            .and_then(|name| one.finish().map(|()| name))
                    })
                },
                Ok,
            )
        };
        let hides_source = options.get("stored_fields").is_some()
            && options.get("_source").is_none()
            && !options.list("stored_fields").contains(&"_source".into());
        Ok(Wanted {
            selection: read_selection(options.value("_source"))?.filter(|_| !hides_source),
            from,
            formats,
            named: Vec::new(),
            highlight: read_highlight(options.value("highlight"))?,
            fields: ["fields", "docvalue_fields", "stored_fields"]
                .into_iter()
                .flat_map(|name| options.list(name))
                .map(field)
                .collect::<Result<_, _>>()?,
            has_scores: flag("track_scores")?
                || sort.is_empty()
                || sort.iter().any(|level| level.by == By::Score),
            has_versions: flag("version")?,
            has_sequence_numbers: flag("seq_no_primary_term")?,
            explains: flag("explain")?,
            page: Page {
                size: from + size,
                sort,
                counted: u64::MAX,
                ..Page::default()
            },
        })
    }

    pub fn of_search(scope: &Scope<'_>, options: &Options<'_>) -> Result<Self, Error> {
        let mut wanted = Wanted::read(scope, options, 10)?;
        wanted.page.counted = match options.text("track_total_hits")?.as_deref() {
            Some("true") => u64::MAX,
            Some("false" | "-1") => 0,
            _ => options.count("track_total_hits")?.unwrap_or(MAX_HITS) as u64,
        };
        for (name, one) in query::named(options.value("query")) {
            wanted.named.push((
                name.to_owned(),
                query::read_all(scope.search.0, one, scope.now)?,
            ));
        }
        wanted.page.least_score = options.number("min_score")?.map(|score| score as f32);
        wanted.page.after = options.list("search_after").iter().map(key_of).collect();
        for (key, format) in wanted.page.after.iter_mut().zip(&wanted.formats) {
            if let (Key::Text(text), Some(format)) = (&*key, format) {
                *key = Key::Whole(format.read(
                    text,
                    &Zone::UTC,
                    holdfast_fulltext::date::Rounding::Down,
                )?);
            }
        }
        if options.get("pit").is_some()
            && wanted
                .page
                .sort
                .last()
                .is_none_or(|last| last.by != By::Written)
        {
            wanted.formats.resize(wanted.formats.len().max(1) + 1, None);
        }
        Ok(wanted)
    }

    /// Returns the documents over which aggregations run.
    pub fn all_matches(&self, scope: &Scope<'_>) -> Result<Vec<Address>, Error> {
        let Some(least) = self.page.least_score else {
            return scope.search.matches(scope.queries);
        };
        let found = scope.search.top(
            scope.queries,
            &Page {
                size: usize::MAX,
                least_score: Some(least),
                ..Page::default()
            },
        )?;
        let mut all: Vec<Address> = found.hits.into_iter().map(|hit| hit.address).collect();
        all.sort_unstable();
        Ok(all)
    }

    /// Returns the member `total`, unless counting is disabled.
    pub fn total(&self, total: u64) -> Option<Value> {
        let counted = self.page.counted;
        (counted > 0).then(|| json!({"value": total.min(counted), "relation": if total > counted { "gte" } else { "eq" }}))
    }

    /// Renders the member `hits` of a response.
    pub fn write(
        &self,
        scope: &Scope<'_>,
        total: Option<Value>,
        hits: &[Hit],
    ) -> Result<Object, Error> {
        let highlighted = scope.queries.iter().map(|query| {
            if self.highlight.is_empty() {
                &Query::Nothing
            } else {
                query
            }
        });
        let highlighters = highlighted
            .map(Highlighter::new)
            .collect::<Result<Vec<_>, _>>()?;
        let shown = hits.iter().skip(self.from).map(|hit| {
            scope
                .budget
                .spend(self.hit(scope, hit, &highlighters[hit.address.view()])?)
        });
        let best = hits
            .iter()
            .map(|hit| hit.score)
            .reduce(f32::max)
            .filter(|_| self.has_scores);
        Ok(Object::default()
            .maybe("total", total)
            .with("max_score", best)
            .list("hits", &shown.collect::<Result<Vec<_>, _>>()?))
    }

    fn hit(
        &self,
        scope: &Scope<'_>,
        hit: &Hit,
        highlighter: &Highlighter<'_>,
    ) -> Result<Object, Error> {
        let (view, document) = (
            &scope.search.0[hit.address.view()],
            scope.search.document(hit.address)?,
        );
        let mut answer = Object::naming(&view.name, &document.id)
            .maybe("_routing", scope.search.routing(hit.address)?)
            .maybe("_version", self.has_versions.then_some(document.revision));
        if self.has_sequence_numbers {
            answer = answer.sequenced(document.version);
        }
        answer = answer
            .with("_score", self.has_scores.then_some(hit.score))
            .with_source(&document, self.selection.as_ref());
        let mut matched = Vec::new();
        for (name, queries) in &self.named {
            matched.extend(
                view.explain(&queries[hit.address.view()], &document.id)?
                    .map(|_| name),
            );
        }
        answer = answer.maybe("matched_queries", (!matched.is_empty()).then_some(matched));
        let definition = &view.definition;
        let values = by_field(definition, |field| {
            self.fields
                .iter()
                .any(|pattern| fits(pattern, &field.name))
                .then(|| values(definition, field, &document))
        });
        let fragments = by_field(definition, |field| {
            let (_, shape) = self
                .highlight
                .iter()
                .rfind(|(pattern, _)| fits(pattern, &field.name))?;
            Some(highlighter.fragments(definition, field, &document.source, shape))
        });
        let keys = hit
            .keys
            .iter()
            .zip(&self.formats)
            .map(|(key, format)| match (key, format) {
                (Key::Whole(date), Some(format)) => format.print(*date, &Zone::UTC).into(),
                _ => key_json(key),
            });
        answer = answer
            .maybe("fields", values)
            .maybe("highlight", fragments)
            .maybe("sort", (keys.len() > 0).then(|| keys.collect::<Value>()));
        Ok(answer.maybe(
            "_explanation",
            self.explains
                .then(|| view.explain(&scope.queries[hit.address.view()], &document.id))
                .transpose()?,
        ))
    }
}

/// Builds an object of the non-empty lists by field, or returns `None` if all are empty.
fn by_field<T: Into<Value>>(
    definition: &Definition,
    list: impl Fn(&Field) -> Option<Vec<T>>,
) -> Option<Map<String, Value>> {
    let lists = definition.fields().iter().filter_map(|field| {
        list(field)
            .filter(|list| !list.is_empty())
            .map(|list| (field.name.clone(), list.into()))
    });
    Some(lists.collect::<Map<_, _>>()).filter(|lists| !lists.is_empty())
}

fn values(definition: &Definition, field: &Field, document: &Document) -> Vec<Value> {
    let value = |text: &str| match field.kind {
        Kind::Boolean => Some((text == "true").into()),
        kind if kind.is_numeric() => field
            .number(text)
            .map(Key::from)
            .ok()
            .map(|key| key_text(field, &key).map_or(key_json(&key), Value::from)),
        _ => Some(text.into()),
    };
    definition
        .texts(field, &document.source)
        .iter()
        .filter_map(|text| value(text))
        .collect()
}
