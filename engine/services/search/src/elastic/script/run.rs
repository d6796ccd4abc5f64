//! Runs the statements of a script.

use super::{
    Outcome, fail, functions,
    numbers::{self, Type},
    parse::{Access, Assignment, Expression, Loop, Program, Statement, Target, Variable},
    tokens::Literal,
    value::{Heap, Members, Value, View, key},
};
use holdfast_fulltext::check_cancelled;

/// The maximum number of loop iterations and lambda calls in one run, as in Painless.
const MAX_ITERATIONS: usize = 1_000_000;
/// The number of iterations between two checks for cancellation.
const CHECK_INTERVAL: usize = 1024;

/// The document that a script in a search reads through `doc`.
pub(super) trait Document {
    fn has_field(&self, name: &str) -> bool;

    fn values(&self, field: &str) -> Outcome<Vec<Value>>;

    /// Applies a function such as `dotProduct` to a vector and to that in a field.
    fn compare(&self, function: &str, vector: &[Value], field: &str) -> Outcome<f64>;
}

/// The way in which statements ended.
enum Flow {
    Next,
    Break,
    Continue,
    Return(Value),
}

/// The state of a running script.
pub(super) struct Run<'a> {
    heap: &'a mut Heap,
    globals: &'a [(&'a str, Value)],
    document: Option<&'a dyn Document>,
    locals: Vec<Value>,
    iterations: usize,
    /// The value of the last expression statement.
    last: Value,
}

impl Program {
    /// Returns the value of `return`, or else of the last statement.
    pub fn run(
        &self,
        heap: &mut Heap,
        globals: &[(&str, Value)],
        document: Option<&dyn Document>,
    ) -> Outcome<Value> {
        let mut run = Run {
            heap,
            globals,
            document: document.map(|document| document as &dyn Document),
            locals: vec![Value::Null; self.slots],
            iterations: 0,
            last: Value::Null,
        };
        run.result(&self.statements)
    }
}

impl Run<'_> {
    fn result(&mut self, statements: &[Statement]) -> Outcome<Value> {
        Ok(match self.block(statements)? {
            Flow::Return(value) => value,
            _ => self.last.clone(),
        })
    }

    fn block(&mut self, statements: &[Statement]) -> Outcome<Flow> {
        for statement in statements {
            self.last = Value::Null;
            match self.statement(statement)? {
                Flow::Next => {}
                flow => return Ok(flow),
            }
        }
        Ok(Flow::Next)
    }

    fn statement(&mut self, statement: &Statement) -> Outcome<Flow> {
        match statement {
            Statement::Expression(expression) => self.last = self.evaluate(expression)?,
            Statement::Declare(variable, None) => self.set(*variable, variable.kind.initial())?,
            Statement::Declare(variable, Some(expression)) => {
                let value = self.evaluate(expression)?;
                self.set(*variable, value)?;
            }
            Statement::If(condition, then, otherwise) => {
                let branch = if self.condition(condition)? {
                    then
                } else {
                    otherwise
                };
                return self.block(branch);
            }
            Statement::Loop(repeated) => return self.repeat(repeated),
            Statement::ForEach(variable, collection, body) => {
                let collection = self.evaluate(collection)?;
                return self.for_each(&collection, |run, item| {
                    run.set(*variable, variable.kind.cast(item)?)?;
                    run.block(body)
                });
            }
            Statement::Return(expression) => return self.evaluate(expression).map(Flow::Return),
            Statement::Break => return Ok(Flow::Break),
            Statement::Continue => return Ok(Flow::Continue),
        }
        Ok(Flow::Next)
    }

    fn set(&mut self, variable: Variable, value: Value) -> Outcome<()> {
        self.locals[variable.slot] = variable.kind.assign(value)?;
        Ok(())
    }

    fn count_iteration(&mut self) -> Outcome<()> {
        self.iterations += 1;
        if self.iterations > MAX_ITERATIONS {
            return fail(format!(
                "its loops exceed the limit of {MAX_ITERATIONS} iterations"
            ));
        }
        if self.iterations.is_multiple_of(CHECK_INTERVAL) {
            check_cancelled()?;
        }
        Ok(())
    }

    fn repeat(&mut self, repeated: &Loop) -> Outcome<Flow> {
        let mut skips_test = repeated.runs_first;
        loop {
            if let Some(condition) = &repeated.condition
                && !std::mem::take(&mut skips_test)
                && !self.condition(condition)?
            {
                return Ok(Flow::Next);
            }
            self.count_iteration()?;
            match self.block(&repeated.body)? {
                Flow::Next | Flow::Continue => {}
                Flow::Break => return Ok(Flow::Next),
                flow @ Flow::Return(_) => return Ok(flow),
            }
            if let Some(step) = &repeated.step {
                self.evaluate(step)?;
            }
        }
    }

    /// Visits the items of a collection. Like Java's iterators, it fails if it continues after the size has changed.
    fn for_each(
        &mut self,
        collection: &Value,
        mut visit: impl FnMut(&mut Self, Value) -> Outcome<Flow>,
    ) -> Outcome<Flow> {
        let changes = self.heap.changes(collection);
        let snapshot = match collection {
            Value::List(_) => Vec::new(),
            _ => self.heap.items(collection)?,
        };
        let mut position = 0;
        loop {
            let items = match collection {
                Value::List(list) => self.heap.list(*list),
                _ => &snapshot,
            };
            if position == items.len() {
                return Ok(Flow::Next);
            }
            self.check_unchanged(collection, changes)?;
            let item = items[position].clone();
            position += 1;

            self.count_iteration()?;
            match visit(self, item)? {
                Flow::Next | Flow::Continue => {}
                Flow::Break => return Ok(Flow::Next),
                flow @ Flow::Return(_) => return Ok(flow),
            }
        }
    }

    fn check_unchanged(&self, collection: &Value, changes: usize) -> Outcome<()> {
        if self.heap.changes(collection) != changes {
            return fail(
                "a collection was changed during a loop over it; use [removeIf], or loop over a copy",
            );
        }
        Ok(())
    }

    fn condition(&mut self, expression: &Expression) -> Outcome<bool> {
        self.evaluate(expression)?.boolean()
    }

    fn all(&mut self, expressions: &[Expression]) -> Outcome<Vec<Value>> {
        expressions
            .iter()
            .map(|expression| self.evaluate(expression))
            .collect()
    }

    /// Evaluates the expressions that can be chained without brackets. It recurses deeply, so its frame must stay small.
    fn evaluate(&mut self, expression: &Expression) -> Outcome<Value> {
        match expression {
            Expression::Binary(operator, operands) => {
                let left = self.evaluate(&operands[0])?;
                self.binary(operator, left, &operands[1])
            }
            Expression::Access(access) => {
                let target = self.evaluate(&access.target)?;
                self.access(&target, access)
            }
            Expression::Element(parts) => {
                let target = self.evaluate(&parts[0])?;
                let key = self.evaluate(&parts[1])?;
                functions::element(self.heap, &target, &key)
            }
            Expression::InstanceOf(kind, inner) => {
                Ok(Value::Boolean(kind.includes(&self.evaluate(inner)?)))
            }
            _ => self.operand(expression),
        }
    }

    fn operand(&mut self, expression: &Expression) -> Outcome<Value> {
        match expression {
            Expression::Literal(Literal::Text(text)) => {
                self.heap.spend(text.len()).map(|()| text.as_str().into())
            }
            Expression::Literal(literal) => Ok(literal.value()),
            Expression::Constant(name) => functions::constant(name)
                .map_or_else(|| fail(format!("[{name}] is not supported")), Ok),
            Expression::List(items) => {
                let items = self.all(items)?;
                self.heap.new_list(items)
            }
            Expression::Map(entries) => {
                let mut members = Members::new();
                for (name, value) in entries {
                    let name = self.evaluate(name)?;
                    self.heap.scan(&name)?;
                    members.insert(key(&name)?, self.evaluate(value)?);
                }
                self.heap.new_map(members)
            }
            Expression::Local(variable) => Ok(self.locals[variable.slot].clone()),
            Expression::Global(name) => {
                match self.globals.iter().find(|(known, _)| known == name) {
                    Some((_, value)) => Ok(value.clone()),
                    None => fail(format!("unknown variable [{name}]")),
                }
            }
            Expression::Field(name) => {
                let values = self.document()?.values(name)?;
                self.heap.new_list(values)
            }
            Expression::HasField(name) => Ok(Value::Boolean(self.document()?.has_field(name))),
            Expression::Call(name, arguments) => self.call(name, arguments),
            Expression::Lambda(..) => fail("only [removeIf], [forEach] and [sort] take a lambda"),
            Expression::Not(inner) => Ok(Value::Boolean(!self.condition(inner)?)),
            Expression::Negative(inner) => numbers::negate(&self.evaluate(inner)?),
            Expression::Cast(kind, inner) => kind.cast(self.evaluate(inner)?),
            Expression::Conditional(parts) => {
                let branch = if self.condition(&parts[0])? { 1 } else { 2 };
                self.evaluate(&parts[branch])
            }
            Expression::Assign(assignment) => self.assign(assignment),
            Expression::Binary(..)
            | Expression::Access(_)
            | Expression::Element(_)
            | Expression::InstanceOf(..) => self.evaluate(expression),
        }
    }

    fn document(&self) -> Outcome<&dyn Document> {
        match self.document {
            Some(document) => Ok(document),
            None => fail("unknown variable [doc]"),
        }
    }

    fn binary(&mut self, operator: &str, left: Value, right: &Expression) -> Outcome<Value> {
        match operator {
            "&&" => Ok(Value::Boolean(left.boolean()? && self.condition(right)?)),
            "||" => Ok(Value::Boolean(left.boolean()? || self.condition(right)?)),
            "?:" if left == Value::Null => self.evaluate(right),
            "?:" => Ok(left),
            _ => {
                let right = self.evaluate(right)?;
                numbers::binary(self.heap, operator, &left, &right)
            }
        }
    }

    fn assign(&mut self, assignment: &Assignment) -> Outcome<Value> {
        let (old, new) = match &assignment.target {
            Target::Local(variable) => {
                let old = self.locals[variable.slot].clone();
                let new = self.assigned(assignment, &old)?;
                self.set(*variable, new)?;
                (old, self.locals[variable.slot].clone())
            }
            Target::Element(target, key) => {
                let target = self.evaluate(target)?;
                let key = self.evaluate(key)?;
                let old = functions::element(self.heap, &target, &key)?;
                let new = self.assigned(assignment, &old)?;
                functions::set_element(self.heap, &target, &key, new.clone())?;
                (old, new)
            }
        };
        Ok(if assignment.is_postfix { old } else { new })
    }

    /// Returns the value that an assignment stores.
    fn assigned(&mut self, assignment: &Assignment, old: &Value) -> Outcome<Value> {
        let value = self.evaluate(&assignment.value)?;
        match assignment.operator {
            Some(operator) => {
                numbers::narrow(old, numbers::binary(self.heap, operator, old, &value)?)
            }
            None => Ok(value),
        }
    }

    fn call(&mut self, name: &str, arguments: &[Expression]) -> Outcome<Value> {
        let arguments = self.all(arguments)?;
        match (name, &arguments[..]) {
            ("Collections.sort", [Value::List(list)]) => self.sort(*list, |run, left, other| {
                numbers::compare(run.heap, left, other)
            }),
            (
                "dotProduct" | "cosineSimilarity" | "l1norm" | "l2norm",
                [Value::List(vector), Value::Text(field)],
            ) => {
                let vector = self.heap.list(*vector);
                self.heap.spend(vector.len())?;
                self.document()?
                    .compare(name, vector, field)
                    .map(Value::Double)
            }
            _ => functions::call(self.heap, name, &arguments),
        }
    }

    fn access(&mut self, target: &Value, access: &Access) -> Outcome<Value> {
        match access.arguments.as_deref() {
            _ if access.is_null_safe && *target == Value::Null => Ok(Value::Null),
            None => functions::property(self.heap, target, &access.name),
            Some([Expression::Lambda(parameters, body)]) => {
                self.with_lambda(target, &access.name, parameters, body)
            }
            Some(arguments) => {
                let arguments = self.all(arguments)?;
                functions::method(self.heap, target, &access.name, &arguments)
            }
        }
    }

    fn invoke(
        &mut self,
        parameters: &[Variable],
        body: &[Statement],
        arguments: &[Value],
    ) -> Outcome<Value> {
        self.count_iteration()?;
        for (parameter, argument) in parameters.iter().zip(arguments) {
            self.set(*parameter, argument.clone())?;
        }
        self.result(body)
    }

    /// Calls a method whose argument is a lambda.
    fn with_lambda(
        &mut self,
        target: &Value,
        name: &str,
        parameters: &[Variable],
        body: &[Statement],
    ) -> Outcome<Value> {
        let changes = self.heap.changes(target);
        match (target, name, parameters.len()) {
            (Value::List(list), "sort", 2) => self.sort(*list, |run, left, other| {
                let order = Type::Int.assign(run.invoke(
                    parameters,
                    body,
                    &[left.clone(), other.clone()],
                )?)?;
                Ok(order.integer().unwrap_or(0) as i32)
            }),
            (Value::List(_) | Value::View(..), "forEach", 1) => {
                self.for_each(target, |run, item| {
                    run.invoke(parameters, body, &[item]).map(|_| Flow::Next)
                })?;
                self.check_unchanged(target, changes).map(|()| Value::Null)
            }
            (Value::Map(map), "forEach", 2) => {
                self.for_each(&Value::View(*map, View::Keys), |run, name| {
                    let value = functions::element(run.heap, target, &name)?;
                    run.invoke(parameters, body, &[name, value])
                        .map(|_| Flow::Next)
                })?;
                self.check_unchanged(target, changes).map(|()| Value::Null)
            }
            (Value::List(_) | Value::View(..), "removeIf", 1) => {
                let mut is_removed = Vec::new();
                for item in self.heap.items(target)? {
                    is_removed.push(self.invoke(parameters, body, &[item])?.boolean()?);
                }
                self.check_unchanged(target, changes)?;
                self.remove(target, &is_removed)
            }
            _ => fail(format!(
                "[{name}] with this lambda is not supported on [{}]",
                target.type_name()
            )),
        }
    }

    /// Removes the marked items of a list or a view. Returns whether there were any.
    fn remove(&mut self, collection: &Value, is_removed: &[bool]) -> Outcome<Value> {
        let mut marks = is_removed.iter();
        let mut stays = || marks.next() != Some(&true);
        match collection {
            Value::List(list) => self
                .heap
                .change_list(*list, |items| items.retain(|_| stays()))?,
            Value::View(map, _) => self
                .heap
                .change_map(*map, |members| members.retain(|_, _| stays()))?,
            _ => {}
        }
        Ok(Value::Boolean(is_removed.contains(&true)))
    }

    /// Sorts a list by binary insertion, which is stable, and tolerates an inconsistent order.
    fn sort(
        &mut self,
        list: usize,
        compare: impl Fn(&mut Self, &Value, &Value) -> Outcome<i32>,
    ) -> Outcome<Value> {
        let mut sorted: Vec<Value> = Vec::new();
        for item in self.heap.items(&Value::List(list))? {
            let mut range = 0..sorted.len();
            while !range.is_empty() {
                let middle = range.start.midpoint(range.end);
                if compare(self, &item, &sorted[middle])? < 0 {
                    range.end = middle;
                } else {
                    range.start = middle + 1;
                }
            }
            self.heap.spend(sorted.len() - range.start)?;
            sorted.insert(range.start, item);
        }
        self.heap.change_list(list, |items| *items = sorted)?;
        Ok(Value::Null)
    }
}
