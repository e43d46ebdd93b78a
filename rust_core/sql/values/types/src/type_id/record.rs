//! The properties of a type, and the constants and lists that follow from the records in `builtin`.

use phantom_base::release::ReleaseLevel;

use super::{Category, TypeId, builtin_types};

/// A type's default B-tree operator class.
#[derive(Clone, Copy, Debug)]
pub struct OperatorClass {
    /// `pg_opclass.oid`
    pub oid: u32,
    /// `opcname`
    pub name: &'static str,
    /// `opcfamily`
    pub family: u32,
    /// The comparison function that `pg_amproc` lists, or 0.
    pub compare: u32,
}

/// The properties of a type.
#[derive(Clone, Copy)]
#[allow(clippy::struct_excessive_bools, reason = "independent columns of a table")]
pub(super) struct Record {
    pub name: &'static str,
    pub sql_name: &'static str,
    pub category: Category,
    /// `typlen`
    pub length: i16,
    pub element: Option<TypeId>,
    pub array: Option<TypeId>,
    pub subtype: Option<TypeId>,
    pub member: Option<TypeId>,
    pub class: Option<OperatorClass>,
    pub ordered_as: Option<TypeId>,
    pub since: ReleaseLevel,
    pub is_preferred: bool,
    pub has_modifiers: bool,
    pub is_oid_alias: bool,
    pub is_zoned: bool,
    pub is_of_extension: bool,
    pub is_hashable: bool,
    pub has_plain_input: bool,
    pub is_styleless: bool,
    pub is_sent_as_text: bool,
    pub is_packed: bool,
}

const fn base(category: Category, length: i16) -> Record {
    Record {
        name: "",
        sql_name: "",
        category,
        length,
        element: None,
        array: None,
        subtype: None,
        member: None,
        class: None,
        ordered_as: None,
        since: ReleaseLevel(0),
        is_preferred: false,
        has_modifiers: false,
        is_oid_alias: false,
        is_zoned: false,
        is_of_extension: false,
        is_hashable: false,
        has_plain_input: false,
        is_styleless: false,
        is_sent_as_text: false,
        is_packed: false,
    }
}

const fn array_of(element: TypeId) -> Record {
    Record { element: Some(element), ..base(Category::Array, -1) }.ordered_as(TypeId::ANYARRAY)
}

const fn range_of(subtype: TypeId) -> Record {
    Record { subtype: Some(subtype), is_packed: true, ..base(Category::Range, -1) }
        .ordered_as(TypeId::ANYRANGE)
}

const fn multirange_of(range: TypeId) -> Record {
    Record { member: Some(range), is_packed: true, ..base(Category::Range, -1) }
        .ordered_as(TypeId::ANYMULTIRANGE)
}

impl Record {
    /// Sets `typname`, and the name in messages.
    const fn named(self, name: &'static str, sql_name: &'static str) -> Self {
        Self { name, sql_name, ..self }
    }

    /// Overload resolution prefers the type within its category.
    const fn preferred(self) -> Self {
        Self { is_preferred: true, ..self }
    }

    /// The type takes modifiers, which `TypeId::pack_typmod` checks.
    const fn with_modifiers(self) -> Self {
        Self { has_modifiers: true, ..self }
    }

    /// The session's time zone affects how values are read, cast or printed.
    const fn zoned(self) -> Self {
        Self { is_zoned: true, ..self }
    }

    /// See `TypeId::is_hashable`.
    const fn hashed(self) -> Self {
        Self { is_hashable: true, ..self }
    }

    /// See `TypeId::has_plain_input`.
    const fn plain_input(self) -> Self {
        Self { has_plain_input: true, ..self }
    }

    /// See `TypeId::is_styleless`.
    const fn styleless(self) -> Self {
        Self { is_styleless: true, ..self }
    }

    /// See `TypeId::is_sent_as_text`.
    const fn sent_as_text(self) -> Self {
        Self { is_sent_as_text: true, ..self }
    }

    /// The values are OIDs that print as names.
    const fn oid_alias(self) -> Self {
        Self { is_oid_alias: true, ordered_as: Some(TypeId::OID), ..self }
    }

    /// An extension provides the type, so clients look its OID up by name.
    const fn of_extension(self) -> Self {
        Self { is_of_extension: true, ..self }
    }

    /// The type has its own operator class.
    const fn btree(self, oid: u32, name: &'static str, family: u32, compare: u32) -> Self {
        Self { class: Some(OperatorClass { oid, name, family, compare }), ordered_as: None, ..self }
    }

    /// The type uses the operator class of another.
    const fn ordered_as(self, other: TypeId) -> Self {
        Self { ordered_as: Some(other), ..self }
    }

    /// The type is refused until all nodes have a release level.
    #[allow(dead_code, reason = "only the types that the previous release lacks have it")]
    const fn since(self, level: ReleaseLevel) -> Self {
        Self { since: level, ..self }
    }

    /// The record of the array type of `element`, whose record this is.
    const fn of_array(self, element: TypeId) -> Self {
        let Self { since, has_modifiers, is_of_extension, .. } = self;
        Self { since, has_modifiers, is_of_extension, ..array_of(element) }
    }
}

// The names of user-defined types are in the catalog: see `CatalogView::type_name`.
const ROW: Record = base(Category::Composite, -1).named("record", "record");
const ROW_ARRAY: Record = array_of(TypeId::RECORD).named("_record", "record[]");
const ENUM: Record = base(Category::Enum, 4).named("enum", "enum").ordered_as(TypeId::ANYENUM);
const ENUM_ARRAY: Record = array_of(TypeId::ANYENUM).named("_enum", "enum[]");

macro_rules! derive_records {
    ($($ty:ident = $oid:literal $(, $array:ident = $array_oid:literal)?:
       $name:literal, $sql_name:literal, $record:expr $(, forms $forms:path)?;)+) => {
        impl TypeId {
            $(
                #[doc = concat!("`", $sql_name, "`")]
                pub const $ty: Self = Self($oid);
                $(
                    #[doc = concat!("`", $sql_name, "[]`")]
                    pub const $array: Self = Self($array_oid);
                )?
            )+
        }

        /// The built-in types in the order of their records, followed by their array types.
        const LISTED: &[TypeId] = &[$(TypeId::$ty,)+ $($(TypeId::$array,)?)+];

        const fn built_in(ty: TypeId) -> Option<&'static Record> {
            use {Category::*, TypeId as T};
            match ty {
                $(
                    T::$ty => Some(&const {
                        let record = $record.named($name, $sql_name);
                        $(let record = Record { array: Some(T::$array), ..record };)?
                        $(let record = Record { is_packed: !stringify!($forms).is_empty(), ..record };)?
                        record
                    }),
                    $(T::$array => Some(&const {
                        $record.of_array(T::$ty).named(concat!("_", $name), concat!($sql_name, "[]"))
                    }),)?
                )+
                _ => None,
            }
        }
    };
}

builtin_types!(derive_records);

/// The number of pseudo-types.
const PSEUDO_COUNT: usize = {
    let mut count = 0;
    let mut at = 0;
    while at < LISTED.len() {
        count += LISTED[at].is_pseudo() as usize;
        at += 1;
    }
    count
};

/// The pseudo-types, or all others.
const fn select<const COUNT: usize>(is_pseudo: bool) -> [TypeId; COUNT] {
    let mut selected = [TypeId::UNKNOWN; COUNT];
    let mut count = 0;
    let mut at = 0;
    while at < LISTED.len() {
        if LISTED[at].is_pseudo() == is_pseudo {
            selected[count] = LISTED[at];
            count += 1;
        }
        at += 1;
    }
    selected
}

impl TypeId {
    /// All built-in types that values have, except `record`.
    pub const ALL: [Self; LISTED.len() - PSEUDO_COUNT] = select(false);

    /// The pseudo-types that stand for other types. No value has one of these.
    pub const PSEUDO: [Self; PSEUDO_COUNT] = select(true);

    /// The type's record; `None` for a domain or an absent type.
    pub(super) const fn record(self) -> Option<&'static Record> {
        match built_in(self) {
            Some(record) => Some(record),
            None if self.is_domain() => None,
            None if self.is_row() => Some(&ROW),
            None if self.has_rows() => Some(&ROW_ARRAY),
            None if self.is_enum() => Some(&ENUM),
            None if self.is_users_array() => Some(&ENUM_ARRAY),
            None => None,
        }
    }

    /// The feature word that a node needs to handle its values.
    pub fn required_features(self) -> u64 {
        self.record().map_or(0, |record| record.since.bits())
    }

    /// Whether this is a pseudo-type that stands for other types, so that no value has it.
    pub const fn is_pseudo(self) -> bool {
        matches!(built_in(self), Some(Record { category: Category::Pseudo, .. }))
            && self.0 != Self::VOID.0
    }

    /// The types that have their own operator classes, each with its class.
    pub fn operator_classes() -> impl Iterator<Item = (Self, OperatorClass)> {
        LISTED.iter().filter_map(|ty| Some((*ty, ty.record()?.class?)))
    }

    /// The operator class that orders the type. Row types have none here.
    pub fn operator_class(self) -> Option<OperatorClass> {
        self.record()?.ordered_as.unwrap_or(self).record()?.class
    }

    /// The type of a range's bounds; `None` for other types.
    pub fn subtype(self) -> Option<Self> {
        built_in(self)?.subtype
    }

    /// Whether it is a range type.
    pub fn is_range(self) -> bool {
        self.subtype().is_some()
    }

    /// The range type with bounds of this type.
    pub fn range(self) -> Option<Self> {
        LISTED.iter().copied().find(|ty| ty.subtype() == Some(self))
    }

    /// The type of a multirange's ranges; `None` for other types.
    pub fn member_range(self) -> Option<Self> {
        built_in(self)?.member
    }

    /// Whether it is a multirange type.
    pub fn is_multirange(self) -> bool {
        self.member_range().is_some()
    }

    /// The multirange type of this range type.
    pub fn multirange(self) -> Option<Self> {
        LISTED.iter().copied().find(|ty| ty.member_range() == Some(self))
    }

    /// Whether its values, or its elements, have an equality operator.
    pub fn has_equality(self) -> bool {
        !matches!(
            self.element().unwrap_or(self),
            Self::JSON
                | Self::JSONPATH
                | Self::VOID
                | Self::PG_SNAPSHOT
                | Self::TXID_SNAPSHOT
                | Self::REFCURSOR
                | Self::LQUERY
                | Self::LTXTQUERY
        )
    }

    /// Whether its values, or its elements, can be sorted.
    pub fn has_order(self) -> bool {
        self.has_equality() && self.element().unwrap_or(self) != Self::XID
    }

    /// Whether an extension provides it, or its element type.
    pub fn is_of_extension(self) -> bool {
        built_in(self).is_some_and(|record| record.is_of_extension)
    }

    /// Whether its values are `Datum::Packed`, and are not rows.
    pub fn is_packed(self) -> bool {
        built_in(self).is_some_and(|record| record.is_packed)
    }

    /// Whether values are numbers that print as names: OID alias types and enums.
    pub fn is_registered(self) -> bool {
        built_in(self).is_some_and(|record| record.is_oid_alias) || self.is_enum()
    }

    /// Whether the session's time zone affects its values, elements or bounds.
    pub fn is_zoned(self) -> bool {
        built_in(self).is_some_and(|record| {
            record.is_zoned
                || record.element.or(record.subtype).or(record.member).is_some_and(Self::is_zoned)
        })
    }

    /// Whether `PARTITION_HASH` hashes its values as PostgreSQL does.
    pub fn is_hashable(self) -> bool {
        built_in(self).is_some_and(|record| record.is_hashable)
    }

    /// Whether a literal always has the same value, so that a parameter can replace it.
    pub fn has_plain_input(self) -> bool {
        built_in(self).is_some_and(|record| record.has_plain_input)
    }

    /// Whether its text follows neither `DateStyle` nor `TimeZone`, although it is a time.
    pub fn is_styleless(self) -> bool {
        built_in(self).is_some_and(|record| record.is_styleless)
    }

    /// Whether its binary form is text in the client's encoding, after any version byte.
    pub fn is_sent_as_text(self) -> bool {
        built_in(self).is_some_and(|record| record.is_sent_as_text)
    }

    /// Whether the type accepts type modifiers.
    pub fn has_modifiers(self) -> bool {
        built_in(self).is_some_and(|record| record.has_modifiers)
    }
}
