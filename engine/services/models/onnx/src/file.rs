//! The structure of an ONNX file. Weights are decoded only on demand.
//!
//! Field numbers follow `onnx.proto`.

use crate::{
    foreign, values,
    wire::{self, Message, broken},
};
use holdfast_tensor::{Data, DataType, ModelError, Tensor};
use std::collections::BTreeMap;

/// The domain of the classical machine learning operators.
pub const ML: &str = "ai.onnx.ml";
/// The maximum nesting depth of subgraphs.
pub const MAX_NESTING: usize = 32;
/// The maximum total number of nodes, names, attributes and tensors in a file.
const MAX_ENTRIES: usize = 1 << 21;
/// The maximum length of a node name in messages. Longer names are truncated.
const MAX_SHOWN_NAME: usize = 200;

/// A model.
pub struct File<'a> {
    pub(crate) message: Message<'a>,
    pub(crate) producer: String,
    pub(crate) metadata: BTreeMap<String, String>,
    /// The operator set version of the default domain.
    pub opset: i64,
    /// The main graph.
    pub graph: Graph<'a>,
}

/// A graph's nodes, initializers, inputs and outputs.
pub struct Graph<'a> {
    pub(crate) message: Message<'a>,
    /// The nodes, each after those that it reads.
    pub nodes: Vec<Node<'a>>,
    pub(crate) initializers: BTreeMap<&'a str, Message<'a>>,
    pub(crate) has_sparse_initializers: bool,
    /// The declared inputs, excluding initializers.
    pub(crate) inputs: Vec<(&'a str, Message<'a>)>,
    pub(crate) outputs: Vec<(&'a str, Message<'a>)>,
}

/// A graph node: one application of an operator.
pub struct Node<'a> {
    pub(crate) message: Message<'a>,
    /// The operator's name within its domain.
    pub operator: &'a str,
    /// Empty for the default domain.
    pub domain: &'a str,
    name: &'a str,
    index: usize,
    /// The values that it reads. An empty name denotes an omitted input.
    pub inputs: Vec<&'a str>,
    /// The values that it computes. An empty name denotes an omitted output.
    pub outputs: Vec<&'a str>,
    pub(crate) attributes: BTreeMap<&'a str, Message<'a>>,
    /// The graphs in its attributes.
    pub subgraphs: Vec<Graph<'a>>,
}

/// The ONNX code of each element type.
const CODES: [(i64, DataType); 14] = {
    use DataType as T;
    [
        (1, T::F32),
        (2, T::U8),
        (3, T::I8),
        (4, T::U16),
        (5, T::I16),
        (6, T::I32),
        (7, T::I64),
        (8, T::Bytes),
        (9, T::Bool),
        (10, T::F16),
        (11, T::F64),
        (12, T::U32),
        (13, T::U64),
        (16, T::BF16),
    ]
};

/// Returns the data type for an ONNX element type code.
pub fn datatype(code: i64) -> Result<DataType, ModelError> {
    let found = CODES.iter().find(|(known, _)| *known == code);
    let reason = || format!("ONNX element type {code} is not supported");
    Ok(found.ok_or_else(|| ModelError::Unsupported(reason()))?.1)
}

/// Returns the ONNX code of a data type.
pub fn code(datatype: DataType) -> i64 {
    let found = CODES.iter().find(|(_, known)| *known == datatype);
    found.expect("every type has a code").0
}

/// Copies a tensor out of the file.
pub fn tensor(stored: Message) -> Result<Tensor, ModelError> {
    let datatype = datatype(stored.int(2).unwrap_or(0))?;
    let data = match (datatype, stored.bytes(9)) {
        (DataType::Bytes, _) => Some(Data::Bytes(stored.all(6).map(<[u8]>::to_vec).collect())),
        (_, Some(raw)) => Data::from_raw(datatype, raw),
        (DataType::F32, _) => Data::from_raw(datatype, &stored.joined(4)),
        (DataType::F64, _) => Data::from_raw(datatype, &stored.joined(10)),
        (DataType::I64, _) => Some(Data::I64(stored.ints(7)?)),
        (DataType::U32 | DataType::U64, _) => Some(values::from_ints(datatype, stored.ints(11)?)),
        (DataType::F16 | DataType::BF16, _) => {
            let bits = stored.ints(5)?.into_iter().map(|bits| bits as u16);
            let raw: Vec<u8> = bits.flat_map(u16::to_le_bytes).collect();
            Data::from_raw(datatype, &raw)
        }
        _ => Some(values::from_ints(datatype, stored.ints(5)?)),
    };
    let shape = stored.ints(1)?.into_iter().map(|size| size as usize);
    let name = stored.text(8)?;
    Tensor::new(shape.collect(), data.ok_or_else(broken)?)
        .map_err(|reason| ModelError::Malformed(format!("tensor `{name}` is corrupt: {reason}")))
}

/// Reads graphs, and counts their entries to enforce the limit.
struct Reader {
    entries: usize,
}

impl Reader {
    fn count(&mut self) -> Result<(), ModelError> {
        self.entries += 1;
        if self.entries > MAX_ENTRIES {
            let reason = format!("the model has more than {MAX_ENTRIES} nodes, names and tensors");
            return Err(ModelError::Unsupported(reason));
        }
        Ok(())
    }

    /// Reads a repeated message field, pairing each message with the string in its field number `name`.
    fn named<'a>(
        &mut self,
        parent: Message<'a>,
        number: u64,
        name: u64,
    ) -> Result<Vec<(&'a str, Message<'a>)>, ModelError> {
        let mut all = Vec::new();
        for bytes in parent.all(number) {
            self.count()?;
            let message = Message::new(bytes)?;
            all.push((message.text(name)?, message));
        }
        Ok(all)
    }

    fn names<'a>(&mut self, node: Message<'a>, number: u64) -> Result<Vec<&'a str>, ModelError> {
        let read = |bytes| self.count().and_then(|()| wire::text(bytes));
        node.all(number).map(read).collect()
    }

    fn graph<'a>(&mut self, graph: Message<'a>, depth: usize) -> Result<Graph<'a>, ModelError> {
        if depth > MAX_NESTING {
            let reason = format!("the model nests graphs more than {MAX_NESTING} levels deep");
            return Err(ModelError::Unsupported(reason));
        }
        let mut initializers = BTreeMap::new();
        for (name, stored) in self.named(graph, 5, 8)? {
            reject_external(stored)?;
            initializers.insert(name, stored);
        }
        let mut nodes = Vec::new();
        for (index, bytes) in graph.all(1).enumerate() {
            nodes.push(self.node(Message::new(bytes)?, index, depth)?);
        }
        let mut inputs = self.named(graph, 11, 1)?;
        inputs.retain(|(name, _)| !initializers.contains_key(name));
        Ok(Graph {
            message: graph,
            nodes,
            initializers,
            has_sparse_initializers: graph.bytes(15).is_some(),
            inputs,
            outputs: self.named(graph, 12, 1)?,
        })
    }

    fn node<'a>(
        &mut self,
        node: Message<'a>,
        index: usize,
        depth: usize,
    ) -> Result<Node<'a>, ModelError> {
        self.count()?;
        let mut attributes = BTreeMap::new();
        let mut subgraphs = Vec::new();
        for (name, attribute) in self.named(node, 5, 1)? {
            reject_external(attribute.message(5)?.unwrap_or_default())?;
            for bytes in attribute.all(6).chain(attribute.all(11)) {
                self.count()?;
                subgraphs.push(self.graph(Message::new(bytes)?, depth + 1)?);
            }
            attributes.insert(name, attribute);
        }
        let domain = node.text(7)?;
        Ok(Node {
            message: node,
            operator: node.text(4)?,
            domain: if domain == "ai.onnx" { "" } else { domain },
            name: node.text(3)?,
            index,
            inputs: self.names(node, 1)?,
            outputs: self.names(node, 2)?,
            attributes,
            subgraphs,
        })
    }
}

fn reject_external(stored: Message) -> Result<(), ModelError> {
    if stored.int(14) != Some(1) {
        return Ok(());
    }
    Err(ModelError::Unsupported(format!(
        "tensor `{}` is stored as external data in another file; add the model with `engine models add NAME FILE`, \
         which reads that file too, or save it in one file with `onnx.save(onnx.load(path), new_path)`",
        stored.text(8)?
    )))
}

impl<'a> File<'a> {
    /// Parses a model. If the file is malformed, the error identifies its likely format.
    pub fn read(bytes: &'a [u8]) -> Result<File<'a>, ModelError> {
        File::parse(bytes).map_err(|error| match error {
            ModelError::Malformed(_) => foreign::explain(bytes),
            other => other,
        })
    }

    fn parse(bytes: &'a [u8]) -> Result<File<'a>, ModelError> {
        let model = Message::new(bytes)?;
        let mut reader = Reader { entries: 0 };
        let graph = model.message(7)?.ok_or_else(broken)?;
        let opsets = reader.named(model, 8, 1)?;
        // Only the first two versions of the format may omit the operator set.
        if opsets.is_empty() && !matches!(model.int(1), Some(1 | 2)) {
            return Err(broken());
        }
        let default = opsets.iter().filter(|set| matches!(set.0, "" | "ai.onnx"));
        let lossy = |message: Message, number| {
            String::from_utf8_lossy(message.bytes(number).unwrap_or_default()).into_owned()
        };
        let mut metadata = BTreeMap::new();
        for (key, entry) in reader.named(model, 14, 1)? {
            metadata.insert(key.to_owned(), lossy(entry, 2));
        }
        let producer = format!("{} {}", lossy(model, 2), lossy(model, 3));
        Ok(File {
            message: model,
            producer: producer.trim().to_owned(),
            metadata,
            opset: default.filter_map(|set| set.1.int(2)).max().unwrap_or(1),
            graph: reader.graph(graph, 0)?,
        })
    }
}

impl<'a> Graph<'a> {
    /// Returns all nodes, each followed by those of its subgraphs.
    pub fn all_nodes(&self) -> Vec<&Node<'a>> {
        let mut all = Vec::new();
        for node in &self.nodes {
            all.push(node);
            all.extend(node.subgraphs.iter().flat_map(Graph::all_nodes));
        }
        all
    }
}

impl<'a> Node<'a> {
    /// Returns the operator name, qualified by its domain unless that is the default.
    pub fn full_operator(&self) -> String {
        match self.domain {
            "" => self.operator.to_owned(),
            domain => format!("{domain}.{}", self.operator),
        }
    }

    /// Returns the node's name in backticks, or its zero-based index in the graph if it has no name.
    pub fn title(&self) -> String {
        match self.name {
            "" => self.index.to_string(),
            name => format!("`{}`", &name[..name.floor_char_boundary(MAX_SHOWN_NAME)]),
        }
    }

    /// Whether the node has this attribute.
    pub fn has(&self, name: &str) -> bool {
        self.attributes.contains_key(name)
    }

    fn attribute(&self, name: &str) -> Message<'a> {
        self.attributes.get(name).copied().unwrap_or_default()
    }

    /// Returns an integer attribute. Some writers omit a value of zero.
    pub fn int(&self, name: &str) -> Option<i64> {
        Some(self.attributes.get(name)?.int(3).unwrap_or(0))
    }

    /// Returns a 0-or-1 attribute as a boolean; false if it is absent.
    pub fn flag(&self, name: &str) -> bool {
        self.int(name).is_some_and(|value| value != 0)
    }

    /// Returns a float attribute.
    pub fn float(&self, name: &str, default: f32) -> f64 {
        let read = |attribute: &Message| {
            let bytes = attribute.bytes(2).and_then(<[u8]>::first_chunk);
            bytes.map_or(0.0, |bytes| f32::from_le_bytes(*bytes))
        };
        self.attributes.get(name).map_or(default, read).into()
    }

    /// Returns a string attribute.
    pub fn text(&self, name: &str) -> Option<&'a [u8]> {
        Some(self.attributes.get(name)?.bytes(4).unwrap_or_default())
    }

    /// Returns a string list attribute.
    pub fn texts(&self, name: &str) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        self.attribute(name).all(9)
    }

    /// Returns a tensor attribute without decoding it.
    pub(crate) fn stored_tensor(&self, name: &str) -> Option<Message<'a>> {
        self.attribute(name).message(5).ok()?
    }

    /// Returns a tensor attribute.
    pub fn tensor(&self, name: &str) -> Result<Option<Tensor>, ModelError> {
        self.attribute(name).message(5)?.map(tensor).transpose()
    }

    /// Returns the elements of a list or tensor attribute; empty if it is absent.
    pub fn list(&self, name: &str) -> Result<Data, ModelError> {
        let attribute = self.attribute(name);
        Ok(if let Some(tensor) = self.tensor(name)? {
            tensor.into_parts().1
        } else if attribute.bytes(7).is_some() {
            Data::from_raw(DataType::F32, &attribute.joined(7)).ok_or_else(broken)?
        } else if attribute.bytes(9).is_some() {
            Data::Bytes(attribute.all(9).map(<[u8]>::to_vec).collect())
        } else {
            Data::I64(attribute.ints(8)?)
        })
    }

    /// Returns the first non-empty list among these attributes.
    pub fn first_list(&self, names: &[&str]) -> Result<Data, ModelError> {
        for name in names {
            let list = self.list(name)?;
            if !list.is_empty() {
                return Ok(list);
            }
        }
        Err(ModelError::Malformed(format!(
            "one of {names:?} is required"
        )))
    }

    /// Returns a list as integers.
    pub fn ints(&self, name: &str) -> Result<Vec<i64>, ModelError> {
        Ok(values::ints(&self.list(name)?).into_owned())
    }

    /// Returns a list as floats, falling back to the attribute `NAME_as_tensor`.
    pub fn floats(&self, name: &str) -> Result<Vec<f64>, ModelError> {
        let mut list = self.list(name)?;
        if list.is_empty() {
            list = self.list(&format!("{name}_as_tensor"))?;
        }
        Ok(values::floats(&list).into_owned())
    }
}
