//! EXPLAIN: binds and plans a statement, and turns the plan into a query that returns text.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::Table;
use phantom_executor::PlainExplain;
use phantom_ir::bound::{
    Analysis, AnalysisMode, DERIVED, Derived, Expr, ExprKind, JoinTree, Query, RelationNames, Rows,
    Target,
};
use phantom_parser::{position_of, words};
use phantom_statement::routine::staged::{Staged, StagedPart};
use phantom_statement::{Body, Planned, Prepared, ResultColumn};
use phantom_types::{NO_TYPMOD, TypeId, format};

use super::scope::RangeEntry;
use super::{BindContext, Binder, SessionContext, node_of};

/// The name of the only column.
const COLUMN: &str = "QUERY PLAN";

fn names_of(ranges: &Map<u16, RangeEntry>) -> RelationNames {
    let columns =
        |range: &RangeEntry| range.columns.iter().map(|column| column.name.clone()).collect();
    let names = ranges.iter().map(|(at, range)| (*at, (range.name.clone(), columns(range))));
    RelationNames(names.collect())
}

fn check_explainable(node: &Node) -> Result<()> {
    if !matches!(
        node,
        Node::SelectStmt(_)
            | Node::InsertStmt(_)
            | Node::UpdateStmt(_)
            | Node::MergeStmt(_)
            | Node::DeleteStmt(_)
    ) {
        return Err(Error::unsupported(format!("EXPLAIN {}", words::of(Some(node)))));
    }
    if matches!(node, Node::SelectStmt(select) if select.into_clause.is_some()) {
        return Err(Error::unsupported("EXPLAIN SELECT INTO"));
    }
    Ok(())
}

/// The query of a statement that would declare a cursor, or fill a new table.
fn enclosed_query(
    text: &str,
    node: &Node,
    parameter_types: &[u32],
    context: SessionContext<'_>,
) -> Result<Option<Node>> {
    let (query, into) = match node {
        Node::DeclareCursorStmt(declare) => (node_of(declare.query.as_deref()).cloned(), None),
        Node::CreateTableAsStmt(create) => {
            (node_of(create.query.as_deref()).cloned(), create.into.as_ref())
        }
        Node::SelectStmt(select) if select.into_clause.is_some() => {
            let query = protobuf::SelectStmt { into_clause: None, ..(**select).clone() };
            (Some(Node::SelectStmt(Box::new(query))), select.into_clause.as_ref())
        }
        _ => return Ok(None),
    };
    let Some(range) = into.and_then(|into| into.rel.as_ref()) else { return Ok(query) };
    let binder = Binder::new(text, parameter_types, context)?;
    Ok(query.filter(|_| binder.resolver().relation(&range.schemaname, &range.relname).is_none()))
}

/// Prepares an EXPLAIN.
///
/// # Errors
/// Any error of the statement or of the options.
pub(super) fn explain(
    text: &str,
    explain: &protobuf::ExplainStmt,
    parameter_types: &[u32],
    context: SessionContext<'_>,
) -> Result<Prepared> {
    let options = options(text, &explain.options)?;
    let node = node_of(explain.query.as_deref()).expect("EXPLAIN has a statement");
    let query =
        if options.analyzes { None } else { enclosed_query(text, node, parameter_types, context)? };
    let node = query.as_ref().unwrap_or(node);
    check_explainable(node)?;

    // Prepare the explained statement. It fires triggers only if it runs.
    let context = BindContext { shows_plan: true, ..BindContext::new(text, context) };
    let mut binder = Binder::in_context(context, parameter_types)?;
    binder.routines.is_explained = !options.analyzes;

    let bound = binder.statement(node)?;
    let (prepared, ranges) = binder.finish(bound)?;
    let (planned, staged) = match &prepared.body {
        Body::Query(planned) => (planned, None),
        Body::Staged(staged) if let Some(planned) = staged.main_query() => (planned, Some(staged)),
        _ => return Err(Error::unsupported("EXPLAIN of this statement")),
    };
    let names = names_of(&ranges);

    // With ANALYZE, the plan is printed after the query has run.
    if options.analyzes {
        let mut body = Body::Query(Arc::new(with_analysis(planned, names, &options)));
        if let Some(staged) = staged {
            let main = staged.main.as_ref().map(|main| {
                StagedPart::new(
                    Prepared { body, ..Prepared::clone(&main.statement) },
                    main.inputs.clone(),
                )
            });
            body =
                Body::Staged(Arc::new(Staged { main, only_call: None, ..Staged::clone(staged) }));
        }
        return Ok(as_explain_statement(prepared, body, options.ty()));
    }

    // Otherwise print the plan now.
    let size_bytes = |table: &Table| context.eval.format.names.size_bytes(table.oid);
    let statistics = context.catalog.known(&planned.tables, size_bytes);
    let plain = PlainExplain {
        query: &planned.query,
        tables: &planned.tables,
        known: &statistics,
        names: &names,
        parameters: &planned.query.parameters,
        eval: context.eval,
        is_by_key: planned.point.is_some(),
        shows_rows: !options.hides_costs,
        is_json: options.is_json,
    };
    let lines = plain.lines()?;

    // Return its lines as a VALUES query of one column.
    let ty = options.ty();
    let row = |line: &String| {
        let line = context.eval.format.names.with_object_names(line);
        let (value, _) = format::read_literal(ty, NO_TYPMOD, &line, context.eval)?;
        Ok(vec![Expr::constant(value, ty)])
    };
    let rows = Rows::Values(lines.iter().map(row).collect::<Result<_>>()?);
    let derived = Derived { relation: DERIVED, types: vec![ty], rows };
    let kind = ExprKind::Column { relation: DERIVED, attnum: 1 };
    let expr = Expr { kind, ty, typmod: NO_TYPMOD };
    let target = Target { expr, name: COLUMN.to_owned(), hidden: false, origin: (0, 0) };
    let query = Query::select(vec![JoinTree::Derived(Box::new(derived))], vec![target]);
    let query = Query { parameters: prepared.parameters.clone(), ..query };
    let explained = staged.is_none().then(|| Arc::new(with_analysis(planned, names, &options)));
    let prepared = Prepared { cluster_call: None, ..prepared };
    let planned = Planned { explained, ..Planned::new(query, Vec::new()) };
    Ok(as_explain_statement(prepared, Body::Query(Arc::new(planned)), ty))
}

/// The statement itself, which returns its plan when it is executed.
fn with_analysis(planned: &Planned, names: RelationNames, options: &Options) -> Planned {
    let analysis = Analysis {
        names,
        is_json: options.is_json,
        has_times: options.analyzes && options.has_times.unwrap_or(true),
        has_summary: options.analyzes && options.has_summary.unwrap_or(true),
        has_costs: !options.hides_costs,
        mode: if options.analyzes { AnalysisMode::Run } else { AnalysisMode::PlanOnly },
    };
    let query = Query { analysis: Some(analysis), ..Query::clone(&planned.query) };
    Planned::new(query, planned.tables.clone())
}

fn as_explain_statement(prepared: Prepared, body: Body, ty: TypeId) -> Prepared {
    let column = ResultColumn {
        collation: phantom_catalog::Collation::Default,
        name: COLUMN.to_owned(),
        table: 0,
        attnum: 0,
        ty,
        typmod: NO_TYPMOD,
        domain: None,
        row_type: None,
        described: None,
    };
    Prepared {
        body,
        columns: vec![column],
        explains: true,
        // The output describes the tables as they are now, so it must not be cached.
        is_single_use: true,
        ..prepared
    }
}

/// The parsed options of EXPLAIN.
#[derive(Default)]
struct Options {
    is_json: bool,
    /// Whether the statement is run.
    analyzes: bool,
    /// COSTS OFF: estimates are omitted.
    hides_costs: bool,
    /// TIMING and SUMMARY, which default to `analyzes`.
    has_times: Option<bool>,
    has_summary: Option<bool>,
}

impl Options {
    /// The type of the only column.
    fn ty(&self) -> TypeId {
        if self.is_json { TypeId::JSON } else { TypeId::TEXT }
    }
}

fn options(text: &str, options: &[protobuf::Node]) -> Result<Options> {
    let mut parsed = Options::default();
    let mut asks_for_wal = false;
    for option in options {
        let Some(Node::DefElem(option)) = node_of(Some(option)) else { continue };
        let locate = |error: Error| error.with_position(position_of(text, option.location));
        let word = match node_of(option.arg.as_deref()) {
            None => "true".to_owned(),
            Some(Node::String(word)) => word.sval.to_ascii_lowercase(),
            Some(Node::Integer(number)) => number.ival.to_string(),
            Some(Node::Boolean(value)) => value.boolval.to_string(),
            other => return Err(Error::unsupported(words::of(other))),
        };
        let is_number = matches!(node_of(option.arg.as_deref()), Some(Node::Integer(_)));
        let is_on = || match (word.as_str(), is_number) {
            ("true" | "on", _) | ("1", true) => Ok(true),
            ("false" | "off", _) | ("0", true) => Ok(false),
            _ => {
                let message = format!("{} requires a Boolean value", option.defname);
                Err(Error::new(sqlstate::SYNTAX_ERROR, message))
            }
        };
        match option.defname.as_str() {
            "format" => parsed.is_json = is_json(&word).map_err(locate)?,
            "analyze" => parsed.analyzes = is_on()?,
            "timing" => parsed.has_times = Some(is_on()?),
            "summary" => parsed.has_summary = Some(is_on()?),
            "wal" => asks_for_wal = is_on()?,
            "costs" => parsed.hides_costs = !is_on()?,
            // Accepted and ignored. There are no buffers to report.
            "verbose" | "buffers" | "settings" => _ = is_on()?,
            other => {
                let message = format!("unrecognized EXPLAIN option \"{other}\"");
                return Err(locate(Error::new(sqlstate::SYNTAX_ERROR, message)));
            }
        }
    }
    let asked = [("WAL", asks_for_wal), ("TIMING", parsed.has_times == Some(true))];
    if let Some((name, _)) = asked.iter().find(|(_, is_on)| *is_on && !parsed.analyzes) {
        let message = format!("EXPLAIN option {name} requires ANALYZE");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    Ok(parsed)
}

fn is_json(format: &str) -> Result<bool> {
    match format {
        "text" => Ok(false),
        "json" => Ok(true),
        "xml" | "yaml" => {
            let format = format.to_ascii_uppercase();
            Err(Error::unsupported(format!("EXPLAIN (FORMAT {format})")))
        }
        other => {
            let message = format!("unrecognized value for EXPLAIN option \"format\": \"{other}\"");
            Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message))
        }
    }
}
