//! A user-defined type: an enum type with its ordered labels, a composite type or a domain.
//!
//! Its OID is even and its array type has the next one, so a `TypeId` alone tells them apart. Rows
//! store *positions* (`phantom_types::Label`), which never change: labels can be inserted and
//! renamed, but not removed.

use minicbor::{Decode, Encode};
use phantom_base::Map;
use phantom_base::cbor::{self, Malformed, Read, ensure, field};
use phantom_base::sync::Arc;
use phantom_types::{Label, TypeId};

use super::descriptor::types_in;
use super::routine::routines_in;
use super::{Access, Check, Column, ColumnDefault};
use super::{CatalogSnapshot, Term};

/// A user-defined type. Its OID tells its kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UserType {
    /// Its OID; never reused.
    #[n(1)]
    pub oid: u32,
    /// Incremented by each change.
    #[n(2)]
    pub version: u32,
    /// The schema that it is in.
    #[n(6)]
    pub schema: String,
    /// Its name.
    #[n(7)]
    pub name: String,
    /// Its labels by their positions, which are above 0.
    #[cbor(n(8), with = "field")]
    pub labels: Arc<[Label]>,
    /// The text of COMMENT ON.
    #[n(9)]
    pub comment: Option<String>,
    /// Its owner and grants.
    #[n(10)]
    pub access: Access,
    /// The attributes of a composite type. A domain has one, with its base type, default and NOT NULL.
    #[cbor(n(11), with = "field", default)]
    pub columns: Vec<Column>,
    /// The CHECK constraints of a domain, in which `$1` is the value.
    #[cbor(n(12), with = "field", default)]
    pub checks: Vec<Check>,
}

impl UserType {
    /// The type of its values.
    pub fn ty(&self) -> TypeId {
        TypeId(self.oid)
    }

    /// The texts of a domain's default and CHECK constraints.
    pub fn stored_expressions(&self) -> impl Iterator<Item = &str> {
        let defaults = self.columns.iter().filter_map(|column| match &column.default {
            Some(ColumnDefault::Expression(text)) => Some(text),
            _ => None,
        });
        defaults.chain(self.checks.iter().map(|check| &check.condition)).map(String::as_str)
    }

    /// The OIDs of the user-defined types that it is made of, and of the routines that it calls.
    pub fn dependencies(&self) -> phantom_base::Set<u32> {
        let of_columns =
            self.columns.iter().filter_map(|column| Some(column.declared_type().user_type()?.0));
        let named =
            self.stored_expressions().flat_map(|text| types_in(text).chain(routines_in(text)));
        of_columns.chain(named).collect()
    }

    /// Its effective access. Until the first GRANT or REVOKE, PUBLIC has USAGE.
    pub fn granted_access(&self) -> Access {
        let mut access = self.access.clone();
        access.grants.get_or_insert_with(|| super::DefaultAccess::built_in("T", self.access.owner));
        access
    }

    /// The base type, default and NOT NULL, if it is a domain.
    pub fn base(&self) -> Option<&Column> {
        self.columns.first().filter(|_| self.ty().is_domain())
    }

    /// The reserved schema that holds the type names of `schema`, so that they do not collide with
    /// table names.
    pub fn names_of(schema: &str) -> String {
        format!("pg_type.{schema}")
    }

    /// The number of fields in its descriptor. That of an enum type ends before the columns.
    pub(super) fn stored_fields(&self) -> u64 {
        if self.ty().is_enum() { 11 } else { 13 }
    }

    /// Decodes and checks a descriptor.
    pub(super) fn read(bytes: &[u8]) -> Read<Self> {
        let user_type: Self = minicbor::decode(bytes)?;
        if user_type.ty().user_type() != Some(user_type.ty()) {
            return Err(Malformed::message(format!("invalid user type OID {}", user_type.oid)));
        }
        let fields = cbor::array_length(&mut minicbor::Decoder::new(bytes))?;
        ensure(fields >= user_type.stored_fields(), "type has too few fields")?;
        let positions = [0].into_iter().chain(user_type.labels.iter().map(|label| label.position));
        ensure(positions.is_sorted_by(|one, next| one < next), "enum labels are out of order")?;
        Ok(user_type)
    }
}

impl CatalogSnapshot {
    /// Whether any domain exists.
    pub fn has_domains(&self) -> bool {
        self.find(Term::Domain).next().is_some()
    }

    /// A column without a name or constraints, of a domain or of its array type. A domain over an array has no
    /// array type here.
    pub fn domain_column(&self, oid: u32) -> Option<Column> {
        let base = self.user_type_by_oid(TypeId(oid).user_type()?.0)?.base()?;
        let ty = if TypeId(oid).is_array() { base.ty.array()? } else { base.ty };
        Some(Column {
            domain: Some(oid),
            typmod: base.typmod,
            collation: base.collation,
            ..Column::new("", ty)
        })
    }

    /// The domain of the elements, for an array of a domain and for the domains over such an array.
    pub fn element_domain(&self, oid: u32) -> Option<u32> {
        let mut bases = std::iter::successors(Some(oid), |domain| {
            self.user_type_by_oid(*domain)?.base()?.domain
        });
        bases.find_map(|base| Some(TypeId(base).element()?.0))
    }

    /// A type and the types of all its parts, as far as users have defined them.
    pub fn types_within(&self, ty: TypeId) -> Vec<&UserType> {
        let mut found = Map::new();
        let mut pending = vec![ty];
        while let Some(ty) = pending.pop() {
            if let Some(of) = ty.user_type().and_then(|id| self.user_type_by_oid(id.0))
                && found.insert(of.oid, &**of).is_none()
            {
                pending.extend(of.columns.iter().map(Column::declared_type));
            }
        }
        found.into_values().collect()
    }

    /// The types with these OIDs, and those that depend on them, directly or not.
    pub fn types_depending_on(&self, mut pending: Vec<u32>) -> Vec<&UserType> {
        let mut found = Map::new();
        while let Some(oid) = pending.pop() {
            if let Some(of) = self.user_type_by_oid(oid)
                && found.insert(oid, &**of).is_none()
            {
                pending.extend(self.find(Term::DependsOn(oid)));
            }
        }
        found.into_values().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::Object;

    #[test]
    fn the_bytes_are_those_of_the_python_half() {
        let label = |oid, position, text: &str| Label { oid, position, text: text.to_owned() };
        let mood = UserType {
            oid: 20_002,
            version: 3,
            schema: "public".to_owned(),
            name: "mood".to_owned(),
            labels: vec![label(20_004, 1 << 19, "sad"), label(20_005, 1 << 20, "happy")].into(),
            comment: Some("how".to_owned()),
            access: Access::of(20_001),
            ..UserType::default()
        };
        let bytes = Object::from(mood.clone()).encode();
        let hex = bytes.iter().fold(String::new(), |hex, byte| hex + &format!("{byte:02x}"));
        assert_eq!(hex, include_str!("../../../../../tests/unit/catalog/mood.hex").trim());
        for wrong in [
            UserType { oid: 20_003, ..mood.clone() },
            UserType { labels: vec![label(1, 0, "")].into(), ..mood.clone() },
            UserType { labels: vec![label(1, 7, "a"), label(2, 7, "b")].into(), ..mood },
        ] {
            assert!(Object::decode(&Object::from(wrong).encode()).is_err());
        }
    }
}
