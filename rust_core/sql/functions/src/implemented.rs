//! A row of the tables of functions, aggregates and window functions.

use phantom_types::signature::{Builtin, Signature};

/// A signature with its implementation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Implemented<B> {
    /// The signature, whose fields can also be read directly.
    pub signature: Signature,
    /// The implementation.
    pub function: B,
}

impl<B: Copy> Implemented<B> {
    /// Resolves definitions, and sorts them by OID.
    pub fn table(definitions: &[Builtin<B>]) -> Vec<Self> {
        let resolve = |definition: &Builtin<B>| Self {
            signature: definition.resolve(),
            function: definition.body,
        };
        let mut rows: Vec<Self> = definitions.iter().map(resolve).collect();
        rows.sort_by_key(|row| row.oid);
        for pair in rows.windows(2) {
            assert_ne!(pair[0].oid, pair[1].oid, "function {} is defined twice", pair[0].name);
        }
        rows
    }
}

impl<B> std::ops::Deref for Implemented<B> {
    type Target = Signature;

    #[inline]
    fn deref(&self) -> &Signature {
        &self.signature
    }
}
