//! Recognises the UNION ALL of a table's partitions, and prunes it by the keys of a join.

use phantom_base::sync::Arc;
use phantom_base::{Map, Set};
use phantom_catalog::Table;
use phantom_ir::bound::{Derived, Query, Rows, SetOperation};
use phantom_ir::partition_map::PartitionMap;
use phantom_types::Column;

use super::column_of;

/// The queries of a UNION ALL, if each returns rows of one partition, parent or child. Otherwise there are none.
pub fn partition_arms<'q>(derived: &'q Derived, tables: &[Arc<Table>]) -> &'q [Query] {
    let reads_partition = |arm: &Query| {
        let table = arm.only_table().and_then(|relation| tables.get(usize::from(relation)));
        table.is_some_and(|table| table.partition.is_some() || table.has_inheritance())
            && arm.grouping.is_none()
    };
    match &derived.rows {
        Rows::Set { operation: SetOperation::Union, all: true, of }
            if of.iter().all(reads_partition) =>
        {
            of
        }
        _ => &[],
    }
}

/// The number of the result column of such a query that is the first part of an ancestor's partition key.
pub fn key_column(arm: &Query, ancestor: &Table, tables: &[Arc<Table>]) -> Option<u16> {
    let relation = arm.only_table()?;
    let key = ancestor.partitioning.as_ref()?.keys.first()?.column()?;
    let attnum = tables.get(usize::from(relation))?.column_like(ancestor, key)?;
    (1..)
        .zip(&arm.targets)
        .find(|(_, target)| column_of(&target.expr, relation) == Some(attnum))
        .map(|(at, _)| at)
}

/// Finds the partitions that the keys of a join reach.
#[derive(Debug)]
pub struct JoinPruning {
    /// The position of a fed column, and the bounds of a table that is partitioned by it.
    maps: Vec<(usize, PartitionMap)>,
    /// For each scanned relation that can be pruned: the OID of its partition in one of those maps.
    partitions: Map<u16, u32>,
}

impl JoinPruning {
    /// `None` unless one of the `fed` result columns is a partition key.
    pub fn of(arms: &[Query], fed: &[u16], tables: &[Arc<Table>]) -> Option<Self> {
        let parents: Map<u32, _> = tables
            .iter()
            .filter(|table| table.partitioning.is_some())
            .map(|table| (table.oid, table))
            .collect();
        let mut children = Map::<(usize, u32), Vec<&Arc<Table>>>::new();
        let mut partitions = Map::new();
        for arm in arms {
            // Find the nearest ancestor whose key is fed.
            let relation = arm.only_table()?;
            let mut child = tables.get(usize::from(relation))?;
            while let Some(parent) =
                child.partition.as_ref().and_then(|partition| parents.get(&partition.parent))
            {
                let column = key_column(arm, parent, tables);
                if let Some(position) =
                    fed.iter().position(|fed_column| Some(*fed_column) == column)
                {
                    children.entry((position, parent.oid)).or_default().push(child);
                    partitions.insert(relation, child.oid);
                    break;
                }
                child = parent;
            }
        }

        let mut maps = Vec::new();
        for ((position, parent), children) in children {
            maps.push((position, PartitionMap::of_some(parents.get(&parent)?, &children)?));
        }
        (!maps.is_empty()).then_some(Self { maps, partitions })
    }

    /// Adds the partitions of a batch of keys. Returns false once none can be ruled out.
    pub fn add(&self, reached: &mut Set<u32>, fed: &[&Column], rows: usize) -> bool {
        for (position, map) in &self.maps {
            let column = fed.get(*position).expect("the feed has the key's column");
            for row in (0..rows).filter(|row| !column.is_null(*row)) {
                let Some(span) = map.span_of(column.datum(row), column.ty()) else { return false };
                reached.extend(map.owners_of(&span));
            }
        }
        self.partitions.values().any(|oid| !reached.contains(oid))
    }

    /// Whether a relation has no row for keys that have `reached` these partitions.
    pub fn rules_out(&self, relation: u16, reached: &Set<u32>) -> bool {
        self.partitions.get(&relation).is_some_and(|oid| !reached.contains(oid))
    }
}
