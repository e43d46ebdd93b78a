//! `pg_type` and the catalogs of collations, operator classes and casts.

use phantom_base::{Map, Result};
use phantom_catalog::system::rows::{Cell, Rows, texts};
use phantom_catalog::{CatalogSnapshot, Collation, POSTGRES};
use phantom_ddl::operator_classes::operator_class;
use phantom_functions::catalog;
use phantom_functions::catalog::CASTS;
use phantom_statement::schema::Extension;
use phantom_types::postgres::{self, CastContext, CastMethod, Operator, TypeStorage};
use phantom_types::signature::FIRST_PHANTOM_OID;
use phantom_types::{Category, FIRST_USER_OID, Label, TypeId, row_array};

use super::classes::is_text;
use super::extensions::{add_hnsw_classes, schema_of_type};
use super::selection::Selection;

/// Functions of a type, in the order of `TypeStorage::functions`.
const FUNCTIONS: [&str; 7] =
    ["typinput", "typoutput", "typreceive", "typsend", "typmodin", "typmodout", "typsubscript"];

/// The properties of a type that matter only to PostgreSQL's own storage.
pub(super) fn facts(ty: TypeId) -> TypeStorage {
    // The types of users and extensions are shown like similar built-in ones.
    let like = match postgres::type_row(ty) {
        None if ty.is_row() => TypeId::RECORD,
        None if ty.has_rows() => TypeId::RECORD_ARRAY,
        None if ty.is_array() => TypeId::TEXT_ARRAY,
        _ => ty,
    };
    match postgres::type_row(like) {
        Some(row) => row.storage,
        None if ty.is_enum() => postgres::ENUM_STORAGE,
        None => {
            let storage = if ty.has_vectors() { "e" } else { "x" };
            let [input, output, receive, send] =
                phantom_types::extension_type_functions(ty).unwrap_or_default();
            let functions = [input, output, receive, send, 0, 0, 0];
            TypeStorage { by_value: false, alignment: "i", storage, functions }
        }
    }
}

pub fn pg_type(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let systems = TypeId::ALL.into_iter().chain(TypeId::PSEUDO);
    let systems = systems.filter(|ty| !Extension::is_missing(catalog, *ty));
    let systems =
        systems.map(|ty| (ty, ty.name().to_owned(), schema_of_type(catalog, ty), POSTGRES));
    let mut array_names = ArrayNames::default();
    let users = catalog.user_types().flat_map(|user_type| {
        let (schema, owner) =
            (catalog.schema_oid(&user_type.schema).unwrap_or_default(), user_type.access.owner);
        let array = TypeId(user_type.oid + 1);
        let array_name =
            array_names.take(catalog, user_type.oid, &user_type.schema, &user_type.name);
        [(user_type.ty(), user_type.name.clone()), (array, array_name)]
            .map(|(ty, name)| (ty, name, schema, owner))
    });
    for (ty, name, schema, owner) in systems.chain(users) {
        let rights =
            catalog.user_type_by_oid(ty.0).and_then(|user_type| user_type.access.shown(catalog));
        // A domain is shown like its base type, and its array type like an array of that.
        let domain = catalog
            .user_type_by_oid(ty.0)
            .and_then(|user_type| Some((user_type, user_type.base()?)));
        let declared = ty;
        let ty = match domain {
            Some((_, base)) => base.ty,
            None if ty.is_domain() => {
                catalog.domain_column(ty.0).map_or(TypeId::TEXT_ARRAY, |base| base.ty)
            }
            None => ty,
        };
        let default = domain.and_then(|(_, base)| super::sequences::default(base));
        let facts = facts(ty);
        let kind = match ty.category() {
            Category::Pseudo | Category::Unknown => "p",
            Category::Enum => "e",
            Category::Range if ty.is_multirange() => "m",
            Category::Range => "r",
            Category::Composite => "c",
            _ => "b",
        };
        let category = ty.category().letter().to_string();
        // As in PostgreSQL, `name` has the element type `"char"`.
        let element = if ty == TypeId::NAME { Some(TypeId::CHAR) } else { declared.element() };
        let mut row = vec![
            ("oid", declared.into()),
            ("typname", (&name).into()),
            ("typnamespace", schema.into()),
            ("typowner", owner.into()),
            ("typacl", rights.as_deref().map_or(Cell::Null, texts)),
            ("typlen", ty.length().into()),
            ("typbyval", facts.by_value.into()),
            ("typtype", kind.into()),
            ("typcategory", category.as_str().into()),
            ("typispreferred", ty.is_preferred().into()),
            ("typrelid", if ty.is_composite() { ty.0 } else { 0 }.into()),
            ("typelem", element.map_or(0, TypeId::shown_oid).into()),
            ("typarray", declared.array().map_or(0, TypeId::shown_oid).into()),
            ("typalign", facts.alignment.into()),
            ("typstorage", facts.storage.into()),
            ("typcollation", collation_of(ty, Collation::Default).into()),
        ];
        let functions = FUNCTIONS.into_iter().zip(facts.functions);
        row.extend(functions.map(|(name, oid)| (name, oid.into())));
        if let Some((_, base)) = domain {
            row.extend(super::domains::of_type(base, default.as_ref()));
        }
        rows.add(&row)?;
    }
    add_result_types(rows)?;
    add_row_types(catalog, rows)
}

/// Adds the pseudo-types that only routines return.
fn add_result_types(rows: &mut Rows) -> Result<()> {
    for (ty, name, length) in [(TypeId::RECORD, "record", -1), (TypeId(2279), "trigger", 4)] {
        let facts = facts(ty);
        let mut row = vec![
            ("oid", ty.0.into()),
            ("typname", name.into()),
            ("typlen", length.into()),
            ("typbyval", facts.by_value.into()),
            ("typtype", "p".into()),
            ("typcategory", "P".into()),
            ("typispreferred", false.into()),
            ("typelem", 0.into()),
            ("typarray", 0.into()),
            ("typalign", facts.alignment.into()),
            ("typstorage", facts.storage.into()),
            ("typcollation", 0.into()),
        ];
        row.extend(
            FUNCTIONS.into_iter().zip(facts.functions).map(|(name, oid)| (name, oid.into())),
        );
        rows.add(&row)?;
    }
    Ok(())
}

/// Adds the row types of tables and views. Each has its relation's OID. Those of users also have an array type.
fn add_row_types(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    let mut array_names = ArrayNames::default();
    super::classes::each_table(catalog, |table, _| {
        if table.sequence.is_some() {
            return Ok(());
        }
        let mut add = |like: TypeId, own: Vec<(&'static str, Cell<'_>)>| {
            let facts = facts(like);
            let mut row = vec![
                ("typnamespace", catalog.schema_oid(&table.schema).unwrap_or_default().into()),
                ("typowner", table.access.owner.into()),
                ("typlen", like.length().into()),
                ("typbyval", false.into()),
                ("typispreferred", false.into()),
                ("typalign", facts.alignment.into()),
                ("typstorage", facts.storage.into()),
                ("typcollation", 0.into()),
            ];
            row.extend(
                FUNCTIONS.into_iter().zip(facts.functions).map(|(name, oid)| (name, oid.into())),
            );
            row.extend(own);
            rows.add(&row)
        };

        let array = (table.oid >= FIRST_USER_OID).then(|| row_array::of(table.oid));
        add(
            TypeId::RECORD,
            vec![
                ("oid", table.oid.into()),
                ("typname", (&table.name).into()),
                ("typtype", "c".into()),
                ("typcategory", "C".into()),
                ("typrelid", table.oid.into()),
                ("typelem", 0.into()),
                ("typarray", array.unwrap_or(0).into()),
            ],
        )?;
        let Some(array) = array else { return Ok(()) };
        let name = array_names.take(catalog, table.oid, &table.schema, &table.name);
        add(
            TypeId::RECORD_ARRAY,
            vec![
                ("oid", array.into()),
                ("typname", (&name).into()),
                ("typcategory", "A".into()),
                ("typelem", table.oid.into()),
                ("typarray", 0.into()),
            ],
        )
    })
}

/// The names of array types that were found together with another, by the OIDs of their elements.
#[derive(Default)]
struct ArrayNames(Map<u32, String>);

impl ArrayNames {
    /// The name of the array of a user's type or table.
    fn take(&mut self, catalog: &CatalogSnapshot, oid: u32, schema: &str, name: &str) -> String {
        if !self.0.contains_key(&oid) {
            self.0.extend(catalog.array_names(schema, name));
        }
        self.0.remove(&oid).unwrap_or_default()
    }
}

pub fn pg_range(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    for (ty, subtype) in TypeId::ALL.into_iter().filter_map(|ty| Some((ty, ty.subtype()?))) {
        let function = |kind| {
            let name = format!("{}_{kind}", ty.name());
            phantom_types::support_routines()
                .find(|routine| routine.name == name)
                .map_or(0, |routine| routine.oid)
        };
        rows.add(&[
            ("rngtypid", ty.into()),
            ("rngsubtype", subtype.into()),
            ("rngmultitypid", ty.multirange().map_or(0, TypeId::shown_oid).into()),
            ("rngcollation", 0.into()),
            ("rngsubopc", operator_class(subtype).into()),
            ("rngcanonical", function("canonical").into()),
            ("rngsubdiff", function("subdiff").into()),
        ])?;
    }
    Ok(())
}

/// The `enumsortorder` of each position. The labels were added in the order of their OIDs.
fn sort_orders(labels: &[Label]) -> Map<u32, f32> {
    let by_age: Map<u32, u32> = labels.iter().map(|label| (label.oid, label.position)).collect();
    let mut orders: Map<u32, f32> = Map::new();
    for position in by_age.into_values() {
        let order = loop {
            match (orders.range(..position).next_back(), orders.range(position..).next()) {
                (before, None) => break before.map_or(1.0, |(_, order)| order + 1.0),
                (None, Some((_, after))) => break after - 1.0,
                (Some((_, &before)), Some((_, &after))) => {
                    let middle = before.midpoint(after);
                    if before < middle && middle < after {
                        break middle;
                    }
                }
            }
            // No number is left between the neighbours.
            let numbers = std::iter::successors(Some(1.0), |number| Some(number + 1.0));
            numbers.zip(orders.values_mut()).for_each(|(number, order)| *order = number);
        };
        orders.insert(position, order);
    }
    orders
}

pub fn pg_enum(catalog: &Selection<'_>, rows: &mut Rows) -> Result<()> {
    for of in catalog.user_types() {
        for (order, label) in sort_orders(&of.labels).into_values().zip(&*of.labels) {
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
        _ => collation.oid(),
    }
}

pub fn pg_collation(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let built_in = Collation::built_in()
        .iter()
        .map(|collation| (*collation, phantom_catalog::Access::default().owner));
    let created =
        catalog.database().collations.iter().map(|created| (created.collation, created.owner));
    for (collation, owner) in built_in.chain(created) {
        let (provider, collate, ctype) = match collation {
            Collation::Default => ("d", "", ""),
            Collation::UcsBasic => ("c", "C", "C"),
            Collation::Locale(locale) => (locale.provider, locale.collate, locale.ctype),
            _ => ("c", collation.name(), collation.name()),
        };
        let is_of_libc = provider == "c";
        // Apart from C and POSIX, a locale of libc is specific to one encoding.
        let encoding =
            if is_of_libc && collation.oid() > Collation::Posix.oid() { UTF8 } else { -1 };
        rows.add(&[
            ("oid", collation.oid().into()),
            ("collname", collation.name().into()),
            ("collnamespace", catalog.schema_oid(collation.schema()).unwrap_or_default().into()),
            ("collowner", owner.into()),
            ("collprovider", provider.into()),
            ("collisdeterministic", collation.is_deterministic().into()),
            ("collencoding", encoding.into()),
            ("collcollate", is_of_libc.then_some(collate).into()),
            ("collctype", is_of_libc.then_some(ctype).into()),
            (
                "colliculocale",
                collation.locale().filter(|_| !is_of_libc).map(|locale| locale.icu_locale).into(),
            ),
            ("collversion", collation.collator().map(|_| phantom_text::collator::VERSION).into()),
        ])?;
    }
    Ok(())
}

/// The encoding number of UTF8.
const UTF8: i32 = 6;

/// The operator families that are not named after their only class.
const FAMILIES: [(u32, &str); 6] = [
    (434, "datetime_ops"),
    (1970, "float_ops"),
    (1974, "network_ops"),
    (1976, "integer_ops"),
    (2095, "text_pattern_ops"),
    (2097, "bpchar_pattern_ops"),
];
/// The input type and the family of each class for patterns.
const PATTERN_FAMILIES: [(TypeId, u32); 3] =
    [(TypeId::TEXT, 2095), (TypeId::TEXT, 2095), (TypeId::BPCHAR, 2097)];

pub(super) fn add_ordered_classes(rows: &mut Rows) -> Result<()> {
    for (ty, class) in TypeId::operator_classes() {
        rows.add(&[
            ("oid", class.oid.into()),
            ("opcname", class.name.into()),
            ("opcfamily", class.family.into()),
            ("opcintype", ty.into()),
        ])?;
    }
    for ((name, oid), (ty, family)) in
        phantom_catalog::PATTERN_CLASSES.into_iter().zip(PATTERN_FAMILIES)
    {
        rows.add(&[
            ("oid", oid.into()),
            ("opcname", name.into()),
            ("opcfamily", family.into()),
            ("opcintype", ty.into()),
            ("opcdefault", false.into()),
        ])?;
    }
    add_hnsw_classes(rows)
}

/// The family of B-trees that has both types of an operator, if there is one.
pub(super) fn family_of(operator: &Operator) -> Option<u32> {
    let family = |ty| {
        TypeId::operator_classes()
            .find(|(class_type, _)| *class_type == ty)
            .map(|(_, class)| class.family)
    };
    family(operator.left?).filter(|left_family| family(operator.right) == Some(*left_family))
}

/// The operators of each family of B-trees, by strategy number.
pub fn pg_amop(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    const STRATEGIES: [&str; 5] = ["<", "<=", "=", ">=", ">"];
    // PostgreSQL numbers them from here on, in an order of its own.
    let mut oid = 11_000;
    for (strategy, name) in (1_i16..).zip(STRATEGIES) {
        for operator in
            catalog::operators_named(name).filter(|operator| operator.oid < FIRST_PHANTOM_OID)
        {
            let Some(family) = family_of(operator) else { continue };
            rows.add(&[
                ("oid", oid.into()),
                ("amopfamily", family.into()),
                ("amoplefttype", operator.left.into()),
                ("amoprighttype", operator.right.into()),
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
    for (oid, (ty, class)) in (12_000..).zip(TypeId::operator_classes()) {
        if class.compare == 0 {
            continue;
        }
        rows.add(&[
            ("oid", oid.into()),
            ("amprocfamily", class.family.into()),
            ("amproclefttype", ty.into()),
            ("amprocrighttype", ty.into()),
            ("amproc", class.compare.into()),
        ])?;
    }
    Ok(())
}

pub fn pg_opfamily(_: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let mut families: Map<u32, &str> = Map::new();
    for (ty, class) in TypeId::operator_classes() {
        if ty != TypeId::NAME {
            families.insert(class.family, class.name);
        }
    }
    families.extend(FAMILIES);
    for (oid, name) in families {
        rows.add(&[("oid", oid.into()), ("opfname", name.into())])?;
    }
    Ok(())
}

pub fn pg_cast(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    let is_hidden = |ty: TypeId| ty.is_of_extension() && Extension::of_type(catalog, ty).is_none();
    // PostgreSQL numbers its casts from here on, in an order of its own.
    for (oid, cast) in (10_000_u32..)
        .zip(CASTS.iter())
        .filter(|(_, cast)| !(is_hidden(cast.source) || is_hidden(cast.target)))
    {
        let original = postgres::CASTS
            .iter()
            .find(|listed| (listed.source, listed.target) == (cast.source, cast.target));
        let function = match original.unwrap_or(cast).how {
            // `pg_proc` omits our own procedures.
            CastMethod::Function(oid) if oid < FIRST_PHANTOM_OID => oid,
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
