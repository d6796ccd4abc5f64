//! Reads the name and the arguments of a parsed function call.

use crate::{Error, ErrorKind, Result};
use sqlparser::ast::{self, FunctionArg, FunctionArgExpr, FunctionArguments};

/// Returns the lowercase name of a function, without its schema.
pub(super) fn name_of(function: &ast::Function) -> String {
    function
        .name
        .0
        .last()
        .and_then(|part| part.as_ident())
        .map_or(String::new(), |name| name.value.to_lowercase())
}

/// Returns the arguments of a call. `*` counts as no arguments.
pub(super) fn unnamed(arguments: &[FunctionArg]) -> Result<Vec<&ast::Expr>> {
    let argument = |argument| match argument {
        &FunctionArg::Unnamed(FunctionArgExpr::Expr(ref expr)) => Ok(expr),
        other => Err(Error::unsupported(format!("argument {other}"))),
    };
    match arguments {
        [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)] => Ok(Vec::new()),
        _ => arguments.iter().map(argument).collect(),
    }
}

pub(super) fn arguments_of(arguments: &FunctionArguments) -> Result<Vec<&ast::Expr>> {
    match arguments {
        FunctionArguments::None => Ok(Vec::new()),
        FunctionArguments::List(list) => unnamed(&list.args),
        FunctionArguments::Subquery(_) => {
            Err(Error::unsupported("a subquery as the argument list"))
        }
    }
}

pub(super) fn wrong_count(name: &str, count: usize) -> Error {
    ErrorKind::NoFunction.because(format!("function {name} does not take {count} arguments"))
}
