//! Operations that evaluate a flag and explain the result.

use super::sets::default_set;
use crate::{live::live, scopes::READS};
use holdfast_api::{
    Problem, ProblemKind as P, RequestContext, Typed, TypedResponse, backend::READ, operations,
    table::Operation,
};
use holdfast_flags::{ErrorCode, Step};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, de};
use serde_json::{Map, Value};
use std::{borrow::Cow, fmt, fmt::Write};

/// A user's attributes: an object, or a string containing its JSON.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(transparent)]
pub struct ContextParameter(pub Map<String, Value>);

impl JsonSchema for ContextParameter {
    fn schema_name() -> Cow<'static, str> {
        "FlagContext".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "object",
            "description": "The evaluation context: user attributes, such as `targetingKey`, which identifies the user.",
            "additionalProperties": {},
        })
    }
}

impl<'de> Deserialize<'de> for ContextParameter {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ContextParameter, D::Error> {
        struct Visitor;

        impl<'de> de::Visitor<'de> for Visitor {
            type Value = ContextParameter;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a JSON object")
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<ContextParameter, E> {
                let read = serde_json::from_str(text).map(ContextParameter);
                read.map_err(|error| {
                    E::custom(format_args!("context: must be a JSON object: {error}"))
                })
            }

            fn visit_map<A: de::MapAccess<'de>>(
                self,
                map: A,
            ) -> Result<ContextParameter, A::Error> {
                let map = de::value::MapAccessDeserializer::new(map);
                Map::deserialize(map).map(ContextParameter)
            }
        }

        deserializer.deserialize_any(Visitor)
    }
}

/// A request to evaluate a flag.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EvaluateRequest {
    /// The flag key.
    pub flag: String,
    /// The evaluation context: user attributes, with `targetingKey` identifying the user.
    #[serde(default)]
    pub context: ContextParameter,
    /// The flag set.
    #[serde(default = "default_set")]
    pub set: String,
    /// The minimum version of the set to evaluate against.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_least: Option<u64>,
}

/// The value of a flag for a user.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct EvaluatedReply {
    /// The value. Absent if the client should use the default value in its code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// The name of the variant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
    /// The OpenFeature evaluation reason.
    pub reason: String,
    /// The error message, if the reason is `ERROR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The version of the set.
    pub version: u64,
    /// The evaluation steps, if requested.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<String>,
}

async fn evaluate(
    request_context: RequestContext<'_>,
    request: EvaluateRequest,
    with_steps: bool,
) -> Result<TypedResponse<EvaluatedReply>, Problem> {
    request_context.check_name(&request.set)?;
    let set = live(request_context.parts)
        .set(&request.set, request.at_least)
        .await?;
    let mut context = request.context.0;
    // The command line parses an all-digit targeting key as a number.
    if let Some(key) = context
        .get_mut("targetingKey")
        .filter(|key| key.is_number())
    {
        *key = key.to_string().into();
    }
    let context = Value::Object(context);
    let time = live(request_context.parts).time();
    let (evaluation, steps) = if with_steps {
        set.explain(&request.flag, &context, time)
    } else {
        (
            live(request_context.parts).expose(&set, &request.flag, &context),
            Vec::new(),
        )
    };
    if let Some((ErrorCode::FlagNotFound, detail)) = evaluation.error {
        return Err(Problem::new(P::NotFound, detail));
    }
    Ok(TypedResponse::from(EvaluatedReply {
        value: evaluation.value.cloned(),
        variant: evaluation.variant.map(str::to_owned),
        reason: evaluation.reason.as_str().to_owned(),
        error: evaluation.error.map(|(_, message)| message),
        version: set.version,
        steps: steps.iter().map(Step::to_string).collect(),
    }))
}

operations! {
    /// Evaluates a flag.
    Evaluate: EvaluateRequest => EvaluatedReply, at "/v1/flags/evaluate/{+flag}",
        by |context, request| evaluate(context, request, false),
        Operation::read::<Self>(
            "flagsEvaluate",
            READS,
            "Evaluate a flag for a user",
            "The value.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("eval", &[]),
        show: show_evaluate;

    /// Evaluates a flag and returns the evaluation steps.
    Explain: EvaluateRequest => EvaluatedReply, at "/v1/flags/explain/{+flag}",
        by |context, request| evaluate(context, request, true),
        Operation::read::<Self>(
            "flagsExplain",
            READS,
            "Explain how a flag evaluates for a user",
            "The value and the evaluation steps.",
        )
        .with_errors(&[&[P::NotFound], READ])
        .verb("explain", &[]),
        show: show_explain;
}

fn show_evaluate(reply: &EvaluatedReply) -> String {
    match (&reply.value, &reply.error) {
        (Some(Value::String(text)), _) => format!("{text}\n"),
        (Some(value), _) => format!("{value}\n"),
        (None, Some(error)) => format!("no value: {error}\n"),
        (None, None) => "the client's default value\n".to_owned(),
    }
}

fn show_explain(reply: &EvaluatedReply) -> String {
    let mut text = Evaluate::show(reply);
    let variant = reply.variant.as_deref().unwrap_or("none");
    let _ = writeln!(
        text,
        "variant {variant}, {}, version {}",
        reply.reason, reply.version
    );
    for step in &reply.steps {
        let _ = writeln!(text, "  {step}");
    }
    text
}
