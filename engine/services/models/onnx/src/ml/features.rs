//! Feature preprocessing and label mapping operators.

use crate::{
    budget::{Budget, RunError},
    file::Node,
    kernel::{Built, Kernel, Site, Types, malformed, unsupported},
    layout,
    values::{self, floats, from_floats, ints, orders, singles, tensor},
};
use holdfast_tensor::{Data, DataType, ModelError, Tensor};
use std::collections::BTreeMap;

/// Checks that an attribute has one value for all columns, or one for each.
fn check_columns(x: &Tensor, values: usize) -> Result<(), RunError> {
    match x.shape().last() {
        _ if values == 1 => Ok(()),
        Some(columns) if *columns == values => Ok(()),
        _ => Err(RunError::Shape(format!(
            "shape {:?} does not have {values} columns",
            x.shape()
        ))),
    }
}

pub fn scaler(site: &Site) -> Built {
    let is_double = site.input(0, Types::Numbers)? == DataType::F64;
    let mut offsets = site.node.floats("offset")?;
    let mut scales = site.node.floats("scale")?;
    let width = offsets.len().max(scales.len()).max(1);
    for (list, default) in [(&mut offsets, 0.0), (&mut scales, 1.0)] {
        match list[..] {
            [] | [_] => list.resize(width, list.first().copied().unwrap_or(default)),
            _ if list.len() == width => {}
            _ => return malformed("`offset` and `scale` differ in length"),
        }
    }
    let kernel = Kernel::single(DataType::F32, move |call| {
        let x = call.input(0)?;
        check_columns(x, width)?;
        let mut all = floats(x.data()).into_owned();
        for row in all.chunks_mut(width) {
            for ((x, offset), scale) in row.iter_mut().zip(&offsets).zip(&scales) {
                // Round like `f32` arithmetic, so that the value stays on the same side of a tree split.
                let moved = *x - offset;
                *x = scale
                    * if is_double {
                        moved
                    } else {
                        f64::from(moved as f32)
                    };
            }
        }
        tensor(x.shape().to_vec(), from_floats(DataType::F32, all))
    });
    Ok(kernel.costing(width))
}

pub fn normalizer(site: &Site) -> Built {
    site.input(0, Types::Numbers)?;
    let norm: fn(&[f64]) -> f64 = match site.node.text("norm") {
        None | Some(b"MAX") => |row| row[super::scores::winner(row) as usize],
        Some(b"L1") => |row| row.iter().map(|x| x.abs()).sum(),
        Some(b"L2") => |row| row.iter().map(|x| x * x).sum::<f64>().sqrt(),
        Some(_) => return malformed("unknown `norm`"),
    };
    Ok(Kernel::single(DataType::F32, move |call| {
        let x = call.input(0)?;
        let mut all = floats(x.data()).into_owned();
        for row in all.chunks_mut(super::table(x)?.1.max(1)) {
            let norm = norm(row);
            if norm != 0.0 {
                row.iter_mut().for_each(|x| *x /= norm);
            }
        }
        tensor(x.shape().to_vec(), from_floats(DataType::F32, all))
    }))
}

pub fn imputer(site: &Site) -> Built {
    let node = site.node;
    let datatype = site.input(0, Types::Numbers)?;
    let (name, missing) = if datatype.is_float() {
        (
            "imputed_value_floats",
            values::order(node.float("replaced_value_float", 0.0)),
        )
    } else {
        (
            "imputed_value_int64s",
            node.int("replaced_value_int64").unwrap_or(0),
        )
    };
    let fills = node.first_list(&[name])?;
    let fills = values::cast(&fills, datatype).or_else(|error| malformed(error.text()))?;
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let width = fills.len();
        check_columns(x, width)?;
        let mut both = fills.clone();
        both.extend_from(x.data(), 0..x.data().len());
        let offset = |(at, key)| {
            (if key == &missing {
                at % width
            } else {
                width + at
            }) as u32
        };
        let offsets: Vec<u32> = orders(x.data()).iter().enumerate().map(offset).collect();
        tensor(
            x.shape().to_vec(),
            layout::pick(&both, &offsets, call.budget)?,
        )
    }))
}

pub fn binarizer(site: &Site) -> Built {
    let datatype = site.input(0, Types::Numbers)?;
    let threshold = site.node.float("threshold", 0.0);
    Ok(Kernel::single(datatype, move |call| {
        let x = call.input(0)?;
        let all = floats(x.data())
            .iter()
            .map(|x| f64::from(*x > threshold))
            .collect();
        tensor(x.shape().to_vec(), from_floats(datatype, all))
    }))
}

/// Maps keys to their indices in a list. The first of duplicate keys wins, and NaN matches NaN.
struct KeyIndex {
    texts: BTreeMap<Vec<u8>, u32>,
    numbers: BTreeMap<i64, u32>,
    count: u32,
}

impl KeyIndex {
    fn new(keys: &Data) -> KeyIndex {
        let mut texts = BTreeMap::new();
        let mut numbers = BTreeMap::new();
        let count = keys.len() as u32;
        match keys {
            Data::Bytes(all) => texts.extend(all.iter().cloned().zip(0..count).rev()),
            _ => numbers.extend(orders(keys).iter().copied().zip(0..count).rev()),
        }
        KeyIndex {
            texts,
            numbers,
            count,
        }
    }

    /// Returns the index of each element, or the length of the list if it is absent.
    fn find(&self, data: &Data) -> Vec<u32> {
        let or_end = |index: Option<&u32>| index.copied().unwrap_or(self.count);
        match data {
            Data::Bytes(all) => all.iter().map(|key| or_end(self.texts.get(key))).collect(),
            _ => (orders(data).iter().map(|key| or_end(self.numbers.get(key)))).collect(),
        }
    }
}

fn note_unknown(budget: &Budget, data: &Data, at: usize) {
    budget
        .unknown_category
        .get_or_init(|| format!("{:.100}", data.show(at)));
}

pub fn one_hot(site: &Site) -> Built {
    let datatype = site.input(0, Types::Any)?;
    let key_index = KeyIndex::new(&match datatype {
        DataType::Bytes => site.node.first_list(&["cats_strings"])?,
        _ => site.node.first_list(&["cats_int64s"])?,
    });
    let width = key_index.count as usize;
    let allows_unknown = site.node.int("zeros") != Some(0);
    let kernel = Kernel::single(DataType::F32, move |call| {
        let x = call.input(0)?;
        let shape = [x.shape(), &[width]].concat();
        let mut all = vec![0.0; call.budget.reserve(&shape)?];
        let found = if datatype.is_float() {
            let integer = |x: &f64| if x.is_nan() { i64::MIN } else { *x as i64 };
            key_index.find(&Data::I64(floats(x.data()).iter().map(integer).collect()))
        } else {
            key_index.find(x.data())
        };
        for (at, (row, index)) in all.chunks_mut(width).zip(found).enumerate() {
            match row.get_mut(index as usize) {
                Some(hot) => *hot = 1.0,
                None if allows_unknown => note_unknown(call.budget, x.data(), at),
                None => {
                    let reason = format!("unknown category `{:.100}`", x.data().show(at));
                    return Err(RunError::Value(reason));
                }
            }
        }
        tensor(shape, Data::F32(all))
    });
    Ok(kernel.costing(20 + width / 4))
}

/// Returns the keys and values of a `LabelEncoder` of any version, or of a `CategoryMapper`.
fn mapping(node: &Node, from: DataType) -> Result<(Data, Data), ModelError> {
    let (texts, numbers) = if node.operator == "CategoryMapper" {
        (node.list("cats_strings")?, node.list("cats_int64s")?)
    } else if node.has("classes_strings") {
        let texts = node.list("classes_strings")?;
        let numbers = Data::I64((0..texts.len() as i64).collect());
        (texts, numbers)
    } else {
        return Ok((
            node.first_list(&["keys_tensor", "keys_strings", "keys_int64s", "keys_floats"])?,
            node.first_list(&[
                "values_tensor",
                "values_strings",
                "values_int64s",
                "values_floats",
            ])?,
        ));
    };
    Ok(match from {
        DataType::Bytes => (texts, numbers),
        _ => (numbers, texts),
    })
}

pub fn mapper(site: &Site) -> Built {
    let node = site.node;
    let from = site.input(0, Types::Any)?;
    let (keys, mut results) = mapping(node, from)?;
    let kind = |datatype: DataType| (datatype.is_float(), datatype == DataType::Bytes);
    if kind(from) != kind(keys.datatype()) {
        return unsupported(&format!(
            "an input of type {from} with keys of type {}",
            keys.datatype()
        ));
    }
    let to = results.datatype();
    let default = match node.tensor("default_tensor")? {
        Some(default) => default.into_parts().1,
        None if to.is_float() => from_floats(to, vec![node.float("default_float", -0.0)]),
        None if to == DataType::Bytes => Data::Bytes(vec![
            node.text("default_string").unwrap_or(b"_Unused").to_vec(),
        ]),
        None => values::from_ints(to, vec![node.int("default_int64").unwrap_or(-1)]),
    };
    if keys.len() != results.len() || (default.datatype(), default.len()) != (to, 1) {
        return malformed("the keys, values and default are inconsistent");
    }
    results.extend_from(&default, 0..1);
    let key_index = KeyIndex::new(&keys);
    // With a single key, the node is an imputer's test for a missing value.
    let lists_categories = from == DataType::Bytes && key_index.count > 1;
    Ok(Kernel::single(to, move |call| {
        let x = call.input(0)?;
        let found = key_index.find(x.data());
        if let Some(at) = found
            .iter()
            .position(|index| lists_categories && *index == key_index.count)
        {
            note_unknown(call.budget, x.data(), at);
        }
        let data = layout::pick(&results, &found, call.budget)?;
        tensor(x.shape().to_vec(), data)
    }))
}

pub fn extractor(site: &Site) -> Built {
    site.input(1, Types::Indexes)?;
    let kernel = Kernel::single(site.input(0, Types::Any)?, |call| {
        let x = call.input(0)?;
        let indexes = ints(call.input(1)?.data());
        let (shape, width) = match x.shape() {
            [] => return Err(RunError::Shape("a scalar has no columns".into())),
            [width] => (vec![1, indexes.len()], *width),
            [rows @ .., width] => ([rows, &[indexes.len()]].concat(), *width),
        };
        let mut offsets = Vec::with_capacity(call.budget.reserve(&shape)?);
        if let Some(index) = indexes.iter().find(|at| !(0..width as i64).contains(at)) {
            let reason = format!("the index {index} is out of range for size {width}");
            return Err(RunError::Value(reason));
        }
        for first in (0..x.data().len() as u32).step_by(width.max(1)) {
            offsets.extend(indexes.iter().map(|index| first + *index as u32));
        }
        tensor(shape, layout::pick(x.data(), &offsets, call.budget)?)
    });
    Ok(kernel.costing(site.constant(1).map_or(0, |indexes| indexes.data().len())))
}

pub fn vectorizer(site: &Site) -> Built {
    for at in 0..site.inputs.len().max(1) {
        site.input(at, Types::Numbers)?;
    }
    let widths = site.node.ints("inputdimensions")?;
    if widths.len() != site.inputs.len() || widths.iter().any(|width| *width < 0) {
        return malformed("a width is required for each input");
    }
    Ok(Kernel::single(DataType::F32, move |call| {
        let mut parts = Vec::new();
        for (x, width) in call.all()?.into_iter().zip(&widths) {
            let (shape, columns) = match x.shape() {
                [] | [_] => (vec![1, *width as usize], x.data().len()),
                _ => (vec![x.rows(), *width as usize], x.row_len()),
            };
            // Narrower inputs are padded with zeros, and wider ones are truncated.
            let mut all = vec![0.0; call.budget.reserve(&shape)?];
            let copied = columns.min(shape[1]);
            let rows = all.chunks_mut(shape[1].max(1));
            for (row, x) in rows.zip(singles(x.data()).chunks(columns.max(1))) {
                row[..copied].copy_from_slice(&x[..copied]);
            }
            parts.push(tensor(shape, Data::F32(all))?);
            call.budget.hold(&parts[parts.len() - 1])?;
        }
        parts.iter().for_each(|part| call.budget.release(part));
        layout::concat(&parts.iter().collect::<Vec<_>>(), 1, call.budget)
    }))
}

/// Builds a `ZipMap` that returns the scores as a matrix. The labels are in the signature.
pub fn zip_map(site: &Site) -> Built {
    site.input(0, Types::Floats)?;
    let classes = super::labels(site.node)?.len();
    Ok(Kernel::single(DataType::F32, move |call| {
        let x = call.input(0)?;
        let shape = vec![super::rows(x, classes)?, classes];
        tensor(shape, Data::F32(singles(x.data()).into_owned()))
    }))
}
