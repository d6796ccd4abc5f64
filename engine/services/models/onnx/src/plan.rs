//! Compiles a graph into a list of steps, and runs them.

use crate::{
    budget::{self, Budget, RunError},
    file::{self, Graph, ML, Node},
    kernel::{Builder, Call, Kernel, Site, Source, Store, Value, Work, malformed, unsupported},
    ml, ops,
    settings::Settings,
};
use holdfast_tensor::{DataType, ModelError, Tensor};
use std::collections::BTreeMap;

/// The fixed overhead of a step, in nanoseconds.
const STEP_COST: usize = 60;

struct Step {
    /// A description of the node, for error messages.
    location: String,
    work: Work,
    inputs: Vec<Option<Value>>,
    /// The computed values that no later step reads.
    last_reads: Vec<usize>,
}

impl Step {
    /// Runs the step, and appends its outputs to `computed`.
    fn run(
        &self,
        (inputs, constants): (&[Tensor], &[Tensor]),
        computed: &mut Vec<Option<Tensor>>,
        budget: &Budget,
    ) -> Result<(), RunError> {
        let store = Store {
            inputs,
            constants,
            computed,
        };
        let inputs = &self.inputs[..];
        let first = computed.len();
        budget.spend(1, STEP_COST + inputs.len())?;
        for input in inputs.iter().filter_map(|slot| store.get((*slot)?.source)) {
            budget.spend(1, budget::weight(input) / 4)?;
        }
        let call = Call {
            store,
            inputs,
            budget,
        };
        match &self.work {
            Work::One(run) => computed.push(Some(run(&call)?)),
            Work::Many(run) => computed.extend(run(&call)?.into_iter().map(Some)),
            Work::Dense(dense) => computed.push(Some(dense.apply(call.input(0)?, budget)?)),
            Work::Same => computed.push(Some(call.input(0)?.clone())),
        }
        for output in computed[first..].iter().flatten() {
            budget::count(output.shape())?;
            budget.hold(output)?;
        }
        for tensor in self.last_reads.iter().filter_map(|at| computed[*at].take()) {
            budget.release(&tensor);
        }
        Ok(())
    }
}

/// A graph that is ready to run.
#[derive(Default)]
pub struct Plan {
    constants: Vec<Tensor>,
    steps: Vec<Step>,
    /// The number of values that the steps compute.
    computed: usize,
    /// Each output, and whether a later output is the same value.
    outputs: Vec<(Value, bool)>,
    /// The estimated cost in nanoseconds per row.
    pub cost: usize,
}

fn builder(node: &Node) -> Result<Builder, ModelError> {
    let found = match node.domain {
        "" => ops::find(node.operator),
        ML => ml::find(node.operator),
        _ => None,
    };
    found.ok_or_else(|| ModelError::Operator {
        operator: node.full_operator(),
        node: node.title(),
    })
}

/// Rejects a graph that has an unknown operator, including in subgraphs.
pub fn check_operators(graph: &Graph) -> Result<(), ModelError> {
    (graph.all_nodes().into_iter()).try_for_each(|node| builder(node).map(drop))
}

impl Plan {
    /// Compiles a graph for inputs of the given types, and folds constants.
    pub fn new(
        graph: &Graph,
        inputs: &[DataType],
        settings: Settings,
        budget: &Budget,
    ) -> Result<Plan, ModelError> {
        if graph.has_sparse_initializers {
            return unsupported("a sparse initializer");
        }
        let mut planner = Planner {
            plan: Plan::default(),
            settings,
            budget,
            values: BTreeMap::new(),
            reads: BTreeMap::new(),
            products: BTreeMap::new(),
        };
        let read = graph.nodes.iter().flat_map(|node| &node.inputs);
        for name in read.chain(graph.outputs.iter().map(|(name, _)| name)) {
            *planner.reads.entry(name).or_default() += 1;
        }
        for (at, ((name, _), &datatype)) in graph.inputs.iter().zip(inputs).enumerate() {
            let source = Source::Input(at);
            planner.values.insert(name, Value { source, datatype });
        }
        for (name, stored) in &graph.initializers {
            let value = planner.keep(file::tensor(*stored)?)?;
            planner.values.insert(name, value);
        }
        for node in &graph.nodes {
            let location = format!("node {} ({})", node.title(), node.operator);
            planner.add(node, &location).map_err(|error| match error {
                ModelError::Malformed(reason) => {
                    ModelError::Malformed(format!("{location}: {reason}"))
                }
                ModelError::Unsupported(reason) => {
                    ModelError::Unsupported(format!("{location}: {reason}"))
                }
                other => other,
            })?;
        }
        for (name, _) in &graph.outputs {
            let value = planner.value(name)?;
            planner.plan.outputs.push((value, false));
        }
        planner.plan.mark_last_reads();
        Ok(planner.plan)
    }

    /// Records the last read of each computed value, and drops unused constants.
    fn mark_last_reads(&mut self) {
        let mut is_read = vec![false; self.computed];
        let mut is_needed = vec![false; self.constants.len()];
        let mut last_read = |value: &Value| match value.source {
            Source::Computed(at) => (!std::mem::replace(&mut is_read[at], true)).then_some(at),
            Source::Constant(at) => {
                is_needed[at] = true;
                None
            }
            Source::Input(_) => None,
        };
        for (value, is_shared) in self.outputs.iter_mut().rev() {
            *is_shared = last_read(value).is_none();
        }
        for step in self.steps.iter_mut().rev() {
            step.last_reads = (step.inputs.iter().flatten().filter_map(&mut last_read)).collect();
        }
        for (constant, is_needed) in self.constants.iter_mut().zip(is_needed) {
            if !is_needed {
                *constant = constant.slice(0..0);
            }
        }
    }

    /// Returns the output types.
    pub fn types(&self) -> Vec<DataType> {
        self.outputs
            .iter()
            .map(|output| output.0.datatype)
            .collect()
    }

    /// Computes the outputs from inputs of the planned types.
    pub fn run(&self, inputs: &[Tensor], budget: &Budget) -> Result<Vec<Tensor>, RunError> {
        let mut computed = Vec::with_capacity(self.computed);
        let constants = &self.constants[..];
        for step in &self.steps {
            let done = step.run((inputs, constants), &mut computed, budget);
            done.map_err(|error| error.at(&step.location))?;
        }
        let mut outputs = Vec::with_capacity(self.outputs.len());
        for &(value, is_shared) in &self.outputs {
            let output = match value.source {
                Source::Computed(at) if !is_shared => computed[at].take(),
                source => {
                    let store = Store {
                        inputs,
                        constants,
                        computed: &computed,
                    };
                    let shared = store.get(source);
                    shared.map_or(Ok(()), |shared| budget.hold(shared))?;
                    shared.cloned()
                }
            };
            outputs.push(output.ok_or_else(|| RunError::Shape("an output is missing".into()))?);
        }
        // Release the remaining values, which were never read.
        (computed.iter().flatten()).for_each(|tensor| budget.release(tensor));
        Ok(outputs)
    }
}

struct Planner<'a> {
    plan: Plan,
    settings: Settings,
    budget: &'a Budget,
    values: BTreeMap<&'a str, Value>,
    /// The number of reads of each name.
    reads: BTreeMap<&'a str, usize>,
    /// The dense multiplication steps whose output has a single reader, by output name.
    products: BTreeMap<&'a str, usize>,
}

impl<'a> Planner<'a> {
    fn value(&self, name: &str) -> Result<Value, ModelError> {
        let unknown = || format!("`{name}` is read before any node of its graph computes it");
        (self.values.get(name).copied()).ok_or_else(|| ModelError::Unsupported(unknown()))
    }

    fn keep(&mut self, constant: Tensor) -> Result<Value, ModelError> {
        budget::count(constant.shape()).map_err(|error| ModelError::Unsupported(error.text()))?;
        let source = Source::Constant(self.plan.constants.len());
        let datatype = constant.datatype();
        self.plan.constants.push(constant);
        Ok(Value { source, datatype })
    }

    fn add(&mut self, node: &'a Node, location: &str) -> Result<(), ModelError> {
        let find = |name: &&str| (!name.is_empty()).then(|| self.value(name)).transpose();
        let inputs: Vec<_> = node.inputs.iter().map(find).collect::<Result<_, _>>()?;
        let kernel = builder(node)?(&Site {
            node,
            settings: self.settings,
            inputs: &inputs,
            constants: &self.plan.constants,
            budget: self.budget,
        })?;
        let mut extra = node.outputs.iter().skip(kernel.types.len());
        if extra.any(|name| self.reads.contains_key(name) && !name.is_empty()) {
            return unsupported(&format!("a form with {} outputs", node.outputs.len()));
        }
        let outputs = match (&kernel.work, self.fuse(node, &inputs)) {
            (_, Some(value)) => vec![value],
            (Work::Same, _) => inputs.iter().flatten().take(1).copied().collect(),
            _ => self.push(node, kernel, inputs, location)?,
        };
        for (name, value) in node.outputs.iter().zip(outputs) {
            if !name.is_empty() && self.values.insert(name, value).is_some() {
                return malformed(format!("`{name}` is computed twice"));
            }
        }
        Ok(())
    }

    /// Fuses a bias addition or ReLU node into the preceding dense multiplication, and returns the fused output.
    fn fuse(&mut self, node: &'a Node, inputs: &[Option<Value>]) -> Option<Value> {
        let mut names = node.inputs.iter().enumerate();
        let (side, step) = names.find_map(|(at, name)| Some((at, *self.products.get(name)?)))?;
        let Work::Dense(dense) = &mut self.plan.steps[step].work else {
            return None;
        };
        match (node.domain, node.operator, inputs) {
            ("", "Relu", [_]) => dense.rectify(),
            ("", "Add", [_, _]) => match inputs[1 - side]?.source {
                Source::Constant(at) => dense.take_bias(&self.plan.constants[at])?,
                _ => return None,
            },
            _ => return None,
        }
        self.note_product(node, step);
        inputs[side]
    }

    fn note_product(&mut self, node: &'a Node, step: usize) {
        let only_read_once = |name: &&&str| !name.is_empty() && self.reads.get(*name) == Some(&1);
        if let Some(name) = node.outputs.first().filter(only_read_once) {
            self.products.insert(name, step);
        }
    }

    /// Adds a step, or runs it now if all its inputs are constant.
    fn push(
        &mut self,
        node: &'a Node,
        kernel: Kernel,
        mut inputs: Vec<Option<Value>>,
        location: &str,
    ) -> Result<Vec<Value>, ModelError> {
        let is_dense = matches!(kernel.work, Work::Dense(_));
        if is_dense {
            inputs.truncate(1);
        }
        let size = |value: &Value| match value.source {
            Source::Constant(at) => Some(self.plan.constants[at].data().len()),
            _ => None,
        };
        let is_constant = inputs.iter().flatten().all(|value| size(value).is_some());
        let guess = inputs.iter().flatten().filter_map(size).sum();
        let step = Step {
            location: location.to_owned(),
            work: kernel.work,
            inputs,
            last_reads: Vec::new(),
        };
        if is_constant {
            let mut results = Vec::new();
            let done = step.run((&[], &self.plan.constants), &mut results, self.budget);
            done.map_err(|error| ModelError::Unsupported(error.text()))?;
            let results = results.into_iter().flatten();
            return results.map(|result| self.keep(result)).collect();
        }
        if is_dense {
            self.note_product(node, self.plan.steps.len());
        }
        let cost = kernel.cost.unwrap_or(guess).saturating_add(STEP_COST);
        self.plan.cost = self.plan.cost.saturating_add(cost);
        self.plan.steps.push(step);
        let sources = (self.plan.computed..).map(Source::Computed);
        self.plan.computed += kernel.types.len();
        let outputs = sources.zip(kernel.types);
        Ok((outputs.map(|(source, datatype)| Value { source, datatype })).collect())
    }
}
