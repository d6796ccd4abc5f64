//! Serializes request and reply bodies.

use super::Body;
use crate::{
    Parameter, Reply, Request, RequestedOutput,
    message::{CLASSIFICATION, LABELS},
};
use holdfast_tensor::{Data, Tensor, bf16_to_f32, f16_to_f32};
use serde::Serialize;
use serde_json::{Value, json};

/// Writes a request. Inputs are binary if `request.is_binary` is set. BYTES that are not UTF-8 are always binary.
pub fn write_request(request: &Request) -> Body {
    let mut writer = Writer::new(request.inputs.iter().map(|(_, tensor)| tensor));
    writer.put("{\"inputs\":");
    writer.list(&request.inputs, |writer, (name, tensor)| {
        writer.tensor(name, tensor, Form::choose(request.is_binary, tensor), None);
    });
    if !request.outputs.is_empty() {
        writer.put(",\"outputs\":");
        writer.list(&request.outputs, Writer::requested_output);
    }
    writer.text_member("id", &request.id);
    let parameters = request
        .parameters
        .iter()
        .map(|(name, value)| (name.as_str(), value));
    let binary = request
        .is_binary
        .then_some(("binary_data_output", &Parameter::Bool(true)));
    writer.parameters(parameters.chain(binary));
    writer.finish()
}

/// Writes a reply. BYTES that are not UTF-8 are always binary.
///
/// Non-finite floats are written as the strings `"NaN"`, `"Infinity"` and `"-Infinity"`.
pub fn write_reply(reply: &Reply) -> Body {
    let mut writer = Writer::new(reply.outputs.iter().map(|output| &output.tensor));
    writer.put("{\"model_name\":");
    writer.value(&reply.model_name);
    writer.text_member("model_version", &reply.model_version);
    writer.text_member("id", &reply.id);
    writer.parameters(
        reply
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), value)),
    );
    writer.put(",\"outputs\":");
    writer.list(&reply.outputs, |writer, output| {
        let form = Form::choose(output.is_binary, &output.tensor);
        writer.tensor(&output.name, &output.tensor, form, output.labels_text());
    });
    writer.finish()
}

/// Returns a tensor as JSON with flat `data`. FP32 values use the shortest form that round-trips.
///
/// Bytes that are not UTF-8 become replacement characters.
pub fn tensor_json(name: &str, tensor: &Tensor) -> Value {
    let data = tensor.data();
    let element = |at: usize| match data {
        Data::Bool(all) => all[at].into(),
        Data::U64(all) => all[at].into(),
        Data::I64(all) => all[at].into(),
        Data::Bytes(_) => data.show(at).into(),
        _ => {
            let number = data.number(at).unwrap_or_default();
            match (non_finite(number), data) {
                (Some(name), _) => name.into(),
                (_, Data::F64(_)) => number.into(),
                // A `Value` holds an `f64`, so plain widening would print spurious digits.
                _ if data.datatype().is_float() => {
                    (number as f32).to_string().parse().unwrap_or(number).into()
                }
                _ => (number as i64).into(),
            }
        }
    };
    let mut json =
        json!({"name": name, "datatype": tensor.datatype().name(), "shape": tensor.shape()});
    json["data"] = Value::Array((0..data.len()).map(element).collect());
    json
}

fn non_finite(value: f64) -> Option<&'static str> {
    match value {
        f64::INFINITY => Some("Infinity"),
        f64::NEG_INFINITY => Some("-Infinity"),
        _ => value.is_nan().then_some("NaN"),
    }
}

/// The encoding of a tensor's elements.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    Json,
    Binary,
}

impl Form {
    fn choose(wants_binary: bool, tensor: &Tensor) -> Form {
        match tensor.data() {
            _ if wants_binary => Form::Binary,
            Data::Bytes(all) if all.iter().any(|text| str::from_utf8(text).is_err()) => {
                Form::Binary
            }
            _ => Form::Json,
        }
    }
}

/// A body under construction: the JSON so far, and the binary tensors to append.
struct Writer<'a> {
    bytes: Vec<u8>,
    binary: Vec<&'a Data>,
}

impl<'a> Writer<'a> {
    fn new(tensors: impl Iterator<Item = &'a Tensor>) -> Writer<'a> {
        let guess: usize = tensors.map(|tensor| 192 + tensor.data().raw_len()).sum();
        Writer {
            bytes: Vec::with_capacity(256 + guess),
            binary: Vec::new(),
        }
    }

    fn put(&mut self, json: &str) {
        self.bytes.extend_from_slice(json.as_bytes());
    }

    fn value(&mut self, value: &(impl Serialize + ?Sized)) {
        serde_json::to_writer(&mut self.bytes, value).expect("texts and numbers are valid JSON");
    }

    fn float(&mut self, value: impl Serialize + Into<f64> + Copy) {
        match non_finite(value.into()) {
            Some(name) => self.value(name),
            None => self.value(&value),
        }
    }

    fn list<T>(&mut self, items: &'a [T], mut write: impl FnMut(&mut Self, &'a T)) {
        self.put("[");
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.put(",");
            }
            write(self, item);
        }
        self.put("]");
    }

    /// Appends a string member, unless the string is empty.
    fn text_member(&mut self, name: &str, text: &str) {
        if !text.is_empty() {
            self.put(",\"");
            self.put(name);
            self.put("\":");
            self.value(text);
        }
    }

    /// Appends the `parameters` member, unless there are no parameters.
    fn parameters<'b>(&mut self, all: impl Iterator<Item = (&'b str, &'b Parameter)>) {
        let mut is_open = false;
        for (name, value) in all {
            self.put(if is_open { "," } else { ",\"parameters\":{" });
            is_open = true;
            self.value(name);
            self.put(":");
            match value {
                Parameter::Bool(value) => self.value(value),
                Parameter::Int(value) => self.value(value),
                Parameter::Float(value) => self.float(*value),
                Parameter::Text(value) => self.value(value),
            }
        }
        if is_open {
            self.put("}");
        }
    }

    fn requested_output(&mut self, requested: &RequestedOutput) {
        self.put("{\"name\":");
        self.value(&requested.name);
        let binary = ("binary_data", &Parameter::Bool(requested.is_binary));
        let count = Parameter::Int(requested.classification.try_into().unwrap_or(i64::MAX));
        let classes = (requested.classification > 0).then_some((CLASSIFICATION, &count));
        self.parameters([binary].into_iter().chain(classes));
        self.put("}");
    }

    fn tensor(&mut self, name: &str, tensor: &'a Tensor, form: Form, labels: Option<String>) {
        self.put("{\"name\":");
        self.value(name);
        self.text_member("datatype", tensor.datatype().name());
        self.put(",\"shape\":");
        self.value(tensor.shape());
        let size = (form == Form::Binary).then(|| Parameter::Int(tensor.data().raw_len() as i64));
        let labels = labels.map(Parameter::Text);
        let parameters = [("binary_data_size", &size), (LABELS, &labels)];
        self.parameters(
            parameters
                .into_iter()
                .filter_map(|(name, value)| Some((name, value.as_ref()?))),
        );
        match form {
            Form::Binary => self.binary.push(tensor.data()),
            Form::Json => self.data(tensor.data()),
        }
        self.put("}");
    }

    fn data(&mut self, data: &'a Data) {
        self.put(",\"data\":");
        match data {
            Data::Bool(all) => self.value(all),
            Data::U8(all) => self.value(all),
            Data::U16(all) => self.value(all),
            Data::U32(all) => self.value(all),
            Data::U64(all) => self.value(all),
            Data::I8(all) => self.value(all),
            Data::I16(all) => self.value(all),
            Data::I32(all) => self.value(all),
            Data::I64(all) => self.value(all),
            Data::F16(all) => self.list(all, |to, bits| to.float(f16_to_f32(*bits))),
            Data::BF16(all) => self.list(all, |to, bits| to.float(bf16_to_f32(*bits))),
            Data::F32(all) => self.list(all, |to, value| to.float(*value)),
            Data::F64(all) => self.list(all, |to, value| to.float(*value)),
            Data::Bytes(all) => self.list(all, |to, text| to.value(&String::from_utf8_lossy(text))),
        }
    }

    /// Closes the outer object, and appends the binary tensors.
    fn finish(mut self) -> Body {
        self.put("}");
        let header_length = (!self.binary.is_empty()).then_some(self.bytes.len());
        for data in self.binary {
            data.write_raw(&mut self.bytes);
        }
        Body {
            bytes: self.bytes,
            header_length,
        }
    }
}
