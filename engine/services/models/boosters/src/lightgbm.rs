//! Reads LightGBM's text format: blocks of `key=value` lines, first the header and then one per tree.

use crate::{
    ensemble::{Child, Ensemble, Leaf, Link, MAX_WIDTH, Split, Test, Tree, View},
    error::ConvertError,
    pandas::{self, Observed},
};
use holdfast_tensor::{DataType, categories::Categories};
use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
};

/// The bits of a split's `decision_type`.
const CATEGORICAL: u8 = 1;
const DEFAULT_LEFT: u8 = 2;
const ZERO_IS_MISSING: u8 = 4;
const NAN_IS_MISSING: u8 = 8;

#[derive(Default)]
struct Block<'a>(BTreeMap<&'a str, &'a str>);

impl Block<'_> {
    /// Returns a list that must have `count` items. An empty one may be absent.
    fn list<T: FromStr>(&self, key: &'static str, count: usize) -> Result<Vec<T>, ConvertError> {
        let items = self.0.get(key).unwrap_or(&"").split_whitespace();
        let all = items
            .map(|item| item.parse().ok())
            .collect::<Option<Vec<T>>>();
        all.filter(|all| all.len() == count)
            .ok_or(ConvertError::ListLength { key, count })
    }

    fn number(&self, key: &'static str) -> Result<usize, ConvertError> {
        let number = self.list(key, 1)?[0];
        (number <= MAX_WIDTH)
            .then_some(number)
            .ok_or(ConvertError::TooLarge { key })
    }
}

pub fn is_model(file: &[u8]) -> bool {
    file.starts_with(b"tree\n") || file.starts_with(b"tree\r\n")
}

pub fn read(file: &[u8]) -> Result<Ensemble, ConvertError> {
    let text = String::from_utf8_lossy(file);
    let (text, trailer) = text
        .split_once("\nend of trees")
        .ok_or(ConvertError::Truncated)?;
    let mut blocks = vec![Block::default()];
    for line in text.lines() {
        match line.trim().split_once('=').unwrap_or((line.trim(), "")) {
            ("Tree", _) => blocks.push(Block::default()),
            (key, value) => drop(blocks.last_mut().map(|block| block.0.insert(key, value))),
        }
    }
    let header = &blocks[0];
    let blocks = &blocks[1..];
    let targets = header.number("num_tree_per_iteration")?;
    if targets == 0 || !blocks.len().is_multiple_of(targets) {
        return Err(ConvertError::IncompleteIteration);
    }
    let tree = |(at, block)| {
        tree(block, at % targets).map_err(|reason| ConvertError::Tree {
            at,
            reason: Box::new(reason),
        })
    };
    let trees: Vec<Tree> = blocks
        .iter()
        .enumerate()
        .map(tree)
        .collect::<Result<_, _>>()?;

    let mut names = Vec::from_iter(
        header
            .0
            .get("feature_names")
            .unwrap_or(&"")
            .split(' ')
            .map(str::to_owned),
    );
    if names
        .iter()
        .enumerate()
        .all(|(at, name)| name.is_empty() || *name == format!("Column_{at}"))
    {
        names.clear();
    }
    let iterations = (trees.len() / targets) as f64;
    Ok(Ensemble {
        datatype: DataType::F64,
        features: header.number("max_feature_idx")? + 1,
        names,
        categories: categories(header, trailer)?,
        trees,
        base: vec![0.0; targets],
        scale: if header.0.contains_key("average_output") {
            1.0 / iterations
        } else {
            1.0
        },
        link: link(header.0.get("objective").unwrap_or(&"custom"))?,
        notes: Vec::new(),
    })
}

/// Reads the categories that the Python package appends to the file.
fn categories(header: &Block, trailer: &str) -> Result<Categories, ConvertError> {
    let line = |prefix| trailer.lines().find_map(|line| line.strip_prefix(prefix));
    let lists: Option<Vec<_>> = serde_json::from_str(line("pandas_categorical:").unwrap_or("null"))
        .map_err(|_| ConvertError::PandasCategories)?;
    let Some(lists) = lists.filter(|lists| !lists.is_empty()) else {
        return Ok(Categories::default());
    };

    // Only the parameter tells whether a constant feature is categorical.
    let listed = line("[categorical_feature: ").unwrap_or_default();
    let listed = listed.trim_end_matches(']').split(',');
    let listed: BTreeSet<usize> = listed.filter_map(|index| index.parse().ok()).collect();
    let infos = header.0.get("feature_infos").unwrap_or(&"").split(' ');
    let observed =
        (infos.enumerate()).map(|(index, info)| Observed::parse(info, listed.contains(&index)));
    Ok(Categories {
        features: pandas::assign(&Vec::from_iter(observed), &lists),
        unknown_is_missing: true,
    })
}

/// Parses an objective with its options, such as `binary sigmoid:1`.
fn link(objective: &str) -> Result<Link, ConvertError> {
    let mut words = objective.split_whitespace();
    Ok(match words.next().unwrap_or_default() {
        "regression" | "regression_l1" | "huber" | "fair" | "quantile" | "mape"
            if words.any(|word| word == "sqrt") =>
        {
            Link::Square
        }
        "regression" | "regression_l1" | "huber" | "fair" | "quantile" | "mape" | "lambdarank"
        | "rank_xendcg" | "custom" => Link::Identity,
        "poisson" | "gamma" | "tweedie" => Link::Exp,
        "binary" | "multiclassova" => {
            let factor = words.find_map(|word| word.strip_prefix("sigmoid:")?.parse().ok());
            Link::Logistic(factor.ok_or(ConvertError::MissingSigmoid)?)
        }
        "cross_entropy" => Link::Logistic(1.0),
        "cross_entropy_lambda" => Link::Softplus,
        "multiclass" => Link::Softmax,
        other => {
            return Err(ConvertError::UnsupportedObjective {
                name: other.to_owned(),
            });
        }
    })
}

fn tree(block: &Block, target: usize) -> Result<Tree, ConvertError> {
    let count = block.number("num_leaves")?.saturating_sub(1);
    let features = block.list("split_feature", count)?;
    let thresholds = block.list::<f64>("threshold", count)?;
    let left = block.list("left_child", count)?;
    let right = block.list("right_child", count)?;
    let kinds = block.list::<u8>("decision_type", count)?;
    let mut sets = category_sets(block)?;
    let child = |at: isize| usize::try_from(at).map_or(Child::Leaf(!at as usize), Child::Split);
    let split = |at: usize| {
        let kind = kinds[at];
        let threshold = thresholds[at];
        let (view, test, takes_missing) = if kind & CATEGORICAL != 0 {
            let set = sets.get_mut(threshold as usize).and_then(Option::take);
            (
                View::Truncated,
                Test::OneOf(set.ok_or(ConvertError::MissingCategories)?),
                false,
            )
        } else if kind & ZERO_IS_MISSING != 0 {
            (
                View::ZeroIsMissing,
                Test::AtMost(threshold),
                kind & DEFAULT_LEFT != 0,
            )
        } else if kind & NAN_IS_MISSING != 0 {
            (
                View::Plain,
                Test::AtMost(threshold),
                kind & DEFAULT_LEFT != 0,
            )
        } else {
            // A feature that was never missing in training counts as zero if it is missing.
            (View::Plain, Test::AtMost(threshold), 0.0 <= threshold)
        };
        Ok(Split {
            feature: features[at],
            view,
            test,
            takes_missing,
            yes: child(left[at]),
            no: child(right[at]),
        })
    };
    let splits = (0..count).map(split).collect::<Result<_, ConvertError>>()?;
    Ok(Tree {
        splits,
        leaves: leaves(block, count + 1)?,
        target,
    })
}

/// Decodes the bit sets of a tree's categorical splits.
fn category_sets(block: &Block) -> Result<Vec<Option<Vec<f64>>>, ConvertError> {
    let bounds: Vec<usize> = match block.number("num_cat")? {
        0 => return Ok(Vec::new()),
        count => block.list("cat_boundaries", count + 1)?,
    };
    if !bounds.is_sorted() {
        return Err(ConvertError::UnsortedBoundaries);
    }
    let words: Vec<u32> = block.list("cat_threshold", bounds[bounds.len() - 1])?;
    let set = |bounds: &[usize]| {
        let words = &words[bounds[0]..bounds[1]];
        let members = (0..32 * words.len()).filter(|bit| words[bit / 32] >> (bit % 32) & 1 == 1);
        Some(members.map(|category| category as f64).collect())
    };
    Ok(bounds.windows(2).map(set).collect())
}

fn leaves(block: &Block, count: usize) -> Result<Vec<Leaf>, ConvertError> {
    let values = block.list("leaf_value", count)?.into_iter();
    let mut leaves = Vec::from_iter(values.map(|value| Leaf {
        value,
        linear: None,
    }));
    if block.0.get("is_linear") == Some(&"1") {
        let constants = block.list("leaf_const", count)?;
        let lengths = block.list::<u32>("num_features", count)?;
        let total = lengths.iter().map(|length| *length as usize).sum();
        let mut terms = block
            .list("leaf_features", total)?
            .into_iter()
            .zip(block.list("leaf_coeff", total)?);
        for ((leaf, constant), length) in leaves.iter_mut().zip(constants).zip(lengths) {
            leaf.linear = Some((constant, terms.by_ref().take(length as usize).collect()));
        }
    }
    Ok(leaves)
}
