//! The triggers in a table's descriptor, and the routines that a table depends on.

use minicbor::{Decode, Encode};
use phantom_base::Set;
use phantom_base::cbor::{self, Read, ensure, never_omitted};

use super::routine::routines_in;
use super::{ColumnDefault, Deferral, Formula, Index, Table};

/// The bits of `pg_trigger.tgtype`.
const ROW: u8 = 1;
const BEFORE: u8 = 2;
const INSERT: u8 = 4;
const DELETE: u8 = 8;
const UPDATE: u8 = 16;
const TRUNCATE: u8 = 32;
const INSTEAD: u8 = 64;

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
    /// BEFORE, AFTER or INSTEAD OF.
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
    /// Set for a constraint trigger.
    pub constraint: Option<TriggerConstraint>,
}

/// The constraint of a constraint trigger.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TriggerConstraint {
    /// The constraint's name. It starts as the trigger's name, but the two are renamed separately.
    #[n(0)]
    pub name: String,
    /// When the trigger fires.
    #[n(1)]
    pub deferral: Deferral,
    /// The OID of the table of FROM, with which the trigger is dropped; 0 if there is none.
    #[n(2)]
    pub referenced: u32,
}

/// The stored form of a trigger.
#[derive(Encode, Decode)]
struct Stored {
    #[n(0)]
    oid: u32,
    #[n(1)]
    name: String,
    #[n(2)]
    function: u32,
    #[n(3)]
    type_bits: u8,
    /// The columns of UPDATE OF, counted from 1.
    #[n(4)]
    numbers: Vec<u16>,
    #[n(5)]
    arguments: Vec<String>,
    #[n(6)]
    old_table: Option<String>,
    #[n(7)]
    new_table: Option<String>,
    #[n(8)]
    firing: Firing,
    #[cbor(n(9), with = "never_omitted", has_nil)]
    when: Option<Formula>,
    #[n(10)]
    constraint: Option<TriggerConstraint>,
}

cbor::converted!(Trigger as Stored, Trigger::stored, Trigger::of_stored);

/// A change that fires triggers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Event {
    /// INSERT.
    Insert,
    /// UPDATE.
    Update,
    /// DELETE.
    Delete,
    /// TRUNCATE.
    Truncate,
}

impl Event {
    /// The value of `TG_OP`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
            Self::Truncate => "TRUNCATE",
        }
    }
}

/// When a trigger fires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Timing {
    /// Before the change.
    Before,
    /// After the change.
    #[default]
    After,
    /// In place of a change of a view.
    Instead,
}

impl Timing {
    /// Its keywords.
    pub fn name(self) -> &'static str {
        match self {
            Self::Before => "BEFORE",
            Self::After => "AFTER",
            Self::Instead => "INSTEAD OF",
        }
    }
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
    pub(super) const ALL: [Self; 4] = [Self::Origin, Self::Replica, Self::Always, Self::Disabled];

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
    /// Whether it is defined for an event.
    pub fn is_on(&self, event: Event) -> bool {
        match event {
            Event::Insert => self.on_insert,
            Event::Update => self.on_update,
            Event::Delete => self.on_delete,
            Event::Truncate => self.on_truncate,
        }
    }

    /// Whether it may fire at the end of the transaction.
    pub fn deferral(&self) -> Deferral {
        self.constraint.as_ref().map_or(Deferral::Never, |constraint| constraint.deferral)
    }

    /// WHEN as SQL over `old.column` and `new.column`, with the table's current column names.
    pub fn condition(&self, table: &Table) -> Option<String> {
        self.when.as_ref().map(|when| when.text(table, false))
    }

    /// Its level, timing and events, as in `pg_trigger.tgtype`.
    pub fn type_bits(&self) -> u8 {
        let bits = [
            (self.is_for_each_row, ROW),
            (self.timing == Timing::Before, BEFORE),
            (self.timing == Timing::Instead, INSTEAD),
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
            timing: match bits & (BEFORE | INSTEAD) {
                0 => Timing::After,
                BEFORE => Timing::Before,
                _ => Timing::Instead,
            },
            on_insert: has(INSERT),
            on_update: has(UPDATE),
            on_delete: has(DELETE),
            on_truncate: has(TRUNCATE),
            is_for_each_row: has(ROW),
            ..Self::default()
        }
    }

    /// The numbers of the columns of UPDATE OF and of WHEN.
    pub(super) fn column_numbers(&self) -> impl Iterator<Item = u16> {
        self.updated_numbers().chain(self.when.iter().flat_map(Formula::columns))
    }

    fn updated_numbers(&self) -> impl Iterator<Item = u16> {
        self.columns.iter().map(|at| u16::try_from(at + 1).expect("columns have 16-bit numbers"))
    }

    fn stored(&self) -> Stored {
        let Self { oid, name, function, arguments, when, old_table, new_table, firing, .. } =
            self.clone();
        Stored {
            oid,
            name,
            function,
            type_bits: self.type_bits(),
            numbers: self.updated_numbers().collect(),
            arguments,
            old_table,
            new_table,
            firing,
            when,
            constraint: self.constraint.clone(),
        }
    }

    fn of_stored(stored: Stored) -> Read<Self> {
        ensure(!stored.numbers.contains(&0), "a trigger names a missing column")?;
        Ok(Self {
            oid: stored.oid,
            name: stored.name,
            function: stored.function,
            columns: stored.numbers.into_iter().map(|number| usize::from(number) - 1).collect(),
            arguments: stored.arguments,
            when: stored.when,
            old_table: stored.old_table,
            new_table: stored.new_table,
            firing: stored.firing,
            constraint: stored.constraint,
            ..Self::of_type_bits(stored.type_bits)
        })
    }
}

impl Table {
    /// Its constraint triggers.
    pub fn constraint_triggers(&self) -> impl Iterator<Item = (&Trigger, &TriggerConstraint)> {
        self.triggers.iter().filter_map(|trigger| Some((trigger, trigger.constraint.as_ref()?)))
    }

    /// Whether it is a view with an INSTEAD OF trigger for an event.
    pub fn has_trigger_instead_of(&self, event: Event) -> bool {
        self.triggers
            .iter()
            .any(|trigger| trigger.timing == Timing::Instead && trigger.is_on(event))
    }

    /// The texts of its defaults, generated columns, CHECK constraints, indexes and trigger conditions.
    pub fn stored_expressions(&self) -> impl Iterator<Item = &str> {
        let columns = self.columns.iter().filter(|column| !column.is_dropped);
        let defaults = columns.clone().filter_map(|column| match &column.default {
            Some(ColumnDefault::Expression(text)) => Some(text.as_str()),
            _ => None,
        });
        let generated = columns.filter_map(|column| column.generated.as_ref());
        let of_statistics = self.statistics.iter().flat_map(|object| &object.expressions);
        let keys = self
            .partitioning
            .iter()
            .flat_map(|partitioning| &partitioning.keys)
            .chain(of_statistics)
            .map(|key| &key.formula);
        let conditions = self.triggers.iter().filter_map(|trigger| trigger.when.as_ref());
        let formulas = self.indexes.iter().flat_map(Index::formulas).chain(generated);
        let formulas = formulas.chain(conditions).chain(keys).map(|formula| &*formula.text);
        defaults.chain(self.checks.iter().map(|check| &*check.condition)).chain(formulas)
    }

    /// The OIDs of the routines that its triggers, its stored expressions or its view call.
    pub fn routines(&self) -> Set<u32> {
        let functions = self
            .triggers
            .iter()
            .map(|trigger| trigger.function)
            .filter(|oid| *oid >= phantom_types::FIRST_USER_OID);
        let texts =
            self.stored_expressions().chain(self.stored_queries().map(|query| &*query.text));
        functions.chain(texts.flat_map(routines_in)).collect()
    }
}
