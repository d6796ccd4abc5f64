//! Group sequential bounds on hard schedules. The references come from plain sums over a very fine grid in numpy.

use holdfast_statistics::{group_sequential_bounds, normal_quantile, spending};

#[track_caller]
fn assert_bounds(found: &[f64], expected: &[f64]) {
    assert_eq!(found.len(), expected.len());
    assert!(
        found
            .iter()
            .zip(expected)
            .all(|(a, b)| (a - b).abs() < 2e-4),
        "{found:?} is not {expected:?}"
    );
}

fn bounds_at(information: &[f64]) -> Vec<f64> {
    let spent: Vec<_> = information
        .iter()
        .map(|t| spending(0.05, *t, 2.0))
        .collect();
    group_sequential_bounds(information, &spent)
}

#[test]
fn four_hundred_looks_match_the_reference() {
    let information: Vec<_> = (1..=400).map(|look| f64::from(look) / 400.0).collect();
    let bounds = bounds_at(&information);
    let expected = [
        (0, 5.115748),
        (1, 4.900803),
        (9, 4.3922),
        (99, 3.301553),
        (199, 2.854343),
        (399, 2.313544),
    ];
    assert_bounds(
        &expected.map(|(look, _)| bounds[look]),
        &expected.map(|(_, bound)| bound),
    );
    assert_eq!(bounds_at(&information[..20]), bounds[..20]);
}

#[test]
fn uneven_steps_and_spending_match_the_reference() {
    let information = [0.2, 0.200001, 0.21, 0.6, 0.6001, 0.61, 1.0];
    let spent = [0.01, 0.0101, 0.01010001, 0.02, 0.0200001, 0.04, 0.05];
    let expected = [
        2.575829, 2.57245, 3.461992, 2.529536, 2.569464, 2.135166, 2.33949,
    ];
    assert_bounds(&group_sequential_bounds(&information, &spent), &expected);
    assert_bounds(
        &group_sequential_bounds(&information.map(|t| t * 1e12), &spent),
        &expected,
    );
}

#[test]
fn equal_and_nearly_equal_looks_act_as_one() {
    let spent: Vec<_> = (1..=400)
        .map(|look| 0.05 * f64::from(look) / 400.0)
        .collect();
    let expected: Vec<_> = spent
        .iter()
        .map(|alpha| -normal_quantile(alpha / 2.0))
        .collect();
    for step in [0.0, 1e-15, 1e-10] {
        let information: Vec<_> = (0..400).map(|look| 1.0 + step * f64::from(look)).collect();
        assert_bounds(&group_sequential_bounds(&information, &spent), &expected);
    }
}

#[test]
fn four_hundred_tiny_steps_stay_near_the_first_bound() {
    let information: Vec<_> = (0..400).map(|look| 0.5 + 1e-9 * f64::from(look)).collect();
    let bounds = bounds_at(&information);
    assert!(
        bounds
            .iter()
            .all(|bound| (0.0..0.01).contains(&(bound - bounds[0]))),
        "{bounds:?}"
    );
}

#[test]
fn a_look_that_spends_nothing_changes_no_other_bound() {
    let plain = group_sequential_bounds(&[2.0, 4.0], &[0.02, 0.05]);
    let padded =
        group_sequential_bounds(&[1.0, 2.0, 3.0, 4.0, 5.0], &[0.0, 0.02, 0.02, 0.05, 0.05]);
    assert_eq!(padded, [38.0, plain[0], 38.0, plain[1], 38.0]);
}

#[test]
fn bounds_are_accurate_for_extremely_small_alpha() {
    let spent = [1e-300, 1e-100, 1e-20, 0.05];
    let bounds = group_sequential_bounds(&[1.0, 3.0, 15.0, 1e9], &spent);
    assert_bounds(&bounds, &spent.map(|alpha| -normal_quantile(alpha / 2.0)));
}
