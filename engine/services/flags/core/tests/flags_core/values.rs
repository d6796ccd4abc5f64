//! Tests of the values of targeting rules.

use holdfast_flags::value::Val;
use std::{borrow::Cow, cmp::Ordering};

fn text(value: f64) -> Cow<'static, str> {
    Val::Number(value).into_text()
}

#[test]
fn numbers_are_written_as_javascript_does() {
    for (number, written) in [
        (1.0, "1"),
        (-0.0, "0"),
        (0.1, "0.1"),
        (1e20, "100000000000000000000"),
        (1.5e21, "1.5e+21"),
        (1e-6, "0.000001"),
        (1.5e-7, "1.5e-7"),
        (-2.5, "-2.5"),
    ] {
        assert_eq!(text(number), written);
    }
}

#[test]
fn comparison_coerces_types_and_incomparable_values_are_unordered() {
    let ten = Val::Number(10.0);
    let text = Val::Text("9".into());
    assert_eq!(ten.order(&text), Some(Ordering::Greater));
    assert_eq!(Val::Text("10".into()).order(&text), Some(Ordering::Less));
    assert_eq!(Val::Null.order(&ten), None);
    assert_eq!(Val::Text("abc".into()).order(&ten), None);
    assert!(Val::Text("10".into()).is_like(&ten));
    assert!(!Val::Null.is_like(&Val::Bool(false)));
}
