//! Joins the input rows with the results in the checkpoint, and writes the output.

use crate::batch::{
    At, Error, Job, Result, Served,
    checkpoint::{self, BatchResult, Entries, Entry},
    features,
    files::{self, File},
    source::Cell,
    survey::{Column, Kind, Survey},
};
use holdfast_columns::FileEncoder;
use holdfast_sql::{Batch, Builder, Field, Type, Value};
use holdfast_tensor::{Data, DataType, Spec};
use std::{collections::BTreeSet, io::Write, ops::Range, path::Path};

/// The row count and byte size, either of which triggers a batch write.
const BATCH: (usize, usize) = (8192, 4 << 20);
/// The maximum number of columns per output. A wider output is written as a list in one column.
const MAX_COLUMNS: usize = 4096;
/// The prefix for a column name that is already taken.
const PREFIX: &str = "prediction_";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Csv,
    Tsv,
    Json,
    Parquet,
}

impl Format {
    pub fn of(path: &Path) -> Option<Format> {
        match path.extension()?.to_str()?.to_lowercase().as_str() {
            "csv" => Some(Format::Csv),
            "tsv" => Some(Format::Tsv),
            "jsonl" | "ndjson" => Some(Format::Json),
            "parquet" => Some(Format::Parquet),
            _ => None,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Format::Csv => "csv",
            Format::Tsv => "tsv",
            Format::Json => "jsonl",
            Format::Parquet => "parquet",
        }
    }
}

/// The number of elements per row that an output has had so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Width {
    Unseen,
    Always(usize),
    Varying,
}

impl Width {
    pub fn see(&mut self, width: usize) {
        let is_same = [Width::Unseen, Width::Always(width)].contains(self);
        *self = if is_same {
            Width::Always(width)
        } else {
            Width::Varying
        };
    }
}

/// The data needed to write the output.
pub(crate) struct Output<'a> {
    pub job: &'a Job,
    pub format: Format,
    pub model: &'a Served,
    pub survey: &'a Survey,
    pub passthrough: &'a [&'a Column],
    pub widths: &'a [Width],
}

/// The batch being filled cell by cell, and its destination file.
struct Sheet<'a> {
    path: &'a Path,
    file: File,
    encoder: FileEncoder,
    fields: &'a [Field],
    builders: Vec<Builder>,
    column: usize,
    rows: usize,
    bytes: usize,
}

impl Sheet<'_> {
    fn value(&mut self, value: &Value) {
        self.builders[self.column].push(value);
        self.column += 1;
        self.bytes += 8 + value.bytes().len();
    }

    fn text(&mut self, text: &str) {
        self.builders[self.column].push_text(text.as_bytes());
        self.column += 1;
        self.bytes += 16 + text.len();
    }

    fn end_row(&mut self) -> Result<()> {
        self.column = 0;
        self.rows += 1;
        if self.rows >= BATCH.0 || self.bytes >= BATCH.1 {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let finish = |(builder, field): (&mut Builder, &Field)| {
            std::mem::replace(builder, Builder::new(field.ty)).finish()
        };
        let columns = self
            .builders
            .iter_mut()
            .zip(self.fields)
            .map(finish)
            .collect();
        let batch = Batch {
            rows: self.rows,
            columns,
        };
        self.rows = 0;
        self.bytes = 0;
        self.write(Some(&batch))
    }

    fn write(&mut self, batch: Option<&Batch>) -> Result<()> {
        let bytes = self.encoder.write(batch).at(self.path)?;
        self.file.write_all(&bytes).at(self.path)
    }
}

fn type_of(datatype: DataType) -> Type {
    match datatype {
        DataType::Bool => Type::Bool,
        DataType::Bytes => Type::Text,
        DataType::U64 => Type::Decimal(20, 0),
        DataType::F64 => Type::Float64,
        _ if datatype.is_float() => Type::Float32,
        _ => Type::Int64,
    }
}

fn value_of(data: &Data, at: usize) -> Value {
    match data {
        Data::Bool(all) => Value::Bool(all[at]),
        Data::U64(all) => Value::Int(all[at].into()),
        Data::I64(all) => Value::Int(all[at].into()),
        Data::Bytes(_) => Value::Text(data.show(at).into_bytes()),
        _ if data.datatype().is_float() => Value::Float(data.number(at).unwrap_or_default()),
        _ => Value::Int(data.number(at).unwrap_or_default() as i128),
    }
}

/// Formats elements as a JSON array. NaN and infinity are written as strings, as they are for scalars.
fn list_of(data: &Data, elements: Range<usize>) -> Value {
    let mut json = vec![b'['];
    let ty = type_of(data.datatype());
    for at in elements.clone() {
        json.extend((at > elements.start).then_some(b','));
        match value_of(data, at) {
            value if ty == Type::Text || !value.float().is_finite() => {
                json.extend(serde_json::Value::from(ty.show(&value)).to_string().bytes());
            }
            value => ty.write(&value, &mut json),
        }
    }
    json.push(b']');
    Value::Text(json)
}

impl Output<'_> {
    /// Returns the number of columns for an output, or `None` if it is written as a list in one column.
    fn spread(&self, spec: &Spec, seen: Width) -> Option<usize> {
        let width = match seen {
            Width::Always(width) => width,
            Width::Unseen => features::width(spec).unwrap_or(spec.labels.len().max(1)),
            Width::Varying => return None,
        };
        let is_list = width == 0
            || width > MAX_COLUMNS
            || self.format == Format::Json && width > 1 && spec.labels.len() != width;
        (!is_list).then_some(width)
    }

    fn passthrough_type(&self, column: &Column) -> Type {
        match (column.ty, self.format, column.kind) {
            (Some(ty), ..) => ty,
            (_, Format::Json, _) if self.survey.is_json => Type::Json,
            (_, Format::Json, Kind::Integer | Kind::Float) => Type::Json,
            (_, Format::Parquet, Kind::Bool) => Type::Bool,
            (_, Format::Parquet, Kind::Integer | Kind::Long) => Type::Int64,
            (_, Format::Parquet, Kind::Float) => Type::Float64,
            _ => Type::Text,
        }
    }

    fn fields(&self, spreads: &[Option<usize>]) -> Vec<Field> {
        let passthrough =
            |column: &&Column| Field::new(&column.name, self.passthrough_type(column));
        let mut fields: Vec<Field> = self.passthrough.iter().map(passthrough).collect();
        let mut used_names: BTreeSet<String> = fields
            .iter()
            .map(|field| field.name.to_lowercase())
            .collect();
        let mut field = |name: &str, ty| {
            let mut name = name.to_owned();
            while !used_names.insert(name.to_lowercase()) {
                name.insert_str(0, PREFIX);
            }
            Field::new(name, ty)
        };
        fields.push(field("row", Type::Int64));
        let mut last = vec![
            field("model", Type::Text),
            field("model_version", Type::Int64),
        ];
        last.extend(self.job.skip_bad_rows.then(|| field("error", Type::Text)));
        for (spec, spread) in self.model.signature.outputs.iter().zip(spreads) {
            let name = &spec.name;
            let ty = type_of(spec.datatype);
            match *spread {
                None => fields.push(field(name, Type::Json)),
                Some(1) => fields.push(field(name, ty)),
                Some(width) if width == spec.labels.len() => {
                    fields.extend(
                        (spec.labels.iter()).map(|label| field(&format!("{name}_{label}"), ty)),
                    );
                }
                Some(width) => {
                    fields.extend((0..width).map(|at| field(&format!("{name}_{at}"), ty)))
                }
            }
        }
        fields.extend(last);
        fields
    }

    fn keep(&self, cell: Cell<'_>, sheet: &mut Sheet<'_>) {
        let parsed = match (cell, sheet.fields[sheet.column].ty) {
            (Cell::Null, _) => None,
            (Cell::Typed(value, _), _) => Some(value),
            (Cell::Text(text), Type::Json) if self.survey.is_json => {
                return sheet.text(&serde_json::Value::from(text).to_string());
            }
            (Cell::Text(""), Type::Json) => None,
            (Cell::Text(text) | Cell::Json(text), ty) => match ty {
                Type::Bool => Some(Value::Bool(text == "true")),
                Type::Int64 => text.parse().ok().map(Value::Int),
                Type::Float64 => text.parse().ok().map(Value::Float),
                _ => return sheet.text(text),
            },
        };
        sheet.value(&parsed.unwrap_or_default());
    }

    /// Writes the whole output to a temporary file, and fsyncs it.
    pub fn write(&self, path: &Path) -> Result<()> {
        let specs = &self.model.signature.outputs;
        let spreads: Vec<_> = (specs.iter().zip(self.widths))
            .map(|(spec, seen)| self.spread(spec, *seen))
            .collect();
        let fields = self.fields(&spreads);
        let mut sheet = Sheet {
            path,
            file: files::create(path)?,
            encoder: FileEncoder::new(self.format.name(), &fields).at(path)?,
            builders: fields.iter().map(|field| Builder::new(field.ty)).collect(),
            fields: &fields,
            column: 0,
            rows: 0,
            bytes: 0,
        };
        let mut source = self.survey.source()?;
        let mut entries = Entries::open(&self.job.output)?;
        while source.number < self.survey.rows {
            let Entry::Outputs(result) = entries.next()?.ok_or_else(|| self.corruption_error())?
            else {
                continue;
            };
            let outputs = self.outputs(&result)?;
            let mut bad = result.bad.iter().peekable();
            let mut good = 0;
            for row in 0..result.rows {
                source.go_to(source.number + 1)?;
                for column in self.passthrough {
                    self.keep(source.cell(column.at), &mut sheet);
                }
                sheet.value(&Value::Int(source.number.into()));
                let reason = bad.next_if(|(at, _)| *at == row).map(|(_, reason)| reason);
                match reason {
                    Some(_) => (0..spreads.iter().map(|spread| spread.unwrap_or(1)).sum())
                        .for_each(|_: usize| sheet.value(&Value::Null)),
                    None => put_outputs(&outputs, &spreads, good, &mut sheet),
                }
                good += usize::from(reason.is_none());
                sheet.text(&self.model.name);
                sheet.value(&Value::Int(self.model.version.into()));
                if self.job.skip_bad_rows {
                    sheet.value(
                        &reason.map_or(Value::Null, |reason| Value::Text(reason.clone().into())),
                    );
                }
                sheet.end_row()?;
            }
        }
        if sheet.rows > 0 {
            sheet.flush()?;
        }
        sheet.write(None)?;
        sheet.file.sync_all().at(path)
    }

    /// Returns the row width and the elements of each output in a result.
    fn outputs(&self, result: &BatchResult) -> Result<Vec<(usize, Data)>> {
        let good = result.rows - result.bad.len();
        let decode = |((width, raw), spec): (&(usize, Vec<u8>), &Spec)| {
            let data = Data::from_raw(spec.datatype, raw).filter(|data| data.len() == good * width);
            Ok((*width, data.ok_or_else(|| self.corruption_error())?))
        };
        result
            .outputs
            .iter()
            .zip(&self.model.signature.outputs)
            .map(decode)
            .collect()
    }

    fn corruption_error(&self) -> Error {
        Error::at(
            &checkpoint::path_of(&self.job.output),
            "the checkpoint is corrupt; remove it and run again",
        )
    }
}

fn put_outputs(
    outputs: &[(usize, Data)],
    spreads: &[Option<usize>],
    row: usize,
    sheet: &mut Sheet<'_>,
) {
    for ((width, data), spread) in outputs.iter().zip(spreads) {
        let elements = row * width..(row + 1) * width;
        match spread {
            Some(_) => elements.for_each(|at| sheet.value(&value_of(data, at))),
            None => sheet.value(&list_of(data, elements)),
        }
    }
}
