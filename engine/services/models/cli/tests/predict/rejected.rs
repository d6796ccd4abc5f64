//! Rows that can be read, but that the model rejects.

use crate::{Case, pair};
use holdfast_models_cli::batch::RequestError;
use holdfast_tensor::{Data, Tensor};
use std::fs;

const ROWS: &str = "a,b\n1,2\nx,2\n-3,4\n5,6\n-7,8\n9,10\n";

fn reject_negative(inputs: Vec<Tensor>) -> Result<Vec<Tensor>, RequestError> {
    match inputs[0].data() {
        Data::F32(all) if all.iter().any(|value| *value < 0.0) => {
            Err(RequestError::Rejected("negative".into()))
        }
        _ => Ok(inputs),
    }
}

#[test]
fn only_the_rejected_rows_are_skipped() {
    for rows in 1..8 {
        let mut case = Case::new(ROWS, "out.csv");
        (case.job.rows, case.job.skip_bad_rows) = (rows, true);
        let done = case
            .job
            .run_isolating(&pair(), &mut reject_negative, &mut |_| {})
            .unwrap();
        assert_eq!((done.rows, done.bad_rows), (6, 3));
        let text = fs::read_to_string(&case.job.output).unwrap();
        let lines = Vec::from_iter(text.lines().skip(1));
        assert!(
            lines[2].ends_with("negative") && lines[4].ends_with("negative"),
            "{text}"
        );
        assert!(
            lines[3].starts_with("5,6,4,5") && lines[5].starts_with("9,10,6,9"),
            "{text}"
        );
    }
}

#[test]
fn error_identifies_the_first_rejected_row() {
    let mut case = Case::new(ROWS.replace('x', "0"), "out.csv");
    case.job.rows = 100;
    let error = case
        .job
        .run_isolating(&pair(), &mut reject_negative, &mut |_| {})
        .unwrap_err()
        .0;
    assert!(
        error.contains("row 3: negative; correct the row"),
        "{error}"
    );
    assert_eq!(case.files(), ["rows"]);
}
