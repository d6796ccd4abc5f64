//! Computes Shapley values within a budget of rows.

use super::{error::ExplainError, game::Game};
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The upper limit on the budget. It bounds the memory for the model's outputs.
const LARGEST_BUDGET: usize = 1 << 24;

/// The minimum number of background rows under a small budget.
const FEWEST_BACKGROUND: usize = 4;

/// The minimum number of permutation pairs per background row. Their variance gives the standard error.
const FEWEST_PAIRS: usize = 2;

/// The maximum number of permutation pairs per background row.
const MAX_PAIRS: usize = 256;

/// The allocation of an explanation's row budget.
pub(super) struct Plan {
    /// The number of background rows.
    pub background: usize,
    players: usize,
    method: Method,
}

enum Method {
    /// Evaluates every coalition of players.
    Enumerate,
    /// Samples random permutations of the players, each paired with its reverse. Uses `pairs` pairs per background row.
    Sample { pairs: usize },
}

/// The mean over the background, and the Shapley value of each player with its standard error.
pub(super) struct Solution {
    pub base: f64,
    pub shares: Vec<(f64, f64)>,
}

impl Plan {
    /// Uses as many background rows as the budget allows, then picks the best method that still fits.
    pub fn new(players: usize, available: usize, max_rows: usize) -> Result<Plan, ExplainError> {
        // The explained row runs once, and each background row once.
        let budget = max_rows.min(LARGEST_BUDGET);
        let to_enumerate = ((1_usize << players.min(30)) - 1).max(1);
        let per_pair = 2 * players.saturating_sub(1);
        let cheapest = to_enumerate.min(1 + FEWEST_PAIRS * per_pair);
        let needed = 1 + cheapest * available.min(FEWEST_BACKGROUND);
        if budget < needed {
            return Err(ExplainError::OverBudget {
                players,
                needed,
                budget,
            });
        }
        let background = available.min((budget - 1) / cheapest);
        let per_row = (budget - 1) / background;
        let method = if to_enumerate <= per_row {
            Method::Enumerate
        } else {
            Method::Sample {
                pairs: ((per_row - 1) / per_pair).min(MAX_PAIRS),
            }
        };
        Ok(Plan {
            background,
            players,
            method,
        })
    }

    pub fn is_exact(&self) -> bool {
        matches!(self.method, Method::Enumerate)
    }

    /// Computes the Shapley values against the given background rows. `value` is the output with all players present.
    pub fn solve(&self, game: Game, rows: &[usize], value: f64) -> Result<Solution, ExplainError> {
        match self.method {
            _ if self.players == 0 => Ok(Solution {
                base: value,
                shares: Vec::new(),
            }),
            Method::Enumerate => enumerate(game, self.players, rows, value),
            Method::Sample { pairs } => sample(game, self.players, pairs, rows, value),
        }
    }
}

fn enumerate(
    mut game: Game,
    players: usize,
    rows: &[usize],
    value: f64,
) -> Result<Solution, ExplainError> {
    let everyone = (1_usize << players) - 1;
    for coalition in 0..everyone {
        for &row in rows {
            game.push(row, |player| coalition >> player & 1 == 1)?;
        }
    }
    let values = game.finish()?;
    // Using differences from the full output keeps the value of a player with no effect at exactly zero.
    let mean_gap = |outcomes: &[f64]| {
        outcomes.iter().map(|outcome| outcome - value).sum::<f64>() / rows.len() as f64
    };
    let gaps: Vec<f64> = values
        .chunks(rows.len())
        .map(mean_gap)
        .chain([0.0])
        .collect();
    // A given coalition of k other players precedes a player in a fraction k! (n - 1 - k)! / n! of all permutations.
    let mut weights = vec![1.0 / players as f64];
    for size in 1..players {
        weights.push(weights[size - 1] * size as f64 / (players - size) as f64);
    }
    let shares = (0..players).map(|player| {
        let others = (0..everyone).filter(|coalition| coalition >> player & 1 == 0);
        let gains = others.map(|coalition| {
            weights[coalition.count_ones() as usize]
                * (gaps[coalition | 1 << player] - gaps[coalition])
        });
        (gains.sum(), 0.0)
    });
    Ok(Solution {
        base: value + gaps[0],
        shares: shares.collect(),
    })
}

fn sample(
    mut game: Game,
    players: usize,
    pairs: usize,
    rows: &[usize],
    value: f64,
) -> Result<Solution, ExplainError> {
    let mut random = ChaCha8Rng::seed_from_u64(0);
    let orders: Vec<_> = (0..rows.len() * pairs)
        .map(|_| shuffled(players, &mut random))
        .collect();
    for (&row, orders) in rows.iter().zip(orders.chunks(pairs)) {
        game.push(row, |_| false)?;
        for ranks in orders {
            for cut in 1..players {
                game.push(row, |player| ranks[player] < cut)?;
                game.push(row, |player| ranks[player] >= cut)?;
            }
        }
    }
    let values = game.finish()?;
    let mut base = 0.0;
    let mut sums = vec![(0.0, 0.0); players];
    for (values, orders) in values
        .chunks(values.len() / rows.len())
        .zip(orders.chunks(pairs))
    {
        let baseline = values[0];
        let walks = values[1..].as_chunks::<2>().0;
        base += baseline;
        // The outputs for two coalitions: the players before `cut`, and the players from `cut` on.
        let outcomes = |pair: usize, cut: usize| match cut {
            0 => [baseline, value],
            _ if cut == players => [value, baseline],
            _ => walks[pair * (players - 1) + cut - 1],
        };
        for (player, (sum, variance)) in sums.iter_mut().enumerate() {
            let gains = orders.iter().enumerate().map(|(pair, ranks)| {
                let before = outcomes(pair, ranks[player]);
                let after = outcomes(pair, ranks[player] + 1);
                0.5 * ((after[0] - before[0]) + (before[1] - after[1]))
            });
            let mean = gains.clone().sum::<f64>() / pairs as f64;
            let squares: f64 = gains.map(|gain| (gain - mean) * (gain - mean)).sum();
            *sum += mean;
            *variance += squares / (pairs * (pairs - 1)) as f64;
        }
    }
    let count = rows.len() as f64;
    let shares = sums
        .into_iter()
        .map(|(sum, variance)| (sum / count, variance.sqrt() / count));
    Ok(Solution {
        base: base / count,
        shares: shares.collect(),
    })
}

/// Returns a random permutation of `0..count`. Unlike the shuffle in `rand`, it is stable across releases.
fn shuffled(count: usize, random: &mut ChaCha8Rng) -> Vec<usize> {
    let mut ranks: Vec<usize> = (0..count).collect();
    for last in 1..count {
        ranks.swap(last, (random.next_u64() % (last as u64 + 1)) as usize);
    }
    ranks
}
