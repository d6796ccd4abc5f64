//! The attribute `holdfast_testing::test`.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Turns a function that sets up a simulation into a test. Each argument `name = value` calls that method of
/// `holdfast_testing::Simulation`.
#[proc_macro_attribute]
pub fn test(arguments: TokenStream, function: TokenStream) -> TokenStream {
    expand(arguments, function)
        .unwrap_or_else(|usage| parse(&format!("compile_error!({usage:?});")))
}

fn expand(arguments: TokenStream, function: TokenStream) -> Result<TokenStream, &'static str> {
    let is = |token: &TokenTree, text: &str| token.to_string() == text;
    let tokens = Vec::from_iter(function);
    let start = tokens.iter().position(|token| is(token, "fn"));
    let (attributes, function) = tokens.split_at(start.ok_or("expected a function")?);
    if attributes.iter().any(|token| is(token, "async")) {
        return Err("the function must not be async: run async code with `sim.client`");
    }
    let name = function.get(1).ok_or("expected a function")?;

    let mut body = TokenStream::from_iter(function.iter().cloned());
    body.extend(parse(&format!(
        "::holdfast_testing::Simulation::new(concat!(module_path!(), \"::{name}\"))"
    )));
    let arguments = Vec::from_iter(arguments);
    let mut names = Vec::new();
    for argument in arguments.split(|token| is(token, ",")) {
        match argument {
            [] => {}
            [method, equals, value @ ..] if is(equals, "=") => {
                if names.contains(&method.to_string()) {
                    return Err("an argument is given twice");
                }
                names.push(method.to_string());
                let value = Group::new(Delimiter::Parenthesis, value.iter().cloned().collect());
                body.extend(parse("."));
                body.extend([method.clone(), value.into()]);
            }
            _ => return Err("expected arguments such as `seeds = 100, nodes = 3`"),
        }
    }
    body.extend(parse(&format!(".run({name});")));

    let mut test = parse("#[::core::prelude::v1::test]");
    test.extend(attributes.iter().cloned());
    test.extend(parse(&format!("fn {name}()")));
    test.extend([TokenTree::from(Group::new(Delimiter::Brace, body))]);
    Ok(test)
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("the generated code is valid")
}
