//! Seeded properties, degenerate input and pinned bits of the public functions.

use holdfast_statistics::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[track_caller]
fn assert_close(found: f64, expected: f64, tolerance: f64) {
    assert!(
        (found - expected).abs() <= tolerance * expected.abs(),
        "{found:e} is not {expected:e}"
    );
}

fn summary(pairs: impl IntoIterator<Item = (f64, f64)>) -> Comoments {
    let mut summary = Comoments::default();
    pairs.into_iter().for_each(|(y, x)| summary.push(y, x));
    summary
}

fn noisy_pairs(rng: &mut ChaCha8Rng, n: usize) -> Vec<(f64, f64)> {
    let pair = |_| {
        let x: f64 = rng.random();
        (x + rng.random::<f64>(), x)
    };
    (0..n).map(pair).collect()
}

fn arm(count: u64, value: f64, variance: f64) -> Estimate {
    Estimate {
        count,
        value,
        level: value,
        variance,
    }
}

fn difference(effect: f64, variance: f64, freedom: f64) -> Difference {
    Difference {
        effect,
        variance,
        freedom,
        count: 1000,
    }
}

#[test]
fn merged_summaries_match_the_single_pass_summary() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for cut in 0..=100 {
        let pairs = noisy_pairs(&mut rng, 100);
        let total = summary(pairs.clone());
        let mut merged = summary(pairs[..cut].to_vec());
        merged.merge(&summary(pairs[cut..].to_vec()));
        assert_eq!(merged.count(), 100);
        assert_close(merged.y().mean(), total.y().mean(), 1e-13);
        assert_close(merged.y().variance(), total.y().variance(), 1e-13);
        assert_close(merged.theta(), total.theta(), 1e-13);
    }
}

#[test]
fn a_large_offset_leaves_the_variance_intact() {
    let pairs = noisy_pairs(&mut ChaCha8Rng::seed_from_u64(2), 100_000);
    let far = summary(pairs.iter().map(|(y, x)| (y + 1e9, x + 1e9)));
    let near = summary(pairs);
    assert_close(far.y().variance(), near.y().variance(), 1e-5);
    assert_close(far.theta(), near.theta(), 1e-5);
    assert_close(
        far.adjusted(1.0).variance,
        near.adjusted(1.0).variance,
        1e-5,
    );
}

#[test]
fn degenerate_input_gives_none() {
    let varied = arm(10, 1.0, 0.1);
    assert_eq!(Difference::absolute(&arm(1, 1.0, 0.1), &varied), None);
    assert_eq!(
        Difference::absolute(&arm(9, 1.0, 0.0), &arm(9, 2.0, 0.0)),
        None
    );
    assert_eq!(Difference::relative(&arm(9, 0.0, 0.1), &varied), None);
    assert_eq!(Difference::contrast(&[]), None);
    assert_eq!(summary([(1.0, 0.1), (2.0, 0.2), (4.0, -0.3)]).ratio(), None);
    assert_eq!(summary([(1.0, 2.0)]).ratio(), None);
    assert_eq!(summary([(1.0, 2.0), (3.0, 2.0)]).theta(), 0.0);
    assert_eq!(proportion_p((0, 10), (0, 10)), None);
    assert_eq!(proportion_p((11, 10), (3, 10)), None);
    assert_eq!(sample_ratio_p(&[5, 5], &[1.0, 0.0]), None);
    assert_eq!(sample_ratio_p(&[0, 0], &[1.0, 1.0]), None);
    assert_eq!(quantile(&[], 0.5), None);
    assert_eq!(quantile_interval(&[1.0, 2.0, 3.0], 0.5, 0.95), None);
    assert_eq!(sample_size(0.0, 0.05, 0.8, 1.0), None);
}

#[test]
fn variance_from_rounding_error_is_clamped_to_zero() {
    let proportional = summary((1..500).map(|x| (0.1 * f64::from(x), f64::from(x))));
    assert_eq!(proportional.ratio().expect("a ratio").variance, 0.0);
    assert_eq!(proportional.adjusted(proportional.theta()).variance, 0.0);
    assert_eq!(
        Moments::from_sums(7, 7.0 * 0.3, 7.0 * 0.3 * 0.3).variance(),
        0.0
    );
}

#[test]
fn no_input_gives_nan_or_infinity() {
    let ordinary = [0.0, -1.0, 0.05, 0.5, 1.0, 3.0, 1e9];
    let extreme = [
        5e-324,
        1e-300,
        1e200,
        f64::MAX,
        f64::MIN,
        f64::INFINITY,
        f64::NAN,
    ];
    let values = [ordinary, extreme].concat();
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    for _ in 0..3000 {
        let input @ [a, b, c, d, e] = [(); 5].map(|()| values[rng.random_range(0..values.len())]);
        let n = [0, 1, 2, 1000, u64::MAX][rng.random_range(0..5)];
        let mut pairs = Comoments::from_sums(n, (a, b), (c, d), e);
        pairs.merge(&summary([(a, b), (c, d)]));
        let difference = Difference {
            effect: a,
            variance: b,
            freedom: c,
            count: n,
        };
        let outputs = format!(
            "{:?}",
            (
                (
                    pairs,
                    pairs.ratio(),
                    pairs.adjusted(e),
                    pairs.theta(),
                    Estimate::of_quantile(n, a, b, c)
                ),
                (
                    Difference::relative(&arm(n, a, b), &arm(n, c, d)),
                    Difference::contrast(&[(e, arm(n, a, b))])
                ),
                (
                    difference.test(d),
                    difference.sequence(d, e),
                    difference.mixture_p(d),
                    difference.normal_score(),
                    difference.bounded(d)
                ),
                (
                    difference.posterior(Some(d), e),
                    difference.posterior(None, e),
                    sample_ratio_p(&[n, 3], &[a, b])
                ),
                (
                    holm(&input),
                    benjamini_hochberg(&input),
                    running_minimum(&input)
                ),
                (
                    quantile(&[a, b], c),
                    quantile_interval(&[a; 30], b, c),
                    clustered_quantile(&[a; 30], b, &pairs)
                ),
                (
                    group_sequential_bounds(&[a, b, 1.0], &[c, d, e]),
                    spending(a, b, c),
                    normal_quantile(a)
                ),
                (
                    power(a, b, c, d),
                    sample_size(a, b, c, d),
                    sequential_sample_size(a, b, c, d)
                ),
            )
        );
        assert!(
            !outputs.contains("NaN") && !outputs.contains("inf"),
            "{input:?} and {n} give {outputs}"
        );
    }
}

#[test]
fn a_relative_effect_has_the_sign_of_the_absolute_one() {
    let relative =
        Difference::relative(&arm(50, -4.0, 0.1), &arm(50, -3.0, 0.1)).expect("a difference");
    assert_eq!(relative.effect, 0.25);
}

#[test]
fn contrast_sums_degrees_of_freedom_of_equal_arms() {
    let terms = [(0.5, 1.0), (-0.5, 2.0), (-0.5, 3.0), (0.5, 8.0), (0.0, 9.0)];
    let found = Difference::contrast(&terms.map(|(weight, value)| (weight, arm(11, value, 2.0))));
    assert_eq!(
        found,
        Some(Difference {
            effect: 2.0,
            variance: 2.0,
            freedom: 40.0,
            count: 44
        })
    );
}

#[test]
fn scores_bounds_and_the_t_test_agree() {
    let mut rng = ChaCha8Rng::seed_from_u64(4);
    for _ in 0..500 {
        let freedom = libm::exp(rng.random_range(0.0..20.0));
        let found = difference(rng.random_range(-70.0..70.0), 4.0, freedom);
        let score = found.normal_score();
        let test = found.test(0.05);
        assert_close(
            score,
            -normal_quantile(test.p_value / 2.0).copysign(-found.effect),
            1e-9,
        );
        assert_close(
            found.bounded(normal_quantile(0.975))[1] - found.effect,
            test.ci[1] - found.effect,
            1e-9,
        );
        let excludes =
            |bound: f64| matches!(found.bounded(bound), [low, high] if low > 0.0 || high < 0.0);
        assert!(excludes(score.abs().next_down()) && !excludes(score.abs()));
    }
    assert_close(difference(100.0, 1.0, 1e9).normal_score(), 99.99975, 1e-8);
}

#[test]
fn the_posterior_and_the_score_test_match_scipy() {
    let posterior = difference(0.5, 1.0, 100.0).posterior(Some(2.0), 0.1);
    let Posterior {
        effect,
        ci,
        chance_higher,
        loss_if_lower,
        loss_if_higher,
    } = posterior;
    let found = [
        effect,
        ci[0],
        ci[1],
        chance_higher,
        loss_if_lower,
        loss_if_higher,
    ];
    for (found, expected) in found.into_iter().zip([
        0.4,
        -1.0712018091602293,
        1.8712018091602287,
        0.6726395769907115,
        0.19192428253935762,
        0.5919242825393566,
    ]) {
        assert_close(found, expected, 1e-9);
    }
    assert_eq!(difference(0.5, 1.0, 100.0).posterior(None, 0.1).effect, 0.5);
    assert_close(
        proportion_p((120, 1000), (190, 1200)).expect("a p-value"),
        0.010077459332696529,
        1e-12,
    );
}

#[test]
fn planned_sizes_reach_their_power() {
    for effect in [1e-4, 0.01, -0.3, 2.0] {
        let n = sample_size(effect, 0.05, 0.8, 2.0).expect("a size");
        assert_close(power(effect, 0.05, n, 2.0), 0.8, 1e-9);
    }
    let n = sequential_sample_size(1e-3, 0.05, 0.8, 2.0).expect("a size");
    let planned = Difference {
        effect: 1e-3,
        variance: 1.5 / n,
        freedom: n,
        count: (3.0 * n) as u64,
    };
    let test = planned.sequence(0.05, 3.0 * n);
    assert_close(test.ci[0] / test.stderr, normal_quantile(0.8), 1e-6);
}

/// Estimates the median of 400 units with four correlated values each, which `shape` maps from the range 0 to 1.
fn clustered_median(rng: &mut ChaCha8Rng, shape: impl Fn(f64) -> f64) -> Option<Estimate> {
    let unit = |_| {
        let shared: f64 = rng.random();
        [(); 4].map(|()| shape(0.7 * shared + 0.3 * rng.random::<f64>()))
    };
    let units: Vec<_> = (0..400).map(unit).collect();
    let mut sorted = units.concat();
    sorted.sort_by(f64::total_cmp);
    let median = quantile(&sorted, 0.5)?;
    let below = units.iter().map(|unit| {
        (
            unit.iter().filter(|value| **value <= median).count() as f64,
            4.0,
        )
    });
    clustered_quantile(&sorted, 0.5, &summary(below))
}

/// Returns the share of 1,000 comparisons of equal arms that are significant at 5 %.
fn false_alarms(shape: impl Fn(f64) -> f64) -> f64 {
    let mut rng = ChaCha8Rng::seed_from_u64(5);
    let p_values = (0..1000).filter_map(|_| {
        let control = clustered_median(&mut rng, &shape);
        let treatment = clustered_median(&mut rng, &shape);
        Some(
            Difference::absolute(&control?, &treatment?)?
                .test(0.05)
                .p_value,
        )
    });
    p_values.filter(|p| *p < 0.05).count() as f64 / 1000.0
}

#[test]
fn clustered_quantiles_control_false_positive_rate_with_and_without_ties() {
    let smooth = false_alarms(|value| value);
    assert!((0.025..0.07).contains(&smooth), "{smooth}");
    for steps in [2.0, 10.0, 25.0, 36.0, 45.0, 70.0, 200.0] {
        let tied = false_alarms(|value| libm::floor(value * steps));
        assert!(tied < 0.06, "{tied} with {steps} steps");
    }
    assert!(false_alarms(|value| if value < 0.5 { 0.0 } else { 10.0 + value }) < 0.06);
    assert!(false_alarms(|value| if value < 0.5 { value } else { 10.0 + value }) < 0.06);
    assert_eq!(
        clustered_median(&mut ChaCha8Rng::seed_from_u64(6), |value| libm::floor(
            value * 3.0
        )),
        None
    );
}

#[test]
fn results_are_bit_identical_to_golden_values() {
    let found = difference(0.37, 0.02, 41.5);
    let results = [
        summary((1..50).map(|x| (f64::from(x * x % 17), f64::from(x)))).theta(),
        found.test(0.05).p_value,
        found.test(0.05).ci[0],
        found.sequence(0.05, 5000.0).ci[1],
        found.normal_score(),
        found.posterior(Some(0.3), 0.05).loss_if_lower,
        sample_ratio_p(&[510, 470, 1100], &[1.0, 1.0, 2.0]).expect("a p-value"),
        group_sequential_bounds(&[1.0, 2.0, 3.0], &[0.01, 0.02, 0.05])[2],
        sample_size(0.1, 0.05, 0.8, 1.0).expect("a size"),
    ];
    assert_eq!(
        results.map(f64::to_bits),
        [
            4580921837462623572,
            4578269041632707728,
            4590753160675425284,
            4605792838218747731,
            4612816816235879710,
            4555732984868672216,
            4579536053279531689,
            4611818640549791500,
            4654622972426056684
        ]
    );
}
