//! 16-bit floats, which tensors store as raw bits.
//!
//! The `half` crate produces different bits for NaNs: it keeps their payload when narrowing, and quiets them when
//! widening.

/// Returns the value of an IEEE 754 half-precision float.
pub fn f16_to_f32(bits: u16) -> f32 {
    let exponent = u32::from(bits >> 10 & 0x1f);
    let fraction = u32::from(bits & 0x3ff);
    let size = match exponent {
        0 => fraction as f32 / 16_777_216.0,
        31 => f32::from_bits(0x7f80_0000 | fraction << 13),
        _ => f32::from_bits((exponent + 112) << 23 | fraction << 13),
    };
    if bits & 0x8000 == 0 { size } else { -size }
}

/// Rounds to the nearest half-precision float, ties to even.
pub fn f16_from_f32(value: f32) -> u16 {
    let sign = (value.to_bits() >> 16 & 0x8000) as u16;
    let size = value.abs();
    sign | if size.is_nan() {
        0x7e00
    } else if size >= 65_520.0 {
        0x7c00
    } else if size < f16_to_f32(0x400) {
        (size * 16_777_216.0).round_ties_even() as u16
    } else {
        let bits = size.to_bits() - (112 << 23);
        ((bits + 0xfff + (bits >> 13 & 1)) >> 13) as u16
    }
}

/// Returns the value of a bfloat16.
pub fn bf16_to_f32(bits: u16) -> f32 {
    f32::from_bits(u32::from(bits) << 16)
}

/// Rounds to the nearest bfloat16, ties to even.
pub fn bf16_from_f32(value: f32) -> u16 {
    let bits = value.to_bits();
    if value.is_nan() {
        0x7fc0
    } else {
        ((bits + 0x7fff + (bits >> 16 & 1)) >> 16) as u16
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn f16_and_bf16_round_trip_through_f32() {
        for bits in 0..=u16::MAX {
            assert!(f16_to_f32(bits).is_nan() || f16_from_f32(f16_to_f32(bits)) == bits);
            assert!(bf16_to_f32(bits).is_nan() || bf16_from_f32(bf16_to_f32(bits)) == bits);
        }
        assert_eq!(f16_to_f32(0x3c00), 1.0);
        assert_eq!(f16_from_f32(2049.0), f16_from_f32(2048.0));
        assert_eq!(f16_to_f32(f16_from_f32(2051.0)), 2052.0);
        assert_eq!(f16_to_f32(f16_from_f32(1e6)), f32::INFINITY);
    }
}
