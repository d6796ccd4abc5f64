//! What tritonclient sent and accepted, and the example files of the sample models.

use crate::tensor;
use base64::{Engine, prelude::BASE64_STANDARD};
use holdfast_fixtures::public;
use holdfast_inference::{
    Output, Parameter, Reply,
    grpc::{self, *},
    rest,
};
use holdfast_tensor::{Data, Named};
use prost::Message;
use serde_json::Value;
use std::fs;

fn exchanges(file: &str) -> Vec<Value> {
    let Some(directory) = public("open-inference-protocol") else {
        return Vec::new();
    };
    serde_json::from_slice(&fs::read(directory.join(file)).unwrap()).unwrap()
}

fn bytes(base64: &Value) -> Vec<u8> {
    BASE64_STANDARD.decode(base64.as_str().unwrap()).unwrap()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The body and the length of its JSON; `None` if it is compressed, which the HTTP layer undoes.
fn body(message: &Value) -> Option<(Vec<u8>, Option<usize>)> {
    let headers = &message["headers"];
    let length = text(&headers["Inference-Header-Content-Length"])
        .parse()
        .ok();
    let body = message
        .get("json")
        .map_or_else(|| bytes(&message["base64"]), |json| json.to_string().into());
    headers["Content-Encoding"]
        .is_null()
        .then_some((body, length))
}

fn inputs_of(call: &str) -> Vec<Named> {
    if call.contains("words") {
        let words = ["hi", "Grüße", ""].map(|word| word.into()).to_vec();
        return vec![("text".into(), tensor(&[3], Data::Bytes(words)))];
    }
    let a = tensor(&[2, 3], Data::F32(vec![1.0, 2.5, -3.0, 0.1, 1e-7, 4e9]));
    let b = if call.contains("shapes differ") {
        a.slice(0..1)
    } else {
        tensor(&[2, 3], Data::F32(vec![0.1, 1e-7, 4e9, 1.0, 2.5, -3.0]))
    };
    vec![("a".into(), a), ("b".into(), b)]
}

fn data_of(values: &Value) -> Data {
    let values = values.as_array().unwrap();
    if values[0].is_string() {
        Data::Bytes(values.iter().map(|value| text(value).into()).collect())
    } else {
        Data::F32(
            values
                .iter()
                .map(|value| value.as_f64().unwrap() as f32)
                .collect(),
        )
    }
}

#[test]
fn http_requests_and_replies_are_read() {
    for exchange in exchanges("http.json")
        .iter()
        .filter(|item| text(&item["call"]).starts_with("infer"))
    {
        let call = text(&exchange["call"]);
        let request = body(&exchange["request"])
            .map(|(body, length)| rest::read_request(&body, length).unwrap());
        let reply =
            body(&exchange["response"]).map(|(body, length)| rest::read_reply(&body, length));
        if let Some(request) = &request {
            assert_eq!(request.inputs, inputs_of(call), "{call}");
            if call.contains("priority") {
                assert_eq!(
                    request.parameter("timeout"),
                    Some(&Parameter::Int(5_000_000))
                );
                assert_eq!(
                    request.parameter("sequence_start").unwrap().as_bool(),
                    Some(true)
                );
                assert_eq!(request.parameter("tenant").unwrap().as_str(), Some("a"));
            }
        }
        let reply = match reply {
            Some(Ok(reply)) => reply,
            Some(Err(error)) => {
                assert_eq!(
                    error.0,
                    format!(
                        "the response is an error: {}",
                        text(&exchange["response"]["json"]["error"])
                    )
                );
                continue;
            }
            None => continue,
        };
        assert_eq!(
            reply.outputs.len(),
            exchange["client_reads"].as_object().unwrap().len()
        );
        for (index, output) in reply.outputs.iter().enumerate() {
            assert_eq!(
                output.tensor.data(),
                &data_of(&exchange["client_reads"][&output.name]),
                "{call}"
            );
            if let Some(request) = &request {
                let requested = request
                    .outputs
                    .get(index)
                    .map_or((&output.name, request.is_binary), |item| {
                        (&item.name, item.is_binary)
                    });
                assert_eq!(
                    (requested, &request.id),
                    ((&output.name, output.is_binary), &reply.id),
                    "{call}"
                );
            }
        }
    }
}

/// Decodes a message, and checks that it has no unknown fields. Only the order of map entries may differ.
fn decode<M: Message + Default + PartialEq + std::fmt::Debug>(base64: &Value) -> M {
    let mut recorded = bytes(base64);
    let message = M::decode(&*recorded).unwrap();
    let mut again = message.encode_to_vec();
    assert_eq!(M::decode(&*again).unwrap(), message);
    recorded.sort_unstable();
    again.sort_unstable();
    assert_eq!(again, recorded);
    message
}

fn check_inference(exchange: &Value) {
    let (model, version, request) = grpc::read_request(decode(&exchange["request_bytes"])).unwrap();
    let sent = &exchange["request"];
    assert_eq!(
        (&*model, &*version, &*request.id),
        (text(&sent["model_name"]), "", text(&sent["id"]))
    );
    assert_eq!(
        (&request.inputs, request.is_binary),
        (&inputs_of(text(&exchange["call"])), true)
    );
    assert_eq!(
        request.outputs.first().map_or("", |output| &output.name),
        text(&sent["outputs"][0]["name"])
    );
    for (name, value) in sent["parameters"].as_object().into_iter().flatten() {
        let expected = match value.as_object().unwrap().values().next().unwrap() {
            Value::Bool(value) => Parameter::Bool(*value),
            digits => Parameter::Int(text(digits).parse().unwrap()),
        };
        assert_eq!(request.parameter(name), Some(&expected));
    }
    let Some(response) = exchange.get("response") else {
        return;
    };
    let shown = response.get("infer_response").unwrap_or(response);
    let first = &request.inputs[0].1;
    let outputs = shown["outputs"]
        .as_array()
        .unwrap()
        .iter()
        .enumerate()
        .map(|(index, output)| {
            let data = Data::from_raw(
                first.datatype(),
                &bytes(&shown["raw_output_contents"][index]),
            )
            .unwrap();
            Output {
                name: text(&output["name"]).into(),
                tensor: tensor(first.shape(), data),
                is_binary: true,
                labels: Vec::new(),
            }
        });
    let written = grpc::write_reply(&Reply {
        model_name: model,
        model_version: "1".into(),
        id: request.id.clone(),
        parameters: Vec::new(),
        outputs: outputs.collect(),
    });
    let written = match text(&exchange["method"]) {
        "ModelInfer" => written.encode_to_vec(),
        _ => ModelStreamInferResponse {
            error_message: String::new(),
            infer_response: Some(written),
        }
        .encode_to_vec(),
    };
    assert_eq!(written, bytes(&exchange["response_bytes"]));
}

#[test]
fn recorded_grpc_messages_decode_to_the_expected_values() {
    for exchange in exchanges("grpc.json") {
        let request = &exchange["request_bytes"];
        let response = &exchange["response_bytes"];
        match text(&exchange["method"]) {
            "ServerLive" => assert!(decode::<ServerLiveResponse>(response).live),
            "ServerReady" => assert!(decode::<ServerReadyResponse>(response).ready),
            "ModelReady" => {
                assert_eq!(decode::<ModelReadyRequest>(request).name, "pair");
                assert!(decode::<ModelReadyResponse>(response).ready);
            }
            "ServerMetadata" => {
                let server: ServerMetadataResponse = decode(response);
                assert_eq!(
                    [server.name, server.version, server.extensions.concat()],
                    ["holdfast", "0.1", "model_repository"]
                );
            }
            "ModelMetadata" => {
                assert_eq!(decode::<ModelMetadataRequest>(request).name, "pair");
                let model: ModelMetadataResponse = decode(response);
                assert_eq!(
                    [
                        &model.platform,
                        &model.versions[0],
                        &model.outputs[0].name,
                        &model.inputs[0].datatype
                    ],
                    ["holdfast", "1", "sum", "FP32"]
                );
                assert_eq!(model.inputs[1].shape, [-1, 3]);
            }
            "RepositoryIndex" => {
                let model = &decode::<RepositoryIndexResponse>(response).models[1];
                assert_eq!(
                    [&model.name, &model.version, &model.state],
                    ["words", "1", "READY"]
                );
            }
            "RepositoryModelLoad" => {
                let load: RepositoryModelLoadRequest = decode(request);
                assert_eq!(load.model_name, "pair");
                assert_eq!(
                    load.parameters["config"].parameter_choice,
                    Some(RepositoryChoice::String("{}".into()))
                );
            }
            "RepositoryModelUnload" => {
                let unload: RepositoryModelUnloadRequest = decode(request);
                assert_eq!(unload.model_name, "pair");
                assert_eq!(
                    unload.parameters["unload_dependents"].parameter_choice,
                    Some(RepositoryChoice::Bool(false))
                );
            }
            _ => check_inference(&exchange),
        }
    }
}

#[test]
fn the_examples_of_the_sample_models_are_read() {
    let Some(directory) = public("models") else {
        return;
    };
    for (model, rows) in [
        ("lin_diabetes", 64),
        ("mixed_columns", 40),
        ("gbc_even", 96),
        ("rf_wine", 96),
    ] {
        let (inputs, outputs) =
            rest::read_examples(&fs::read(directory.join(format!("{model}.json"))).unwrap())
                .unwrap();
        assert!(!inputs.is_empty() && !outputs.is_empty());
        assert!(
            inputs
                .iter()
                .chain(&outputs)
                .all(|(_, tensor)| tensor.rows() == rows)
        );
    }
}
