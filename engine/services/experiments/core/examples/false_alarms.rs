//! Prints the false positive rate and the power of each case, and fails if one exceeds 1.1 times its nominal rate.
//!
//! Usage: `false_alarms [EXPERIMENTS] [CASE]`. The defaults are 20,000 experiments and all cases.

use holdfast_experiment::calibration::CASES;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let experiments = arguments.next().map_or(Ok(20_000), |text| text.parse());
    let filter = arguments.next();
    let cases = CASES.iter().zip(1..);
    let cases: Vec<_> = cases
        .filter(|(case, _)| filter.as_ref().is_none_or(|name| name == case.name))
        .collect();
    let (Ok(experiments @ 1..), false) = (experiments, cases.is_empty()) else {
        eprintln!("usage: false_alarms [EXPERIMENTS] [CASE]");
        return ExitCode::from(2);
    };
    let mut is_any_over = false;
    for (case, seed) in cases {
        let rate = f64::from(case.false_alarms(seed, experiments)) / f64::from(experiments);
        let is_over = rate > 1.1 * case.promise;
        is_any_over |= is_over;
        let name = case.name;
        let promise = case.promise;
        let word = if is_over { "OVER" } else { "ok" };
        let runs = experiments.div_ceil(10);
        let power = case.detections(seed, runs).map_or("-".to_owned(), |found| {
            format!("{:.3}", f64::from(found) / f64::from(runs))
        });
        println!("{name:<36} {experiments:>7} {rate:.4} {promise:.2} {word} {power}");
    }
    ExitCode::from(u8::from(is_any_over))
}
