//! The functions of the extensions `citext`, `fuzzystrmatch`, `ltree`, `pg_trgm`, `pgcrypto`, `unaccent` and `uuid-ossp`.

pub(crate) mod citext;
mod double_metaphone;
pub(crate) mod fuzzystrmatch;
pub(crate) mod ltree;
pub(crate) mod passwords;
pub(crate) mod pg_trgm;
pub(crate) mod pgcrypto;
pub(crate) mod unaccent;
pub(crate) mod uuid_ossp;

use std::sync::OnceLock;

use phantom_types::EvalContext;
pub use phantom_types::context::catalog_view::extensions::{
    BLOOM_MARKER, BTREE_GIN_MARKER, BTREE_GIST_MARKER, CITEXT_MARKER, FUZZYSTRMATCH_MARKER,
    HSTORE_MARKER, LTREE_MARKER, PG_TRGM_MARKER, PGCRYPTO_MARKER, UNACCENT_MARKER,
    UUID_OSSP_MARKER, marker_of_type,
};

use super::digest::Algorithm;

static RANDOM_KEY: OnceLock<[u8; 32]> = OnceLock::new();

/// Sets the process's secret, from which unpredictable bytes are derived. Only the first call counts. A
/// simulation sets no secret, so that its runs are reproducible.
pub fn set_random_key(key: [u8; 32]) {
    RANDOM_KEY.get_or_init(|| key);
}

/// Fills a buffer with bytes that cannot be predicted from earlier ones, unlike those of `random()`.
pub(super) fn fill_random(out: &mut [u8], cx: &EvalContext) {
    let key = RANDOM_KEY.get().copied().unwrap_or_default();
    for block in out.chunks_mut(32) {
        let nonce =
            [cx.volatile_state.next_u64(), cx.volatile_state.next_u64()].map(u64::to_le_bytes);
        let bytes = Algorithm::Sha256.digest(&[&key, nonce.as_flattened()]);
        block.copy_from_slice(&bytes[..block.len()]);
    }
}
