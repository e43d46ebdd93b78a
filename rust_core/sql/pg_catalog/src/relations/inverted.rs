//! The operator classes of `gin`, `gist`, `hash` and `brin` in the system catalogs.

use phantom_base::Result;
use phantom_catalog::system::rows::Rows;
use phantom_catalog::{CatalogSnapshot, InvertedKind as Kind, NamedClass};
use phantom_ddl::operator_classes::{default_class_name, position};
use phantom_functions::builtins::extensions::PG_TRGM_MARKER;
use phantom_types::TypeId;

use super::types::add_ordered_classes;

/// The first OID of these classes. Each access method has 100: its named classes, and from 10 on
/// one for each class of B-trees.
const FIRST_CLASS: u32 = 13_000;

/// The OID of a key's class, and of its family.
pub(super) fn class_oid(kind: Kind, named: Option<NamedClass>, ty: TypeId) -> u32 {
    let own = named.map_or_else(|| 10 + position(ty).unwrap_or(0) as u32, |number| number as u32);
    FIRST_CLASS + 100 * kind as u32 + own
}

/// The classes of an extension appear once it is created.
pub fn pg_opclass(catalog: &CatalogSnapshot, rows: &mut Rows) -> Result<()> {
    add_ordered_classes(rows)?;
    for kind in Kind::ALL {
        let named = NamedClass::ALL.into_iter().filter_map(|class| {
            (class != NamedClass::Trigram || catalog.has_schema(PG_TRGM_MARKER)).then_some(())?;
            let ty = class.facts().0;
            Some((class_oid(kind, Some(class), ty), class.name(kind)?.to_owned(), ty, false))
        });

        // A sample type stands in for each polymorphic one.
        let defaults = TypeId::operator_classes().filter_map(|(taken, _)| {
            let ty = match taken {
                TypeId::ANYARRAY => TypeId::INT4_ARRAY,
                TypeId::ANYRANGE => TypeId::INT4RANGE,
                TypeId::ANYMULTIRANGE => TypeId::INT4MULTIRANGE,
                TypeId::ANYENUM => TypeId(phantom_types::FIRST_USER_OID),
                ty => ty,
            };
            kind.extension_for(ty).is_none_or(|marker| catalog.has_schema(marker)).then_some(())?;
            Some((class_oid(kind, None, ty), default_class_name(kind, ty)?, taken, true))
        });

        for (oid, name, ty, is_default) in named.chain(defaults) {
            rows.add(&[
                ("oid", oid.into()),
                ("opcmethod", kind.oid().into()),
                ("opcname", name.as_str().into()),
                ("opcfamily", oid.into()),
                ("opcintype", ty.into()),
                ("opcdefault", is_default.into()),
            ])?;
        }
    }
    Ok(())
}
