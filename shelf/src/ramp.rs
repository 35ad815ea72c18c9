//! A soft threshold, so that a small change of a measure changes no decision abruptly.

/// 0 up to `from`, 1 from `to` on, and a straight line between.
pub fn ramp(value: f64, (from, to): (f64, f64)) -> f64 {
    ((value - from) / (to - from)).clamp(0.0, 1.0)
}
