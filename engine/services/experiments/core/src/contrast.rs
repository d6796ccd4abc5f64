//! The comparisons of arms that a design calls for.

use crate::{Design, plan::Role};

/// A weighted sum of arms. Except in an interaction, the arms with a negative weight are the baseline.
pub(crate) struct Contrast {
    pub name: String,
    pub terms: Vec<(f64, usize)>,
    /// The factor and the level of a main effect.
    pub level: Option<(usize, usize)>,
    pub is_interaction: bool,
}

/// Returns the comparisons for the metrics of a role. Guardrails check each combination, because an average can hide a
/// bad one.
pub(crate) fn contrasts(design: &Design, role: Role) -> Vec<Contrast> {
    if design.factors.len() == 1 || role == Role::Guardrail {
        let versus = |arm: usize| Contrast {
            name: design.arms[arm].name.clone(),
            terms: vec![(-1.0, 0), (1.0, arm)],
            level: (design.factors.len() == 1).then_some((0, arm)),
            is_interaction: false,
        };
        return (1..design.arms.len()).map(versus).collect();
    }
    let factors = design.factors.iter().enumerate();
    let levels: Vec<(usize, usize)> = factors
        .flat_map(|(at, factor)| (1..factor.variants.len()).map(move |level| (at, level)))
        .collect();
    let contrast = |parts: &[(usize, usize)]| {
        let name = |(factor, level): &(usize, usize)| {
            format!(
                "{}={}",
                design.factors[*factor].name, design.factors[*factor].variants[*level].name
            )
        };
        let sign = |levels: &[usize], (factor, level): (usize, usize)| {
            f64::from(levels[factor] == level) - f64::from(levels[factor] == 0)
        };
        let cells: usize = parts
            .iter()
            .map(|(factor, _)| design.factors[*factor].variants.len())
            .product();
        let weight = cells as f64 / design.arms.len() as f64;
        let terms = design.arms.iter().map(|arm| {
            parts
                .iter()
                .fold(weight, |product, part| product * sign(&arm.levels, *part))
        });
        Contrast {
            name: parts.iter().map(name).collect::<Vec<_>>().join(" × "),
            terms: terms
                .zip(0..)
                .filter(|(weight, _)| *weight != 0.0)
                .collect(),
            level: (parts.len() == 1).then_some(parts[0]),
            is_interaction: parts.len() > 1,
        }
    };
    let pairs = levels.iter().flat_map(|level| {
        levels
            .iter()
            .filter(|other| other.0 > level.0)
            .map(|other| contrast(&[*level, *other]))
    });
    levels
        .iter()
        .map(|level| contrast(&[*level]))
        .chain(pairs)
        .collect()
}

/// Returns the number of comparisons that one correction covers.
pub(crate) fn family(design: &Design, role: Role) -> usize {
    design
        .plan
        .metrics
        .iter()
        .filter(|metric| metric.role == role)
        .count()
        * contrasts(design, role).len()
}
