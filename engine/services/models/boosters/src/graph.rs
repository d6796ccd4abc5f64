//! Writes an ensemble as an ONNX graph.

use crate::{
    ensemble::{
        Child, Ensemble, Leaf, Link, MAX_COEFFICIENTS, MAX_WIDTH, Split, Test, Tree, View, ZERO,
    },
    error::ConvertError,
};
use holdfast_onnx::{
    Attribute::{self, Int, Ints},
    Writer,
};
use holdfast_tensor::{Data, DataType, Spec, Tensor, categories::CATEGORIES_KEY};

const INPUT: &str = "input";
const OUTPUT: &str = "prediction";
/// The ONNX code of INT64.
const INT64: i64 = 7;

struct Graph<'a> {
    ensemble: &'a Ensemble,
    out: Writer,
}

pub fn write(ensemble: &Ensemble, library: &str) -> Result<Vec<u8>, ConvertError> {
    check(ensemble)?;
    let out = Writer::default();
    let mut graph = Graph { ensemble, out };
    let is_linear = leaves(ensemble).any(|leaf| leaf.linear.is_some());
    let targets = ensemble.base.len();
    let mut scores = if is_linear {
        graph.linear_scores()?
    } else {
        graph.trees(targets, |_, tree, _, leaf| (tree.target, leaf.value))
    };
    if ensemble.scale != 1.0 {
        scores = graph.with("Mul", &scores, &[ensemble.scale]);
    }
    if ensemble.base.iter().any(|base| *base != 0.0) {
        scores = graph.with("Add", &scores, &ensemble.base);
    }
    let result = graph.link(&scores);

    let mut out = graph.out;
    let shape = match (ensemble.link, targets) {
        (Link::Class, _) | (_, 1) => vec![-1],
        _ => vec![-1, targets as i64],
    };
    let sizes = out.ints(&shape);
    out.node("Reshape", &[&result, &sizes], &[OUTPUT], &[]);
    let spec = |name: &str, shape| Spec {
        name: name.to_owned(),
        datatype: ensemble.datatype,
        shape: Some(shape),
        labels: Vec::new(),
    };
    out.output(&spec(OUTPUT, shape));
    let mut metadata = vec![(
        "feature_names",
        serde_json::json!(ensemble.names).to_string(),
    )];
    if !ensemble.categories.features.is_empty() {
        let categories = serde_json::json!(ensemble.categories);
        metadata.push((CATEGORIES_KEY, categories.to_string()));
    }
    Ok(out.into_file(
        &spec(INPUT, vec![-1, ensemble.features as i64]),
        library,
        &metadata,
    ))
}

fn leaves(ensemble: &Ensemble) -> impl Iterator<Item = &Leaf> {
    ensemble.trees.iter().flat_map(|tree| &tree.leaves)
}

/// Checks every index. The runtime rejects cycles.
fn check(ensemble: &Ensemble) -> Result<(), ConvertError> {
    let Ensemble {
        features,
        names,
        base,
        ..
    } = ensemble;
    if ensemble.trees.is_empty() || !(1..=MAX_WIDTH).contains(features) {
        return Err(ConvertError::InvalidSize);
    }
    if !names.is_empty() && names.len() != *features {
        return Err(ConvertError::NameCount {
            names: names.len(),
            features: *features,
        });
    }
    if (ensemble.categories.features.iter()).any(|feature| feature.index >= *features) {
        return Err(ConvertError::UnknownFeature);
    }
    for (at, tree) in ensemble.trees.iter().enumerate() {
        let exists = |child| match child {
            Child::Split(at) => at < tree.splits.len(),
            Child::Leaf(at) => at < tree.leaves.len(),
        };
        let is_valid =
            |split: &Split| split.feature < *features && exists(split.yes) && exists(split.no);
        let mut terms = tree
            .leaves
            .iter()
            .flat_map(|leaf| &leaf.linear)
            .flat_map(|(_, terms)| terms);
        if tree.target >= base.len()
            || tree.leaves.is_empty()
            || !tree.splits.iter().all(is_valid)
            || terms.any(|(feature, _)| feature >= features)
        {
            return Err(ConvertError::IndexOutOfRange { at });
        }
    }
    Ok(())
}

impl Graph<'_> {
    fn data(&self, all: &[f64]) -> Data {
        match self.ensemble.datatype {
            DataType::F32 => Data::F32(all.iter().map(|value| *value as f32).collect()),
            _ => Data::F64(all.to_vec()),
        }
    }

    fn floats(&mut self, shape: &[usize], all: &[f64]) -> String {
        let data = self.data(all);
        self.out.constant(shape, data)
    }

    fn apply(&mut self, operator: &str, inputs: &[&str]) -> String {
        self.out.apply(operator, inputs, &[])
    }

    /// Applies a binary operator whose second operand is a constant list.
    fn with(&mut self, operator: &str, x: &str, constant: &[f64]) -> String {
        let constant = self.floats(&[constant.len()], constant);
        self.apply(operator, &[x, &constant])
    }

    fn reshape(&mut self, x: &str, shape: &[i64]) -> String {
        let shape = self.out.ints(shape);
        self.apply("Reshape", &[x, &shape])
    }

    fn sum(&mut self, x: &str, axis: i64) -> String {
        let axes = self.out.ints(&[axis]);
        self.out
            .apply("ReduceSum", &[x, &axes], &[Int("keepdims", 0)])
    }

    fn view(&mut self, view: View) -> String {
        match view {
            View::Plain => INPUT.to_owned(),
            View::Floor => self.apply("Floor", &[INPUT]),
            View::Truncated => {
                let sign = self.apply("Sign", &[INPUT]);
                let magnitude = self.apply("Abs", &[INPUT]);
                let integer = self.apply("Floor", &[&magnitude]);
                self.apply("Mul", &[&sign, &integer])
            }
            View::ZeroIsMissing => {
                let magnitude = self.apply("Abs", &[INPUT]);
                let missing = self.floats(&[], &[f64::NAN]);
                let is_zero = self.with("LessOrEqual", &magnitude, &[ZERO]);
                self.apply("Where", &[&is_zero, &missing, INPUT])
            }
        }
    }

    /// Adds the trees. `vote` maps a tree and a leaf, each after its index in the ensemble, to a target and a weight.
    fn trees(
        &mut self,
        targets: usize,
        vote: impl Fn(usize, &Tree, usize, &Leaf) -> (usize, f64),
    ) -> String {
        let ensemble = self.ensemble;
        let mut views = vec![View::Plain];
        let mut roots = vec![];
        let mut features = vec![];
        let mut modes = vec![];
        let mut missing = vec![];
        let mut thresholds = vec![];
        let mut members = vec![];
        let mut aims = vec![];
        let mut weights = vec![];
        let mut ids = [vec![], vec![]];
        let mut are_leaves = [vec![], vec![]];
        // ONNX has no tree without a split.
        let stump = [Split {
            feature: 0,
            view: View::Plain,
            test: Test::AtMost(0.0),
            takes_missing: false,
            yes: Child::Leaf(0),
            no: Child::Leaf(0),
        }];
        for (index, tree) in ensemble.trees.iter().enumerate() {
            let first_split = modes.len();
            let first_leaf = weights.len();
            roots.push(first_split as i64);
            for split in if tree.splits.is_empty() {
                &stump[..]
            } else {
                &tree.splits
            } {
                let view = views
                    .iter()
                    .position(|view| *view == split.view)
                    .unwrap_or(views.len());
                views.extend((view == views.len()).then_some(split.view));
                features.push((view * ensemble.features + split.feature) as i64);
                missing.push(i64::from(split.takes_missing));
                let (mode, threshold) = match &split.test {
                    Test::AtMost(threshold) => (0, *threshold),
                    Test::Below(threshold) => (1, *threshold),
                    Test::OneOf(set) => {
                        members.extend(set.iter().chain([&f64::NAN]));
                        (6, 0.0)
                    }
                };
                modes.push(mode);
                thresholds.push(threshold);
                for (side, child) in [split.yes, split.no].into_iter().enumerate() {
                    let (Child::Split(at) | Child::Leaf(at)) = child;
                    let is_leaf = matches!(child, Child::Leaf(_));
                    ids[side].push((at + if is_leaf { first_leaf } else { first_split }) as i64);
                    are_leaves[side].push(i64::from(is_leaf));
                }
            }
            for leaf in &tree.leaves {
                let (target, weight) = vote(index, tree, weights.len(), leaf);
                aims.push(target as i64);
                weights.push(weight);
            }
        }

        let views = Vec::from_iter(views.into_iter().map(|view| self.view(view)));
        let input = match &views[..] {
            [plain] => plain.clone(),
            _ => self.out.apply(
                "Concat",
                &Vec::from_iter(views.iter().map(String::as_str)),
                &[Int("axis", 1)],
            ),
        };
        let list = |data: Data| Tensor::new(vec![data.len()], data).expect("a list has its length");
        let [thresholds, members, weights] =
            [thresholds, members, weights].map(|all| list(self.data(&all)));
        let attributes = [
            Int("n_targets", targets as i64),
            Ints("tree_roots", &roots),
            Ints("nodes_featureids", &features),
            Attribute::Tensor("nodes_modes", &list(Data::U8(modes))),
            Attribute::Tensor("nodes_splits", &thresholds),
            Attribute::Tensor("membership_values", &members),
            Ints("nodes_missing_value_tracks_true", &missing),
            Ints("nodes_truenodeids", &ids[0]),
            Ints("nodes_trueleafs", &are_leaves[0]),
            Ints("nodes_falsenodeids", &ids[1]),
            Ints("nodes_falseleafs", &are_leaves[1]),
            Ints("leaf_targetids", &aims),
            Attribute::Tensor("leaf_weights", &weights),
        ];
        self.out
            .apply("ai.onnx.ml.TreeEnsemble", &[&input], &attributes)
    }

    /// Finds each tree's leaf, evaluates its linear model, and sums the results. Trees take turns among the targets.
    fn linear_scores(&mut self) -> Result<String, ConvertError> {
        let ensemble = self.ensemble;
        let trees = ensemble.trees.len();
        let targets = ensemble.base.len();
        let count = leaves(ensemble).count();
        let widths = leaves(ensemble)
            .flat_map(|leaf| &leaf.linear)
            .map(|(_, terms)| terms.len());
        let width = widths.max().unwrap_or(0).max(1);
        if count.saturating_mul(width) > MAX_COEFFICIENTS {
            return Err(ConvertError::TooManyCoefficients);
        }
        // Unused terms read an extra column of zeros.
        let mut columns = vec![ensemble.features as i64; count * width];
        let mut coefficients = vec![0.0; count * width];
        let mut constants = Vec::new();
        let mut fallbacks = Vec::new();
        for (index, leaf) in leaves(ensemble).enumerate() {
            fallbacks.push(leaf.value);
            constants.push(
                leaf.linear
                    .as_ref()
                    .map_or(leaf.value, |(constant, _)| *constant),
            );
            for (at, (feature, coefficient)) in
                (index * width..).zip(leaf.linear.iter().flat_map(|(_, terms)| terms))
            {
                (columns[at], coefficients[at]) = (*feature as i64, *coefficient);
            }
        }
        let tables = [
            self.out.constant(&[count, width], Data::I64(columns)),
            self.floats(&[count, width], &coefficients),
            self.floats(&[count], &constants),
            self.floats(&[count], &fallbacks),
        ];

        let found = self.trees(trees, |tree, _, leaf, _| (tree, leaf as f64));
        let found = self.out.apply("Cast", &[&found], &[Int("to", INT64)]);
        let [columns, coefficients, constants, fallbacks] =
            tables.map(|table| self.apply("Gather", &[&table, &found]));
        let pads = self.out.ints(&[0, 0, 0, 1]);
        let columns = self.reshape(&columns, &[0, (trees * width) as i64]);
        let padded = self.apply("Pad", &[INPUT, &pads]);
        let values = self
            .out
            .apply("GatherElements", &[&padded, &columns], &[Int("axis", 1)]);
        let values = self.reshape(&values, &[0, trees as i64, width as i64]);
        let terms = self.apply("Mul", &[&values, &coefficients]);
        let sums = self.sum(&terms, 2);
        let sums = self.apply("Add", &[&sums, &constants]);
        let is_missing = self.apply("IsNaN", &[&sums]);
        let results = self.apply("Where", &[&is_missing, &fallbacks, &sums]);
        let results = self.reshape(&results, &[0, (trees / targets) as i64, targets as i64]);
        Ok(self.sum(&results, 1))
    }

    fn link(&mut self, scores: &str) -> String {
        match self.ensemble.link {
            Link::Identity => scores.to_owned(),
            Link::Exp => self.apply("Exp", &[scores]),
            Link::Softplus => self.apply("Softplus", &[scores]),
            Link::Softmax => self.apply("Softmax", &[scores]),
            Link::Logistic(factor) => {
                let scaled = self.with("Mul", scores, &[factor]);
                self.apply("Sigmoid", &[&scaled])
            }
            Link::Square => {
                let magnitudes = self.apply("Abs", &[scores]);
                self.apply("Mul", &[scores, &magnitudes])
            }
            Link::Class => {
                let class = self.out.apply("ArgMax", &[scores], &[Int("axis", 1)]);
                self.apply("CastLike", &[&class, scores])
            }
            Link::Step => {
                let is_positive = self.with("Greater", scores, &[0.0]);
                self.apply("CastLike", &[&is_positive, scores])
            }
        }
    }
}
