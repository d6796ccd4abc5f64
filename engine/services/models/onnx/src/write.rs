//! Writes ONNX files, and rewrites parts of existing ones.

use crate::{
    file::{self, File, Graph, ML, Node},
    wire::{self, Message, put_bytes, put_int},
};
use holdfast_tensor::{Data, ModelError, Spec, Tensor};
use std::collections::BTreeMap;

/// An attribute of a node, with its name.
#[derive(Clone, Copy)]
pub enum Attribute<'a> {
    /// An integer.
    Int(&'a str, i64),
    /// A list of integers.
    Ints(&'a str, &'a [i64]),
    /// A string.
    Text(&'a str, &'a str),
    /// A tensor of numbers.
    Tensor(&'a str, &'a Tensor),
}

impl Attribute<'_> {
    fn name(&self) -> &str {
        let (Self::Int(name, _)
        | Self::Ints(name, _)
        | Self::Text(name, _)
        | Self::Tensor(name, _)) = self;
        name
    }

    fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_bytes(&mut out, 1, self.name());
        match self {
            Self::Int(_, value) => put_int(&mut out, 3, *value),
            Self::Ints(_, all) => all.iter().for_each(|value| put_int(&mut out, 8, *value)),
            Self::Text(_, text) => put_bytes(&mut out, 4, text),
            Self::Tensor(_, tensor) => put_bytes(&mut out, 5, encode_tensor(tensor)),
        }
        let kind = match self {
            Self::Int(..) => 2,
            Self::Text(..) => 3,
            Self::Tensor(..) => 4,
            Self::Ints(..) => 7,
        };
        put_int(&mut out, 20, kind);
        out
    }
}

fn encode_tensor(tensor: &Tensor) -> Vec<u8> {
    let mut out = Vec::new();
    let mut raw = Vec::new();
    (tensor.shape().iter()).for_each(|size| put_int(&mut out, 1, *size as i64));
    put_int(&mut out, 2, file::code(tensor.datatype()));
    tensor.data().write_raw(&mut raw);
    put_bytes(&mut out, 9, raw);
    out
}

fn encode_spec(spec: &Spec) -> Vec<u8> {
    let wrap = |number, content: &[u8]| {
        let mut out = Vec::new();
        put_bytes(&mut out, number, content);
        out
    };
    let dimension = |size: &i64| {
        let mut out = Vec::new();
        match size {
            0.. => put_int(&mut out, 1, *size),
            _ => put_bytes(&mut out, 2, "N"),
        }
        wrap(1, &out)
    };
    let mut tensor = Vec::new();
    put_int(&mut tensor, 1, file::code(spec.datatype));
    if let Some(shape) = &spec.shape {
        put_bytes(
            &mut tensor,
            2,
            Vec::from_iter(shape.iter().flat_map(dimension)),
        );
    }
    [wrap(1, spec.name.as_bytes()), wrap(2, &wrap(1, &tensor))].concat()
}

/// Collects the nodes of a graph. An operator of `ai.onnx.ml` is named with its domain.
#[derive(Default)]
pub struct Writer {
    /// The encoded fields of the graph.
    fields: Vec<u8>,
    /// The number of names generated so far.
    names: usize,
    is_subgraph: bool,
}

impl Writer {
    /// Returns a new name for a value.
    pub fn name(&mut self) -> String {
        self.names += 1;
        format!("holdfast/{}", self.names)
    }

    /// Adds a node with one output, and returns the output's name.
    pub fn apply(&mut self, operator: &str, inputs: &[&str], attributes: &[Attribute]) -> String {
        let output = self.name();
        self.node(operator, inputs, &[&output], attributes);
        output
    }

    /// Adds a node.
    pub fn node(
        &mut self,
        operator: &str,
        inputs: &[&str],
        outputs: &[&str],
        attributes: &[Attribute],
    ) {
        let mut node = Vec::new();
        match operator.strip_prefix("ai.onnx.ml.") {
            Some(operator) => {
                put_bytes(&mut node, 4, operator);
                put_bytes(&mut node, 7, ML);
            }
            None => put_bytes(&mut node, 4, operator),
        }
        self.finish_node(node, inputs, outputs, attributes);
    }

    /// Adds a copy of a node with other inputs and outputs. `attributes` replace those with the same name.
    pub fn copy(
        &mut self,
        node: &Node,
        inputs: &[&str],
        outputs: &[&str],
        attributes: &[Attribute],
    ) {
        let mut copy = Vec::new();
        // Node names must stay unique, so only the copy with the original outputs keeps the name.
        let removed: &[u64] = if outputs == node.outputs {
            &[1, 2, 5]
        } else {
            &[1, 2, 3, 5]
        };
        node.message.copy_except(removed, &mut copy);
        for (name, attribute) in &node.attributes {
            if attributes.iter().all(|new| new.name() != *name) {
                put_bytes(&mut copy, 5, attribute.encoded());
            }
        }
        self.finish_node(copy, inputs, outputs, attributes);
    }

    fn finish_node(
        &mut self,
        mut node: Vec<u8>,
        inputs: &[&str],
        outputs: &[&str],
        attributes: &[Attribute],
    ) {
        inputs.iter().for_each(|name| put_bytes(&mut node, 1, name));
        outputs
            .iter()
            .for_each(|name| put_bytes(&mut node, 2, name));
        (attributes.iter()).for_each(|attribute| put_bytes(&mut node, 5, attribute.encode()));
        put_bytes(&mut self.fields, 1, node);
    }

    /// Adds a constant of numbers, and returns its name.
    ///
    /// # Panics
    /// Panics if the number of elements does not match the shape.
    pub fn constant(&mut self, shape: &[usize], data: Data) -> String {
        let tensor = Tensor::new(shape.to_vec(), data).expect("the shape matches the elements");
        self.apply("Constant", &[], &[Attribute::Tensor("value", &tensor)])
    }

    /// Adds a constant list of integers, and returns its name.
    pub fn ints(&mut self, all: &[i64]) -> String {
        self.constant(&[all.len()], Data::I64(all.to_vec()))
    }

    /// Declares an output of the graph.
    pub fn output(&mut self, spec: &Spec) {
        put_bytes(&mut self.fields, 12, encode_spec(spec));
    }

    /// Adds an input to the graph.
    pub fn input(&mut self, spec: &Spec) {
        put_bytes(&mut self.fields, 11, encode_spec(spec));
    }

    /// Whether [`File::rewrite`] is writing a subgraph, whose outputs are fixed by its node.
    pub fn is_subgraph(&self) -> bool {
        self.is_subgraph
    }

    /// Returns a file with the nodes and outputs so far, using operator set 21 and version 5 of `ai.onnx.ml`.
    pub fn into_file(
        mut self,
        input: &Spec,
        producer: &str,
        metadata: &[(&str, String)],
    ) -> Vec<u8> {
        put_bytes(&mut self.fields, 2, "graph");
        put_bytes(&mut self.fields, 11, encode_spec(input));
        let mut out = Vec::new();
        put_int(&mut out, 1, 10);
        put_bytes(&mut out, 2, producer);
        put_bytes(&mut out, 7, self.fields);
        for (domain, version) in [("", 21), (ML, 5)] {
            let mut set = Vec::new();
            put_bytes(&mut set, 1, domain);
            put_int(&mut set, 2, version);
            put_bytes(&mut out, 8, set);
        }
        for (key, value) in metadata {
            append_metadata(&mut out, key, value);
        }
        out
    }

    fn rewrite(
        &mut self,
        graph: &Graph,
        is_subgraph: bool,
        replace: Replace,
    ) -> Result<Vec<u8>, ModelError> {
        let outer = (std::mem::take(&mut self.fields), self.is_subgraph);
        self.is_subgraph = is_subgraph;
        for node in &graph.nodes {
            if node.subgraphs.is_empty() && replace(node, self) {
                continue;
            }
            let mut subgraphs = node.subgraphs.iter();
            let mut next =
                |_| self.rewrite(subgraphs.next().ok_or_else(wire::broken)?, true, replace);
            let copy = (node.message).map(5, &mut |attribute| attribute.map(6, &mut next))?;
            put_bytes(&mut self.fields, 1, copy);
        }
        graph.message.copy_except(&[1], &mut self.fields);
        self.is_subgraph = outer.1;
        Ok(std::mem::replace(&mut self.fields, outer.0))
    }
}

/// Adds an entry to the metadata of a file.
pub fn append_metadata(file: &mut Vec<u8>, key: &str, value: &str) {
    let mut entry = Vec::new();
    put_bytes(&mut entry, 1, key);
    put_bytes(&mut entry, 2, value);
    put_bytes(file, 14, entry);
}

type Replace<'a> = &'a mut dyn FnMut(&Node, &mut Writer) -> bool;

impl File<'_> {
    /// Returns a copy of the file. `replace` is called for each node without subgraphs, and returns whether it has
    /// written nodes to take its place.
    pub fn rewrite(
        &self,
        replace: &mut dyn FnMut(&Node, &mut Writer) -> bool,
    ) -> Result<Vec<u8>, ModelError> {
        (self.message).map(7, &mut |_| {
            Writer::default().rewrite(&self.graph, false, replace)
        })
    }
}

type ReadFile<'a> = &'a mut dyn FnMut(&str) -> Result<Vec<u8>, String>;

/// Moves external data into a model.
struct Inliner<'a> {
    read: ReadFile<'a>,
    files: BTreeMap<String, Vec<u8>>,
    /// The number of bytes that may still be inlined.
    remaining: usize,
}

impl Inliner<'_> {
    fn graph(&mut self, graph: Message, depth: usize) -> Result<Vec<u8>, ModelError> {
        if depth > file::MAX_NESTING {
            return Err(wire::broken());
        }
        let mut attribute = |attribute: Message| {
            let inlined = attribute.map(5, &mut |tensor| self.tensor(tensor))?;
            Message::new(&inlined)?.map(6, &mut |graph| self.graph(graph, depth + 1))
        };
        let inlined = graph.map(1, &mut |node| node.map(5, &mut attribute))?;
        Message::new(&inlined)?.map(5, &mut |tensor| self.tensor(tensor))
    }

    fn tensor(&mut self, tensor: Message) -> Result<Vec<u8>, ModelError> {
        if tensor.int(14) != Some(1) {
            return Ok(tensor.encoded().to_vec());
        }
        let mut entries = BTreeMap::new();
        for entry in tensor.all(13) {
            let entry = Message::new(entry)?;
            entries.insert(entry.text(1)?, entry.text(2)?);
        }
        let name = tensor.text(8)?;
        let location = *entries.get("location").unwrap_or(&"");
        let error = |reason: &str| {
            ModelError::Unsupported(format!(
                "the external data of `{name:.200}` in `{location:.200}`: {reason}"
            ))
        };
        if !self.files.contains_key(location) {
            let content = (self.read)(location).map_err(|reason| error(&reason))?;
            self.files.insert(location.to_owned(), content);
        }
        let number = |key| {
            entries
                .get(key)
                .map(|text| text.parse::<usize>())
                .transpose()
                .map_err(|_| wire::broken())
        };
        let offset = number("offset")?.unwrap_or(0);
        let length = number("length")?;
        let rest = self.files[location].get(offset..);
        let data = rest.and_then(|rest| rest.get(..length.unwrap_or(rest.len())));
        let data = data.ok_or_else(|| error("the file is too short"))?;
        self.remaining = (self.remaining.checked_sub(data.len()))
            .ok_or_else(|| error("the model is too large"))?;
        let mut out = Vec::new();
        tensor.copy_except(&[9, 13, 14], &mut out);
        put_bytes(&mut out, 9, data);
        Ok(out)
    }
}

/// Returns a model with up to `limit` bytes of external data moved into it, or `None` if it has none.
///
/// `read` returns the file at a location. The location comes from the model, so `read` must validate it.
pub fn inline_external_data(
    file: &[u8],
    limit: usize,
    read: &mut dyn FnMut(&str) -> Result<Vec<u8>, String>,
) -> Result<Option<Vec<u8>>, ModelError> {
    // The reader rejects external data as unsupported.
    if !matches!(File::read(file), Err(ModelError::Unsupported(_))) {
        return Ok(None);
    }
    let files = BTreeMap::new();
    let remaining = limit;
    let mut inliner = Inliner {
        read,
        files,
        remaining,
    };
    let inlined = Message::new(file)?.map(7, &mut |graph| inliner.graph(graph, 0))?;
    Ok((!inliner.files.is_empty()).then_some(inlined))
}
