//! Which columns reach the model, and with which values.

use super::*;
use holdfast_models_cli::batch::read_sample;

#[test]
fn common_file_dialects_parse_to_the_same_rows() {
    let wide: Vec<u8> = "\u{feff}a\tb\r\n1\t2\r\n3\t4.5\r\n"
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let files: [&[u8]; 15] = [
        b"a,b\n1,2\n3,4.5",
        b"1,2\n3,4.5\n",
        b"\xef\xbb\xbfa;b\r\n1;2\r\n3;4,5\r\n;\r\n",
        b"Measures of May\n\na,b\n1,2\n\n3,4.5\n",
        b"a, b\n1, 2\n3, 4.5\n",
        b",a,b\n0,1,2\n1,3,4.5\n",
        b",0,1\n0,1,2\n1,3,4.5\n",
        b"a,b,\n1,2,\n3,4.5,\n",
        b"id,X\n1,\"[1, 2]\"\n2,[3. 4.5]\n",
        b"[1, 2]\n[3, 4.5]\n",
        b"{\"a\":1,\"b\":2}\n{\"b\":4.5,\"a\":\"3\"}\n",
        b"[\n {\"x\": [1, 2]},\n {\"x\": [3, 4.5]}\n]",
        b"a,b\r1,2\r3,4.5\r",
        include_bytes!("data/rows.csv.gz"),
        &wide,
    ];
    for file in files {
        assert_eq!(
            Case::bare(file).values(&pair()),
            "1,2 3,4.5",
            "{}",
            file.escape_ascii()
        );
    }
}

#[test]
fn no_row_with_missing_values_is_lost() {
    for (file, values) in [
        ("NA,2\n3,4\n", "NaN,2 3,4"),
        ("1,\n3,4\n5,6\n", "1,NaN 3,4 5,6"),
        (",2\n3,4\n", "NaN,2 3,4"),
        ("1950,2000\n3,4\n", "1950,2000 3,4"),
        ("True,inf\nFalse,4\n", "1,Infinity 0,4"),
        ("a,b\nNA,-\n3,4\n", "NaN,NaN 3,4"),
    ] {
        assert_eq!(Case::bare(file).values(&pair()), values, "{file}");
    }
    let single = echo(vec![spec("x", DataType::F64, &[-1, 1])]);
    assert_eq!(
        Case::bare("x\n1\n\n2\n\"\"\n\n").values(&single),
        "1 NaN 2 NaN"
    );
}

#[test]
fn ambiguous_decimal_separator_is_inferred_from_other_rows_or_rejected() {
    assert_eq!(
        Case::bare("a;b\n1.234;2\n3;0,5\n").values(&pair()),
        "1234,2 3,0.5"
    );
    assert_eq!(
        Case::bare("a;b\n1.234;2\n3;0.5\n").values(&pair()),
        "1.234,2 3,0.5"
    );
    Case::bare("a;b\n1.234;2\n").assert_rejected(&pair(), &["may mean 1.234 or 1234"]);
}

#[test]
fn column_type_may_widen_late_in_the_file() {
    let rows: String = (0..30_000).map(|at| format!("{at},1\n")).collect();
    let mut case = Case::new(format!("a,b\n{rows}2.5,1\n"), "out.parquet");
    case.job.rows = 4096;
    case.run(&pair()).unwrap();
    let mut again = Case::bare(fs::read(&case.job.output).unwrap());
    (again.job.columns, again.job.rows) = (names(&["a", "y_0"]), 4096);
    assert!(again.values(&pair()).ends_with("29999,29999 2.5,2.5"));
}

#[test]
fn texts_and_long_integers_arrive_unchanged() {
    let model = echo(vec![
        spec("code", DataType::Bytes, &[-1]),
        spec("id", DataType::I64, &[-1, 1]),
    ]);
    let rows = "ID,Code\n9007199254740993,007\n2.0,NA\n3,1.50\n4,true\n5,[a]\n6, b\n7,\n";
    assert_eq!(
        Case::bare(rows).values(&model),
        "007,9007199254740993 NA,2 1.50,3 true,4 [a],5 \" b\",6 \"\",7"
    );
}

#[test]
fn a_first_line_of_text_is_not_dropped_silently() {
    let model = echo(vec![spec("text", DataType::Bytes, &[-1])]);
    let mut case = Case::bare("good\nbad\n");
    case.assert_rejected(&model, &["--columns column_1"]);
    case.job.columns = names(&["column_1"]);
    assert_eq!(case.values(&model), "good bad");
}

#[test]
fn columns_are_chosen_by_option_or_by_the_models_names() {
    let rows = "id,B,a\n7,2,1\n";
    let mut model = pair();
    let mut case = Case::bare(rows);
    case.assert_rejected(
        &model,
        &["takes 2 columns", "3 columns (id, B, a)", "--columns a,b,c"],
    );
    case.job.columns = names(&["a"]);
    case.assert_rejected(&model, &["--columns lists 1", "takes 2 columns"]);
    case.job.columns = names(&["a", "c"]);
    case.assert_rejected(&model, &["`c`", "(id, B, a)"]);
    assert_eq!(case.files(), ["rows"]);
    model.columns = names(&["a", "b"]);
    case.job.columns = names(&["id", "a"]);
    assert_eq!(case.values(&model), "7,1");
    assert_eq!(Case::bare(rows).values(&model), "1,2");
    assert_eq!(Case::bare("5,6\n").values(&model), "5,6");
    Case::bare("id,a\n7,1\n").assert_rejected(&model, &["lacks the features b"]);
    Case::bare("c,d\n7,1\n").assert_rejected(&model, &["lacks the features a, b"]);
    Case::bare("a,a,b\n1,2,3\n").assert_rejected(&model, &["2 columns are named `a`"]);
}

#[test]
fn columns_match_input_names_sanitised_by_converters() {
    let model = echo(
        ["age", "Monthly_Fee"]
            .map(|name| spec(name, DataType::F32, &[-1, 1]))
            .into(),
    );
    for columns in [&[][..], &["Monthly Fee", "age"], &["Monthly Fee", "years"]] {
        let mut case = Case::bare("Monthly Fee,age,years\n9.5,40,40\n");
        case.job.columns = names(columns);
        assert_eq!(case.values(&model), "40,9.5");
    }
}

#[test]
fn formula_errors_empty_rows_and_nan_rows_are_reported() {
    Case::bare("a,b\n1,#DIV/0!\n")
        .assert_rejected(&pair(), &["row 1", "spreadsheet formula error"]);
    Case::bare("a,b\n,\n3,4\n").assert_rejected(&pair(), &["row 1", "the row is empty"]);
    let done = Case::bare("a,b\n1,\nNA,NA\n3,4\n").run(&pair()).unwrap();
    assert_eq!((done.nan_rows, done.features), (2, names(&["a", "b"])));
    let triple = echo(vec![spec("x", DataType::F32, &[-1, 3])]);
    assert_eq!(Case::bare("0,1,2\n7,8,9.5\n").values(&triple), "7,8,9.5");
}

#[test]
fn bad_row_fails_the_job_or_is_skipped_with_a_reason() {
    let model = echo(vec![spec("n", DataType::U8, &[-1])]);
    let mut case = Case::new("id,n\na,1\nb,2\nc,\nd,2.5\ne,300\nf,6\ng,7,8\n", "out.csv");
    case.assert_rejected(
        &model,
        &[
            "rows: row 3 (line 4), column `n`: the value is missing",
            "--skip-bad-rows",
        ],
    );
    assert_eq!(case.files(), ["rows"]);
    case.job.skip_bad_rows = true;
    assert_eq!(
        case.run(&model).map(|done| (done.rows, done.bad_rows)),
        Ok((7, 4))
    );
    let text = fs::read_to_string(&case.job.output).unwrap();
    let starts = [
        "id,n,row,y,model,model_version,error",
        "a,1,1,1,m,3,",
        "b,2,2,2,m,3,",
        "c,,3,,m,3,\"column `n`: the value is missing",
        "d,2.5,4,,m,3,\"column `n`: 2.5 is not an integer",
        "e,300,5,,m,3,column `n`: 300 is out of range",
        "f,6,6,6,m,3,",
        "g,7,7,,m,3,\"the row has 3 values",
    ];
    assert!(
        text.lines()
            .zip(starts)
            .all(|(line, start)| line.starts_with(start)),
        "{text}"
    );
    for list in [
        "[1]",
        "[1,2",
        "[[1],[2,3]]",
        "[1,2]]",
        "[1,2][]",
        "[1,\"\"é]",
        "[1e40,1]",
    ] {
        Case::bare(format!("x\n\"[1,2]\"\n\"{list}\"\n")).assert_rejected(&pair(), &["row 2"]);
    }
}

#[test]
fn batches_respect_the_input_shape_and_the_size_limit() {
    let shapes = |case: Case, input: Spec| {
        let mut shapes = Vec::new();
        let mut predict = |inputs: Vec<Tensor>| {
            shapes.push(inputs[0].shape().to_vec());
            Ok(inputs)
        };
        case.job
            .run(&echo(vec![input]), &mut predict, &mut |_| {})
            .unwrap();
        shapes
    };
    let case = Case::bare("1,2,3,4\n5,6,7,8\n");
    assert_eq!(
        shapes(case, spec("x", DataType::F32, &[1, 2, 2])),
        [[1, 2, 2]; 2]
    );
    let mut case = Case::bare(format!("x\n{}", ("a".repeat(1 << 20) + "\n").repeat(5)));
    case.job.rows = 100;
    assert_eq!(shapes(case, spec("x", DataType::Bytes, &[-1])), [[3], [2]]);
    let fixed = echo(vec![spec("x", DataType::F32, &[8, 2])]);
    Case::bare("1,2\n").assert_rejected(&fixed, &["cannot take rows"]);
}

#[test]
fn response_with_missing_rows_is_rejected() {
    let mut predict = |inputs: Vec<Tensor>| Ok(vec![inputs[0].slice(0..1)]);
    let case = Case::bare("1,2\n3,4\n");
    let error = case
        .job
        .run(&pair(), &mut predict, &mut |_| {})
        .unwrap_err();
    assert!(error.0.contains("shape [1, 2] for 2 rows"), "{error}");
}

#[test]
fn a_sample_is_spread_over_the_file() {
    let rows: String = (0..1000)
        .map(|at| format!("{at},{},cat\n", at % 2))
        .collect();
    let case = Case::bare(format!("A,b,label\n{rows}"));
    let sample = |max_rows| {
        read_sample(
            &case.job.input,
            &pair().signature,
            &names(&["a", "b"]),
            max_rows,
        )
        .unwrap()
    };
    let (tensors, used) = sample(100);
    assert_eq!(
        (tensors[0].shape(), used),
        (&[100, 2][..], names(&["A", "b"]))
    );
    let Data::F32(values) = tensors[0].data() else {
        panic!("floats")
    };
    assert!(
        values
            .chunks(2)
            .enumerate()
            .all(|(at, row)| row[0] as usize / 10 == at)
    );
    assert!((30.0..70.0).contains(&values.chunks(2).map(|row| row[1]).sum::<f32>()));
    assert_eq!(sample(100).0, tensors);
    assert_eq!(sample(5000).0[0].rows(), 1000);
}
