//! The count, explain, validate and analyze APIs.

use super::{
    HandlerResult, Reply, Request,
    fields::SourceFilter,
    query,
    reply::{Object, SHARDS},
    scope::MAX_HITS,
};
use holdfast_fulltext::{
    Analyzer, Definition, Error, Search,
    options::{Options, listed},
};
use serde_json::{Value, json};

pub(super) async fn count(request: &Request<'_>) -> HandlerResult {
    let query = request.query().await?;
    let now = request.access.now();
    let views = request
        .access
        .views(request.names(), request.absent())
        .await?;
    let count = request
        .access
        .search(move || {
            Search(&views)
                .matching(&query::read_all(&views, &query, now)?)
                .count()
        })
        .await?;
    Ok(Object::default()
        .with("count", count)
        .raw("_shards", SHARDS)
        .into())
}

pub(super) async fn explain(request: &Request<'_>, id: &str) -> HandlerResult {
    let query = request.query().await?;
    let now = request.access.now();
    let id = id.to_owned();
    let view = request.access.view(request.names(), None).await?;
    let source = request.source();
    let filter = SourceFilter::read(&source)?.filter(|_| !source.is_null());
    let reply = request.access.search(move || {
        let explanation = view.explain_clause(&query::read(&view, &query, now)?, &id)?;
        let mut response = Object::naming(&view.name, &id).with("matched", explanation.is_some());
if let Some(document) = view.get(&id)?.filter(|_| filter.is_some()) {
    response = response.raw("get", Object::default().with("found", true).with_source(&view.definition, &document, filter.as_ref()).json());
}
        Ok(match explanation {
            Some(explanation) => response.with("explanation", explanation).into(),
            None if view.get(&id)?.is_none() => Reply { status: 404, ..response.into() },
            None => response.with("explanation", json!({"value": 0.0, "description": "the document does not match", "details": []})).into(),
        })
    });
    reply.await
}

pub(super) async fn validate(request: &Request<'_>) -> HandlerResult {
    let query = request.query().await?;
    let now = request.access.now();
    let views = request
        .access
        .views(request.names(), request.absent())
        .await?;
    let explanations = views
        .into_iter()
        .map(move |view| match query::read(&view, &query, now) {
            Ok(query) => {
                json!({"index": view.name, "valid": true, "explanation": query.terms().canonical("")})
            }
            Err(error) => json!({"index": view.name, "valid": false, "error": error.message}),
        });
    let explanations: Vec<Value> = request.access.search(|| Ok(explanations.collect())).await?;
    let response = Object::default().raw("_shards", SHARDS).with(
        "valid",
        explanations
            .iter()
            .all(|explanation| explanation["valid"] == true),
    );
    Ok(response
        .maybe(
            "explanations",
            [request.flag("explain"), request.flag("rewrite")]
                .contains(&true)
                .then_some(explanations),
        )
        .into())
}

pub(super) async fn analyze(request: &Request<'_>) -> HandlerResult {
    let definition = match &request.indexes {
        Some(name) => {
            let name = request.access.readable(name)?;
            let missing = Error::no_index(&name);
            request
                .access
                .with_store(move |store, _| store.definition(&name))
                .await?
                .ok_or(missing)?
        }
        None => Definition::new(&Value::Null, &Value::Null)?.into(),
    };
    let body = request.json()?;
    Ok(request
        .access
        .search(move || analysis(&definition, &body))
        .await?
        .into())
}

/// Returns the length in UTF-16 code units, as in Java and JavaScript.
pub(super) fn utf16_len(text: &str) -> usize {
    if text.is_ascii() {
        text.len()
    } else {
        text.encode_utf16().count()
    }
}

fn analysis(definition: &Definition, body: &Value) -> Result<Value, Error> {
    let options = Options::of("analyze", body)?;
    let mut steps: Value = ["tokenizer", "filter", "char_filter"]
        .into_iter()
        .filter_map(|step| Some((step, options.get(step)?.clone())))
        .collect();
    let analyzer = match (options.text("analyzer")?, options.text("field")?) {
        (Some(_), _) | (_, Some(_)) if steps != json!({}) => {
            return Err("[analyzer] and [field] cannot be combined with [tokenizer], [filter] or [char_filter]".to_owned().into());
        }
        (Some(name), _) => definition.analyzer(&name.into())?,
        (_, Some(name)) => definition.known(&name)?.analyzer.clone(),
        _ if steps == json!({}) => definition.analyzer(&"default".into())?,
        _ => {
            steps["tokenizer"] = options
                .get("tokenizer")
                .cloned()
                .unwrap_or("keyword".into());
            definition.analyzer(&steps)?
        }
    };
    let text = options.texts("text")?.join(" ");
    let explains = options.flag("explain")? == Some(true);
    options.finish()?;

    let limit =
        holdfast_fulltext::options::text_of(&definition.settings()["analyze"]["max_token_count"]);
    let limit = limit
        .and_then(|limit| limit.parse().ok())
        .unwrap_or(MAX_HITS);
    let tokens_of = |analyzer: &Analyzer| tokens(analyzer, &text, limit);
    Ok(match (explains, steps.get("tokenizer")) {
        (false, _) => json!({"tokens": tokens_of(&analyzer)?}),
        (true, None) => {
            let name = options.text("analyzer")?.unwrap_or("default".to_owned());
            json!({"detail": {"custom_analyzer": false, "analyzer": {"name": name, "tokens": tokens_of(&analyzer)?}}})
        }
        (true, Some(_)) => {
            json!({"detail": stages(&steps, &|steps| tokens_of(&*definition.analyzer(steps)?))?})
        }
    })
}

/// Returns the result of each step of a custom analyzer.
fn stages(
    steps: &Value,
    tokens_of: &dyn Fn(&Value) -> Result<Vec<Value>, Error>,
) -> Result<Value, Error> {
    let name = |step: &Value| {
        step.as_str().map_or_else(
            || format!("__anonymous__{}", step["type"].as_str().unwrap_or_default()),
            str::to_owned,
        )
    };
    let characters = listed(&steps["char_filter"]);
    let filters = listed(&steps["filter"]);
    let filtered = (0..characters.len()).map(|last| {
        let filtered = tokens_of(&json!({"char_filter": characters[..=last], "tokenizer": "keyword"}))?;
        Ok(json!({"name": name(&characters[last]), "filtered_text": Vec::from_iter(filtered.iter().map(|token| &token["token"]))}))
    });
    let stage = |step: &Value, count: usize| {
        let tokens = tokens_of(
            &json!({"char_filter": characters, "tokenizer": steps["tokenizer"], "filter": filters[..count]}),
        )?;
        Ok::<_, Error>(json!({"name": name(step), "tokens": tokens}))
    };
    Ok(json!({
        "custom_analyzer": true,
        "charfilters": filtered.collect::<Result<Value, Error>>()?,
        "tokenizer": stage(&steps["tokenizer"], 0)?,
        "tokenfilters": (0..filters.len()).map(|last| stage(&filters[last], last + 1)).collect::<Result<Value, _>>()?,
    }))
}

fn tokens(analyzer: &Analyzer, text: &str, limit: usize) -> Result<Vec<Value>, Error> {
    let tokens = analyzer.tokens(text);
    if tokens.iter().len() > limit {
        return Err(format!(
            "the text exceeds the limit of {limit} tokens for this request (index.analyze.max_token_count)"
        ).into());
    }
    let described = tokens.iter().map(|(term, token)| {
        let start = utf16_len(&text[..token.bytes().start]);
let end = utf16_len(&text[..token.bytes().end]);
        json!({"token": term, "start_offset": start, "end_offset": end, "type": "word", "position": token.position})
    });
    Ok(described.collect())
}
