//! The count, explain, validate and analyze APIs.

use super::{
    Answer, Reply, Request,
    hits::MAX_HITS,
    query,
    reply::{Object, SHARDS},
};
use holdfast_fulltext::{Definition, Error, Search, options::Options};
use serde_json::{Value, json};

pub(super) async fn count(request: &Request<'_>) -> Answer {
    let (query, now) = (request.query()?, request.reach.now());
    let views = request
        .reach
        .views(request.names(), request.absent())
        .await?;
    let count = request
        .reach
        .search(move || Search(&views).count(&query::read_all(&views, &query, now)?))
        .await?;
    Ok(Object::default()
        .with("count", count)
        .raw("_shards", SHARDS)
        .into())
}

pub(super) async fn explain(request: &Request<'_>, id: &str) -> Answer {
    let (query, now, id) = (request.query()?, request.reach.now(), id.to_owned());
    let view = request.reach.view(request.names(), None).await?;
    let reply = request.reach.search(move || {
        let explanation = view.explain(&query::read(&view, &query, now)?, &id)?;
        let answer = Object::naming(&view.name, &id).with("matched", explanation.is_some());
        Ok(match explanation {
            Some(explanation) => answer.with("explanation", explanation).into(),
            None if view.get(&id)?.is_none() => Reply { status: 404, ..answer.into() },
            None => answer.with("explanation", json!({"value": 0.0, "description": "the document does not match", "details": []})).into(),
        })
    });
    reply.await
}

pub(super) async fn validate(request: &Request<'_>) -> Answer {
    let (query, now) = (request.query()?, request.reach.now());
    let views = request
        .reach
        .views(request.names(), request.absent())
        .await?;
    let told = views
        .into_iter()
        .map(move |view| match query::read(&view, &query, now) {
            Ok(query) => {
                json!({"index": view.name, "valid": true, "explanation": query.canonical("")})
            }
            Err(error) => json!({"index": view.name, "valid": false, "error": error.message}),
        });
    let told: Vec<Value> = request.reach.search(|| Ok(told.collect())).await?;
    let answer = Object::default()
        .raw("_shards", SHARDS)
        .with("valid", told.iter().all(|one| one["valid"] == true));
    Ok(answer
        .maybe(
            "explanations",
            [request.flag("explain"), request.flag("rewrite")]
                .contains(&true)
                .then_some(told),
        )
        .into())
}

pub(super) async fn analyze(request: &Request<'_>) -> Answer {
    let definition = match &request.indexes {
        Some(name) => request.reach.view(name, None).await?.definition.clone(),
        None => Definition::new(&Value::Null, &Value::Null)?.into(),
    };
    let body = request.json()?;
    Ok(json!({"tokens": request.reach.search(move || tokens(&definition, &body)).await?}).into())
}

/// Returns the length in UTF-16 code units, as in Java and JavaScript.
pub(super) fn units(text: &str) -> usize {
    if text.is_ascii() {
        text.len()
    } else {
        text.encode_utf16().count()
    }
}

fn tokens(definition: &Definition, body: &Value) -> Result<Vec<Value>, Error> {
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
    options.finish()?;
    let tokens = analyzer.tokens(&text);
    if tokens.iter().len() > MAX_HITS {
        return Err(
            format!("the text exceeds the limit of {MAX_HITS} tokens for this request").into(),
        );
    }
    let told = tokens.iter().map(|(term, token)| {
        let (start, end) = (units(&text[..token.bytes().start]), units(&text[..token.bytes().end]));
        json!({"token": term, "start_offset": start, "end_offset": end, "type": "word", "position": token.position})
    });
    Ok(told.collect())
}
