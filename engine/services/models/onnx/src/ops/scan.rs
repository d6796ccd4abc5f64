//! The `Scan` operator, forward along the first axis only. Converters use it for nearest-neighbour distances.

use crate::{
    budget::RunError,
    kernel::{Built, Call, Kernel, Site, Types, malformed, unsupported},
    plan::Plan,
    values::tensor,
};
use holdfast_tensor::{Data, Tensor};

pub fn scan(site: &Site) -> Built {
    let node = site.node;
    for form in [
        "input_axes",
        "input_directions",
        "output_axes",
        "output_directions",
    ] {
        if node
            .ints(&format!("scan_{form}"))?
            .iter()
            .any(|value| *value != 0)
        {
            return unsupported(&format!("`scan_{form}`"));
        }
    }
    if site.settings.opset < 9 {
        return unsupported("the opset 8 form");
    }
    let inputs = (0..site.inputs.len()).map(|at| site.input(at, Types::Any));
    let inputs = inputs.collect::<Result<Vec<_>, _>>()?;
    let scanned = node.int("num_scan_inputs").filter(|count| *count > 0);
    let states = scanned.and_then(|count| inputs.len().checked_sub(count as usize));
    let (Some(states), [body]) = (states, &node.subgraphs[..]) else {
        return malformed("a body and at least one scan input are required");
    };
    let plan = Plan::new(body, &inputs, site.settings, site.budget)?;
    let types = plan.types();
    if body.inputs.len() != inputs.len() || !types.starts_with(&inputs[..states]) {
        return malformed("the body does not match the inputs");
    }
    let cost = (plan.cost).saturating_mul(site.constant(states).map_or(1, Tensor::rows));
    Ok(Kernel::multi(types, move |call| run(&plan, states, call)).costing(cost))
}

fn run(body: &Plan, states: usize, call: &Call) -> Result<Vec<Tensor>, RunError> {
    let inputs = call.all()?;
    let budget = call.budget;
    let (first, scanned) = inputs.split_at(states);
    let turns = scanned[0].rows();
    if turns == 0 || scanned.iter().any(|x| x.shape().first() != Some(&turns)) {
        let reason = "the scanned inputs must have the same number of rows, and at least one";
        return Err(RunError::Value(reason.into()));
    }
    let mut values: Vec<Tensor> = first.iter().map(|state| (*state).clone()).collect();
    // For each scan output, the shape of one iteration's result and the elements of all iterations.
    let mut stacks: Vec<(Vec<usize>, Data)> = Vec::new();
    for turn in 0..turns {
        for x in scanned {
            budget.spend(1, 100 + x.row_len())?;
            let row = x.slice(turn..turn + 1).into_parts().1;
            values.push(tensor(x.row_shape().to_vec(), row)?);
        }
        values = body.run(&values, budget)?;
        budget.spend(values.len(), 100)?;
        values[..states]
            .iter()
            .for_each(|state| budget.release(state));
        for (at, result) in values.drain(states..).enumerate() {
            match stacks.get_mut(at) {
                None => stacks.push(result.into_parts()),
                Some((shape, all)) if shape == result.shape() => {
                    all.extend_from(result.data(), 0..result.data().len());
                }
                Some(_) => {
                    return Err(RunError::Value(
                        "the body's outputs differ in shape between iterations".into(),
                    ));
                }
            }
        }
    }
    for (shape, all) in stacks {
        let stack = tensor([&[turns], &shape[..]].concat(), all)?;
        budget.release(&stack);
        values.push(stack);
    }
    Ok(values)
}
