//! Reads an embedding model from a directory as Hugging Face and sentence-transformers write it.

use crate::{read, read_model};
use clap::Args;
use holdfast_cli::{Failure, os::files::is_file, upload::about};
use holdfast_onnx::append_metadata;
use holdfast_tensor::text::{Pooling, SETTINGS_KEY, TOKENIZER_KEY, TextSettings};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// The usual locations of the network.
const NETWORKS: [&str; 2] = ["model.onnx", "onnx/model.onnx"];
/// The token limit of a model that declares none.
const DEFAULT_MAX_TOKENS: u64 = 512;
/// Tokenizers without a limit declare a number above this one.
const NO_LIMIT: u64 = 1 << 20;

#[derive(Debug, Args)]
#[command(next_help_heading = "Embedding models")]
pub(crate) struct EmbeddingFlags {
    /// The network to use, relative to the directory [default: model.onnx, else onnx/model.onnx]
    #[arg(long, value_name = "FILE")]
    onnx: Option<PathBuf>,
    /// How the vectors of the tokens are combined [default: as the directory declares, else mean]
    #[arg(long, value_parser = ["mean", "cls", "last"])]
    pooling: Option<String>,
    /// The maximum number of tokens per text [default: as the directory declares, else 512]
    #[arg(long, value_name = "NUMBER")]
    max_tokens: Option<u64>,
}

/// Reads a configuration file. A missing one is `null`.
fn config(directory: &Path, name: &str) -> Result<Value, Failure> {
    let file = directory.join(name);
    if !is_file(&file).map_err(|error| about(&file, error))? {
        return Ok(Value::Null);
    }
    serde_json::from_slice(&read(&file)?).map_err(|error| about(&file, error))
}

/// Returns the pooling that the directory declares. Fails if it declares a step that cannot be reproduced.
fn declared_pooling(directory: &Path) -> Result<Option<Pooling>, Failure> {
    let modules = config(directory, "modules.json")?;
    let mut location = "1_Pooling";
    for module in modules.as_array().into_iter().flatten() {
        match module["type"]
            .as_str()
            .unwrap_or_default()
            .rsplit('.')
            .next()
        {
            Some("Transformer" | "Normalize") => {}
            Some("Pooling") => location = module["path"].as_str().unwrap_or(location),
            _ => {
                let error = format!(
                    "the module {} is not supported; export the network with the output `sentence_embedding`",
                    module["type"]
                );
                return Err(about(directory, error));
            }
        }
    }
    let Value::Object(settings) = config(directory, &format!("{location}/config.json"))? else {
        return Ok(None);
    };
    let flags = settings.iter().filter(|(_, is_on)| **is_on == true);
    let flags = flags.filter_map(|(name, _)| name.strip_prefix("pooling_mode_"));
    let named = settings.get("pooling_mode").and_then(Value::as_str);
    match Vec::from_iter(flags.chain(named))[..] {
        ["mean_tokens" | "mean_sqrt_len_tokens" | "mean"] => Ok(Some(Pooling::Mean)),
        ["cls_token" | "cls"] => Ok(Some(Pooling::Cls)),
        ["lasttoken"] => Ok(Some(Pooling::Last)),
        ref other => Err(about(
            directory,
            format!("the pooling {other:?} is not supported"),
        )),
    }
}

impl EmbeddingFlags {
    pub fn is_given(&self) -> bool {
        self.onnx.is_some() || self.pooling.is_some() || self.max_tokens.is_some()
    }

    /// Returns the network, with the tokenizer and the settings in its metadata.
    pub fn read(&self, directory: &Path) -> Result<Vec<u8>, Failure> {
        let tokenizer = config(directory, "tokenizer.json")?;
        let network = self
            .onnx
            .as_ref()
            .map(|name| directory.join(name))
            .or_else(|| {
                NETWORKS
                    .map(|name| directory.join(name))
                    .into_iter()
                    .find(|file| is_file(file).unwrap_or(true))
            });
        let Some(network) = network.filter(|_| !tokenizer.is_null()) else {
            return Err(about(
                directory,
                "a model directory must have tokenizer.json, and model.onnx or onnx/model.onnx",
            ));
        };
        let mut file = read_model(&network)?;
        let outputs = holdfast_onnx::describe(&file)
            .map_err(|error| about(&network, error))?
            .signature
            .outputs;

        let pooling = match self.pooling.as_deref() {
            Some(name) => serde_json::from_value(name.into()).expect("clap has checked the name"),
            None if outputs.iter().any(|spec| spec.name == "sentence_embedding") => Pooling::Graph,
            None => declared_pooling(directory)?.unwrap_or_else(|| {
                eprintln!("note: the directory declares no pooling, so the mean is used; if the model's documentation names another, pass --pooling");
                Pooling::Mean
            }),
        };
        let sentences = config(directory, "sentence_bert_config.json")?;
        let limits = [
            config(directory, "tokenizer_config.json")?["model_max_length"].as_u64(),
            config(directory, "config.json")?["max_position_embeddings"].as_u64(),
        ];
        let limit = limits
            .into_iter()
            .flatten()
            .filter(|limit| *limit < NO_LIMIT)
            .min();
        let max_tokens = self
            .max_tokens
            .or(sentences["max_seq_length"].as_u64())
            .or(limit)
            .unwrap_or(DEFAULT_MAX_TOKENS);
        if let Some(limit) = limit.filter(|limit| self.max_tokens > Some(*limit)) {
            return Err(about(
                directory,
                format!("--max-tokens exceeds the model's limit of {limit}"),
            ));
        }
        let mut settings = TextSettings::new(pooling, max_tokens as usize);
        settings.lowercase = sentences["do_lower_case"] == true;

        append_metadata(&mut file, TOKENIZER_KEY, &tokenizer.to_string());
        append_metadata(
            &mut file,
            SETTINGS_KEY,
            &serde_json::to_string(&settings).expect("settings encode"),
        );
        Ok(file)
    }
}
