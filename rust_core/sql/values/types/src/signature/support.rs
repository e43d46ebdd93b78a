//! The functions that other catalogs refer to: those of types, operators, access methods, keys and text
//! search. `pg_proc` lists them, since drivers recognise types by their names, and tools join the catalogs to them.

use std::sync::LazyLock;

use phantom_base::Set;

use super::{POSTGRES_FUNCTIONS, Signature, parse};
use crate::{TypeId, postgres};

/// The types of extensions, each with the start of its functions' names. New ones go last, which keeps the OIDs.
const EXTENSION_TYPES: [(TypeId, &str); 8] = [
    (TypeId::VECTOR, "vector_"),
    (TypeId::HALFVEC, "halfvec_"),
    (TypeId::SPARSEVEC, "sparsevec_"),
    (TypeId::CITEXT, "citext"),
    (TypeId::HSTORE, "hstore_"),
    (TypeId::LTREE, "ltree_"),
    (TypeId::LQUERY, "lquery_"),
    (TypeId::LTXTQUERY, "ltxtq_"),
];
/// The OID of the first function of those types.
const FIRST_OF_TYPES: u32 = 15_500;

/// The other functions whose OIDs PostgreSQL assigns when it installs them.
const INSTALLED: [(u32, &str); 5] = [
    (13_148, "dsnowball_init(internal) -> internal"),
    (13_149, "dsnowball_lexize(internal, internal, internal, internal) -> internal"),
    (15_490, "hnswhandler(internal) -> index_am_handler volatile"),
    (15_491, "ivfflathandler(internal) -> index_am_handler volatile"),
    (15_492, "blhandler(internal) -> index_am_handler volatile"),
];

/// `typinput`, `typoutput`, `typreceive` and `typsend` of an extension's type.
pub fn extension_type_functions(ty: TypeId) -> Option<[u32; 4]> {
    let (number, _) = (0_u32..).zip(EXTENSION_TYPES).find(|(_, (known, _))| *known == ty)?;
    Some([0_u32, 1, 2, 3].map(|at| FIRST_OF_TYPES + 4 * number + at))
}

fn of_extension_type((ty, start): (TypeId, &str)) -> impl Iterator<Item = (u32, &'static str)> {
    let name = ty.name();
    let modifier = if ty.has_modifiers() { ", oid, int4" } else { "" };
    let declarations = [
        format!("{start}in(cstring{modifier}) -> {name}"),
        format!("{start}out({name}) -> cstring"),
        format!("{start}recv(internal{modifier}) -> {name}"),
        format!("{start}send({name}) -> bytea"),
    ];
    let oids = extension_type_functions(ty).expect("the type is listed");
    oids.into_iter().zip(declarations.map(|text| &*text.leak()))
}

/// The support functions, such as the input functions of types.
pub static SUPPORT_FUNCTIONS: LazyLock<Vec<Signature>> = LazyLock::new(|| {
    let types = postgres::TYPES.iter().filter(|row| TypeId::from_oid(row.ty.0).is_some());
    let referenced: Set<u32> = types
        .flat_map(|row| row.storage.functions)
        .chain(postgres::ENUM_STORAGE.functions)
        .chain(postgres::DOMAIN_READERS)
        .chain(postgres::ESTIMATORS.values().flatten().copied())
        .collect();
    let is_support = |row: &&Signature| {
        referenced.contains(&row.oid)
            || ["bt", "gin", "gist", "hash", "brin", "heap_tableam_"]
                .iter()
                .any(|method| row.name.strip_suffix("handler") == Some(*method))
            || row.name == "unique_key_recheck"
            || ["RI_FKey_", "prsd_", "dsimple_"].iter().any(|start| row.name.starts_with(start))
            || ["range_canonical", "range_subdiff"].iter().any(|end| row.name.ends_with(end))
    };

    let installed = INSTALLED
        .into_iter()
        .chain(EXTENSION_TYPES.into_iter().flat_map(of_extension_type))
        .map(|(oid, text)| parse::declaration(oid, text).expect("the declaration is valid"));
    POSTGRES_FUNCTIONS.iter().filter(is_support).copied().chain(installed).collect()
});
