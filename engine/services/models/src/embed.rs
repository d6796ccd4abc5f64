//! Turns texts into vectors with an embedding model.

use crate::Server;
use holdfast_api::Problem;
use holdfast_host::BoxFuture;
use holdfast_inference::{Parameter, Request};
use holdfast_tensor::{
    Data, Tensor,
    text::{INPUT, RUNTIME_SUFFIX},
};
use std::sync::Arc;

/// The maximum number of texts per request to the model's queue, so that other clients' requests run in between.
const CHUNK: usize = 32;

type Vector = Vec<f32>;

/// The options of [`Server::embed_with`].
pub(crate) struct EmbedOptions {
    /// The request parameters.
    pub parameters: Vec<(String, Parameter)>,
    /// Whether a text beyond the model's limit is truncated instead of rejected.
    pub truncates: bool,
    /// The number of dimensions that the client expects.
    pub dimensions: Option<usize>,
}

#[derive(Default)]
pub(crate) struct Embeddings {
    /// The model and the version that computed all vectors, as `NAME@NUMBER`.
    pub model: String,
    pub vectors: Vec<Vector>,
    pub tokens: i64,
}

/// Splits `NAME@VERSION`. The version is empty if there is none.
pub(crate) fn split_model(model: &str) -> (&str, &str) {
    model.split_once('@').unwrap_or((model, ""))
}

impl Server {
    /// Embeds texts with the model `NAME` or `NAME@VERSION`, truncating long ones and logging nothing. Returns the
    /// version that was used, as `NAME@NUMBER`, and a vector of length 1 for each text.
    pub fn embed<'a>(
        self: &'a Arc<Self>,
        model: &'a str,
        texts: Vec<String>,
    ) -> BoxFuture<'a, Result<(String, Vec<Vector>), Problem>> {
        Box::pin(async move {
            // A canary must not decide which version an index uses.
            let model = match split_model(model) {
                (name, "") => format!("{name}@live"),
                _ => model.to_owned(),
            };
            let options = EmbedOptions {
                parameters: vec![("log".to_owned(), Parameter::Bool(false))],
                truncates: true,
                dimensions: None,
            };
            let embeddings = self.embed_with(&model, texts, options).await?;
            Ok((embeddings.model, embeddings.vectors))
        })
    }

    pub(crate) async fn embed_with(
        self: &Arc<Self>,
        model: &str,
        texts: Vec<String>,
        options: EmbedOptions,
    ) -> Result<Embeddings, Problem> {
        let (name, version) = split_model(model);
        if !self
            .describe(name, version)
            .await?
            .version
            .runtime
            .ends_with(RUNTIME_SUFFIX)
        {
            return Err(not_embedding(name));
        }

        let mut version = version.to_owned();
        let mut all = Embeddings::default();
        for chunk in texts.chunks(CHUNK) {
            let data = Data::Bytes(chunk.iter().map(|text| text.as_bytes().to_vec()).collect());
            let input = Tensor::new(vec![chunk.len()], data).expect("there is a text for each row");
            let request = Request {
                inputs: vec![(INPUT.to_owned(), input)],
                parameters: options.parameters.clone(),
                ..Request::default()
            };
            let reply = self.infer(name, &version, request).await?;
            let outputs = Vec::from_iter(reply.outputs.iter().map(|output| output.tensor.data()));
            let [Data::F32(vectors), Data::I64(tokens), Data::Bool(truncated)] = &outputs[..]
            else {
                return Err(not_embedding(name));
            };

            let width = vectors.len() / chunk.len();
            if let Some(expected) = options.dimensions.filter(|expected| *expected != width) {
                return Err(Problem::bad_request(format!(
                    "`dimensions` is {expected}, but the embeddings of `{name}` have {width} and cannot be shortened"
                )));
            }
            if let Some(row) = truncated
                .iter()
                .position(|is_truncated| *is_truncated && !options.truncates)
            {
                return Err(Problem::bad_request(format!(
                    "input {}: {}; split it, or set `truncate` to true",
                    all.vectors.len() + row,
                    reply.warning().unwrap_or_default()
                )));
            }
            all.vectors
                .extend(vectors.chunks(width).map(<[f32]>::to_vec));
            all.tokens += tokens.iter().sum::<i64>();
            // The vectors of different versions are not comparable.
            version = reply.model_version;
        }
        all.model = format!("{name}@{version}");
        Ok(all)
    }
}

fn not_embedding(name: &str) -> Problem {
    Problem::bad_request(format!(
        "`{name}` is not an embedding model; add one from a directory that has a `tokenizer.json`"
    ))
}
