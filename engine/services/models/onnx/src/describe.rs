//! Reads a model's inputs, outputs and operators without running it.

use crate::{
    file::{self, File, Graph, ML, Node},
    ml,
    wire::Message,
};
use holdfast_tensor::{DataType, ModelError, Signature, Spec};
use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

/// The maximum declared rank of an input or output.
const MAX_DECLARED_RANK: usize = 32;

/// A summary of an ONNX file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Description {
    /// The inputs and outputs. Types and shapes inferred from the operators override the declared ones. A loaded model
    /// may have more accurate output shapes, because loading runs it.
    pub signature: Signature,
    /// The name and version of the program that wrote the file.
    pub producer: String,
    /// The file's `metadata_props`.
    pub metadata: BTreeMap<String, String>,
    /// The operator and the name of each node, subgraphs included, spelled as in [`ModelError::Operator`].
    pub operators: Vec<(String, String)>,
}

/// Describes any ONNX file whose inputs and outputs are tensors, whether or not [`crate::Exact`] can run it.
pub fn describe(file: &[u8]) -> Result<Description, ModelError> {
    let file = File::read(file)?;
    let nodes = file.graph.all_nodes().into_iter();
    Ok(Description {
        signature: signature(&file.graph)?,
        operators: (nodes.map(|node| (node.full_operator(), node.title()))).collect(),
        producer: file.producer,
        metadata: file.metadata,
    })
}

/// The known type, shape and labels of a value.
#[derive(Clone, Default)]
struct ValueInfo {
    datatype: Option<DataType>,
    shape: Option<Vec<i64>>,
    labels: Rc<[String]>,
}

impl ValueInfo {
    fn new(datatype: Option<DataType>, shape: &[i64]) -> ValueInfo {
        ValueInfo {
            datatype,
            shape: Some(shape.to_vec()),
            labels: Rc::default(),
        }
    }

    fn spec(self, name: &str) -> Result<Spec, ModelError> {
        let datatype = self.datatype.ok_or_else(|| {
            ModelError::Unsupported(format!(
                "`{name}` is not declared as a tensor; sequences and maps are supported only as results of ZipMap"
            ))
        })?;
        Ok(Spec {
            name: name.to_owned(),
            datatype,
            shape: self.shape,
            labels: self.labels.to_vec(),
        })
    }
}

/// Reads the declaration of an input or output.
fn declared(value: Message) -> Result<ValueInfo, ModelError> {
    let Some(tensor) = value.message(2)?.unwrap_or_default().message(1)? else {
        return Ok(ValueInfo::default());
    };
    let mut known = ValueInfo::default();
    if let Some(code @ 1..) = tensor.int(1) {
        known.datatype = Some(file::datatype(code)?);
    }
    if let Some(shape) = tensor.message(2)? {
        if shape.all(1).count() > MAX_DECLARED_RANK {
            let reason = format!("an input or output has more than {MAX_DECLARED_RANK} dimensions");
            return Err(ModelError::Unsupported(reason));
        }
        // Old converters write 0 for a dimension of any size.
        let size = |bytes| Ok(Message::new(bytes)?.int(1).filter(|n| *n > 0).unwrap_or(-1));
        known.shape = Some(shape.all(1).map(size).collect::<Result<_, ModelError>>()?);
    }
    Ok(known)
}

/// Returns the element type in the declaration of an input or output.
pub(crate) fn declared_type(value: Message) -> Option<DataType> {
    declared(value).ok()?.datatype
}

/// Infers a node's outputs, for the operators that converters put at the end of a model.
///
/// `counts` has the number of elements of each initializer.
fn infer(
    node: &Node,
    input: ValueInfo,
    counts: &BTreeMap<&str, i64>,
) -> Result<Vec<ValueInfo>, ModelError> {
    const FLOAT: Option<DataType> = Some(DataType::F32);
    let rows = match input.shape.as_deref() {
        Some([_]) => 1,
        Some([rows, _]) => *rows,
        _ => -1,
    };
    let table = |datatype, columns: Option<i64>| {
        let columns = columns.filter(|n| *n > 0).unwrap_or(-1);
        ValueInfo::new(datatype, &[rows, columns])
    };
    Ok(match (node.domain, node.operator) {
        ("", "Identity" | "Sigmoid" | "Softmax" | "Exp" | "Relu" | "Tanh" | "Neg" | "Sign") => {
            vec![input]
        }
        ("", "Cast") => {
            let datatype = node.int("to").and_then(|to| file::datatype(to).ok());
            vec![ValueInfo { datatype, ..input }]
        }
        (ML, "Normalizer" | "Scaler") => vec![ValueInfo {
            datatype: FLOAT,
            ..input
        }],
        (ML, "ZipMap") => {
            let classes = ml::labels(node)?;
            let labels = (0..classes.len()).map(|at| classes.show(at)).collect();
            let table = table(FLOAT, Some(classes.len() as i64));
            vec![ValueInfo { labels, ..table }]
        }
        (ML, "TreeEnsembleClassifier" | "LinearClassifier" | "SVMClassifier") => {
            let classes = ml::labels(node)?;
            let scores = ml::score_count(node, classes.len())?;
            let label = ValueInfo::new(Some(classes.datatype()), &[rows]);
            vec![label, table(FLOAT, Some(scores as i64))]
        }
        (ML, "ArrayFeatureExtractor") if matches!(input.shape.as_deref(), Some([_, _])) => {
            let count = node.inputs.get(1).and_then(|name| counts.get(name));
            vec![table(input.datatype, count.copied())]
        }
        (ML, "TreeEnsembleRegressor") => vec![table(FLOAT, node.int("n_targets"))],
        (ML, "TreeEnsemble") => vec![table(input.datatype, node.int("n_targets"))],
        (ML, "LinearRegressor") => vec![table(FLOAT, node.int("targets").or(Some(1)))],
        (ML, "SVMRegressor") => vec![table(FLOAT, Some(1))],
        _ => Vec::new(),
    })
}

fn reject_duplicates(values: &[(&str, Message)]) -> Result<(), ModelError> {
    let mut seen = BTreeSet::new();
    match values.iter().find(|(name, _)| !seen.insert(name)) {
        Some((name, _)) => Err(ModelError::Malformed(format!("`{name}` is declared twice"))),
        None => Ok(()),
    }
}

/// Returns the inputs and outputs of a graph.
pub(crate) fn signature(graph: &Graph) -> Result<Signature, ModelError> {
    const MAX_LABELS: usize = 1 << 22;
    reject_duplicates(&graph.inputs)?;
    reject_duplicates(&graph.outputs)?;
    if graph.outputs.is_empty() {
        return Err(ModelError::Malformed("the model has no outputs".into()));
    }
    let mut signature = Signature::default();
    let mut known = BTreeMap::new();
    for &(name, value) in &graph.inputs {
        let input = declared(value)?;
        signature.inputs.push(input.clone().spec(name)?);
        known.insert(name, input);
    }
    let count = |stored: &Message| {
        stored
            .ints(1)
            .ok()?
            .into_iter()
            .try_fold(1, i64::checked_mul)
    };
    let counts = (graph.initializers.iter())
        .filter_map(|(name, stored)| Some((*name, count(stored)?)))
        .collect();
    for node in &graph.nodes {
        let input = node.inputs.first().and_then(|name| known.get(name));
        let outputs = infer(node, input.cloned().unwrap_or_default(), &counts).unwrap_or_default();
        known.extend(node.outputs.iter().copied().zip(outputs));
    }
    let has_rows = signature.inputs.iter().any(Spec::has_rows);
    let mut label_bytes = 0;
    for &(name, value) in &graph.outputs {
        let mut stated = declared(value)?;
        let found = known.remove(name).unwrap_or_default();
        // A converter given a one-row example may declare a fixed batch size of 1.
        if let Some([rows @ 1, rest @ ..]) = stated.shape.as_deref_mut()
            && has_rows
            && !rest.contains(&-1)
        {
            *rows = -1;
        }
        label_bytes += found
            .labels
            .iter()
            .map(|label| label.len() + 1)
            .sum::<usize>();
        if label_bytes > MAX_LABELS {
            let reason = format!("the output labels exceed {MAX_LABELS} bytes");
            return Err(ModelError::Unsupported(reason));
        }
        let output = ValueInfo {
            datatype: found.datatype.or(stated.datatype),
            shape: sharpen(found.shape, stated.shape),
            labels: found.labels,
        };
        signature.outputs.push(output.spec(name)?);
    }
    Ok(signature)
}

/// Returns the inferred shape, filling unknown dimensions after the first with the declared sizes.
fn sharpen(found: Option<Vec<i64>>, declared: Option<Vec<i64>>) -> Option<Vec<i64>> {
    match (found, declared) {
        (Some(mut found), Some(declared)) if found.len() == declared.len() => {
            let open = (found.iter_mut().zip(declared).skip(1)).filter(|(size, _)| **size < 0);
            open.for_each(|(size, declared)| *size = declared);
            Some(found)
        }
        (found, declared) => found.or(declared),
    }
}
