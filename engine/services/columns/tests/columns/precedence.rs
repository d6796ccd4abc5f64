//! Each pair of operators is grouped as PostgreSQL groups it. `record_precedence.sql` has recorded that.

use holdfast_sql::{Dialect, parse};

/// The syntax tree of an expression without its parentheses. `None` for a syntax error.
fn tree(expression: &str) -> Option<String> {
    let statements = parse(&format!("SELECT {expression}"), Dialect::Postgres).ok()?;
    Some(
        format!("{statements:?}")
            .replace("Nested(", "")
            .replace(')', ""),
    )
}

#[test]
fn operators_have_the_precedence_of_postgres() {
    let lines = include_str!("precedence.txt").lines().skip(1);
    let operators: Vec<(&str, &str)> = lines.filter_map(|line| line.split_once(' ')).collect();
    let tails = operators
        .iter()
        .filter_map(|(_, form)| form.strip_prefix('a'));
    let tails: Vec<String> = tails.map(|tail| tail.replace(" b", " c")).collect();
    assert!(tails.len() > 50);

    for (recorded, form) in operators {
        let (head, operand) = form
            .strip_suffix('b')
            .map_or((form, ""), |head| (head, "b"));
        let grouping = |tail: &String| {
            // Spaces stand in for parentheses, since a tree has the positions of its tokens.
            match tree(&format!(" {head} {operand} {tail} ")) {
                None => '-',
                flat if flat == tree(&format!("({head} {operand}){tail} ")) => 'L',
                flat if flat == tree(&format!(" {head}({operand} {tail})")) => 'R',
                _ => '?',
            }
        };
        assert_eq!(
            tails.iter().map(grouping).collect::<String>(),
            recorded,
            "{form}"
        );
    }
}
