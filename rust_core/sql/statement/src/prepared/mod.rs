//! A prepared statement: the binder's output, which a session can store under a name.

mod calls;
pub mod cluster_calls;
pub mod described;
mod footprint;
pub mod internal_requests;
mod key_changes;
mod late_parts;
mod literals;
mod name_reads;
pub mod partition_choice;
pub mod routine;
mod session_calls;
mod settings_read;
mod shared_plan;
mod standby;
mod table_locks;
mod text_settings;
mod utility;

use std::borrow::Cow;

use calls::{BLOCKING, Calls};
use cluster_calls::ClusterCall;
pub use footprint::Footprint;
use internal_requests::locks_for_transaction;
pub use key_changes::KeyReuse;
pub use late_parts::LaterFetch;
pub use literals::LiteralReading;
use partition_choice::PartitionChoice;
use phantom_base::Error;
use phantom_base::sync::Arc;
use phantom_catalog::system::LOCKS;
use phantom_catalog::{NEXTVAL, SETVAL, Table, UserType};
use phantom_executor::ForeignKeyChecks;
use phantom_executor::point::{self, KeyPrefixes, PointPlan};
use phantom_ir::bound::{
    self, Command, CursorLocks, Expr, ExprKind, IndexFormulas, JoinTree, Query, Relation, RowLock,
};
use phantom_settings::{Constraints, Settings};
use phantom_types::{TypeId, is_temporary};
use routine::NestedUse;
use routine::staged::{Staged, Verb};
pub use session_calls::{Fact, LastValues, RAW, SessionRequest, SessionUse, is_session_call};
pub use settings_read::{LoopSettings, SettingsRead, check_unchanged, settings_read_by};
pub use shared_plan::SharedPlan;
pub use table_locks::{LockTables, TableLockMode};
pub use text_settings::{input_settings, is_relative_time, output_settings};
pub use utility::{
    Direction, Discard, ExecutedValue, FetchRows, TransactionVerb, TwoPhaseVerb, Utility,
};

use crate::copy::{Copy, CopyEndpoint};
use crate::needs::{Need, SchemaUsage};
use crate::schema::{
    Exemptions, NamespaceChange, Password, SchemaChange, Step, StepKind, TableName,
};

/// A statement that was parsed and bound. Immutable and shared.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is an independent fact")]
pub struct Prepared {
    /// Its text.
    pub text: Arc<str>,
    /// The bound statement.
    pub body: Body,
    /// The types of `$1`, `$2`, ..
    pub parameters: Vec<TypeId>,
    /// The domains among them, by position. `parameters` has their base types.
    pub parameter_domains: phantom_base::Map<usize, described::ParameterDomain>,
    /// The columns of its result; empty for a command that returns no rows.
    pub columns: Vec<ResultColumn>,
    /// True if it must not be cached, for example because it has a literal such as `'now'`.
    pub is_single_use: bool,
    /// Whether the current role or schema is bound into it as a constant.
    pub asks_session: bool,
    /// Whether such a constant comes from the search path.
    pub asks_path: bool,
    /// True for EXPLAIN, whose rows describe another statement's plan.
    pub explains: bool,
    /// The search path and session identity with which its names were resolved.
    pub search_path: Arc<str>,
    /// The session's time zone and formats, if a routine's call has them bound into it.
    pub format_key: Option<Arc<str>>,
    /// Set if it has literals whose values depend on the session.
    pub literals: Option<Arc<LiteralReading>>,
    /// The names that it looked up, and whether each existed. If that changes, it must be bound
    /// again.
    pub looked_for: Vec<(TableName, bool)>,
    /// The qualified names that no routine had, so that a call meant a built-in function.
    pub absent_routines: Vec<TableName>,
    /// The privileges on schemas that decided what its names mean.
    pub schema_usage: SchemaUsage,
    /// The OIDs of objects that literals in it name.
    pub named: Vec<u32>,
    /// The statement's dependencies besides the range table: the views that it reads, every relation that a
    /// schema change has read, or the table of a COPY.
    pub view_dependencies: Vec<Arc<Table>>,
    /// The enum types that it uses. If one changes, its labels may mean other values.
    pub types: Vec<Arc<UserType>>,
    /// The feature word that the statement's expressions need, including expressions that a schema change
    /// only stores.
    pub additions: u64,
    /// The privileges that a role needs to run it.
    pub needs: Vec<Need>,
    /// The error from constant folding, if the statement can be described but not run.
    pub plan_error: Option<Error>,
    /// Its call of a function that the control plane runs before the query.
    pub cluster_call: Option<Arc<ClusterCall>>,
    /// The version of the catalog, if any change of it may change the statement.
    pub catalog_version: Option<u64>,
    /// Set if a routine or a staged plan runs it.
    pub nested: Option<Arc<NestedUse>>,
    /// The steps that repeat a schema change on partitions, if it concerns a partitioned table.
    pub partition_steps: Option<Vec<Step>>,
    /// Set if it is a step of a schema change, or a part of one, that has exemptions.
    pub exemptions: Option<Arc<Exemptions>>,
    /// Set if it is bound as the query of a cursor with a locking clause.
    pub cursor: Option<CursorLocks>,
    /// The OIDs of the tables that WHERE CURRENT OF can change through its cursor. For each, a `tableoid` and a key
    /// follow `columns` in its rows.
    pub cursor_tables: Vec<u32>,
}

/// A result column, as RowDescription reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    /// Its name.
    pub name: String,
    /// The OID of its source table; 0 for a computed column.
    pub table: u32,
    /// The column's number there; 0 for a computed one.
    pub attnum: u16,
    /// Its type.
    pub ty: TypeId,
    /// Its type's modifier; -1 is none.
    pub typmod: i32,
    /// The collation of a computed column.
    pub collation: phantom_catalog::Collation,
    /// The binder's record of its domain, if the statement tracks domains.
    pub domain: Option<u32>,
    /// The OID of the table or view whose rows it has, singly or in arrays.
    pub row_type: Option<u32>,
    /// Its type for clients, if `ty` does not describe it.
    pub described: Option<Arc<described::DescribedType>>,
}

/// The kinds of statements.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "a statement has one, behind its `Arc`")]
pub enum Body {
    /// Nothing: the text was empty.
    Empty,
    /// Reads or writes rows.
    Query(Arc<Planned>),
    /// Calls routines or fires triggers, and so runs in stages.
    Staged(Arc<Staged>),
    /// Changes the catalog.
    Schema(SchemaChange),
    /// COPY, which runs as other statements.
    Copy(Arc<Copy>),
    /// DECLARE of a cursor.
    Declare(Arc<Declare>),
    /// LOCK TABLE.
    Lock(LockTables),
    /// Affects only the session.
    Utility(Utility),
}

/// A declared cursor.
#[derive(Clone, Debug)]
pub struct Declare {
    /// Its name.
    pub name: String,
    /// Whether its rows are in binary format, unless the client requests a format.
    pub is_binary: bool,
    /// WITH HOLD: whether it lasts as long as its session, once its transaction has committed.
    pub is_with_hold: bool,
    /// True for SCROLL, and false for NO SCROLL.
    pub scroll: Option<bool>,
    /// The query, as if it stood alone.
    pub query: Arc<Prepared>,
}

/// The queries of a cursor that locks rows as they are fetched.
#[derive(Debug)]
pub struct LockingCursor {
    /// The query without locks. Its last columns are the keys of its rows.
    pub listing: Arc<Prepared>,
    /// The query with its locks, for some keys. It has the same columns, and reads an array for each key column.
    pub locking: Arc<Prepared>,
    /// The request that binds `locking` again.
    pub binding: Arc<routine::Binding>,
    /// The slot of the first array. The others follow.
    pub first_array: usize,
    /// The types of those arrays.
    pub arrays: Vec<TypeId>,
}

/// A query that is ready to run or send, with its dependencies and any point plan.
#[derive(Clone, Debug)]
pub struct Planned {
    /// The query.
    pub query: Arc<Query>,
    /// The tables of its range table, as they were bound.
    pub tables: Vec<Arc<Table>>,
    /// The plan for running it by key; `None` if it needs the planner.
    pub point: Option<PointPlan>,
    /// The leading key columns that its filter fixes, if it reads one table without a point plan.
    pub prefixes: Option<KeyPrefixes>,
    /// The history of its executions, and its kept plan.
    pub short_runs: Arc<phantom_executor::ShortRuns>,
    /// The row locks of the query and its subqueries.
    pub locks: Vec<RowLock>,
    /// The tables in which it may change primary keys. Its commit must tell their locking cursors.
    pub rekeyed: Vec<Arc<Table>>,
    /// The tables in which the query may delete a row and insert another with the same key. Its commit must
    /// tell their locking cursors too.
    pub reinserted: Vec<(Arc<Table>, KeyReuse)>,
    /// The CBOR form of the query.
    pub encoded: Arc<[u8]>,
    /// A hash of that form, by which nodes identify the query to each other.
    pub hash: u128,
    /// The sequences that the statement allocates values from, each with its number of calls.
    pub sequences: Vec<(u32, u32)>,
    /// Whether it has calls whose effects reach the session only when it ends (`SessionUse::Reported`).
    pub reports_effects: bool,
    /// The state that it reads besides its tables.
    pub asks: StateReads,
    /// Whether the session must perform requests before it runs.
    pub has_internal_requests: bool,
    /// Whether it involves other sessions: it signals them, or reads which ones block them.
    pub signals_sessions: bool,
    /// The feature word that all members need before it runs. See `Query::additions`.
    pub additions: u64,
    /// For a plain EXPLAIN, whose query lists the plan for one node: the statement that is explained. If that
    /// statement has a distributed plan, it runs instead, without reading rows.
    pub explained: Option<Arc<Planned>>,
    /// The plan that runs in its place, if its policies read settings.
    pub shared: Option<SharedPlan>,
    /// Set if each execution chooses partitions, and runs their plan instead. `tables` then lists all that it may use.
    pub choice: Option<Arc<PartitionChoice>>,
}

/// The state that a query reads besides tables.
#[derive(Clone, Copy, Debug, Default)]
pub struct StateReads {
    /// The session's settings, or its last sequence values.
    pub session: bool,
    /// The catalog.
    pub catalog: bool,
    /// A position in the log, such as `pg_current_wal_lsn()`.
    pub position: bool,
}

impl Planned {
    /// Prepares a query over the tables of its range table.
    pub fn new(query: Query, tables: Vec<Arc<Table>>) -> Self {
        let encoded: Arc<[u8]> = bound::codec::encode(&query).into();
        Self::from_parts(query, encoded, tables)
    }

    /// The OID of the first table that it reads with SKIP LOCKED.
    pub fn queue(&self) -> Option<u32> {
        let lock = self.locks.iter().find(|lock| lock.wait_policy == bound::WaitPolicy::Skip)?;
        self.tables.get(usize::from(lock.relation)).map(|table| table.oid)
    }

    /// Whether its plan depends on statistics: it joins, can choose among indexes, or is explained.
    pub fn needs_statistics(&self) -> bool {
        let is_insert = matches!(self.query.command, bound::Command::Insert(_));
        let scans = !is_insert || !self.query.from.is_empty();
        self.query.has_join()
            || self.query.analysis.is_some()
            || self.tables.len() > 1
            || scans && self.tables.iter().any(|table| !table.indexes.is_empty())
    }

    /// Like `new`, for a query that arrived in its CBOR form.
    pub fn from_parts(query: Query, encoded: Arc<[u8]>, tables: Vec<Arc<Table>>) -> Self {
        assert_eq!(query.relations.len(), tables.len(), "a table for each relation");
        let query = Arc::new(query);
        let point = point::classify(&query, &tables);
        let prefixes = point.is_none().then(|| KeyPrefixes::of(&query, &tables)).flatten();
        let hash = xxhash_rust::xxh3::xxh3_128(&encoded);
        let mut locks = Vec::new();
        query.locks_inside(&mut locks);
        let mut calls = Calls::default();
        calls.count(&query);
        calls.has_internal_requests |= tables.iter().any(|table| table.oid == LOCKS);
        let Calls { sequences, reports_effects, asks, has_internal_requests, signals_sessions } =
            calls;
        let additions = query.additions();
        Self {
            rekeyed: key_changes::rekeyed_tables(&query, &tables),
            reinserted: key_changes::reinserted_tables(&query, &tables),
            short_runs: Arc::new(phantom_executor::ShortRuns::new(&query, &tables)),
            shared: asks.session.then(|| SharedPlan::of(&query, &tables)).flatten(),
            query,
            tables,
            point,
            prefixes,
            locks,
            encoded,
            hash,
            sequences,
            reports_effects,
            asks,
            has_internal_requests,
            signals_sessions,
            additions,
            explained: None,
            choice: None,
        }
    }

    /// The query that applies new indexes and constraints to a table's existing rows. The
    /// referenced tables follow the table in `tables`. `indexes` has the new indexes' expressions
    /// and predicates.
    pub fn enforcing(
        tables: Vec<Arc<Table>>,
        rules: Vec<u32>,
        indexes: Vec<IndexFormulas>,
    ) -> Self {
        let relation = |table: &Arc<Table>| Relation { table: table.oid, version: table.version };
        let query = Query {
            command: Command::Enforce(rules),
            relations: tables.iter().map(relation).collect(),
            indexes,
            ..Query::select(vec![JoinTree::Relation(0)], Vec::new())
        };
        Self::new(query, tables)
    }

    /// The tables that it scans.
    pub fn scanned_tables(&self) -> impl Iterator<Item = (u16, &Arc<Table>)> {
        let scanned = self.query.scanned().into_iter();
        scanned.filter_map(|relation| Some((relation, self.tables.get(usize::from(relation))?)))
    }

    /// The local and reference tables that it scans.
    pub fn scanned_references(&self) -> impl Iterator<Item = &Arc<Table>> {
        let has_some = self.tables.iter().any(|table| !table.is_distributed());
        let scanned = has_some.then(|| self.scanned_tables()).into_iter().flatten();
        scanned.map(|(_, table)| table).filter(|table| !table.is_distributed())
    }

    /// Whether it uses both distributed tables and others.
    pub fn mixes_shards_and_references(&self) -> bool {
        self.tables.windows(2).any(|pair| pair[0].is_distributed() != pair[1].is_distributed())
    }

    /// The local and reference tables that it scans, and those that hold parents of the rows that it writes.
    pub fn read_references(&self) -> impl Iterator<Item = &Arc<Table>> {
        let checks_parents = self.tables.iter().any(|table| !table.is_distributed())
            && ForeignKeyChecks::of_statement(&self.query, &self.tables).parents;
        let parents = self.tables.iter().filter(move |table| checks_parents && table.has_proxies());
        self.scanned_references().chain(parents)
    }

    /// The tables that it writes, apart from those that foreign keys change.
    pub fn written_tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.query.writes().filter_map(|write| self.tables.get(usize::from(write.target)))
    }

    /// Whether it may write one of its tables, also as a partition or through a foreign key's action.
    pub fn may_change(&self, table: &Table) -> bool {
        let is_referenced = |parent: &Arc<Table>| {
            !parent.referenced_by.is_empty()
                || parent.partition.is_some()
                || parent.partitioning.is_some()
        };
        self.written_tables().any(|written| {
            written.oid == table.oid
                || table.partition.is_some()
                    && (written.partitioning.is_some() || written.partition.is_some())
                || !table.foreign_keys.is_empty() && is_referenced(written)
        })
    }

    /// Whether it writes or locks rows, so that its results must wait for the locks.
    pub fn takes_locks(&self) -> bool {
        !self.locks.is_empty() || self.query.is_write()
    }

    /// The storage ids in which a conflict waits for a transaction that is removing the other key: those of
    /// EXCLUDE constraints, and the rows and unique indexes under ON CONFLICT DO NOTHING.
    pub fn awaited_conflicts(&self) -> impl Iterator<Item = u32> {
        let skipping = self.query.writes().filter(
            |write| matches!(&write.command, Command::Insert(insert) if insert.skip_conflicts),
        );
        let skipped = skipping
            .filter_map(|write| self.tables.get(usize::from(write.target)))
            .flat_map(|table| {
                let unique = table.indexes.iter().filter(|index| index.is_unique);
                unique.map(|index| index.storage_id).chain([table.storage_id])
            });
        let indexes = self.tables.iter().flat_map(|table| &table.indexes);
        let exclusions = indexes.filter(|index| index.exclusion.is_some() && self.query.is_write());
        skipped.chain(exclusions.map(|index| index.storage_id))
    }
}

/// Finds a call of `pg_blocking_pids`.
fn find_blocking(query: &Query, found: &mut bool) {
    let is_call = |expr: &Expr| matches!(expr.kind, ExprKind::Call(BLOCKING, _));
    query.for_each_expr(&mut |expr| *found = *found || expr.any(&mut |expr| is_call(expr)));
    query.for_each_query(&mut |inside| find_blocking(inside, found));
}

/// Whether a query writes only temporary tables, which a read-only transaction may do.
fn writes_temporary(planned: &Planned) -> bool {
    planned.query.is_write() && planned.written_tables().all(|table| is_temporary(&table.schema))
}

/// Whether a query calls one of these functions.
fn calls_any(query: &Query, functions: &[u32]) -> bool {
    let mut is_call =
        |expr: &Expr| matches!(&expr.kind, ExprKind::Call(oid, _) if functions.contains(oid));
    let mut found = false;
    query.for_each_expr(&mut |expr| found = found || expr.any(&mut is_call));
    query.for_each_query(&mut |inside| found = found || calls_any(inside, functions));
    found
}

impl Prepared {
    /// A statement without dependencies or required privileges.
    pub fn new(
        text: &str,
        body: Body,
        parameters: Vec<TypeId>,
        columns: Vec<ResultColumn>,
    ) -> Self {
        let text = Arc::from(text);
        let search_path = Arc::from("");
        let (is_single_use, explains, plan_error) = (false, false, None);
        let (looked_for, named, view_dependencies) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            text,
            body,
            parameters,
            columns,
            is_single_use,
            asks_session: false,
            asks_path: false,
            cursor_tables: Vec::new(),
            parameter_domains: phantom_base::Map::new(),
            format_key: None,
            literals: None,
            explains,
            search_path,
            looked_for,
            named,
            view_dependencies,
            types: Vec::new(),
            needs: Vec::new(),
            plan_error,
            cluster_call: None,
            catalog_version: None,
            nested: None,
            additions: 0,
            partition_steps: None,
            exemptions: None,
            cursor: None,
            absent_routines: Vec::new(),
            schema_usage: SchemaUsage::default(),
        }
    }

    /// Whether it was bound for the session's current roles, search path, formats and rules for policies and triggers.
    pub fn is_bound_for(&self, settings: &Settings) -> bool {
        matches!(self.body, Body::Empty)
            || self.search_path == *settings.names_rest_on()
                && self.format_key.as_ref().is_none_or(|key| key == settings.format_key())
    }

    /// Whether its literals were read in other formats than the session's, so that the plan cache does not apply.
    pub fn has_former_literals(&self, settings: &Settings) -> bool {
        self.literals.as_ref().is_some_and(|literals| !literals.has_formats_of(settings))
    }

    /// Whether binding has done a part of the statement's work, such as reading the clock or checking an
    /// owner. The statement must then be bound again before each run.
    pub fn is_bound_for_one_run(&self) -> bool {
        match self.body {
            Body::Schema(_) => true,
            Body::Utility(_) => self.is_single_use,
            _ => false,
        }
    }

    /// Its purpose, if it is a step with exemptions.
    pub fn step_kind(&self) -> Option<StepKind> {
        self.exemptions.as_ref().map(|exemptions| exemptions.kind)
    }

    /// The transaction's timing of foreign keys, with this statement's exemptions.
    pub fn constraints<'c>(&self, of_transaction: &'c Constraints) -> Cow<'c, Constraints> {
        self.exemptions.as_ref().map_or(Cow::Borrowed(of_transaction), |exemptions| {
            Cow::Owned(
                of_transaction
                    .for_step(&exemptions.skipped_foreign_keys, exemptions.kind == StepKind::Copy),
            )
        })
    }

    /// Whether it is a MERGE that runs as one query.
    fn is_merge(&self) -> bool {
        self.query().is_some_and(|planned| planned.query.is_merge())
    }

    /// The command tag, if the control plane runs the whole statement.
    fn cluster_statement(&self) -> Option<&'static str> {
        let function = self.cluster_call.as_ref()?.function;
        function.is_statement().then_some(function.name)
    }

    /// The DECLARE of a cursor for this query.
    #[must_use]
    pub fn declared(self, declared: CursorDeclaration) -> Self {
        let CursorDeclaration { name, is_binary, is_with_hold: outlives, scroll, query } = declared;
        let query = Arc::new(Self { text: query.into(), ..self.clone() });
        let body = Body::Declare(Arc::new(Declare {
            name,
            is_binary,
            is_with_hold: outlives,
            scroll,
            query,
        }));
        Self { body, columns: Vec::new(), cursor: None, ..self }
    }

    /// The password that the statement sets, if any. The caller replaces a plain one with a
    /// verifier after binding.
    pub fn password_mut(&mut self) -> Option<&mut Password> {
        match &mut self.body {
            Body::Schema(SchemaChange::Delegated(statement)) => statement.password.as_mut(),
            _ => None,
        }
    }

    /// The statement's query, or that of its cursor.
    pub fn query(&self) -> Option<&Arc<Planned>> {
        match &self.body {
            Body::Query(planned) => Some(planned),
            Body::Declare(declare) => declare.query.query(),
            _ => None,
        }
    }

    /// The statement's query, also if it is staged.
    pub fn main_query(&self) -> Option<&Arc<Planned>> {
        match &self.body {
            Body::Staged(staged) => staged.main_query(),
            _ => self.query(),
        }
    }

    /// Whether `other` has the result columns that were described to the client. Names count too: a
    /// client that expects `a, b` would misread `b, a`.
    pub fn has_result_of(&self, other: &Self) -> bool {
        let shape = |column: &ResultColumn| (column.name.clone(), column.described_type());
        self.columns.iter().map(shape).eq(other.columns.iter().map(shape))
            && self.cursor_tables == other.cursor_tables
    }

    /// The types of all values in its rows.
    pub fn row_types(&self) -> Vec<TypeId> {
        let of_keys = self.cursor_tables.iter().flat_map(|_| [TypeId::OID, TypeId::BYTEA]);
        self.columns.iter().map(|column| column.ty).chain(of_keys).collect()
    }

    /// Whether it returns rows, even ones without columns (`SELECT FROM t`).
    pub fn returns_rows(&self) -> bool {
        let is_select = match &self.body {
            Body::Query(planned) => {
                matches!(planned.query.command, Command::Select)
                    && self.cluster_statement().is_none()
                    && !self.is_merge()
            }
            Body::Staged(staged) => staged.verb == Verb::Select,
            _ => false,
        };
        is_select || !self.columns.is_empty()
    }

    /// Whether it changes rows or the catalog.
    pub fn is_write(&self) -> bool {
        match &self.body {
            Body::Query(planned) => planned.query.is_write(),
            Body::Staged(staged) => staged.main_write().is_some(),
            Body::Schema(_) => true,
            Body::Copy(copy) => matches!(copy.endpoint, CopyEndpoint::Table { .. }),
            Body::Empty | Body::Declare(_) | Body::Lock(_) | Body::Utility(_) => false,
        }
    }

    /// Whether it needs a transaction around its parts: it runs as several statements, or takes an
    /// advisory lock besides its reads and writes.
    pub fn has_parts(&self) -> bool {
        match &self.body {
            Body::Schema(change) => change.adds_rules() || change.takes_first(),
            Body::Query(planned) => {
                planned.has_internal_requests && locks_for_transaction(&planned.query)
                    || !planned.rekeyed.is_empty()
                    || !planned.reinserted.is_empty()
            }
            Body::Lock(_) | Body::Staged(_) => true,
            _ => false,
        }
    }

    /// Whether it only computes expressions from its parameters, so that the interpreter can evaluate it itself.
    pub fn is_inline(&self) -> bool {
        let Body::Query(planned) = &self.body else { return false };
        let is_self_contained = planned.tables.is_empty()
            && planned.sequences.is_empty()
            && self.cluster_call.is_none();
        let asks = planned.asks.session || planned.asks.catalog || planned.has_internal_requests;
        planned.point.is_some()
            && is_self_contained
            && !asks
            && !planned.query.may_be_volatile()
            && self.plan_error.is_none()
    }

    /// Whether it is the ANALYZE of a table.
    pub fn is_analysis(&self) -> bool {
        self.query().is_some_and(|planned| matches!(planned.query.command, Command::Analyze(_)))
    }

    /// Whether it reads `pg_locks` or calls `pg_blocking_pids`.
    pub fn asks_for_locks(&self) -> bool {
        let Some(planned) = self.query() else { return false };
        let mut found = planned.tables.iter().any(|table| table.oid == LOCKS);
        find_blocking(&planned.query, &mut found);
        found
    }

    /// Whether it takes row locks, which last as long as its transaction.
    pub fn takes_locks(&self) -> bool {
        self.query().is_some_and(|planned| planned.takes_locks())
    }

    /// Its name in the error of a read-only transaction; `None` if such a transaction may run it.
    pub fn name_of_write(&self) -> Option<String> {
        if let Some(call) = self.cluster_call.as_ref().filter(|call| call.function.is_action) {
            return Some(call.function.shown());
        }
        match &self.body {
            Body::Schema(change) if change.reindex().is_some() => None,
            Body::Query(planned) if matches!(&planned.query.command, Command::Analyze(analyze) if analyze.is_given()) => {
                Some("UPDATE".to_owned())
            }
            Body::Utility(Utility::Vacuum { tag, .. }) if tag.starts_with("DROP") => {
                Some((*tag).to_owned())
            }
            Body::Query(planned) if writes_temporary(planned) || self.is_analysis() => None,
            Body::Query(planned) if matches!(planned.query.command, Command::Settle(_)) => None,
            Body::Query(_) if self.is_merge() => Some("MERGE".to_owned()),
            Body::Query(planned) if planned.query.is_write() => {
                planned.query.command.tag(0).split(' ').next().map(str::to_owned)
            }
            Body::Query(planned)
                if planned.sequences.iter().any(|(_, nextval_calls)| *nextval_calls > 0)
                    || calls_any(&planned.query, &[NEXTVAL]) =>
            {
                Some("nextval()".to_owned())
            }
            Body::Query(planned) if calls_any(&planned.query, &SETVAL) => {
                Some("setval()".to_owned())
            }
            Body::Query(planned) => {
                planned.locks.first().map(|lock| format!("SELECT {}", lock.strength))
            }
            Body::Empty
            | Body::Lock(_)
            | Body::Utility(_)
            | Body::Schema(SchemaChange::Namespace(NamespaceChange::Clear(_))) => None,
            Body::Staged(staged) => staged.main_write()?.name_of_write(),
            Body::Schema(change) => Some(change.tag().to_owned()),
            Body::Copy(_)
                if self
                    .view_dependencies
                    .iter()
                    .any(|dependency| is_temporary(&dependency.schema)) =>
            {
                None
            }
            Body::Copy(_) => self.is_write().then(|| "COPY FROM".to_owned()),
            Body::Declare(declare) => declare.query.name_of_write(),
        }
    }

    /// The command tag, given how many rows it returned or changed.
    pub fn tag(&self, rows: u64) -> String {
        if let Some(tag) = self.cluster_statement() {
            return tag.to_owned();
        }
        match &self.body {
            _ if self.explains => "EXPLAIN".to_owned(),
            _ if self.is_merge() => Verb::Merge.tag(rows),
            Body::Empty => String::new(),
            Body::Query(planned) => planned.query.command.tag(rows),
            Body::Staged(staged) => staged.verb.tag(rows),
            Body::Schema(change @ (SchemaChange::CreateTable(_) | SchemaChange::CreateView(_)))
                if !change.steps().is_empty() =>
            {
                format!("SELECT {rows}")
            }
            Body::Schema(SchemaChange::Distribution(call)) if call.function.is_procedure() => {
                "CALL".into()
            }
            Body::Schema(SchemaChange::Distribution(_)) if self.columns.is_empty() => {
                "SECURITY LABEL".into()
            }
            Body::Schema(SchemaChange::Distribution(_)) => "SELECT 1".into(),
            Body::Schema(change) => change.tag().into(),
            Body::Copy(_) => format!("COPY {rows}"),
            Body::Declare(_) => "DECLARE CURSOR".into(),
            Body::Lock(_) => "LOCK TABLE".into(),
            Body::Utility(utility) => utility.tag().into(),
        }
    }

    /// The write adapted to the transaction's overrides of foreign key timing; `None` if they make
    /// no difference.
    pub fn switched(&self, constraints: &Constraints) -> Option<Self> {
        let Body::Query(planned) = &self.body else { return None };
        if !planned.query.is_write()
            || matches!(planned.query.command, Command::Settle(_) | Command::Analyze(_))
        {
            return None;
        }
        let switched = self.constraints(constraints).switched(&planned.tables);
        if switched.is_empty() {
            return None;
        }
        let query = Query { switched, ..Query::clone(&planned.query) };
        let body = Body::Query(Arc::new(Planned::new(query, planned.tables.clone())));
        Some(Self { body, ..self.clone() })
    }

    /// The OIDs of the tables that it names as targets of INSERT, UPDATE and DELETE.
    pub fn target_tables(&self) -> impl Iterator<Item = u32> {
        self.query().into_iter().flat_map(|planned| planned.query.target_tables())
    }
}

/// The options and query of a DECLARE.
pub struct CursorDeclaration {
    /// The cursor's name.
    pub name: String,
    /// BINARY.
    pub is_binary: bool,
    /// See `Declare::scroll`.
    pub scroll: Option<bool>,
    /// WITH HOLD.
    pub is_with_hold: bool,

    /// The text of its query alone.
    pub query: String,
}
