//! The functions of the extensions `uuid-ossp` and `pgcrypto`.

use super::{Procedure, immutable, volatile};
use crate::TypeId as T;
use crate::functions::extensions::{pgcrypto, uuid_ossp};

/// By OID.
#[rustfmt::skip] // A line a row.
pub(super) const ROWS: &[Procedure] = &[
    immutable(9560, "uuid_nil", &[], T::UUID, uuid_ossp::NIL),
    immutable(9561, "uuid_ns_dns", &[], T::UUID, uuid_ossp::NS_DNS),
    immutable(9562, "uuid_ns_url", &[], T::UUID, uuid_ossp::NS_URL),
    immutable(9563, "uuid_ns_oid", &[], T::UUID, uuid_ossp::NS_OID),
    immutable(9564, "uuid_ns_x500", &[], T::UUID, uuid_ossp::NS_X500),
    volatile(9565, "uuid_generate_v1", &[], T::UUID, uuid_ossp::V1),
    volatile(9566, "uuid_generate_v1mc", &[], T::UUID, uuid_ossp::V1),
    immutable(9567, "uuid_generate_v3", &[T::UUID, T::TEXT], T::UUID, uuid_ossp::V3),
    volatile(9568, "uuid_generate_v4", &[], T::UUID, uuid_ossp::V4),
    immutable(9569, "uuid_generate_v5", &[T::UUID, T::TEXT], T::UUID, uuid_ossp::V5),
    immutable(9570, "digest", &[T::TEXT, T::TEXT], T::BYTEA, pgcrypto::DIGEST),
    immutable(9571, "digest", &[T::BYTEA, T::TEXT], T::BYTEA, pgcrypto::DIGEST),
    immutable(9572, "hmac", &[T::TEXT, T::TEXT, T::TEXT], T::BYTEA, pgcrypto::HMAC),
    immutable(9573, "hmac", &[T::BYTEA, T::BYTEA, T::TEXT], T::BYTEA, pgcrypto::HMAC),
    volatile(9574, "gen_random_bytes", &[T::INT4], T::BYTEA, pgcrypto::GEN_RANDOM_BYTES),
];
