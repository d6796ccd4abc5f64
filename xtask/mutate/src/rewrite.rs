//! Rewrites source text so that each mutant is behind its switch. Every line keeps its number.

use super::mutant::{Kind, Mutant};
use std::ops::Range;

const SWITCH_SOURCE: &str = include_str!("switch.rs");

/// The text to put before a mutant's code, in place of its operator, and after its code.
struct Template {
    prefix: String,
    operator: Option<String>,
    suffix: String,
}

/// Each template evaluates the operands once and in their original order, and drops temporaries where the original does.
fn template(mutant: &Mutant, operator: &str) -> Template {
    let switch = format!("crate::mutation::M{}", mutant.id);
    let (prefix, operator, suffix) = match mutant.kind {
        Kind::DroppedStatement => (format!("if !{switch}.is_on() {{ "), None, " }".into()),
        Kind::SwallowedError => (
            "match (".into(),
            Some(format!(
                ") {{ result_ => if !{switch}.swallows(&result_) {{ result_?; }} }}"
            )),
            String::new(),
        ),
        Kind::SwappedLogic => {
            let continues = if operator == "&&" { "!=" } else { "==" };
            (
                "({ let left_: bool = ".into(),
                Some(format!("; if left_ {continues} {switch}.is_on() {{")),
                " } else { left_ } })".into(),
            )
        }
        Kind::FlippedComparison => ("((".into(), None, format!(") != {switch}.is_on())")),
        Kind::OffByOne => {
            let mutated = (mutant.kind.replacement(operator)).expect("the kind fits its operator");
            (
                "(match (&(".into(),
                Some("), &(".into()),
                format!(
                    ")) {{ (a_, b_) => {switch}.choose(*a_ {operator} *b_, *a_ {mutated} *b_) }})"
                ),
            )
        }
    };
    Template {
        prefix,
        operator,
        suffix,
    }
}

/// Returns `source` with these mutants of it.
pub(super) fn instrument(source: &str, mutants: &[&Mutant]) -> String {
    let mut outer_first = mutants.to_vec();
    outer_first.sort_by_key(|mutant| (usize::MAX - mutant.location.bytes.len(), mutant.kind));

    let mut prefixes: Vec<(Range<usize>, String)> = Vec::new();
    let mut operators = Vec::new();
    let mut suffixes = Vec::new();
    for mutant in outer_first {
        let Range { start, end } = mutant.location.bytes;
        let operator = &mutant.location.operator;
        let template = template(mutant, &source[operator.clone()]);
        prefixes.push((start..start, template.prefix));
        operators.extend(template.operator.map(|text| (operator.clone(), text)));
        suffixes.push((end..end, template.suffix));
    }

    // The sort is stable. At one offset, inner code closes first and outer code opens first.
    let mut edits = Vec::from_iter(suffixes.into_iter().rev().chain(operators).chain(prefixes));
    edits.sort_by_key(|(bytes, _)| bytes.start);

    let mut rewritten = String::new();
    let mut copied = 0;
    for (bytes, text) in edits {
        rewritten += &source[copied..bytes.start];
        rewritten += &text;
        copied = bytes.end;
    }
    rewritten + &source[copied..]
}

/// Returns the module to append to the root of the crate that has these mutants.
pub(super) fn switches(mutants: &[&Mutant]) -> String {
    let mut statics = Vec::from_iter(mutants.iter().map(|Mutant { id, .. }| {
        format!("pub(crate) static M{id}: Switch = Switch::new(\"{id}\");\n")
    }));
    statics.sort();
    format!(
        "\n#[allow(non_upper_case_globals)]\nmod mutation {{\n{SWITCH_SOURCE}{}}}\n",
        statics.concat()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::find;
    use std::process::Command;

    const PROGRAM: &str = r#"
        fn check(name: &str, calls: &mut Vec<u8>) -> Result<(), ()> {
            calls.push(1);
            "é".parse::<u8>().map_err(drop)?;
            Ok(assert_eq!(name, ""))
        }

        fn main() {
            let mut calls = Vec::new();
            let result = check("", &mut calls);
            let both = calls.len()<1&&// a comment
                result.is_err();
            let either = *"b" >= *"a" || both;
            print!("{calls:?} {result:?} {both} {either}");
        }
    "#;

    #[test]
    fn a_program_with_all_mutants_runs_one_at_a_time() {
        let found = find::mutants("main.rs", PROGRAM).unwrap();
        let all = Vec::from_iter(&found);
        let rewritten = instrument(PROGRAM, &all);
        assert_eq!(rewritten.lines().count(), PROGRAM.lines().count());

        let directory = tempfile::tempdir().unwrap();
        let source = directory.path().join("main.rs");
        std::fs::write(&source, rewritten + &switches(&all)).unwrap();
        let mut rustc = Command::new("rustc");
        rustc.args(["--edition=2024", "main.rs"]);
        xtask::stdout_of(rustc.current_dir(&directory)).unwrap();
        let run = |selected: &str| {
            let mut program = Command::new(directory.path().join("main"));
            let output = program.env("HOLDFAST_MUTATION", selected).output().unwrap();
            [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
        };

        let outputs = Vec::from_iter(found.iter().map(|mutant| run(&mutant.id).concat()));
        assert_eq!(
            outputs,
            [
                "[] Err(()) true true",    // no push
                "[1] Ok(()) false true",   // no parse
                "[1] Ok(()) false true",   // error ignored
                "[1] Err(()) true true",   // || for &&
                "[1] Err(()) true true",   // >= for <
                "[1] Err(()) true true",   // <= for <
                "[1] Err(()) false false", // && for ||
                "[1] Err(()) false false", // < for >=
                "[1] Err(()) false true",  // > for >=
            ]
        );

        let [output, events] = run("record");
        assert_eq!(output, "[1] Err(()) false true");
        assert_eq!(events.matches("mutant reached").count(), 9);
        assert_eq!(events.matches("mutant differs").count(), 8);
    }
}
