//! The types that clients see where values have a plainer one: arrays of domains, domains in rows, and the row
//! types of tables.
//!
//! The binary format of an array or a row names the types of its parts, and drivers compare those with the catalog.

use phantom_base::Map;
use phantom_catalog::{CatalogSnapshot, Column};
use phantom_types::{TypeId, row_array};

use super::{Prepared, ResultColumn};

/// The OIDs of a type's parts.
#[derive(Debug, PartialEq, Eq)]
enum TypeParts {
    Base(u32),
    Element(u32),
    Fields(Vec<u32>),
}

/// The type of a result column.
#[derive(Debug, PartialEq, Eq)]
pub struct DescribedType {
    oid: u32,
    /// The parts of that type, and of all types within it.
    parts: Map<u32, TypeParts>,
}

/// The domain of a parameter, or the array type of one.
#[derive(Clone, Copy, Debug)]
pub struct ParameterDomain {
    /// The type's OID.
    pub oid: u32,
    /// Whether the client has declared it. Otherwise the parameter's first use implies it.
    pub is_declared: bool,
}

fn parts_of(catalog: &CatalogSnapshot, oid: u32) -> Option<TypeParts> {
    let type_of = |column: &Column| column.declared_type().shown_oid();
    let fields = |columns: &[Column]| {
        TypeParts::Fields(columns.iter().filter(|column| !column.is_dropped).map(type_of).collect())
    };
    TypeId(oid).user_type()?;
    if let Some(table) = catalog.table_by_oid(oid) {
        return Some(fields(&table.columns));
    }
    if let Some(element) =
        row_array::element(oid).or(TypeId(oid).element().map(|element| element.0))
    {
        return Some(TypeParts::Element(element));
    }
    let ty = catalog.user_type_by_oid(oid).filter(|ty| !ty.ty().is_enum())?;
    Some(ty.base().map_or_else(|| fields(&ty.columns), |base| TypeParts::Base(type_of(base))))
}

/// The bytes of a value that have not been read yet.
struct Rest<'b>(&'b mut [u8]);

impl Rest<'_> {
    /// Splits off four bytes.
    fn word(&mut self) -> Option<&mut [u8; 4]> {
        self.0.split_off_mut(..4)?.try_into().ok()
    }
}

impl DescribedType {
    /// Describes values that are represented as `value_type`; `None` if that type describes them already.
    pub fn of(catalog: &CatalogSnapshot, mut oid: u32, value_type: TypeId) -> Option<Self> {
        // PostgreSQL describes a domain itself by its base type.
        while let Some(TypeParts::Base(base)) = parts_of(catalog, oid) {
            oid = base;
        }
        TypeId(oid).user_type()?;

        let mut parts = Map::new();
        let mut pending = vec![oid];
        while let Some(next) = pending.pop() {
            if !parts.contains_key(&next)
                && let Some(found) = parts_of(catalog, next)
            {
                match &found {
                    TypeParts::Base(part) | TypeParts::Element(part) => pending.push(*part),
                    TypeParts::Fields(fields) => pending.extend(fields),
                }
                parts.insert(next, found);
            }
        }
        let has_domain = parts.values().any(|type_parts| matches!(type_parts, TypeParts::Base(_)));
        (has_domain || oid != value_type.0).then_some(Self { oid, parts })
    }

    /// Writes the types of its parts into a value in the binary format.
    pub fn relabel(&self, value: &mut [u8]) {
        self.relabel_as(self.oid, value);
    }

    /// Stops at the end of the bytes, of which NULL has none.
    fn relabel_as(&self, oid: u32, value: &mut [u8]) -> Option<()> {
        let rest = &mut Rest(value);
        match self.parts.get(&oid)? {
            TypeParts::Base(base) => self.relabel_as(*base, rest.0),
            TypeParts::Element(element) => {
                let dimensions = u32::from_be_bytes(*rest.word()?) as usize;
                let _has_nulls = rest.word()?;
                *rest.word()? = element.to_be_bytes();
                let _bounds = rest.0.split_off_mut(..8 * dimensions)?;
                loop {
                    self.relabel_next(*element, rest)?;
                }
            }
            TypeParts::Fields(fields) => {
                let _count = rest.word()?;
                fields.iter().try_for_each(|field| {
                    *rest.word()? = field.to_be_bytes();
                    self.relabel_next(*field, rest)
                })
            }
        }
    }

    /// Splits off a part with its length.
    fn relabel_next(&self, oid: u32, rest: &mut Rest<'_>) -> Option<()> {
        let length = usize::try_from(i32::from_be_bytes(*rest.word()?)).unwrap_or(0);
        self.relabel_as(oid, rest.0.split_off_mut(..length)?);
        Some(())
    }
}

impl ResultColumn {
    /// The OID and the modifier of its type in RowDescription.
    pub fn described_type(&self) -> (u32, i32) {
        match &self.described {
            Some(described) => (described.oid, phantom_types::NO_TYPMOD),
            None => (self.ty.shown_oid(), self.typmod),
        }
    }
}

impl Prepared {
    /// The OIDs of ParameterDescription.
    pub fn described_parameters(&self) -> Vec<u32> {
        let types = self.parameters.iter().enumerate();
        types
            .map(|(at, ty)| {
                self.parameter_domains.get(&at).map_or(ty.shown_oid(), |domain| domain.oid)
            })
            .collect()
    }
}
