//! The exact sum of floats, whatever their order (a superaccumulator: Kulisch, "Computer Arithmetic
//! and Validity"; Neal, "Fast exact summation using small and large superaccumulators", 2015).
//!
//! A finite float is an integer multiple of 2^-1074. The sum is stored as such an integer in 32-bit
//! limbs. Each limb is an i64, whose upper half absorbs the carries of 2^30 additions before they
//! must be propagated. Only the limbs that some value touched are allocated: values of similar size
//! need three or four of the 66. NaN and the infinities are flags.

/// The number of bits of the sum per limb.
const LIMB_BITS: usize = 32;
const LIMB_MASK: i64 = (1 << LIMB_BITS) - 1;
/// Bits of a float's mantissa without the leading one.
const MANTISSA_BITS: usize = 52;
/// The number of additions after which carries are propagated. Each adds less than 2^32 to a limb.
const ADDITIONS_MAX: u32 = 1 << 30;
/// More limbs than any sum of 2^63 floats needs.
pub(crate) const LIMBS_MAX: usize = 70;

/// A NaN was added.
const NAN: u8 = 1;
/// Infinity was added.
const INFINITY: u8 = 2;
/// -Infinity was added.
const NEGATIVE_INFINITY: u8 = 4;
/// Something other than -0 was added: a sum of nothing but -0 is -0.
const OTHER: u8 = 8;

/// A sum of floats, not rounded yet.
#[derive(Clone, Debug, Default)]
pub struct ExactSum {
    /// The index of the first stored limb, whose unit is 2^(32 * first - 1074).
    first: usize,
    limbs: Vec<i64>,
    /// The additions since carries were last propagated.
    additions: u32,
    /// Special values that the limbs cannot represent, as the flags above.
    pub(crate) flags: u8,
}

impl ExactSum {
    /// Adds a float.
    pub fn add(&mut self, value: f64) {
        let bits = value.to_bits();
        let (negative, exponent) = (bits >> 63 == 1, (bits >> MANTISSA_BITS & 0x7FF) as usize);
        let mantissa = bits & ((1 << MANTISSA_BITS) - 1);

        // Infinities, NaN and zeros only set flags.
        if exponent == 0x7FF {
            self.flags |= match (mantissa, negative) {
                (0, false) => INFINITY,
                (0, true) => NEGATIVE_INFINITY,
                _ => NAN,
            };
            return;
        }
        if mantissa == 0 && exponent == 0 {
            self.flags |= if negative { 0 } else { OTHER };
            return;
        }

        // A normal number has an implicit leading bit, which a subnormal one lacks.
        self.flags |= OTHER;
        let (significand, shift) = match exponent {
            0 => (mantissa, 0),
            _ => (mantissa | 1 << MANTISSA_BITS, exponent - 1),
        };

        // The shifted mantissa spans at most three limbs.
        let (limb, shifted) = (shift / LIMB_BITS, u128::from(significand) << (shift % LIMB_BITS));
        self.allocate_limbs(limb, limb + 3);
        let at = limb - self.first;
        for (slot, part) in self.limbs[at..at + 3].iter_mut().zip([0, 32, 64]) {
            let part = (shifted >> part) as i64 & LIMB_MASK;
            *slot += if negative { -part } else { part };
        }
        self.count_addition(1);
    }

    /// Adds another sum.
    pub fn merge(&mut self, other: &Self) {
        self.flags |= other.flags;
        if other.limbs.is_empty() {
            return;
        }
        self.propagate_carries();
        let mut other = other.clone();
        other.propagate_carries();
        self.allocate_limbs(other.first, other.first + other.limbs.len());
        for (at, limb) in other.limbs.iter().enumerate() {
            self.limbs[other.first + at - self.first] += limb;
        }
        // Two sums whose limbs are below 2^33 count as two additions each.
        self.count_addition(4);
    }

    /// The sum, rounded once, half to even; infinite when it is beyond the largest float.
    pub fn round(&self) -> f64 {
        match self.flags & (NAN | INFINITY | NEGATIVE_INFINITY) {
            0 => {}
            INFINITY => return f64::INFINITY,
            NEGATIVE_INFINITY => return f64::NEG_INFINITY,
            _ => return f64::NAN,
        }
        let mut normalized = self.clone();
        normalized.propagate_carries();
        // After carry propagation, only the last limb can be negative.
        let negative = normalized.limbs.last().is_some_and(|&limb| limb < 0);
        if negative {
            for limb in &mut normalized.limbs {
                *limb = -*limb;
            }
            normalized.propagate_carries();
        }
        let magnitude = normalized.round_magnitude();
        if negative || magnitude == 0.0 && self.flags & OTHER == 0 { -magnitude } else { magnitude }
    }

    /// Whether no infinity or NaN was added. The rounded sum may still overflow.
    pub(crate) fn is_finite(&self) -> bool {
        self.flags & (NAN | INFINITY | NEGATIVE_INFINITY) == 0
    }

    /// The nearest float, for limbs that are non-negative and have no pending carries.
    fn round_magnitude(&self) -> f64 {
        let bit_of = |place: usize| -> u64 {
            let (limb, bit) = (place / LIMB_BITS, place % LIMB_BITS);
            match limb.checked_sub(self.first).and_then(|at| self.limbs.get(at)) {
                Some(limb) => (limb >> bit) as u64 & 1,
                None => 0,
            }
        };
        let Some(top) = self.limbs.iter().rposition(|&limb| limb != 0) else { return 0.0 };
        let top_bits = 64 - (self.limbs[top] as u64).leading_zeros() as usize;
        let len = (self.first + top) * LIMB_BITS + top_bits;
        // Keep the 53 leading bits, and round the dropped ones half to even.
        let dropped = len.saturating_sub(MANTISSA_BITS + 1);
        let kept = (dropped..len).rev().fold(0_u64, |bits, place| bits << 1 | bit_of(place));
        let round_bit = dropped > 0 && bit_of(dropped - 1) == 1;
        let rounds_up =
            round_bit && (kept & 1 == 1 || (0..dropped - 1).any(|place| bit_of(place) == 1));
        // The exponent field will be `dropped + 1`, and 2046 is the largest of a finite float.
        if dropped > 2045 {
            return f64::INFINITY;
        }
        // The mantissa's leading one increments the exponent field, as does a carry from rounding.
        let bits = ((dropped as u64) << MANTISSA_BITS) + kept + u64::from(rounds_up);
        f64::from_bits(bits)
    }

    /// Allocates the limbs `from..to`.
    fn allocate_limbs(&mut self, from: usize, to: usize) {
        if self.limbs.is_empty() {
            self.first = from;
        }
        if from < self.first {
            self.limbs.splice(0..0, std::iter::repeat_n(0, self.first - from));
            self.first = from;
        }
        if to - self.first > self.limbs.len() {
            self.limbs.resize(to - self.first, 0);
        }
    }

    fn count_addition(&mut self, count: u32) {
        self.additions += count;
        if self.additions >= ADDITIONS_MAX {
            self.propagate_carries();
        }
    }

    /// Brings every limb but the last into `0..2^32`, and the last within 33 bits.
    fn propagate_carries(&mut self) {
        self.additions = 0;
        let mut carry = 0;
        let last = self.limbs.len().saturating_sub(1);
        for (at, limb) in self.limbs.iter_mut().enumerate() {
            let value = *limb + carry;
            if at == last {
                *limb = value;
                carry = 0;
            } else {
                *limb = value & LIMB_MASK;
                carry = value >> LIMB_BITS;
            }
        }
        while let Some(&value) = self.limbs.last()
            && !(-1..=LIMB_MASK).contains(&value)
        {
            let at = self.limbs.len() - 1;
            self.limbs[at] = value & LIMB_MASK;
            self.limbs.push(value >> LIMB_BITS);
        }
        assert!(carry == 0 && self.limbs.len() <= LIMBS_MAX, "a sum of 2^63 floats fits");
    }

    /// Bytes of memory beyond the struct.
    pub(crate) fn heap_bytes(&self) -> usize {
        self.limbs.capacity() * size_of::<i64>()
    }

    /// The index of the first limb, and the limbs with carries propagated, for serialization.
    pub(crate) fn parts(&self) -> (u8, Vec<i64>) {
        let mut normalized = self.clone();
        normalized.propagate_carries();
        (normalized.first as u8, normalized.limbs)
    }

    /// Rebuilds a sum; `None` unless `parts` could have returned these values.
    pub(crate) fn from_parts(first: u8, limbs: Vec<i64>) -> Option<Self> {
        let first = usize::from(first);
        let Some((last, rest)) = limbs.split_last() else { return Some(Self::default()) };
        let is_valid = first + limbs.len() <= LIMBS_MAX - 2 // Leaves limbs for carries.
            && rest.iter().all(|limb| (0..=LIMB_MASK).contains(limb))
            && (-1..=LIMB_MASK).contains(last);
        is_valid.then(|| Self { first, limbs, ..Self::default() })
    }
}

#[cfg(test)]
#[allow(clippy::float_cmp, reason = "the results must be exactly equal")]
mod tests {
    use super::*;

    fn sum(values: &[f64]) -> f64 {
        let mut sum = ExactSum::default();
        for &value in values {
            sum.add(value);
        }
        sum.round()
    }

    #[test]
    fn small_terms_survive_cancellation() {
        assert_eq!(sum(&[1e300, 1.0, -1e300]), 1.0);
        assert_eq!(sum(&[1e16, 1.0, 1.0, -1e16]), 2.0);
        assert_eq!(sum(&[0.1; 10]), 1.0);
        assert_eq!(sum(&[5e-324, 5e-324]), 1e-323);
        assert_eq!(sum(&[f64::MAX, f64::MAX, -f64::MAX]), f64::MAX);
        assert_eq!(sum(&[f64::MAX, f64::MAX]), f64::INFINITY);
        assert_eq!(sum(&[-f64::MAX, -f64::MAX]), f64::NEG_INFINITY);
        assert_eq!(sum(&[-1e-300, 1e-310, -2.0, 1.0]), -1.0);
    }

    #[test]
    fn zeros_keep_their_sign_and_specials_win() {
        assert!(sum(&[-0.0, -0.0]).is_sign_negative());
        assert!(sum(&[-0.0, 0.0]).is_sign_positive());
        assert!(sum(&[1.0, -1.0]).is_sign_positive());
        assert_eq!(sum(&[f64::INFINITY, 1.0]), f64::INFINITY);
        assert!(sum(&[f64::INFINITY, f64::NEG_INFINITY]).is_nan());
        assert!(sum(&[f64::NAN, 1.0]).is_nan());
    }

    #[test]
    fn rounding_is_half_to_even() {
        let ulp = f64::EPSILON;
        assert_eq!(sum(&[1.0, ulp / 2.0]), 1.0);
        assert_eq!(sum(&[1.0 + ulp, ulp / 2.0]), 1.0 + 2.0 * ulp);
        assert_eq!(sum(&[1.0, ulp / 2.0, 5e-324]), 1.0 + ulp);
        assert_eq!(sum(&[2.0 - ulp, ulp / 2.0]), 2.0);
    }
}
