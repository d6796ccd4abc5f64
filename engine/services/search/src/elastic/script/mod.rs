//! A small subset of Painless: expressions, assignments, `if` and `return`.
//!
//! It has no loops, so every script ends. Scripts run on the node that receives the request, and only their results enter
//! the log.

mod documents;
mod functions;
mod parse;

pub(super) use documents::{Columns, update};
use holdfast_fulltext::options::{Options, excerpt};
use parse::{Expression, Parser, Statement};
use serde_json::{Map, Value};
use std::{borrow::Cow, collections::BTreeMap};

/// The maximum total size of the values that one run copies or builds.
const MAX_BYTES: usize = 64 << 20;

#[derive(Clone, Debug)]
pub(super) struct Script {
    source: String,
    statements: Vec<Statement>,
    /// The fields that the script reads from `doc`.
    fields: Vec<String>,
    params: Value,
}

/// Compares a vector with that of the current document: the function's name, the vector and the field.
type VectorFunction<'a> = &'a dyn Fn(&str, &Value, &str) -> Result<f64, String>;

/// The state of a running script.
pub(super) struct Run<'a> {
    script: &'a Script,
    pub variables: BTreeMap<String, Value>,
    vectors: Option<VectorFunction<'a>>,
    /// Whether `null` stands for a missing number, which propagates instead of being an error.
    has_gaps: bool,
    bytes: usize,
}

fn size(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(size).sum(),
            Value::Object(members) => members
                .iter()
                .map(|(name, member)| name.len() + size(member))
                .sum(),
            _ => 0,
        }
}

impl Script {
    /// Parses a string, or an object with `source` and `params`.
    pub fn read(script: &Value) -> Result<Script, String> {
        let (source, params) = match script {
            Value::String(source) => (source.clone(), Value::Null),
            _ => {
                let options = Options::of("script", script)?;
                options.choice("lang", &[("painless", ())])?;
                let source = options
                    .either("source", "inline")?
                    .as_str()
                    .ok_or("[script] requires [source]")?;
                let params = options.value("params");
                Options::of("params", params)?;
                options
                    .finish()
                    .map(|()| (source.to_owned(), params.clone()))?
            }
        };
        let unsupported = |fault| {
            format!(
                "[script] supports only expressions, assignments, [if] and [return], and cannot run [{}]: {fault}",
                excerpt(&source)
            )
        };
        let mut parser = Parser::new(&source).map_err(unsupported)?;
        let statements = parser.program().map_err(unsupported)?;
        let params = if params.is_null() {
            Map::new().into()
        } else {
            params
        };
        Ok(Script {
            source,
            statements,
            fields: parser.fields,
            params,
        })
    }

    pub fn begin(&self) -> Run<'_> {
        Run {
            script: self,
            variables: BTreeMap::new(),
            vectors: None,
            has_gaps: false,
            bytes: 0,
        }
    }

    /// Runs the script on the numbers of a bucket, which it reads from `params`. `None` is a missing number.
    pub fn of_numbers(&self, numbers: &[(String, Option<f64>)]) -> Result<Value, String> {
        let mut run = Run {
            has_gaps: true,
            ..self.begin()
        };
        let mut params = self.params.clone();
        for (name, number) in numbers {
            params[name] = (*number).into();
            run.variables.insert(name.clone(), (*number).into());
        }
        run.variables.insert("params".to_owned(), params);
        run.result()
    }
}

impl Run<'_> {
    /// Returns the value of `return`, or else of the last statement.
    pub fn result(&mut self) -> Result<Value, String> {
        let script = self.script;
        let mut last = Value::Null;
        let ended = self.block(&script.statements, &mut last);
        ended
            .map(|_| last)
            .map_err(|fault| format!("[script] [{}] failed: {fault}", excerpt(&script.source)))
    }

    /// Runs statements. Returns whether one of them was `return`.
    fn block(&mut self, statements: &[Statement], last: &mut Value) -> Result<bool, String> {
        for statement in statements {
            match statement {
                Statement::Expression(expression) => *last = self.evaluate(expression)?,
                Statement::Return(expression) => {
                    *last = self.evaluate(expression)?;
                    return Ok(true);
                }
                Statement::Declare(name, expression) => {
                    let value = self.evaluate(expression)?;
                    self.variables.insert(name.clone(), value);
                }
                Statement::If(condition, then, otherwise) => {
                    let branch = if self.condition(condition)? {
                        then
                    } else {
                        otherwise
                    };
                    if self.block(branch, last)? {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    fn condition(&mut self, expression: &Expression) -> Result<bool, String> {
        let value = self.evaluate(expression)?;
        value
            .as_bool()
            .ok_or_else(|| format!("[{}] is not a boolean", excerpt(&value.to_string())))
    }

    fn evaluate(&mut self, expression: &Expression) -> Result<Value, String> {
        let value = match expression {
            Expression::Literal(value) => value.clone(),
            Expression::List(items) => self.all(items)?.into(),
            Expression::Name(_) | Expression::Member(..) => self.read(expression)?.into_owned(),
            Expression::Not(inner) => (!self.condition(inner)?).into(),
            Expression::Cast(kind, inner) => functions::cast(kind, self.evaluate(inner)?)?,
            Expression::Binary(operator, operands) => self.binary(operator, operands)?,
            Expression::Conditional(parts) => {
                let branch = if self.condition(&parts[0])? { 1 } else { 2 };
                self.evaluate(&parts[branch])?
            }
            Expression::Assign(parts) => {
                let value = self.evaluate(&parts[1])?;
                *self.place(&parts[0])? = value.clone();
                value
            }
            Expression::Function(name, arguments) => self.function(name, arguments)?,
            Expression::Method(target, name, arguments) => self.method(target, name, arguments)?,
        };
        self.bytes += size(&value);
        if self.bytes > MAX_BYTES {
            return Err(format!("its values exceed the limit of {MAX_BYTES} bytes"));
        }
        Ok(value)
    }

    fn all(&mut self, expressions: &[Expression]) -> Result<Vec<Value>, String> {
        expressions
            .iter()
            .map(|expression| self.evaluate(expression))
            .collect()
    }

    fn binary(&mut self, operator: &str, [left, right]: &[Expression; 2]) -> Result<Value, String> {
        Ok(match operator {
            "&&" => (self.condition(left)? && self.condition(right)?).into(),
            "||" => (self.condition(left)? || self.condition(right)?).into(),
            _ => match (self.evaluate(left)?, self.evaluate(right)?, operator) {
                (Value::Null, _, "<" | "<=" | ">" | ">=")
                | (_, Value::Null, "<" | "<=" | ">" | ">=")
                    if self.has_gaps =>
                {
                    false.into()
                }
                (Value::Null, _, "+" | "-" | "*" | "/" | "%")
                | (_, Value::Null, "+" | "-" | "*" | "/" | "%")
                    if self.has_gaps =>
                {
                    Value::Null
                }
                (left, right, _) => functions::binary(operator, &left, &right)?,
            },
        })
    }

    /// Evaluates an expression without copying the variable whose member it is.
    fn read(&mut self, expression: &Expression) -> Result<Cow<'_, Value>, String> {
        match expression {
            Expression::Name(name) if name == "Math" => Ok(Cow::Owned(
                serde_json::json!({"E": std::f64::consts::E, "PI": std::f64::consts::PI}),
            )),
            Expression::Name(name) => {
                let value = self
                    .variables
                    .get(name)
                    .or((name == "params").then_some(&self.script.params));
                value
                    .map(Cow::Borrowed)
                    .ok_or_else(|| format!("unknown variable [{name}]"))
            }
            Expression::Member(target, key) => {
                let key = self.evaluate(key)?;
                Ok(match self.read(target)? {
                    Cow::Borrowed(target) => functions::member(target, &key)?,
                    Cow::Owned(target) => {
                        Cow::Owned(functions::member(&target, &key)?.into_owned())
                    }
                })
            }
            _ => self.evaluate(expression).map(Cow::Owned),
        }
    }

    /// Returns the value that an assignment replaces.
    fn place(&mut self, expression: &Expression) -> Result<&mut Value, String> {
        match expression {
            Expression::Name(name) => self
                .variables
                .get_mut(name)
                .ok_or_else(|| format!("unknown variable [{name}]")),
            Expression::Member(target, key) => {
                let key = self.evaluate(key)?;
                match (self.container(target)?, &key) {
                    (Value::Object(members), Value::String(name)) => {
                        Ok(members.entry(name).or_insert(Value::Null))
                    }
                    (Value::Array(items), _) => key
                        .as_u64()
                        .and_then(|index| items.get_mut(index as usize))
                        .ok_or_else(|| format!("index [{key}] is out of range")),
                    _ => Err(format!(
                        "cannot set [{key}] of a value that is not an object"
                    )),
                }
            }
            _ => Err("only [ctx] and its members can be changed".to_owned()),
        }
    }

    /// Returns a list or an object that is changed in place. Variables hold copies, so it must be reached through `ctx`.
    fn container(&mut self, expression: &Expression) -> Result<&mut Value, String> {
        match expression {
            Expression::Name(name) if name != "ctx" => Err(format!(
                "[{name}] cannot be changed in place; change the member of [ctx] instead"
            )),
            _ => self.place(expression),
        }
    }

    fn function(&mut self, name: &str, arguments: &[Expression]) -> Result<Value, String> {
        match (self.vectors, arguments) {
            (Some(compare), [vector, Expression::Literal(Value::String(field))]) => {
                Ok(compare(name, &*self.read(vector)?, field)?.into())
            }
            _ => functions::call(name, &self.all(arguments)?),
        }
    }

    fn method(
        &mut self,
        target: &Expression,
        name: &str,
        arguments: &[Expression],
    ) -> Result<Value, String> {
        let arguments = self.all(arguments)?;
        match target {
            Expression::Name(class) if class == "Math" || class == "MovingFunctions" => {
                functions::call(&format!("{class}.{name}"), &arguments)
            }
            _ if functions::MUTATORS.contains(&name) => {
                functions::mutate(self.container(target)?, name, arguments)
            }
            _ => functions::method(&*self.read(target)?, name, &arguments),
        }
    }
}
