//! Extensions, and the rows that `vector` adds to other relations.

use phantom_base::Result;
use phantom_catalog::system::numbers::{HNSW, IVFFLAT, TYPES};
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{CatalogSnapshot, Hnsw};
use phantom_types::TypeId;

use phantom_statement::schema::{EXTENSIONS, Extension, PLPGSQL};

const PG_CATALOG: u32 = 11;
/// The OID of `pg_extension`.
pub(super) const RELATION: u32 = 3079;
/// The OID of the extension `plpgsql`. It is below those of users, so dumps leave it out.
const PLPGSQL_OID: u32 = 13_559;

fn schema_oid(catalog: &CatalogSnapshot, extension: &Extension) -> u32 {
    catalog.schema_oid(extension.schema(catalog)).unwrap_or(PG_CATALOG)
}

pub fn pg_extension(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let installed = EXTENSIONS
        .iter()
        .filter_map(|extension| Some((catalog.namespace(extension.marker)?.oid, extension)));
    for (oid, extension) in [(PLPGSQL_OID, &PLPGSQL)].into_iter().chain(installed) {
        rows.add(&[
            ("oid", oid.into()),
            ("extname", extension.name.into()),
            ("extowner", catalog.access_of_schema(extension.marker).owner.into()),
            ("extnamespace", schema_oid(catalog, extension).into()),
            ("extrelocatable", false.into()),
            ("extversion", extension.version.into()),
        ])?;
    }
    Ok(())
}

pub fn pg_available_extensions(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    EXTENSIONS.iter().chain([&PLPGSQL]).try_for_each(|extension| {
        let installed = catalog.has_schema(extension.marker).then_some(extension.version);
        rows.add(&[
            ("name", extension.name.into()),
            ("default_version", extension.version.into()),
            ("installed_version", installed.into()),
            ("comment", extension.comment.into()),
        ])
    })
}

/// Each extension has one version, and any role that may create schemas may install it.
pub fn pg_available_extension_versions(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    EXTENSIONS.iter().chain([&PLPGSQL]).try_for_each(|extension| {
        rows.add(&[
            ("name", extension.name.into()),
            ("version", extension.version.into()),
            ("installed", catalog.has_schema(extension.marker).into()),
            ("superuser", true.into()),
            ("trusted", true.into()),
            ("relocatable", false.into()),
            ("schema", (!extension.is_in_public).then_some("pg_catalog").into()),
            ("comment", extension.comment.into()),
        ])
    })
}

/// The OID of a built-in type's schema. asyncpg looks for `vector` in the schema of its extension.
pub(super) fn schema_of_type(catalog: &CatalogSnapshot, ty: TypeId) -> u32 {
    let extension = Extension::of_type(catalog, ty);
    extension.map_or(PG_CATALOG, |extension| schema_oid(catalog, extension))
}

/// The OID of a vector index's access method.
pub(super) fn hnsw_method(hnsw: Hnsw) -> u32 {
    if hnsw.is_ivfflat { IVFFLAT } else { HNSW }
}

/// The OID of a vector index's operator class, and of its family.
pub(super) fn hnsw_class(hnsw: Hnsw) -> u32 {
    let of_type = 3 * u32::from(hnsw.ty == TypeId::HALFVEC) + 6 * u32::from(hnsw.ty == TypeId::BIT);
    (if hnsw.is_ivfflat { 9450 } else { 9462 }) + of_type + hnsw.metric as u32
}

/// Adds the operator classes of `hnsw` and `ivfflat` to `pg_opclass`.
pub(super) fn add_hnsw_classes(rows: &mut Rows) -> Result<()> {
    Hnsw::classes(false).chain(Hnsw::classes(true)).try_for_each(|class| {
        rows.add(&[
            ("oid", hnsw_class(class).into()),
            ("opcmethod", hnsw_method(class).into()),
            ("opcname", class.operator_class().as_str().into()),
            ("opcfamily", hnsw_class(class).into()),
            ("opcintype", class.ty.into()),
            ("opcdefault", false.into()),
        ])
    })
}

/// The definition of an `hnsw` index, from USING on. `qualifier` precedes its operator class.
pub(super) fn hnsw_clause(hnsw: Hnsw, column: &str, dimensions: i32, qualifier: &str) -> String {
    let key = if !hnsw.is_converted {
        column.to_owned()
    } else if hnsw.ty == TypeId::BIT {
        format!("(({qualifier}binary_quantize({column}))::bit({dimensions}))")
    } else {
        format!("(({column})::{qualifier}halfvec({dimensions}))")
    };
    let options: Vec<String> =
        hnsw.options().map(|(name, value)| format!("{name}='{value}'")).collect();
    let with =
        if options.is_empty() { String::new() } else { format!(" WITH ({})", options.join(", ")) };
    format!("USING {} ({key} {qualifier}{}){with}", hnsw.method(), hnsw.operator_class())
}

/// Adds the extension's types to `pg_depend`, so that `pg_dump` does not dump their definitions.
pub(super) fn add_members(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let member = |ty| Some((ty, catalog.namespace(Extension::of_type(catalog, ty)?.marker)?));
    TypeId::ALL.into_iter().filter_map(member).try_for_each(|(ty, marker)| {
        rows.add(&[
            ("classid", TYPES.into()),
            ("objid", ty.into()),
            ("objsubid", 0.into()),
            ("refclassid", RELATION.into()),
            ("refobjid", marker.oid.into()),
            ("refobjsubid", 0.into()),
            ("deptype", "e".into()),
        ])
    })
}
