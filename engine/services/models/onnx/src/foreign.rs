//! Identifies the format of a file that is not ONNX.

use crate::wire::Message;
use holdfast_tensor::ModelError;

/// The number of bytes at each end of a file that are searched for format markers.
const WINDOW: usize = 1 << 16;

fn mentions(file: &[u8], word: &str) -> bool {
    let length = file.len().min(WINDOW);
    [&file[..length], &file[file.len() - length..]]
        .iter()
        .any(|end| end.windows(word.len()).any(|at| at == word.as_bytes()))
}

/// Returns the file's likely format, and the tool that converts it.
fn recognise(file: &[u8]) -> Option<(&'static str, &'static str)> {
    const ANY: &str = "the exporter of the library that trained it";
    const ADD: &str = "`engine models add`, which takes the output of `save_model`";
    let has = |word| mentions(file, word);
    Some(match file {
        [b'P', b'K', 3, 4, ..] if has("data.pkl") => ("a PyTorch zip file", "torch.onnx.export"),
        [b'P', b'K', 3, 4, ..] if has(".weights.h5") => ("a Keras zip file", "model.export"),
        [b'P', b'K', 3, 4, ..] => ("a zip file, possibly a saved PyTorch or Keras model", ANY),
        [0x89, b'H', b'D', b'F', ..] => ("a Keras HDF5 file", "tf2onnx"),
        [0x80, 2..=5, ..] => ("a Python pickle or joblib file", "skl2onnx"),
        [0x1f, 0x8b, ..] | [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] | [b'B', b'Z', b'h', ..] => {
            ("a compressed file, possibly from joblib", ANY)
        }
        [b'C', b'B', b'M', b'1', ..] => ("a CatBoost model", "save_model(format=\"onnx\")"),
        [b'G', b'G', b'U', b'F', ..] => ("a GGUF file", ANY),
        [_, _, _, _, b'T', b'F', b'L', b'3', ..] => ("a TensorFlow Lite model", "tf2onnx"),
        [_, _, _, _, 0, 0, 0, 0, b'{', ..] => ("a safetensors file, which holds only weights", ANY),
        [b't', b'r', b'e', b'e', b'\n' | b'\r', ..] => ("a LightGBM text model", ADD),
        [8, 1, 0x12, ..] if Message::new(file).is_ok() => ("a TensorFlow SavedModel", "tf2onnx"),
        _ => match file.trim_ascii_start() {
            [b'{', b'L', ..] if has("learner") => ("an XGBoost model in UBJSON", ADD),
            [b'{', ..] if has("\"learner\"") => ("an XGBoost model in JSON", ADD),
            [b'{' | b'[', ..] => ("JSON", ANY),
            [b'<', ..] => ("HTML or XML", ANY),
            _ => return None,
        },
    })
}

/// Returns an error that explains why an unparsable file is not a valid ONNX model.
pub fn explain(file: &[u8]) -> ModelError {
    const NEEDED: &str = "a model must be converted to ONNX";
    ModelError::Malformed(match recognise(file) {
        _ if file.is_empty() => format!("the file is empty; {NEEDED} and uploaded in full"),
        _ if file.starts_with(b"version https://git-lfs") => format!(
            "the file seems to be a Git LFS pointer; fetch the model with `git lfs pull` ({NEEDED} unless it already is)"
        ),
        Some((format, tool)) => {
            format!("the file seems to be {format}; {NEEDED} first, for example with {tool}")
        }
        None if file.starts_with(&[8]) => format!(
            "the file seems to be a truncated or corrupt ONNX model; {NEEDED} and uploaded in full"
        ),
        None => format!("the file is not an ONNX model; {NEEDED} first"),
    })
}
