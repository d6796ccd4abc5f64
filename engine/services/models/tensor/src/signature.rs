use crate::{DataType, Tensor};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A tensor with its name.
pub type Named = (String, Tensor);

/// One input or output of a model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TensorSpec")]
pub struct Spec {
    /// The tensor name.
    pub name: String,
    /// The element type.
    pub datatype: DataType,
    /// The dimensions; -1 means any size. Absent if the file does not declare the rank.
    #[serde(default)]
    pub shape: Option<Vec<i64>>,
    /// The class labels along the last dimension, for an output that the file declares as maps from class to
    /// probability.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub labels: Vec<String>,
}

/// The inputs and outputs of a model.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ModelSignature")]
pub struct Signature {
    /// The inputs.
    pub inputs: Vec<Spec>,
    /// The outputs.
    pub outputs: Vec<Spec>,
}

/// The error for tensors that a model does not accept. The message states what was expected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Mismatch(pub String);

impl fmt::Display for Spec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", self.name, self.datatype)?;
        match &self.shape {
            Some(shape) => write!(f, " {shape:?}"),
            None => Ok(()),
        }
    }
}

impl Spec {
    /// Whether `shape` matches the declared shape.
    pub fn fits(&self, shape: &[usize]) -> bool {
        self.shape.as_ref().is_none_or(|expected| {
            let mut sizes = expected.iter().zip(shape);
            expected.len() == shape.len() && sizes.all(|(&a, &b)| a < 0 || a as usize == b)
        })
    }

    /// Whether the first dimension is dynamic.
    pub fn has_rows(&self) -> bool {
        let first = self.shape.as_ref().and_then(|shape| shape.first());
        first.is_some_and(|size| *size < 0)
    }

    fn check(&self, tensor: &Tensor) -> Result<(), Mismatch> {
        let name = &self.name;
        let datatype = tensor.datatype();
        if datatype != self.datatype {
            return Err(Mismatch(format!(
                "input `{name}` has the type {datatype}, but the model expects {self}"
            )));
        }
        if !self.fits(tensor.shape()) {
            return Err(Mismatch(format!(
                "input `{name}` has the shape {:?}, but the model expects {self}",
                tensor.shape()
            )));
        }
        Ok(())
    }
}

fn list(specs: &[Spec]) -> String {
    let shown: Vec<String> = specs.iter().map(Spec::to_string).collect();
    shown.join(", ")
}

impl Signature {
    /// Checks names, types and shapes, and puts the tensors in the order of the inputs.
    pub fn arrange(&self, provided: Vec<Named>) -> Result<Vec<Tensor>, Mismatch> {
        let mismatch = |detail: String| {
            let expected = list(&self.inputs);
            Mismatch(format!("{detail}; the model expects {expected}"))
        };
        let mut slots: Vec<Option<Tensor>> = vec![None; self.inputs.len()];
        for (name, tensor) in provided {
            let Some(at) = self.inputs.iter().position(|spec| spec.name == name) else {
                return Err(mismatch(format!("unknown input `{name}`")));
            };
            self.inputs[at].check(&tensor)?;
            if slots[at].replace(tensor).is_some() {
                return Err(mismatch(format!("input `{name}` is specified twice")));
            }
        }
        let missing = |spec: &Spec| mismatch(format!("input `{}` is missing", spec.name));
        let slots = slots.into_iter().zip(&self.inputs);
        slots
            .map(|(tensor, spec)| tensor.ok_or_else(|| missing(spec)))
            .collect()
    }

    /// Returns the index of an output.
    pub fn output(&self, name: &str) -> Result<usize, Mismatch> {
        let at = self.outputs.iter().position(|spec| spec.name == name);
        at.ok_or_else(|| {
            let available = list(&self.outputs);
            Mismatch(format!(
                "unknown output `{name}`; the model returns {available}"
            ))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Data;

    #[test]
    fn input_errors_include_the_expected_signature() {
        let spec =
            r#"{"inputs": [{"name": "x", "datatype": "FP32", "shape": [-1, 2]}], "outputs": []}"#;
        let signature: Signature = serde_json::from_str(spec).unwrap();
        let input = |name: &str, shape: &[usize], data: Data| {
            (name.to_owned(), Tensor::new(shape.to_vec(), data).unwrap())
        };
        let right = input("x", &[1, 2], Data::F32(vec![1.0, 2.0]));
        assert!(signature.arrange(vec![right.clone()]).is_ok());
        for (inputs, expected) in [
            (vec![], "input `x` is missing"),
            (vec![right.clone(), right], "specified twice"),
            (
                vec![input("y", &[], Data::F32(vec![1.0]))],
                "unknown input `y`",
            ),
            (vec![input("x", &[1], Data::F32(vec![1.0]))], "shape [1]"),
            (vec![input("x", &[1, 2], Data::I64(vec![1, 2]))], "INT64"),
        ] {
            let error = signature.arrange(inputs).unwrap_err().0;
            assert!(error.contains(expected), "{error}");
            assert!(error.ends_with("expects `x` FP32 [-1, 2]"), "{error}");
        }
    }
}
