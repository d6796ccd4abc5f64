//! Commands derived from the operations of services: `engine <service> <verb>`.

use super::{Connection, Failure, contents, finish, print_json, table::Table};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use clap::{Arg, ArgAction, ArgMatches, Command, value_parser};
use holdfast_api::{
    Grant, Scope, UnknownScope, parse_rfc3339,
    show::items,
    table::{Operation, Path, Routes, Types, Verb, scopes},
};
use holdfast_client::ClientError;
use holdfast_host::Host;
use holdfast_text::Charset;
use schemars::generate::SchemaSettings;
use serde_json::{Map, Value, json};
use std::{
    io::{self, Read},
    process::ExitCode,
};

/// Maximum size of a file that a command reads.
const MAX_FILE_BYTES: u64 = 64 << 20;
/// The pagination fields of a request. They get no flags, because the command fetches all pages.
const PAGING: [&str; 2] = ["cursor", "limit"];

/// An argument that cannot be converted to a request field.
#[derive(Debug, thiserror::Error)]
enum ArgumentError {
    #[error("expected NAME=VALUE")]
    NotAPair,
    #[error("invalid JSON: {0}")]
    Json(serde_json::Error),
    #[error("{member}: `{name}` is given twice")]
    Duplicate { member: String, name: String },
    #[error("standard input: {0}")]
    Stdin(io::Error),
    #[error("standard input: {0}")]
    StdinJson(serde_json::Error),
    #[error("standard input is not valid UTF-8")]
    StdinNotUtf8,
}

/// A parsed command.
pub struct Given {
    operation: CommandSpec,
    members: Map<String, Value>,
    /// The request fields whose values are still file names.
    files: Vec<String>,
}

/// An operation that has a command.
#[derive(Clone, Copy)]
struct CommandSpec {
    path: &'static Path,
    operation: &'static Operation,
    types: Types,
    verb: Verb,
}

fn command_specs(service: &'static Routes) -> impl Iterator<Item = CommandSpec> {
    let paths = service.paths.iter();
    let all = paths.flat_map(|path| {
        path.operations
            .iter()
            .map(move |operation| (path, operation))
    });
    all.filter_map(|(path, operation)| {
        let types = operation.types?;
        Some(CommandSpec {
            path,
            operation,
            types,
            verb: types.verb?,
        })
    })
}

/// Adds the commands of all services.
pub fn with_operations(mut command: Command, services: &[&'static Routes]) -> Command {
    let scopes = scopes(services);
    for service in services {
        let mut verbs = command_specs(service)
            .map(|verb| verb.command(&scopes))
            .peekable();
        if verbs.peek().is_none() {
            continue;
        }
        command = match command.find_subcommand(service.name) {
            Some(_) => command.mut_subcommand(service.name, |known| known.subcommands(verbs)),
            None => {
                let about = service.about.split_once(". ");
                let group = Command::new(service.name).subcommands(verbs);
                let group = group.subcommand_required(true).arg_required_else_help(true);
                command.subcommand(group.about(about.map_or(service.about, |(first, _)| first)))
            }
        };
    }
    command.mut_subcommands(with_synonyms)
}

/// Makes `show` an alias of `get`, or vice versa, in a group that has only one of them.
fn with_synonyms(group: Command) -> Command {
    let has = |verb| group.find_subcommand(verb).is_some();
    let (known, synonym) = match (has("get"), has("show")) {
        (true, false) => ("get", "show"),
        (false, true) => ("show", "get"),
        _ => return group,
    };
    group.mut_subcommands(|verb| {
        if verb.get_name() == known {
            verb.alias(synonym)
        } else {
            verb
        }
    })
}

/// Returns the derived command that the parsed arguments select, if any.
///
/// # Errors
/// Returns a message if the request is invalid.
pub fn given(matches: &ArgMatches, services: &[&'static Routes]) -> Option<Result<Given, String>> {
    let (group, matches) = matches.subcommand()?;
    let (name, matches) = matches.subcommand()?;
    let service = services.iter().find(|service| service.name == group)?;
    let operation = command_specs(service).find(|candidate| candidate.verb.name == name)?;
    let mut members = Map::new();
    let mut files = Vec::new();
    for argument in operation.arguments() {
        match argument.value(matches) {
            Ok(Some(value)) => {
                // Standard input is read below.
                if argument.item().0["format"] == "file" && value != "-" {
                    files.push(argument.member.clone());
                }
                members.insert(argument.member, value);
            }
            Ok(None) => {}
            Err(error) => return Some(Err(error.to_string())),
        }
    }
    if let Err(error) = read_input(&operation, &mut members) {
        return Some(Err(error.to_string()));
    }
    let checked = (operation.types.check)(&Value::Object(members.clone()));
    Some(checked.map(|()| Given {
        operation,
        members,
        files,
    }))
}

/// Returns the flags of a service's command, for a hand-written command that takes the same request.
pub fn flags_of(service: &'static Routes, verb: &str, without: &[&str]) -> Vec<Flag> {
    let operation = command_specs(service).find(|candidate| candidate.verb.name == verb);
    let all = operation
        .expect("the service has this command")
        .arguments()
        .into_iter();
    all.filter(|candidate| !without.contains(&candidate.member.as_str()))
        .map(Flag)
        .collect()
}

/// A flag derived from a request field.
pub struct Flag(Argument);

impl Flag {
    /// Returns the flag's definition for the command-line parser.
    pub fn described(self) -> Arg {
        self.0.described(&[])
    }

    /// Returns the field's name and value, if the flag was given.
    pub fn member(self, matches: &ArgMatches) -> Result<Option<(String, Value)>, String> {
        let value = self.0.value(matches).map_err(|error| error.to_string())?;
        Ok(value.map(|value| (self.0.member, value)))
    }
}

/// Reads standard input for a positional argument given as `-`, such as a value or a list of events.
fn read_input(
    operation: &CommandSpec,
    members: &mut Map<String, Value>,
) -> Result<(), ArgumentError> {
    let positional = operation
        .verb
        .flags
        .iter()
        .filter(|(_, flag)| flag.is_empty());
    for (member, _) in positional {
        let is_dash = |value: &Value| value == "-" || *value == json!(["-"]);
        if !members.get(*member).is_some_and(is_dash) {
            if let Some(Value::Array(items)) = members.get_mut(*member) {
                *items = flatten_items(std::mem::take(items), member);
            }
            continue;
        }
        let mut bytes = Vec::new();
        let read = io::stdin().lock().read_to_end(&mut bytes);
        read.map_err(ArgumentError::Stdin)?;
        let value = if members[*member].is_array() {
            let text = holdfast_text::decode(&bytes, Charset::Utf8);
            let text = text.map_err(|_| ArgumentError::StdinNotUtf8)?;
            let documents = serde_json::Deserializer::from_str(&text).into_iter::<Value>();
            let documents: Result<Vec<Value>, _> = documents.collect();
            let documents = documents.map_err(ArgumentError::StdinJson)?;
            flatten_items(documents, member).into()
        } else if let Ok(text) = str::from_utf8(&bytes) {
            text.into()
        } else {
            // Requests that accept arbitrary bytes have this field.
            members.insert("is_base64".to_owned(), true.into());
            BASE64.encode(&bytes).into()
        };
        members.insert((*member).to_owned(), value);
    }
    Ok(())
}

/// Flattens list items given individually, as a JSON array, or wrapped in a request object.
fn flatten_items(values: Vec<Value>, member: &str) -> Vec<Value> {
    let items = values.into_iter().flat_map(|value| match value {
        Value::Array(items) => items,
        Value::Object(mut request)
            if request.len() == 1 && request.get(member).is_some_and(Value::is_array) =>
        {
            flatten_items(vec![request[member].take()], member)
        }
        single => vec![single],
    });
    items.collect()
}

/// A command argument, corresponding to a request field.
struct Argument {
    member: String,
    /// The flag name, or `None` for a positional argument.
    flag: Option<String>,
    schema: Value,
    is_required: bool,
}

impl CommandSpec {
    fn arguments(self) -> Vec<Argument> {
        let settings = SchemaSettings::default().with(|settings| settings.inline_subschemas = true);
        let schema = (self.types.request)(&mut settings.into_generator());
        let required = schema.get("required").and_then(Value::as_array);
        let is_required =
            |name: &str| required.is_some_and(|all| all.iter().any(|entry| entry == name));
        let members = schema.get("properties").and_then(Value::as_object);
        let members = members.into_iter().flatten();
        let members = members.filter(|(name, _)| !PAGING.contains(&name.as_str()));
        let mut arguments: Vec<Argument> = members
            .map(|(name, schema)| {
                let renamed = self.verb.flags.iter().find(|(member, _)| member == name);
                let flag = renamed.map_or(name.replace('_', "-"), |(_, flag)| (*flag).to_owned());
                Argument {
                    member: name.clone(),
                    flag: Some(flag).filter(|flag| !self.path.names(name) && !flag.is_empty()),
                    schema: schema.clone(),
                    is_required: is_required(name),
                }
            })
            .collect();
        // Positional arguments come first: path parameters, then the others in declaration order.
        let order = |argument: &Argument| {
            let in_path = if self.path.names(&argument.member) {
                self.path.template.find(&argument.member)
            } else {
                None
            };
            let mut flags = self.verb.flags.iter();
            let declared = flags.position(|(member, _)| *member == argument.member);
            (in_path.is_none(), in_path, declared)
        };
        arguments.sort_by_key(|argument| (argument.flag.is_some(), order(argument)));
        arguments
    }

    fn command(self, scopes: &[Scope]) -> Command {
        let arguments = self
            .arguments()
            .into_iter()
            .map(|argument| argument.described(scopes));
        Command::new(self.verb.name)
            .about(self.operation.summary)
            .args(arguments)
    }
}

impl Argument {
    /// Returns the schema of a single value, and whether the argument is repeatable.
    fn item(&self) -> (&Value, bool) {
        match self.schema.get("items") {
            Some(items) => (items, true),
            None => (non_null(&self.schema), false),
        }
    }

    /// Returns the argument's definition for the parser. `scopes` lists the scopes that a key can be granted.
    fn described(self, scopes: &[Scope]) -> Arg {
        let about = self.schema["description"].as_str().unwrap_or_default();
        let (item, is_repeated) = self.item();
        let format = item["format"].as_str().unwrap_or_default();
        let mut arg = Arg::new(self.member.clone())
            .help(about.trim_end_matches('.').to_owned())
            .required(self.is_required);
        if let Some(flag) = &self.flag {
            arg = arg.long(flag.clone());
        }
        if kind(item) != "boolean" {
            arg = arg.value_name(self.member.to_ascii_uppercase());
        }
        if is_repeated {
            arg = arg.action(ArgAction::Append);
            arg = match self.flag {
                Some(_) => arg,
                None => arg.num_args(1..),
            };
        }
        let choices = choices(item);
        if is_map(item) {
            let arg = arg.value_name("NAME=VALUE").action(ArgAction::Append);
            if item["additionalProperties"] == json!({}) {
                arg.value_parser(any_pair)
            } else {
                arg.value_parser(pair)
            }
        } else if !choices.is_empty() {
            arg.value_parser(choices)
        } else {
            match (format, kind(item)) {
                ("date-time", _) => arg.value_name("TIME").value_parser(time),
                ("span", _) => arg.value_name("DURATION"),
                ("size", _) => arg.value_name("SIZE"),
                ("file", _) => arg.value_name("FILE"),
                ("scope", _) => {
                    let known = scopes.to_vec();
                    arg.value_name("SCOPE")
                        .value_parser(move |text: &str| scope(text, &known))
                }
                (_, "boolean") => arg.action(ArgAction::SetTrue),
                (_, "integer") => arg
                    .value_name("N")
                    .allow_negative_numbers(true)
                    .value_parser(value_parser!(i64)),
                (_, "string") => arg.allow_negative_numbers(true),
                _ => arg.value_name("JSON").value_parser(document),
            }
        }
    }

    /// Reads the argument, if it was given.
    fn value(&self, matches: &ArgMatches) -> Result<Option<Value>, ArgumentError> {
        let (item, is_repeated) = self.item();
        if kind(item) == "boolean" {
            return Ok(matches.get_flag(&self.member).then_some(Value::Bool(true)));
        }
        if !matches.contains_id(&self.member) {
            return Ok(None);
        }
        let values: Vec<Value> = match kind(item) {
            "integer" => self.values_of::<i64>(matches),
            "string" => self.values_of::<String>(matches),
            _ => self.values_of::<Value>(matches),
        };
        if is_repeated {
            Ok(Some(values.into()))
        } else if is_map(item) {
            self.merge(values).map(Some)
        } else {
            Ok(values.into_iter().next())
        }
    }

    fn values_of<T: Clone + Into<Value> + Send + Sync + 'static>(
        &self,
        matches: &ArgMatches,
    ) -> Vec<Value> {
        let values = matches.get_many::<T>(&self.member).into_iter().flatten();
        values.map(|value| value.clone().into()).collect()
    }

    /// Merges several objects into one.
    fn merge(&self, objects: Vec<Value>) -> Result<Value, ArgumentError> {
        let mut all = Map::new();
        let members = objects.into_iter().filter_map(|value| match value {
            Value::Object(members) => Some(members),
            _ => None,
        });
        for (name, value) in members.flatten() {
            if all.contains_key(&name) {
                return Err(ArgumentError::Duplicate {
                    member: self.member.clone(),
                    name,
                });
            }
            all.insert(name, value);
        }
        Ok(all.into())
    }
}

/// Returns the non-null alternative of an optional value's schema.
fn non_null(schema: &Value) -> &Value {
    let mut alternatives = schema["anyOf"].as_array().into_iter().flatten();
    let variant = alternatives.find(|variant| variant["type"] != "null");
    variant.unwrap_or(schema)
}

/// Returns the type of a value, ignoring null.
fn kind(schema: &Value) -> &str {
    match &schema["type"] {
        Value::String(name) => name,
        Value::Array(alternatives) => {
            let mut names = alternatives.iter().filter_map(Value::as_str);
            names.find(|name| *name != "null").unwrap_or_default()
        }
        _ if !choices(schema).is_empty() => "string",
        _ => "",
    }
}

/// Returns whether the schema describes an object with arbitrary keys.
fn is_map(schema: &Value) -> bool {
    kind(schema) == "object" && schema["additionalProperties"].is_object()
}

/// Parses one object entry as `NAME=VALUE`, or a whole JSON object.
fn pair(text: &str) -> Result<Value, ArgumentError> {
    if text.starts_with('{') {
        return document(text);
    }
    let (name, value) = text.split_once('=').ok_or(ArgumentError::NotAPair)?;
    Ok(json!({name: value}))
}

/// The field that identifies a user in an evaluation. Always a string, even if it is all digits.
const TARGETING_KEY: &str = "targetingKey";

/// Parses an entry of an object whose values may have any type. Invalid JSON is treated as a string, as is a number in
/// non-canonical form, such as the version 1.10.
fn any_pair(text: &str) -> Result<Value, ArgumentError> {
    let mut read = pair(text)?;
    if text.starts_with('{') {
        return Ok(read);
    }
    let members = read.as_object_mut().into_iter().flatten();
    for (_, value) in members.filter(|(name, _)| *name != TARGETING_KEY) {
        let text = value.as_str().unwrap_or_default();
        let plain = serde_json::from_str::<Value>(text).ok();
        let is_literal = |plain: &Value| match plain {
            Value::Null => false,
            Value::Number(number) => number.to_string() == text,
            _ => true,
        };
        if let Some(plain) = plain.filter(is_literal) {
            *value = plain;
        }
    }
    Ok(read)
}

/// Returns the allowed values of a string, if the schema enumerates them.
fn choices(schema: &Value) -> Vec<String> {
    let plain = schema["enum"].as_array().into_iter().flatten();
    let described = schema["oneOf"].as_array().into_iter().flatten();
    let all = plain.chain(described.flat_map(|variant| match &variant["enum"] {
        Value::Array(alternatives) => alternatives.iter().collect(),
        _ => vec![&variant["const"]],
    }));
    all.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Parses a time argument: an RFC 3339 timestamp, a date, or a date and time in UTC.
pub fn time(text: &str) -> Result<String, String> {
    let (date, clock) = text.split_at_checked(10).unwrap_or((text, ""));
    let clock = clock.trim_start_matches(['T', 't', ' ']);
    let full = [
        text.to_owned(),
        format!("{date}T{clock}"),
        format!("{date}T{clock}Z"),
        format!("{date}T{clock}:00Z"),
        format!("{text}T00:00:00Z"),
    ];
    let full = full.into_iter().find(|text| parse_rfc3339(text).is_some());
    full.ok_or_else(|| {
        "expected a time between 1970 and 2554, such as 2027-01-31 or 2027-01-31T12:00:00Z"
            .to_owned()
    })
}

fn scope(text: &str, known: &[Scope]) -> Result<String, UnknownScope> {
    Grant::parse_known(text, known).map(|grant| grant.to_string())
}

fn document(text: &str) -> Result<Value, ArgumentError> {
    if text == "-" {
        return Ok("-".into());
    }
    serde_json::from_str(text).map_err(ArgumentError::Json)
}

/// Sends the request to a node and prints the response.
pub async fn run(host: Host, invocation: Given, connection: Connection) -> ExitCode {
    finish(invocation.run(&host, &connection).await)
}

impl Given {
    async fn run(mut self, host: &Host, connection: &Connection) -> Result<(), Failure> {
        for member in std::mem::take(&mut self.files) {
            let name = self.members[&member].as_str().unwrap_or_default();
            let read = contents(host, name.as_ref(), MAX_FILE_BYTES).await;
            let read = read.and_then(|bytes| {
                if bytes.is_empty() {
                    Err(format!(
                        "{name} is empty or is a pipe; use `-` to read standard input"
                    ))
                } else {
                    String::from_utf8(bytes).map_err(|_| format!("{name}: not valid UTF-8"))
                }
            });
            let text = read.map_err(Failure::Invalid)?;
            self.members.insert(member, text.into());
        }
        let client = connection.client(host).await?;
        let CommandSpec {
            path,
            operation,
            types,
            ..
        } = self.operation;
        let mut table = Table::new(&types.header());
        loop {
            let request = client.ask_at(path.template, operation, self.members.clone());
            let reply: Value = request.await.map_err(|error| self.with_flag_names(error))?;
            let printed = if !connection.json {
                table.print(&(types.show)(&reply))
            } else if let Some(items) = items(&reply) {
                items.iter().try_for_each(print_json)
            } else if reply.is_null() {
                print_json(&self.done())
            } else {
                print_json(&reply)
            };
            // Report a failed result even if the output could not be written.
            if let Some(fault) = (types.fault)(&reply) {
                return Err(Failure::Incomplete(fault));
            }
            printed?;
            match reply.get("next").filter(|next| next.is_string()) {
                Some(next) => drop(self.members.insert("cursor".to_owned(), next.clone())),
                None => return Ok(()),
            }
        }
    }

    /// Replaces request field names with flag names in an error response.
    fn with_flag_names(&self, error: ClientError) -> ClientError {
        let ClientError::Rejected(mut problem) = error else {
            return error;
        };
        for argument in self.operation.arguments() {
            if let Some(flag) = argument.flag {
                let member = format!("`{}`", argument.member);
                let flag = format!("`--{flag}`");
                problem.detail = problem.detail.replace(&member, &flag);
            }
        }
        ClientError::Rejected(problem)
    }

    /// Returns the JSON printed by a command with an empty response, such as `{"revoked": "…"}`.
    fn done(&self) -> Value {
        let CommandSpec { path, types, .. } = self.operation;
        let done = (types.show)(&Value::Null);
        let named = self.members.iter().filter(|(name, _)| path.names(name));
        let last = named.max_by_key(|(name, _)| path.template.find(&***name));
        json!({done.trim_end(): last.map(|(_, value)| value)})
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_canonical_unquoted_numbers_parse_as_numbers() {
        let read = |text: &str| any_pair(text).expect("a member");
        assert_eq!(read("age=30"), json!({"age": 30}));
        assert_eq!(read("beta=true"), json!({"beta": true}));
        assert_eq!(read("version=1.10"), json!({"version": "1.10"}));
        assert_eq!(read("zip=01067"), json!({"zip": "01067"}));
        assert_eq!(read("plan=\"10\""), json!({"plan": "10"}));
        assert_eq!(read("targetingKey=1001"), json!({"targetingKey": "1001"}));
    }
}
