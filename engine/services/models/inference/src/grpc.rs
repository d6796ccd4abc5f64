//! The messages of the gRPC service `inference.GRPCInferenceService`.

mod messages {
    include!("../proto/inference.rs");
}

pub use messages::{
    infer_parameter::ParameterChoice,
    model_repository_parameter::ParameterChoice as RepositoryChoice, *,
};

/// The encoded `FileDescriptorSet` of the service, for reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("../proto/inference.binpb");

use crate::{
    Malformed, Output, Parameter, Reply, Request, RequestedOutput, layout,
    message::{
        CLASSIFICATION, LABELS, check_content_type, check_unused, excerpt, reject_shared_memory,
    },
};
use holdfast_tensor::{Data, DataType, Tensor};
use std::{collections::BTreeMap, fmt::Display, mem::take};

/// Returns the enum value of a data type in a [`ModelConfig`].
pub fn config_type(datatype: DataType) -> i32 {
    match datatype {
        DataType::Bool => 1,
        DataType::U8 => 2,
        DataType::U16 => 3,
        DataType::U32 => 4,
        DataType::U64 => 5,
        DataType::I8 => 6,
        DataType::I16 => 7,
        DataType::I32 => 8,
        DataType::I64 => 9,
        DataType::F16 => 10,
        DataType::F32 => 11,
        DataType::F64 => 12,
        DataType::Bytes => 13,
        DataType::BF16 => 14,
    }
}

/// Decodes a request. Returns the model name, the model version and the request.
///
/// If the message has raw contents, the request and its requested outputs are marked as binary.
pub fn read_request(message: ModelInferRequest) -> Result<(String, String, Request), Malformed> {
    let raw = message.raw_input_contents;
    let is_binary = !raw.is_empty();
    check_codec(&message.parameters)?;
    if is_binary && raw.len() != message.inputs.len() {
        return Err(Malformed(format!(
            "there are {} inputs, but {} `raw_input_contents`; expected one for each input",
            message.inputs.len(),
            raw.len()
        )));
    }
    let mut request = Request {
        id: message.id,
        is_binary,
        ..Request::default()
    };
    for (index, mut input) in message.inputs.into_iter().enumerate() {
        let tensor = read_input(&mut input, raw.get(index).map(Vec::as_slice))
            .map_err(|error| error.within(format_args!("input `{}`", excerpt(&input.name))))?;
        request.inputs.push((input.name, tensor));
    }
    for output in message.outputs {
        let classification = read_classification(output.parameters)
            .map_err(|error| error.within(format_args!("output `{}`", excerpt(&output.name))))?;
        request.outputs.push(RequestedOutput {
            name: output.name,
            is_binary,
            classification,
        });
    }
    for (name, value) in message.parameters {
        reject_shared_memory(&name)?;
        if !matches!(name.as_str(), "content_type" | "binary_data_output") {
            request
                .parameters
                .extend(read_parameter(value).map(|value| (name, value)));
        }
    }
    Ok((message.model_name, message.model_version, request))
}

fn read_parameter(parameter: InferParameter) -> Option<Parameter> {
    Some(match parameter.parameter_choice? {
        ParameterChoice::Bool(value) => Parameter::Bool(value),
        ParameterChoice::Int64(value) => Parameter::Int(value),
        ParameterChoice::String(value) => Parameter::Text(value),
        ParameterChoice::Double(value) => Parameter::Float(value),
        ParameterChoice::Uint64(value) => {
            i64::try_from(value).map_or_else(|_| Parameter::Text(value.to_string()), Parameter::Int)
        }
    })
}

fn check_codec(parameters: &BTreeMap<String, InferParameter>) -> Result<(), Malformed> {
    match parameters
        .get("content_type")
        .and_then(|codec| codec.parameter_choice.as_ref())
    {
        Some(ParameterChoice::String(codec)) => check_content_type(codec),
        _ => Ok(()),
    }
}

fn check_all_unused(parameters: &BTreeMap<String, InferParameter>) -> Result<(), Malformed> {
    check_codec(parameters)?;
    parameters.keys().try_for_each(|name| check_unused(name))
}

fn read_classification(
    mut parameters: BTreeMap<String, InferParameter>,
) -> Result<usize, Malformed> {
    let count = parameters.remove(CLASSIFICATION).and_then(read_parameter);
    check_all_unused(&parameters)?;
    count.map_or(Ok(0), |count| count.count(CLASSIFICATION))
}

fn read_input(input: &mut InferInputTensor, raw: Option<&[u8]>) -> Result<Tensor, Malformed> {
    check_all_unused(&input.parameters)?;
    let datatype = layout::datatype(&input.datatype)?;
    let mut contents = input.contents.take().unwrap_or_default();
    if let Some(raw) = raw {
        return if contents == InferTensorContents::default() {
            layout::from_raw(datatype, &input.shape, raw)
        } else {
            Err(Malformed(
                "both `contents` and `raw_input_contents` are set; expected only one".into(),
            ))
        };
    }
    let (field, data) = take_typed(&mut contents, datatype)?;
    if contents != InferTensorContents::default() {
        return Err(Malformed(format!(
            "`contents` has elements in a field other than `{field}`, which is the field for {datatype}"
        )));
    }
    layout::shaped(&input.shape, data)
}

/// Takes the elements from the field for their data type. Also returns the field's name.
fn take_typed(
    from: &mut InferTensorContents,
    datatype: DataType,
) -> Result<(&'static str, Data), Malformed> {
    use DataType as T;
    let ints = &mut from.int_contents;
    let uints = &mut from.uint_contents;
    Ok(match datatype {
        T::Bool => ("bool_contents", Data::Bool(take(&mut from.bool_contents))),
        T::U8 => ("uint_contents", Data::U8(narrow(take(uints), datatype)?)),
        T::U16 => ("uint_contents", Data::U16(narrow(take(uints), datatype)?)),
        T::U32 => ("uint_contents", Data::U32(take(uints))),
        T::U64 => (
            "uint64_contents",
            Data::U64(take(&mut from.uint64_contents)),
        ),
        T::I8 => ("int_contents", Data::I8(narrow(take(ints), datatype)?)),
        T::I16 => ("int_contents", Data::I16(narrow(take(ints), datatype)?)),
        T::I32 => ("int_contents", Data::I32(take(ints))),
        T::I64 => ("int64_contents", Data::I64(take(&mut from.int64_contents))),
        T::F32 => ("fp32_contents", Data::F32(take(&mut from.fp32_contents))),
        T::F64 => ("fp64_contents", Data::F64(take(&mut from.fp64_contents))),
        T::Bytes => (
            "bytes_contents",
            Data::Bytes(take(&mut from.bytes_contents)),
        ),
        T::F16 | T::BF16 => {
            return Err(Malformed(format!(
                "{datatype} has no field in `contents`; expected `raw_input_contents`"
            )));
        }
    })
}

fn narrow<A: Copy + Display, B: TryFrom<A>>(
    all: Vec<A>,
    datatype: DataType,
) -> Result<Vec<B>, Malformed> {
    let convert = |(index, value): (usize, A)| {
        B::try_from(value).map_err(|_| {
            Malformed(format!(
                "element {index}: expected an integer in the range of {datatype}, but found `{value}`"
            ))
        })
    };
    all.into_iter().enumerate().map(convert).collect()
}

/// Encodes a reply. Raw and typed contents cannot be mixed, so all outputs are raw if any is binary or has no typed
/// field.
pub fn write_reply(reply: &Reply) -> ModelInferResponse {
    let typed = |output: &Output| (!output.is_binary).then(|| write_typed(output.tensor.data()))?;
    let contents: Option<Vec<_>> = reply.outputs.iter().map(typed).collect();
    let raw = |output: &Output| {
        let mut raw = Vec::with_capacity(output.tensor.data().raw_len());
        output.tensor.data().write_raw(&mut raw);
        raw
    };
    let raw_output_contents = match contents {
        Some(_) => Vec::new(),
        None => reply.outputs.iter().map(raw).collect(),
    };
    let mut contents = contents.into_iter().flatten();
    let outputs = reply.outputs.iter().map(|output| {
        let labels = output
            .labels_text()
            .map(|text| (LABELS.to_owned(), write_parameter(Parameter::Text(text))));
        InferOutputTensor {
            name: output.name.clone(),
            datatype: output.tensor.datatype().name().to_owned(),
            shape: output
                .tensor
                .shape()
                .iter()
                .map(|size| *size as i64)
                .collect(),
            parameters: labels.into_iter().collect(),
            contents: contents.next(),
        }
    });
    let parameters = reply.parameters.iter().cloned();
    ModelInferResponse {
        model_name: reply.model_name.clone(),
        model_version: reply.model_version.clone(),
        id: reply.id.clone(),
        parameters: parameters
            .map(|(name, value)| (name, write_parameter(value)))
            .collect(),
        outputs: outputs.collect(),
        raw_output_contents,
    }
}

fn write_parameter(parameter: Parameter) -> InferParameter {
    let choice = match parameter {
        Parameter::Bool(value) => ParameterChoice::Bool(value),
        Parameter::Int(value) => ParameterChoice::Int64(value),
        Parameter::Float(value) => ParameterChoice::Double(value),
        Parameter::Text(value) => ParameterChoice::String(value),
    };
    InferParameter {
        parameter_choice: Some(choice),
    }
}

fn write_typed(data: &Data) -> Option<InferTensorContents> {
    fn widen<A: Copy, B: From<A>>(all: &[A]) -> Vec<B> {
        all.iter().map(|value| B::from(*value)).collect()
    }
    let mut to = InferTensorContents::default();
    match data {
        Data::Bool(all) => to.bool_contents = all.clone(),
        Data::U8(all) => to.uint_contents = widen(all),
        Data::U16(all) => to.uint_contents = widen(all),
        Data::U32(all) => to.uint_contents = all.clone(),
        Data::U64(all) => to.uint64_contents = all.clone(),
        Data::I8(all) => to.int_contents = widen(all),
        Data::I16(all) => to.int_contents = widen(all),
        Data::I32(all) => to.int_contents = all.clone(),
        Data::I64(all) => to.int64_contents = all.clone(),
        Data::F32(all) => to.fp32_contents = all.clone(),
        Data::F64(all) => to.fp64_contents = all.clone(),
        Data::Bytes(all) => to.bytes_contents = all.clone(),
        Data::F16(_) | Data::BF16(_) => return None,
    }
    Some(to)
}
