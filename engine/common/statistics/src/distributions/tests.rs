//! Reference values from mpmath 1.4 and scipy 1.17, and properties of the tails.

use super::{beta, chi_square, normal, student::Student};

#[track_caller]
fn assert_close(found: f64, expected: f64, tolerance: f64) {
    assert!(
        (found - expected).abs() <= tolerance * expected.abs(),
        "{found:e} is not {expected:e}"
    );
}

#[test]
fn t_tails_and_quantiles_match_the_references() {
    for (t, freedom, ln_tail) in [
        (0.3, 1.0, -0.898385931464041),
        (1e+200, 1.0, -461.6617484846585),
        (2.0, 2.5, -2.5421661545103817),
        (1e+30, 9.5, -647.6139677096425),
        (0.999, 31.0, -1.8154502608815442),
        (1.001, 33.0, -1.819817443191143),
        (50.0, 400.0, -400.0417771939007),
        (1.96, 100000.0, -3.6889081906407934),
        (0.01, 1000000000.0, -0.7011578934423592),
        (1.01, 1000000000.0, -1.8563130615611565),
        (5.0, 1000000000.0, -15.064998225427349),
        (37.0, 1000000000.0, -689.0301163528172),
        (900.0, 1000000000.0, -404843.78444942174),
    ] {
        let student = Student::new(freedom);
        assert_close(student.ln_tail(t), ln_tail, 1e-13);
        assert_close(student.at_ln_tail(ln_tail), t, 1e-11);
    }
}

#[test]
fn normal_quantiles_match_the_references() {
    for (p, z) in [
        (1e-300, -37.0470962993612),
        (1e-90, -20.164689059718683),
        (1e-09, -5.9978070150076865),
        (0.025, -1.9599639845400545),
        (0.4999, -0.0002506628300880075),
        (0.8, 0.8416212335729143),
        (0.999999, 4.753424308817087),
    ] {
        assert_close(normal::normal_quantile(p), z, 1e-11);
    }
}

#[test]
fn chi_square_tails_match_the_references() {
    for (statistic, freedom, tail) in [
        (0.001, 1.0, 0.9747728793699604),
        (2.9, 1.0, 0.0885795525797768),
        (3.1, 1.0, 0.07829229414640987),
        (1370.0, 1.0, 6.942937364643268e-300),
        (7.0, 4.0, 0.13588822540043324),
        (1400.0, 7.0, 3.859963181237336e-298),
        (90.0, 100.0, 0.7531979655998298),
        (300.0, 100.0, 7.412100857322876e-22),
        (1000000000.0, 1000000000.0, 0.49999405291961274),
        (1000200000.0, 1000000000.0, 3.877240783196988e-06),
    ] {
        assert_close(chi_square::tail(statistic, freedom), tail, 1e-10);
    }
}

#[test]
fn binomial_tails_match_the_references() {
    for (k, n, p, at_most, above) in [
        (0, 10, 0.3, 0.028247524900000005, 0.9717524751),
        (9, 10, 0.3, 0.9999940951, 5.9048999999999975e-06),
        (0, 990, 0.5, 9.556619453472961e-299, 1.0),
        (480, 1_000, 0.5, 0.10872414660207075, 0.8912758533979293),
        (
            49_990_000,
            100_000_000,
            0.5,
            0.022755531314786137,
            0.9772444686852139,
        ),
        (
            50_000_000,
            100_000_000,
            0.5,
            0.5000398942279406,
            0.4999601057720594,
        ),
        (
            130,
            100_000_000,
            1e-06,
            0.9982931682582761,
            0.001706831741723903,
        ),
    ] {
        assert_close(beta::binomial_at_most(k, n, p), at_most, 1e-9);
        assert_close(beta::binomial_above(k, n, p), above, 1e-9);
    }
}

#[test]
fn noncentral_t_tails_match_the_references() {
    for (t, freedom, shift, tails) in [
        (12.7, 1.0, 3.0, 0.1862207810622667),
        (60.0, 1.0, 40.0, 0.4949557783645978),
        (4.3, 2.0, 0.5, 0.0615770562876069),
        (2.2, 11.5, 3.0, 0.7801342621478697),
        (9.0, 30.0, 1.0, 2.175225705019086e-08),
        (1.96, 10000.0, 2.8, 0.7995379001092355),
        (1.96, 1000000000.0, 2.8, 0.7995467746155757),
    ] {
        assert_close(
            Student::new(freedom).noncentral_two_sided(t, shift),
            tails,
            1e-8,
        );
    }
}

#[test]
fn tails_decrease_monotonically_and_quantiles_invert_them() {
    let scores = || (0..500).map(|step| libm::exp(f64::from(step) * 0.03 - 5.0));
    for freedom in [1.0, 1.5, 2.0, 7.3, 32.0, 1e3, 1e6, 1e9] {
        let student = Student::new(freedom);
        let mut last_t = 0.0;
        let mut last_chi = 1.0;
        for score in scores() {
            let t = student.ln_tail(score);
            let chi = chi_square::tail(score * freedom, freedom);
            assert!(
                t < last_t && chi <= last_chi && chi >= 0.0,
                "{score} with {freedom}"
            );
            assert_close(student.at_ln_tail(t), score, 1e-10);
            (last_t, last_chi) = (t, chi);
        }
    }
    for score in scores() {
        assert_close(normal::from_ln_tail(normal::ln_tail(score)), score, 1e-12);
    }
}
