//! Reads XGBoost's JSON and UBJSON formats.

use crate::{
    ensemble::{Child, Ensemble, Leaf, Link, MAX_WIDTH, Split, Test, Tree, View},
    error::ConvertError,
    pandas, ubjson,
};
use holdfast_tensor::{
    DataType,
    categories::{Categories, Feature, Values},
};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The first key of a model in UBJSON, after its length.
const UBJSON_KEY: &[u8] = b"L\0\0\0\0\0\0\0\x07learner";

/// XGBoost writes its parameters as strings.
type Parameters = BTreeMap<String, String>;

#[derive(Deserialize)]
struct Document {
    learner: Learner,
}

#[derive(Deserialize)]
struct Learner {
    #[serde(default)]
    attributes: Parameters,
    #[serde(default)]
    feature_names: Vec<String>,
    #[serde(default)]
    feature_types: Vec<String>,
    gradient_booster: Booster,
    learner_model_param: Parameters,
    objective: Objective,
}

#[derive(Deserialize)]
struct Objective {
    name: String,
}

#[derive(Deserialize)]
struct Booster {
    name: String,
    #[serde(default)]
    model: Forest,
    /// The trees of DART.
    gbtree: Option<Box<Booster>>,
    #[serde(default)]
    weight_drop: Vec<f64>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Forest {
    trees: Vec<StoredTree>,
    /// The target of each tree.
    tree_info: Vec<usize>,
    /// The index of the first tree of each iteration.
    iteration_indptr: Vec<usize>,
    gbtree_model_param: Parameters,
    weight_drop: Vec<f64>,
    /// The categories of a data frame, from version 3.1 on.
    cats: Option<StoredCategories>,
}

#[derive(Deserialize)]
struct StoredCategories {
    /// The categories of each feature.
    enc: Vec<StoredList>,
}

/// A list of integers or, with offsets, of strings as in Arrow.
#[derive(Deserialize)]
struct StoredList {
    offsets: Option<Vec<usize>>,
    values: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct StoredTree {
    tree_param: Parameters,
    left_children: Vec<isize>,
    right_children: Vec<isize>,
    split_indices: Vec<usize>,
    /// The threshold of a split, or the value of a leaf.
    split_conditions: Vec<Option<f32>>,
    default_left: Vec<Flag>,
    categories: Vec<u32>,
    categories_nodes: Vec<usize>,
    categories_segments: Vec<usize>,
    categories_sizes: Vec<usize>,
}

/// A boolean, which versions from 1.6 on write as a number.
#[derive(Deserialize)]
#[serde(untagged)]
enum Flag {
    Number(u8),
    Bool(bool),
}

/// Whether a file starts like a model. XGBoost sorts its keys, so `learner` is the first.
pub fn is_model(file: &[u8]) -> bool {
    let Some(rest) = file.trim_ascii_start().strip_prefix(b"{") else {
        return false;
    };
    rest.trim_ascii_start().starts_with(b"\"learner\"") || rest.starts_with(UBJSON_KEY)
}

/// Replaces the bare `NaN` that XGBoost writes for the threshold of a categorical split.
fn without_nan(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    let mut rest = json;
    let mut is_quoted = false;
    while let Some(&byte) = rest.split_off_first() {
        match byte {
            b'N' if !is_quoted && rest.starts_with(b"aN") => {
                rest = &rest[2..];
                out.extend(b"null");
                continue;
            }
            b'\\' => {
                out.push(byte);
                out.extend(rest.split_off_first());
                continue;
            }
            b'"' => is_quoted = !is_quoted,
            _ => {}
        }
        out.push(byte);
    }
    out
}

fn count(parameters: &Parameters, key: &'static str) -> Result<usize, ConvertError> {
    let count = parameters
        .get(key)
        .map_or(Some(0), |text| text.parse().ok());
    count
        .filter(|count| *count <= MAX_WIDTH)
        .ok_or(ConvertError::InvalidParameter { key })
}

pub fn read(file: &[u8]) -> Result<Ensemble, ConvertError> {
    let json = match file {
        [b'{', b'L', ..] => ubjson::to_json(file).ok_or(ConvertError::Corrupt)?,
        _ => without_nan(file),
    };
    let Document { learner } = serde_json::from_slice(&json)?;
    let booster = &learner.gradient_booster;
    let parameters = &learner.learner_model_param;
    if !matches!(&*booster.name, "gbtree" | "dart") {
        return Err(ConvertError::UnsupportedBooster {
            name: booster.name.clone(),
        });
    }
    let forest = booster
        .gbtree
        .as_ref()
        .map_or(&booster.model, |inner| &inner.model);
    let weights = if booster.weight_drop.is_empty() {
        &forest.weight_drop
    } else {
        &booster.weight_drop
    };
    let targets = count(parameters, "num_class")?
        .max(count(parameters, "num_target")?)
        .max(1);
    let (link, to_score) = objective(&learner.objective.name)?;

    let mut used = forest.trees.len();
    let mut notes = Vec::new();
    if learner.attributes.contains_key("best_iteration") {
        let iterations = count(&learner.attributes, "best_iteration")? + 1;
        let trees_per_iteration =
            targets * count(&forest.gbtree_model_param, "num_parallel_tree")?.max(1);
        let best = forest
            .iteration_indptr
            .get(iterations)
            .copied()
            .unwrap_or(iterations.saturating_mul(trees_per_iteration));
        if best < used && learner.attributes.contains_key("scikit_learn") {
            used = best;
            notes.push(format!("the {iterations} iterations up to the best are used, as by the scikit-learn estimator"));
        } else if best < used {
            notes.push(format!("all iterations are used, as by `Booster.predict`, although the best was number {iterations}"));
        }
    }
    let tree = |(at, stored)| {
        let target = forest.tree_info.get(at);
        let weight = weights.get(at).unwrap_or(&1.0);
        tree(stored, *target.unwrap_or(&targets), *weight).map_err(|reason| ConvertError::Tree {
            at,
            reason: Box::new(reason),
        })
    };
    let trees: Vec<Tree> = forest.trees[..used]
        .iter()
        .enumerate()
        .map(tree)
        .collect::<Result<_, _>>()?;
    Ok(Ensemble {
        datatype: DataType::F32,
        features: count(parameters, "num_feature")?,
        trees,
        base: base(parameters, targets)?
            .into_iter()
            .map(to_score)
            .collect(),
        categories: categories(&learner, forest),
        names: learner.feature_names,
        scale: 1.0,
        link,
        notes,
    })
}

fn categories(learner: &Learner, forest: &Forest) -> Categories {
    let features = match &forest.cats {
        Some(stored) => (stored.enc.iter().enumerate())
            .filter(|(_, list)| !list.values.is_empty())
            .map(|(index, list)| Feature {
                index,
                values: list.decode(),
            })
            .collect(),
        // Without names, the training data was no data frame, so that values are codes.
        None if learner.feature_names.is_empty() => Vec::new(),
        None => (learner.feature_types.iter().enumerate())
            .filter(|(_, kind)| *kind == "c")
            .map(|(index, _)| Feature {
                index,
                values: None,
            })
            .collect(),
    };
    Categories {
        features,
        unknown_is_missing: false,
    }
}

impl StoredList {
    /// Returns `None` for a list that cannot be trusted. XGBoost 3.2 counts the offsets of strings in characters, and
    /// cuts off as many bytes as that misses, so only ASCII is intact.
    fn decode(&self) -> Option<Values> {
        let Some(offsets) = &self.offsets else {
            return pandas::values(&self.values);
        };
        let ascii = |value: &Value| u8::try_from(value.as_u64()?).ok().filter(u8::is_ascii);
        let bytes: Vec<u8> = self.values.iter().map(ascii).collect::<Option<_>>()?;
        let text = String::from_utf8(bytes).ok()?;
        let name = |bounds: &[usize]| text.get(bounds[0]..bounds[1]).map(str::to_owned);
        let names = offsets.windows(2).map(name).collect::<Option<_>>();
        names.map(Values::Names)
    }
}

/// Parses `base_score`, which is a number or, from version 3.1 on, a list with one for each target.
fn base(parameters: &Parameters, targets: usize) -> Result<Vec<f64>, ConvertError> {
    let items = parameters
        .get("base_score")
        .map_or("", |text| text.trim_matches(['[', ']']))
        .split(',');
    let numbers = items.map(|item| item.trim().parse::<f32>().ok().map(f64::from));
    match numbers.collect::<Option<Vec<f64>>>() {
        Some(all) if all.len() == targets => Ok(all),
        Some(all) if all.len() == 1 => Ok(vec![all[0]; targets]),
        _ => Err(ConvertError::InvalidParameter { key: "base_score" }),
    }
}

/// Turns `base_score` into a score.
type Inverse = fn(f64) -> f64;

fn objective(name: &str) -> Result<(Link, Inverse), ConvertError> {
    let link = match name {
        "reg:logistic" | "binary:logistic" => {
            return Ok((Link::Logistic(1.0), |p| libm::log(p / (1.0 - p))));
        }
        "count:poisson" | "reg:gamma" | "reg:tweedie" | "survival:cox" | "survival:aft" => {
            return Ok((Link::Exp, libm::log));
        }
        "reg:squarederror"
        | "reg:linear"
        | "reg:squaredlogerror"
        | "reg:pseudohubererror"
        | "reg:absoluteerror"
        | "reg:quantileerror"
        | "binary:logitraw"
        | "rank:pairwise"
        | "rank:ndcg"
        | "rank:map" => Link::Identity,
        "binary:hinge" => Link::Step,
        "multi:softmax" => Link::Class,
        "multi:softprob" => Link::Softmax,
        other => {
            return Err(ConvertError::UnsupportedObjective {
                name: other.to_owned(),
            });
        }
    };
    Ok((link, |score| score))
}

fn tree(stored: &StoredTree, target: usize, weight: f64) -> Result<Tree, ConvertError> {
    if count(&stored.tree_param, "size_leaf_vector")? > 1 {
        return Err(ConvertError::MultiOutputTree);
    }
    nodes(stored, target, weight).ok_or(ConvertError::InconsistentLists)
}

/// Collects the nodes that can be reached from the root. A pruned tree also has others.
fn nodes(stored: &StoredTree, target: usize, weight: f64) -> Option<Tree> {
    let mut sets = BTreeMap::new();
    let mut first = 0usize;
    for (at, node) in stored.categories_nodes.iter().enumerate() {
        // Segments must not overlap, or a small file could expand without limit.
        first = *stored
            .categories_segments
            .get(at)
            .filter(|start| **start >= first)?;
        let set = stored
            .categories
            .get(first..)?
            .get(..*stored.categories_sizes.get(at)?)?;
        sets.insert(*node, Vec::from_iter(set.iter().copied().map(f64::from)));
        first += set.len();
    }
    let condition = |node: usize| stored.split_conditions.get(node).copied()?.map(f64::from);
    let mut splits = Vec::new();
    let mut leaves = Vec::new();
    let mut queue = Vec::new();
    let mut visit = |node: isize, queue: &mut Vec<usize>| {
        let node = usize::try_from(node)
            .ok()
            .filter(|_| queue.len() < stored.left_children.len())?;
        if *stored.left_children.get(node)? >= 0 {
            queue.push(node);
            return Some(Child::Split(queue.len() - 1));
        }
        leaves.push(Leaf {
            value: condition(node)? * weight,
            linear: None,
        });
        Some(Child::Leaf(leaves.len() - 1))
    };
    visit(0, &mut queue)?;
    while let Some(&node) = queue.get(splits.len()) {
        let left = visit(stored.left_children[node], &mut queue)?;
        let right = visit(*stored.right_children.get(node)?, &mut queue)?;
        let goes_left = match stored.default_left.get(node)? {
            Flag::Number(number) => *number != 0,
            Flag::Bool(flag) => *flag,
        };
        let (view, test, takes_missing, yes, no) = match sets.remove(&node) {
            Some(set) => (View::Floor, Test::OneOf(set), !goes_left, right, left),
            None => (
                View::Plain,
                Test::Below(condition(node)?),
                goes_left,
                left,
                right,
            ),
        };
        splits.push(Split {
            feature: *stored.split_indices.get(node)?,
            view,
            test,
            takes_missing,
            yes,
            no,
        });
    }
    Some(Tree {
        splits,
        leaves,
        target,
    })
}
