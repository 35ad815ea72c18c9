//! Converts amounts of money to and from dollars, for people and for JSON. The cluster's books count in integers.

use crate::types::MicroUsd;

impl MicroUsd {
    /// Millionths in a dollar.
    pub const PER_DOLLAR: u64 = 1_000_000;

    /// The amount nearest to `dollars`. A negative number gives 0.
    pub fn from_dollars(dollars: f64) -> MicroUsd {
        MicroUsd((dollars * Self::PER_DOLLAR as f64).round() as u64)
    }

    /// The amount in dollars.
    pub fn dollars(self) -> f64 {
        self.0 as f64 / Self::PER_DOLLAR as f64
    }

    /// The amount in dollars, rounded to four decimals.
    pub fn rounded_dollars(self) -> f64 {
        (self.0 as f64 / 100.0).round() / 10_000.0
    }

    /// The amount in dollars as exact text without needless zeros, such as `0.25` or `3`.
    pub fn text(self) -> String {
        let text = self.six_decimals();
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    }

    /// The amount in dollars as exact text with four decimals, or with six if needed, such as `0.0312`.
    pub fn price_text(self) -> String {
        let text = self.six_decimals();
        text.strip_suffix("00").unwrap_or(&text).to_owned()
    }

    fn six_decimals(self) -> String {
        format!("{}.{:06}", self.0 / Self::PER_DOLLAR, self.0 % Self::PER_DOLLAR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_shown_short() {
        for (micros, text, price) in [
            (0, "0", "0.0000"),
            (31_200, "0.0312", "0.0312"),
            (31_205, "0.031205", "0.031205"),
            (20_000_000, "20", "20.0000"),
        ] {
            let amount = MicroUsd(micros);
            assert_eq!((&*amount.text(), &*amount.price_text()), (text, price));
            assert_eq!(MicroUsd::from_dollars(amount.dollars()), amount);
        }
        assert_eq!(MicroUsd(31_250).rounded_dollars(), 0.0313);
        assert_eq!(MicroUsd::from_dollars(-1.0), MicroUsd(0));
    }
}
