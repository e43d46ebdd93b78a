//! The default operator classes of types.

use phantom_catalog::InvertedKind as Kind;
use phantom_types::TypeId;

/// The OID of `record_ops`.
const OF_ROWS: u32 = 2994;

/// The OID of a type's default operator class, or 0.
pub fn operator_class(ty: TypeId) -> u32 {
    if ty.is_row() { OF_ROWS } else { ty.operator_class().map_or(0, |class| class.oid) }
}

/// The position in `TypeId::operator_classes` of the class that orders a type.
pub fn position(ty: TypeId) -> Option<usize> {
    TypeId::operator_classes().position(|(_, class)| class.oid == operator_class(ty))
}

/// The name of an access method's default class for a type.
pub fn default_class_name(kind: Kind, ty: TypeId) -> Option<String> {
    let name = kind.default_class(ty).and(ty.operator_class())?.name;
    Some(match kind {
        Kind::Brin => {
            name.replace("_ops", if ty.is_range() { "_inclusion_ops" } else { "_minmax_ops" })
        }
        Kind::Gist if ty == TypeId::LTREE || kind.extension_for(ty).is_some() => {
            format!("gist_{name}")
        }
        _ => name.replace("btree", kind.name()),
    })
}
