//! Requests as people write them, right and wrong.

use crate::tensor;
use holdfast_inference::{Parameter, classify, grpc, rest};
use holdfast_tensor::{Data, Tensor};
use serde_json::json;

fn input(members: &str) -> Result<Tensor, String> {
    let body = format!(r#"{{"inputs": [{{{members}, "name": "x"}}]}}"#);
    let mut request = rest::read_request(body.as_bytes(), None).map_err(|error| error.0)?;
    Ok(request.inputs.remove(0).1)
}

fn elements(datatype: &str, data: &str) -> Result<Tensor, String> {
    input(&format!(r#""datatype": "{datatype}", "data": {data}"#))
}

#[test]
fn data_may_be_flat_or_nested_and_in_any_position() {
    for members in [
        r#""datatype": "FP32", "shape": [2, 2], "data": [1, 2.0, 3e0, 4]"#,
        r#""data": [[1, 2], [3, 4]], "shape": [2, 2], "datatype": "fp32""#,
        r#""data": [ [1, 2] , [3, 4] ], "datatype": "float32", "shape": null, "parameters": null"#,
        r#""shape": [-1, 2.0], "datatype": "FP32", "data": [1, 2, 3, 4], "note": {"a": ["]\""]}"#,
        r#""shape": [2, -1], "datatype": "FP32", "data": [[1, 2], [3, 4]], "parameters": {"content_type": "np"}"#,
    ] {
        assert_eq!(
            input(members),
            Ok(tensor(&[2, 2], Data::F32(vec![1.0, 2.0, 3.0, 4.0])))
        );
    }
    assert_eq!(elements("int64", "7"), Ok(tensor(&[], Data::I64(vec![7]))));
}

#[test]
fn tensor_elements_parse_from_alternative_json_notations() {
    let nan = f32::NAN;
    let infinity = f32::INFINITY;
    for (datatype, data, expected) in [
        (
            "int64",
            "[1.0, 1e3, -250e-1, 9007199254740993.0, -0.0]",
            Data::I64(vec![1, 1000, -25, 9_007_199_254_740_993, 0]),
        ),
        (
            "UINT64",
            "[18446744073709551615]",
            Data::U64(vec![u64::MAX]),
        ),
        (
            "bool",
            "[true, 0, 1.0, false]",
            Data::Bool(vec![true, false, true, false]),
        ),
        (
            "FP32",
            r#"[NaN, null, "NaN", Infinity, -Infinity, "-Infinity", -0]"#,
            Data::F32(vec![nan, nan, nan, infinity, -infinity, -infinity, -0.0]),
        ),
        (
            "FP32",
            "[1.000000059604644776, 16777217.000000001]",
            Data::F32(vec![1.0f32.next_up(), 16_777_218.0]),
        ),
        (
            "float16",
            "[1, 2049.00001, 2049]",
            Data::F16(vec![0x3c00, 0x6801, 0x6800]),
        ),
        ("BF16", "[1, -Infinity]", Data::BF16(vec![0x3f80, 0xff80])),
        (
            "str",
            r#"["a\n\ud83d\ude00", "é"]"#,
            Data::Bytes(vec!["a\n😀".into(), "é".into()]),
        ),
    ] {
        let read = elements(datatype, data).unwrap();
        assert!(
            read.is_identical(&tensor(&[expected.len()], expected)),
            "{data}: {read:?}"
        );
    }
}

#[test]
fn request_id_outputs_and_parameters_are_parsed() {
    let body = r#"{"outputs": ["a", {"name": "b", "parameters": {"binary_data": false, "classification": 2}}],
        "id": 17, "model_name": "m", "inputs": [], "parameters": {"content_type": "pd", "headers": {}, "none": null,
        "big": 18446744073709551615, "whole": 2.0, "binary_data_output": true}}"#;
    let request = rest::read_request(format!("\u{feff}{body}\n").as_bytes(), None).unwrap();
    let requested: Vec<_> = request
        .outputs
        .iter()
        .map(|output| (&*output.name, output.is_binary, output.classification))
        .collect();
    assert_eq!(requested, [("a", true, 0), ("b", false, 2)]);
    let numbers: Vec<_> = request
        .parameters
        .iter()
        .map(|(_, value)| value.as_u64())
        .collect();
    assert_eq!(
        (&*request.id, numbers),
        ("17", vec![Some(u64::MAX), Some(2)])
    );
    assert_eq!(
        [Parameter::Float(1.5).as_u64(), Parameter::Int(-1).as_u64()],
        [None; 2]
    );
}

#[test]
fn invalid_tensor_error_includes_its_location() {
    let shaped = |shape: &str, data: &str| {
        input(&format!(
            r#""datatype": "FP32", "shape": {shape}, "data": {data}"#
        ))
    };
    for (result, expected) in [
        (
            elements("INT32", "[1, 1.5]"),
            "element 1: expected an integer in the range of INT32, but found `1.5`",
        ),
        (elements("UINT8", "[256]"), "range of UINT8"),
        (elements("INT64", "[1e999999999]"), "range of INT64"),
        (elements("INT64", "[null]"), "found `null`"),
        (elements("FP32", "[1e39]"), "range of FP32"),
        (elements("FP16", "[70000]"), "range of FP16"),
        (elements("FP32", r#"["1.5"]"#), r#"found the string "1.5""#),
        (elements("FP32", "[1,]"), "found ']'"),
        (elements("BOOL", "[2]"), "true, false, 1 or 0"),
        (elements("real", "[2]"), "one of BOOL, UINT8"),
        (
            elements("FP32", "[[1, 2], [3]]"),
            "element 2 has 1 items, but those before it have 2",
        ),
        (
            shaped("[3, 2]", "[[1, 2, 3], [4, 5, 6]]"),
            "nested as [2, 3], but the shape is [3, 2]",
        ),
        (
            shaped("[1000000000000]", "[1]"),
            "1000000000000 elements, but 1 are given",
        ),
        (shaped("[-1, 2]", "[1, 2, 3]"), "from the 3 elements"),
        (shaped("[-1, -1]", "[1]"), "at most one -1"),
        (input(r#""data": [1]"#), "`datatype` is missing"),
        (
            input(r#""parameters": {"shared_memory_region": "r"}"#),
            "`shared_memory_region`",
        ),
    ] {
        let error = result.unwrap_err();
        assert!(
            error.starts_with("input `x`: ") && error.contains(expected),
            "{error}"
        );
    }
    assert!(
        elements("FP32", &"[".repeat(100_000))
            .unwrap_err()
            .contains("at most 32 dimensions")
    );
}

#[test]
fn malformed_body_error_shows_the_expected_format() {
    let message = |body: &str, length| rest::read_request(body.as_bytes(), length).unwrap_err().0;
    for body in [
        "",
        "[[1, 2]]",
        r#"{"instances": [[1]]}"#,
        r#"{"dataframe_split": {}}"#,
        r#"{"inputs": [[1]]}"#,
        r#"{"inputs": {"x": [1]}}"#,
    ] {
        assert!(
            message(body, None).contains(r#"{"name": "x", "datatype": "FP32""#),
            "{body}"
        );
    }
    let json = r#"{"inputs": [{"name": "x", "datatype": "INT16", "shape": [1], "parameters": {"binary_data_size": 2}}]}"#;
    for (error, expected) in [
        (
            message(r#"{"signature_name": "s", "instances": []}"#, None),
            "`instances` but no `inputs`",
        ),
        (message("{\n  'inputs': []}", None), "line 2, column 3"),
        (
            message("abcd", Some(0)),
            "raw binary requests are not supported",
        ),
        (message("{}", Some(3)), "only 2 bytes"),
        (
            message(&format!("{json}ab"), None),
            "requires the Inference-Header-Content-Length header",
        ),
        (
            message(&format!("{json}a"), Some(json.len())),
            "only 1 bytes",
        ),
        (
            message(&format!("{json}abc"), Some(json.len())),
            "do not belong to any tensor",
        ),
    ] {
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn invalid_grpc_tensor_contents_are_rejected() {
    for (datatype, raw, expected) in [
        (
            "INT8",
            0,
            "element 0: expected an integer in the range of INT8",
        ),
        ("INT64", 0, "a field other than `int64_contents`"),
        ("FP16", 0, "expected `raw_input_contents`"),
        ("INT32", 1, "both `contents` and"),
        ("INT32", 2, "one for each input"),
    ] {
        let contents = Some(grpc::InferTensorContents {
            int_contents: vec![300],
            ..Default::default()
        });
        let input = grpc::InferInputTensor {
            datatype: datatype.into(),
            contents,
            ..Default::default()
        };
        let message = grpc::ModelInferRequest {
            inputs: vec![input],
            raw_input_contents: vec![vec![0; 4]; raw],
            ..Default::default()
        };
        let error = grpc::read_request(message).unwrap_err().0;
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn zipmap_columns_follow_the_key_order_of_the_first_row() {
    let read = |rows: &str| {
        rest::read_examples(
            format!(r#"{{"inputs": [], "outputs": [{{"name": "p", "zipmap": {rows}}}]}}"#)
                .as_bytes(),
        )
    };
    let (_, outputs) = read(r#"[{"b": 0.1, "a": 0.9}, {"a": 1, "b": 0}]"#).unwrap();
    assert_eq!(
        rest::tensor_json(&outputs[0].0, &outputs[0].1),
        json!({"name": "p", "datatype": "FP32", "shape": [2, 2], "data": [0.1, 0.9, 0.0, 1.0]})
    );
    assert!(
        read(r#"[{"a": 1}, {}]"#)
            .unwrap_err()
            .0
            .contains("lacks the class `a`")
    );
}

#[test]
fn classification_returns_the_top_k_classes_per_row() {
    let scores = tensor(
        &[2, 3],
        Data::F32(vec![0.1, 0.7, 0.2, f32::NAN, -1.0, -1.0]),
    );
    let best = ["0.7:1:dog", "0.2:2", "-1:1:dog", "-1:2"]
        .map(|text| text.into())
        .to_vec();
    let classes = classify(&scores, 2, &["cat".into(), "dog".into()]).unwrap();
    assert_eq!(classes, tensor(&[2, 2], Data::Bytes(best)));
    assert_eq!(classify(&scores, 9, &[]).unwrap().shape(), [2, 3]);
    assert_eq!(
        classify(&tensor(&[1 << 40, 0], Data::F32(vec![])), 1, &[])
            .unwrap()
            .shape(),
        [1 << 40, 0]
    );
    assert!(classify(&classes, 1, &[]).is_err());
}

#[test]
fn unsupported_fields_are_rejected_by_name() {
    let tensor = |more: &str| {
        format!(r#""inputs": [{{"name": "x", "datatype": "BYTES", "data": ["YQ=="], {more}}}]"#)
    };
    for (members, name) in [
        (
            r#""inputs": [], "model_version": "2""#.to_owned(),
            "`model_version`",
        ),
        (r#""inputs": [], "output": ["y"]"#.to_owned(), "`output`"),
        (
            r#""inputs": [], "parameters": {"unit": ["ann"]}"#.to_owned(),
            "`unit`",
        ),
        (
            r#""inputs": [], "outputs": [{"name": "y", "classification": 1}]"#.to_owned(),
            "`classification`",
        ),
        (
            r#""inputs": [], "outputs": [{"name": "y", "parameters": {"top_k": 1}}]"#.to_owned(),
            "`top_k`",
        ),
        (tensor(r#""dims": [1, 1]"#), "`dims`"),
        (tensor(r#""parameters": {"scale": 2}"#), "`scale`"),
        (
            tensor(r#""parameters": {"content_type": "base64"}"#),
            "`base64`",
        ),
    ] {
        let error = rest::read_request(format!("{{{members}}}").as_bytes(), None)
            .unwrap_err()
            .0;
        assert!(error.contains(name), "{error}");
    }

    let output = grpc::InferRequestedOutputTensor {
        name: "y".into(),
        parameters: [("top_k".into(), Default::default())].into(),
    };
    let message = grpc::ModelInferRequest {
        outputs: vec![output],
        ..Default::default()
    };
    assert!(
        grpc::read_request(message)
            .unwrap_err()
            .0
            .contains("`top_k`")
    );
}
