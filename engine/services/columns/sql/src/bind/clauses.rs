//! Rejects the clauses that the planner does not implement.
//!
//! Each pattern here names every field of its syntax node, so a field added by a later `sqlparser` is a compile error
//! until it is implemented or rejected. A field bound to `_` is either read by the planner or purely syntactic.

use super::reject_unsupported;
use crate::{Error, Result};
use sqlparser::ast::{self, SetExpr};

pub(super) fn check_query(query: &ast::Query) -> Result<()> {
    let ast::Query {
        with,
        body: _,
        order_by,
        limit_clause,
        fetch,
        locks,
        for_clause,
        settings,
        format_clause,
        pipe_operators,
    } = query;
    let has_limit = !matches!(
        limit_clause,
        None | Some(ast::LimitClause::LimitOffset {
            limit: None,
            offset: _,
            limit_by: _
        })
    );
    reject_unsupported([
        (
            !locks.is_empty(),
            "FOR UPDATE or FOR SHARE in this position",
        ),
        (for_clause.is_some(), "FOR after a query"),
        (settings.is_some(), "SETTINGS in a subquery"),
        (format_clause.is_some(), "FORMAT in a subquery"),
        (!pipe_operators.is_empty(), "operator |>"),
        (has_limit && fetch.is_some(), "LIMIT together with FETCH"),
    ])?;

    if let Some(ast::Fetch {
        with_ties,
        percent,
        quantity: _,
    }) = fetch
    {
        reject_unsupported([(*with_ties, "WITH TIES"), (*percent, "PERCENT")])?;
    }
    if let Some(ast::OrderBy {
        kind: _,
        interpolate,
    }) = order_by
    {
        reject_unsupported([(interpolate.is_some(), "INTERPOLATE")])?;
    }
    if let Some(ast::With {
        with_token: _,
        recursive: _,
        cte_tables,
    }) = with
    {
        cte_tables.iter().try_for_each(check_cte)?;
    }
    Ok(())
}

/// Checks a `WITH` query. A data-modifying one is rejected: PostgreSQL always runs it, but this planner plans it only
/// where it is used.
pub(super) fn check_cte(cte: &ast::Cte) -> Result<()> {
    let ast::Cte {
        alias: _,
        query,
        from,
        materialized: _,
        closing_paren_token: _,
    } = cte;
    reject_unsupported([(from.is_some(), "FROM after a WITH query")])?;
    check_query(query)?;

    match &*query.body {
        SetExpr::Select(_)
        | SetExpr::Query(_)
        | SetExpr::SetOperation { .. }
        | SetExpr::Values(_)
        | SetExpr::Table(_) => Ok(()),
        SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => Err(
            Error::unsupported("INSERT, UPDATE, DELETE or MERGE within WITH"),
        ),
    }
}

pub(super) fn check_select(select: &ast::Select) -> Result<()> {
    let ast::Select {
        select_token: _,
        optimizer_hints: _,
        distinct: _,
        select_modifiers,
        top,
        top_before_distinct: _,
        projection: _,
        exclude,
        into,
        from: _,
        lateral_views,
        prewhere: _,
        selection: _,
        connect_by,
        group_by: _,
        cluster_by,
        distribute_by,
        sort_by,
        having: _,
        named_window: _,
        qualify: _,
        window_before_qualify: _,
        value_table_mode,
        flavor,
    } = select;
    reject_unsupported([
        (into.is_some(), "SELECT INTO"),
        (top.is_some(), "TOP"),
        (!lateral_views.is_empty(), "LATERAL VIEW"),
        (!connect_by.is_empty(), "CONNECT BY"),
        (!cluster_by.is_empty(), "CLUSTER BY"),
        (!distribute_by.is_empty(), "DISTRIBUTE BY"),
        (!sort_by.is_empty(), "SORT BY"),
        (exclude.is_some(), "EXCLUDE after the select list"),
        (select_modifiers.is_some(), "a modifier after SELECT"),
        (value_table_mode.is_some(), "SELECT AS"),
        (*flavor != ast::SelectFlavor::Standard, "FROM before SELECT"),
    ])
}

pub(super) fn check_wildcard(options: &ast::WildcardAdditionalOptions) -> Result<()> {
    let ast::WildcardAdditionalOptions {
        wildcard_token: _,
        opt_ilike,
        opt_exclude: _,
        opt_except,
        opt_replace,
        opt_rename,
        opt_alias,
    } = options;
    reject_unsupported([
        (opt_ilike.is_some(), "* ILIKE"),
        (opt_except.is_some(), "* EXCEPT"),
        (opt_replace.is_some(), "* REPLACE"),
        (opt_rename.is_some(), "* RENAME"),
        (opt_alias.is_some(), "an alias for *"),
    ])
}

pub(super) fn check_alias(alias: &ast::TableAlias) -> Result<()> {
    let ast::TableAlias {
        explicit,
        name,
        columns,
        at,
    } = alias;
    let has_type = |ast::TableAliasColumnDef { name: _, data_type }: &_| data_type.is_some();
    reject_unsupported([
        (
            !explicit && name.quote_style == Some('\''),
            "a string literal as a table alias",
        ),
        (columns.iter().any(has_type), "a column type in an alias"),
        (at.is_some(), "AT after an alias"),
    ])
}

pub(super) fn check_function(function: &ast::Function) -> Result<()> {
    let ast::Function {
        name,
        uses_odbc_syntax: _,
        parameters,
        args: _,
        filter: _,
        null_treatment,
        over: _,
        within_group: _,
    } = function;
    reject_unsupported([
        (null_treatment.is_some(), "IGNORE NULLS"),
        (
            has_clauses(parameters),
            "a clause in a function's parameter list",
        ),
    ])?;
    check_function_name(name)
}

/// Rejects functions outside the system schemas, since only built-in functions exist.
pub(super) fn check_function_name(name: &ast::ObjectName) -> Result<()> {
    match &name.0[..] {
        [_] => Ok(()),
        [schema, _]
            if schema.as_ident().is_some_and(|schema| {
                ["pg_catalog", "information_schema"]
                    .iter()
                    .any(|own| own.eq_ignore_ascii_case(&schema.value))
            }) =>
        {
            Ok(())
        }
        _ => Err(Error::unsupported(format!("function {name}"))),
    }
}

/// Returns whether a call has a clause that is valid only for aggregate functions.
pub(super) fn has_aggregate_clauses(function: &ast::Function) -> bool {
    has_clauses(&function.args)
        || function.filter.is_some()
        || !function.within_group.is_empty()
        || function.parameters != ast::FunctionArguments::None
}

fn has_clauses(arguments: &ast::FunctionArguments) -> bool {
    match arguments {
        ast::FunctionArguments::List(ast::FunctionArgumentList {
            duplicate_treatment,
            args: _,
            clauses,
        }) => duplicate_treatment.is_some() || !clauses.is_empty(),
        ast::FunctionArguments::None | ast::FunctionArguments::Subquery(_) => false,
    }
}
