//! Binds CREATE, ALTER, DROP and COMMENT ON TRIGGER, and ENABLE and DISABLE TRIGGER.

use std::fmt::Write as _;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AlterTableType as At, CreateTrigStmt, ObjectType};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::expr::location_of;
use phantom_binder::bind::names::qualified;
use phantom_binder::bind::range_table::RangeTable;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::scope::{RangeEntry, Scope};
use phantom_binder::bind::stored::constants::{keyword, with_keywords, written_text};
use phantom_binder::bind::stored::parsed;
use phantom_binder::bind::{BindContext, Binder, node_of, objects, strings_of};
use phantom_catalog::{
    Declared, Deferral, FIRST_DATABASE, Firing, Formula, Table, Timing, Trigger, TriggerConstraint,
    built_in_routines,
};
use phantom_ir::bound::{Expr, ExprKind, shown};
use phantom_parser::unsupported;
use phantom_statement::Body;
use phantom_statement::dependencies::Dependencies;
use phantom_statement::schema::{Action, SchemaChange, TriggerAction, TriggerChange};
use phantom_types::quoted;

use super::routine::{Consulted, lookup, options};

/// The names of the rows in WHEN, by their relation numbers.
const ROWS: [&str; 2] = ["old", "new"];
/// The schema of the Redis protocol's tables, whose writes are merged.
const CACHE_SCHEMA: &str = "kv";

fn invalid(message: impl Into<String>) -> Error {
    Error::new(sqlstate::INVALID_OBJECT_DEFINITION, message)
}

fn refused(message: impl Into<String>) -> Error {
    Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message)
}

/// Checks that the kind of relation can have such a trigger.
fn check_relation(table: &Table, create: &CreateTrigStmt, trigger: &Trigger) -> Result<()> {
    let wrong = |message: String, detail: &str| {
        Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message).with_detail(detail))
    };
    let (name, is_instead) = (&table.name, trigger.timing == Timing::Instead);
    let what = format!("\"{name}\" is a {}", table.kind());
    match table.kind() {
        "table" if is_instead => wrong(what, "Tables cannot have INSTEAD OF triggers."),
        "view" if create.row && !is_instead => {
            wrong(what, "Views cannot have row-level BEFORE or AFTER triggers.")
        }
        "view" if trigger.on_truncate => wrong(what, "Views cannot have TRUNCATE triggers."),
        "view" if is_instead && !create.row => {
            Err(refused("INSTEAD OF triggers must be FOR EACH ROW"))
        }
        "view" if is_instead && create.when_clause.is_some() => {
            Err(refused("INSTEAD OF triggers cannot have WHEN conditions"))
        }
        "view" if is_instead && !create.columns.is_empty() => {
            Err(refused("INSTEAD OF triggers cannot have column lists"))
        }
        "view" if !create.transition_rels.is_empty() => {
            wrong(what, "Triggers on views cannot have transition tables.")
        }
        "sequence" => wrong(
            format!("relation \"{name}\" cannot have triggers"),
            "This operation is not supported for sequences.",
        ),
        _ if trigger.on_truncate && create.row => {
            Err(refused("TRUNCATE FOR EACH ROW triggers are not supported"))
        }
        _ => Ok(()),
    }
}

/// Sets the names of a trigger's transition tables.
fn name_transitions(create: &CreateTrigStmt, trigger: &mut Trigger) -> Result<()> {
    for transition in &create.transition_rels {
        let Some(Node::TriggerTransition(trigger_transition)) = node_of(Some(transition)) else {
            continue;
        };
        let events = [trigger.on_insert, trigger.on_update, trigger.on_delete];
        let (word, event, is_defined, name) = if trigger_transition.is_new {
            ("NEW", "an INSERT", trigger.on_insert, &mut trigger.new_table)
        } else {
            ("OLD", "a DELETE", trigger.on_delete, &mut trigger.old_table)
        };
        if !trigger_transition.is_table {
            return Err(refused("ROW variable naming in the REFERENCING clause is not supported"));
        } else if trigger.timing != Timing::After {
            return Err(invalid(
                "transition table name can only be specified for an AFTER trigger",
            ));
        } else if trigger.on_truncate {
            return Err(refused("TRUNCATE triggers with transition tables are not supported"));
        } else if events.into_iter().filter(|is_set| *is_set).count() != 1 {
            return Err(refused(
                "transition tables cannot be specified for triggers with more than one event",
            ));
        } else if !create.columns.is_empty() {
            return Err(refused(
                "transition tables cannot be specified for triggers with column lists",
            ));
        } else if !is_defined && !trigger.on_update {
            let events = format!("{event} or UPDATE");
            return Err(invalid(format!(
                "{word} TABLE can only be specified for {events} trigger"
            )));
        } else if name.replace(trigger_transition.name.clone()).is_some() {
            return Err(invalid(format!("{word} TABLE cannot be specified multiple times")));
        }
    }
    if trigger.old_table.is_some() && trigger.old_table == trigger.new_table {
        return Err(invalid("OLD TABLE name and NEW TABLE name cannot be the same"));
    }
    Ok(())
}

/// The columns of UPDATE OF.
fn updated_columns(create: &CreateTrigStmt, table: &Table) -> Result<Vec<usize>> {
    let mut columns = Vec::with_capacity(create.columns.len());
    for name in strings_of(&create.columns) {
        let Some(at) = table.attnum(name).map(|attnum| usize::from(attnum) - 1) else {
            let message =
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name);
            return Err(Error::new(sqlstate::UNDEFINED_COLUMN, message));
        };
        if columns.contains(&at) {
            let message = format!("column \"{name}\" specified more than once");
            return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
        }
        columns.push(at);
    }
    Ok(columns)
}

/// The stored form of a condition that uses a whole row, and so must include columns that are added later;
/// `None` for any other. It is the text as written, with numbers for the columns that it names.
fn with_whole_rows(text: &str, table: &Table) -> Result<Option<Formula>> {
    let tokens = pg_query::scan_tokens(text);
    let tokens =
        tokens.map_err(|error| Error::internal(format!("cannot deparse a condition: {error}")))?;
    let offset = |at: i32| usize::try_from(at).unwrap_or(0);
    let spans: Vec<_> = tokens.iter().map(|token| offset(token.start)..offset(token.end)).collect();
    let word =
        |at: usize| spans.get(at).and_then(|span| text.get(span.clone())).unwrap_or_default();
    let is_row = |at: usize| ROWS.contains(&word(at)) && word(at.wrapping_sub(1)) != ".";
    let (mut stored_text, mut copied_until, mut has_whole_row) = (String::new(), 0, false);
    for (at, span) in spans.iter().enumerate() {
        stored_text += text.get(copied_until..span.start).unwrap_or_default();
        copied_until = span.end;
        let is_field = word(at.wrapping_sub(1)) == "." && is_row(at.wrapping_sub(2));
        let number =
            table.columns.iter().position(|column| is_field && quoted(&column.name) == word(at));
        match number {
            Some(number) => drop(write!(stored_text, "${}", number + 1)),
            None => stored_text += word(at),
        }
        if is_row(at) && (word(at + 1) != "." || word(at + 2) == "*") {
            has_whole_row = true;
            stored_text += if word(at + 1) == "." { "" } else { ".*" };
        }
    }
    Ok(has_whole_row.then(|| Formula { text: format!("({stored_text})"), shown: stored_text }))
}

/// The state that a command of ALTER TABLE gives triggers, if it is such a command.
pub(super) fn firing_of(command: At) -> Option<Firing> {
    match command {
        At::AtEnableTrig | At::AtEnableTrigAll | At::AtEnableTrigUser => Some(Firing::Origin),
        At::AtEnableAlwaysTrig => Some(Firing::Always),
        At::AtEnableReplicaTrig => Some(Firing::Replica),
        At::AtDisableTrig | At::AtDisableTrigAll | At::AtDisableTrigUser => Some(Firing::Disabled),
        _ => None,
    }
}

/// Binds a statement if it is about a trigger.
pub(crate) fn trigger_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    let change = match node {
        Node::CreateTrigStmt(create) => create_trigger(binder, create)?,
        Node::RenameStmt(rename) if rename.rename_type() == ObjectType::ObjectTrigger => {
            let table = target_relation(binder.resolver(), rename.relation.as_ref())?;
            of_table(table, &rename.subname, TriggerAction::Rename(rename.newname.clone()))
        }
        Node::CommentStmt(comment) if comment.objtype() == ObjectType::ObjectTrigger => {
            let (table, name) = trigger_name(comment.object.as_deref());
            let text = Some(comment.comment.clone()).filter(|text| !text.is_empty());
            of_table(
                objects::existing_relation(binder.resolver(), &table)?,
                name,
                TriggerAction::Comment(text),
            )
        }
        Node::DropStmt(removal) if removal.remove_type() == ObjectType::ObjectTrigger => {
            drop_trigger(binder.resolver(), removal)?
        }
        _ => return Ok(None),
    };
    Ok(Some(Body::Schema(SchemaChange::Trigger(Box::new(change)))))
}

pub(super) fn target_relation(
    resolver: Resolver<'_>,
    range: Option<&protobuf::RangeVar>,
) -> Result<Arc<Table>> {
    let range = range.expect("the grammar gives a table");
    let found = resolver.relation(&range.schemaname, &range.relname);
    found.map_or_else(|| resolver.look_up(range), Ok).map_err(|error| error.with_position(0))
}

fn drop_trigger(resolver: Resolver<'_>, drop: &protobuf::DropStmt) -> Result<TriggerChange> {
    let (words, name) = trigger_name(drop.objects.first());
    let (schema, table) = qualified(&words, resolver.context.database())?;
    let of_schema = schema.map_or(Ok(()), |schema| {
        resolver.context.check_schema(resolver.context.resolve_schema_alias(schema))
    });
    match of_schema.and_then(|()| objects::existing_relation(resolver, &words)) {
        Ok(table) => {
            let table_name = words.join(".");
            let notice = format!("trigger \"{name}\" for relation \"{table_name}\" does not exist");
            Ok(of_table(table, name, TriggerAction::Drop(drop.missing_ok.then_some(notice))))
        }
        Err(error) if drop.missing_ok && error.sqlstate != sqlstate::FEATURE_NOT_SUPPORTED => {
            let table = resolver.qualified_name(schema.unwrap_or_default(), table);
            let action = TriggerAction::Drop(Some(error.message.clone()));
            Ok(TriggerChange { table, bound: None, name: name.to_owned(), action })
        }
        Err(error) => Err(error),
    }
}

fn create_trigger(binder: &mut Binder<'_>, create: &CreateTrigStmt) -> Result<TriggerChange> {
    let table = target_relation(binder.resolver(), create.relation.as_ref())?;
    let bits = create.events | create.timing | i32::from(create.row);
    let mut trigger = Trigger::of_type_bits(u8::try_from(bits).expect("tgtype has seven bits"));
    check_relation(&table, create, &trigger)?;
    let catalog = binder.context.catalog;
    if table.schema == CACHE_SCHEMA
        && catalog.database().oid == FIRST_DATABASE
        && catalog.table(CACHE_SCHEMA, "settings").is_some()
    {
        return Err(Error::unsupported("a trigger on a table of the Redis cache")
            .with_hint("Bind keys to a table of your own with phantom.key_prefix."));
    }
    if create.isconstraint {
        let referenced = create
            .constrrel
            .as_ref()
            .map(|range| target_relation(binder.resolver(), Some(range)))
            .transpose()?;
        trigger.constraint = Some(TriggerConstraint {
            name: create.trigname.clone(),
            deferral: Deferral::of(create.deferrable, create.initdeferred),
            referenced: referenced.as_ref().map_or(0, |table| table.oid),
        });
        binder.dependencies.relations.extend(referenced);
    }
    name_transitions(create, &mut trigger)?;
    if let Some(condition) = node_of(create.when_clause.as_deref()) {
        trigger.when = Some(trigger_condition(binder, condition, &table, &trigger)?);
    }
    trigger.function = trigger_function(binder, &strings_of(&create.funcname))?;
    trigger.columns = updated_columns(create, &table)?;
    trigger.arguments = strings_of(&create.args).into_iter().map(str::to_owned).collect();
    if trigger.arguments.len() > usize::from(i16::MAX.unsigned_abs()) {
        let message = format!("triggers cannot have more than {} arguments", i16::MAX);
        return Err(Error::new(sqlstate::TOO_MANY_ARGUMENTS, message));
    }
    trigger.name.clone_from(&create.trigname);
    let action = TriggerAction::Create { trigger, replaces: create.replace };
    Ok(of_table(table, &create.trigname, action))
}

/// The OID of the function that a trigger calls.
fn trigger_function(binder: &mut Binder<'_>, words: &[&str]) -> Result<u32> {
    let overloads = lookup::overloads_named(binder.resolver(), words, &mut Consulted::new())?;
    if let [name] | ["pg_catalog", name] = words
        && let [function] = &built_in_routines::named(name)[..]
        && function.result == Declared::Trigger
    {
        phantom_binder::bind::routines::built_in::note_call(&mut binder.routines, function);
        return Ok(function.oid);
    }
    let name = words.join(".");
    match overloads
        .iter()
        .find(|routine| !routine.is_procedure && routine.inputs().next().is_none())
    {
        Some(function) if function.result == Declared::Trigger => Ok(function.oid),
        Some(_) => Err(invalid(format!("function {name} must return type trigger"))),
        None if words.last().is_some_and(|word| unsupported::is_foreign_function(word)) => {
            Err(Error::unsupported(format!("the built-in function {name} in a trigger")))
        }
        None => {
            let message = format!("function {name}() does not exist");
            Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
        }
    }
}

/// Binds WHEN with the old row as relation 0 and the new row as relation 1.
fn over_old_and_new(binder: &mut Binder<'_>, node: &Node, table: &Arc<Table>) -> Result<Expr> {
    let [old, new] = ROWS.map(|name| RangeEntry::of_table(name, Arc::clone(table)));
    binder.level.scope = Scope::of(0, &old, true).concat(Scope::of(1, &new, true))?;
    binder.range_table.entries.extend([(0, old), (1, new)]);
    let bound = binder.condition(node, "WHEN", "trigger WHEN conditions")?;
    binder.collations().assign_each([&mut bound.clone()])?;
    Ok(bound)
}

/// The stored form of WHEN.
fn trigger_condition(
    binder: &mut Binder<'_>,
    node: &Node,
    table: &Arc<Table>,
    trigger: &Trigger,
) -> Result<Formula> {
    let (bound, location) =
        (binder.for_printing(|binder| over_old_and_new(binder, node, table))?, location_of(node));
    if bound.has_subquery() {
        return Err(binder
            .context
            .located(location, refused("cannot use subquery in trigger WHEN condition")));
    }
    check_condition_rows(&binder.context, &binder.range_table, table, trigger)?;
    let names = |expr: &Expr| match expr.kind {
        ExprKind::Column { relation: 0, attnum } => format!("old.${attnum}"),
        ExprKind::Column { attnum, .. } => format!("new.${attnum}"),
        _ => keyword(expr),
    };
    if binder.has_parameters() {
        return Err(binder.unsupported(location, "a parameter in a trigger's WHEN"));
    }
    let written = written_text(binder, node, |binder, node| over_old_and_new(binder, node, table))?;
    let mut outside_strings = written.split('\'').step_by(2);
    if trigger.timing == Timing::Before && outside_strings.any(|part| part.contains("new.tableoid"))
    {
        let error = refused("BEFORE trigger's WHEN condition cannot reference NEW system columns");
        return Err(binder.context.located(location, error));
    }
    let formula = match with_whole_rows(&written, table)? {
        Some(_) if !binder.routines.called.is_empty() => {
            let what = "a trigger's WHEN with both a whole row and a user-defined function";
            return Err(binder.unsupported(location, what));
        }
        Some(formula) => formula,
        None if binder.dependencies.asks_session => {
            let what = "the session's role or schema in a trigger's WHEN";
            return Err(binder.unsupported(location, what).with_hint("Test it in the function."));
        }
        None => {
            let bound = with_keywords(binder, |binder| over_old_and_new(binder, node, table))?;
            Formula { text: shown(&bound, false, &names), shown: shown(&bound, true, &names) }
        }
    };
    if parsed(&formula.text(table, false))
        .and_then(|node| over_old_and_new(binder, &node, table))
        .is_err()
    {
        let what = "storing this condition in a trigger's WHEN";
        return Err(binder.unsupported(location, what));
    }
    Ok(formula)
}

/// Checks that the condition that was just bound reads only values that the trigger has.
fn check_condition_rows(
    context: &BindContext<'_>,
    range_table: &RangeTable,
    table: &Table,
    trigger: &Trigger,
) -> Result<()> {
    let mut uses: Vec<_> = range_table.first_use.iter().collect();
    uses.sort_by_key(|(_, location)| **location);
    for (&(_, relation, attnum), location) in uses {
        let column = table.column(attnum).filter(|column| column.generated.is_some());
        let error = match (relation, column) {
            _ if !trigger.is_for_each_row => {
                invalid("statement trigger's WHEN condition cannot reference column values")
            }
            (0, _) if trigger.on_insert => {
                invalid("INSERT trigger's WHEN condition cannot reference OLD values")
            }
            (1, _) if trigger.on_delete => {
                invalid("DELETE trigger's WHEN condition cannot reference NEW values")
            }
            (1, Some(column)) if trigger.timing == Timing::Before => {
                invalid("BEFORE trigger's WHEN condition cannot reference NEW generated columns")
                    .with_detail(format!("Column \"{}\" is a generated column.", column.name))
            }
            _ => continue,
        };
        return Err(context.located(*location, error));
    }
    Ok(())
}

/// ENABLE or DISABLE TRIGGER. ALL includes the foreign keys, which only superusers may switch.
pub(super) fn set_firing(
    context: &BindContext<'_>,
    dependencies: &mut Dependencies,
    command: &protobuf::AlterTableCmd,
    firing: Firing,
    table: &Table,
) -> Result<Action> {
    let is_all = matches!(command.subtype(), At::AtEnableTrigAll | At::AtDisableTrigAll);
    let has_keys = !table.foreign_keys.is_empty() || !table.referenced_by.is_empty();
    dependencies.is_single_use |= is_all;
    let is_superuser = options::is_bound_by_superuser(context);
    if is_all && has_keys && !is_superuser {
        let message = "permission denied: only superusers can switch the triggers of foreign keys";
        return Err(Error::new(sqlstate::INSUFFICIENT_PRIVILEGE, message));
    }
    let name = Some(command.name.clone()).filter(|name| !name.is_empty());
    Ok(Action::SetFiring { name, firing, switches_keys: is_all && is_superuser })
}

/// Splits `schema.table.trigger` into the table's words and the trigger's name.
pub(super) fn trigger_name(node: Option<&protobuf::Node>) -> (Vec<&str>, &str) {
    let Some(Node::List(list)) = node_of(node) else { unreachable!("the grammar gives a list") };
    let mut words = strings_of(&list.items);
    let name = words.pop().unwrap_or_default();
    (words, name)
}

fn of_table(table: Arc<Table>, name: &str, action: TriggerAction) -> TriggerChange {
    let qualified = (table.schema.clone(), table.name.clone());
    TriggerChange { table: qualified, bound: Some(table), name: name.to_owned(), action }
}
