//! The `[[request]]` tables: requests and their expected responses.

use super::{
    error::{Checked, invalid, require},
    fields::targets,
    syntax::{self, File, Time},
};
use holdfast_http::Request;
use holdfast_sim::plan::Target;
use http::Method;
use serde_json::Value as Json;
use toml::Value;
use url::Url;

const DEFAULT_TIMEOUT: Time = Time::millis(5_000);

/// A request of the script.
#[derive(Clone)]
pub(crate) struct Step {
    pub at: Time,
    pub node: Target,
    /// The request, without its host.
    pub request: Request,
    pub timeout: Time,
    /// The time for which it is repeated until the response is as expected.
    pub within: Time,
    pub expected: Expected,
}

#[derive(Clone)]
pub(crate) struct Expected {
    status: Status,
    contains: Vec<String>,
    json: Option<Json>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Success,
    /// No response, or a status of 500 or above.
    Unavailable,
    Exactly(u16),
}

pub(super) fn read(file: &File) -> Checked<Vec<Step>> {
    let mut steps: Vec<Step> = Vec::new();
    for (index, table) in file.request.iter().enumerate() {
        let path = format!("request.{index}");
        let key = |key| format!("{path}.{key}");
        let node = match targets(file, table.node.as_ref().unwrap_or(&1.into()), &key("node"))?[..]
        {
            [target] if target != Target::All => target,
            _ => return Err(invalid(key("node"), "a request goes to one node")),
        };
        let is_in_order = table.at == Time(0) || steps.iter().all(|step| step.at <= table.at);
        require(
            is_in_order,
            key("at"),
            "requests run in the order of the file, but an earlier one has a later `at`",
        )?;
        require(
            table.timeout != Some(Time(0)),
            key("timeout"),
            "`timeout` must not be 0",
        )?;

        steps.push(Step {
            at: table.at,
            node,
            request: request(table, &path)?,
            timeout: table.timeout.unwrap_or(DEFAULT_TIMEOUT),
            within: table.within.unwrap_or_default(),
            expected: expected(table, &path)?,
        });
    }
    Ok(steps)
}

fn request(table: &syntax::Request, path: &str) -> Checked<Request> {
    let methods = [
        (Method::GET, &table.get),
        (Method::PUT, &table.put),
        (Method::POST, &table.post),
        (Method::PATCH, &table.patch),
        (Method::DELETE, &table.delete),
    ];
    let mut specified = methods
        .into_iter()
        .filter_map(|(method, target)| Some((method, target.as_ref()?)));
    let (Some((method, target)), None) = (specified.next(), specified.next()) else {
        return Err(invalid(
            path,
            "a request needs exactly one of the keys get, put, post, patch, delete",
        ));
    };
    let url = Url::parse(&format!("http://node{target}")).ok();
    let url = url.filter(|url| target.starts_with('/') && url.fragment().is_none());
    let url = url.ok_or_else(|| {
        let key = format!("{path}.{}", method.as_str().to_lowercase());
        invalid(
            key,
            "expected a path such as \"/v1/kv/keys/a\", without `#`",
        )
    })?;

    let mut request = Request::new(method, url);
    let mut headers = Vec::from_iter(
        table
            .headers
            .iter()
            .map(|(name, value)| (&name[..], &value[..])),
    );
    match &table.body {
        Some(Value::String(text)) => request = request.body(text.clone()),
        Some(data) => {
            request = request.body(to_json(data, format!("{path}.body"))?.to_string());
            if !headers
                .iter()
                .any(|(name, _)| name.eq_ignore_ascii_case("content-type"))
            {
                headers.push(("content-type", "application/json"));
            }
        }
        None => {}
    }
    headers
        .into_iter()
        .try_fold(request, |request, (name, value)| {
            let request = request.header(name, value);
            request.map_err(|error| invalid(format!("{path}.headers.{name}"), error.to_string()))
        })
}

fn to_json(value: &Value, key: String) -> Checked<Json> {
    Ok(match value {
        Value::Datetime(date) => date.to_string().into(),
        Value::Float(number) if !number.is_finite() => {
            return Err(invalid(key, format!("JSON has no {number}")));
        }
        Value::Array(list) => list
            .iter()
            .map(|element| to_json(element, key.clone()))
            .collect::<Checked<_>>()?,
        Value::Table(table) => {
            let field =
                |(name, element): (&String, _)| Ok((name.clone(), to_json(element, key.clone())?));
            Json::Object(table.iter().map(field).collect::<Checked<_>>()?)
        }
        scalar => serde_json::to_value(scalar).expect("a scalar is valid JSON"),
    })
}

fn expected(table: &syntax::Request, path: &str) -> Checked<Expected> {
    let status = match &table.status {
        None => Status::Success,
        Some(Value::Integer(code @ 200..600)) => Status::Exactly(*code as u16),
        Some(Value::String(word)) if word == "unavailable" => Status::Unavailable,
        Some(_) => {
            let message = "`status` must be a code such as 404, or \"unavailable\"";
            return Err(invalid(format!("{path}.status"), message));
        }
    };
    let contains = match table.contains.clone() {
        None => Ok(Vec::new()),
        Some(Value::String(text)) => Ok(vec![text]),
        Some(list) => list.try_into(),
    };
    let message = "`contains` must be a string or a list of strings";
    let contains: Vec<String> =
        contains.map_err(|_| invalid(format!("{path}.contains"), message))?;
    require(
        table.contains.is_none() || !contains.is_empty() && !contains.contains(&String::new()),
        format!("{path}.contains"),
        "an empty `contains` matches every body",
    )?;
    let json = table
        .json
        .as_ref()
        .map(|json| to_json(json, format!("{path}.json")));
    Ok(Expected {
        status,
        contains,
        json: json.transpose()?,
    })
}

impl Expected {
    /// Returns what a response lacks, if anything. `status` is `None` if there was no response.
    pub fn mismatch(&self, status: Option<u16>, body: &str) -> Option<String> {
        let (has_status, expected) = match self.status {
            Status::Success => (matches!(status, Some(200..300)), "a success".to_owned()),
            Status::Unavailable => (
                matches!(status, None | Some(500..)),
                "a timeout or server error".to_owned(),
            ),
            Status::Exactly(code) => (status == Some(code), format!("status {code}")),
        };
        if !has_status {
            return Some(expected);
        }
        if let Some(text) = self.contains.iter().find(|text| !body.contains(*text)) {
            return Some(format!("a body that contains {text:?}"));
        }

        let json = self.json.as_ref()?;
        let is_included = serde_json::from_str(body).is_ok_and(|actual| includes(&actual, json));
        (!is_included).then(|| format!("JSON that includes {json}"))
    }
}

/// Returns whether `actual` equals `expected`, apart from fields that only `actual` has.
fn includes(actual: &Json, expected: &Json) -> bool {
    match (actual, expected) {
        (Json::Object(actual), Json::Object(expected)) => expected.iter().all(|(key, field)| {
            actual
                .get(key)
                .is_some_and(|actual| includes(actual, field))
        }),
        (Json::Array(actual), Json::Array(expected)) => {
            actual.len() == expected.len()
                && actual.iter().zip(expected).all(|(a, b)| includes(a, b))
        }
        (Json::Number(a), Json::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        _ => actual == expected,
    }
}
