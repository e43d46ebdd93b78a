//! The indexes and constraints in a table's descriptor.
//!
//! An index is a separate relation, whose entries are written in the same transaction as the row
//! (`docs/internals/catalog.md`).

use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::Set;
use phantom_types::{Datum, TypeId};

use super::IndexKey;
use super::codec::type_oid;
use super::descriptor::{Method, Table, counted, skip};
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
    /// Whether it is a primary key. The rows are still stored under hidden keys.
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
    #[cbor(n(1), with = "type_oid")]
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Check {
    /// Its OID; never reused.
    pub oid: u32,
    /// Its name, which no other constraint of the table has.
    pub name: String,
    /// The condition, as SQL text in which `$3` is the third column.
    pub condition: String,
    /// The condition for display, without redundant parentheses.
    pub shown: String,
    /// NOT VALID: older rows may violate it.
    pub is_not_valid: bool,
    /// NO INHERIT: children do not get it.
    pub is_no_inherit: bool,
    /// The comment on a domain's constraint. A table has its own list of comments.
    pub comment: Option<String>,
}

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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Referential {
    /// The statement fails if references remain at its end.
    #[default]
    NoAction = 0,
    /// The statement fails.
    Restrict = 1,
    /// The referencing rows are deleted, or get the new values.
    Cascade = 2,
    /// The referencing columns are set to NULL.
    SetNull = 3,
    /// The referencing columns are set to their defaults.
    SetDefault = 4,
}

impl Referential {
    const ALL: [Self; 5] =
        [Self::NoAction, Self::Restrict, Self::Cascade, Self::SetNull, Self::SetDefault];

    fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let number = usize::from(input.u8()?);
        Self::ALL
            .get(number)
            .copied()
            .ok_or_else(|| DecodeError::message("unknown referential action"))
    }
}

type Written<W> = Result<(), EncodeError<<W as Write>::Error>>;

/// The flag bits of a stored foreign key.
const DEFERRABLE: u8 = 1;
const DEFERRED: u8 = 2;
const FULL: u8 = 4;
const UNPROVEN: u8 = 8;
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
            expression.map(|it| it.ty).or_else(|| Some(table.column(key.column)?.ty))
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
    pub fn keeps_columns(&self) -> bool {
        self.is_unique
            && self.is_plain()
            && self.keys.iter().filter_map(|it| it.collation).all(Collation::is_deterministic)
    }

    /// The numbers of all columns that its keys are made of.
    pub fn looked_up(&self) -> Vec<u16> {
        let of_expressions = self.expressions.iter().flat_map(|it| it.formula.columns());
        self.columns().filter(|column| *column != 0).chain(of_expressions).collect()
    }

    /// The numbers of all columns that its keys and its predicate read.
    pub fn reads(&self) -> Vec<u16> {
        let of_condition = self.condition.iter().flat_map(Formula::columns);
        self.looked_up().into_iter().chain(of_condition).collect()
    }

    /// Its key expressions and its predicate.
    pub fn formulas(&self) -> impl Iterator<Item = &Formula> {
        self.expressions.iter().map(|expression| &expression.formula).chain(&self.condition)
    }

    /// Writes [oid, storage id, name, [[column, flags]..], unique, constraint, nulls are equal], and if it is
    /// not plain [expression..] and its condition or null, then its method (`Method::write`),
    /// the columns of INCLUDE, its `DeferrableKey`, the collation or null of each key, and its `Exclusion`.
    ///
    /// # Errors
    /// Errors from the encoder.
    pub fn write<W: Write>(&self, out: &mut Encoder<W>) -> Written<W> {
        let optional = [
            !self.method.is_ordered(),
            !self.included.is_empty(),
            self.deferrable.is_some(),
            self.keys.iter().any(|it| it.collation.is_some()),
            self.exclusion.is_some(),
        ];
        let more = optional.iter().rposition(|is_set| *is_set).map_or(0, |at| at as u64 + 1);
        let is_short = self.is_plain() && more == 0;
        out.array(if is_short { 7 } else { 9 + more })?;
        out.u32(self.oid)?.u32(self.storage_id)?.str(&self.name)?;
        out.array(self.keys.len() as u64)?;
        for key in &self.keys {
            out.array(2)?.u16(key.column)?.u8(key.flags())?;
        }
        out.bool(self.is_unique)?.bool(self.is_constraint)?.bool(self.nulls_are_equal)?;
        if !is_short {
            write_formulas(&self.expressions, self.condition.as_ref(), out)?;
        }
        if more > 0 {
            self.method.write(out)?;
        }
        if more > 1 {
            out.encode(&self.included)?;
        }
        if more > 2 {
            out.encode(self.deferrable)?;
        }
        if more > 3 {
            out.encode(self.keys.iter().map(|it| it.collation).collect::<Vec<_>>())?;
        }
        if let Some(exclusion) = &self.exclusion {
            out.encode(exclusion.numbers())?;
        }
        Ok(())
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let (oid, storage_id, name) = (input.u32()?, input.u32()?, input.str()?.to_owned());
        let mut keys = Vec::new();
        for _ in 0..counted(input)? {
            let fields = counted(input)?;
            let (column, flags) = (input.u16()?, input.u8()?);
            skip(input, fields, 2)?;
            keys.push(IndexKey::with_flags(column, flags));
        }
        let (is_unique, is_constraint) = (input.bool()?, input.bool()?);
        let nulls_are_equal = input.bool()?;
        let (mut expressions, mut condition) = (Vec::<KeyExpression>::new(), None);
        if fields > 7 {
            expressions = input.decode()?;
            condition = input.decode()?;
        }
        if keys.iter().filter(|key| key.column == 0).count() != expressions.len() {
            return Err(DecodeError::message("index has the wrong number of expressions"));
        }
        let method = if fields > 9 { Method::read(input, keys.len())? } else { Method::BTree };
        let included = if fields > 10 { input.decode()? } else { Vec::new() };
        let deferrable = if fields > 11 { input.decode()? } else { None };
        let collations: Vec<_> = if fields > 12 { input.decode()? } else { Vec::new() };
        for (key, collation) in keys.iter_mut().zip(collations) {
            key.collation = collation;
        }
        let numbers: Option<Vec<u8>> = if fields > 13 { input.decode()? } else { None };
        let exclusion = numbers.map(|it| Exclusion::read(&it, keys.len())).transpose()?;
        skip(input, fields, 14)?;
        let index = Self { oid, storage_id, name, keys, is_unique, method, ..Self::default() };
        Ok(Self {
            is_constraint,
            nulls_are_equal,
            expressions,
            condition,
            included,
            deferrable,
            exclusion,
            ..index
        })
    }
}

/// Writes the key expressions of an index as an array, then its predicate or null.
///
/// # Errors
/// Errors from the encoder.
fn write_formulas<W: Write>(
    expressions: &[KeyExpression],
    condition: Option<&Formula>,
    out: &mut Encoder<W>,
) -> Written<W> {
    out.encode(expressions)?.encode(condition).map(drop)
}

impl Check {
    /// Writes [oid, name, condition, condition as it is shown], then NOT VALID, NO INHERIT and the comment, up to the last that is set.
    ///
    /// # Errors
    /// Errors from the encoder.
    pub fn write<W: Write>(&self, out: &mut Encoder<W>) -> Written<W> {
        let flags = [self.is_not_valid, self.is_no_inherit, self.comment.is_some()];
        let count = flags.iter().rposition(|it| *it).map_or(0, |last| last + 1);
        out.array(4 + count as u64)?.u32(self.oid)?.str(&self.name)?;
        out.str(&self.condition)?.str(&self.shown)?;
        flags[..count.min(2)].iter().try_for_each(|flag| out.bool(*flag).map(drop))?;
        self.comment.iter().try_for_each(|text| out.str(text).map(drop))
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let (oid, name) = (input.u32()?, input.str()?.to_owned());
        let (condition, shown) = (input.str()?.to_owned(), input.str()?.to_owned());
        let is_not_valid = fields > 4 && input.bool()?;
        let is_no_inherit = fields > 5 && input.bool()?;
        let comment = if fields > 6 { input.decode()? } else { None };
        skip(input, fields, 7)?;
        Ok(Self { oid, name, condition, shown, is_not_valid, is_no_inherit, comment })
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
            let mut unique = parent.indexes.iter().filter(|it| it.keeps_columns());
            unique.find(|it| wanted == it.columns().collect()).map(|it| it.storage_id)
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
            (self.is_not_valid, UNPROVEN),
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

    /// Writes [oid, name, columns, parent, parent columns, on delete, on update], then
    /// `set_columns`, the flags and `branch` if they are needed.
    ///
    /// # Errors
    /// Errors from the encoder.
    pub fn write<W: Write>(&self, out: &mut Encoder<W>) -> Written<W> {
        let fields = match (self.flags(), self.set_columns.as_slice()) {
            _ if self.branch.is_some() => 10,
            (0, []) => 7,
            (0, _) => 8,
            _ => 9,
        };
        out.array(fields)?.u32(self.oid)?.str(&self.name)?;
        write_numbers(&self.columns, out)?;
        out.u32(self.parent)?;
        write_numbers(&self.parent_columns, out)?;
        out.u8(self.on_delete as u8)?.u8(self.on_update as u8)?;
        if fields > 7 {
            write_numbers(&self.set_columns, out)?;
        }
        if fields > 8 {
            out.u8(self.flags())?;
        }
        self.branch.map_or(Ok(()), |oid| out.u32(oid).map(drop))
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let (oid, name) = (input.u32()?, input.str()?.to_owned());
        let columns = read_numbers(input)?;
        let (parent, parent_columns) = (input.u32()?, read_numbers(input)?);
        let (on_delete, on_update) = (Referential::read(input)?, Referential::read(input)?);
        let set_columns = if fields > 7 { read_numbers(input)? } else { Vec::new() };
        let flags = if fields > 8 { input.u8()? } else { 0 };
        let branch = if fields > 9 { input.decode()? } else { None };
        skip(input, fields, 10)?;
        if columns.len() != parent_columns.len() {
            return Err(DecodeError::message("foreign key column counts differ"));
        }
        let key = Self { oid, name, columns, parent, parent_columns, on_delete, ..Self::default() };
        let (deferral, is_full) = (Deferral::from_flags(flags), flags & FULL != 0);
        let is_not_valid = flags & UNPROVEN != 0;
        let disabled = DisabledSides {
            child: flags & CHILD_DISABLED != 0,
            parent: flags & PARENT_DISABLED != 0,
        };
        Ok(Self {
            on_update,
            set_columns,
            deferral,
            is_full,
            is_not_valid,
            disabled,
            branch,
            ..key
        })
    }
}

fn write_numbers<W: Write>(numbers: &[u16], out: &mut Encoder<W>) -> Written<W> {
    out.array(numbers.len() as u64)?;
    for number in numbers {
        out.u16(*number)?;
    }
    Ok(())
}

fn read_numbers(input: &mut Decoder<'_>) -> Result<Vec<u16>, DecodeError> {
    (0..counted(input)?).map(|_| input.u16()).collect()
}

impl ForeignKey {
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
