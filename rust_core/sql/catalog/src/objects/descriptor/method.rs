//! The access methods of indexes, and the options of inverted ones (`docs/internals/inverted.md`).

use std::borrow::Cow;

use phantom_base::cbor::{self, Malformed};
use phantom_base::{Error, sqlstate};
use phantom_functions::builtins::extensions::{BLOOM_MARKER, BTREE_GIN_MARKER, BTREE_GIST_MARKER};
use phantom_functions::inverted::{Class, VERSION};
use phantom_types::TypeId;

use super::{Hnsw, Table};
use crate::objects::{CatalogSnapshot, Index};

/// The number of the first kind of inverted index, in a descriptor. Lower ones are of `hnsw`.
const FIRST_KIND: u8 = 64;

/// How an index is organised.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Method {
    /// One entry for each row, ordered by the keys.
    #[default]
    BTree,
    /// No entries: replicas derive a graph from the rows.
    Hnsw(Hnsw),
    /// One entry for each item of each key.
    Inverted(Inverted),
}

/// The options of an inverted index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inverted {
    /// The access method that it was declared with.
    pub kind: Kind,
    /// The operator class that each key names. A default one follows the type of its key.
    pub classes: Vec<Option<NamedClass>>,
}

/// The access methods that build an inverted index. They differ only in their operator classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// `gin`
    Gin,
    /// `gist`
    Gist,
    /// `hash`
    Hash,
    /// `brin`
    Brin,
    /// `bloom`, which an extension adds
    Bloom,
}

/// An operator class that is not the default of its type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamedClass {
    /// `jsonb_path_ops`
    JsonbPath = 1,
    /// `gin_trgm_ops` or `gist_trgm_ops`
    Trigram = 2,
    /// `inet_ops` of `gist`
    Network = 3,
}

impl NamedClass {
    /// All of them.
    pub const ALL: [Self; 3] = [Self::JsonbPath, Self::Trigram, Self::Network];

    /// Its name; `None` if the access method lacks it.
    pub fn name(self, kind: Kind) -> Option<&'static str> {
        match (self, kind) {
            (Self::JsonbPath, Kind::Gin) => Some("jsonb_path_ops"),
            (Self::Trigram, Kind::Gin) => Some("gin_trgm_ops"),
            (Self::Trigram, Kind::Gist) => Some("gist_trgm_ops"),
            (Self::Network, Kind::Gist) => Some("inet_ops"),
            _ => None,
        }
    }

    /// The type that it indexes, and its implementation.
    pub fn facts(self) -> (TypeId, Class) {
        match self {
            Self::JsonbPath => (TypeId::JSONB, Class::JsonbPath),
            Self::Trigram => (TypeId::TEXT, Class::Trigram),
            Self::Network => (TypeId::INET, Class::Network),
        }
    }
}

impl Kind {
    /// All of them.
    pub const ALL: [Self; 5] = [Self::Gin, Self::Gist, Self::Hash, Self::Brin, Self::Bloom];

    /// The index methods that a database has.
    pub fn all_in(catalog: &CatalogSnapshot) -> impl Iterator<Item = Self> {
        Self::ALL
            .into_iter()
            .filter(|kind| *kind != Self::Bloom || catalog.has_schema(BLOOM_MARKER))
    }

    /// The name of the access method.
    pub fn name(self) -> &'static str {
        ["gin", "gist", "hash", "brin", "bloom"][self as usize]
    }

    /// The OID of the access method.
    pub fn oid(self) -> u32 {
        [2742, 783, 405, 3580, 9457][self as usize]
    }

    /// The default operator class of a type.
    pub fn default_class(self, ty: TypeId) -> Option<Class> {
        match (self, ty) {
            (Self::Bloom, _) => {
                matches!(ty, TypeId::INT4 | TypeId::TEXT | TypeId::VARCHAR).then_some(Class::Value)
            }
            _ if !ty.has_equality() || ty == TypeId::UNKNOWN => None,
            _ if !ty.has_order() => (self == Self::Hash).then_some(Class::Value),
            _ if ty.is_multirange() => {
                matches!(self, Self::Gist | Self::Hash).then_some(Class::Value)
            }
            (Self::Gin, TypeId::JSONB) | (Self::Gin | Self::Gist, TypeId::HSTORE) => {
                Some(Class::Jsonb)
            }
            _ if ty.is_range() => (self != Self::Gin).then_some(Class::Value),
            (Self::Gin | Self::Gist, TypeId::TSVECTOR) => Some(Class::Lexeme),
            (Self::Gist, TypeId::LTREE) => Some(Class::Path),
            (Self::Gist, TypeId::JSONB | TypeId::CITEXT | TypeId::TID | TypeId::XID8)
            | (Self::Brin, TypeId::BOOL | TypeId::JSONB | TypeId::MONEY | TypeId::XID8)
            | (Self::Gin, TypeId::TID | TypeId::XID8)
            | (_, TypeId::TSVECTOR | TypeId::TSQUERY | TypeId::LTREE)
            | (Self::Hash, TypeId::BIT | TypeId::VARBIT | TypeId::MONEY) => None,
            (Self::Gin, _) if ty.is_array() => Some(Class::Array),
            (Self::Brin, _) if ty.is_array() || ty.is_enum() => None,
            (Self::Gist, _) if ty.is_array() || ty.is_row() => None,
            _ => (!ty.has_vectors()).then_some(Class::Value),
        }
    }

    /// The marker of the extension that adds the default class of a type.
    pub fn extension_for(self, ty: TypeId) -> Option<&'static str> {
        match (self, self.default_class(ty)?) {
            (Self::Bloom, _) => Some(BLOOM_MARKER),
            (Self::Gin, Class::Value) => Some(BTREE_GIN_MARKER),
            (Self::Gist, Class::Value) if !ty.is_range() && !ty.is_multirange() => {
                Some(BTREE_GIST_MARKER)
            }
            _ => None,
        }
    }

    /// The operator class of a key of this type.
    ///
    /// # Errors
    /// `42704` if the type has no default class, `42804` if the named class takes another type.
    pub fn class(self, named: Option<NamedClass>, ty: TypeId) -> Result<Class, Error> {
        let Some(named) = named else {
            return self.default_class(ty).ok_or_else(|| self.lacks_default_class(ty));
        };
        let (taken, class) = named.facts();
        if ty == taken
            || matches!((ty, taken), (TypeId::VARCHAR, TypeId::TEXT) | (TypeId::CIDR, TypeId::INET))
        {
            return Ok(class);
        }
        Err(class_refuses(named.name(self).unwrap_or_default(), ty))
    }

    /// The error for a key whose type has no default operator class.
    pub fn lacks_default_class(self, ty: TypeId) -> Error {
        let (ty, method) = (ty.sql_name(), self.name());
        let message =
            format!("data type {ty} has no default operator class for access method \"{method}\"");
        Error::new(sqlstate::UNDEFINED_OBJECT, message).with_hint(
            "Name a class, such as gin_trgm_ops. For scalars, CREATE EXTENSION btree_gin or btree_gist.",
        )
    }
}

/// The error for an operator class that is named for a key of another type.
pub fn class_refuses(class: &str, ty: TypeId) -> Error {
    let message = format!("operator class \"{class}\" does not accept data type {}", ty.sql_name());
    Error::new(sqlstate::DATATYPE_MISMATCH, message)
}

impl Method {
    /// Its options, if it is `hnsw` or `ivfflat`.
    pub fn hnsw(&self) -> Option<Hnsw> {
        if let Self::Hnsw(hnsw) = self { Some(*hnsw) } else { None }
    }

    /// Its options, if it is inverted.
    pub fn inverted(&self) -> Option<&Inverted> {
        if let Self::Inverted(inverted) = self { Some(inverted) } else { None }
    }

    /// Whether statements write its entries with their rows.
    pub fn has_entries(&self) -> bool {
        !matches!(self, Self::Hnsw(_))
    }

    /// Whether each row has one entry, which begins with the values of the keys.
    pub fn is_ordered(&self) -> bool {
        matches!(self, Self::BTree)
    }

    /// The stored form: null for a B-tree, the options of `hnsw`, or [kind, version of the items, class..].
    fn numbers(&self) -> Option<Vec<Option<u16>>> {
        match self {
            Self::BTree => None,
            Self::Hnsw(hnsw) => Some(hnsw.numbers()),
            Self::Inverted(Inverted { kind, classes }) => {
                let classes = classes.iter().map(|class| class.map_or(0, |class| class as u8));
                let head = [FIRST_KIND + *kind as u8, VERSION];
                Some(head.into_iter().chain(classes).map(|number| Some(number.into())).collect())
            }
        }
    }

    /// Reads the stored form of any method but the B-tree.
    fn of_numbers(numbers: &[Option<u16>]) -> Option<Self> {
        if (*numbers.first()?)? < FIRST_KIND.into() {
            return Hnsw::of_numbers(numbers).map(Self::Hnsw);
        }
        let byte = |number: &Option<u16>| u8::try_from((*number)?).ok();
        let bytes: Vec<u8> = numbers.iter().map(byte).collect::<Option<_>>()?;
        let [kind, VERSION, classes @ ..] = bytes.as_slice() else { return None };
        let kind = *Kind::ALL.get(usize::from(kind - FIRST_KIND))?;
        let class = |number: &u8| match number {
            0 => Some(None),
            _ => NamedClass::ALL.into_iter().find(|class| *class as u8 == *number).map(Some),
        };
        let classes = classes.iter().map(class).collect::<Option<_>>()?;
        Some(Self::Inverted(Inverted { kind, classes }))
    }
}

cbor::converted!(Method as Option<Vec<Option<u16>>>, Method::numbers, |numbers| {
    let method = numbers.map_or(Some(Method::BTree), |numbers| Method::of_numbers(&numbers));
    method.ok_or_else(|| Malformed::message("an index method of another release"))
});

impl Index {
    /// The access method that it was declared with.
    pub fn declared_method(&self, table: &Table) -> Cow<'_, Method> {
        let Some((exclusion, kind)) =
            self.exclusion.as_ref().and_then(|exclusion| Some((exclusion, exclusion.method?)))
        else {
            return Cow::Borrowed(&self.method);
        };
        let class = |ty| {
            let is_network = kind == Kind::Gist && [TypeId::INET, TypeId::CIDR].contains(&ty);
            is_network.then_some(NamedClass::Network)
        };
        let classes = exclusion.as_declared(self.key_types(table).map(class));
        Cow::Owned(Method::Inverted(Inverted { kind, classes }))
    }

    /// The operator class of each key; empty unless the index is inverted.
    ///
    /// # Errors
    /// Errors from `Kind::class`. A stored descriptor has none.
    pub fn classes(&self, table: &Table) -> Result<Vec<Class>, Error> {
        let Some(Inverted { kind, classes }) = self.method.inverted() else {
            return Ok(Vec::new());
        };
        classes
            .iter()
            .zip(self.key_types(table))
            .map(|(named, ty)| kind.class(*named, ty))
            .collect()
    }
}

impl Table {
    /// Whether it has an inverted index.
    pub fn has_inverted(&self) -> bool {
        self.indexes.iter().any(|index| index.method.inverted().is_some())
    }

    /// Whether an index has a default class that the extension with this marker adds.
    pub fn uses_classes_of(&self, marker: &str) -> bool {
        self.indexes.iter().any(|index| {
            let method = index.declared_method(self);
            let Some(Inverted { kind, classes }) = method.inverted() else { return false };
            let mut keys = classes.iter().zip(index.as_declared(index.key_types(self)));
            keys.any(|(named, ty)| named.is_none() && kind.extension_for(ty) == Some(marker))
        })
    }

    /// The feature word that the types of its columns and index keys need.
    pub fn additions(&self) -> u64 {
        let expressions = self.indexes.iter().flat_map(|index| &index.expressions);
        let types = self
            .columns
            .iter()
            .map(|column| column.ty)
            .chain(expressions.map(|expression| expression.ty));
        types.fold(0, |bits, ty| bits | ty.required_features())
    }

    /// Checks that the columns of its indexes fit their methods, as they may not after ALTER COLUMN.
    ///
    /// # Errors
    /// Errors from `Hnsw::check_column` and `Kind::class`.
    pub fn check_methods(&self) -> Result<(), Error> {
        self.indexes.iter().try_for_each(|index| index.classes(self).map(drop))?;
        self.indexes.iter().try_for_each(|index| index.check_exclusion(self))?;
        if self.is_split() && !self.may_split() {
            return Err(Error::unsupported(format!(
                "a search index on \"{}\", which has split shards,",
                self.name
            )));
        }
        self.check_hnsw()
    }
}
