//! Random messages of all types: whole, and corrupt.

use crate::tensor;
use holdfast_inference::{Output, Parameter, Reply, Request, RequestedOutput, grpc, rest};
use holdfast_tensor::{Data, DataType, Tensor};
use prost::Message;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

/// Makes a tensor of random bits without NaN, which is not equal to itself.
fn random_tensor(rng: &mut ChaCha8Rng, datatype: DataType) -> Tensor {
    let Some(width) = datatype.width() else {
        return tensor(&[2], Data::Bytes(vec!["\"é\\\0".into(), Vec::new()]));
    };
    loop {
        let rows = rng.random_range(0..3);
        let raw: Vec<u8> = (0..rows * 3 * width).map(|_| rng.random()).collect();
        let data = Data::from_raw(datatype, &raw).unwrap();
        if !(0..data.len()).any(|at| data.number(at).is_some_and(f64::is_nan)) {
            return tensor(&[rows, 3], data);
        }
    }
}

fn messages(rng: &mut ChaCha8Rng) -> (Request, Reply) {
    let mut pick = || {
        let datatype = DataType::ALL[rng.random_range(0..DataType::ALL.len())];
        (datatype.to_string(), random_tensor(rng, datatype))
    };
    let inputs = vec![pick(), pick()];
    let parameters = vec![
        ("a".into(), Parameter::Bool(true)),
        ("b".into(), Parameter::Int(-3)),
        ("c".into(), Parameter::Float(2.0)),
        ("d\"".into(), Parameter::Text("\n".into())),
    ];
    let outputs = inputs.iter().cloned().map(|(name, tensor)| Output {
        name,
        tensor,
        is_binary: rng.random_ratio(1, 3),
        labels: vec!["\"no\"".into(); rng.random_range(0..3)],
    });
    let reply = Reply {
        model_name: "m".into(),
        model_version: "2".into(),
        id: "r".into(),
        parameters: parameters.clone(),
        outputs: outputs.collect(),
    };
    let outputs = vec![RequestedOutput {
        name: "y".into(),
        is_binary: rng.random(),
        classification: rng.random_range(0..3),
    }];
    (
        Request {
            id: "r".into(),
            parameters,
            inputs,
            outputs,
            is_binary: rng.random(),
        },
        reply,
    )
}

/// Encodes a reply for gRPC. Its outputs have the fields of a request's inputs.
fn as_grpc_request(reply: &Reply) -> grpc::ModelInferRequest {
    let mut response = grpc::write_reply(reply);
    let raw_input_contents = std::mem::take(&mut response.raw_output_contents);
    grpc::ModelInferRequest {
        raw_input_contents,
        ..Message::decode(&*response.encode_to_vec()).unwrap()
    }
}

#[test]
fn messages_of_every_datatype_round_trip() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for _ in 0..2000 {
        let (request, reply) = messages(&mut rng);
        let body = rest::write_request(&request);
        assert_eq!(body.header_length.is_some(), request.is_binary);
        assert_eq!(
            rest::read_request(&body.bytes, body.header_length).unwrap(),
            request
        );
        let body = rest::write_reply(&reply);
        serde_json::from_slice::<Value>(
            &body.bytes[..body.header_length.unwrap_or(body.bytes.len())],
        )
        .unwrap();
        assert_eq!(
            rest::read_reply(&body.bytes, body.header_length).unwrap(),
            reply
        );

        let shown: Vec<Value> = request
            .inputs
            .iter()
            .map(|(name, tensor)| rest::tensor_json(name, tensor))
            .collect();
        let examples = json!({"inputs": shown}).to_string();
        assert_eq!(
            rest::read_examples(examples.as_bytes()).unwrap().0,
            request.inputs
        );

        let (model, version, read) = grpc::read_request(as_grpc_request(&reply)).unwrap();
        let is_raw = |output: &Output| {
            output.is_binary || matches!(output.tensor.datatype(), DataType::F16 | DataType::BF16)
        };
        assert_eq!(
            (&*model, &*version, read.is_binary),
            ("m", "2", reply.outputs.iter().any(is_raw))
        );
        assert_eq!(
            (read.inputs, read.parameters),
            (request.inputs, request.parameters)
        );
    }
}

#[test]
fn a_reply_is_valid_json_whatever_its_elements() {
    let output = |data: Data| Output {
        name: "y".into(),
        tensor: tensor(&[data.len()], data),
        is_binary: false,
        labels: Vec::new(),
    };
    let floats = Data::F32(vec![0.1, f32::NAN, f32::INFINITY, f32::NEG_INFINITY]);
    let outputs = vec![output(floats), output(Data::Bytes(vec![vec![0xff]]))];
    let body = rest::write_reply(&Reply {
        outputs,
        ..Reply::default()
    });
    let (json, raw) = body.bytes.split_at(body.header_length.unwrap());
    let json: Value = serde_json::from_slice(json).unwrap();
    assert_eq!(
        json["outputs"][0]["data"],
        json!([0.1, "NaN", "Infinity", "-Infinity"])
    );
    assert_eq!(raw, [1, 0, 0, 0, 0xff]);
}

#[test]
fn floats_next_to_a_tie_round_as_in_the_standard_library() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let mut near_tie = |_| {
        let low = rng.random_range(-1.0..1.0f32) * 10f32.powi(rng.random_range(-3..19));
        let tie = f64::from(low).midpoint(low.next_up().into());
        format!("{tie:.*}", rng.random_range(0..20))
    };
    let texts: Vec<String> = (0..200_000).map(&mut near_tie).collect();
    for expected in [
        Data::F32(texts.iter().map(|text| text.parse().unwrap()).collect()),
        Data::F64(texts.iter().map(|text| text.parse().unwrap()).collect()),
    ] {
        let datatype = expected.datatype();
        let data = texts.join(",");
        let body = format!(
            r#"{{"inputs": [{{"name": "x", "datatype": "{datatype}", "data": [{data}]}}]}}"#
        );
        let read = rest::read_request(body.as_bytes(), None).unwrap();
        assert!(
            read.inputs[0]
                .1
                .is_identical(&tensor(&[texts.len()], expected))
        );
    }
}

fn corrupt(rng: &mut ChaCha8Rng, mut bytes: Vec<u8>) -> Vec<u8> {
    let fragments = [
        "[",
        "]",
        "{",
        "}",
        "\"",
        "\\",
        ",",
        ":",
        "-",
        "-1",
        "e",
        ".",
        "é",
        "null",
        "99999999999999999",
        "",
    ];
    for _ in 0..rng.random_range(1..4) {
        let at = rng.random_range(0..=bytes.len());
        let end = bytes.len().min(at + rng.random_range(0..3));
        match rng.random_range(0..10) {
            0 => bytes.truncate(at),
            1 | 2 => bytes[at..end].fill(rng.random()),
            _ => drop(bytes.splice(
                at..end,
                fragments[rng.random_range(0..fragments.len())].bytes(),
            )),
        }
    }
    bytes
}

#[test]
fn corrupt_messages_cause_no_panic() {
    let mut rng = ChaCha8Rng::seed_from_u64(3);
    let nested = br#"{"inputs": [{"data": [[[1, 2]], [[3, NaN]]], "name": "x", "shape": [-1, 1, 2], "datatype": "FP16"}],
        "outputs": [{"name": "p", "zipmap": [{"a": 1, "b": 0}, {"b": 1, "a": 0}]}]}"#;
    for _ in 0..20_000 {
        let (request, reply) = messages(&mut rng);
        let body = rest::write_request(&request);
        let _ = rest::read_request(&corrupt(&mut rng, body.bytes), body.header_length);
        let body = rest::write_reply(&reply);
        let _ = rest::read_reply(&corrupt(&mut rng, body.bytes), body.header_length);
        let _ = rest::read_examples(&corrupt(&mut rng, nested.to_vec()));
        let bytes = corrupt(&mut rng, as_grpc_request(&reply).encode_to_vec());
        let _ = Message::decode(&*bytes).map(grpc::read_request);
    }
}
