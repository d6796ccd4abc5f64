//! The contents of the output in each format.

use super::*;
use std::path::Path;

#[test]
fn every_format_converts_to_every_other() {
    let rows = "id,long,a,b,note\n007,1234567890123456789,1,0.1,\"one, \"\"two\"\"\nthree\"\n8,2,2.5,, NA \n9,3,3,4,1.50\n";
    let expected = "id,long,a,b,note,row,y_0,y_1,model,model_version\n\
        007,1234567890123456789,1,0.1,\"one, \"\"two\"\"\nthree\",1,1,0.1,m,3\n8,2,2.5,,\" NA \",2,2.5,NaN,m,3\n9,3,3,4,1.50,3,3,4,m,3\n";
    let formats = [
        "out.csv",
        "out.tsv",
        "out.jsonl",
        "out.ndjson",
        "out.parquet",
    ];
    for (from, to) in formats.iter().flat_map(|from| formats.map(|to| (from, to))) {
        let mut file = rows.as_bytes().to_vec();
        for output in [from, to, "out.csv"] {
            let mut case = Case::new(file, output);
            case.job.columns = names(&["a", "b"]);
            case.job.keep = Some(names(&["id", "long", "a", "b", "note"]));
            assert_eq!(case.run(&pair()).unwrap().rows, 3);
            assert_eq!(case.files(), [output, "rows"]);
            file = fs::read(&case.job.output).unwrap();
        }
        assert_eq!(String::from_utf8(file).unwrap(), expected, "{from} to {to}");
    }
}

#[test]
fn json_preserves_values_and_fields_first_seen_in_later_rows() {
    let rows = "{\"x\":[1,2],\"id\":12345678901234567890}\n{\"id\":\"7\",\"x\":[1.50,null],\"late\":{\"a\":true}}\n";
    assert_eq!(
        Case::new(rows, "out.jsonl").text(&pair()),
        r#"{"x":[1,2],"id":12345678901234567890,"late":null,"row":1,"y":[1,2],"model":"m","model_version":3}
{"x":[1.50,null],"id":"7","late":{"a":true},"row":2,"y":[1.5,"NaN"],"model":"m","model_version":3}
"#
    );
}

#[test]
fn parquet_lists_are_read() {
    let file = include_bytes!("data/lists.parquet");
    let text = Case::new(file, "out.jsonl").text(&pair());
    let first = r#"{"tag":{"a":1,"b":"q\""},"x":[1,2],"fixed":[1,1],"id":9007199254740993,"row":1,"y":[1,2],"#;
    assert!(text.starts_with(first), "{text}");
    assert_eq!(Case::bare(file).values(&pair()), "1,2 0.1,NaN 5,6");
    let mut case = Case::bare(file);
    case.job.columns = names(&["fixed"]);
    assert_eq!(case.values(&pair()), "1,1 2,2 3,3");
    Case::bare(&file[..file.len() / 2]).assert_rejected(&pair(), &["rows: cannot read the file"]);
}

#[test]
fn output_columns_use_labels_and_avoid_name_collisions() {
    let mut model = pair();
    model.signature.outputs[0].labels = names(&["cat", "dog"]);
    assert_eq!(
        Case::new("Row,y_cat\n1,2\n", "out.csv").text(&model),
        "Row,y_cat,prediction_row,prediction_y_cat,y_dog,model,model_version\n1,2,1,1,2,m,3\n"
    );
}

#[test]
fn lists_of_different_lengths_are_sent_in_separate_batches() {
    let model = echo(vec![spec("x", DataType::I64, &[-1, -1])]);
    let rows = "{\"x\":[1,2]}\n{\"x\":[3]}\n{\"x\":[4]}\n";
    assert_eq!(Case::bare(rows).values(&model), "\"[1,2]\" [3] [4]");
    assert_eq!(Case::bare("x\n\"[1,2]\"\n").values(&model), "1,2");
}

#[test]
fn header_only_file_gives_no_rows_and_empty_file_is_rejected() {
    let header = "a,b,row,y_0,y_1,model,model_version\n";
    assert_eq!(Case::new("a,b\n", "out.csv").text(&pair()), header);
    let case = Case::new("a,b\n", "out.parquet");
    assert_eq!(case.run(&pair()).map(|done| done.rows), Ok(0));
    let mut again = Case::new(fs::read(&case.job.output).unwrap(), "out.csv");
    (again.job.columns, again.job.keep) = (names(&["a", "b"]), Some(names(&["a", "b"])));
    assert_eq!(again.text(&pair()), header);
    for empty in ["", "\n\n"] {
        let case = Case::bare(empty);
        case.assert_rejected(&pair(), &["the file is empty"]);
        assert_eq!(case.files(), ["rows"]);
    }
}

#[test]
fn the_default_output_has_the_format_of_the_input() {
    for (input, output) in [
        ("in/rows.csv", "in/rows.predictions.csv"),
        ("rows.v2.tsv.gz", "rows.v2.predictions.tsv"),
        ("rows.json", "rows.predictions.jsonl"),
        ("rows.parquet", "rows.predictions.parquet"),
        ("rows", "rows.predictions.csv"),
    ] {
        assert_eq!(Job::default_output(Path::new(input)), Path::new(output));
    }
    Case::new("1,2\n", "out.xlsx").assert_rejected(&pair(), &["must end in .csv"]);
}
