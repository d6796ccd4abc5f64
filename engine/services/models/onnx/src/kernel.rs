//! The interface between a plan and its operators: at load time a [`Site`] is compiled to a [`Kernel`], which then
//! handles [`Call`]s.

use crate::{
    budget::{Budget, RunError},
    dense::Dense,
    file::Node,
    settings::Settings,
    values,
};
use holdfast_tensor::{DataType, ModelError, Tensor};
use std::borrow::Cow;

/// The location of a value during a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Input(usize),
    Constant(usize),
    Computed(usize),
}

/// The load-time description of a value.
#[derive(Clone, Copy)]
pub struct Value {
    pub source: Source,
    pub datatype: DataType,
}

/// A set of types that an operator accepts.
#[derive(Clone, Copy)]
pub enum Types {
    Any,
    /// Floats and integers, except those that `i64` cannot hold.
    Numbers,
    Floats,
    Indexes,
    Only(DataType),
}

impl Types {
    fn contains(self, datatype: DataType) -> bool {
        use DataType as T;
        match self {
            Types::Any => true,
            Types::Numbers => !matches!(datatype, T::Bool | T::Bytes | T::U64),
            Types::Floats => datatype.is_float(),
            Types::Indexes => matches!(datatype, T::I32 | T::I64),
            Types::Only(only) => datatype == only,
        }
    }
}

/// Returns the error for an inconsistent node.
pub fn malformed<T>(reason: impl Into<String>) -> Result<T, ModelError> {
    Err(ModelError::Malformed(reason.into()))
}

/// Returns the error for an operator form that this runtime does not support, but another may.
pub fn unsupported<T>(feature: &str) -> Result<T, ModelError> {
    Err(ModelError::Unsupported(format!(
        "{feature} is not supported"
    )))
}

/// A node, with load-time information about its inputs.
pub struct Site<'a> {
    pub node: &'a Node<'a>,
    pub settings: Settings,
    pub inputs: &'a [Option<Value>],
    pub constants: &'a [Tensor],
    /// The budget for load-time computation and memory.
    pub budget: &'a Budget,
}

impl Site<'_> {
    /// Returns the type of an optional input.
    pub fn optional(&self, at: usize, types: Types) -> Result<Option<DataType>, ModelError> {
        match self.inputs.get(at).copied().flatten() {
            Some(Value { datatype, .. }) if !types.contains(datatype) => {
                unsupported(&format!("the type {datatype} of input {at}"))
            }
            value => Ok(value.map(|value| value.datatype)),
        }
    }

    /// Returns the type of an input.
    pub fn input(&self, at: usize, types: Types) -> Result<DataType, ModelError> {
        let missing = || malformed(format!("input {at} is missing"));
        self.optional(at, types)?.map_or_else(missing, Ok)
    }

    /// Returns the common type of all inputs. Requires at least `min` inputs.
    pub fn alike(&self, min: usize, types: Types) -> Result<DataType, ModelError> {
        let first = self.input(0, types)?;
        for at in 1..self.inputs.len().max(min) {
            self.input(at, Types::Only(first))?;
        }
        Ok(first)
    }

    /// Returns an input if it is a constant.
    pub fn constant(&self, at: usize) -> Option<&Tensor> {
        match self.inputs.get(at).copied()??.source {
            Source::Constant(index) => self.constants.get(index),
            _ => None,
        }
    }

    /// Prepares an integer list that is an attribute in old operator sets and an input in new ones.
    pub fn list(&self, attribute: &str, input: usize) -> Result<List, ModelError> {
        Ok(match self.optional(input, Types::Indexes)? {
            Some(_) => List::Input(input),
            None => List::Fixed(self.node.ints(attribute)?),
        })
    }
}

/// An integer list parameter of an operator. Empty if the node does not specify it.
pub enum List {
    Fixed(Vec<i64>),
    Input(usize),
}

impl List {
    /// Returns the list for one run.
    pub fn get<'a>(&'a self, call: &'a Call) -> Result<Cow<'a, [i64]>, RunError> {
        match self {
            List::Fixed(list) => call.budget.spend(list.len(), 1).map(|()| list.into()),
            List::Input(at) => call.ints(*at),
        }
    }
}

/// The values of a run.
#[derive(Clone, Copy)]
pub struct Store<'a> {
    pub inputs: &'a [Tensor],
    pub constants: &'a [Tensor],
    pub computed: &'a [Option<Tensor>],
}

impl<'a> Store<'a> {
    /// Returns a value, or `None` if it is not computed yet or has been released.
    #[inline]
    pub fn get(self, source: Source) -> Option<&'a Tensor> {
        match source {
            Source::Input(at) => self.inputs.get(at),
            Source::Constant(at) => self.constants.get(at),
            Source::Computed(at) => self.computed.get(at)?.as_ref(),
        }
    }
}

/// One invocation of a node. Its inputs have the types recorded in the [`Site`], and shapes within the limits.
pub struct Call<'a> {
    pub store: Store<'a>,
    pub inputs: &'a [Option<Value>],
    pub budget: &'a Budget,
}

impl<'a> Call<'a> {
    /// Returns an optional input.
    pub fn optional(&self, at: usize) -> Option<&'a Tensor> {
        self.store.get(self.inputs.get(at).copied()??.source)
    }

    /// Returns an input.
    pub fn input(&self, at: usize) -> Result<&'a Tensor, RunError> {
        (self.optional(at)).ok_or_else(|| RunError::Shape(format!("input {at} is missing")))
    }

    /// Returns all inputs.
    pub fn all(&self) -> Result<Vec<&'a Tensor>, RunError> {
        (0..self.inputs.len()).map(|at| self.input(at)).collect()
    }

    /// Returns an input's elements as integers.
    pub fn ints(&self, at: usize) -> Result<Cow<'a, [i64]>, RunError> {
        Ok(values::ints(self.input(at)?.data()))
    }

    /// Returns the only element of an input as an integer.
    pub fn int(&self, at: usize) -> Result<i64, RunError> {
        match *self.ints(at)? {
            [only] => Ok(only),
            _ => Err(RunError::Shape(format!(
                "input {at} must be a single number"
            ))),
        }
    }
}

type Function<T> = Box<dyn Fn(&Call) -> Result<T, RunError> + Send + Sync>;

/// The implementation of a kernel.
pub enum Work {
    One(Function<Tensor>),
    Many(Function<Vec<Tensor>>),
    /// A multiplication by constant weights, into which following nodes can be fused.
    Dense(Dense),
    /// The output is the first input, so nothing runs.
    Same,
}

/// A node that is ready to run.
pub struct Kernel {
    /// The types of its outputs.
    pub types: Vec<DataType>,
    pub work: Work,
    /// The estimated cost in nanoseconds per row, if known.
    pub cost: Option<usize>,
}

/// The result of compiling a node.
pub type Built = Result<Kernel, ModelError>;

/// A function that compiles the nodes of one operator.
pub type Builder = fn(&Site) -> Built;

impl Kernel {
    /// Creates a kernel.
    pub fn new(types: Vec<DataType>, work: Work) -> Kernel {
        let cost = None;
        Kernel { types, work, cost }
    }

    /// Creates a kernel with one output.
    pub fn single(
        datatype: DataType,
        run: impl Fn(&Call) -> Result<Tensor, RunError> + Send + Sync + 'static,
    ) -> Kernel {
        Kernel::new(vec![datatype], Work::One(Box::new(run)))
    }

    /// Creates a kernel with several outputs.
    pub fn multi(
        types: Vec<DataType>,
        run: impl Fn(&Call) -> Result<Vec<Tensor>, RunError> + Send + Sync + 'static,
    ) -> Kernel {
        Kernel::new(types, Work::Many(Box::new(run)))
    }

    /// Sets the estimated cost in nanoseconds per row.
    pub fn costing(self, cost: usize) -> Kernel {
        let cost = Some(cost);
        Kernel { cost, ..self }
    }
}
