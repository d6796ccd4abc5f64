//! Runs embedding models: tokenizes texts, runs the network and pools its output.

use holdfast_onnx::{Exact, describe, prove_independent_rows};
use holdfast_tensor::{
    Data, DataType, Failed, Model, ModelError, Runtime, Signature, Spec, Tensor,
    text::{self, Pooling, RUNTIME_SUFFIX, SETTINGS_KEY, TOKENIZER_KEY, TextSettings},
};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};
use tokenizers::{Encoding, Tokenizer, TruncationParams};

const NAMES: [&str; 3] = ["exact+text", "onnxruntime+text", "rten+text"];
/// The valid values of `max_tokens`. The lowest leaves room for special tokens.
const TOKEN_LIMITS: RangeInclusive<usize> = 8..=1 << 17;
/// The number of bytes that are tokenized for each token of the limit. It bounds the cost of an oversized text.
const BYTES_PER_TOKEN: usize = 64;
/// The maximum number of tokens in a run of several texts. The activations of a larger run do not fit the CPU's cache.
const RUN_TOKENS: usize = 256;

/// Adds tokenization and pooling to another runtime.
///
/// Its models take the strings `text`, and return `embedding` with length 1, the number of `tokens`, and whether the
/// text was `truncated`.
pub struct TextRuntime {
    name: &'static str,
    inner: Arc<dyn Runtime>,
}

impl TextRuntime {
    /// Wraps the exact runtime, and then each of this crate's runtimes among `others`.
    pub fn for_each(others: &[Arc<dyn Runtime>]) -> Vec<Arc<dyn Runtime>> {
        let exact: Arc<dyn Runtime> = Arc::new(Exact);
        let wrap = |inner: Arc<dyn Runtime>| -> Option<Arc<dyn Runtime>> {
            let name = NAMES
                .into_iter()
                .find(|name| name.strip_suffix(RUNTIME_SUFFIX) == Some(inner.name()))?;
            Some(Arc::new(TextRuntime { name, inner }))
        };
        [exact]
            .into_iter()
            .chain(others.iter().cloned())
            .filter_map(wrap)
            .collect()
    }
}

impl Runtime for TextRuntime {
    fn name(&self) -> &'static str {
        self.name
    }

    fn is_exact(&self) -> bool {
        self.inner.is_exact()
    }

    fn load(&self, file: &[u8]) -> Result<Box<dyn Model>, ModelError> {
        let metadata = describe(file)?.metadata;
        let entry = |key| metadata.get(key).map_or("", String::as_str);
        let settings = serde_json::from_str(entry(SETTINGS_KEY)).map_err(|error| {
            ModelError::Malformed(format!("metadata `{SETTINGS_KEY}`: {error}"))
        })?;
        let tokenizer = read_tokenizer(entry(TOKENIZER_KEY), settings)
            .map_err(|error| ModelError::Malformed(format!("tokenizer.json: {error}")))?;
        let can_group = prove_independent_rows(file).is_ok();
        let embedder = Embedder::new(self.inner.load(file)?, tokenizer, settings, can_group);
        Ok(Box::new(embedder.map_err(|error| {
            ModelError::Unsupported(error.to_string())
        })?))
    }

    fn check(&self, file: &[u8]) -> Result<(), ModelError> {
        self.inner.check(file)
    }
}

fn read_tokenizer(json: &str, settings: TextSettings) -> tokenizers::Result<Tokenizer> {
    let max_length = settings.max_tokens;
    if !TOKEN_LIMITS.contains(&max_length) {
        return Err(
            format!("the token limit must be in {TOKEN_LIMITS:?}, but is {max_length}").into(),
        );
    }
    let mut tokenizer: Tokenizer = json.parse()?;
    let truncation = TruncationParams {
        max_length,
        ..TruncationParams::default()
    };
    tokenizer
        .with_padding(None)
        .with_truncation(Some(truncation))?;
    Ok(tokenizer)
}

/// The reason why a network cannot embed texts.
#[derive(Debug, thiserror::Error)]
enum EmbedError {
    #[error(
        "the input {spec} cannot be made from a text; an embedding model takes `input_ids`, and may take \
                 `attention_mask`, `token_type_ids` and `position_ids`, as integers of any sequence length"
    )]
    UnsupportedInput { spec: Box<Spec> },
    #[error("it is not an embedding model: it has no output `{}`", .names.join("` or `"))]
    MissingOutput { names: &'static [&'static str] },
    #[error("a text is not valid UTF-8")]
    InvalidUtf8,
    #[error("{0}")]
    Tokenizer(tokenizers::Error),
    #[error("a text has no tokens")]
    NoTokens,
    #[error(transparent)]
    Network(#[from] Failed),
    #[error("the output has the shape {shape:?} for {rows} texts of {tokens} tokens")]
    OutputShape {
        shape: Vec<usize>,
        rows: usize,
        tokens: usize,
    },
    #[error("an embedding has the length {length}")]
    InvalidNorm { length: f64 },
}

impl From<EmbedError> for Failed {
    fn from(error: EmbedError) -> Failed {
        Failed(error.to_string())
    }
}

/// An input of the network.
#[derive(Clone, Copy)]
enum Feature {
    Ids,
    Mask,
    Types,
    Positions,
}

impl Feature {
    fn of(spec: &Spec) -> Result<(Feature, DataType), EmbedError> {
        let feature = match spec.name.as_str() {
            "input_ids" => Some(Feature::Ids),
            "attention_mask" => Some(Feature::Mask),
            "token_type_ids" => Some(Feature::Types),
            "position_ids" => Some(Feature::Positions),
            _ => None,
        };
        let is_valid = matches!(spec.datatype, DataType::I64 | DataType::I32)
            && matches!(spec.shape.as_deref(), None | Some([_, -1]));
        feature
            .filter(|_| is_valid)
            .map(|feature| (feature, spec.datatype))
            .ok_or_else(|| EmbedError::UnsupportedInput {
                spec: Box::new(spec.clone()),
            })
    }

    fn value(self, encoding: &Encoding, position: usize) -> u32 {
        match self {
            Feature::Ids => encoding.get_ids()[position],
            Feature::Mask => 1,
            Feature::Types => encoding.get_type_ids()[position],
            Feature::Positions => position as u32,
        }
    }
}

struct Embedder {
    network: Box<dyn Model>,
    tokenizer: Tokenizer,
    settings: TextSettings,
    features: Vec<(Feature, DataType)>,
    /// The index of the network's output to pool.
    output: usize,
    /// Whether texts with the same number of tokens may share a run. Nothing is padded, so that a text's length never
    /// affects another's embedding.
    can_group: bool,
    signature: Signature,
}

impl Embedder {
    fn new(
        network: Box<dyn Model>,
        tokenizer: Tokenizer,
        settings: TextSettings,
        can_group: bool,
    ) -> Result<Embedder, EmbedError> {
        let Signature { inputs, outputs } = network.signature();
        let names: &[&str] = match settings.pooling {
            Pooling::Graph => &["sentence_embedding"],
            _ => &["last_hidden_state", "token_embeddings"],
        };
        let output = outputs
            .iter()
            .position(|spec| names.contains(&spec.name.as_str()));
        let output = output.ok_or(EmbedError::MissingOutput { names })?;
        let mut embedder = Embedder {
            features: inputs.iter().map(Feature::of).collect::<Result<_, _>>()?,
            can_group: can_group && inputs.iter().all(Spec::has_rows),
            signature: Signature::default(),
            network,
            tokenizer,
            settings,
            output,
        };

        let (probe, _) = embedder.tokenize(b"a")?;
        let dimensions = embedder.embed(&[&probe])?[0].len() as i64;
        let spec = |name: &str, datatype, shape: &[i64]| Spec {
            name: name.to_owned(),
            datatype,
            shape: Some(shape.to_vec()),
            labels: Vec::new(),
        };
        embedder.signature = Signature {
            inputs: vec![text::input()],
            outputs: vec![
                spec("embedding", DataType::F32, &[-1, dimensions]),
                spec("tokens", DataType::I64, &[-1]),
                spec("truncated", DataType::Bool, &[-1]),
            ],
        };
        Ok(embedder)
    }

    /// Returns the tokens of a text, and whether it was truncated.
    fn tokenize(&self, text: &[u8]) -> Result<(Encoding, bool), EmbedError> {
        let decoded = str::from_utf8(text).map_err(|_| EmbedError::InvalidUtf8)?;
        let text =
            &decoded[..decoded.floor_char_boundary(self.settings.max_tokens * BYTES_PER_TOKEN)];
        let encoding = if self.settings.lowercase {
            self.tokenizer.encode_fast(text.to_lowercase(), true)
        } else {
            self.tokenizer.encode_fast(text, true)
        };
        let mut encoding = encoding.map_err(EmbedError::Tokenizer)?;
        if encoding.is_empty() {
            return Err(EmbedError::NoTokens);
        }
        let is_truncated = !encoding.take_overflowing().is_empty() || text.len() < decoded.len();
        Ok((encoding, is_truncated))
    }

    /// Embeds texts that have the same number of tokens.
    fn embed(&self, texts: &[&Encoding]) -> Result<Vec<Vec<f32>>, EmbedError> {
        let rows = texts.len();
        let tokens = texts[0].len();
        let input = |&(feature, datatype): &(Feature, DataType)| {
            let values = texts
                .iter()
                .flat_map(|text| (0..tokens).map(move |position| feature.value(text, position)));
            let data = match datatype {
                DataType::I32 => Data::I32(values.map(u32::cast_signed).collect()),
                _ => Data::I64(values.map(i64::from).collect()),
            };
            Tensor::new(vec![rows, tokens], data).expect("the texts have the same length")
        };
        let inputs = Vec::from_iter(self.features.iter().map(input));
        let output = self.network.run(&inputs)?.swap_remove(self.output);

        let pooling = self.settings.pooling;
        let leading: &[usize] = if pooling == Pooling::Graph {
            &[rows]
        } else {
            &[rows, tokens]
        };
        let width = match output.shape().split_last() {
            Some((&width @ 1.., others)) if others == leading => width,
            _ => {
                return Err(EmbedError::OutputShape {
                    shape: output.shape().to_vec(),
                    rows,
                    tokens,
                });
            }
        };
        let numbers = match output.into_parts().1 {
            Data::F32(numbers) => numbers,
            other => (0..other.len())
                .map(|at| other.number(at).unwrap_or(f64::NAN) as f32)
                .collect(),
        };
        numbers
            .chunks(numbers.len() / rows)
            .map(|text| pool(text, width, pooling))
            .collect()
    }
}

/// Combines the vectors of one text's tokens into a vector of length 1.
fn pool(vectors: &[f32], width: usize, pooling: Pooling) -> Result<Vec<f32>, EmbedError> {
    let pooled = match pooling {
        Pooling::Cls => &vectors[..width],
        Pooling::Last => &vectors[vectors.len() - width..],
        _ => vectors,
    };
    let mut sum = vec![0.0; width];
    for vector in pooled.chunks(width) {
        sum.iter_mut()
            .zip(vector)
            .for_each(|(sum, number)| *sum += f64::from(*number));
    }
    let length = sum.iter().map(|number| number * number).sum::<f64>().sqrt();
    if length.is_normal() {
        Ok(sum.iter().map(|number| (number / length) as f32).collect())
    } else {
        Err(EmbedError::InvalidNorm { length })
    }
}

impl Model for Embedder {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        Ok(self.run_with_warning(inputs)?.0)
    }

    fn run_with_warning(&self, inputs: &[Tensor]) -> Result<(Vec<Tensor>, Option<String>), Failed> {
        let Some(Data::Bytes(texts)) = inputs.first().map(Tensor::data) else {
            return Err(Failed("the inputs do not match the signature".to_owned()));
        };
        let tokenized = texts.iter().map(|text| self.tokenize(text));
        let (encodings, truncated): (Vec<_>, Vec<_>) = tokenized.collect::<Result<_, _>>()?;

        let mut by_length: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (row, encoding) in encodings.iter().enumerate() {
            by_length.entry(encoding.len()).or_default().push(row);
        }
        let mut embeddings = vec![Vec::new(); texts.len()];
        for (tokens, rows) in by_length {
            let per_run = if self.can_group {
                (RUN_TOKENS / tokens).max(1)
            } else {
                1
            };
            for rows in rows.chunks(per_run) {
                let group = Vec::from_iter(rows.iter().map(|row| &encodings[*row]));
                for (row, embedding) in rows.iter().zip(self.embed(&group)?) {
                    embeddings[*row] = embedding;
                }
            }
        }

        let limit = self.settings.max_tokens;
        let warning = truncated
            .contains(&true)
            .then(|| format!("a text exceeds the model's limit of {limit} tokens"));
        let width = self.signature.outputs[0]
            .shape
            .as_ref()
            .map_or(0, |shape| shape[1] as usize);
        let tokens = encodings.iter().map(|encoding| encoding.len() as i64);
        let outputs = [
            Tensor::new(vec![texts.len(), width], Data::F32(embeddings.concat())),
            Tensor::new(vec![texts.len()], Data::I64(tokens.collect())),
            Tensor::new(vec![texts.len()], Data::Bool(truncated)),
        ];
        let outputs = outputs.into_iter().collect::<Result<_, _>>();
        Ok((outputs.map_err(|mismatch| Failed(mismatch.0))?, warning))
    }
}
