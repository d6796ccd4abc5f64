//! Numeric functions.

use super::definition::{Call, FLOAT, Function, INT, ParameterType, function, invalid};
use crate::{
    Result,
    Type::{self, Bool, Float64, Int32, Int64},
    Value,
    convert::cast_value,
    numeric::round_division,
    scale::untagged,
    types::power,
};
use std::cmp::Ordering;

const NUMBER: ParameterType = ParameterType::Number;

pub(super) const ALL: &[Function] = &[
    function("abs", &[NUMBER], Float64, |c| {
        Ok(match c.values[0] {
            Value::Int(number) => Value::Int(number.abs()),
            _ => c.float(0).abs().into(),
        })
    })
    .keeping_scale()
    .typed_as(0),
    function("sign", &[FLOAT], Int32, |c| {
        Ok((i64::from(c.float(0) > 0.0) - i64::from(c.float(0) < 0.0)).into())
    }),
    // The planner chooses the result precision and scale of these five.
    function("round", &[NUMBER, INT], Float64, |c| {
        rounded(c, round_division, f64::round)
    })
    .optional(1)
    .typed_as(0),
    function(":round_to_even", &[NUMBER, INT], Float64, |c| {
        rounded(c, round_division, f64::round_ties_even)
    })
    .optional(1)
    .typed_as(0),
    function("trunc truncate", &[NUMBER, INT], Float64, |c| {
        rounded(c, |number, unit| number / unit, f64::trunc)
    })
    .optional(1)
    .typed_as(0),
    function("floor", &[NUMBER], Float64, |c| {
        rounded(c, i128::div_euclid, f64::floor)
    })
    .typed_as(0),
    function("ceil ceiling", &[NUMBER], Float64, |c| {
        rounded(c, |number, unit| -(-number).div_euclid(unit), f64::ceil)
    })
    .typed_as(0),
    function("sqrt", &[FLOAT], Float64, |c| {
        defined(c, "sqrt", c.float(0).sqrt())
    }),
    function("cbrt", &[FLOAT], Float64, |c| Ok(c.float(0).cbrt().into())),
    function("power pow", &[FLOAT, FLOAT], Float64, |c| {
        defined(c, "power", c.float(0).powf(c.float(1)))
    }),
    function("exp", &[FLOAT], Float64, |c| {
        defined(c, "exp", c.float(0).exp())
    }),
    function("ln", &[FLOAT], Float64, |c| {
        defined(c, "ln", c.float(0).ln())
    }),
    function("log log10", &[FLOAT, FLOAT], Float64, |c| {
        defined(
            c,
            "log",
            c.values.get(1).map_or(c.float(0).log10(), |number| {
                number.float().log10() / c.float(0).log10()
            }),
        )
    })
    .optional(1),
    function("log2", &[FLOAT], Float64, |c| {
        defined(c, "log2", c.float(0).log2())
    }),
    function("pi", &[], Float64, |_| Ok(std::f64::consts::PI.into())),
    function("sin", &[FLOAT], Float64, |c| Ok(c.float(0).sin().into())),
    function("cos", &[FLOAT], Float64, |c| Ok(c.float(0).cos().into())),
    function("tan", &[FLOAT], Float64, |c| Ok(c.float(0).tan().into())),
    function("asin", &[FLOAT], Float64, |c| {
        defined(c, "asin", c.float(0).asin())
    }),
    function("acos", &[FLOAT], Float64, |c| {
        defined(c, "acos", c.float(0).acos())
    }),
    function("atan", &[FLOAT], Float64, |c| Ok(c.float(0).atan().into())),
    function("atan2", &[FLOAT, FLOAT], Float64, |c| {
        Ok(c.float(0).atan2(c.float(1)).into())
    }),
    function("radians", &[FLOAT], Float64, |c| {
        Ok(c.float(0).to_radians().into())
    }),
    function("degrees", &[FLOAT], Float64, |c| {
        Ok(c.float(0).to_degrees().into())
    }),
    function("isnan", &[FLOAT], Bool, |c| Ok(c.float(0).is_nan().into())),
    function(
        "width_bucket",
        &[FLOAT, FLOAT, FLOAT, INT],
        Int64,
        width_bucket,
    ),
    function("bitand", &[INT, INT], Int64, |c| {
        Ok((c.int(0) & c.int(1)).into())
    }),
    function("bitor", &[INT, INT], Int64, |c| {
        Ok((c.int(0) | c.int(1)).into())
    }),
    function(":unsigned", &[NUMBER], Int64, |c| {
        match u64::try_from(c.values[0].int()) {
            Ok(_) => Ok(c.values[0].clone()),
            Err(_) => Err(crate::ErrorKind::Range
                .because(format!("{} is out of range for UInt64", c.values[0].int()))),
        }
    }),
    function("bitxor", &[INT, INT], Int64, |c| {
        Ok((c.int(0) ^ c.int(1)).into())
    }),
    function("gcd", &[INT, INT], Int64, |c| {
        let mut this = c.values[0].int().abs();
        let mut other = c.values[1].int().abs();
        while other != 0 {
            (this, other) = (other, this % other);
        }
        Ok(Value::Int(this))
    }),
    function(":whole", &[FLOAT], Int64, |c| {
        if c.float(0).fract() == 0.0 {
            cast_value(c.values[0].clone(), Float64, Int64)
        } else {
            invalid(format!(
                "expected an integer, found {}; use CAST",
                Float64.show(&c.values[0])
            ))
        }
    }),
    // The planner converts their arguments to a common type.
    function("greatest", &[ParameterType::Any], Float64, |c| {
        Ok(extreme(c, Ordering::Greater))
    })
    .keeping_scale()
    .repeating()
    .taking_nulls()
    .typed_as(0),
    function("least", &[ParameterType::Any], Float64, |c| {
        Ok(extreme(c, Ordering::Less))
    })
    .keeping_scale()
    .repeating()
    .taking_nulls()
    .typed_as(0),
];

/// Returns the first of the largest or smallest arguments that are not null.
fn extreme(call: &Call, ordering: Ordering) -> Value {
    let order = |this: &Value, other: &Value| match (this, other) {
        (Value::Int(this), Value::Int(other)) => untagged(*this).cmp(&untagged(*other)),
        _ => this.cmp(other),
    };
    let values = call.values.iter().filter(|value| !value.is_null());
    let best = values.reduce(|best, value| {
        if order(value, best) == ordering {
            value
        } else {
            best
        }
    });
    best.cloned().unwrap_or_default()
}

/// Rejects a non-finite result if all arguments are finite.
pub(super) fn defined(call: &Call, name: &str, result: f64) -> Result<Value> {
    if result.is_finite() || call.values.iter().any(|value| !value.float().is_finite()) {
        return Ok(result.into());
    }
    let arguments: Vec<String> = call
        .values
        .iter()
        .map(|value| Float64.show(value))
        .collect();
    invalid(format!(
        "{name}({}) is undefined or out of range",
        arguments.join(", ")
    ))
}

/// Rounds to the number of decimal places in the second argument.
fn rounded(call: &Call, exactly: fn(i128, i128) -> i128, float: fn(f64) -> f64) -> Result<Value> {
    let ty = call.types[0];
    let digits = call.int_or(1, 0).clamp(-400, 400);
    let Value::Int(number) = call.values[0] else {
        let unit = 10f64.powi(digits.abs() as i32);
        let result = if digits < 0 {
            float(call.float(0) / unit) * unit
        } else {
            // Treat the float nearest to 1.005 as exactly 1.005, although it is slightly smaller.
            let halves = (call.float(0) * unit * 2.0).round() / 2.0;
            let is_meant = halves / unit == call.float(0);
            float(if is_meant {
                halves
            } else {
                call.float(0) * unit
            }) / unit
        };
        return cast_value(
            if result.is_finite() {
                result
            } else {
                call.float(0)
            }
            .into(),
            Float64,
            call.result,
        );
    };
    let number = match (i64::from(ty.scale()) - digits).max(0) {
        dropped @ 0..=38 => {
            exactly(number, power(dropped as u8)).saturating_mul(power(dropped as u8))
        }
        _ => 0,
    };
    let result = cast_value(
        Value::Int(number),
        Type::Decimal(Type::MAX_DIGITS, ty.scale()),
        call.result,
    )?;
    Ok(call.result.with_scale(result, digits))
}

fn width_bucket(call: &mut Call) -> Result<Value> {
    let share = (call.float(0) - call.float(1)) / (call.float(2) - call.float(1));
    let buckets = call.int(3);
    if buckets < 1 || call.float(1) == call.float(2) || share.is_nan() {
        return invalid(
            "width_bucket requires a number, two different bounds and at least one bucket",
        );
    }
    Ok(Value::Int(
        (share * buckets as f64).floor().clamp(-1.0, buckets as f64) as i128 + 1,
    ))
}
