//! Distances between vectors of equal length.
//!
//! Sums use sixteen accumulators in a fixed order. The compiler can vectorise that, and all machines get the same
//! result.

const LANES: usize = 16;

/// A distance that an index can order by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Metric {
    /// `<->`
    L2 = 0,
    /// `<#>`, the negated inner product.
    InnerProduct = 1,
    /// `<=>`
    Cosine = 2,
}

impl Metric {
    /// All metrics, by their numbers in descriptors.
    pub const ALL: [Self; 3] = [Self::L2, Self::InnerProduct, Self::Cosine];

    /// The name of its operator class.
    pub fn operator_class(self) -> &'static str {
        match self {
            Self::L2 => "vector_l2_ops",
            Self::InnerProduct => "vector_ip_ops",
            Self::Cosine => "vector_cosine_ops",
        }
    }

    /// The OID of its operator's procedure.
    pub const fn procedure(self) -> u32 {
        9410 + self as u32
    }

    /// The same for `halfvec`.
    pub const fn half_procedure(self) -> u32 {
        9470 + self as u32
    }
}

/// An element as it lies in memory: a float, or its little-endian bytes in a file.
pub trait Element: Copy {
    /// Its value.
    fn value(self) -> f32;
}

impl Element for f32 {
    #[inline]
    fn value(self) -> f32 {
        self
    }
}

impl Element for [u8; 4] {
    #[inline]
    fn value(self) -> f32 {
        f32::from_le_bytes(self)
    }
}

#[inline]
fn sum<E: Element>(a: &[f32], b: &[E], term: impl Fn(f32, f32) -> f32) -> f32 {
    assert_eq!(a.len(), b.len(), "vectors must have the same length");
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut lanes = [0.0; LANES];
    for (a, b) in a.iter().zip(b) {
        lanes = std::array::from_fn(|at| lanes[at] + term(a[at], b[at].value()));
    }
    // If the compiler sees the sums below, it shuffles the accumulators in the loop, which halves its speed.
    let lanes = std::hint::black_box(lanes);
    let four: [f32; 4] =
        std::array::from_fn(|at| (lanes[at] + lanes[at + 4]) + (lanes[at + 8] + lanes[at + 12]));
    let rest = a_rest.iter().zip(b_rest).map(|(a, b)| term(*a, b.value()));
    four.into_iter().chain(rest).fold(0.0, |sum, term| sum + term)
}

/// The square of the Euclidean distance.
#[inline]
pub fn l2_squared<E: Element>(a: &[f32], b: &[E]) -> f32 {
    sum(a, b, |a, b| (a - b) * (a - b))
}

/// The inner product.
#[inline]
pub fn inner_product<E: Element>(a: &[f32], b: &[E]) -> f32 {
    sum(a, b, |a, b| a * b)
}

/// The taxicab distance.
pub fn l1(a: &[f32], b: &[f32]) -> f32 {
    sum(a, b, |a, b| (a - b).abs())
}

/// One minus the cosine of the angle; NaN if a vector is zero.
pub fn cosine(a: &[f32], b: &[f32]) -> f64 {
    let norms = f64::from(inner_product(a, a)) * f64::from(inner_product(b, b));
    1.0 - (f64::from(inner_product(a, b)) / norms.sqrt()).clamp(-1.0, 1.0)
}

/// The Euclidean length.
pub fn norm(vector: &[f32]) -> f64 {
    vector.iter().map(|value| f64::from(*value) * f64::from(*value)).sum::<f64>().sqrt()
}

/// The vector of length 1 in the same direction; `None` for a zero vector.
pub fn normalized(vector: &[f32]) -> Option<impl Iterator<Item = f32>> {
    let norm = norm(vector);
    (norm > 0.0).then(|| vector.iter().map(move |value| (f64::from(*value) / norm) as f32))
}
