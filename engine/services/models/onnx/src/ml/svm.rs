//! Support vector machines, computed in double precision.

use super::scores::{Classes, Transform, both_sides, winner};
use crate::{
    activation::logistic,
    budget::RunError,
    file::Node,
    kernel::{Built, Call, Kernel, Site, Types, malformed},
    values::floats,
};
use holdfast_tensor::{DataType, ModelError, Tensor};

/// The maximum number of iterations for probability estimation.
const MAX_ROUNDS: usize = 100;

#[derive(Clone, Copy)]
enum Form {
    Linear,
    Polynomial,
    Radial,
    Sigmoid,
}

/// Support vectors and their kernel function.
struct Vectors {
    all: Vec<f64>,
    features: usize,
    form: Form,
    /// Gamma, the constant term, and the degree.
    parameters: [f64; 3],
}

impl Vectors {
    /// Reads `count` support vectors. If `count` is 0, reads the coefficients as the `planes` vectors of a linear
    /// model.
    fn of(site: &Site, count: usize, planes: usize) -> Result<Vectors, ModelError> {
        site.input(0, Types::Numbers)?;
        let node = site.node;
        let form = match node.text("kernel_type").filter(|_| count > 0) {
            None | Some(b"LINEAR") => Form::Linear,
            Some(b"POLY") => Form::Polynomial,
            Some(b"RBF") => Form::Radial,
            Some(b"SIGMOID") => Form::Sigmoid,
            Some(_) => return malformed("unknown `kernel_type`"),
        };
        let (all, count) = match count {
            0 => (node.floats("coefficients")?, planes),
            _ => (node.floats("support_vectors")?, count),
        };
        if all.is_empty() || !all.len().is_multiple_of(count) {
            return malformed(format!(
                "{} numbers cannot be divided into {count} vectors",
                all.len()
            ));
        }
        let parameters = node.floats("kernel_params")?.first_chunk().copied();
        Ok(Vectors {
            features: all.len() / count,
            all,
            form,
            parameters: parameters.unwrap_or_default(),
        })
    }

    /// Returns the estimated cost in nanoseconds per row.
    fn cost(&self) -> usize {
        self.all.len() + 10 * (self.all.len() / self.features)
    }

    fn compare(&self, row: &[f64], vector: &[f64]) -> f64 {
        let ([gamma, constant, degree], pairs) = (self.parameters, row.iter().zip(vector));
        let dot = || pairs.clone().map(|(a, b)| a * b).sum::<f64>();
        let distance = || pairs.clone().map(|(a, b)| (a - b) * (a - b)).sum::<f64>();
        match self.form {
            Form::Linear => dot(),
            Form::Polynomial => libm::pow(gamma * dot() + constant, degree),
            Form::Radial => libm::exp(-gamma * distance()),
            Form::Sigmoid => libm::tanh(gamma * dot() + constant),
        }
    }

    /// Passes each row's kernel values to `visit`, which costs `steps` steps and produces `width` scores per row.
    fn each_row(
        &self,
        call: &Call,
        (steps, width): (usize, usize),
        visit: &mut dyn FnMut(&[f64]),
    ) -> Result<(), RunError> {
        let x = call.input(0)?;
        let rows = super::rows(x, self.features)?;
        call.budget.reserve(&[rows, width])?;
        call.budget.spend(rows, self.cost().saturating_add(steps))?;
        let mut values = Vec::new();
        for row in floats(x.data()).chunks(self.features) {
            values.clear();
            values.extend((self.all.chunks(self.features)).map(|vector| self.compare(row, vector)));
            visit(&values);
        }
        Ok(())
    }
}

fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).fold(0.0, |sum, (a, b)| sum + a * b)
}

fn first_rho(node: &Node) -> Result<f64, ModelError> {
    let rho = node.floats("rho")?;
    rho.first()
        .copied()
        .map_or_else(|| malformed("`rho` is missing"), Ok)
}

pub fn regressor(site: &Site) -> Built {
    let node = site.node;
    let count = node.int("n_supports").unwrap_or(0) as usize;
    let vectors = Vectors::of(site, count, 1)?;
    let rho = first_rho(node)?;
    let weights = if count > 0 {
        node.floats("coefficients")?
    } else {
        vec![1.0]
    };
    if weights.len() != count.max(1) {
        return malformed("a coefficient is required for each support vector");
    }
    let transform = Transform::of(node)?;
    let is_one_class = node.flag("one_class");
    let cost = vectors.cost();
    let kernel = Kernel::single(DataType::F32, move |call| {
        let mut scores = Vec::new();
        vectors.each_row(call, (count, 1), &mut |values| {
            let score = dot(values, &weights) + rho;
            let side = if score > 0.0 { 1.0 } else { -1.0 };
            scores.push(if is_one_class { side } else { score });
        })?;
        transform.apply(scores, 1, DataType::F32)
    });
    Ok(kernel.costing(cost))
}

/// A one-vs-one classifier, in which each pair of classes votes.
struct Pairwise {
    classes: Classes,
    vectors: Vectors,
    /// The start offset of each class's vectors, followed by the end offset of the last.
    starts: Vec<usize>,
    /// A matrix with one row fewer than there are classes, and one weight per vector in each row.
    weights: Vec<f64>,
    rho: Vec<f64>,
    /// The Platt scaling slope and offset for each pair; empty without probabilities.
    scaling: Vec<(f64, f64)>,
}

impl Pairwise {
    fn pairs(&self) -> impl Iterator<Item = (usize, usize)> + use<> {
        let count = self.classes.labels.len();
        (0..count).flat_map(move |a| (a + 1..count).map(move |b| (a, b)))
    }

    /// Returns the decision value for two classes. A positive value votes for the first.
    fn decide(&self, values: &[f64], (a, b): (usize, usize), rho: f64) -> f64 {
        let part = |class: usize, row: usize| {
            let vectors = self.starts[class]..self.starts[class + 1];
            dot(
                &values[vectors.clone()],
                &self.weights[row * values.len()..][vectors],
            )
        };
        part(a, b - 1) + part(b, a) + rho
    }

    /// Couples pairwise probabilities into class probabilities, using the second method of Wu, Lin and Weng (2004).
    ///
    /// Uses LIBSVM's stopping criterion, so that the results match the trained model.
    fn couple(&self, decisions: &[f64]) -> Vec<f64> {
        let count = self.classes.labels.len();
        let mut q = vec![0.0; count * count];
        for ((a, b), (decision, scale)) in self.pairs().zip(decisions.iter().zip(&self.scaling)) {
            let wins = logistic(-(decision * scale.0 + scale.1)).clamp(1e-7, 1.0 - 1e-7);
            let loses = 1.0 - wins;
            q[a * count + a] += loses * loses;
            q[b * count + b] += wins * wins;
            (q[a * count + b], q[b * count + a]) = (-wins * loses, -wins * loses);
        }
        let mut p = vec![1.0 / count as f64; count];
        let times_q = |p: &[f64]| -> Vec<f64> { q.chunks(count).map(|row| dot(row, p)).collect() };
        for _ in 0..MAX_ROUNDS {
            let mut qp = times_q(&p);
            let level = dot(&p, &qp);
            if qp
                .iter()
                .all(|value| (value - level).abs() < 0.005 / count as f64)
            {
                break;
            }
            for (class, row) in q.chunks(count).enumerate() {
                let step = (dot(&p, &qp) - qp[class]) / row[class];
                p[class] += step;
                p.iter_mut().for_each(|p| *p /= 1.0 + step);
                (qp.iter_mut().zip(row)).for_each(|(qp, q)| *qp = (*qp + step * q) / (1.0 + step));
            }
        }
        p
    }

    fn run(&self, call: &Call, width: usize) -> Result<Vec<Tensor>, RunError> {
        let count = self.classes.labels.len();
        let mut winners = Vec::new();
        let mut scores = Vec::new();
        let steps = self.weights.len() + 10 * self.rho.len() + MAX_ROUNDS * self.scaling.len();
        self.vectors.each_row(call, (steps, width), &mut |values| {
            let mut votes = vec![0.0; count];
            let mut decisions = Vec::new();
            for (pair, rho) in self.pairs().zip(&self.rho) {
                let decision = self.decide(values, pair, *rho);
                votes[if decision > 0.0 { pair.0 } else { pair.1 }] += 1.0;
                decisions.push(decision);
            }
            winners.push(winner(&votes));
            scores.extend(match (self.scaling.is_empty(), count) {
                (false, _) => self.couple(&decisions),
                (true, 2) => both_sides(&decisions, 0.0),
                (true, _) => decisions,
            });
        })?;
        self.classes.outputs(&winners, (scores, width), call.budget)
    }
}

pub fn classifier(site: &Site) -> Built {
    let node = site.node;
    let classes = Classes::of(site.node)?;
    let types = classes.types();
    let count = classes.labels.len();
    let mut starts = vec![0];
    let mut total = 0usize;
    for size in node.ints("vectors_per_class")? {
        total = total.saturating_add(size as usize);
        starts.push(total);
    }
    let vectors = Vectors::of(site, total, count)?;
    let cost = vectors.cost();
    if total == 0 {
        let rho = first_rho(node)?;
        let kernel = Kernel::multi(types, move |call| {
            let mut scores = Vec::new();
            let visit = &mut |values: &[f64]| scores.extend(values.iter().map(|value| value + rho));
            vectors.each_row(call, (count, count), visit)?;
            classes.best(scores, call.budget)
        });
        return Ok(kernel.costing(cost));
    }
    let slopes = node.floats("prob_a")?;
    let offsets = node.floats("prob_b")?;
    let weights = node.floats("coefficients")?;
    let rho = node.floats("rho")?;
    let pairs = count * (count - 1) / 2;
    if pairs == 0
        || (starts.len(), weights.len(), rho.len()) != (count + 1, (count - 1) * total, pairs)
        || ![(0, 0), (pairs, pairs)].contains(&(slopes.len(), offsets.len()))
    {
        return malformed(format!("the attributes do not match {count} classes"));
    }
    let width = super::score_count(node, count)?;
    let model = Pairwise {
        classes,
        vectors,
        starts,
        weights,
        rho,
        scaling: slopes.into_iter().zip(offsets).collect(),
    };
    Ok(Kernel::multi(types, move |call| model.run(call, width)).costing(cost))
}
