//! The rows of `pg_cast` for the supported types. A cast of PostgreSQL exists once its types and its
//! function do.

use std::sync::LazyLock;

use phantom_types::postgres::CastContext::{Assignment, Explicit, Implicit};
use phantom_types::postgres::CastMethod::{Binary, Function};
use phantom_types::postgres::{CastContext, CastMethod, CastRow};
use phantom_types::{TypeId as T, postgres};

use super::procedure;

const fn cast(source: T, target: T, context: CastContext, how: CastMethod) -> CastRow {
    CastRow { source, target, context, how }
}

/// All casts.
pub static CASTS: LazyLock<Vec<CastRow>> = LazyLock::new(|| {
    let is_supported = |row: &&CastRow| {
        let types = [row.source, row.target];
        let has_method = match row.how {
            Binary => true,
            Function(oid) => procedure(oid).is_some(),
        };
        has_method
            && types.iter().all(|ty| T::ALL.contains(ty))
            && !PHANTOM_CASTS.iter().any(|own| [own.source, own.target] == types)
    };
    postgres::CASTS.iter().filter(is_supported).chain(PHANTOM_CASTS).copied().collect()
});

/// The casts of extensions, and those between types that share a representation in PostgreSQL but not here.
#[rustfmt::skip] // A line a row.
const PHANTOM_CASTS: &[CastRow] = &[
    cast(T::BOOL, T::BPCHAR, Assignment, Function(9010)),
    cast(T::INT2, T::OID, Implicit, Function(9008)),
    cast(T::INT4, T::OID, Implicit, Function(9006)),
    cast(T::TEXT, T::BPCHAR, Implicit, Function(9005)),
    cast(T::OID, T::INT4, Assignment, Function(9007)),
    cast(T::BPCHAR, T::CHAR, Assignment, Function(9009)),
    cast(T::VARCHAR, T::BPCHAR, Implicit, Function(9005)),
    cast(T::JSON, T::JSONB, Assignment, Function(9042)),
    cast(T::JSONB, T::JSON, Assignment, Function(9043)),
    cast(T::INT8, T::REGPROC, Implicit, Function(9030)),
    cast(T::INT2, T::REGPROC, Implicit, Function(9030)),
    cast(T::INT4, T::REGPROC, Implicit, Function(9030)),
    cast(T::OID, T::REGPROC, Implicit, Function(9030)),
    cast(T::REGPROC, T::INT8, Assignment, Function(9033)),
    cast(T::REGPROC, T::INT4, Assignment, Function(9032)),
    cast(T::REGPROC, T::OID, Implicit, Function(9031)),
    cast(T::INT8, T::REGPROCEDURE, Implicit, Function(9030)),
    cast(T::INT2, T::REGPROCEDURE, Implicit, Function(9030)),
    cast(T::INT4, T::REGPROCEDURE, Implicit, Function(9030)),
    cast(T::OID, T::REGPROCEDURE, Implicit, Function(9030)),
    cast(T::REGPROCEDURE, T::INT8, Assignment, Function(9033)),
    cast(T::REGPROCEDURE, T::INT4, Assignment, Function(9032)),
    cast(T::REGPROCEDURE, T::OID, Implicit, Function(9031)),
    cast(T::REGPROC, T::REGPROCEDURE, Implicit, Function(9030)),
    cast(T::REGPROCEDURE, T::REGPROC, Implicit, Function(9030)),
    cast(T::INT8, T::REGCLASS, Implicit, Function(9030)),
    cast(T::INT2, T::REGCLASS, Implicit, Function(9030)),
    cast(T::INT4, T::REGCLASS, Implicit, Function(9030)),
    cast(T::OID, T::REGCLASS, Implicit, Function(9030)),
    cast(T::REGCLASS, T::INT8, Assignment, Function(9033)),
    cast(T::REGCLASS, T::INT4, Assignment, Function(9032)),
    cast(T::REGCLASS, T::OID, Implicit, Function(9031)),
    cast(T::INT8, T::REGTYPE, Implicit, Function(9030)),
    cast(T::INT2, T::REGTYPE, Implicit, Function(9030)),
    cast(T::INT4, T::REGTYPE, Implicit, Function(9030)),
    cast(T::OID, T::REGTYPE, Implicit, Function(9030)),
    cast(T::REGTYPE, T::INT8, Assignment, Function(9033)),
    cast(T::REGTYPE, T::INT4, Assignment, Function(9032)),
    cast(T::REGTYPE, T::OID, Implicit, Function(9031)),
    cast(T::INT8, T::REGNAMESPACE, Implicit, Function(9030)),
    cast(T::INT2, T::REGNAMESPACE, Implicit, Function(9030)),
    cast(T::INT4, T::REGNAMESPACE, Implicit, Function(9030)),
    cast(T::OID, T::REGNAMESPACE, Implicit, Function(9030)),
    cast(T::REGNAMESPACE, T::INT8, Assignment, Function(9033)),
    cast(T::REGNAMESPACE, T::INT4, Assignment, Function(9032)),
    cast(T::REGNAMESPACE, T::OID, Implicit, Function(9031)),
    cast(T::INT8, T::REGROLE, Implicit, Function(9030)),
    cast(T::INT2, T::REGROLE, Implicit, Function(9030)),
    cast(T::INT4, T::REGROLE, Implicit, Function(9030)),
    cast(T::OID, T::REGROLE, Implicit, Function(9030)),
    cast(T::REGROLE, T::INT8, Assignment, Function(9033)),
    cast(T::REGROLE, T::INT4, Assignment, Function(9032)),
    cast(T::REGROLE, T::OID, Implicit, Function(9031)),
    cast(T::INT8, T::REGCONFIG, Implicit, Function(9030)),
    cast(T::INT2, T::REGCONFIG, Implicit, Function(9030)),
    cast(T::INT4, T::REGCONFIG, Implicit, Function(9030)),
    cast(T::OID, T::REGCONFIG, Implicit, Function(9030)),
    cast(T::REGCONFIG, T::INT8, Assignment, Function(9033)),
    cast(T::REGCONFIG, T::INT4, Assignment, Function(9032)),
    cast(T::REGCONFIG, T::OID, Implicit, Function(9031)),
    cast(T::CIDR, T::INET, Implicit, Function(9860)),
    cast(T::CIDR, T::TEXT, Assignment, Function(9861)),
    cast(T::CIDR, T::VARCHAR, Assignment, Function(9861)),
    cast(T::CIDR, T::BPCHAR, Assignment, Function(9865)),
    cast(T::INET, T::BPCHAR, Assignment, Function(9862)),
    cast(T::BIT, T::VARBIT, Implicit, Function(9863)),
    cast(T::VARBIT, T::BIT, Implicit, Function(9864)),
    cast(T::VECTOR, T::VECTOR, Implicit, Function(9431)),
    cast(T::INT4_ARRAY, T::VECTOR, Assignment, Function(9432)),
    cast(T::FLOAT4_ARRAY, T::VECTOR, Assignment, Function(9433)),
    cast(T::FLOAT8_ARRAY, T::VECTOR, Assignment, Function(9434)),
    cast(T::NUMERIC_ARRAY, T::VECTOR, Assignment, Function(9435)),
    cast(T::VECTOR, T::FLOAT4_ARRAY, Implicit, Function(9436)),
    cast(T::HALFVEC, T::HALFVEC, Implicit, Function(9491)),
    cast(T::INT4_ARRAY, T::HALFVEC, Assignment, Function(9492)),
    cast(T::FLOAT4_ARRAY, T::HALFVEC, Assignment, Function(9493)),
    cast(T::FLOAT8_ARRAY, T::HALFVEC, Assignment, Function(9494)),
    cast(T::NUMERIC_ARRAY, T::HALFVEC, Assignment, Function(9495)),
    cast(T::VECTOR, T::HALFVEC, Implicit, Function(9496)),
    cast(T::SPARSEVEC, T::HALFVEC, Assignment, Function(9497)),
    cast(T::HALFVEC, T::VECTOR, Assignment, Function(9498)),
    cast(T::HALFVEC, T::FLOAT4_ARRAY, Assignment, Function(9499)),
    cast(T::SPARSEVEC, T::SPARSEVEC, Implicit, Function(9531)),
    cast(T::INT4_ARRAY, T::SPARSEVEC, Assignment, Function(9532)),
    cast(T::FLOAT4_ARRAY, T::SPARSEVEC, Assignment, Function(9533)),
    cast(T::FLOAT8_ARRAY, T::SPARSEVEC, Assignment, Function(9534)),
    cast(T::NUMERIC_ARRAY, T::SPARSEVEC, Assignment, Function(9535)),
    cast(T::VECTOR, T::SPARSEVEC, Implicit, Function(9536)),
    cast(T::HALFVEC, T::SPARSEVEC, Implicit, Function(9537)),
    cast(T::SPARSEVEC, T::VECTOR, Assignment, Function(9538)),
    cast(T::TEXT, T::CITEXT, Assignment, Function(9621)),
    cast(T::VARCHAR, T::CITEXT, Assignment, Function(9621)),
    cast(T::BPCHAR, T::CITEXT, Assignment, Function(9622)),
    cast(T::BOOL, T::CITEXT, Assignment, Function(9623)),
    cast(T::CITEXT, T::TEXT, Implicit, Function(9624)),
    cast(T::CITEXT, T::VARCHAR, Implicit, Function(9624)),
    cast(T::TEXT_ARRAY, T::HSTORE, Explicit, Function(9636)),
    cast(T::HSTORE, T::JSON, Explicit, Function(9637)),
    cast(T::HSTORE, T::JSONB, Explicit, Function(9638)),
];
