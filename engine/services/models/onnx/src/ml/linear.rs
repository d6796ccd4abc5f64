//! Linear models.

use super::scores::{Classes, Transform, both_sides};
use crate::{
    budget::RunError,
    dense::Dense,
    kernel::{Built, Call, Kernel, Site, Types, malformed},
    values::singles,
};
use holdfast_tensor::{DataType, ModelError};

fn weights(site: &Site, outputs: usize) -> Result<Dense, ModelError> {
    site.input(0, Types::Numbers)?;
    let all = site.node.list("coefficients")?;
    let bias = site.node.list("intercepts")?;
    let all = singles(&all);
    let bias = singles(&bias);
    if all.is_empty() || !all.len().is_multiple_of(outputs) || ![0, outputs].contains(&bias.len()) {
        return malformed(format!(
            "the coefficients and intercepts do not match {outputs} scores"
        ));
    }
    let inputs = all.len() / outputs;
    let weight = |input: usize, output: usize| all[output * inputs + input];
    let mut dense = Dense::new((inputs, outputs), &weight, site.settings, site.budget)
        .map_err(|error| ModelError::Unsupported(error.text()))?;
    dense.set_bias(&bias);
    Ok(dense)
}

fn scores(dense: &Dense, call: &Call) -> Result<Vec<f64>, RunError> {
    let x = call.input(0)?;
    let rows = super::rows(x, dense.inputs())?;
    let scores = dense.multiply(&singles(x.data()), rows, call.budget)?;
    Ok(scores.into_iter().map(f64::from).collect())
}

pub fn regressor(site: &Site) -> Built {
    let targets = site.node.int("targets").unwrap_or(1) as usize;
    let dense = weights(site, targets)?;
    let transform = Transform::of(site.node)?;
    let cost = dense.cost();
    let run = move |call: &Call| transform.apply(scores(&dense, call)?, targets, DataType::F32);
    Ok(Kernel::single(DataType::F32, run).costing(cost))
}

pub fn classifier(site: &Site) -> Built {
    let classes = Classes::of(site.node)?;
    let count = classes.labels.len();
    let has_one_score = count == 2 && site.node.list("intercepts")?.len() == 1;
    let dense = weights(site, if has_one_score { 1 } else { count })?;
    let cost = dense.cost() + 10 * count;
    let kernel = Kernel::multi(classes.types(), move |call| {
        let scores = scores(&dense, call)?;
        if !has_one_score {
            return classes.best(scores, call.budget);
        }
        let winners: Vec<u32> = scores.iter().map(|score| u32::from(*score > 0.0)).collect();
        let sum = f64::from(matches!(
            classes.transform,
            Transform::None | Transform::Probit
        ));
        classes.outputs(&winners, (both_sides(&scores, sum), 2), call.budget)
    });
    Ok(kernel.costing(cost))
}
