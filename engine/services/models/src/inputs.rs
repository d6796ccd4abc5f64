//! Adapts the tensors of a request to a version's inputs, for clients that send arrays and data frames as they have
//! them.

use holdfast_tensor::{
    Data, DataType, Mismatch, Named, Signature, Spec, Tensor, bf16_from_f32, categories::Encoder,
    f16_from_f32,
};
use std::collections::BTreeMap;

/// The names that the clients of KServe and MLServer give to an array.
const DEFAULT_NAMES: [&str; 2] = ["input-0", "input-1"];
/// Whole numbers below this magnitude are exact as `f64`.
const EXACT_LIMIT: f64 = (1u64 << 53) as f64;

/// The inputs of a version, and how a request's columns map to them.
#[derive(Clone, Copy)]
pub struct Layout<'a> {
    /// The inputs and outputs.
    pub signature: &'a Signature,
    /// The feature names in order, if known.
    pub columns: &'a [String],
    /// The encoder of categories.
    pub encoder: &'a Encoder,
}

/// Returns the tensors in the order and with the types of the signature, and a warning about their categories.
pub fn arrange(
    layout: Layout<'_>,
    mut provided: Vec<Named>,
) -> Result<(Vec<Tensor>, Option<String>), Mismatch> {
    let specs = &layout.signature.inputs;
    let mut warning = None;
    if let [spec] = &specs[..] {
        match &mut provided[..] {
            [(name, _)] if *name == spec.name => {}
            [(name, _)] if DEFAULT_NAMES.contains(&&**name) => name.clone_from(&spec.name),
            [(name, _), ..] if layout.columns.contains(name) => {
                let joined;
                (joined, warning) = matrix(spec, layout, &provided)?;
                provided = vec![(spec.name.clone(), joined)];
            }
            _ => {}
        }
    }
    for (name, tensor) in &mut provided {
        let Some(spec) = specs.iter().find(|spec| spec.name == *name) else {
            continue;
        };
        let is_column = tensor.shape().len() == 1 && spec.shape.as_deref() == Some(&[-1, 1]);
        if is_column || tensor.datatype() != spec.datatype {
            let shape = [tensor.shape(), if is_column { &[1] } else { &[] }].concat();
            *tensor = Tensor::new(shape, convert(name, tensor.data(), spec)?)?;
        }
    }
    Ok((layout.signature.arrange(provided)?, warning))
}

/// Joins named columns into a matrix, with categories as codes. Also returns the first warning about them.
fn matrix(
    spec: &Spec,
    layout: Layout<'_>,
    provided: &[Named],
) -> Result<(Tensor, Option<String>), Mismatch> {
    let columns = layout.columns;
    let error = |detail: String| {
        Mismatch(format!(
            "{detail}; the model's columns are {:.400}",
            columns.join(", ")
        ))
    };
    let rows = provided[0].1.rows();
    let indexes: BTreeMap<&String, usize> = columns.iter().zip(0..).collect();
    let mut found = vec![None; columns.len()];
    let mut warning = None;
    for (name, tensor) in provided {
        let index = *indexes
            .get(name)
            .ok_or_else(|| error(format!("unknown column `{name:.100}`")))?;
        if tensor.rows() != rows || tensor.data().len() != rows {
            return Err(Mismatch(format!(
                "column `{name}` has the shape {:?}, but must have {rows} rows of one value",
                tensor.shape()
            )));
        }
        let data = match layout.encoder.encode(index, name, tensor.data())? {
            Some((codes, own_warning)) => {
                warning = warning.or(own_warning);
                convert(name, &codes, spec)?
            }
            None => convert(name, tensor.data(), spec)?,
        };
        if found[index].replace(data).is_some() {
            return Err(Mismatch(format!("column `{name}` is specified twice")));
        }
    }
    let column = |name: &String| {
        found[indexes[name]]
            .as_ref()
            .ok_or_else(|| error(format!("column `{name}` is missing")))
    };
    let parts: Vec<&Data> = columns.iter().map(column).collect::<Result<_, _>>()?;
    let mut data = Data::zeros(spec.datatype, 0);
    for row in 0..rows {
        parts
            .iter()
            .for_each(|part| data.extend_from(part, row..row + 1));
    }
    Ok((Tensor::new(vec![rows, columns.len()], data)?, warning))
}

/// Converts numbers to the type of an input. Floats may be rounded; any other change of value is an error.
fn convert(name: &str, data: &Data, spec: &Spec) -> Result<Data, Mismatch> {
    let from = data.datatype();
    let to = spec.datatype;
    if from == to {
        return Ok(data.clone());
    }
    let Some(width) = to.width().filter(|_| from != DataType::Bytes) else {
        return Err(Mismatch(format!(
            "input `{name}` has the type {from}, but the model expects {spec}"
        )));
    };
    let numbers = (0..data.len()).map(|at| data.number(at).unwrap_or(f64::NAN));
    let singles = numbers.clone().map(|number| number as f32);
    let converted = match to {
        DataType::F64 => Data::F64(numbers.clone().collect()),
        DataType::F32 => Data::F32(singles.collect()),
        DataType::F16 => Data::F16(singles.map(f16_from_f32).collect()),
        DataType::BF16 => Data::BF16(singles.map(bf16_from_f32).collect()),
        DataType::Bool => Data::Bool(numbers.clone().map(|number| number != 0.0).collect()),
        _ => {
            let raw = numbers
                .clone()
                .flat_map(|number| (number as i64).to_le_bytes().into_iter().take(width));
            Data::from_raw(to, &Vec::from_iter(raw))
                .expect("each element has the width of its type")
        }
    };
    let is_changed = |(at, before): (usize, f64)| {
        let after = converted.number(at).unwrap_or(f64::NAN);
        if to.is_float() {
            after.is_finite() != before.is_finite()
        } else {
            after != before || before.abs() >= EXACT_LIMIT
        }
    };
    match numbers.enumerate().position(is_changed) {
        Some(at) => Err(Mismatch(format!(
            "element {at} of input `{name}` is {}, but the model expects {spec}",
            data.show(at)
        ))),
        None => Ok(converted),
    }
}
