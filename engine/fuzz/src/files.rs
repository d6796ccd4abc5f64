//! Files that users and banks upload.

use holdfast_events::{Kind, OnError, Options};
use holdfast_flags::{FlagSet, Library};
use holdfast_invoice::{cii, sheet, statement, ubl};
use holdfast_money::Currency;
use holdfast_onnx::Exact;
use holdfast_tensor::{Data, Runtime, Spec, Tensor};
use serde_json::json;

pub fn events(input: &[u8]) -> Option<()> {
    let options = Options {
        on_error: OnError::Skip,
        ..Options::default()
    };
    let read = |kind| holdfast_events::read(kind, &mut &*input, &options, &mut |_| Ok(())).ok();
    read(Kind::Events).or(read(Kind::Exposures)).map(drop)
}

pub fn flags(input: &[u8]) -> Option<()> {
    let text = holdfast_flags::to_json(str::from_utf8(input).ok()?).ok()?;
    let (set, _) = FlagSet::read(&text).ok()?;

    let user = json!({"targetingKey": "é1", "id": "é1", "userId": "7", "email": "a@b.c", "age": -1.5, "version": "1.2.3-a"});
    for flag in set.flags() {
        set.evaluate(flag.key(), &json!({}), 0);
        set.explain(flag.key(), &user, 1_800_000_000);
        let _ = holdfast_flags::switch(&text, flag.key(), !flag.is_on());
    }
    for library in [
        Library::Flagd,
        Library::FlagdPython,
        Library::Unleash,
        Library::GrowthBook,
    ] {
        set.give(&text, library);
    }
    Some(())
}

pub fn invoice(input: &[u8]) -> Option<()> {
    let _ = holdfast_en16931::validate(input);
    let document = holdfast_invoice::read(input).ok()?;
    ubl::write(&document);
    cii::write(&document);
    Some(())
}

pub fn iso20022(input: &[u8]) -> Option<()> {
    let _ = holdfast_iso20022::fields(input);
    if input.starts_with(b"<") {
        let _ = statement::read(input);
    }
    holdfast_iso20022::read(input).ok().map(drop)
}

pub fn nacha(input: &[u8]) -> Option<()> {
    holdfast_nacha::is_nacha(input);
    holdfast_nacha::read(input).ok().map(drop)
}

pub fn onnx(input: &[u8]) -> Option<()> {
    let _ = holdfast_onnx::describe(input);
    let model = Exact.load(input).ok()?;

    let zeros = |spec: &Spec| {
        let dimensions = spec.shape.iter().flatten();
        let shape: Vec<_> = dimensions
            .map(|size| usize::try_from(*size).unwrap_or(2))
            .collect();
        let count = Tensor::count(&shape).filter(|count| *count <= 4_096)?;
        Tensor::new(shape, Data::zeros(spec.datatype, count)).ok()
    };
    let inputs: Option<Vec<_>> = model.signature().inputs.iter().map(zeros).collect();
    model.run(&inputs?).ok().map(drop)
}

pub fn sheets(input: &[u8]) -> Option<()> {
    let payouts = holdfast_banking::list::read(input, &[Currency::EUR, Currency::USD]);
    let invoices = sheet::read(input);
    let statement = statement::read(input);
    (payouts.is_ok() || invoices.is_ok() || statement.is_ok()).then_some(())
}
