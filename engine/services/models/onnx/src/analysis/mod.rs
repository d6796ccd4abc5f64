//! Static analysis of a graph: the types and shapes of its values, and whether its rows are independent.
//!
//! The proof of independence keeps one invariant for every value. In a batch, a value with a [`Size::Rows`] axis is
//! the concatenation, along that axis, of its results for each row alone. A value without one is the same as for a row
//! alone, except for elements that are [`Size::Rows`]. A node that no rule shows to keep the invariant mixes rows.

mod elements;
mod rules;
mod shape;
mod types;

use crate::{
    describe,
    file::{self, File, Graph, Node},
    values,
    wire::Message,
};
use holdfast_tensor::{Data, DataType, ModelError};
use shape::{Shape, Size, Symbols, rows_axis};
use std::{collections::BTreeMap, rc::Rc};

/// The maximum number of elements, and of dimensions, that are tracked for one value.
const MAX_TRACKED: usize = 64;

/// The statically inferred type, shape and origin of a value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fact {
    /// The element type.
    pub datatype: Option<DataType>,
    /// The dimensions, if the rank is known. A size is `None` unless it is fixed.
    pub shape: Option<Vec<Option<i64>>>,
    /// Whether the value depends on the elements of an input, and not only on constants and shapes.
    pub is_data: bool,
    /// The largest absolute element of an INT64 constant; 0 for other values.
    pub magnitude: u64,
}

#[derive(Clone, Default)]
struct Value {
    datatype: Option<DataType>,
    shape: Option<Shape>,
    /// The elements of a small tensor, such as a shape.
    elements: Option<Vec<Size>>,
    is_data: bool,
    magnitude: u64,
    /// The first node that may have mixed rows into this value.
    mixed_by: Option<Rc<str>>,
}

impl Value {
    fn has_rows(&self) -> bool {
        self.shape.as_deref().and_then(rows_axis).is_some()
    }

    fn has_row_count(&self) -> bool {
        self.elements.as_deref().and_then(rows_axis).is_some()
    }

    /// Whether the value is the same in every batch.
    fn is_shared(&self) -> bool {
        !self.has_rows() && !self.has_row_count()
    }
}

/// A node with its analysed inputs.
struct Step<'a> {
    node: &'a Node<'a>,
    inputs: &'a [Option<Value>],
    opset: i64,
    symbols: &'a Symbols,
    /// Whether the rows of different requests may differ in shape.
    has_open_rows: bool,
}

impl Step<'_> {
    fn input(&self, at: usize) -> Option<&Value> {
        self.inputs.get(at)?.as_ref()
    }

    fn shape(&self, at: usize) -> Option<&[Size]> {
        self.input(at)?.shape.as_deref()
    }

    fn elements(&self, at: usize) -> Option<&[Size]> {
        self.input(at)?.elements.as_deref()
    }

    /// Returns a fixed list that is an attribute in old operator sets and an input in new ones; empty if it is absent.
    fn list(&self, attribute: &str, input: usize) -> Option<Vec<i64>> {
        match self.input(input) {
            Some(_) => self.elements(input)?.iter().map(Size::fixed).collect(),
            None => self.node.ints(attribute).ok(),
        }
    }

    /// Succeeds if all inputs from `first` on are the same in every batch.
    fn require_shared(&self, first: usize) -> Option<()> {
        let mut rest = self.inputs.iter().skip(first).flatten();
        rest.all(Value::is_shared).then_some(())
    }
}

#[derive(Default)]
struct Analysis<'a> {
    values: BTreeMap<&'a str, Value>,
    /// Names that sibling subgraphs use for different values.
    reused: Vec<&'a str>,
    symbols: Symbols,
    opset: i64,
    has_open_rows: bool,
}

impl<'a> Analysis<'a> {
    /// Analyses a file. With `has_rows`, a dynamic first dimension of an input counts as the rows of a batch.
    fn of(file: &'a File<'a>, has_rows: bool) -> Result<Analysis<'a>, ModelError> {
        let mut analysis = Analysis {
            opset: file.opset,
            ..Analysis::default()
        };
        let specs = describe::signature(&file.graph)?.inputs;
        for (spec, (name, _)) in specs.iter().zip(&file.graph.inputs) {
            let size = |(at, size): (usize, &i64)| match size {
                0.. => Size::Fixed(*size),
                _ if at == 0 && has_rows => Size::Rows(0),
                _ => {
                    analysis.has_open_rows = true;
                    analysis.symbols.open()
                }
            };
            let shape = spec.shape.as_ref();
            let input = Value {
                datatype: Some(spec.datatype),
                shape: shape.map(|shape| shape.iter().enumerate().map(size).collect()),
                is_data: true,
                ..Value::default()
            };
            analysis.define(name, input);
        }
        analysis.graph(&file.graph);
        Ok(analysis)
    }

    fn define(&mut self, name: &'a str, value: Value) {
        if !name.is_empty() && self.values.insert(name, value).is_some() {
            self.reused.push(name);
        }
    }

    fn get(&self, name: &str) -> Value {
        self.values.get(name).cloned().unwrap_or_else(|| Value {
            is_data: true,
            mixed_by: Some(format!("`{name:.200}`").into()),
            ..Value::default()
        })
    }

    fn stored(&self, tensor: Message) -> Value {
        let sizes = tensor.ints(1).ok().filter(|all| all.len() <= MAX_TRACKED);
        let datatype = tensor.int(2).and_then(|code| file::datatype(code).ok());
        let count = (sizes.iter().flatten()).try_fold(1i64, |all, size| all.checked_mul(*size));
        let is_small = count.is_some_and(|count| count <= MAX_TRACKED as i64);
        let read = (is_small || datatype == Some(DataType::I64)).then(|| file::tensor(tensor).ok());
        let value = read.flatten().map(|tensor| self.constant(tensor.data()));
        Value {
            datatype,
            shape: sizes.map(|sizes| sizes.into_iter().map(Size::Fixed).collect()),
            ..value.unwrap_or_default()
        }
    }

    /// Describes a constant list.
    fn constant(&self, data: &Data) -> Value {
        let element = |(integer, float): (&i64, &f64)| {
            if *integer as f64 == *float {
                Size::Fixed(*integer)
            } else {
                self.symbols.open()
            }
        };
        let elements = (data.len() <= MAX_TRACKED).then(|| {
            let wholes = values::ints(data);
            let floats = values::floats(data);
            wholes.iter().zip(&*floats).map(element).collect()
        });
        let magnitude = match data {
            Data::I64(all) => all.iter().map(|value| value.unsigned_abs()).max(),
            _ => None,
        };
        Value {
            datatype: Some(data.datatype()),
            shape: Some(vec![Size::Fixed(data.len() as i64)]),
            elements,
            magnitude: magnitude.unwrap_or(0),
            ..Value::default()
        }
    }

    fn constant_node(&self, node: &Node) -> Value {
        let scalar = |data| Value {
            shape: Some(Vec::new()),
            ..self.constant(&data)
        };
        if let Some(tensor) = node.stored_tensor("value") {
            self.stored(tensor)
        } else if let Some(number) = node.int("value_int") {
            scalar(Data::I64(vec![number]))
        } else if node.has("value_float") {
            scalar(Data::F32(vec![node.float("value_float", 0.0) as f32]))
        } else {
            let list = node.first_list(&["value_ints", "value_floats"]);
            list.map(|list| self.constant(&list)).unwrap_or_default()
        }
    }

    /// Analyses a graph whose inputs are defined, and returns its outputs.
    fn graph(&mut self, graph: &'a Graph<'a>) -> Vec<Value> {
        for (name, tensor) in &graph.initializers {
            self.define(name, self.stored(*tensor));
        }
        for node in &graph.nodes {
            let input = |name: &&str| (!name.is_empty()).then(|| self.get(name));
            let inputs: Vec<_> = node.inputs.iter().map(input).collect();
            let outputs = match (node.domain, node.operator) {
                ("", "Constant") => vec![self.constant_node(node)],
                _ if node.subgraphs.is_empty() => self.apply(node, &inputs),
                _ => self.control_flow(node, &inputs),
            };
            for (name, value) in node.outputs.iter().zip(outputs) {
                self.define(name, value);
            }
        }
        graph
            .outputs
            .iter()
            .map(|output| self.get(output.0))
            .collect()
    }

    fn apply(&self, node: &Node, inputs: &[Option<Value>]) -> Vec<Value> {
        let mut step = Step {
            node,
            inputs,
            opset: self.opset,
            symbols: &self.symbols,
            has_open_rows: self.has_open_rows,
        };
        let datatypes: Vec<_> = (0..node.outputs.len())
            .map(|at| types::output(&step, at))
            .collect();
        if node.operator == "CastLike" {
            step.inputs = &inputs[..inputs.len().min(1)];
        }
        let present_inputs = || step.inputs.iter().flatten();
        let reads_shape = matches!(node.operator, "Shape" | "Size");
        let elements = elements::of(&step).filter(|all| all.len() <= MAX_TRACKED);
        let uses_row_count = (0..inputs.len()).any(|at| {
            step.input(at).is_some_and(Value::has_row_count) && !rules::takes_shape(node, at)
        });
        let is_random = node.operator.starts_with("Random")
            || matches!(node.operator, "Bernoulli" | "Multinomial");
        let is_shared = present_inputs().all(Value::is_shared) && !is_random;
        let has_rows = present_inputs().any(Value::has_rows) && !reads_shape;
        let is_data = present_inputs().any(|item| item.is_data) && !reads_shape;
        let mixed_by = present_inputs().find_map(|item| item.mixed_by.clone());
        let mut shapes = rules::shapes(&step).unwrap_or_default().into_iter();

        let output = |datatype| {
            let mut shape = shapes.next().filter(|shape| shape.len() <= MAX_TRACKED);
            if let (Some([size]), Some(all)) = (shape.as_deref_mut(), &elements) {
                *size = Size::Fixed(all.len() as i64);
            }
            let axes = (shape.as_ref()).map(|all| all.iter().filter(|item| item.is_rows()).count());
            let is_proven = is_shared
                || (axes == Some(1) || (axes == Some(0) && !has_rows))
                    && (!uses_row_count || elements.is_some());
            Value {
                datatype,
                shape,
                elements: elements.clone(),
                is_data,
                magnitude: 0,
                mixed_by: (mixed_by.clone()).or_else(|| (!is_proven).then(|| blame(node))),
            }
        };
        datatypes.into_iter().map(output).collect()
    }

    /// Analyses the subgraphs of a node. Only a `Scan` can keep rows apart.
    fn control_flow(&mut self, node: &'a Node<'a>, inputs: &[Option<Value>]) -> Vec<Value> {
        if let Some(outputs) = self.scan(node, inputs) {
            return outputs;
        }
        let unknown = |datatype| Value {
            datatype,
            is_data: true,
            mixed_by: Some(blame(node)),
            ..Value::default()
        };
        let mut results = Vec::new();
        for graph in &node.subgraphs {
            for (name, declaration) in &graph.inputs {
                self.define(name, unknown(describe::declared_type(*declaration)));
            }
            results = self.graph(graph);
        }
        // The first result of a loop's body is its condition.
        let results = results.iter().skip(usize::from(node.operator == "Loop"));
        results.map(|result| unknown(result.datatype)).collect()
    }

    /// Analyses a forward scan over values that are the same in every batch, as for nearest neighbours.
    fn scan(&mut self, node: &'a Node<'a>, inputs: &[Option<Value>]) -> Option<Vec<Value>> {
        let ([body], "Scan", 9..) = (&node.subgraphs[..], node.operator, self.opset) else {
            return None;
        };
        let scanned = usize::try_from(node.int("num_scan_inputs")?).ok()?;
        let states = inputs.len().checked_sub(scanned)?;
        let is_first_axis = |name| node.ints(name).is_ok_and(|all| all.iter().all(|n| *n == 0));
        if !is_first_axis("scan_input_axes") || !is_first_axis("scan_output_axes") {
            return None;
        }
        let parameter = |(at, input): (usize, &Option<Value>)| {
            let mut value = input.clone().filter(|value| !value.has_row_count())?;
            if at >= states {
                value.is_shared().then_some(())?;
                value.shape = Some(value.shape?.get(1..)?.to_vec());
            }
            value.elements = None;
            Some(value)
        };
        let parameters = inputs.iter().enumerate().map(parameter);
        let parameters: Vec<Value> = parameters.collect::<Option<_>>()?;
        for ((name, _), value) in body.inputs.iter().zip(&parameters) {
            self.define(name, value.clone());
        }
        let mut results = self.graph(body);
        let is_stable = (results.iter().zip(&parameters[..states]))
            .all(|(after, before)| after.shape == before.shape && after.mixed_by.is_none());
        for (at, result) in results.iter_mut().enumerate() {
            if !is_stable || result.has_row_count() {
                result.mixed_by.get_or_insert_with(|| blame(node));
                result.shape = None;
            }
            result.elements = None;
            if let Some(shape) = result.shape.as_mut().filter(|_| at >= states) {
                shape.insert(0, self.symbols.open());
            }
        }
        Some(results)
    }
}

fn blame(node: &Node) -> Rc<str> {
    format!("node {} ({:.100})", node.title(), node.full_operator()).into()
}

impl<'a> File<'a> {
    /// Returns the [`Fact`] of each value, including those of subgraphs.
    pub fn facts(&'a self) -> Result<BTreeMap<&'a str, Fact>, ModelError> {
        let mut analysis = Analysis::of(self, false)?;
        for name in &analysis.reused {
            analysis.values.remove(name);
        }
        let fact = |value: Value| Fact {
            datatype: value.datatype,
            shape: (value.shape).map(|shape| shape.iter().map(Size::fixed).collect()),
            is_data: value.is_data,
            magnitude: value.magnitude,
        };
        let values = analysis.values.into_iter();
        Ok(values.map(|(name, value)| (name, fact(value))).collect())
    }
}

/// Proves from the graph that no row of a batch can affect the outputs of another, or says why it cannot.
///
/// The proof assumes that the model accepts a single row, so callers must also run one.
pub fn prove_independent_rows(file: &[u8]) -> Result<(), String> {
    let file = File::read(file).map_err(|error| error.to_string())?;
    let analysis = Analysis::of(&file, true).map_err(|error| error.to_string())?;
    for (name, _) in file.graph.inputs.iter().chain(&file.graph.outputs) {
        let value = analysis.get(name);
        if let Some(node) = value.mixed_by {
            return Err(format!("{node} may combine the rows of a batch"));
        }
        if value.shape.as_deref().and_then(rows_axis) != Some(0) {
            return Err(format!(
                "the first dimension of `{name:.200}` is not the number of rows"
            ));
        }
    }
    Ok(())
}
