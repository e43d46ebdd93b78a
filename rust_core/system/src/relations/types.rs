//! `pg_type` and the catalogs of collations, operator classes and casts.
//!
//! `types.txt` has one line per type: its OID, whether it is passed by value, its alignment, its
//! storage, then its functions for text and binary input and output, for modifiers, and for
//! subscripts.

use std::sync::OnceLock;

use phantom_base::{Map, Result};
use phantom_query::catalog::system::rows::Rows;
use phantom_query::catalog::{CatalogSnapshot, Collation, POSTGRES};
use phantom_types::catalog::{self, CASTS, CastContext, CastHow, FIRST_OF_OURS, Operator};
use phantom_types::{Category, FIRST_USER_OID, TypeId};

use super::classes::is_text;
use super::extensions::{add_hnsw_classes, schema_of_type};
use phantom_sql::operator_classes::{OPERATOR_CLASSES, operator_class};
use phantom_sql::schema::Extension;

const TEXT: &str = include_str!("types.txt");

/// Functions of a type, in the order of the list.
const FUNCTIONS: [&str; 7] =
    ["typinput", "typoutput", "typreceive", "typsend", "typmodin", "typmodout", "typsubscript"];

/// The properties of a type that matter only to PostgreSQL's own storage.
pub(super) struct Facts {
    pub by_value: bool,
    pub alignment: &'static str,
    pub storage: &'static str,
    functions: [u32; FUNCTIONS.len()],
}

pub(super) fn facts(ty: TypeId) -> &'static Facts {
    static ALL: OnceLock<Map<u32, Facts>> = OnceLock::new();
    let all = ALL.get_or_init(|| TEXT.lines().map(read).collect());
    // Two lines serve all enum types and their arrays, and those of `record` all composite types.
    let like = match ty.enumeration() {
        _ if ty.is_row() => TypeId::RECORD.0,
        _ if ty.has_rows() => TypeId::RECORD_ARRAY.0,
        of => of.map_or(ty.0, |of| FIRST_USER_OID + (ty.0 - of.0)),
    };
    all.get(&like).expect("a line for each type")
}

fn read(line: &'static str) -> (u32, Facts) {
    let words: Vec<&str> = line.split(' ').collect();
    let [oid, by_value, alignment, storage, functions @ ..] = words.as_slice() else {
        panic!("too few fields in type line: {line}");
    };
    let number = |word: &str| word.parse().expect("an OID");
    let mut oids = [0; FUNCTIONS.len()];
    for (oid, word) in oids.iter_mut().zip(functions) {
        *oid = number(word);
    }
    (number(oid), Facts { by_value: *by_value == "t", alignment, storage, functions: oids })
}

pub fn pg_type(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let systems = TypeId::ALL.into_iter().chain(TypeId::PSEUDO);
    let systems = systems.filter(|ty| !Extension::is_missing(catalog, *ty));
    let systems =
        systems.map(|ty| (ty, ty.name().to_owned(), schema_of_type(catalog, ty), POSTGRES));
    let users = catalog.enumerations().flat_map(|of| {
        let (schema, owner) = (catalog.schema_oid(&of.schema).unwrap_or_default(), of.access.owner);
        let array = TypeId(of.oid + 1);
        [(of.ty(), of.name.clone()), (array, format!("_{}", of.name))]
            .map(|(ty, name)| (ty, name, schema, owner))
    });
    for (ty, name, schema, owner) in systems.chain(users) {
        // A domain is shown like its base type, and has no array type.
        let domain = catalog.enumeration_by_oid(ty.0).and_then(|of| Some((of, of.base()?)));
        let ty = match domain {
            Some((_, base)) => base.ty,
            None if ty.is_domain() => continue,
            None => ty,
        };
        let default = domain.and_then(|(_, base)| super::sequences::default(base));
        let facts = facts(ty);
        let kind = match ty.category() {
            Category::Pseudo | Category::Unknown => "p",
            Category::Enum => "e",
            Category::Range => "r",
            Category::Composite => "c",
            _ => "b",
        };
        let category = ty.category().letter().to_string();
        // As in PostgreSQL, `name` has the element type `"char"`.
        let element = if ty == TypeId::NAME { Some(TypeId::CHAR) } else { ty.element() };
        let mut row = vec![
            ("oid", ty.into()),
            ("typname", (&name).into()),
            ("typnamespace", schema.into()),
            ("typowner", owner.into()),
            ("typlen", ty.length().into()),
            ("typbyval", facts.by_value.into()),
            ("typtype", kind.into()),
            ("typcategory", category.as_str().into()),
            ("typispreferred", ty.is_preferred().into()),
            ("typrelid", if ty.is_composite() { ty.0 } else { 0 }.into()),
            ("typelem", element.map_or(0, TypeId::shown_oid).into()),
            ("typarray", ty.array().map_or(0, TypeId::shown_oid).into()),
            ("typalign", facts.alignment.into()),
            ("typstorage", facts.storage.into()),
            ("typcollation", collation_of(ty, Collation::Default).into()),
        ];
        let functions = FUNCTIONS.into_iter().zip(facts.functions);
        row.extend(functions.map(|(name, oid)| (name, oid.into())));
        if let Some((of, base)) = domain {
            row.extend(super::domains::of_type(of, base, default.as_ref()));
        }
        rows.add(&row)?;
    }
    Ok(())
}

/// No range has a multirange type here.
pub fn pg_range(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for (ty, subtype) in TypeId::PLAIN.into_iter().filter_map(|it| Some((it, it.subtype()?))) {
        let function = |kind| {
            let name = format!("{}_{kind}", ty.name());
            phantom_types::support_routines().find(|it| it.name == name).map_or(0, |it| it.oid)
        };
        rows.add(&[
            ("rngtypid", ty.into()),
            ("rngsubtype", subtype.into()),
            ("rngmultitypid", 0.into()),
            ("rngcollation", 0.into()),
            ("rngsubopc", operator_class(subtype).into()),
            ("rngcanonical", function("canonical").into()),
            ("rngsubdiff", function("subdiff").into()),
        ])?;
    }
    Ok(())
}

pub fn pg_enum(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for of in catalog.enumerations() {
        for (order, label) in (1_i16..).zip(&*of.labels) {
            rows.add(&[
                ("oid", label.oid.into()),
                ("enumtypid", of.oid.into()),
                ("enumsortorder", order.into()),
                ("enumlabel", (&label.text).into()),
            ])?;
        }
    }
    Ok(())
}

/// The OID of a column's collation; 0 where its values have none.
pub(super) fn collation_of(ty: TypeId, collation: Collation) -> u32 {
    match collation {
        _ if !is_text(ty) || ty == TypeId::UNKNOWN => 0,
        Collation::Default if ty.element().unwrap_or(ty) == TypeId::NAME => 950,
        Collation::Default => 100,
        Collation::C => 950,
        Collation::Posix => 951,
        Collation::UcsBasic => 12_340,
        Collation::CUtf8 => 12_341,
    }
}

pub fn pg_collation(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for collation in Collation::ALL {
        let oid = collation_of(TypeId::TEXT, collation);
        let is_default = collation == Collation::Default;
        let means = match collation {
            Collation::Default => None,
            Collation::UcsBasic => Some("C"),
            _ => Some(collation.name()),
        };
        // The last two collations are specific to one encoding.
        let encoding = if oid > 10_000 { UTF8 } else { -1 };
        rows.add(&[
            ("oid", oid.into()),
            ("collname", collation.name().into()),
            ("collprovider", if is_default { "d" } else { "c" }.into()),
            ("collencoding", encoding.into()),
            ("collcollate", means.into()),
            ("collctype", means.into()),
        ])?;
    }
    Ok(())
}

/// The encoding number of UTF8.
const UTF8: i32 = 6;

/// The operator families that are not named after their only class.
const FAMILIES: [(u32, &str); 4] =
    [(434, "datetime_ops"), (1970, "float_ops"), (1974, "network_ops"), (1976, "integer_ops")];

pub(super) fn add_ordered_classes(rows: &mut Rows) -> Result<()> {
    for (oid, name, family, ty) in OPERATOR_CLASSES {
        rows.add(&[
            ("oid", (*oid).into()),
            ("opcname", (*name).into()),
            ("opcfamily", (*family).into()),
            ("opcintype", (*ty).into()),
        ])?;
    }
    add_hnsw_classes(rows)
}

/// The operators of each operator class, by strategy number.
pub fn pg_amop(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    const STRATEGIES: [&str; 5] = ["<", "<=", "=", ">=", ">"];
    // PostgreSQL numbers them from here on, in an order of its own.
    let mut oid = 11_000;
    for (_, _, family, ty) in OPERATOR_CLASSES {
        for (strategy, name) in (1_i16..).zip(STRATEGIES) {
            let mut operators = catalog::operators_named(name);
            let is_meant = |row: &&Operator| row.left == Some(*ty) && row.right == *ty;
            let Some(operator) = operators.find(is_meant) else { continue };
            rows.add(&[
                ("oid", oid.into()),
                ("amopfamily", (*family).into()),
                ("amoplefttype", (*ty).into()),
                ("amoprighttype", (*ty).into()),
                ("amopstrategy", strategy.into()),
                ("amopopr", operator.oid.into()),
            ])?;
            oid += 1;
        }
    }
    Ok(())
}

/// The comparison function of each operator class.
pub fn pg_amproc(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for (oid, (_, _, family, ty)) in (12_000..).zip(OPERATOR_CLASSES) {
        let compares = match *ty {
            TypeId::INT2 => 350,
            TypeId::INT4 => 351,
            TypeId::INT8 => 842,
            TypeId::FLOAT4 => 354,
            TypeId::FLOAT8 => 355,
            TypeId::OID => 356,
            TypeId::CHAR => 358,
            TypeId::NAME => 359,
            TypeId::TEXT => 360,
            TypeId::ANYARRAY => 382,
            TypeId::OIDVECTOR => 404,
            TypeId::BPCHAR => 1078,
            TypeId::DATE => 1092,
            TypeId::TIME => 1107,
            TypeId::TIMESTAMPTZ => 1314,
            TypeId::INTERVAL => 1315,
            TypeId::BOOL => 1693,
            TypeId::NUMERIC => 1769,
            TypeId::BYTEA => 1954,
            TypeId::TIMESTAMP => 2045,
            TypeId::UUID => 2960,
            TypeId::PG_LSN => 3251,
            TypeId::ANYENUM => 3514,
            TypeId::JSONB => 4044,
            TypeId::BIT => 1596,
            TypeId::ANYRANGE => 3870,
            TypeId::INET => 926,
            TypeId::MACADDR => 836,
            TypeId::VARBIT => 1672,
            TypeId::TSVECTOR => 3622,
            TypeId::TSQUERY => 3668,
            _ => continue,
        };
        rows.add(&[
            ("oid", oid.into()),
            ("amprocfamily", (*family).into()),
            ("amproclefttype", (*ty).into()),
            ("amprocrighttype", (*ty).into()),
            ("amproc", compares.into()),
        ])?;
    }
    Ok(())
}

pub fn pg_opfamily(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let mut families: Map<u32, &str> = Map::new();
    for (_, name, family, ty) in OPERATOR_CLASSES {
        if *ty != TypeId::NAME {
            families.insert(*family, name);
        }
    }
    families.extend(FAMILIES);
    for (oid, name) in families {
        rows.add(&[("oid", oid.into()), ("opfname", name.into())])?;
    }
    Ok(())
}

/// All configurations use the default parser.
pub fn pg_ts_config(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    phantom_types::TEXT_CONFIGS.iter().try_for_each(|config| {
        rows.add(&[
            ("oid", config.oid.into()),
            ("cfgname", config.name.into()),
            ("cfgnamespace", 11.into()),
            ("cfgowner", POSTGRES.into()),
            ("cfgparser", 3722.into()),
        ])
    })
}

pub fn pg_cast(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let is_hidden = |ty| Extension::is_missing(catalog, ty);
    // PostgreSQL numbers its casts from here on, in an order of its own.
    for (oid, cast) in
        (10_000_u32..).zip(CASTS).filter(|(_, it)| !(is_hidden(it.source) || is_hidden(it.target)))
    {
        let function = match cast.how {
            // PostgreSQL has no function for the casts that use our own procedures.
            CastHow::Function(oid) if oid < FIRST_OF_OURS => oid,
            _ => 0,
        };
        let context = match cast.context {
            CastContext::Implicit => "i",
            CastContext::Assignment => "a",
            CastContext::Explicit => "e",
        };
        let method = match (cast.source, cast.target) {
            // These are I/O conversions.
            (TypeId::JSON, TypeId::JSONB) | (TypeId::JSONB, TypeId::JSON) => "i",
            _ if function == 0 => "b",
            _ => "f",
        };
        rows.add(&[
            ("oid", oid.into()),
            ("castsource", cast.source.into()),
            ("casttarget", cast.target.into()),
            ("castfunc", function.into()),
            ("castcontext", context.into()),
            ("castmethod", method.into()),
        ])?;
    }
    Ok(())
}
