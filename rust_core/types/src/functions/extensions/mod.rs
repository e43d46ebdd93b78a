//! The functions of the extensions `pgcrypto` and `uuid-ossp`.

pub(crate) mod pgcrypto;
pub(crate) mod uuid_ossp;

use std::sync::OnceLock;

use super::digest::Algorithm;
use crate::{EvalContext, catalog};

/// The schema whose existence records that a database has `pgcrypto`.
pub const PGCRYPTO_MARKER: &str = "pg_pgcrypto";
/// The same for `uuid-ossp`.
pub const UUID_OSSP_MARKER: &str = "pg_uuid_ossp";

static RANDOM_KEY: OnceLock<[u8; 32]> = OnceLock::new();

/// Sets the process's secret, from which unpredictable bytes are derived. Only the first call counts. A
/// simulation sets none, and so replays.
pub fn set_random_key(key: [u8; 32]) {
    RANDOM_KEY.get_or_init(|| key);
}

/// Fills a buffer with bytes that cannot be predicted from earlier ones, unlike those of `random()`.
fn fill_random(out: &mut [u8], cx: &EvalContext) {
    let key = RANDOM_KEY.get().copied().unwrap_or_default();
    for block in out.chunks_mut(32) {
        let nonce = [cx.draws.next_u64(), cx.draws.next_u64()].map(u64::to_le_bytes);
        let bytes = Algorithm::Sha256.digest(&[&key, nonce.as_flattened()]);
        block.copy_from_slice(&bytes[..block.len()]);
    }
}

/// Puts `public.` before the calls in an expression that go to functions of an installed extension.
pub(crate) fn qualify_calls(text: &str, is_installed: impl Fn(&str) -> bool) -> String {
    let marker = |name| match catalog::procedures_named(name).next()?.oid {
        9560..=9569 => Some(UUID_OSSP_MARKER),
        9570..=9574 => Some(PGCRYPTO_MARKER),
        _ => None,
    };
    let (mut qualified, mut quote) = (String::with_capacity(text.len()), None);
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_' && c != '.') {
        if quote.is_none() && word.strip_suffix('(').and_then(marker).is_some_and(&is_installed) {
            qualified += "public.";
        }
        qualified += word;
        let last = word.chars().next_back().filter(|last| ['\'', '"'].contains(last));
        if quote.is_none() {
            quote = last;
        } else if quote == last {
            quote = None;
        }
    }
    qualified
}
