//! Searches an index with a query in Lucene's syntax.

use super::{
    READ_ERRORS, access,
    documents::raw,
    fuzzy, listed,
    ranking::{self, QueryVector, Ranking},
    words,
};
use crate::{
    budget::Budget,
    elastic::{MAX_HITS, key_text},
    handle::IndexAccess,
    scopes::READS,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use holdfast_api::{
    Consistency, HandlerResult, Problem, ProblemKind, RequestContext, operations, table::Operation,
};
use holdfast_fulltext::{
    By, Clause, Definition, Error, Explanation, Field, Fragments, Highlighter, Hit, Key, Kind,
    Missing, Page, QueryBuilder, Search, Sort, View, options::excerpt,
};
use holdfast_lucene::{Operator, ParseError, Parsed, Query, Syntax};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, value::RawValue};
use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

/// A query syntax.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum QuerySyntax {
    /// Lucene's classic syntax.
    #[default]
    Classic,
    /// Lucene's simple syntax, which has no syntax errors.
    Simple,
    /// The classic syntax, but AND has higher precedence than OR.
    Strict,
}

/// The default operator between terms.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub enum QueryOperator {
    /// At least one term must match.
    #[default]
    #[serde(alias = "or")]
    Or,
    /// All terms must match.
    #[serde(alias = "and")]
    And,
}

/// A search request.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FindRequest {
    /// The index name.
    pub index: String,
    /// The query, such as: river AND year:[1990 TO *]. If omitted, all documents match.
    pub q: Option<String>,
    /// The query syntax; classic by default.
    #[serde(default)]
    pub syntax: QuerySyntax,
    /// The default operator between terms; OR by default.
    #[serde(default)]
    pub operator: QueryOperator,
    /// The fields to search for terms without a field name, such as title^2,text. All text and keyword fields by
    /// default.
    pub fields: Option<String>,
    /// The sort order, such as year:desc,title. By score by default.
    pub sort: Option<String>,
    /// The fields whose most frequent values are counted, such as author,year.
    pub facets: Option<String>,
    /// The number of values per facet; 10 by default.
    pub facet_size: Option<usize>,
    /// The number of hits; 10 by default.
    pub size: Option<usize>,
    /// The cursor from the previous page of the same search. The search continues in the same index version.
    pub after: Option<String>,
    /// An earlier index version to search.
    pub version: Option<u64>,
    /// The read consistency. With stale, the node responds from its local state, even without a quorum.
    #[serde(default)]
    pub consistency: Consistency,
}

/// A matching document.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SearchHit")]
pub struct Found {
    /// The document id.
    pub id: String,
    /// The relevance score.
    pub score: f32,
    /// The document's fields.
    #[schemars(with = "Map<String, Value>")]
    pub document: Box<RawValue>,
    /// Highlighted fragments by field, as HTML with `<em>` around the matches.
    pub highlights: BTreeMap<String, Vec<String>>,
}

/// A value and its document count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Facet {
    /// The value.
    pub value: String,
    /// The number of documents with this value.
    pub documents: u64,
}

/// A page of hits.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "SearchPage")]
pub struct FindReply {
    /// The version of the index that was searched.
    pub version: u64,
    /// The parsed query, in Lucene's canonical form.
    pub query: String,
    /// The total number of matches across all pages.
    pub total: u64,
    /// The hits.
    pub hits: Vec<Found>,
    /// The most frequent values among all matches, by field.
    pub facets: BTreeMap<String, Vec<Facet>>,
    /// Notes on parts of the query that may not behave as expected.
    pub notes: Vec<String>,
    /// The query with spelling corrections for unknown words.
    pub did_you_mean: Option<String>,
    /// The value of `after` for the next page, if there is one.
    pub after: Option<String>,
}

/// A pagination cursor. Any node can resume from it.
#[derive(Clone, Serialize, Deserialize)]
struct After {
    index: u64,
    version: u64,
    now: i64,
    keys: Vec<Key>,
    /// Encoded after the other fields, where earlier releases ignore it.
    #[serde(skip)]
    vector: QueryVector,
}

impl After {
    fn decode(text: &str) -> Option<After> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (after, rest) = postcard::take_from_bytes(&bytes).ok()?;
        let vector = rest.iter().map(|byte| byte.cast_signed()).collect();
        Some(After { vector, ..after })
    }

    fn encode(&self) -> String {
        let mut bytes = postcard::to_vec(self).expect("a cursor encodes");
        bytes.extend(self.vector.iter().map(|number| number.cast_unsigned()));
        URL_SAFE_NO_PAD.encode(bytes)
    }
}

operations! {
    /// Searches an index.
    Find: FindRequest => FindReply, at "/v1/search/indexes/{index}/query", by find,
        Operation::read::<Self>("searchQuery", READS, "Search an index", "A page of hits.")
            .with_errors(READ_ERRORS)
            .verb("query", &[("q", "")]),
        show: show_find;
}

/// Whether a search also explains its scores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Hits,
    Explanations,
}

/// A page of hits, and the explanation of each if they were requested.
type Searched = (FindReply, Vec<Option<Explanation>>);

async fn find(context: RequestContext<'_>, request: FindRequest) -> HandlerResult<FindReply> {
    Ok(search(&context, request, Detail::Hits).await?.0.into())
}

pub(super) async fn search(
    context: &RequestContext<'_>,
    request: FindRequest,
    detail: Detail,
) -> Result<Searched, Problem> {
    let access = IndexAccess {
        consistency: request.consistency,
        ..access(context)?
    };
    let foreign = || {
        Problem::new(
            ProblemKind::InvalidCursor,
            "invalid cursor: `after` is not from a search of this index",
        )
    };
    let after = request
        .after
        .as_ref()
        .map(|text| After::decode(text).ok_or_else(foreign))
        .transpose()?;
    let view = access
        .view(
            &request.index,
            after
                .as_ref()
                .map(|after| after.version)
                .or(request.version),
        )
        .await?;
    let mut after = after.unwrap_or(After {
        index: view.id,
        version: view.version,
        now: access.now(),
        keys: Vec::new(),
        vector: Vec::new(),
    });
    if after.index != view.id {
        return Err(foreign());
    }

    let ranking =
        Ranking::of(&view.definition).map_err(|error| Problem::bad_request(error.message))?;
    let mut note = None;
    if let Some(embedding) = ranking
        .as_ref()
        .and_then(|ranking| ranking.embedding.as_ref())
        && request.after.is_none()
        && request.fields.is_none()
        && ranking::is_plain(request.text())
    {
        match access
            .handle
            .embed(&embedding.model, vec![request.text().to_owned()])
            .await
        {
            Ok((_, vectors)) => after.vector = ranking::round(&vectors.concat()),
            Err(problem) => {
                note = Some(format!(
                    "the hits are ranked by words only: {}",
                    problem.detail
                ))
            }
        }
    }
    let found = access.render(
        move |budget| match request.parse(&view.definition, after.now) {
            Ok(parsed) => request
                .execute(
                    &view,
                    parsed,
                    after.clone(),
                    ranking.as_ref(),
                    detail,
                    budget,
                )
                .map(Ok),
            Err(error) => Ok(Err(error)),
        },
    );
    let to_error = |error: ParseError| {
        Problem::bad_request(error.to_string())
            .with("position", error.position)
            .with("suggestion", error.suggestion)
    };
    let (mut reply, explanations) = found.await?.map_err(to_error)?;
    reply.notes.extend(note);
    Ok((reply, explanations))
}

fn show_find(reply: &FindReply) -> String {
    let mut lines = vec![format!(
        "{} found in version {}",
        reply.total, reply.version
    )];
    for hit in &reply.hits {
        lines.push(format!("{:8.3}  {}", hit.score, hit.id));
        lines.extend(hit.highlights.iter().map(|(field, fragments)| {
            format!("          {field}: {}", plain(&fragments.join(" … ")))
        }));
        lines.extend(
            hit.highlights
                .is_empty()
                .then(|| format!("          {}", excerpt(hit.document.get()))),
        );
    }
    for (field, values) in &reply.facets {
        let values: Vec<String> = values
            .iter()
            .map(|facet| format!("{} ({})", facet.value, facet.documents))
            .collect();
        lines.push(format!("{field}: {}", values.join(", ")));
    }
    lines.extend(
        reply
            .did_you_mean
            .iter()
            .map(|query| format!("did you mean: {query}")),
    );
    lines.extend(reply.notes.iter().map(|note| format!("note: {note}")));
    lines.extend(
        reply
            .after
            .iter()
            .map(|after| format!("more: --after={after}")),
    );
    lines
        .iter()
        .map(|line| line.replace(char::is_control, " ") + "\n")
        .collect()
}

/// Converts a fragment to one line of plain text, with asterisks around the matches.
fn plain(html: &str) -> String {
    let pairs = [
        ("<em>", "*"),
        ("</em>", "*"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#x27;", "'"),
        ("&amp;", "&"),
    ];
    pairs.iter().fold(
        html.split_whitespace().collect::<Vec<_>>().join(" "),
        |text, (from, to)| text.replace(from, to),
    )
}

/// Returns the field that holds the untokenized values of a field: for a text field, its keyword subfield.
fn keyword_field<'a>(definition: &'a Definition, name: &str) -> Result<&'a Field, Error> {
    let field = definition.known(name)?;
    let keyword = definition
        .fields()
        .iter()
        .find(|other| other.path == name && other.kind == Kind::Keyword);
    Ok(keyword
        .filter(|_| field.kind == Kind::Text)
        .unwrap_or(field))
}

fn sort(definition: &Definition, level: &str) -> Result<Sort, Error> {
    let descending = level.strip_suffix(":desc").or(level.strip_prefix('-'));
    let name = descending.or(level.strip_suffix(":asc")).unwrap_or(level);
    let by = match name {
        "_score" => By::Score,
        "_doc" => By::Written,
        _ if descending.is_some() => {
            By::Greatest(keyword_field(definition, name)?.name.clone(), Missing::Last)
        }
        _ => By::Least(keyword_field(definition, name)?.name.clone(), Missing::Last),
    };
    Ok(Sort {
        by,
        is_descending: descending.is_some() || level == "_score",
    })
}

impl FindRequest {
    fn text(&self) -> &str {
        self.q
            .as_deref()
            .filter(|text| !text.trim().is_empty())
            .unwrap_or("*")
    }

    fn parse(&self, definition: &Definition, now: i64) -> Result<Parsed, ParseError> {
        self.parse_text(definition, now, self.text())
    }

    fn parse_text(
        &self,
        definition: &Definition,
        now: i64,
        text: &str,
    ) -> Result<Parsed, ParseError> {
        let mut resolver = QueryBuilder::new(definition, now);
        if self.fields.is_some() {
            resolver.fields = listed(self.fields.as_deref()).map(str::to_owned).collect();
        }
        resolver.context.operator = match self.operator {
            QueryOperator::Or => Operator::Or,
            QueryOperator::And => Operator::And,
        };
        let syntax = match self.syntax {
            QuerySyntax::Classic => Syntax::Classic,
            QuerySyntax::Simple => Syntax::Simple,
            QuerySyntax::Strict => Syntax::Strict,
        };
        // Phones and word processors produce curly quotes.
        resolver.parse(syntax, &text.replace(['“', '”', '„'], "\""))
    }

    fn execute(
        &self,
        view: &Arc<View>,
        parsed: Parsed,
        after: After,
        ranking: Option<&Ranking>,
        detail: Detail,
        budget: &Budget,
    ) -> Result<Searched, Error> {
        let search = Search(std::slice::from_ref(view));
        let expanded = fuzzy::expand(view, &parsed.query, self.text(), &|word| {
            let parsed = self.parse_text(&view.definition, after.now, word);
            parsed.ok().map(|parsed| parsed.query)
        })?;
        let query = words::preferring_cjk_words(&expanded, self.text());
        let queries = &[match ranking {
            Some(ranking) => ranking.apply(
                view,
                query,
                &after.vector,
                matches!(self.operator, QueryOperator::Or),
            )?,
            None => query.into(),
        }];
        let size = self.size.unwrap_or(10);
        if size > MAX_HITS {
            return Err(format!(
                "`size` is {size}, but the limit is {MAX_HITS}; paginate with `after`"
            )
            .into());
        }
        let sort = listed(self.sort.as_deref())
            .map(|level| sort(&view.definition, level))
            .collect::<Result<_, _>>()?;
        // Fetch one extra hit to detect whether there is a next page.
        let found = search.matching(queries).top(&Page {
            size: size + 1,
            sort,
            after: after.keys,
            counted: u64::MAX,
            ..Page::default()
        })?;
        let (hits, more) = found.hits.split_at(size.min(found.hits.len()));
        let next = hits.last().filter(|_| !more.is_empty()).map(|last| After {
            keys: last.keys.clone(),
            ..after
        });
        let explained = hits.iter().filter(|_| detail == Detail::Explanations);
        let explanations = explained
            .map(|hit| self.explain(view, &expanded, hit, ranking))
            .collect::<Result<_, _>>()?;
        let reply = FindReply {
            version: view.version,
            query: parsed.query.canonical(""),
            total: found.total,
            hits: documents(search, &expanded, hits, ranking, budget)?,
            facets: self.count_facets(search, queries)?,
            notes: parsed
                .notes
                .into_iter()
                .chain(words::notes(&parsed.query, found.total))
                .map(str::to_owned)
                .collect(),
            did_you_mean: words::corrected(view, &parsed.query, self.text())?,
            after: next.as_ref().map(After::encode),
        };
        Ok((reply, explanations))
    }

    fn explain(
        &self,
        view: &View,
        query: &Query,
        hit: &Hit,
        ranking: Option<&Ranking>,
    ) -> Result<Option<Explanation>, Error> {
        let query = words::preferring_cjk_words(query, self.text());
        let of_words = view.explain_at(&query.into(), hit.address)?;
        if ranking.is_none() {
            return Ok(of_words);
        }
        // A hit that only its embedding has found has no score for its words.
        Ok(Some(Explanation {
            value: hit.score,
            description: "the index's ranking, which adds its boost and embedding to:".to_owned(),
            details: Vec::from_iter(of_words),
        }))
    }

    fn count_facets(
        &self,
        search: Search<'_>,
        queries: &[Clause],
    ) -> Result<BTreeMap<String, Vec<Facet>>, Error> {
        let matches = if self.facets.is_some() {
            search.matching(queries).addresses()?
        } else {
            Vec::new()
        };
        let facet = |name: &str| {
            let field = keyword_field(&search.0[0].definition, name)?;
            let mut groups: Vec<_> = search
                .counts(&field.name, &matches)?
                .into_iter()
                .filter(|(key, _)| *key != Key::Missing)
                .collect();
            groups.sort_by_key(|(_, documents)| Reverse(*documents));
            let commonest = groups.iter().take(self.facet_size.unwrap_or(10));
            let value = |key| key_text(field, key);
            Ok((
                name.to_owned(),
                commonest
                    .map(|(key, documents)| Facet {
                        value: value(key),
                        documents: *documents,
                    })
                    .collect(),
            ))
        };
        listed(self.facets.as_deref()).map(facet).collect()
    }
}

fn documents(
    search: Search<'_>,
    query: &Query,
    hits: &[Hit],
    ranking: Option<&Ranking>,
    budget: &Budget,
) -> Result<Vec<Found>, Error> {
    let definition = &search.0[0].definition;
    let highlighter = Highlighter::new(query)?;
    let shape = Fragments {
        count: 2,
        escapes: true,
        ..Fragments::default()
    };
    let found = |hit: &Hit| {
        let document = search.document(hit.address)?;
        budget.spend_bytes(document.source.len())?;
        let mut highlights = BTreeMap::new();
        for field in definition.fields() {
            // A declared ranking searches copies and subfields, which are shown under the name of the original.
            let name = match ranking {
                Some(ranking) if ranking.is_hidden(&field.path) => {
                    field.path.rsplit('.').next().unwrap_or_default()
                }
                Some(_) => &field.path,
                None => &field.name,
            };
            if !highlights.contains_key(name) {
                let fragments = highlighter.fragments(definition, field, &document.source, &shape);
                highlights.extend((!fragments.is_empty()).then(|| (name.to_owned(), fragments)));
            }
        }
        let source = match ranking {
            Some(ranking) => ranking.visible(&document.source),
            None => document.source,
        };
        Ok(Found {
            id: document.id,
            score: hit.score,
            document: raw(source),
            highlights,
        })
    };
    hits.iter().map(found).collect()
}
