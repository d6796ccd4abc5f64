//! The catalogues in which the queries of views, and other internal queries, are planned.

use super::StatementContext;
use crate::{access::READS, clickhouse::replacing::current_rows};
use holdfast_columnar::{Column, Schema, Source, ViewDefinition};
use holdfast_sql::{
    Catalog, Command, Dialect, Environment, Error, ErrorKind, ExternalFunction, Moment, Name,
    Planner, Query, Result, Statement, Table, View, command::RelationKind, parse_in, quote,
};
use std::cell::RefCell;

/// Plans a query that this crate has written.
pub(crate) fn plan(context: &StatementContext, catalog: &dyn Catalog, sql: &str) -> Result<Query> {
    let environment = Environment {
        dialect: Dialect::Postgres,
        parameters: Vec::new(),
        ..context.environment.clone()
    };
    match parse_in(sql, Dialect::Postgres, None)?.remove(0).command {
        Command::Basic(Statement::Query(select)) => {
            Planner::new(catalog, &environment).stored_query(&select)
        }
        _ => unreachable!("it is a query"),
    }
}

/// A catalogue of a few tables.
pub(crate) struct Fixed(pub Vec<(&'static str, Table)>);

impl Catalog for Fixed {
    fn table(&self, name: &Name, _: Option<Moment>) -> Result<Table> {
        let found = self.0.iter().find(|(own, _)| *own == name.table);
        found
            .map(|(_, table)| table.clone())
            .ok_or_else(|| Error::unsupported(format!("reading table {name} here")))
    }
}

impl StatementContext {
    /// Returns the query behind a view or a replacing table. `name_of` names or hides each column.
    pub(super) fn view_of(
        &self,
        name: &Name,
        name_of: &dyn Fn(&Column) -> Option<String>,
    ) -> Result<Option<View<'_>>> {
        let Some((name, table)) = self
            .system_name(name)
            .is_none()
            .then(|| self.storage(name))
            .transpose()?
        else {
            return Ok(None);
        };
        let schema = table.schema();
        let is_view = table.schema().kind() == RelationKind::View;
        if !is_view && schema.details.replacing.is_none() {
            return Ok(None);
        }
        self.names.check(READS, name)?;
        let names: Vec<_> = schema.columns.iter().map(name_of).collect();
        if let Some(view) = schema.details.view.as_ref().filter(|_| is_view) {
            return Ok(Some(Sources::new(self, view).into_view(names)));
        }
        Ok(Some(current_rows(schema, table.view(name, None)?, names)))
    }
}

/// Returns the first column of a view to which the query gives another type.
fn changed_column<'s>(query: &Query, schema: &'s Schema) -> Option<&'s Column> {
    let mut columns = query.fields.iter().zip(&schema.columns);
    columns.find_map(|(field, column)| (field.ty != column.field.ty).then_some(column))
}

/// The relations that a view's query names, as they were when the view was created.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    context: &'a StatementContext,
    view: &'a ViewDefinition,
    /// If set, the first source has only its rows from this id onwards.
    pub first_row: Option<u64>,
}

impl<'a> Sources<'a> {
    pub fn new(context: &'a StatementContext, view: &'a ViewDefinition) -> Sources<'a> {
        Sources {
            context,
            view,
            first_row: None,
        }
    }

    fn into_view(self, names: Vec<Option<String>>) -> View<'a> {
        View::new(self.view.sql.clone(), self.view.dialect(), names, self)
    }

    /// Plans the view's query with the types of its columns. An earlier release may have given an expression another type.
    pub fn query(self, schema: &Schema) -> Result<Query> {
        let query = self.select(schema, "*")?;
        if changed_column(&query, schema).is_none() {
            return Ok(query);
        }

        let columns = query.fields.iter().zip(&schema.columns).enumerate();
        let items = columns.map(|(index, (field, column))| match column.field.ty {
            ty if ty != field.ty && !ty.is_string() => format!("CAST(c{index} AS {ty})"),
            _ => format!("c{index}"),
        });
        let query = self.select(schema, &Vec::from_iter(items).join(", "))?;
        match changed_column(&query, schema) {
            Some(column) => Err(ErrorKind::Type.because(format!(
                "column {} would change its type",
                quote(&column.field.name)
            ))),
            None => Ok(query),
        }
    }

    /// Plans a select list over the columns `c0`, `c1` and so on of the view's query.
    fn select(self, schema: &Schema, items: &str) -> Result<Query> {
        struct Only<'a>(Sources<'a>, usize);

        impl Catalog for Only<'_> {
            fn table(&self, _: &Name, _: Option<Moment>) -> Result<Table> {
                unreachable!("the only relation is a view")
            }

            fn view(&self, _: &Name) -> Result<Option<View<'_>>> {
                Ok(Some(self.0.into_view(
                    (0..self.1).map(|at| Some(format!("c{at}"))).collect(),
                )))
            }
        }

        plan(
            self.context,
            &Only(self, schema.columns.len()),
            &format!("SELECT {items} FROM v"),
        )
    }

    fn source(&self, name: &Name) -> Option<&'a Source> {
        self.view
            .sources
            .iter()
            .find(|source| source.written == *name)
    }

    fn first_row_of(&self, source: &Source) -> Option<u64> {
        self.first_row
            .filter(|_| self.view.trigger() == Some(&source.table))
    }
}

impl Catalog for Sources<'_> {
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table> {
        let Some(source) = self.source(name) else {
            return self.context.table(name, moment);
        };
        let (name, stored) = self.context.stored(&source.table)?;
        let table = self.first_row_of(source).map_or_else(
            || self.context.table(name, None),
            |first| stored.view_since(name, first),
        )?;
        let columns = stored.schema().columns.iter().enumerate();
        Ok(table.project(&Vec::from_iter(
            columns.filter_map(|(at, column)| Some((at, source.name_of(column)?))),
        )))
    }

    fn qualify(&self, name: &Name) -> Name {
        self.source(name).map_or_else(
            || self.context.qualify(name),
            |source| name.within(&source.table.schema),
        )
    }

    fn view(&self, name: &Name) -> Result<Option<View<'_>>> {
        let source = self
            .source(name)
            .filter(|source| self.first_row_of(source).is_none());
        source.map_or(Ok(None), |source| {
            self.context
                .view_of(&source.table, &|column| source.name_of(column))
        })
    }

    fn function(&self, name: &str, arguments: usize) -> Option<ExternalFunction> {
        self.context.function(name, arguments)
    }

    fn listed(&self) -> Vec<(Name, i64, u64)> {
        self.context.listed()
    }
}

/// Records the relations that the query of a new view names.
pub(crate) struct Recorder<'a> {
    pub context: &'a StatementContext,
    pub sources: RefCell<Vec<Source>>,
}

impl Recorder<'_> {
    fn record(&self, written: &Name) -> Result<()> {
        let mut sources = self.sources.borrow_mut();
        if self.context.system_name(written).is_none()
            && sources.iter().all(|source| source.written != *written)
        {
            let (name, table): (_, &holdfast_columnar::Table) = self.context.storage(written)?;
            sources.push(Source::new(written.clone(), name.clone(), table.schema()));
        }
        Ok(())
    }
}

impl Catalog for Recorder<'_> {
    fn table(&self, name: &Name, moment: Option<Moment>) -> Result<Table> {
        if moment.is_some() {
            return Err(Error::unsupported(
                "a view on an earlier version of a table",
            ));
        }
        self.record(name)
            .and_then(|()| self.context.table(name, None))
    }

    fn qualify(&self, name: &Name) -> Name {
        self.context.qualify(name)
    }

    fn view(&self, name: &Name) -> Result<Option<View<'_>>> {
        self.record(name).and_then(|()| self.context.view(name))
    }

    fn function(&self, name: &str, arguments: usize) -> Option<ExternalFunction> {
        self.context
            .function(name, arguments)
            .filter(|_| !matches!(name, "set_config" | "nextval" | "setval"))
    }

    fn listed(&self) -> Vec<(Name, i64, u64)> {
        self.context.listed()
    }
}
