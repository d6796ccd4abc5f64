//! Follows the elements of small tensors, with which graphs compute shapes.

use super::{
    MAX_TRACKED, Step,
    shape::{Size, axis},
};
use crate::values;

/// Returns the elements of a node's output, if they can be followed.
pub(super) fn of(step: &Step) -> Option<Vec<Size>> {
    let node = step.node;
    let vector = || step.elements(0).filter(|_| is_vector(step, 0));
    match node.operator {
        _ if !node.domain.is_empty() => None,
        "Shape" => {
            let start = node.int("start");
            let end = node.int("end");
            Some(range(
                step.shape(0)?,
                start.unwrap_or(0),
                end.unwrap_or(i64::MAX),
            ))
        }
        "Identity" | "Squeeze" | "Unsqueeze" | "Reshape" => {
            step.require_shared(1)?;
            step.elements(0).map(<[Size]>::to_vec)
        }
        // Only casts to INT32 and INT64 keep every size.
        "Cast" if matches!(node.int("to"), Some(6 | 7)) => step.elements(0).map(<[Size]>::to_vec),
        "Concat" => {
            let part = |at| step.elements(at).filter(|_| is_vector(step, at));
            let parts: Option<Vec<_>> = (0..step.inputs.len()).map(part).collect();
            Some(parts?.concat())
        }
        "Gather" => {
            let all = vector()?;
            let pick = |index: &Size| Some(all[axis(index.fixed()?, all.len())?]);
            step.elements(1)?.iter().map(pick).collect()
        }
        "Slice" => {
            let starts = step.list("starts", 1)?;
            let ends = step.list("ends", 2)?;
            match (&starts[..], &ends[..], &step.list("steps", 4)?[..]) {
                ([start], [end], [] | [1]) => Some(range(vector()?, *start, *end)),
                _ => None,
            }
        }
        "ConstantOfShape" => {
            let [Size::Fixed(count)] = step.elements(0)? else {
                return None;
            };
            let count = usize::try_from(*count).ok().filter(|n| *n <= MAX_TRACKED)?;
            let value = node.tensor("value").ok()??;
            let value = *values::floats(value.data()).first()?;
            (value.fract() == 0.0).then(|| vec![Size::Fixed(value as i64); count])
        }
        "Add" | "Sub" | "Mul" | "Div" | "Equal" | "Where" => elementwise(step),
        _ => None,
    }
}

fn is_vector(step: &Step, at: usize) -> bool {
    step.shape(at).is_some_and(|shape| shape.len() == 1)
}

/// Slices a list with Python semantics.
fn range(all: &[Size], start: i64, end: i64) -> Vec<Size> {
    let length = all.len() as i64;
    let resolve = |at: i64| (if at < 0 { at + length } else { at }).clamp(0, length) as usize;
    all.get(resolve(start)..resolve(end))
        .unwrap_or_default()
        .to_vec()
}

fn elementwise(step: &Step) -> Option<Vec<Size>> {
    let operand =
        |at| (step.elements(at)).filter(|_| step.shape(at).is_some_and(|shape| shape.len() < 2));
    let operands: Vec<_> = (0..step.inputs.len()).map(operand).collect::<Option<_>>()?;
    let lengths = operands.iter().map(|all| all.len());
    let length = lengths.filter(|length| *length != 1).min().unwrap_or(1);
    let element = |at: usize| {
        let operands = operands.iter().map(|all| all[at % all.len()]);
        combine(step, &operands.collect::<Vec<_>>())
    };
    (0..length).map(element).collect()
}

fn combine(step: &Step, operands: &[Size]) -> Option<Size> {
    use Size::{Fixed, Rows};
    Some(match (step.node.operator, operands) {
        ("Add", [Fixed(a), Fixed(b)]) => Fixed(a.checked_add(*b)?),
        ("Sub", [Fixed(a), Fixed(b)]) => Fixed(a.checked_sub(*b)?),
        ("Mul", [Fixed(a), Fixed(b)]) => Fixed(a.checked_mul(*b)?),
        ("Mul", [Rows(_), Fixed(1..)] | [Fixed(1..), Rows(_)]) => step.symbols.rows(),
        ("Equal", [Fixed(a), Fixed(b)]) => Fixed((a == b).into()),
        ("Equal", [Rows(_), Fixed(..0)] | [Fixed(..0), Rows(_)]) => Fixed(0),
        ("Where", [Fixed(0), _, chosen] | [Fixed(_), chosen, _]) => *chosen,
        _ if operands.iter().any(Size::is_rows) => return None,
        _ => step.symbols.open(),
    })
}
