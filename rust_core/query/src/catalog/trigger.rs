//! The triggers in a table's descriptor, and the routines that a table depends on.

use std::convert::Infallible;

use minicbor::decode::Error as DecodeError;
use minicbor::encode::Error as EncodeError;
use minicbor::{Decoder, Encoder};
use phantom_base::Set;

use super::descriptor::{counted, skip};
use super::routine::routines_in;
use super::{ColumnDefault, Formula, Index, Table};

/// The bits of `pg_trigger.tgtype`.
const ROW: u8 = 1;
const BEFORE: u8 = 2;
const INSERT: u8 = 4;
const DELETE: u8 = 8;
const UPDATE: u8 = 16;
const TRUNCATE: u8 = 32;

/// A trigger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "a trigger has any set of events")]
pub struct Trigger {
    /// Its OID; never reused.
    pub oid: u32,
    /// Its name, which no other trigger of the table has.
    pub name: String,
    /// The OID of its function.
    pub function: u32,
    /// BEFORE or AFTER.
    pub timing: Timing,
    /// Whether INSERT fires it.
    pub on_insert: bool,
    /// Whether UPDATE fires it.
    pub on_update: bool,
    /// Whether DELETE fires it.
    pub on_delete: bool,
    /// Whether TRUNCATE fires it.
    pub on_truncate: bool,
    /// The columns of UPDATE OF, as indexes into the table's; empty means any.
    pub columns: Vec<usize>,
    /// FOR EACH ROW.
    pub is_for_each_row: bool,
    /// The arguments of its function.
    pub arguments: Vec<String>,
    /// WHEN, in which `old.$3` is the third column of the old row.
    pub when: Option<Formula>,
    /// The name of the transition table of old rows.
    pub old_table: Option<String>,
    /// The name of the transition table of new rows.
    pub new_table: Option<String>,
    /// The replication roles under which it fires.
    pub firing: Firing,
}

/// When a trigger fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timing {
    /// Before the change.
    Before,
    /// After the change.
    #[default]
    After,
}

/// The values of `session_replication_role` under which a trigger fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Firing {
    /// `origin` and `local`.
    #[default]
    Origin,
    /// `replica`.
    Replica,
    /// All.
    Always,
    /// None.
    Disabled,
}

impl Firing {
    /// Its letter in `pg_trigger.tgenabled`.
    pub fn letter(self) -> &'static str {
        match self {
            Self::Origin => "O",
            Self::Replica => "R",
            Self::Always => "A",
            Self::Disabled => "D",
        }
    }
}

impl Trigger {
    /// WHEN as SQL over `old.column` and `new.column`, with the table's current column names.
    pub fn condition(&self, table: &Table) -> Option<String> {
        self.when.as_ref().map(|when| when.text(table, false))
    }

    /// Its level, timing and events, as in `pg_trigger.tgtype`.
    pub fn type_bits(&self) -> u8 {
        let bits = [
            (self.is_for_each_row, ROW),
            (self.timing == Timing::Before, BEFORE),
            (self.on_insert, INSERT),
            (self.on_delete, DELETE),
            (self.on_update, UPDATE),
            (self.on_truncate, TRUNCATE),
        ];
        bits.into_iter().filter(|(is_set, _)| *is_set).map(|(_, bit)| bit).sum()
    }

    /// An otherwise empty trigger with the level, timing and events of `type_bits`.
    pub fn of_type_bits(bits: u8) -> Self {
        let has = |bit| bits & bit != 0;
        Self {
            timing: if has(BEFORE) { Timing::Before } else { Timing::After },
            on_insert: has(INSERT),
            on_update: has(UPDATE),
            on_delete: has(DELETE),
            on_truncate: has(TRUNCATE),
            is_for_each_row: has(ROW),
            ..Self::default()
        }
    }

    /// Writes [oid, name, function, type bits, [column number..], [argument..], old table, new table, firing,
    /// condition].
    ///
    /// # Errors
    /// None: a `Vec` takes every write.
    pub fn write(&self, out: &mut Encoder<&mut Vec<u8>>) -> Result<(), EncodeError<Infallible>> {
        let numbers: Vec<usize> = self.columns.iter().map(|at| at + 1).collect();
        out.array(10)?.u32(self.oid)?.str(&self.name)?.u32(self.function)?.u8(self.type_bits())?;
        out.encode(numbers)?.encode(&self.arguments)?;
        out.encode(&self.old_table)?.encode(&self.new_table)?.str(self.firing.letter())?;
        out.encode(&self.when).map(drop)
    }

    pub(super) fn read(input: &mut Decoder<'_>, table: &Table) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        let (oid, name, function, bits) =
            (input.u32()?, input.decode()?, input.u32()?, input.u8()?);
        let (numbers, arguments): (Vec<u16>, _) = (input.decode()?, input.decode()?);
        let (old_table, new_table, letter) = (input.decode()?, input.decode()?, input.str()?);
        let all = [Firing::Origin, Firing::Replica, Firing::Always, Firing::Disabled];
        let firing = all.into_iter().find(|firing| firing.letter() == letter);
        let firing = firing.ok_or_else(|| DecodeError::message("unknown state of a trigger"))?;
        let when: Option<Formula> = input.decode()?;
        skip(input, fields, 10)?;
        let mut used = numbers.iter().copied().chain(when.iter().flat_map(Formula::columns));
        if used.any(|number| table.column(number).is_none()) {
            return Err(DecodeError::message("a trigger names a column that is not there"));
        }
        let columns = numbers.into_iter().map(|number| usize::from(number) - 1).collect();
        let trigger = Self { oid, name, function, columns, arguments, ..Self::of_type_bits(bits) };
        Ok(Self { when, old_table, new_table, firing, ..trigger })
    }
}

impl Table {
    /// The texts of its defaults, generated columns, CHECK constraints, indexes and trigger conditions.
    pub fn stored_expressions(&self) -> impl Iterator<Item = &str> {
        let columns = self.columns.iter().filter(|column| !column.is_dropped);
        let defaults = columns.clone().filter_map(|column| match &column.default {
            Some(ColumnDefault::Expression(text)) => Some(text.as_str()),
            _ => None,
        });
        let generated = columns.filter_map(|column| column.generated.as_ref());
        let keys = self.partitioning.iter().flat_map(|it| &it.keys).map(|it| &it.formula);
        let conditions = self.triggers.iter().filter_map(|trigger| trigger.when.as_ref());
        let formulas = self.indexes.iter().flat_map(Index::formulas).chain(generated);
        let formulas = formulas.chain(conditions).chain(keys).map(|formula| &*formula.text);
        defaults.chain(self.checks.iter().map(|check| &*check.condition)).chain(formulas)
    }

    /// The OIDs of the routines that its triggers, its stored expressions or its view call.
    pub fn routines(&self) -> Set<u32> {
        let functions = self.triggers.iter().map(|trigger| trigger.function);
        let texts = self.stored_expressions().chain(self.stored_queries().map(|it| &*it.text));
        functions.chain(texts.flat_map(routines_in)).collect()
    }
}
