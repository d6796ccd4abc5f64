//! Parses scripts.

use serde_json::Value;

/// The maximum number of tokens, which also bounds the depth of the tree.
const MAX_TOKENS: usize = 512;
/// The maximum nesting of brackets and statements.
const MAX_DEPTH: usize = 32;
/// The symbols, each before its prefixes.
const SYMBOLS: [&str; 32] = [
    "==", "!=", "<=", ">=", "&&", "||", "+=", "-=", "*=", "/=", "++", "--", "+", "-", "*", "/",
    "%", "<", ">", "=", "!", "?", ":", "(", ")", "[", "]", "{", "}", ".", ",", ";",
];
/// The binary operators, by increasing precedence.
const OPERATORS: [&[&str]; 6] = [
    &["||"],
    &["&&"],
    &["==", "!="],
    &["<", "<=", ">", ">="],
    &["+", "-"],
    &["*", "/", "%"],
];
const TYPES: [&str; 7] = ["def", "int", "long", "float", "double", "boolean", "String"];
const UNSUPPORTED: [&str; 9] = [
    "for",
    "while",
    "do",
    "new",
    "try",
    "throw",
    "instanceof",
    "break",
    "continue",
];

#[derive(Clone, Debug)]
pub(super) enum Expression {
    Literal(Value),
    List(Vec<Expression>),
    Name(String),
    /// `a.b` or `a[b]`.
    Member(Box<Expression>, Box<Expression>),
    Function(String, Vec<Expression>),
    Method(Box<Expression>, String, Vec<Expression>),
    Not(Box<Expression>),
    Cast(&'static str, Box<Expression>),
    Binary(&'static str, Box<[Expression; 2]>),
    Conditional(Box<[Expression; 3]>),
    Assign(Box<[Expression; 2]>),
}

#[derive(Clone, Debug)]
pub(super) enum Statement {
    Expression(Expression),
    Declare(String, Expression),
    If(Expression, Vec<Statement>, Vec<Statement>),
    Return(Expression),
}

#[derive(Clone, Debug, PartialEq)]
enum Token {
    Literal(Value),
    Name(String),
    Symbol(&'static str),
}

/// Reads the token at the start of a text. Returns it with its length.
fn token(text: &str) -> Result<(Token, usize), String> {
    let first = text.chars().next().unwrap_or_default();
    if first.is_ascii_digit() {
        return number(text);
    }
    if first == '\'' || first == '"' {
        let mut value = String::new();
        let mut letters = text.char_indices().skip(1);
        while let Some((at, letter)) = letters.next() {
            match letter {
                '\\' => value.extend(letters.next().map(|(_, escaped)| escaped)),
                _ if letter == first => return Ok((Token::Literal(value.into()), at + 1)),
                _ => value.push(letter),
            }
        }
        return Err("a string is not closed".to_owned());
    }

    let name = &text[..text
        .find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_')
        .unwrap_or(text.len())];
    match name {
        "" => {
            let symbol = SYMBOLS.iter().find(|symbol| text.starts_with(**symbol));
            symbol
                .map(|symbol| (Token::Symbol(symbol), symbol.len()))
                .ok_or_else(|| format!("[{first}] is not supported"))
        }
        "true" | "false" => Ok((Token::Literal((name == "true").into()), name.len())),
        "null" => Ok((Token::Literal(Value::Null), name.len())),
        _ => Ok((Token::Name(name.to_owned()), name.len())),
    }
}

fn number(text: &str) -> Result<(Token, usize), String> {
    let mut previous = ' ';
    let ends = |letter: char| {
        let is_sign = matches!(
            (std::mem::replace(&mut previous, letter), letter),
            ('e' | 'E', '+' | '-')
        );
        !(is_sign || letter.is_ascii_alphanumeric() || letter == '.')
    };
    let written = &text[..text.find(ends).unwrap_or(text.len())];
    let whole = written
        .trim_end_matches(['l', 'L'])
        .parse::<i64>()
        .ok()
        .map(Value::from);
    let real = || {
        written
            .trim_end_matches(['f', 'F', 'd', 'D'])
            .parse::<f64>()
            .ok()
            .filter(|real| real.is_finite())
            .map(Value::from)
    };
    whole
        .or_else(real)
        .map(|value| (Token::Literal(value), written.len()))
        .ok_or_else(|| format!("[{written}] is not a number"))
}

pub(super) struct Parser {
    /// The remaining tokens, last first.
    tokens: Vec<Token>,
    depth: usize,
    /// The names that appear as `doc['name']`.
    pub fields: Vec<String>,
}

impl Parser {
    pub fn new(mut text: &str) -> Result<Parser, String> {
        let mut tokens = Vec::new();
        loop {
            text = text.trim_start();
            if let Some(comment) = text.strip_prefix("//") {
                text = comment.split_once('\n').map_or("", |(_, rest)| rest);
                continue;
            }
            if text.is_empty() {
                tokens.reverse();
                return Ok(Parser {
                    tokens,
                    depth: 0,
                    fields: Vec::new(),
                });
            }
            if tokens.len() == MAX_TOKENS {
                return Err(format!("it exceeds the limit of {MAX_TOKENS} tokens"));
            }
            let (token, length) = token(text)?;
            tokens.push(token);
            text = &text[length..];
        }
    }

    pub fn program(&mut self) -> Result<Vec<Statement>, String> {
        let mut statements = Vec::new();
        while !self.tokens.is_empty() {
            statements.extend(self.statement()?);
        }
        Ok(statements)
    }

    fn eat(&mut self, symbols: &[&'static str]) -> Option<&'static str> {
        let is_next = |symbol: &&str| match self.tokens.last() {
            Some(Token::Symbol(next)) => next == symbol,
            Some(Token::Name(next)) => next == symbol,
            _ => false,
        };
        let symbol = symbols.iter().copied().find(is_next)?;
        self.tokens.pop();
        Some(symbol)
    }

    fn unexpected(&self, expected: &str) -> String {
        match self.tokens.last() {
            None => format!("expected {expected} at the end"),
            Some(Token::Literal(value)) => format!("expected {expected}, not [{value}]"),
            Some(Token::Name(name)) => format!("expected {expected}, not [{name}]"),
            Some(Token::Symbol(symbol)) => format!("expected {expected}, not [{symbol}]"),
        }
    }

    fn expect(&mut self, symbol: &'static str) -> Result<(), String> {
        self.eat(&[symbol])
            .map(drop)
            .ok_or_else(|| self.unexpected(&format!("[{symbol}]")))
    }

    fn name(&mut self) -> Result<String, String> {
        match self.tokens.pop_if(|token| matches!(token, Token::Name(_))) {
            Some(Token::Name(name)) => Ok(name),
            _ => Err(self.unexpected("a name")),
        }
    }

    fn deeper<T>(
        &mut self,
        parse: impl FnOnce(&mut Parser) -> Result<T, String>,
    ) -> Result<T, String> {
        if self.depth == MAX_DEPTH {
            return Err(format!("it is nested more than {MAX_DEPTH} levels deep"));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    /// Parses a statement, or the statements of a block.
    fn statement(&mut self) -> Result<Vec<Statement>, String> {
        if self.eat(&[";"]).is_some() {
            return Ok(Vec::new());
        }
        if self.eat(&["{"]).is_some() {
            let mut block = Vec::new();
            while self.eat(&["}"]).is_none() {
                block.extend(self.deeper(Parser::statement)?);
            }
            return Ok(block);
        }
        if self.eat(&["if"]).is_some() {
            self.expect("(")?;
            let condition = self.expression()?;
            self.expect(")")?;
            let then = self.deeper(Parser::statement)?;
            let otherwise = self
                .eat(&["else"])
                .map(|_| self.deeper(Parser::statement))
                .transpose()?;
            return Ok(vec![Statement::If(
                condition,
                then,
                otherwise.unwrap_or_default(),
            )]);
        }

        let is_ended =
            |parser: &Parser| matches!(parser.tokens.last(), None | Some(Token::Symbol(";" | "}")));
        let statement = if self.eat(&["return"]).is_some() {
            Statement::Return(if is_ended(self) {
                Expression::Literal(Value::Null)
            } else {
                self.expression()?
            })
        } else if let Some(kind) = self.eat(&TYPES) {
            let name = self.name()?;
            self.expect("=")?;
            Statement::Declare(name, Expression::Cast(kind, Box::new(self.expression()?)))
        } else {
            let target = self.expression()?;
            Statement::Expression(
                match target.is_place().then(|| self.eat(&["++", "--"])).flatten() {
                    Some(symbol) => Expression::Assign(Box::new([
                        target.clone(),
                        target.combined(symbol, Expression::Literal(1.into())),
                    ])),
                    None => target,
                },
            )
        };
        if !is_ended(self) {
            return Err(self.unexpected("[;]"));
        }
        self.eat(&[";"]);
        Ok(vec![statement])
    }

    fn expression(&mut self) -> Result<Expression, String> {
        self.deeper(|parser| {
            let left = parser.binary(0)?;
            let value = match parser.eat(&["?", "=", "+=", "-=", "*=", "/="]) {
                None => return Ok(left),
                Some("?") => {
                    let then = parser.expression()?;
                    parser.expect(":")?;
                    return Ok(Expression::Conditional(Box::new([
                        left,
                        then,
                        parser.expression()?,
                    ])));
                }
                _ if !left.is_place() => {
                    return Err("only a variable or a member of one can be assigned".to_owned());
                }
                Some("=") => parser.expression()?,
                Some(symbol) => left.combined(symbol, parser.expression()?),
            };
            Ok(Expression::Assign(Box::new([left, value])))
        })
    }

    fn binary(&mut self, level: usize) -> Result<Expression, String> {
        let Some(operators) = OPERATORS.get(level) else {
            return self.unary();
        };
        let mut left = self.binary(level + 1)?;
        while let Some(operator) = self.eat(operators) {
            left = Expression::Binary(operator, Box::new([left, self.binary(level + 1)?]));
        }
        Ok(left)
    }

    fn unary(&mut self) -> Result<Expression, String> {
        if let [
            ..,
            Token::Symbol(")"),
            Token::Name(name),
            Token::Symbol("("),
        ] = &self.tokens[..]
            && let Some(kind) = TYPES.into_iter().find(|kind| kind == name)
        {
            self.tokens.truncate(self.tokens.len() - 3);
            return Ok(Expression::Cast(
                kind,
                Box::new(self.deeper(Parser::unary)?),
            ));
        }
        match self.eat(&["!", "-"]) {
            Some("!") => Ok(Expression::Not(Box::new(self.deeper(Parser::unary)?))),
            Some(_) => Ok(Expression::Binary(
                "-",
                Box::new([Expression::Literal(0.into()), self.deeper(Parser::unary)?]),
            )),
            None => self.postfix(),
        }
    }

    fn postfix(&mut self) -> Result<Expression, String> {
        let mut target = self.primary()?;
        while let Some(symbol) = self.eat(&[".", "["]) {
            let key = if symbol == "[" {
                let key = self.expression()?;
                self.expect("]")?;
                key
            } else {
                let name = self.name()?;
                if self.eat(&["("]).is_some() {
                    target = Expression::Method(Box::new(target), name, self.list(")")?);
                    continue;
                }
                Expression::Literal(name.into())
            };
            if matches!(&target, Expression::Name(name) if name == "doc") {
                let Expression::Literal(Value::String(field)) = &key else {
                    return Err("a field of [doc] must be named by a literal string".to_owned());
                };
                self.fields.push(field.clone());
            }
            target = Expression::Member(Box::new(target), Box::new(key));
        }
        Ok(target)
    }

    fn primary(&mut self) -> Result<Expression, String> {
        if let Some(keyword) = self.eat(&UNSUPPORTED) {
            return Err(format!("[{keyword}] is not supported"));
        }
        if let Some(Token::Literal(value)) = self
            .tokens
            .pop_if(|token| matches!(token, Token::Literal(_)))
        {
            return Ok(Expression::Literal(value));
        }
        match self.eat(&["(", "["]) {
            Some("(") => {
                let inner = self.expression()?;
                self.expect(")").map(|()| inner)
            }
            Some(_) => self.list("]").map(Expression::List),
            None => {
                let name = self.name().map_err(|_| self.unexpected("a value"))?;
                match self.eat(&["("]) {
                    Some(_) => Ok(Expression::Function(name, self.list(")")?)),
                    None => Ok(Expression::Name(name)),
                }
            }
        }
    }

    fn list(&mut self, end: &'static str) -> Result<Vec<Expression>, String> {
        let mut items = Vec::new();
        while self.eat(&[end]).is_none() {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(self.expression()?);
        }
        Ok(items)
    }
}

impl Expression {
    /// Returns the value that an operator such as `+=` assigns.
    fn combined(&self, symbol: &'static str, right: Expression) -> Expression {
        Expression::Binary(&symbol[..1], Box::new([self.clone(), right]))
    }

    /// Returns whether this is a variable, or a member of one whose keys have no effects.
    fn is_place(&self) -> bool {
        match self {
            Expression::Name(_) => true,
            Expression::Member(target, key) => {
                target.is_place() && (matches!(**key, Expression::Literal(_)) || key.is_place())
            }
            _ => false,
        }
    }
}
