//! Binds `GROUP BY`, grouping sets and `grouping()`.

use super::{Planner, arguments::wrong_count, invalid, scope::lookup};
use crate::{
    Error, ErrorKind, Result, Type,
    error::MISPLACED,
    expr::{Expr, Id, Var},
    optimize::optimize_and_estimate,
    plan::{Aggregate, Plan, Shared, is_random},
};
use sqlparser::ast::{self, GroupByExpr, GroupByWithModifier};
use std::collections::BTreeSet;

/// The maximum number of grouping sets from `ROLLUP`, `CUBE` and `GROUPING SETS`.
const MAX_SETS: usize = 64;

#[derive(Default)]
pub(super) struct Grouping {
    pub keys: Vec<Expr>,
    /// The indexes of the keys in each grouping set.
    pub sets: Vec<Vec<usize>>,
    /// The keys that are written as aliases of the select list, with their indexes.
    aliases: Vec<(usize, String)>,
}

impl<'a> Planner<'a> {
    /// Binds a call of `grouping()`, whose result has one bit for each argument that a grouping set omits.
    pub(super) fn grouping_call(&mut self, arguments: Vec<Expr>) -> Result<Expr> {
        if self.scope().aggregates.is_none() {
            return invalid(format!("grouping() is {MISPLACED}"));
        }
        if !(1..32).contains(&arguments.len()) {
            return Err(wrong_count("grouping", arguments.len()));
        }
        let mut calls = self.scope().grouping_calls.iter();
        if let Some((var, _)) = calls.find(|(_, known)| *known == arguments) {
            return Ok((*var).into());
        }
        let var = self.var("", Type::Int32, false);
        self.scope().grouping_calls.push((var, arguments));
        Ok(var.into())
    }

    /// Also groups by the `used` columns of each table whose primary key is in every grouping set. No group changes.
    pub(super) fn add_dependent_keys(&mut self, grouping: &mut Grouping, used: &BTreeSet<Id>) {
        for (key, columns) in &self.primary_keys {
            let is_grouped = |grouping: &Grouping, var: &Var| {
                let has_column = |set: &Vec<usize>| {
                    set.iter()
                        .any(|index| grouping.keys[*index].column() == Some(var.id))
                };
                grouping.sets.iter().all(has_column)
            };
            if !key.iter().all(|var| is_grouped(grouping, var)) {
                continue;
            }
            for var in columns.iter().filter(|var| used.contains(&var.id)) {
                if grouping.keys.iter().all(|key| key.column() != Some(var.id)) {
                    // The table may be on the outer side of a join.
                    let index = grouping.key_index(
                        Var {
                            nullable: true,
                            ..*var
                        }
                        .into(),
                    );
                    grouping.sets.iter_mut().for_each(|set| set.push(index));
                }
            }
        }
    }

    /// Returns the output column for a grouping key. A plain column keeps its id, so that subqueries can still
    /// reference it.
    pub(super) fn key_var(&mut self, grouping: &Grouping, at: usize, rows: &BTreeSet<Id>) -> Var {
        let key = &grouping.keys[at];
        let nullable = key.nullable || grouping.sets.iter().any(|set| !set.contains(&at));
        match key.column().filter(|id| rows.contains(id)) {
            Some(id) => Var {
                id,
                ty: key.ty,
                nullable,
                subtype: key.subtype,
            },
            None => Var {
                nullable,
                ..self.var_for("", key)
            },
        }
    }

    pub(super) fn grouped(
        &mut self,
        plan: Plan,
        keys: &[(Var, Expr)],
        sets: &[Vec<usize>],
        aggregates: Vec<(Var, Aggregate)>,
    ) -> Result<Plan> {
        let grouped = |plan, set: &[usize]| {
            Plan::Aggregate(
                Box::new(plan),
                (0..keys.len())
                    .filter(|at| set.contains(at))
                    .map(|at| keys[at].clone())
                    .collect(),
                aggregates.clone(),
            )
        };
        let calls = std::mem::take(&mut self.scope().grouping_calls);
        if let ([only], []) = (sets, &calls[..]) {
            return Ok(grouped(plan, only));
        }
        let plan = if sets.len() > 1 {
            share_if_random(plan)
        } else {
            plan
        };
        let mut inputs = Vec::new();
        for set in sets {
            self.count_relation()?;
            let key = |(at, (var, key)): (usize, &(Var, Expr))| {
                if set.contains(&at) {
                    (*var, Expr::from(*var))
                } else {
                    (*var, self.omitted_key(key))
                }
            };
            let mut columns: Vec<(Var, Expr)> = keys.iter().enumerate().map(key).collect();
            columns.extend(aggregates.iter().map(|(var, _)| (*var, (*var).into())));
            for (var, arguments) in &calls {
                let mut omitted = 0;
                for argument in arguments {
                    let Some(at) = keys.iter().position(|(_, key)| key == argument) else {
                        return invalid("the arguments of grouping() must appear in GROUP BY");
                    };
                    omitted = omitted << 1 | i64::from(!set.contains(&at));
                }
                columns.push((*var, Expr::literal(var.ty, omitted)));
            }
            inputs.push(grouped(plan.clone(), set).project(columns));
        }
        let columns = inputs.first().map(Plan::outputs).unwrap_or_default();
        Ok(Plan::Union(inputs, columns))
    }

    /// Binds `GROUP BY`. `computed` holds the result columns of aggregates and window functions, which cannot be keys.
    pub(super) fn grouping(
        &mut self,
        written: &'a GroupByExpr,
        items: &[(String, Expr)],
        computed: &BTreeSet<Id>,
    ) -> Result<Grouping> {
        let mut grouping = Grouping {
            keys: Vec::new(),
            sets: vec![Vec::new()],
            aliases: Vec::new(),
        };
        let (GroupByExpr::All(modifiers) | GroupByExpr::Expressions(_, modifiers)) = written;
        match written {
            GroupByExpr::All(_) => {
                let keys = items
                    .iter()
                    .map(|(_, item)| item)
                    .filter(|item| !item.uses(computed) && item.value().is_none());
                grouping.sets = vec![keys.map(|key| grouping.key_index(key.clone())).collect()];
            }
            GroupByExpr::Expressions(elements, _) => {
                for element in elements {
                    let sets = self.grouping_element(element, items, &mut grouping)?;
                    grouping.sets =
                        bounded(grouping.sets.iter().flat_map(|known| {
                            sets.iter().map(move |set| [&known[..], set].concat())
                        }))?;
                }
            }
        }
        let singletons: Vec<Vec<usize>> = (0..grouping.keys.len()).map(|key| vec![key]).collect();
        match &modifiers[..] {
            [] => {}
            [GroupByWithModifier::Rollup] => grouping.sets = rollup(&singletons)?,
            [GroupByWithModifier::Cube] => grouping.sets = cube(&singletons)?,
            other => return Err(Error::unsupported(&other[other.len() - 1])),
        }
        if let Some(key) = self.constant_key(written) {
            let index = grouping.key_index(key);
            grouping.sets.iter_mut().for_each(|set| set.push(index));
        }
        // PostgreSQL would treat them as different keys.
        let aliases = &grouping.aliases;
        let has_twins = aliases.iter().any(|alias| {
            aliases
                .iter()
                .any(|other| alias.0 == other.0 && alias.1 != other.1)
        });
        if has_twins && grouping.sets.len() > 1 && !self.is_clickhouse() {
            return Err(Error::unsupported(
                "using two aliases of one expression in grouping sets",
            ));
        }
        if grouping.keys.iter().any(|key| key.uses(computed)) {
            invalid("aggregate and window functions are not allowed in GROUP BY")
        } else {
            Ok(grouping)
        }
    }

    fn grouping_element(
        &mut self,
        element: &'a ast::Expr,
        items: &[(String, Expr)],
        grouping: &mut Grouping,
    ) -> Result<Vec<Vec<usize>>> {
        let mut key_indexes = |keys: &'a [ast::Expr]| -> Result<Vec<usize>> {
            let mut key = |key: &'a ast::Expr| {
                Ok(match key {
                    // In `GROUP BY`, a table column takes precedence over an alias, except in ClickHouse.
                    ast::Expr::Identifier(name)
                        if !self.is_clickhouse()
                            && let name = self.fold(name)
                            && !lookup(&self.scope().entries, None, &name).is_empty() =>
                    {
                        grouping.key_index(self.expr(key)?)
                    }
                    _ => {
                        let index = grouping.key_index(self.item_or_expr(key, items)?);
                        if let ast::Expr::Identifier(alias) = key {
                            grouping.aliases.push((index, self.fold(alias)));
                        }
                        index
                    }
                })
            };
            keys.iter().map(&mut key).collect()
        };
        match element {
            ast::Expr::Rollup(lists) => rollup(
                &lists
                    .iter()
                    .map(|list| key_indexes(list))
                    .collect::<Result<Vec<_>>>()?,
            ),
            ast::Expr::Cube(lists) => cube(
                &lists
                    .iter()
                    .map(|list| key_indexes(list))
                    .collect::<Result<Vec<_>>>()?,
            ),
            ast::Expr::GroupingSets(lists) => lists.iter().map(|list| key_indexes(list)).collect(),
            ast::Expr::Tuple(keys) => Ok(vec![key_indexes(keys)?]),
            key => Ok(vec![key_indexes(std::slice::from_ref(key))?]),
        }
    }
}

impl Grouping {
    fn key_index(&mut self, key: Expr) -> usize {
        let key = key.without_flag();
        self.keys
            .iter()
            .position(|known| *known == key)
            .unwrap_or_else(|| {
                self.keys.push(key);
                self.keys.len() - 1
            })
    }
}

/// Makes all copies of a random plan give the same rows.
fn share_if_random(mut plan: Plan) -> Plan {
    if !is_random(&mut plan) || !plan.outer_columns().is_empty() {
        return plan;
    }
    let columns = plan.outputs();
    let shared = Shared::new(
        "for grouping sets".into(),
        plan,
        columns.clone(),
        optimize_and_estimate,
    );
    shared.add_use(true);
    Plan::Shared(shared.into(), columns)
}

fn bounded(sets: impl Iterator<Item = Vec<usize>>) -> Result<Vec<Vec<usize>>> {
    let sets: Vec<_> = sets.take(MAX_SETS + 1).collect();
    if sets.len() <= MAX_SETS {
        Ok(sets)
    } else {
        Err(ErrorKind::Limit.because(format!("a query can have at most {MAX_SETS} grouping sets")))
    }
}

fn rollup(lists: &[Vec<usize>]) -> Result<Vec<Vec<usize>>> {
    bounded((0..=lists.len()).rev().map(|count| lists[..count].concat()))
}

fn cube(lists: &[Vec<usize>]) -> Result<Vec<Vec<usize>>> {
    let set = |bits: usize| {
        lists
            .iter()
            .zip(0..16)
            .filter(|(_, at)| bits >> at & 1 == 0)
            .flat_map(|(list, _)| list.clone())
            .collect()
    };
    bounded((0..1 << lists.len().min(16)).map(set))
}
