//! OpenAI's `/v1/embeddings`.

use super::{LARGE_BYTES, RestResult, TENSOR_FACTOR};
use crate::{
    Server,
    api::body,
    embed::{EmbedOptions, Embeddings, split_model},
};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use holdfast_api::{
    Problem,
    call::{decode, json_reply},
    table::Call,
};
use holdfast_inference::Parameter;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The maximum number of texts in a request, as at OpenAI.
const MAX_INPUTS: usize = 2048;

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Float,
    Base64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    model: String,
    input: Value,
    encoding_format: Option<Format>,
    dimensions: Option<usize>,
    /// The key for canary routing.
    user: Option<String>,
    /// An extension: truncates texts that exceed the model's limit.
    truncate: Option<bool>,
}

#[derive(Serialize)]
struct Reply {
    object: &'static str,
    data: Vec<Item>,
    model: String,
    usage: Usage,
}

#[derive(Serialize)]
struct Item {
    object: &'static str,
    index: usize,
    embedding: Vector,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Vector {
    Numbers(Vec<f32>),
    Base64(String),
}

#[derive(Serialize)]
struct Usage {
    prompt_tokens: i64,
    total_tokens: i64,
}

fn texts(input: Value) -> Result<Vec<String>, Problem> {
    let texts = match input {
        Value::String(text) => Some(vec![text]),
        other => serde_json::from_value::<Vec<String>>(other).ok(),
    };
    texts.filter(|texts| (1..=MAX_INPUTS).contains(&texts.len())).ok_or_else(|| {
        Problem::bad_request(format!(
            "`input` must be a string or a list of 1 to {MAX_INPUTS} strings. Token ids are not accepted, since they \
             may be from another tokenizer; in LangChain, set `check_embedding_ctx_length=False`"
        ))
    })
}

fn reply(
    Embeddings {
        model,
        vectors,
        tokens,
    }: Embeddings,
    format: Option<Format>,
) -> Reply {
    let item = |(index, vector): (usize, Vec<f32>)| Item {
        object: "embedding",
        index,
        embedding: match format {
            Some(Format::Float) | None => Vector::Numbers(vector),
            Some(Format::Base64) => Vector::Base64(BASE64.encode(Vec::from_iter(
                vector.into_iter().flat_map(f32::to_le_bytes),
            ))),
        },
    };
    Reply {
        object: "list",
        data: vectors.into_iter().enumerate().map(item).collect(),
        model,
        usage: Usage {
            prompt_tokens: tokens,
            total_tokens: tokens,
        },
    }
}

pub(super) async fn embeddings(mut call: Call<'_>) -> RestResult {
    let server = Server::of(call.parts)?;
    let bytes = body(
        &mut call,
        server.section.request_bytes,
        "models.request_bytes",
    )
    .await?;
    call.reserve(TENSOR_FACTOR * bytes.len() as u64).await?;
    let request: Request = if bytes.len() < LARGE_BYTES {
        decode(&bytes)?
    } else {
        server.host.blocking(move |_| decode(&bytes)).await?
    };
    call.check_name(split_model(&request.model).0)?;

    let unit = request
        .user
        .map(|user| ("unit".to_owned(), Parameter::Text(user)));
    let options = EmbedOptions {
        parameters: unit.into_iter().collect(),
        truncates: request.truncate.unwrap_or_default(),
        dimensions: request.dimensions,
    };
    let embeddings = server
        .embed_with(&request.model, texts(request.input)?, options)
        .await?;
    let is_small = embeddings.vectors.iter().map(Vec::len).sum::<usize>() < LARGE_BYTES / 16;
    let write = move || json_reply(&reply(embeddings, request.encoding_format));
    Ok(if is_small {
        write()
    } else {
        server.host.blocking(move |_| write()).await
    })
}
