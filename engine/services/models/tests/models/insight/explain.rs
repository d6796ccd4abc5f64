use crate::insight::{floats, normal, spec, texts};
use holdfast_models::insight::{Contribution, PredictionExplanation, explain};
use holdfast_tensor::{Data, Failed, Model, Signature, Tensor};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use std::sync::Mutex;

/// A model with the input `x`, the text output `label`, and the output `y`, which holds f(x) and its negative.
struct Formula {
    signature: Signature,
    formula: fn(&[f64]) -> f64,
    batches: Mutex<Vec<usize>>,
}

impl Formula {
    fn new(formula: fn(&[f64]) -> f64) -> Self {
        let mut signature = Signature {
            inputs: vec![spec("x", &floats(1, []))],
            outputs: vec![spec("label", &texts([""])), spec("y", &floats(1, []))],
        };
        signature.outputs[1].labels = vec!["up".to_owned(), "down".to_owned()];
        Formula {
            signature,
            formula,
            batches: Mutex::default(),
        }
    }

    /// Explains `y[up]`, and checks the sum, the order, the budget and the batches.
    fn explain(&self, row: &[f64], background: &[f64], budget: usize) -> PredictionExplanation {
        let [item, reference] =
            [row, background].map(|all| [floats(row.len(), all.iter().copied())]);
        let found = explain(self, &[], &item, &reference, Some("up"), budget).unwrap();
        let sum: f64 = found
            .contributions
            .iter()
            .map(|item| item.contribution)
            .sum();
        assert!((found.base + sum - found.value).abs() < 1e-9, "{found}");
        assert!(
            found
                .contributions
                .is_sorted_by_key(|item| -item.contribution.abs())
        );
        let batches = std::mem::take(&mut *self.batches.lock().unwrap());
        assert!(batches.iter().sum::<usize>() <= budget);
        assert!(
            batches
                .iter()
                .all(|rows| *rows <= 1024 && rows * row.len() * 8 < 4_300_000)
        );
        found
    }
}

impl Model for Formula {
    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        let x = &inputs[0];
        let rows = inputs[0].rows();
        let Data::F64(values) = x.data() else {
            panic!("the input has another type")
        };
        assert!(self.signature.inputs[0].fits(x.shape()));
        self.batches.lock().unwrap().push(rows);
        let y = values
            .chunks(x.row_len())
            .map(self.formula)
            .flat_map(|y| [y, -y]);
        Ok(vec![texts(vec!["up"; rows]), floats(2, y)])
    }
}

fn normals(count: usize, seed: u64) -> Vec<f64> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    (0..count).map(|_| normal(&mut random)).collect()
}

fn of(found: &PredictionExplanation, at: usize) -> &Contribution {
    let name = format!("x[{at}]");
    found
        .contributions
        .iter()
        .find(|contribution| contribution.name == name)
        .unwrap()
}

#[test]
fn linear_model_contribution_is_weight_times_deviation_from_mean() {
    let model = Formula::new(|x| {
        x.iter()
            .enumerate()
            .map(|(at, x)| (at % 5) as f64 * x)
            .sum()
    });
    for (width, rows, is_exact) in [(6, 50, true), (40, 50, false), (700, 2, false)] {
        let row = normals(width, 1);
        let background = normals(width * rows, 2);
        let found = model.explain(&row, &background, 10_000);
        assert_eq!(found.is_exact, is_exact);
        for (at, x) in row.iter().enumerate() {
            let mean = background[at..].iter().step_by(width).sum::<f64>() / rows as f64;
            let contribution = of(&found, at);
            assert!((contribution.contribution - (at % 5) as f64 * (x - mean)).abs() < 1e-9);
            assert!(contribution.error < 1e-9);
        }
    }
}

#[test]
fn product_model_contributions_match_closed_form_shapley_values() {
    let model = Formula::new(|x| x[0] * x[1] * x[2]);
    let found = model.explain(&[2.0, 3.0, 5.0, 9.0], &[1.0; 4], 16);
    assert!(found.is_exact && found.base == 1.0 && found.value == 30.0);
    for (at, [a, b, c]) in [[2.0, 3.0, 5.0], [3.0, 2.0, 5.0], [5.0, 2.0, 3.0]]
        .into_iter()
        .enumerate()
    {
        let expected = (a - 1.0) * (1.0 / 3.0 + (b + c) / 6.0 + b * c / 3.0);
        assert!((of(&found, at).contribution - expected).abs() < 1e-12);
    }
    assert_eq!(of(&found, 3).contribution, 0.0);
}

#[test]
fn sampled_estimates_are_deterministic_with_calibrated_errors() {
    let model = Formula::new(|x| libm::tanh(x.iter().sum()) + (x[0] * x[1] * x[2]).max(x[3]));
    for budget in [1000, 6000] {
        let mut scores = Vec::new();
        for seed in 0..40 {
            let row = normals(9, seed);
            let background = normals(9 * 30, 100 + seed);
            let exact = model.explain(&row, &background, 1 << 20);
            let sampled = model.explain(&row, &background, budget);
            assert!(exact.is_exact && !sampled.is_exact);
            assert_eq!(sampled, model.explain(&row, &background, budget));
            scores.extend((0..9).map(|at| {
                (of(&sampled, at).contribution - of(&exact, at).contribution)
                    / of(&sampled, at).error
            }));
        }
        let count = scores.len() as f64;
        let spread = (scores.iter().map(|score| score * score).sum::<f64>() / count).sqrt();
        let covered = scores.iter().filter(|score| score.abs() < 2.0).count() as f64 / count;
        println!("budget {budget}: spread {spread:.2}, {covered:.3} within two errors");
        assert!((0.85..1.2).contains(&spread) && covered > 0.91);
    }
}

#[test]
fn budget_is_respected_and_background_is_sampled_evenly() {
    let model = Formula::new(|x| x[0]);
    for width in 1..7 {
        for budget in (85..400).step_by(7) {
            model.explain(&normals(width, 1), &normals(width * 20, 2), budget);
        }
    }
    let sorted: Vec<f64> = (0..10_000).map(f64::from).collect();
    for budget in [11, usize::MAX] {
        assert!((model.explain(&[0.5], &sorted, budget).base - 5000.0).abs() < 60.0);
    }
    assert_eq!(model.explain(&[1.0; 500], &[1.0; 1000], 5).base, 1.0);
}

#[test]
fn a_model_with_a_fixed_first_dimension_runs_row_by_row() {
    let mut model = Formula::new(|x| x[0] + x[1]);
    model.signature.inputs[0].shape = Some(vec![1, 2]);
    assert_eq!(
        model.explain(&[1.0, 2.0], &[0.0; 6], 100).contributions[0].contribution,
        2.0
    );
}

#[test]
fn target_output_is_resolved_and_errors_identify_the_cause() {
    let model = Formula::new(|x| 1.0 / x[0]);
    let run = |row: Tensor, background: Tensor, target, budget| {
        explain(&model, &[], &[row], &[background], target, budget)
    };
    let row = || floats(1, [-2.0]);
    let background = || floats(1, [1.0]);
    for (target, expected) in [
        (None, "y[down]"),
        (Some("y"), "y[down]"),
        (Some("y[up]"), "y[up]"),
    ] {
        assert_eq!(
            run(row(), background(), target, 9).unwrap().target,
            expected
        );
    }
    let scalar = Tensor::new(Vec::new(), Data::F64(vec![1.0])).unwrap();
    for (result, expected) in [
        (
            run(row(), background(), Some("label"), 9),
            "one of `y[up]`, `y[down]`",
        ),
        (run(row(), background(), None, 0), "the budget is 0"),
        (
            run(floats(99, [1.0; 99]), floats(99, [2.0; 99]), None, 99),
            "at least 394 rows",
        ),
        (
            run(floats(1, [1.0; 2]), background(), None, 9),
            "exactly one row",
        ),
        (
            run(scalar.clone(), background(), None, 9),
            "exactly one row",
        ),
        (
            run(texts(["a"]), background(), None, 9),
            "the model expects",
        ),
        (run(row(), scalar, None, 9), "of the background"),
        (
            run(row(), floats(2, [1.0; 2]), None, 9),
            "of the background",
        ),
        (run(row(), floats(1, []), None, 9), "there are none"),
        (
            run(floats(1, [0.0]), background(), None, 9),
            "is inf for this row",
        ),
        (run(row(), floats(1, [0.0]), None, 9), "NaN or infinite"),
    ] {
        let result = result.unwrap_err();
        assert!(result.contains(expected), "{result}");
    }
}

/// Multiplies a price by the length of a text.
struct Letters(Signature);

impl Model for Letters {
    fn signature(&self) -> &Signature {
        &self.0
    }

    fn run(&self, inputs: &[Tensor]) -> Result<Vec<Tensor>, Failed> {
        let words = inputs[0].data();
        let prices = inputs[1].data();
        let costs =
            (0..words.len()).map(|at| words.show(at).len() as f64 * prices.number(at).unwrap());
        Ok(vec![floats(1, costs)])
    }
}

#[test]
fn string_inputs_get_contributions() {
    let row = [texts(["hello"]), floats(1, [2.0])];
    let model = Letters(Signature {
        inputs: vec![spec("word", &row[0]), spec("price", &row[1])],
        outputs: vec![spec("cost", &row[1])],
    });
    let background = [texts(["a", "abc"]), floats(1, [1.0, 1.0])];
    assert_eq!(
        explain(&model, &[], &row, &background, None, 100)
            .unwrap()
            .to_string(),
        "cost is 10.0000: a base of 2.0000 plus these exact contributions\n\n\
         feature  value  contribution  error\n\
         word     hello        4.5000      0\n\
         price        2        3.5000      0"
    );
}
