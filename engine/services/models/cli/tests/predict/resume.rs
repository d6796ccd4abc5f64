//! Interrupted runs, and the files that a job must not replace.

use super::*;
use std::path::PathBuf;

/// Nine rows, of which the fourth is bad. They take four calls.
fn nine_rows(output: &str) -> Case {
    let mut case = Case::new("a,b\n1,1\n2,2\n3,3\n4,x\n5,5\n6,6\n7,7\n8,8\n9,9\n", output);
    case.job.skip_bad_rows = true;
    case
}

fn checkpoint(case: &Case) -> PathBuf {
    case.job.output.with_added_extension("checkpoint")
}

/// Runs a job whose model fails after so many calls. Adds the first value of each answered row to `requested`.
fn run_for(case: &Case, mut calls: usize, requested: &mut Vec<f64>) -> Result<Progress, Error> {
    let mut predict = |inputs: Vec<Tensor>| {
        calls = calls.checked_sub(1).ok_or("the server is gone")?;
        requested.extend((0..inputs[0].rows()).filter_map(|row| inputs[0].data().number(2 * row)));
        Ok(inputs)
    };
    case.job.run(&pair(), &mut predict, &mut |_| {})
}

fn uninterrupted(output: &str) -> Vec<u8> {
    let case = nine_rows(output);
    case.run(&pair()).unwrap();
    fs::read(&case.job.output).unwrap()
}

#[test]
fn run_resumes_after_failure_at_any_batch() {
    for output in ["out.csv", "out.jsonl", "out.parquet"] {
        for (calls, resumed_rows) in [0, 2, 5, 7].into_iter().enumerate() {
            let case = nine_rows(output);
            let mut requested = Vec::new();
            assert!(
                run_for(&case, calls, &mut requested)
                    .unwrap_err()
                    .0
                    .contains("the server is gone")
            );
            assert!(!case.job.output.exists());
            assert_eq!(
                case.job.pinned().unwrap(),
                (calls > 0).then(|| ("m".into(), 3))
            );
            let done = run_for(&case, 4 - calls, &mut requested).unwrap();
            assert_eq!(
                done,
                Progress {
                    rows: 9,
                    resumed_rows,
                    bad_rows: 1,
                    ..done.clone()
                }
            );
            assert_eq!(requested, [1.0, 2.0, 3.0, 5.0, 6.0, 7.0, 8.0, 9.0]);
            assert_eq!(fs::read(&case.job.output).unwrap(), uninterrupted(output));
            assert_eq!(case.files(), [output, "rows"]);
        }
    }
}

#[test]
fn torn_checkpoint_and_partial_files_do_not_affect_the_output() {
    let case = nine_rows("out.parquet");
    let expected = uninterrupted("out.parquet");
    run_for(&case, 3, &mut Vec::new()).unwrap_err();
    let complete = fs::read(checkpoint(&case)).unwrap();
    for at in 0..complete.len() {
        let mut flipped = complete.clone();
        flipped[at] ^= 0x40;
        let zeroed = [&complete[..at], &[0; 64]].concat();
        for torn in [&complete[..at], &flipped, &zeroed] {
            fs::write(checkpoint(&case), torn).unwrap();
            fs::write(case.job.output.with_added_extension("partial"), "half").unwrap();
            case.job.pinned().unwrap();
            assert_eq!(case.run(&pair()).unwrap().bad_rows, 1);
            assert_eq!(
                fs::read(&case.job.output).unwrap(),
                expected,
                "at byte {at}"
            );
            fs::remove_file(&case.job.output).unwrap();
            assert_eq!(case.files(), ["rows"]);
        }
    }
}

#[test]
fn resume_completes_after_a_crash_following_the_rename() {
    let case = nine_rows("out.csv");
    run_for(&case, 1, &mut Vec::new()).unwrap_err();
    let saved = case.directory.path().join("saved");
    fs::hard_link(checkpoint(&case), &saved).unwrap();
    case.run(&pair()).unwrap();
    fs::rename(saved, checkpoint(&case)).unwrap();
    assert_eq!(run_for(&case, 0, &mut Vec::new()).unwrap().resumed_rows, 9);
    assert_eq!(
        fs::read(&case.job.output).unwrap(),
        uninterrupted("out.csv")
    );
}

#[test]
fn another_job_does_not_take_over_a_checkpoint() {
    type Change = fn(&mut Job, &mut Served);
    let changes: [(Change, &str); 6] = [
        (|_, model| model.version = 4, "used version 3 of model m"),
        (|_, model| model.sha256 = "def".into(), "a different file"),
        (|job, _| job.rows = 3, "different options"),
        (
            |job, _| job.columns = names(&["b", "a"]),
            "different options",
        ),
        (|job, _| job.keep = Some(names(&["a"])), "different options"),
        (
            |job, _| {
                let rows = fs::read_to_string(&job.input).unwrap();
                fs::write(&job.input, rows.replace('9', "0")).unwrap();
            },
            "the input has changed",
        ),
    ];
    for (change, expected) in changes {
        let mut case = nine_rows("out.csv");
        let mut model = pair();
        run_for(&case, 2, &mut Vec::new()).unwrap_err();
        change(&mut case.job, &mut model);
        case.assert_rejected(&model, &[expected, "--overwrite"]);
        assert!(case.job.pinned().unwrap().is_some());
        case.job.overwrite = true;
        assert_eq!(case.job.pinned(), Ok(None));
        assert_eq!(case.run(&model).unwrap().resumed_rows, 0);
    }
}

#[test]
fn an_input_that_changes_during_a_run_gives_no_output() {
    let case = Case::bare("1,2\n");
    let mut change = |_: &Progress| fs::write(&case.job.input, "3,4\n").unwrap();
    let error = case.job.run(&pair(), &mut Ok, &mut change).unwrap_err();
    assert!(
        error.0.contains("changed while it was being read"),
        "{error}"
    );
    assert_eq!(case.files(), ["rows"]);
}

#[test]
fn concurrent_run_on_the_same_output_is_rejected() {
    let case = nine_rows("out.csv");
    let mut second = |_: &Progress| case.assert_rejected(&pair(), &["another run"]);
    case.job.run(&pair(), &mut Ok, &mut second).unwrap();
    assert_eq!(
        fs::read(&case.job.output).unwrap(),
        uninterrupted("out.csv")
    );
}

#[test]
fn existing_files_are_preserved() {
    let mut case = nine_rows("out.csv");
    fs::write(&case.job.output, "1,2\n").unwrap();
    case.assert_rejected(&pair(), &["already exists", "--overwrite"]);
    case.job.overwrite = true;
    run_for(&case, 1, &mut Vec::new()).unwrap_err();
    assert_eq!(fs::read(&case.job.output).unwrap(), b"1,2\n");
    assert_eq!(case.run(&pair()).unwrap().resumed_rows, 2);
    case.job.input = case.directory.path().join("./out.csv");
    case.assert_rejected(&pair(), &["would replace the input"]);
}
