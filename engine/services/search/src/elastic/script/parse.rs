//! Parses scripts, and resolves their variables.

use super::{
    Outcome, fail, functions,
    numbers::Type,
    tokens::{self, Literal, Token},
};
use serde_json::Value as Json;

/// The maximum nesting of brackets and statements.
const MAX_DEPTH: usize = 32;
/// The binary operators, by increasing precedence.
const OPERATORS: [&[&str]; 7] = [
    &["?:"],
    &["||"],
    &["&&"],
    &["==", "!=", "===", "!=="],
    &["<", "<=", ">", ">=", "instanceof"],
    &["+", "-"],
    &["*", "/", "%"],
];
const UNSUPPORTED: [&str; 2] = ["try", "throw"];

#[derive(Clone, Debug)]
pub(super) enum Expression {
    Literal(Literal),
    /// A static field, such as `Math.PI`.
    Constant(String),
    List(Vec<Expression>),
    Map(Vec<(Expression, Expression)>),
    Local(Variable),
    /// A variable that the context provides, such as `ctx`.
    Global(String),
    /// `doc['name']`.
    Field(String),
    /// `doc.containsKey('name')`.
    HasField(String),
    /// `target.name`, or `target.name(arguments)`.
    Access(Box<Access>),
    /// `target[key]`.
    Element(Box<[Expression; 2]>),
    Call(String, Vec<Expression>),
    Lambda(Vec<Variable>, Vec<Statement>),
    Not(Box<Expression>),
    Negative(Box<Expression>),
    Cast(Type, Box<Expression>),
    InstanceOf(Type, Box<Expression>),
    Binary(&'static str, Box<[Expression; 2]>),
    Conditional(Box<[Expression; 3]>),
    Assign(Box<Assignment>),
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Variable {
    pub slot: usize,
    pub kind: Type,
}

#[derive(Clone, Debug)]
pub(super) struct Access {
    pub target: Expression,
    pub name: String,
    pub arguments: Option<Vec<Expression>>,
    /// Whether it is written with `?.`, and gives `null` for a target that is `null`.
    pub is_null_safe: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Assignment {
    pub target: Target,
    /// The operator that combines the old value with `value`, as in `+=`.
    pub operator: Option<&'static str>,
    pub value: Expression,
    /// Whether the result is the old value, as in `i++`.
    pub is_postfix: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Target {
    Local(Variable),
    /// A list or a map, and the index or key.
    Element(Expression, Expression),
}

#[derive(Clone, Debug)]
pub(super) enum Statement {
    Expression(Expression),
    Declare(Variable, Option<Expression>),
    If(Expression, Vec<Statement>, Vec<Statement>),
    Loop(Box<Loop>),
    ForEach(Variable, Expression, Vec<Statement>),
    Return(Expression),
    Break,
    Continue,
}

/// A `while`, `do` or `for` loop.
#[derive(Clone, Debug)]
pub(super) struct Loop {
    pub condition: Option<Expression>,
    pub body: Vec<Statement>,
    pub step: Option<Expression>,
    /// Whether the body runs once before the first test, as in `do`.
    pub runs_first: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Program {
    pub statements: Vec<Statement>,
    /// The number of local variables that exist at once.
    pub slots: usize,
    /// The fields that it reads from `doc`.
    pub fields: Vec<String>,
}

pub(super) fn parse(source: &str, params: &Json) -> Outcome<Program> {
    let mut tokens = tokens::split(source)?;
    tokens.reverse();
    let mut parser = Parser {
        tokens,
        params,
        depth: 0,
        variables: Vec::new(),
        captured: 0,
        is_in_loop: false,
        program: Program::default(),
    };
    while !parser.tokens.is_empty() {
        let statements = parser.statement()?;
        parser.program.statements.extend(statements);
    }
    Ok(parser.program)
}

struct Parser<'a> {
    /// The remaining tokens, last first.
    tokens: Vec<Token>,
    params: &'a Json,
    depth: usize,
    /// The variables in scope, by slot.
    variables: Vec<(String, Type)>,
    /// The number of variables that were declared outside the current lambda.
    captured: usize,
    is_in_loop: bool,
    program: Program,
}

impl Parser<'_> {
    /// Returns the text of the name or symbol that is this many tokens ahead.
    fn peek(&self, ahead: usize) -> Option<&str> {
        match self.tokens.iter().rev().nth(ahead)? {
            Token::Symbol(symbol) => Some(symbol),
            Token::Name(name) => Some(name),
            Token::Literal(_) => None,
        }
    }

    fn is_name(&self, ahead: usize) -> bool {
        matches!(self.tokens.iter().rev().nth(ahead), Some(Token::Name(_)))
    }

    fn skip(&mut self, count: usize) {
        self.tokens.truncate(self.tokens.len() - count);
    }

    fn eat(&mut self, symbols: &[&'static str]) -> Option<&'static str> {
        let symbol = symbols
            .iter()
            .copied()
            .find(|symbol| self.peek(0) == Some(symbol))?;
        self.skip(1);
        Some(symbol)
    }

    fn unexpected<T>(&self, expected: &str) -> Outcome<T> {
        fail(match (self.tokens.last(), self.peek(0)) {
            (None, _) => format!("expected {expected} at the end"),
            (_, Some(text)) => format!("expected {expected}, not [{text}]"),
            (_, None) => format!("expected {expected}, not a literal"),
        })
    }

    fn expect(&mut self, symbol: &'static str) -> Outcome<()> {
        match self.eat(&[symbol]) {
            Some(_) => Ok(()),
            None => self.unexpected(&format!("[{symbol}]")),
        }
    }

    fn name(&mut self) -> Outcome<String> {
        match self.tokens.pop_if(|token| matches!(token, Token::Name(_))) {
            Some(Token::Name(name)) => Ok(name),
            _ => self.unexpected("a name"),
        }
    }

    /// Returns the type that starts this many tokens ahead, with its number of tokens.
    fn peek_type(&self, ahead: usize) -> Option<(Type, usize)> {
        if [0, 1, 2].map(|offset| self.peek(ahead + offset)) == ["Map", ".", "Entry"].map(Some) {
            return Some((Type::Class("Map.Entry"), 3));
        }
        Some((Type::named(self.peek(ahead)?)?, 1))
    }

    /// Consumes a type that is followed by the name of a variable.
    fn declared_type(&mut self) -> Option<Type> {
        let (kind, length) = self
            .peek_type(0)
            .filter(|(_, length)| self.is_name(*length))?;
        self.skip(length);
        Some(kind)
    }

    fn declare(&mut self, name: String, kind: Type) -> Outcome<Variable> {
        if self.local(&name).is_some() {
            return fail(format!("variable [{name}] is already defined"));
        }
        self.variables.push((name, kind));
        self.program.slots = self.program.slots.max(self.variables.len());
        Ok(Variable {
            slot: self.variables.len() - 1,
            kind,
        })
    }

    fn local(&self, name: &str) -> Option<Variable> {
        let slot = self.variables.iter().position(|(known, _)| known == name)?;
        Some(Variable {
            slot,
            kind: self.variables[slot].1,
        })
    }

    /// Parses something nested. The variables that it declares end with it.
    fn deeper<T>(&mut self, parse: impl FnOnce(&mut Self) -> Outcome<T>) -> Outcome<T> {
        if self.depth == MAX_DEPTH {
            return fail(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }
        let outer = (self.variables.len(), self.captured, self.is_in_loop);
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        self.variables.truncate(outer.0);
        (_, self.captured, self.is_in_loop) = outer;
        parsed
    }

    /// Parses a block, or a single statement.
    fn body(&mut self) -> Outcome<Vec<Statement>> {
        self.deeper(|parser| {
            if parser.eat(&["{"]).is_none() {
                return parser.statement();
            }
            let mut block = Vec::new();
            while parser.eat(&["}"]).is_none() {
                block.extend(parser.statement()?);
            }
            Ok(block)
        })
    }

    fn condition(&mut self) -> Outcome<Expression> {
        self.expect("(")?;
        let condition = self.expression()?;
        self.expect(")").map(|()| condition)
    }

    fn is_statement_end(&self) -> bool {
        self.tokens.is_empty() || matches!(self.peek(0), Some(";" | "}"))
    }

    fn statement(&mut self) -> Outcome<Vec<Statement>> {
        if self.peek(0) == Some("{") {
            return self.body();
        }
        let statements = match self.eat(&[
            ";", "if", "for", "while", "do", "return", "break", "continue",
        ]) {
            Some(";") => return Ok(Vec::new()),
            Some("if") => {
                let condition = self.condition()?;
                let then = self.body()?;
                let otherwise = self.eat(&["else"]).map(|_| self.body()).transpose()?;
                return Ok(vec![Statement::If(
                    condition,
                    then,
                    otherwise.unwrap_or_default(),
                )]);
            }
            Some("for") => return self.deeper(Parser::for_loop),
            Some(keyword @ ("while" | "do")) => {
                return self.deeper(|parser| parser.while_loop(keyword));
            }
            Some("return") if self.is_statement_end() => {
                vec![Statement::Return(Expression::Literal(Literal::Null))]
            }
            Some("return") => vec![Statement::Return(self.expression()?)],
            Some(keyword) if !self.is_in_loop => {
                return fail(format!("[{keyword}] is outside a loop"));
            }
            Some("break") => vec![Statement::Break],
            Some(_) => vec![Statement::Continue],
            None => self.simple_statement()?,
        };
        if !self.is_statement_end() {
            return self.unexpected("[;]");
        }
        self.eat(&[";"]);
        Ok(statements)
    }

    /// Parses an expression, or the declarations of variables of one type.
    fn simple_statement(&mut self) -> Outcome<Vec<Statement>> {
        let Some(kind) = self.declared_type() else {
            if self.is_name(0)
                && self.is_name(1)
                && self.peek(1) != Some("instanceof")
                && self.peek(0) != Some("new")
            {
                return fail(format!("[{}] is not supported", self.name()?));
            }
            return Ok(vec![Statement::Expression(self.expression()?)]);
        };
        let mut declarations = Vec::new();
        loop {
            let name = self.name()?;
            let value = self.eat(&["="]).map(|_| self.expression()).transpose()?;
            declarations.push(Statement::Declare(self.declare(name, kind)?, value));
            if self.eat(&[","]).is_none() {
                return Ok(declarations);
            }
        }
    }

    fn while_loop(&mut self, keyword: &str) -> Outcome<Vec<Statement>> {
        self.is_in_loop = true;
        let runs_first = keyword == "do";
        let (condition, body) = if runs_first {
            let body = self.body()?;
            self.expect("while")?;
            (self.condition()?, body)
        } else {
            (self.condition()?, self.body()?)
        };
        Ok(vec![Statement::Loop(Box::new(Loop {
            condition: Some(condition),
            body,
            step: None,
            runs_first,
        }))])
    }

    fn for_loop(&mut self) -> Outcome<Vec<Statement>> {
        self.is_in_loop = true;
        self.expect("(")?;
        let type_length = self.peek_type(0).map_or(0, |(_, length)| length);
        if matches!(self.peek(type_length + 1), Some("in" | ":")) {
            let kind = self.declared_type().unwrap_or(Type::Any);
            let name = self.name()?;
            self.eat(&["in", ":"]);
            let collection = self.expression()?;
            self.expect(")")?;
            let variable = self.declare(name, kind)?;
            return Ok(vec![Statement::ForEach(variable, collection, self.body()?)]);
        }

        let mut statements = if self.peek(0) == Some(";") {
            Vec::new()
        } else {
            self.simple_statement()?
        };
        self.expect(";")?;
        let condition = self.optional_expression(";")?;
        let step = self.optional_expression(")")?;
        let body = self.body()?;
        statements.push(Statement::Loop(Box::new(Loop {
            condition,
            body,
            step,
            runs_first: false,
        })));
        Ok(statements)
    }

    fn optional_expression(&mut self, end: &'static str) -> Outcome<Option<Expression>> {
        let expression = (self.peek(0) != Some(end))
            .then(|| self.expression())
            .transpose()?;
        self.expect(end).map(|()| expression)
    }

    fn expression(&mut self) -> Outcome<Expression> {
        self.deeper(|parser| {
            let left = parser.binary(0)?;
            match parser.eat(&["?", "=", "+=", "-=", "*=", "/=", "%="]) {
                None => Ok(left),
                Some("?") => {
                    let then = parser.expression()?;
                    parser.expect(":")?;
                    Ok(conditional(left, then, parser.expression()?))
                }
                Some(symbol) => Ok(Expression::Assign(Box::new(Assignment {
                    target: parser.target(left)?,
                    operator: (symbol != "=").then(|| &symbol[..1]),
                    value: parser.expression()?,
                    is_postfix: false,
                }))),
            }
        })
    }

    fn target(&self, expression: Expression) -> Outcome<Target> {
        match expression {
            Expression::Local(variable) if variable.slot < self.captured => fail(format!(
                "variable [{}] is read-only in a lambda",
                self.variables[variable.slot].0
            )),
            Expression::Local(variable) => Ok(Target::Local(variable)),
            Expression::Element(parts) => {
                let [target, key] = *parts;
                Ok(Target::Element(target, key))
            }
            Expression::Access(access) if access.arguments.is_none() && !access.is_null_safe => {
                Ok(Target::Element(
                    access.target,
                    Expression::Literal(Literal::Text(access.name)),
                ))
            }
            Expression::Global(name) => fail(format!(
                "variable [{name}] is read-only, or is not declared"
            )),
            _ => fail("only a variable or a member can be assigned"),
        }
    }

    /// Returns the assignment that `++` or `--` stands for before its operand.
    fn increment(&self, symbol: &'static str, operand: Expression) -> Outcome<Assignment> {
        Ok(Assignment {
            target: self.target(operand)?,
            operator: Some(&symbol[..1]),
            value: Expression::Literal(Literal::Int(1)),
            is_postfix: false,
        })
    }

    fn binary(&mut self, level: usize) -> Outcome<Expression> {
        let Some(operators) = OPERATORS.get(level) else {
            return self.unary();
        };
        let mut left = self.binary(level + 1)?;
        while let Some(operator) = self.eat(operators) {
            left = if operator == "instanceof" {
                let Some((kind, length)) = self.peek_type(0) else {
                    return self.unexpected("a supported type");
                };
                self.skip(length);
                Expression::InstanceOf(kind, Box::new(left))
            } else {
                Expression::Binary(operator, Box::new([left, self.binary(level + 1)?]))
            };
        }
        Ok(left)
    }

    fn unary(&mut self) -> Outcome<Expression> {
        if self.peek(0) == Some("(")
            && let Some((kind, length)) = self.peek_type(1)
            && self.peek(length + 1) == Some(")")
        {
            self.skip(length + 2);
            return Ok(Expression::Cast(
                kind,
                Box::new(self.deeper(Parser::unary)?),
            ));
        }
        let Some(symbol) = self.eat(&["!", "-", "++", "--"]) else {
            return self.postfix();
        };
        let operand = self.deeper(Parser::unary)?;
        Ok(match symbol {
            "!" => Expression::Not(Box::new(operand)),
            "-" => Expression::Negative(Box::new(operand)),
            _ => Expression::Assign(Box::new(self.increment(symbol, operand)?)),
        })
    }

    fn postfix(&mut self) -> Outcome<Expression> {
        let mut target = self.primary()?;
        while let Some(symbol) = self.eat(&[".", "?.", "["]) {
            target = if symbol == "[" {
                let key = self.expression()?;
                self.expect("]")?;
                Expression::Element(Box::new([target, key]))
            } else {
                let name = self.name()?;
                let arguments = self.arguments()?;
                Expression::Access(Box::new(Access {
                    target,
                    name,
                    arguments,
                    is_null_safe: symbol == "?.",
                }))
            };
        }
        let Some(symbol) = self.eat(&["++", "--"]) else {
            return Ok(target);
        };
        Ok(Expression::Assign(Box::new(Assignment {
            is_postfix: true,
            ..self.increment(symbol, target)?
        })))
    }

    fn primary(&mut self) -> Outcome<Expression> {
        if let Some(keyword) = self.eat(&UNSUPPORTED) {
            return fail(format!("[{keyword}] is not supported"));
        }
        if let Some(Token::Literal(literal)) = self
            .tokens
            .pop_if(|token| matches!(token, Token::Literal(_)))
        {
            return Ok(Expression::Literal(literal));
        }
        if self.peek(0) == Some("(") {
            return self.condition();
        }
        match self.eat(&["[", "new"]) {
            Some("[") => self.collection(),
            Some(_) => {
                let class = self.name()?;
                if !matches!(class.as_str(), "ArrayList" | "HashMap") {
                    return fail(format!("[new {class}] is not supported"));
                }
                self.expect("(")?;
                Ok(Expression::Call(
                    format!("new {class}"),
                    self.list(")", Parser::expression)?,
                ))
            }
            None if self.is_name(0) => self.named(),
            None => self.unexpected("a value"),
        }
    }

    /// Parses a variable, a function call, or a static member of a class.
    fn named(&mut self) -> Outcome<Expression> {
        let mut name = self.name()?;
        if let Some(variable) = self.local(&name) {
            return Ok(Expression::Local(variable));
        }
        if name == "doc" {
            return self.field();
        }
        let is_static = functions::CLASSES.contains(&name.as_str());
        if is_static {
            self.expect(".")?;
            name = format!("{name}.{}", self.name()?);
        }
        Ok(match self.arguments()? {
            Some(arguments) => Expression::Call(name, arguments),
            None if is_static => Expression::Constant(name),
            None => Expression::Global(name),
        })
    }

    /// Parses what follows `doc`. The name of the field must be known before the script runs, so that its column can be read.
    fn field(&mut self) -> Outcome<Expression> {
        let (method, key) = if self.eat(&["["]).is_some() {
            ("get".to_owned(), self.list("]", Parser::expression)?)
        } else {
            self.expect(".")?;
            let name = self.name()?;
            match self.arguments()? {
                Some(arguments) => (name, arguments),
                None => (
                    "get".to_owned(),
                    vec![Expression::Literal(Literal::Text(name))],
                ),
            }
        };
        let name = match &key[..] {
            [Expression::Literal(Literal::Text(name))] => Some(name.as_str()),
            [key] => key.parameter().and_then(|name| self.params[name].as_str()),
            _ => None,
        };
        match (method.as_str(), name) {
            ("containsKey", Some(name)) => Ok(Expression::HasField(name.to_owned())),
            ("get", Some(name)) => {
                self.program.fields.push(name.to_owned());
                Ok(Expression::Field(name.to_owned()))
            }
            _ => fail("a field of [doc] must be named by a literal string or a parameter"),
        }
    }

    /// Parses a list or a map, after its opening bracket.
    fn collection(&mut self) -> Outcome<Expression> {
        if self.eat(&[":"]).is_some() {
            return self.expect("]").map(|()| Expression::Map(Vec::new()));
        }
        let items = self.list("]", |parser| {
            let first = parser.expression()?;
            Ok((
                first,
                parser
                    .eat(&[":"])
                    .map(|_| parser.expression())
                    .transpose()?,
            ))
        })?;
        if items.iter().all(|(_, value)| value.is_none()) {
            return Ok(Expression::List(
                items.into_iter().map(|(item, _)| item).collect(),
            ));
        }
        match items
            .into_iter()
            .map(|(key, value)| Some((key, value?)))
            .collect()
        {
            Some(entries) => Ok(Expression::Map(entries)),
            None => fail("each key of a map requires a value"),
        }
    }

    fn arguments(&mut self) -> Outcome<Option<Vec<Expression>>> {
        self.eat(&["("])
            .map(|_| self.list(")", Parser::argument))
            .transpose()
    }

    fn argument(&mut self) -> Outcome<Expression> {
        let arrow = match self.peek(0) {
            Some("(") => (1..self.tokens.len())
                .find(|ahead| self.peek(*ahead) == Some(")"))
                .map(|end| end + 1),
            _ => Some(1),
        };
        if arrow.and_then(|ahead| self.peek(ahead)) == Some("->") {
            return self.deeper(Parser::lambda);
        }
        self.expression()
    }

    fn lambda(&mut self) -> Outcome<Expression> {
        self.captured = self.variables.len();
        self.is_in_loop = false;
        let parameter = |parser: &mut Self| {
            let kind = parser.declared_type().unwrap_or(Type::Any);
            let name = parser.name()?;
            parser.declare(name, kind)
        };
        let parameters = match self.eat(&["("]) {
            Some(_) => self.list(")", parameter)?,
            None => vec![parameter(self)?],
        };
        self.expect("->")?;
        let body = match self.peek(0) {
            Some("{") => self.body()?,
            _ => vec![Statement::Return(self.expression()?)],
        };
        Ok(Expression::Lambda(parameters, body))
    }

    fn list<T>(
        &mut self,
        end: &'static str,
        item: impl Fn(&mut Self) -> Outcome<T>,
    ) -> Outcome<Vec<T>> {
        let mut items = Vec::new();
        while self.eat(&[end]).is_none() {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(item(self)?);
        }
        Ok(items)
    }
}

/// Builds `condition ? then : otherwise`. Branches with static numeric types are converted to the wider one.
fn conditional(condition: Expression, then: Expression, otherwise: Expression) -> Expression {
    let common = wider(&then, &otherwise);
    let conditional = Expression::Conditional(Box::new([condition, then, otherwise]));
    match common {
        Some(kind) => Expression::Cast(kind, Box::new(conditional)),
        None => conditional,
    }
}

fn wider(left: &Expression, other: &Expression) -> Option<Type> {
    Some(left.numeric_type()?.max(other.numeric_type()?))
}

impl Expression {
    /// Returns the name in `params.name` or `params['name']`.
    fn parameter(&self) -> Option<&str> {
        let (target, name) = match self {
            Expression::Access(access) if access.arguments.is_none() => {
                (&access.target, &access.name)
            }
            Expression::Element(parts) => match &**parts {
                [target, Expression::Literal(Literal::Text(name))] => (target, name),
                _ => return None,
            },
            _ => return None,
        };
        matches!(target, Expression::Global(global) if global == "params").then_some(name.as_str())
    }

    /// Returns the static type, if it is numeric.
    fn numeric_type(&self) -> Option<Type> {
        let kind = match self {
            Expression::Literal(literal) => Type::of(&literal.value())?,
            Expression::Constant(name) => Type::of(&functions::constant(name)?)?,
            Expression::Local(Variable { kind, .. }) | Expression::Cast(kind, _) => *kind,
            Expression::Global(name) if name == "_score" => Type::Double,
            Expression::Negative(inner) => inner.numeric_type()?,
            Expression::Binary("+" | "-" | "*" | "/" | "%", operands) => {
                wider(&operands[0], &operands[1])?
            }
            Expression::Call(name, _) if name == "Math.round" => Type::Long,
            Expression::Call(name, _) if name.starts_with("Math.") => Type::Double,
            _ => return None,
        };
        kind.is_numeric().then_some(kind)
    }
}
