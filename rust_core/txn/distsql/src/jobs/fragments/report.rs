//! Describes a plan and its execution for EXPLAIN.

use phantom_base::sync::Arc;
use phantom_base::{NodeId, Set};
use phantom_catalog::Table;
use phantom_executor::{FragmentReport, NodeReport, Placement, PlanReport};
use phantom_ir::bound::Query;
use phantom_statement::Planned;

use super::plan::{FragmentPlan, Plan};

/// The shards that remain after pruning are listed up to this number.
const LISTED_MAX: usize = 8;

/// The report of a plan that has no tasks yet. `staying` is the reason why all tasks run on this
/// node.
pub fn describe(plan: &Plan, planned: &Planned, staying: Option<&str>) -> PlanReport {
    let tables = &planned.tables;
    let read = tables_read(&planned.query, tables);
    let gateway = read.iter().any(|(_, table)| table.is_distributed()).then(|| Placement {
        strategy: "spanning".to_owned(),
        reason: plan.reason.clone(),
        task_count: 1,
        details: vec![("Shards Pruned", pruned(&read))],
        nodes: Vec::new(),
    });
    let fragments =
        plan.fragments.iter().map(|fragment| describe_fragment(fragment, tables, staying));
    PlanReport { gateway, fragments: fragments.collect() }
}

fn describe_fragment(
    fragment: &FragmentPlan,
    tables: &[Arc<Table>],
    staying: Option<&str>,
) -> FragmentReport {
    let read = tables_read(&fragment.query, tables);
    let names = |is_split: bool| {
        let is_meant = |(relation, table): &&(u16, &Table)| {
            let is_routed = fragment.split.is_empty() && table.is_distributed();
            !is_routed && fragment.split.contains(relation) == is_split
        };
        let names: Set<&str> =
            read.iter().filter(is_meant).map(|(_, table)| &*table.name).collect();
        names.into_iter().collect::<Vec<_>>().join(", ")
    };
    let is_distributed = read.iter().any(|(_, table)| table.is_distributed());
    let staying = staying.filter(|_| is_distributed).unwrap_or_default();
    let details = vec![
        ("Split Tables", names(true)),
        ("Whole Tables", names(false)),
        ("Shards Pruned", pruned(&read)),
        ("Kept on Gateway", staying.to_owned()),
    ];
    let (strategy, reason) = (fragment.strategy.clone(), fragment.reason.clone());
    FragmentReport {
        relation: fragment.relation,
        query: Arc::clone(&fragment.query),
        placement: Placement { strategy, reason, task_count: 0, details, nodes: Vec::new() },
        task_plan: Vec::new(),
    }
}

fn tables_read<'t>(query: &Query, tables: &'t [Arc<Table>]) -> Vec<(u16, &'t Table)> {
    let relations = query.scanned();
    let table = |relation: u16| Some((relation, &**tables.get(usize::from(relation))?));
    relations.into_iter().filter_map(table).collect()
}

/// For example `31 of 32 in orders (shard 5 is read)`; empty if all shards are read.
fn pruned(tables: &[(u16, &Table)]) -> String {
    let describe = |(_, table): &(u16, &Table)| {
        let (sets, name) = (table.sets(), &table.name);
        let read: Vec<String> =
            table.read_sets().map(|set| table.shard_number(set).to_string()).collect();
        let listed = match read.as_slice() {
            [shard] => format!(" (shard {shard} is read)"),
            shards if shards.len() <= LISTED_MAX => {
                format!(" (shards {} are read)", shards.join(", "))
            }
            _ => String::new(),
        };
        let count = sets.len() - read.len();
        (count > 0).then(|| format!("{count} of {} in {name}{listed}", sets.len()))
    };
    let texts: Set<String> = tables.iter().filter_map(describe).collect();
    texts.into_iter().collect::<Vec<_>>().join("; ")
}

/// Changes the entry of a node in a fragment's report, if there is a report.
pub fn note(
    report: &mut PlanReport,
    (fragment, node): (usize, NodeId),
    change: impl FnOnce(&mut NodeReport),
) {
    let Some(FragmentReport { placement, .. }) = report.fragments.get_mut(fragment) else { return };
    let nodes = &mut placement.nodes;
    if nodes.iter().all(|entry| entry.node != node.0) {
        nodes.push(NodeReport { node: node.0, ..NodeReport::default() });
        nodes.sort_by_key(|entry| entry.node);
    }
    change(nodes.iter_mut().find(|entry| entry.node == node.0).expect("the node is listed"));
    nodes.retain(|entry| entry.task_count > 0);
    placement.task_count = nodes.iter().map(|entry| entry.task_count).sum();
}

/// Keeps the plan of the first task that finishes.
pub fn keep_task_plan(report: &mut PlanReport, fragment: usize, lines: Vec<String>) {
    if let Some(fragment) =
        report.fragments.get_mut(fragment).filter(|fragment| fragment.task_plan.is_empty())
    {
        fragment.task_plan = lines;
    }
}
