//! VACUUM and ANALYZE: resolves the tables, and warns about skipped ones.
//!
//! Nodes collect garbage automatically, so VACUUM only refreshes existing statistics. ANALYZE
//! runs one statement per table, which names the table by OID (`analyzing`). With `SKIP_LOCKED`, another one
//! tries the table's lock first.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, VacuumStmt};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, Severity, sqlstate};
use phantom_catalog::{BY_OID, NO_COLOCATION, Table};
use phantom_ir::bound::{Command, Query, Survey};
use phantom_statement::schema::{Skip, Step};
use phantom_statement::{Body, LockTables, TableLockMode, Utility};
use phantom_types::is_temporary;

use super::{
    BindContext, Binder, Bound, BoundStatement, Resolver, constraints, node_of, strings_of,
};

/// The limit on VACUUM's PARALLEL option.
const WORKERS_MAX: i32 = 1024;

/// The parsed options of VACUUM or ANALYZE.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option of the statement")]
struct Options {
    vacuums: bool,
    analyzes: bool,
    is_verbose: bool,
    skips_locked: bool,
}

impl Options {
    fn verb(&self) -> &'static str {
        if self.vacuums { "vacuum" } else { "analyze" }
    }
}

/// The notices and steps for the statement's tables.
#[derive(Default)]
struct MaintenancePlan {
    notices: Vec<Error>,
    steps: Vec<Step>,
}

/// Binds VACUUM or ANALYZE.
pub(super) fn vacuum(binder: &mut Binder<'_>, vacuum: &VacuumStmt) -> Result<BoundStatement> {
    let options = vacuum_options(&binder.context, vacuum)?;
    let mut plan = MaintenancePlan::default();
    for relation in &vacuum.rels {
        let Some(Node::VacuumRelation(relation)) = node_of(Some(relation)) else { continue };
        let columns = strings_of(&relation.va_cols);
        if !columns.is_empty() && !options.analyzes {
            let message = "ANALYZE option must be specified when a column list is provided";
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
        let Some(range) = &relation.relation else { continue };
        if range.schemaname == BY_OID {
            return Ok(analyze(binder, range, &columns, &options));
        }
        maintain_named(binder.resolver(), range, &columns, &options, &mut plan)?;
    }
    if vacuum.rels.is_empty() {
        for table in binder.context.catalog.tables() {
            let has_rows = table.sequence.is_none() && !table.is_view();
            if has_rows && may_maintain(&binder.context, table, &options, &mut plan) {
                plan.maintain(&binder.context, table, &[], &options, false);
            }
        }
    }
    // The tables and their owners can change, so the plan must not be cached.
    binder.dependencies.is_single_use = true;
    let MaintenancePlan { notices, steps } = plan;
    let tag = if vacuum.is_vacuumcmd { "VACUUM" } else { "ANALYZE" };
    let utility = Utility::Vacuum { tag, notices, steps };
    Ok((Bound::Other(Box::new(Body::Utility(utility))), Vec::new()))
}

fn maintain_named(
    resolver: Resolver<'_>,
    range: &protobuf::RangeVar,
    columns: &[&str],
    options: &Options,
    plan: &mut MaintenancePlan,
) -> Result<()> {
    if !range.schemaname.is_empty()
        && resolver.context.resolve_schema_alias(&range.schemaname) == range.schemaname
    {
        resolver.context.check_schema(&range.schemaname)?;
    }
    let (schema, name) = resolver.qualified_name(&range.schemaname, &range.relname);
    let Some(table) = resolver.context.catalog.holder(&schema, &name).cloned() else {
        // The look-up reports why there is no such table.
        resolver.look_up(range).map_err(|error| error.with_position(0))?;
        return Ok(());
    };
    // Each partition has an owner of its own.
    let mut members = resolver.context.catalog.partition_tree(&table);
    members.retain(|table| may_maintain(resolver.context, table, options, plan));
    if members.is_empty() {
        return Ok(());
    }
    let is_table = table.name == name
        && table.sequence.is_none()
        && !table.is_view()
        && !phantom_catalog::system::relation(table.oid).is_some_and(|relation| relation.is_view);
    if !is_table {
        let verb = options.verb();
        plan.skip(&name, &format!("cannot {verb} non-tables or special system tables"));
        return Ok(());
    }
    let mut numbers: Vec<u16> = Vec::with_capacity(columns.len());
    for column in columns {
        let subject = format!("column \"{column}\" of relation \"{name}\"");
        let Some(number) = table.attnum(column) else {
            let message = format!("{subject} does not exist");
            return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
        };
        if numbers.contains(&number) {
            let message = format!("{subject} appears more than once");
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        numbers.push(number);
    }
    for member in members {
        let numbers: Vec<u16> =
            numbers.iter().filter_map(|attnum| member.column_like(&table, *attnum)).collect();
        plan.maintain(resolver.context, member, &numbers, options, member.oid == table.oid);
    }
    Ok(())
}

/// Whether the role owns the table or its database. If not, adds a warning.
fn may_maintain(
    context: &BindContext<'_>,
    table: &Table,
    options: &Options,
    plan: &mut MaintenancePlan,
) -> bool {
    let catalog = context.catalog;
    if is_temporary(&table.schema) && *table.schema != **context.settings.temporary_schema() {
        return false; // Those of other sessions are skipped silently.
    }
    let role = catalog.role(context.role).map_or(0, |role| role.oid);
    if catalog.may_maintain(role, table) || catalog.acts_for(role, catalog.database().access.owner)
    {
        return true;
    }
    let verb = options.verb();
    let who = if table.colocation == NO_COLOCATION { "superuser" } else { "table" };
    plan.skip(&table.name, &format!("only {who} or database owner can {verb} it"));
    false
}

/// Binds the ANALYZE of one table, named by OID. A table that was dropped is skipped.
fn analyze(
    binder: &mut Binder<'_>,
    range: &protobuf::RangeVar,
    columns: &[&str],
    options: &Options,
) -> BoundStatement {
    let catalog = binder.context.catalog;
    let table = range.relname.parse().ok().and_then(|oid| catalog.table_by_oid(oid)).cloned();
    let mut unreported = MaintenancePlan::default();
    let table: Option<Arc<Table>> =
        table.filter(|table| may_maintain(&binder.context, table, options, &mut unreported));
    let Some(table) = table else {
        binder.dependencies.is_single_use = true;
        return (Bound::Other(Box::new(Body::Empty)), Vec::new());
    };
    if options.skips_locked {
        binder.dependencies.is_single_use = true;
        let lock = LockTables {
            checked: vec![super::table_locks::need(&table)],
            tables: vec![table],
            mode: TableLockMode::ShareUpdateExclusive,
            waits: false,
        };
        return (Bound::Other(Box::new(Body::Lock(lock))), Vec::new());
    }
    for member in catalog.partition_tree(&table) {
        constraints::connect_table(&mut binder.range_table, member);
    }
    let relations = std::mem::take(&mut binder.range_table.tables);
    let columns = columns.iter().filter_map(|column| column.parse().ok()).collect();
    let command = Command::Analyze(Survey::Columns(columns));
    let query = Query { command, relations, ..Query::select(Vec::new(), Vec::new()) };
    (Bound::Query(Box::new(query)), Vec::new())
}

/// # Errors
/// PostgreSQL's errors for unknown or conflicting options.
fn vacuum_options(context: &BindContext<'_>, vacuum: &VacuumStmt) -> Result<Options> {
    let mut options = Options { vacuums: vacuum.is_vacuumcmd, ..Options::default() };
    options.analyzes = !options.vacuums;
    let (mut is_full, mut reads_all, mut no_toast) = (false, false, false);
    let mut workers = 0;

    for option in &vacuum.options {
        let Some(Node::DefElem(option)) = node_of(Some(option)) else { continue };
        let name = option.defname.as_str();
        if !options.vacuums && !matches!(name, "verbose" | "skip_locked") {
            return Err(unrecognized(context, "ANALYZE", option));
        }
        match name {
            "verbose" => options.is_verbose = switch(option)?,
            "analyze" => options.analyzes = switch(option)?,
            "full" => is_full = switch(option)?,
            "disable_page_skipping" => reads_all = switch(option)?,
            "process_toast" => no_toast = !switch(option)?,
            "index_cleanup" if word(option).as_deref() == Some("auto") => {}
            "skip_locked" => options.skips_locked = switch(option)?,
            "freeze" | "truncate" | "index_cleanup" => drop(switch(option)?),
            "parallel" => workers = worker_count(context, option)?,
            _ => return Err(unrecognized(context, "VACUUM", option)),
        }
    }

    // These options have no effect here, but conflict as they do in PostgreSQL.
    let refused = match () {
        () if is_full && workers > 0 => "VACUUM FULL cannot be performed in parallel",
        () if is_full && reads_all => {
            "VACUUM option DISABLE_PAGE_SKIPPING cannot be used with FULL"
        }
        () if is_full && no_toast => "PROCESS_TOAST required with VACUUM FULL",
        () => return Ok(options),
    };
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, refused))
}

fn unrecognized(context: &BindContext<'_>, verb: &str, option: &protobuf::DefElem) -> Error {
    let message = format!("unrecognized {verb} option \"{}\"", option.defname);
    context.error(sqlstate::SYNTAX_ERROR, option.location, message)
}

fn worker_count(context: &BindContext<'_>, option: &protobuf::DefElem) -> Result<i32> {
    let wrong = |message: String| context.error(sqlstate::SYNTAX_ERROR, option.location, message);
    match node_of(option.arg.as_deref()) {
        Some(Node::Integer(number)) if (0..=WORKERS_MAX).contains(&number.ival) => Ok(number.ival),
        None => Err(wrong(format!("parallel option requires a value between 0 and {WORKERS_MAX}"))),
        _ => Err(wrong(format!("parallel workers for vacuum must be between 0 and {WORKERS_MAX}"))),
    }
}

impl MaintenancePlan {
    fn skip(&mut self, name: &str, why: &str) {
        let message = format!("skipping \"{name}\" --- {why}");
        let warning = Error::new(sqlstate::WARNING, message).with_severity(Severity::Warning);
        self.notices.push(warning);
    }

    /// Adds the steps that the options require for one table.
    fn maintain(
        &mut self,
        context: &BindContext<'_>,
        table: &Table,
        columns: &[u16],
        options: &Options,
        is_named: bool,
    ) {
        // System relations are computed from the catalog, and have no rows to analyze.
        if table.colocation == NO_COLOCATION {
            return;
        }
        let subject =
            is_named.then(|| format!("skipping {} of \"{}\"", options.verb(), table.name));
        let skip =
            |tries_lock| Some(Skip { table: table.oid, tries_lock, subject: subject.clone() });
        if options.skips_locked {
            let text = format!("ANALYZE (SKIP_LOCKED) {BY_OID}.\"{}\"", table.oid);
            self.steps.push(Step { commits: true, skip: skip(true), ..Step::of(text) });
        }

        // PostgreSQL's VACUUM updates `reltuples`, except a partitioned table's. An analysis may wait for locks.
        let refreshes = !options.skips_locked
            && table.partitioning.is_none()
            && context.catalog.statistics(table).is_some();
        if !(options.analyzes || refreshes) {
            return;
        }
        if options.is_verbose && options.analyzes {
            let message = format!("analyzing \"{}.{}\"", table.schema, table.name);
            let notice = Error::new(sqlstate::SUCCESSFUL_COMPLETION, message);
            self.notices.push(notice.with_severity(Severity::Info));
        }
        self.steps.push(Step { skip: skip(false), ..analyzing(table, columns) });
    }
}

/// An option's value as text, if it has one.
fn word(option: &protobuf::DefElem) -> Option<String> {
    match node_of(option.arg.as_deref())? {
        Node::String(word) => Some(word.sval.to_ascii_lowercase()),
        Node::Integer(number) => Some(number.ival.to_string()),
        Node::Boolean(value) => Some(value.boolval.to_string()),
        _ => Some(String::new()),
    }
}

fn switch(option: &protobuf::DefElem) -> Result<bool> {
    match word(option).as_deref() {
        None | Some("true" | "on" | "1") => Ok(true),
        Some("false" | "off" | "0") => Ok(false),
        Some(_) => {
            let message = format!("{} requires a Boolean value", option.defname);
            Err(Error::new(sqlstate::SYNTAX_ERROR, message))
        }
    }
}

/// The step that computes the statistics of a table, or of some of its columns.
fn analyzing(table: &Table, columns: &[u16]) -> Step {
    let columns: Vec<String> = columns.iter().map(|column| format!("\"{column}\"")).collect();
    let columns = columns.join(", ");
    let columns = if columns.is_empty() { columns } else { format!(" ({columns})") };
    Step::of(format!("ANALYZE {BY_OID}.\"{}\"{columns}", table.oid))
}
