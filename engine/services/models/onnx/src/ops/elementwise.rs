//! Elementwise operators, with broadcasting.

use crate::{
    activation::logistic,
    budget::{Budget, RunError, TEXT_OVERHEAD},
    file,
    kernel::{Built, Kernel, Site, Types, Work, unsupported},
    layout::{self, broadcast, expand},
    values::{self, floats, from_floats, from_ints, ints, tensor},
};
use holdfast_tensor::{Data, DataType, ModelError, Tensor};
use std::{
    borrow::Cow,
    cmp::Ordering,
    f64::consts::{FRAC_1_SQRT_2, FRAC_2_SQRT_PI},
};

const BOOL: Types = Types::Only(DataType::Bool);

pub fn cast(site: &Site) -> Built {
    let from = site.input(0, Types::Any)?;
    let to = match site.node.int("to") {
        Some(code) => file::datatype(code)?,
        None => site.input(1, Types::Any)?,
    };
    if from == to {
        return Ok(Kernel::new(vec![to], Work::Same));
    }
    // The standard does not specify the string format.
    if to == DataType::Bytes && (from.is_float() || from == DataType::U64) {
        return unsupported(&format!("a cast from {from} to string"));
    }
    Ok(Kernel::single(to, move |call| {
        let x = call.input(0)?;
        if to == DataType::Bytes {
            layout::pay_for_texts(x.data().len() * TEXT_OVERHEAD, call.budget)?;
        }
        tensor(x.shape().to_vec(), values::cast(x.data(), to)?)
    }))
}

fn softplus(x: f64) -> f64 {
    greater(x, 0.0) + libm::log1p(libm::exp(-x.abs()))
}

/// Returns the maximum, preferring `a` on a tie, or NaN if either is NaN.
#[inline]
pub fn greater(a: f64, b: f64) -> f64 {
    if b > a || b.is_nan() { b } else { a }
}

/// Returns the minimum, preferring `a` on a tie, or NaN if either is NaN.
#[inline]
pub fn lesser(a: f64, b: f64) -> f64 {
    if b < a || b.is_nan() { b } else { a }
}

/// A function of an element, `alpha`, and a second attribute.
type Function = fn(f64, f64, f64) -> f64;

/// Returns an operator's unary function, and the defaults of its attributes.
pub fn function(operator: &str) -> Option<(Function, [f32; 2])> {
    let run: Function = match operator {
        "Abs" => |x, _, _| x.abs(),
        "Neg" => |x, _, _| -x,
        "Sign" => |x, _, _| if x == 0.0 { 0.0 } else { x.signum() },
        "Floor" => |x, _, _| x.floor(),
        "Ceil" => |x, _, _| x.ceil(),
        "Round" => |x, _, _| x.round_ties_even(),
        "Reciprocal" => |x, _, _| 1.0 / x,
        "Sqrt" => |x, _, _| x.sqrt(),
        "Exp" => |x, _, _| libm::exp(x),
        "Log" => |x, _, _| libm::log(x),
        "Expm1" => |x, _, _| libm::expm1(x),
        "Log1p" => |x, _, _| libm::log1p(x),
        "Erf" => |x, _, _| libm::erf(x),
        "Sin" => |x, _, _| libm::sin(x),
        "Cos" => |x, _, _| libm::cos(x),
        "Tan" => |x, _, _| libm::tan(x),
        "Atan" => |x, _, _| libm::atan(x),
        "Tanh" => |x, _, _| libm::tanh(x),
        "Relu" => |x, _, _| greater(x, 0.0),
        "Sigmoid" => |x, _, _| logistic(x),
        "Softplus" => |x, _, _| softplus(x),
        "Softsign" => |x, _, _| x / (1.0 + x.abs()),
        "Mish" => |x, _, _| x * libm::tanh(softplus(x)),
        "Gelu" => |x, _, _| 0.5 * x * libm::erfc(-x * FRAC_1_SQRT_2),
        "HardSwish" => |x, _, _| x * (x / 6.0 + 0.5).clamp(0.0, 1.0),
        "HardSigmoid" => |x, alpha, beta| (alpha * x + beta).clamp(0.0, 1.0),
        "Swish" => |x, alpha, _| x * logistic(alpha * x),
        "LeakyRelu" => |x, alpha, _| if x < 0.0 { alpha * x } else { x },
        "ThresholdedRelu" => |x, alpha, _| if x > alpha { x } else { 0.0 },
        "Elu" | "Selu" => |x, a, gamma| gamma * if x < 0.0 { a * libm::expm1(x) } else { x },
        "Celu" => |x, a, _| if x < 0.0 { a * libm::expm1(x / a) } else { x },
        _ => return None,
    };
    let defaults = match operator {
        "HardSigmoid" => [0.2, 0.5],
        "LeakyRelu" => [0.01, 1.0],
        "Selu" => [1.673_263_2, 1.050_701],
        _ => [1.0, 1.0],
    };
    Some((run, defaults))
}

fn gelu_by_tanh(x: f64, _: f64, _: f64) -> f64 {
    let inner = FRAC_2_SQRT_PI * FRAC_1_SQRT_2 * (x + 0.044_715 * x * x * x);
    0.5 * x * (1.0 + libm::tanh(inner))
}

pub fn unary(site: &Site) -> Built {
    let node = site.node;
    let integer: Option<fn(i64) -> i64> = match node.operator {
        "Abs" => Some(i64::wrapping_abs),
        "Neg" => Some(i64::wrapping_neg),
        "Sign" => Some(i64::signum),
        "Relu" => Some(|x| x.max(0)),
        _ => None,
    };
    let datatype = site.input(0, integer.map_or(Types::Floats, |_| Types::Numbers))?;
    let Some((mut run, [alpha, second])) = function(node.operator) else {
        return unsupported(node.operator);
    };
    if node.operator == "Gelu" && node.text("approximate") == Some(b"tanh") {
        run = gelu_by_tanh;
    }
    let name = if node.has("gamma") { "gamma" } else { "beta" };
    let alpha = node.float("alpha", alpha);
    let second = node.float(name, second);
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        call.budget.reserve(x.shape())?;
        let data = if let Some(run) = integer.filter(|_| !datatype.is_float()) {
            from_ints(datatype, ints(x.data()).iter().map(|x| run(*x)).collect())
        } else {
            let mut all = floats(x.data()).into_owned();
            all.iter_mut().for_each(|x| *x = run(*x, alpha, second));
            from_floats(datatype, all)
        };
        tensor(x.shape().to_vec(), data)
    }))
}

pub fn test(site: &Site) -> Built {
    let node = site.node;
    let inf = f64::INFINITY;
    let wants = |name| node.int(name) != Some(0);
    let (types, finds_nan, found) = match node.operator {
        "Not" => (BOOL, false, [Some(0.0), None]),
        "IsNaN" => (Types::Floats, true, [None, None]),
        _ => {
            let negative = wants("detect_negative").then_some(-inf);
            let positive = wants("detect_positive").then_some(inf);
            (Types::Floats, false, [negative, positive])
        }
    };
    site.input(0, types)?;
    Ok(Kernel::single(DataType::Bool, move |call| {
        let x = call.input(0)?;
        let test = |x: &f64| finds_nan && x.is_nan() || found.contains(&Some(*x));
        let results = floats(x.data()).iter().map(test).collect();
        tensor(x.shape().to_vec(), Data::Bool(results))
    }))
}

/// A binary operation, with a float implementation and a fallible integer implementation.
#[derive(Clone, Copy)]
pub struct Binary(fn(f64, f64) -> f64, fn(i64, i64) -> Option<i64>);

pub const ADD: Binary = Binary(|a, b| a + b, |a, b| Some(a.wrapping_add(b)));
pub const MULTIPLY: Binary = Binary(|a, b| a * b, |a, b| Some(a.wrapping_mul(b)));
const MIN: Binary = Binary(lesser, |a, b| Some(a.min(b)));
const MAX: Binary = Binary(greater, |a, b| Some(a.max(b)));

impl Binary {
    /// Broadcasts and combines two tensors. The result has the type of the first.
    pub fn apply(self, a: &Tensor, b: &Tensor, budget: &Budget) -> Result<Tensor, RunError> {
        let shape = broadcast(a.shape(), b.shape())?;
        let datatype = a.datatype();
        budget.reserve(&shape)?;
        let a = expand(a, &shape, budget)?;
        let b = expand(b, &shape, budget)?;
        let data = if datatype.is_float() || b.datatype().is_float() {
            let mut all = floats(&a).into_owned();
            (all.iter_mut().zip(&*floats(&b))).for_each(|(a, b)| *a = self.0(*a, *b));
            from_floats(datatype, all)
        } else {
            let mut all = ints(&a).into_owned();
            for (a, b) in all.iter_mut().zip(&*ints(&b)) {
                let error = || RunError::Value("integer division by zero".into());
                *a = self.1(*a, *b).ok_or_else(error)?;
            }
            from_ints(datatype, all)
        };
        tensor(shape, data)
    }
}

/// Returns the remainder that has the sign of the divisor.
fn floored_remainder(a: i64, b: i64) -> Option<i64> {
    let rest = (b != 0).then(|| a.wrapping_rem(b))?;
    let differs = rest != 0 && (rest < 0) != (b < 0);
    Some(if differs { rest + b } else { rest })
}

fn power(base: i64, exponent: i64) -> Option<i64> {
    Some(match u32::try_from(exponent) {
        Ok(exponent) => base.wrapping_pow(exponent),
        Err(_) => libm::pow(base as f64, exponent as f64) as i64,
    })
}

/// Rejects the legacy broadcasting of operator sets before 7, which could align shapes at any axis.
fn reject_old_broadcast(site: &Site) -> Result<(), ModelError> {
    if site.node.flag("broadcast") && site.node.has("axis") {
        unsupported("broadcasting along an axis")
    } else {
        Ok(())
    }
}

pub fn arithmetic(site: &Site) -> Built {
    reject_old_broadcast(site)?;
    let operator = site.node.operator;
    let datatype = match operator {
        "And" | "Or" | "Xor" => site.alike(2, BOOL)?,
        "Sum" | "Min" | "Max" => site.alike(1, Types::Numbers)?,
        "Mean" => site.alike(1, Types::Floats)?,
        "Pow" if site.inputs.len() == 2 => {
            site.input(1, Types::Numbers)?;
            site.input(0, Types::Numbers)?
        }
        _ => site.alike(2, Types::Numbers)?,
    };
    let binary = match operator {
        "Mul" => MULTIPLY,
        "Min" | "And" => MIN,
        "Max" | "Or" => MAX,
        "Sub" | "Xor" => Binary(|a, b| a - b, |a, b| Some(a.wrapping_sub(b))),
        "Div" => Binary(|a, b| a / b, |a, b| (b != 0).then(|| a.wrapping_div(b))),
        "Mod" if site.node.flag("fmod") => {
            Binary(libm::fmod, |a, b| (b != 0).then(|| a.wrapping_rem(b)))
        }
        "Mod" if datatype.is_float() => {
            return unsupported("a floating-point remainder without `fmod`");
        }
        "Mod" => Binary(libm::fmod, floored_remainder),
        "Pow" => Binary(|a, b| if b == 2.0 { a * a } else { libm::pow(a, b) }, power),
        "PRelu" => Binary(
            |x, slope| if x < 0.0 { x * slope } else { x },
            |x, slope| Some(if x < 0 { x.wrapping_mul(slope) } else { x }),
        ),
        _ => ADD,
    };
    let is_mean = operator == "Mean";
    Ok(Kernel::single(datatype, move |call| {
        let mut result = Cow::Borrowed(call.input(0)?);
        for at in 1..call.inputs.len() {
            result = Cow::Owned(binary.apply(&result, call.input(at)?, call.budget)?);
        }
        if is_mean {
            let count = tensor(Vec::new(), Data::F64(vec![call.inputs.len() as f64]))?;
            return Binary(|a, b| a / b, |_, _| None).apply(&result, &count, call.budget);
        }
        Ok(result.into_owned())
    }))
}

pub fn clip(site: &Site) -> Built {
    let datatype = site.input(0, Types::Numbers)?;
    site.optional(1, Types::Only(datatype))?;
    site.optional(2, Types::Only(datatype))?;
    let node = site.node;
    let fixed = ["min", "max"].map(|name| {
        let bound = Tensor::new(Vec::new(), Data::F64(vec![node.float(name, 0.0)]));
        bound.ok().filter(|_| node.has(name))
    });
    Ok(Kernel::single(datatype, move |call| {
        let mut result = Cow::Borrowed(call.input(0)?);
        for (at, binary) in [MAX, MIN].into_iter().enumerate() {
            if let Some(bound) = call.optional(at + 1).or(fixed[at].as_ref()) {
                result = Cow::Owned(binary.apply(&result, bound, call.budget)?);
            }
        }
        Ok(result.into_owned())
    }))
}

pub fn compare(site: &Site) -> Built {
    fn compare_elements<T: PartialOrd>(a: &[T], b: &[T], test: fn(Ordering) -> bool) -> Vec<bool> {
        let holds = |(a, b): (&T, &T)| a.partial_cmp(b).is_some_and(test);
        a.iter().zip(b).map(holds).collect()
    }
    reject_old_broadcast(site)?;
    let (test, types): (fn(Ordering) -> bool, _) = match site.node.operator {
        "Less" => (Ordering::is_lt, Types::Numbers),
        "LessOrEqual" => (Ordering::is_le, Types::Numbers),
        "Greater" => (Ordering::is_gt, Types::Numbers),
        "GreaterOrEqual" => (Ordering::is_ge, Types::Numbers),
        _ => (Ordering::is_eq, Types::Any),
    };
    let is_float = site.alike(2, types)?.is_float();
    Ok(Kernel::single(DataType::Bool, move |call| {
        let a = call.input(0)?;
        let b = call.input(1)?;
        let budget = call.budget;
        let shape = broadcast(a.shape(), b.shape())?;
        let results = match (&*expand(a, &shape, budget)?, &*expand(b, &shape, budget)?) {
            (Data::Bytes(a), Data::Bytes(b)) => compare_elements(a, b, test),
            (a, b) if is_float => compare_elements(&floats(a), &floats(b), test),
            (a, b) => compare_elements(&ints(a), &ints(b), test),
        };
        tensor(shape, Data::Bool(results))
    }))
}

pub fn choose(site: &Site) -> Built {
    site.input(0, BOOL)?;
    let datatype = site.input(2, Types::Only(site.input(1, Types::Any)?))?;
    Ok(Kernel::single(datatype, |call| {
        let test = call.input(0)?;
        let yes = call.input(1)?;
        let no = call.input(2)?;
        let budget = call.budget;
        let shape = broadcast(test.shape(), &broadcast(yes.shape(), no.shape())?)?;
        let mut offsets = layout::spread(yes.shape(), &shape, budget)?;
        let others = layout::spread(no.shape(), &shape, budget)?;
        let test = expand(test, &shape, budget)?;
        let offset = yes.data().len() as u32;
        for ((position, other), holds) in offsets.iter_mut().zip(others).zip(&*ints(&test)) {
            *position = if *holds != 0 {
                *position
            } else {
                offset + other
            };
        }
        let mut both = yes.data().clone();
        both.extend_from(no.data(), 0..no.data().len());
        tensor(shape, layout::pick(&both, &offsets, budget)?)
    }))
}
