//! The rows, sequences and settings that statements read and write, to tell whether their order matters.
//!
//! A footprint may name more than a statement uses. Advisory locks and notifications are not part of it, because their
//! order within a transaction changes no row.

use phantom_base::Map;
use phantom_catalog::{LAST_VALUE, NEXTVAL, SETVAL, STATE};
use phantom_executor::ForeignKeyChecks;
use phantom_executor::point::only_key;
use phantom_ir::bound::{Expr, ExprKind, Query};
use phantom_types::Datum;
use xxhash_rust::xxh3::xxh3_64;

use super::internal_requests::outlasts_transaction;
use super::session_calls::{CURRVAL, LASTVAL, RAW};
use super::{Body, Planned, Prepared, SessionUse, Utility};
use phantom_settings::FORMATS;

/// The limit on the members that a footprint lists for one object. Further ones count as the whole object.
const MEMBERS_MAX: usize = 128 << 10;

/// Shared state. Its members are rows by key, sequences by OID, or settings by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Object {
    Table(u32),
    Sequences,
    Settings,
    Catalog,
    /// The state of `random()` after `setseed`.
    Random,
}

/// The last steps that have used an object.
#[derive(Clone, Debug, Default)]
struct LastUses {
    any_part: u64,
    whole: u64,
    /// By the member's hash.
    members: Map<u64, u64>,
}

#[derive(Clone, Debug, Default)]
struct Uses(Map<Object, LastUses>);

impl Uses {
    fn add(&mut self, object: Object, member: Option<u64>, step: u64) {
        let uses = self.0.entry(object).or_default();
        uses.any_part = step;
        match member.filter(|_| uses.members.len() < MEMBERS_MAX) {
            Some(member) => _ = uses.members.insert(member, step),
            None => uses.whole = step,
        }
    }

    /// Whether a step after `step` has used a part of `other`.
    fn overlaps_after(&self, step: u64, other: &Self) -> bool {
        other.0.iter().any(|(object, theirs)| {
            let Some(own) = self.0.get(object) else { return false };
            let has_member = |member| own.members.get(member).is_some_and(|last| *last > step);
            own.whole > step
                || own.any_part > step && theirs.whole > 0
                || theirs.members.keys().any(has_member)
        })
    }
}

/// The state that a series of steps has used. Each step is a number of statements.
#[derive(Clone, Debug, Default)]
pub struct Footprint {
    /// The number of steps that have begun.
    steps: u64,
    /// The row that the current step decides about.
    subject: Option<(Object, u64)>,
    /// The steps' reads of their subjects. A cursor skips a row that its transaction has changed, whatever a call says.
    subjects_read: Uses,
    read: Uses,
    written: Uses,
    /// The last step that has changed anything which outlasts a commit.
    last_effect: u64,
}

impl Footprint {
    /// The number of its steps.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    /// Begins a step, to which the following statements belong. If the step decides whether a cursor returns a row,
    /// `subject` has that row's table and key.
    pub fn begin_step(&mut self, subject: Option<(u32, Vec<u8>)>) {
        self.subject = subject.map(|(table, key)| (Object::Table(table), xxh3_64(&key)));
        self.steps += 1;
    }

    /// Whether a step after `step` has had a lasting effect.
    pub fn has_effect_after(&self, step: u64) -> bool {
        self.last_effect > step
    }

    /// Whether the result depends on whether the steps after `step` run before or after `other`.
    pub fn conflicts_after(&self, step: u64, other: &Self) -> bool {
        self.read.overlaps_after(step, &other.written)
            || self.has_effect_after(step)
                && self.subjects_read.overlaps_after(step, &other.written)
            || self.written.overlaps_after(step, &other.read)
            || self.written.overlaps_after(step, &other.written)
    }

    /// Adds the state on which any routine or query depends.
    pub fn add_environment(&mut self) {
        self.read(Object::Catalog, None);
        for name in FORMATS.into_iter().chain(["search_path", "role", "session_authorization"]) {
            self.read(Object::Settings, Some(setting(name)));
        }
    }

    /// Adds a statement. One that runs as other statements adds nothing.
    pub fn add_statement(&mut self, statement: &Prepared, parameters: &[Datum]) {
        match (&statement.body, statement.query()) {
            (_, Some(planned)) => {
                self.add_tables(planned, parameters);
                self.add_calls(&planned.query, parameters);
            }
            (Body::Schema(_), _) => self.write(Object::Catalog, None),
            (Body::Utility(utility), _) => self.add_utility(utility),
            _ => {}
        }
    }

    /// Adds a call of `setseed`, or a later one of `random()`.
    pub fn add_seeded_random(&mut self) {
        self.write(Object::Random, None);
    }

    /// Adds a statement that the session runs by itself.
    pub fn add_utility(&mut self, utility: &Utility) {
        match utility {
            Utility::Show(name) => self.read(Object::Settings, name.as_deref().map(setting)),
            Utility::Set { name, .. } => self.write(Object::Settings, Some(setting(name))),
            Utility::Reset(name) => self.write(Object::Settings, name.as_deref().map(setting)),
            _ => self.last_effect = self.steps,
        }
    }

    fn read(&mut self, object: Object, member: Option<u64>) {
        if member.is_some_and(|row| self.subject == Some((object, row))) {
            self.subjects_read.add(object, member, self.steps);
        } else {
            self.read.add(object, member, self.steps);
        }
    }

    fn write(&mut self, object: Object, member: Option<u64>) {
        self.written.add(object, member, self.steps);
        self.last_effect = self.steps;
    }

    fn add_tables(&mut self, planned: &Planned, parameters: &[Datum]) {
        let Planned { query, tables, .. } = planned;
        let key = tables.first().and_then(|first| only_key(query, first, parameters));
        let row_of = |relation| key.as_deref().filter(|_| relation == 0).map(xxh3_64);
        for (relation, table) in planned.scanned_tables() {
            self.read(Object::Table(table.oid), row_of(relation));
        }
        // A plan that has yet to choose its partitions scans only their parent.
        for table in
            tables.iter().filter(|table| planned.choice.is_some() && table.partition.is_some())
        {
            self.read(Object::Table(table.oid), None);
        }

        // A write may reach other rows than the one that it has found.
        let cascades = ForeignKeyChecks::of_statement(query, tables).children;
        let stays = query.with.is_empty() && planned.rekeyed.is_empty() && !cascades;
        let is_by_key = stays && query.target == 0 && query.only_table() == Some(0);
        for (relation, table) in (0..).zip(tables) {
            let is_reached = cascades
                || table.partition.is_some()
                || planned.written_tables().any(|written| written.oid == table.oid);
            if is_reached && planned.may_change(table) {
                self.write(Object::Table(table.oid), row_of(relation).filter(|_| is_by_key));
            }
        }
    }

    fn add_calls(&mut self, query: &Query, parameters: &[Datum]) {
        query.for_each_expr(&mut |expr| {
            expr.any(&mut |node| {
                self.add_call(node, parameters);
                false
            });
        });
        query.for_each_query(&mut |inside| self.add_calls(inside, parameters));
    }

    fn add_call(&mut self, call: &Expr, parameters: &[Datum]) {
        let ExprKind::Call(oid, arguments) = &call.kind else { return };
        let first = arguments.first().and_then(|argument| argument.known_value(parameters));
        let sequence =
            if let Some(Datum::Registered(_, of)) = first { Some(u64::from(*of)) } else { None };
        let name = || first?.as_str().map(setting);
        if *oid == NEXTVAL || SETVAL.contains(oid) {
            // ALTER SEQUENCE writes the catalog.
            self.read(Object::Catalog, None);
            return self.write(Object::Sequences, sequence);
        }
        if matches!(*oid, CURRVAL | LASTVAL | LAST_VALUE) || STATE.contains(oid) {
            return self.read(Object::Sequences, sequence);
        }
        if *oid == RAW {
            return self.read(Object::Settings, name());
        }
        match SessionUse::of(call) {
            Some(SessionUse::ReadSetting) => self.read(Object::Settings, name()),
            Some(SessionUse::SetSetting) => self.write(Object::Settings, name()),
            Some(SessionUse::Request) if !outlasts_transaction(*oid) => {}
            Some(_) => self.last_effect = self.steps,
            None => {}
        }
    }
}

fn setting(name: &str) -> u64 {
    xxh3_64(name.to_ascii_lowercase().as_bytes())
}
