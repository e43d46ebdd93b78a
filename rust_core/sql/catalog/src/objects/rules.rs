//! The indexes and constraints in a table's descriptor.
//!
//! An index is a separate relation, whose entries are written in the same transaction as the row
//! (`docs/internals/catalog.md`).

use minicbor::{Decode, Encode};
use phantom_base::Set;
use phantom_base::cbor::{self, Read, ensure, field, is_default};
use phantom_types::{Datum, TypeId};

use super::IndexKey;
use super::descriptor::{Method, Table};
use super::{Collation, Distribution, Exclusion};

/// An index, which may back a constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Index {
    /// Its OID; never reused.
    pub oid: u32,
    /// The relation number of its entries, in the colocation set of its table.
    pub storage_id: u32,
    /// Its name, which no other relation of the schema has.
    pub name: String,
    /// Its columns in key order.
    pub keys: Vec<IndexKey>,
    /// Whether it is unique. Rows with NULLs are exempt, unless `nulls_are_equal`.
    pub is_unique: bool,
    /// Whether it backs a constraint, and is dropped with it.
    pub is_constraint: bool,
    /// NULLS NOT DISTINCT: two NULLs are equal too.
    pub nulls_are_equal: bool,
    /// The expressions of the keys with column number 0, in key order.
    pub expressions: Vec<KeyExpression>,
    /// The predicate: only rows for which it is true have entries.
    pub condition: Option<Formula>,
    /// Its access method.
    pub method: Method,
    /// The columns of INCLUDE. They are only recorded: entries do not hold them.
    pub included: Vec<u16>,
    /// Set if it backs a deferrable constraint. Its values may repeat until the check, so `is_unique` is false.
    pub deferrable: Option<DeferrableKey>,
    /// Set if it backs an EXCLUDE constraint.
    pub exclusion: Option<Exclusion>,
}

/// A deferrable UNIQUE, PRIMARY KEY or EXCLUDE constraint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeferrableKey {
    /// When it is checked.
    #[n(0)]
    pub deferral: Deferral,
    /// Whether the constraint is a primary key. The rows are still stored under row IDs.
    #[n(1)]
    pub is_primary: bool,
}

impl DeferrableKey {
    /// The key of a constraint, unless that is not deferrable.
    pub fn of(deferral: Deferral, is_primary: bool) -> Option<Self> {
        (deferral != Deferral::Never).then_some(Self { deferral, is_primary })
    }
}

/// A stored expression over the columns of a table, as SQL text in which `$3` is the third column.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Formula {
    /// The fully parenthesized text.
    #[n(0)]
    pub text: String,
    /// The text for display, without redundant parentheses.
    #[n(1)]
    pub shown: String,
}

/// An index key that is an expression.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KeyExpression {
    /// Its column name in the system catalogs.
    #[n(0)]
    pub name: String,
    /// The type of its values.
    #[n(1)]
    pub ty: TypeId,
    /// Their collation.
    #[n(2)]
    pub collation: Collation,
    /// The expression.
    #[n(3)]
    pub formula: Formula,
    /// Whether it is a call, which needs no brackets in an index.
    #[n(4)]
    pub is_call: bool,
}

/// A CHECK constraint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Check {
    /// Its OID; never reused.
    #[n(0)]
    pub oid: u32,
    /// Its name, which no other constraint of the table has.
    #[n(1)]
    pub name: String,
    /// The condition, as SQL text in which `$3` is the third column.
    #[n(2)]
    pub condition: String,
    /// The condition for display, without redundant parentheses.
    #[n(3)]
    pub shown: String,
    /// NOT VALID: older rows may violate it.
    #[cbor(n(4), skip_if = "is_default")]
    pub is_not_valid: bool,
    /// NO INHERIT: children do not get it.
    #[cbor(n(5), skip_if = "is_default")]
    pub is_no_inherit: bool,
    /// The comment on a domain's constraint. A table has its own list of comments.
    #[n(6)]
    pub comment: Option<String>,
}

cbor::record!(Check, 4..);

/// A FOREIGN KEY constraint. Each row has a NULL in one of its columns, or matches a parent row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForeignKey {
    /// Its OID; never reused.
    pub oid: u32,
    /// Its name, which no other constraint of the table has.
    pub name: String,
    /// The columns' numbers.
    pub columns: Vec<u16>,
    /// The OID of the table that is referred to.
    pub parent: u32,
    /// The referenced columns, matching `columns`. They are those of the parent's primary key or of
    /// a unique index, in any order.
    pub parent_columns: Vec<u16>,
    /// ON DELETE.
    pub on_delete: Referential,
    /// ON UPDATE.
    pub on_update: Referential,
    /// The columns that ON DELETE SET NULL or SET DEFAULT changes; empty means all.
    pub set_columns: Vec<u16>,
    /// When it is checked.
    pub deferral: Deferral,
    /// MATCH FULL: a row has NULL in all of its columns, or in none.
    pub is_full: bool,
    /// NOT VALID: older rows may violate it.
    pub is_not_valid: bool,
    /// The sides that DISABLE TRIGGER ALL has turned off.
    pub disabled: DisabledSides,
    /// Set for a *branch*, to its OID in `pg_constraint`. A key to a partitioned table is followed by a branch for each
    /// partition, which shares its `oid`. The key checks new rows, and a branch acts on the changes of its partition.
    pub branch: Option<u32>,
}

/// The sides of a foreign key that are not enforced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DisabledSides {
    /// New rows need no parent.
    pub child: bool,
    /// Changes of the parent leave the referencing rows alone.
    pub parent: bool,
}

/// When a constraint is checked. It is stored as its `flags`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Deferral {
    /// At the end of each statement.
    #[default]
    #[n(0)]
    Never,
    /// DEFERRABLE: at the end of each statement, unless SET CONSTRAINTS defers it.
    #[n(1)]
    Possible,
    /// INITIALLY DEFERRED: at commit, unless SET CONSTRAINTS makes it immediate.
    #[n(3)]
    Initial,
}

/// A COMMENT ON a table or one of its parts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Comment {
    /// The OID of the system catalog that lists the object: `pg_class` or `pg_constraint`.
    #[n(0)]
    pub class: u32,
    /// The object's OID; for a column, that of its table.
    #[n(1)]
    pub oid: u32,
    /// The column's number; 0 for all else.
    #[n(2)]
    pub column: u16,
    /// The text.
    #[n(3)]
    pub text: String,
}

/// The action of a foreign key when a referenced row is deleted or updated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum Referential {
    /// The statement fails if references remain at its end.
    #[default]
    #[n(0)]
    NoAction = 0,
    /// The statement fails.
    #[n(1)]
    Restrict = 1,
    /// The referencing rows are deleted, or get the new values.
    #[n(2)]
    Cascade = 2,
    /// The referencing columns are set to NULL.
    #[n(3)]
    SetNull = 3,
    /// The referencing columns are set to their defaults.
    #[n(4)]
    SetDefault = 4,
}

/// The flag bits of a stored foreign key.
const DEFERRABLE: u8 = 1;
const DEFERRED: u8 = 2;
const FULL: u8 = 4;
const NOT_VALID: u8 = 8;
const CHILD_DISABLED: u8 = 16;
const PARENT_DISABLED: u8 = 32;

impl Deferral {
    /// The deferral that DEFERRABLE and INITIALLY DEFERRED specify.
    pub fn of(is_deferrable: bool, is_deferred: bool) -> Self {
        match (is_deferrable, is_deferred) {
            (false, _) => Self::Never,
            (true, false) => Self::Possible,
            (true, true) => Self::Initial,
        }
    }

    /// Its flag bits. 1: deferrable, 2: initially deferred.
    pub fn flags(self) -> u8 {
        match self {
            Self::Never => 0,
            Self::Possible => DEFERRABLE,
            Self::Initial => DEFERRABLE | DEFERRED,
        }
    }

    /// Its clause in a constraint's definition, with a leading blank.
    pub fn clause(self) -> &'static str {
        match self {
            Self::Never => "",
            Self::Possible => " DEFERRABLE",
            Self::Initial => " DEFERRABLE INITIALLY DEFERRED",
        }
    }

    fn from_flags(flags: u8) -> Self {
        Self::of(flags & DEFERRABLE != 0, flags & DEFERRED != 0)
    }
}

impl Index {
    /// The descriptor of the relation that holds its entries. That relation has no columns.
    pub fn relation(&self, table: &Table) -> Table {
        Table {
            oid: self.oid,
            version: table.version,
            storage_id: self.storage_id,
            colocation: table.colocation,
            schema: table.schema.clone(),
            name: self.name.clone(),
            distribution: Distribution::of_index(self, table),
            ..Table::default()
        }
    }

    /// The numbers of its columns, in key order; 0 is an expression.
    pub fn columns(&self) -> impl Iterator<Item = u16> {
        self.keys.iter().map(|key| key.column)
    }

    /// Its keys in order, each with its expression if it is not a column.
    #[inline]
    pub fn parts(&self) -> impl Iterator<Item = (IndexKey, Option<&KeyExpression>)> {
        let mut expressions = self.expressions.iter();
        self.keys
            .iter()
            .map(move |key| (*key, if key.column == 0 { expressions.next() } else { None }))
    }

    /// The types of its keys.
    pub fn key_types(&self, table: &Table) -> impl Iterator<Item = TypeId> {
        self.parts().filter_map(|(key, expression)| {
            expression
                .map(|expression| expression.ty)
                .or_else(|| Some(table.column(key.column)?.ty))
        })
    }

    /// Whether it has neither expressions nor a predicate.
    pub fn is_plain(&self) -> bool {
        self.expressions.is_empty() && self.condition.is_none()
    }

    /// When its constraint is checked.
    pub fn deferral(&self) -> Deferral {
        self.deferrable.map_or(Deferral::Never, |key| key.deferral)
    }

    /// Whether it backs a deferrable primary key.
    pub fn is_primary(&self) -> bool {
        self.deferrable.is_some_and(|key| key.is_primary)
    }

    /// Whether it is a plain unique index, which a foreign key can reference.
    pub fn is_referenceable(&self) -> bool {
        self.is_unique
            && self.is_plain()
            && self.keys.iter().filter_map(|key| key.collation).all(Collation::is_deterministic)
    }

    /// The numbers of all columns that its keys are made of.
    pub fn key_input_columns(&self) -> Vec<u16> {
        let of_expressions =
            self.expressions.iter().flat_map(|expression| expression.formula.columns());
        self.columns().filter(|column| *column != 0).chain(of_expressions).collect()
    }

    /// The numbers of all columns that its keys and its predicate read.
    pub fn reads(&self) -> Vec<u16> {
        let of_condition = self.condition.iter().flat_map(Formula::columns);
        self.key_input_columns().into_iter().chain(of_condition).collect()
    }

    /// Its key expressions and its predicate.
    pub fn formulas(&self) -> impl Iterator<Item = &Formula> {
        self.expressions.iter().map(|expression| &expression.formula).chain(&self.condition)
    }
}

impl ForeignKey {
    /// Whether a change of its parent stores the referenced keys anew, in the table or in another index.
    pub fn is_moved_by(&self, old: &Table, new: &Table) -> bool {
        let wanted: Set<u16> = self.parent_columns.iter().copied().collect();
        let index = |parent: &Table| {
            if wanted == parent.primary_key.iter().copied().collect() {
                return None;
            }
            let mut unique = parent.indexes.iter().filter(|index| index.is_referenceable());
            unique.find(|index| wanted == index.columns().collect()).map(|index| index.storage_id)
        };
        !old.shares_storage_with(new) || index(old) != index(new)
    }

    /// Whether it has no flags, and no action sets defaults or only some columns.
    pub fn is_plain(&self) -> bool {
        let sets_default = [self.on_delete, self.on_update].contains(&Referential::SetDefault);
        !sets_default && self.set_columns.is_empty() && self.flags() == 0
    }

    /// Its flag bits. 1: deferrable, 2: initially deferred, 4: MATCH FULL, 8: NOT VALID, 16 and 32: disabled on the
    /// child and on the parent.
    pub fn flags(&self) -> u8 {
        let bits = [
            (self.is_full, FULL),
            (self.is_not_valid, NOT_VALID),
            (self.disabled.child, CHILD_DISABLED),
            (self.disabled.parent, PARENT_DISABLED),
        ];
        bits.into_iter()
            .filter(|(is_set, _)| *is_set)
            .fold(self.deferral.flags(), |all, (_, bit)| all | bit)
    }

    /// Whether it looks up the parents of new rows.
    pub fn checks_new_rows(&self) -> bool {
        self.branch.is_none() && !self.disabled.child
    }

    /// The action for a deleted or an updated parent row.
    pub fn action(&self, by_delete: bool) -> Referential {
        if by_delete { self.on_delete } else { self.on_update }
    }

    /// The columns that SET NULL or SET DEFAULT changes, for a deleted or an updated parent row.
    pub fn columns_set(&self, by_delete: bool) -> &[u16] {
        if by_delete && !self.set_columns.is_empty() { &self.set_columns } else { &self.columns }
    }

    /// A row's values in the referencing columns.
    #[inline]
    pub fn values<'r>(&self, row: &'r [Datum]) -> Vec<&'r Datum> {
        let value = |column: &u16| row.get(usize::from(*column) - 1);
        self.columns.iter().filter_map(value).collect()
    }

    /// Whether a row violates MATCH FULL, by having NULL in only some of the columns.
    #[inline]
    pub fn refuses_nulls(&self, row: &[Datum]) -> bool {
        let nulls = || self.values(row).into_iter().filter(|value| value.is_null()).count();
        self.is_full && (1..self.columns.len()).contains(&nulls())
    }
}

/// The stored form of an index.
#[derive(Encode, Decode)]
struct StoredIndex {
    #[n(0)]
    oid: u32,
    #[n(1)]
    storage_id: u32,
    #[n(2)]
    name: String,
    /// The column and `IndexKey::flags` of each key.
    #[n(3)]
    keys: Vec<(u16, u8)>,
    #[n(4)]
    is_unique: bool,
    #[n(5)]
    is_constraint: bool,
    #[n(6)]
    nulls_are_equal: bool,
    #[cbor(n(7), with = "field", skip_if = "is_default")]
    expressions: Vec<KeyExpression>,
    #[expect(clippy::option_option, reason = "a null follows expressions without a predicate")]
    #[n(8)]
    condition: Option<Option<Formula>>,
    #[cbor(n(9), skip_if = "is_default")]
    method: Method,
    #[cbor(n(10), skip_if = "is_default")]
    included: Vec<u16>,
    #[cbor(n(11), with = "field")]
    deferrable: Option<DeferrableKey>,
    #[cbor(n(12), skip_if = "has_no_collation")]
    collations: Vec<Option<Collation>>,
    /// `Exclusion::numbers`.
    #[n(13)]
    exclusion: Option<Vec<u8>>,
}

cbor::converted!(Index as StoredIndex, StoredIndex::of, StoredIndex::into_index, 7 | 9..);

fn has_no_collation(collations: &[Option<Collation>]) -> bool {
    collations.iter().all(Option::is_none)
}

impl StoredIndex {
    fn of(index: &Index) -> Self {
        Self {
            oid: index.oid,
            storage_id: index.storage_id,
            name: index.name.clone(),
            keys: index.keys.iter().map(|key| (key.column, key.flags())).collect(),
            is_unique: index.is_unique,
            is_constraint: index.is_constraint,
            nulls_are_equal: index.nulls_are_equal,
            expressions: index.expressions.clone(),
            condition: (!index.is_plain()).then(|| index.condition.clone()),
            method: index.method.clone(),
            included: index.included.clone(),
            deferrable: index.deferrable,
            collations: index.keys.iter().map(|key| key.collation).collect(),
            exclusion: index.exclusion.as_ref().map(Exclusion::numbers),
        }
    }

    fn into_index(self) -> Read<Index> {
        let count = self.keys.len();
        let expressions = self.keys.iter().filter(|(column, _)| *column == 0).count();
        ensure(expressions == self.expressions.len(), "index has the wrong number of expressions")?;
        let classes = self.method.inverted().map_or(count, |inverted| inverted.classes.len());
        ensure(classes == count, "index has the wrong number of operator classes")?;

        let mut collations = self.collations.into_iter();
        let key = |(column, flags)| IndexKey {
            collation: collations.next().flatten(),
            ..IndexKey::with_flags(column, flags)
        };
        Ok(Index {
            oid: self.oid,
            storage_id: self.storage_id,
            name: self.name,
            keys: self.keys.into_iter().map(key).collect(),
            is_unique: self.is_unique,
            is_constraint: self.is_constraint,
            nulls_are_equal: self.nulls_are_equal,
            expressions: self.expressions,
            condition: self.condition.flatten(),
            method: self.method,
            included: self.included,
            deferrable: self.deferrable,
            exclusion: self
                .exclusion
                .map(|numbers| Exclusion::read(&numbers, count))
                .transpose()?,
        })
    }
}

/// The stored form of a foreign key.
#[derive(Encode, Decode)]
struct StoredForeignKey {
    #[n(0)]
    oid: u32,
    #[n(1)]
    name: String,
    #[n(2)]
    columns: Vec<u16>,
    #[n(3)]
    parent: u32,
    #[n(4)]
    parent_columns: Vec<u16>,
    #[n(5)]
    on_delete: Referential,
    #[n(6)]
    on_update: Referential,
    #[cbor(n(7), skip_if = "is_default")]
    set_columns: Vec<u16>,
    #[cbor(n(8), skip_if = "is_default")]
    flags: u8,
    #[n(9)]
    branch: Option<u32>,
}

cbor::converted!(
    ForeignKey as StoredForeignKey,
    StoredForeignKey::of,
    StoredForeignKey::into_key,
    7..
);

impl StoredForeignKey {
    fn of(key: &ForeignKey) -> Self {
        Self {
            oid: key.oid,
            name: key.name.clone(),
            columns: key.columns.clone(),
            parent: key.parent,
            parent_columns: key.parent_columns.clone(),
            on_delete: key.on_delete,
            on_update: key.on_update,
            set_columns: key.set_columns.clone(),
            flags: key.flags(),
            branch: key.branch,
        }
    }

    fn into_key(self) -> Read<ForeignKey> {
        ensure(
            self.columns.len() == self.parent_columns.len(),
            "foreign key column counts differ",
        )?;
        let has = |flag: u8| self.flags & flag != 0;
        Ok(ForeignKey {
            oid: self.oid,
            name: self.name,
            columns: self.columns,
            parent: self.parent,
            parent_columns: self.parent_columns,
            on_delete: self.on_delete,
            on_update: self.on_update,
            set_columns: self.set_columns,
            deferral: Deferral::from_flags(self.flags),
            is_full: has(FULL),
            is_not_valid: has(NOT_VALID),
            disabled: DisabledSides { child: has(CHILD_DISABLED), parent: has(PARENT_DISABLED) },
            branch: self.branch,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_encoded_by_python_round_trip() {
        let golden = include_str!("../../../../../tests/unit/catalog/flights_with_constraints.hex");
        let byte = |at| u8::from_str_radix(&golden[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..golden.trim().len()).step_by(2).map(byte).collect();
        let table = Table::decode(&bytes).unwrap();
        let key = &table.foreign_keys[0];
        assert_eq!((&*key.set_columns, key.deferral), (&[1][..], Deferral::Initial));
        assert!(key.is_full && key.is_not_valid && table.checks[0].is_not_valid);
        assert_eq!(table.encode(), bytes);
    }
}
