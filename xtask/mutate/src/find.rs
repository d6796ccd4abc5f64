//! Finds the possible mutants of a source file.

use super::mutant::{Kind, Location, Mutant, hash};
use proc_macro2::Span;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{Attribute, BinOp, Block, Expr, ExprBinary, Meta, Pat, Signature, Stmt, UnOp};

/// The number of characters of an operand that a description keeps. A statement keeps twice as many.
const OPERAND_WIDTH: usize = 55;
const LOGGING_MACROS: [&str; 6] = ["trace", "debug", "info", "warn", "error", "eprintln"];
/// The methods through which production code calls the simulator.
const FAULT_POINTS: [&str; 3] = ["event_point", "delay_point", "fault_point"];

/// Returns the mutants of `source`, which is the content of `file`.
pub(super) fn mutants(file: &str, source: &str) -> syn::Result<Vec<Mutant>> {
    let mut finder = Finder {
        file,
        source,
        function: None,
        occurrences: BTreeMap::new(),
        found: Vec::new(),
    };
    finder.visit_file(&syn::parse_file(source)?);
    Ok(finder.found)
}

struct Finder<'a> {
    file: &'a str,
    source: &'a str,
    /// The enclosing function. There is none in a constant context.
    function: Option<Function>,
    /// Counts identical mutations, to give them different ids.
    occurrences: BTreeMap<String, usize>,
    found: Vec<Mutant>,
}

struct Function {
    name: String,
    lines: RangeInclusive<usize>,
    /// The variables whose value is fixed while no bug is planted.
    constants: BTreeMap<String, bool>,
}

impl Finder<'_> {
    fn text(&self, span: Span) -> String {
        let lines = self.source[span.byte_range()].lines().map(str::trim);
        let code = Vec::from_iter(lines.filter(|line| !line.starts_with("//")));
        code.join("\n").replace("\n.", ".").replace('\n', " ")
    }

    fn add(&mut self, kind: Kind, code: Span, operator: Option<Span>, change: [String; 2]) {
        let Some(function) = &self.function else {
            return;
        };
        let [before, after] = change;
        let key = format!("{} {} {before} {after}", self.file, function.name);
        let occurrence = self.occurrences.entry(key.clone()).or_default();
        *occurrence += 1;

        self.found.push(Mutant {
            id: format!("{:010x}", hash(&format!("{key} {occurrence}")) >> 24),
            kind,
            file: self.file.to_owned(),
            line: operator.unwrap_or(code).start().line,
            function: function.name.clone(),
            before,
            after,
            location: Location {
                bytes: code.byte_range(),
                operator: operator.map_or(0..0, |span| span.byte_range()),
                lines: code.start().line..=code.end().line,
                function_lines: function.lines.clone(),
            },
        });
    }

    fn add_operator(&mut self, binary: &ExprBinary) {
        let operator = self.text(binary.op.span());
        for kind in [Kind::SwappedLogic, Kind::FlippedComparison, Kind::OffByOne] {
            let Some(replacement) = kind.replacement(&operator) else {
                continue;
            };
            let left = tail(&self.text(binary.left.span()), OPERAND_WIDTH);
            let right = head(&self.text(binary.right.span()), OPERAND_WIDTH);
            let before = format!("{left} {operator} {right}");
            let after = match &*binary.left {
                Expr::Binary(inner) if matches!(inner.op, BinOp::Or(_)) => {
                    format!("({left}) {replacement} {right}")
                }
                _ => format!("{left} {replacement} {right}"),
            };
            self.add(kind, binary.span(), Some(binary.op.span()), [before, after]);
        }
    }

    fn add_statement(&mut self, statement: &Stmt, expr: &Expr) {
        let text = self.text(statement.span());
        // An attribute such as `cfg` would apply to only a part of the rewritten statement.
        if text.starts_with('#') {
            return;
        }

        let before = head(&text, 2 * OPERAND_WIDTH);
        if has_effect(expr) {
            let change = [before.clone(), "(removed)".to_owned()];
            self.add(Kind::DroppedStatement, statement.span(), None, change);
        }
        if let Expr::Try(fallible) = expr {
            let call = head(&self.text(fallible.expr.span()), 2 * OPERAND_WIDTH);
            let change = [before, format!("let _ = {call};")];
            let operator = Some(fallible.question_token.span());
            self.add(Kind::SwallowedError, statement.span(), operator, change);
        }
    }

    fn visit_function(&mut self, attributes: &[Attribute], signature: &Signature, body: &Block) {
        if signature.constness.is_some() || is_excluded(attributes) {
            return;
        }
        let outer = self.function.replace(Function {
            name: signature.ident.to_string(),
            lines: signature.ident.span().start().line..=body.brace_token.span.close().end().line,
            constants: BTreeMap::new(),
        });
        self.visit_block(body);
        self.function = outer;
    }

    /// Returns the value that a condition always has while no bug is planted.
    fn constant(&self, expr: &Expr) -> Option<bool> {
        match expr {
            Expr::Macro(call) => (last_name(&call.mac.path) == "planted").then_some(false),
            Expr::Path(variable) => {
                let name = variable.path.get_ident()?.to_string();
                self.function.as_ref()?.constants.get(&name).copied()
            }
            Expr::Paren(inner) => self.constant(&inner.expr),
            Expr::Unary(unary) if matches!(unary.op, UnOp::Not(_)) => {
                self.constant(&unary.expr).map(|value| !value)
            }
            Expr::Binary(binary) if matches!(binary.op, BinOp::And(_) | BinOp::Or(_)) => {
                let decisive = Some(matches!(binary.op, BinOp::Or(_)));
                let left = self.constant(&binary.left);
                let right = self.constant(&binary.right);
                if left == decisive || right == decisive {
                    decisive
                } else {
                    left.and(right)
                }
            }
            _ => None,
        }
    }

    /// Returns whether an operand prevents the mutation of its operator.
    fn is_fixed(&self, operand: &Expr) -> bool {
        has_let(operand) || self.constant(operand).is_some()
    }
}

impl<'ast> Visit<'ast> for Finder<'_> {
    fn visit_item(&mut self, item: &'ast syn::Item) {
        match item {
            syn::Item::Fn(item) => self.visit_function(&item.attrs, &item.sig, &item.block),
            syn::Item::Impl(item) if !is_excluded(&item.attrs) && !is_formatting(item) => {
                visit::visit_item_impl(self, item);
            }
            syn::Item::Mod(item) if !is_excluded(&item.attrs) => {
                visit::visit_item_mod(self, item);
            }
            syn::Item::Trait(item) => visit::visit_item_trait(self, item),
            _ => {}
        }
    }

    fn visit_impl_item(&mut self, item: &'ast syn::ImplItem) {
        if let syn::ImplItem::Fn(item) = item {
            self.visit_function(&item.attrs, &item.sig, &item.block);
        }
    }

    fn visit_trait_item(&mut self, item: &'ast syn::TraitItem) {
        if let syn::TraitItem::Fn(item) = item
            && let Some(body) = &item.default
        {
            self.visit_function(&item.attrs, &item.sig, body);
        }
    }

    fn visit_stmt(&mut self, statement: &'ast Stmt) {
        if let Stmt::Expr(expr, Some(_)) = statement {
            if is_instrumentation(expr) {
                return;
            }
            self.add_statement(statement, expr);
        }
        visit::visit_stmt(self, statement);
    }

    fn visit_local(&mut self, local: &'ast syn::Local) {
        visit::visit_local(self, local);

        let value = (local.init.as_ref()).and_then(|init| self.constant(&init.expr));
        if let (Pat::Ident(variable), Some(function)) = (&local.pat, &mut self.function) {
            let name = variable.ident.to_string();
            match value {
                Some(value) if variable.mutability.is_none() => {
                    function.constants.insert(name, value)
                }
                _ => function.constants.remove(&name),
            };
        }
    }

    fn visit_arm(&mut self, arm: &'ast syn::Arm) {
        if !matches!(&arm.pat, Pat::Guard(pat) if self.constant(&pat.guard) == Some(false)) {
            visit::visit_arm(self, arm);
        }
    }

    fn visit_expr_if(&mut self, branch: &'ast syn::ExprIf) {
        match (self.constant(&branch.cond), &branch.else_branch) {
            (Some(true), _) => self.visit_block(&branch.then_branch),
            (Some(false), Some((_, otherwise))) => self.visit_expr(otherwise),
            (Some(false), None) => {}
            (None, None) if only_logs(&branch.then_branch) => {}
            (None, _) => visit::visit_expr_if(self, branch),
        }
    }

    fn visit_expr(&mut self, expr: &'ast Expr) {
        match expr {
            _ if self.constant(expr).is_some() => {}
            Expr::Const(_) => {}
            Expr::Repeat(array) => self.visit_expr(&array.expr),
            Expr::MethodCall(call) if self.constant(&call.receiver) == Some(false) => {}
            Expr::Binary(binary) => {
                if !self.is_fixed(&binary.left) && !self.is_fixed(&binary.right) {
                    self.add_operator(binary);
                }
                visit::visit_expr_binary(self, binary);
            }
            _ => visit::visit_expr(self, expr),
        }
    }

    // Expressions in types and generic arguments are constant.
    fn visit_type(&mut self, _: &'ast syn::Type) {}

    fn visit_generic_argument(&mut self, _: &'ast syn::GenericArgument) {}
}

fn last_name(path: &syn::Path) -> String {
    let last = path.segments.last();
    last.map_or_else(String::new, |segment| segment.ident.to_string())
}

/// Returns whether attributes mark an item as a test.
fn is_excluded(attributes: &[Attribute]) -> bool {
    attributes.iter().any(|attribute| match &attribute.meta {
        Meta::List(list) if list.path.is_ident("cfg") => list.tokens.to_string().contains("test"),
        meta => last_name(meta.path()) == "test",
    })
}

fn is_formatting(item: &syn::ItemImpl) -> bool {
    let name = item.trait_.as_ref().map(|(path, _)| last_name(path));
    matches!(name.as_deref(), Some("Display" | "Debug"))
}

/// Returns whether a block contains only logging and assertions.
fn only_logs(block: &Block) -> bool {
    let is_logging = |statement: &Stmt| {
        let name = match statement {
            Stmt::Macro(call) => last_name(&call.mac.path),
            Stmt::Expr(Expr::Macro(call), _) => last_name(&call.mac.path),
            _ => return false,
        };
        LOGGING_MACROS.contains(&name.as_str()) || name.contains("assert")
    };
    !block.stmts.is_empty() && block.stmts.iter().all(is_logging)
}

/// Returns whether an expression is a fault point or another call to the simulator's probe.
fn is_instrumentation(expr: &Expr) -> bool {
    match expr {
        Expr::Try(inner) => is_instrumentation(&inner.expr),
        Expr::Await(inner) => is_instrumentation(&inner.base),
        Expr::MethodCall(call) => {
            FAULT_POINTS.iter().any(|name| call.method == name)
                || matches!(&*call.receiver, Expr::Path(name) if name.path.is_ident("probe"))
                || is_instrumentation(&call.receiver)
        }
        _ => false,
    }
}

/// Returns whether an expression is a call or an assignment.
fn has_effect(expr: &Expr) -> bool {
    match expr {
        // Without `drop`, a borrow lasts longer, which rarely compiles.
        Expr::Call(call) => !matches!(&*call.func, Expr::Path(name) if name.path.is_ident("drop")),
        Expr::Try(inner) => has_effect(&inner.expr),
        // A binary expression as a statement is a compound assignment.
        Expr::MethodCall(_) | Expr::Await(_) | Expr::Assign(_) | Expr::Binary(_) => true,
        _ => false,
    }
}

fn has_let(expr: &Expr) -> bool {
    match expr {
        Expr::Let(_) => true,
        Expr::Binary(binary) => has_let(&binary.left) || has_let(&binary.right),
        _ => false,
    }
}

fn head(text: &str, width: usize) -> String {
    match text.char_indices().nth(width) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

fn tail(text: &str, width: usize) -> String {
    match text.char_indices().nth_back(width) {
        Some((start, _)) => format!("…{}", &text[start..]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changes(source: &str) -> Vec<String> {
        let found = mutants("a.rs", source).unwrap();
        found.into_iter().map(|mutant| mutant.after).collect()
    }

    #[test]
    fn each_mutation_kind_is_generated() {
        assert_eq!(
            changes("fn f() { if a < b || c == d { e += 1; g().await?; } }"),
            [
                "a < b && c == d",
                "a >= b",
                "a <= b",
                "c != d",
                "(removed)",
                "(removed)",
                "let _ = g().await;"
            ]
        );
    }

    #[test]
    fn code_that_is_not_under_test_is_skipped() {
        for source in [
            "#[cfg(test)] mod tests { fn f() { g(); } }",
            "#[test] fn f() { g(); }",
            "const fn f() -> bool { A < B }",
            "fn f() { const C: bool = A < B; let a = [0; (A < B) as usize]; }",
            "impl fmt::Display for A { fn fmt() { g()?; } }",
            "fn f() { assert!(a < b); if a < b { tracing::warn!(\"late\"); } }",
            "fn f() { host.fault_point(\"read\").await.map_err(g)?; drop(guard); }",
            "fn f() { if a < b && planted!(\"bug\") { g(); } }",
            "fn f() { if !planted!(\"bug\") {} else { g(); } }",
            "fn f() { let is_bug = planted!(\"bug\"); if is_bug { g(); } }",
            "fn f() { match a { _ if planted!(\"bug\") => { g(); } } }",
        ] {
            assert_eq!(changes(source), [""; 0], "{source}");
        }
    }

    #[test]
    fn comparisons_beside_a_planted_bug_or_a_let_are_found() {
        let planted = "fn f() { if a == b || planted!(\"bug\") {} }";
        assert_eq!(changes(planted), ["a != b"]);
        let chain = "fn f() { if let Some(a) = b && a == c && d {} }";
        assert_eq!(changes(chain), ["a != c"]);
    }

    #[test]
    fn ids_are_distinct_and_survive_edits_elsewhere() {
        let old = mutants("a.rs", "fn f() { g(); g(); }").unwrap();
        let new = mutants("a.rs", "fn f() {\n h();\n g();\n g(); }").unwrap();

        assert_ne!(old[0].id, old[1].id);
        assert_eq!([&old[0].id, &old[1].id], [&new[1].id, &new[2].id]);
        assert_eq!(new[2].line, 4);
    }
}
