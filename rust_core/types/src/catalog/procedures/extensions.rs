//! The functions of the extensions `uuid-ossp`, `pgcrypto`, `unaccent` and `pg_trgm`.

use super::{Procedure, immutable, stable, volatile};
use crate::TypeId as T;
use crate::functions::extensions::{passwords, pg_trgm, pgcrypto, unaccent, uuid_ossp};

const TEXTS: &[T] = &[T::TEXT, T::TEXT];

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
    immutable(9575, "similarity", TEXTS, T::FLOAT4, pg_trgm::SIMILARITY),
    immutable(9576, "word_similarity", TEXTS, T::FLOAT4, pg_trgm::WORD_SIMILARITY),
    immutable(9577, "strict_word_similarity", TEXTS, T::FLOAT4, pg_trgm::STRICT_SIMILARITY),
    stable(9578, "similarity_op", TEXTS, T::BOOL, pg_trgm::SIMILARITY_OP),
    stable(9579, "word_similarity_op", TEXTS, T::BOOL, pg_trgm::WORD_OP),
    stable(9580, "word_similarity_commutator_op", TEXTS, T::BOOL, pg_trgm::WORD_COMMUTATOR_OP),
    stable(9581, "strict_word_similarity_op", TEXTS, T::BOOL, pg_trgm::STRICT_OP),
    stable(9582, "strict_word_similarity_commutator_op", TEXTS, T::BOOL, pg_trgm::STRICT_COMMUTATOR_OP),
    immutable(9583, "similarity_dist", TEXTS, T::FLOAT4, pg_trgm::SIMILARITY_DIST),
    immutable(9584, "word_similarity_dist_op", TEXTS, T::FLOAT4, pg_trgm::WORD_DIST_OP),
    immutable(9585, "word_similarity_dist_commutator_op", TEXTS, T::FLOAT4, pg_trgm::WORD_DIST_COMMUTATOR_OP),
    immutable(9586, "strict_word_similarity_dist_op", TEXTS, T::FLOAT4, pg_trgm::STRICT_DIST_OP),
    immutable(9587, "strict_word_similarity_dist_commutator_op", TEXTS, T::FLOAT4, pg_trgm::STRICT_DIST_COMMUTATOR_OP),
    immutable(9588, "show_trgm", &[T::TEXT], T::TEXT_ARRAY, pg_trgm::SHOW_TRGM),
    stable(9589, "show_limit", &[], T::FLOAT4, pg_trgm::SHOW_LIMIT),
    volatile(9590, "set_limit", &[T::FLOAT4], T::FLOAT4, pg_trgm::SET_LIMIT),
    stable(9670, "unaccent", &[T::TEXT], T::TEXT, unaccent::UNACCENT),
    stable(9671, "unaccent", TEXTS, T::TEXT, unaccent::UNACCENT),
    immutable(9672, "crypt", TEXTS, T::TEXT, passwords::CRYPT),
    volatile(9673, "gen_salt", &[T::TEXT], T::TEXT, passwords::GEN_SALT),
    volatile(9674, "gen_salt", &[T::TEXT, T::INT4], T::TEXT, passwords::GEN_SALT),
];
