//! Maps the keys of one partitioned table to its partitions, and builds the expressions that route and prune.
//!
//! Every bound is a set of spans of encoded keys. The key of a hash partition is the remainder of the hash by
//! the greatest modulus. No value's encoding begins with `0xFF`, which is that of NULL.

pub mod pruning;

use phantom_base::Map;
use phantom_base::sync::Arc;
use phantom_catalog::equality::{has_several_keys, is_equality, same_keys};
use phantom_catalog::{BoundValue, CatalogSnapshot, PartitionBound, Strategy, Table};
use phantom_functions::catalog::{PARTITION_HASH, PARTITION_OF};
use phantom_functions::{catalog, partition_hash, partition_span};
use phantom_types::{Array, Column, Datum, NO_TYPMOD, TypeId, codec};
use pruning::{KeySpan, KeyTest};

use crate::bound::{Expr, ExprKind, Test};

/// Sorts after the encoding of every value.
const AFTER: u8 = 0xFF;

/// The partitions of one table, by their keys.
#[derive(Clone, Debug)]
pub struct PartitionMap {
    strategy: Strategy,
    /// The types of the key's parts.
    types: Vec<TypeId>,
    /// The greatest modulus of hash partitions.
    modulus: u32,
    /// The first key of each span, with its partition. The spans cover all keys.
    owners: Map<Vec<u8>, u32>,
    /// The owner of unclaimed keys: the default partition, or else the table itself.
    pub rest: u32,
}

fn list(ty: TypeId, values: impl Iterator<Item = Datum>) -> Expr {
    let (array, values) = (ty.array().expect("the type has arrays"), values.collect::<Vec<_>>());
    let list = if values.is_empty() {
        Array::empty(array)
    } else {
        Array::list(array, Column::from_datums(ty, &values))
    };
    Expr::constant(Datum::Array(Arc::new(list)), array)
}

fn without_label(expr: &Expr) -> &Expr {
    match &expr.kind {
        ExprKind::Relabel(of) if same_keys(of.ty, expr.ty) => without_label(of),
        _ => expr,
    }
}

impl PartitionMap {
    /// The map of a table, if it is partitioned.
    pub fn of(catalog: &CatalogSnapshot, table: &Table) -> Option<Self> {
        Self::of_some(table, &catalog.partitions(table))
    }

    /// The map of some of a table's partitions. The keys of the others count as unclaimed.
    pub fn of_some(table: &Table, partitions: &[&Arc<Table>]) -> Option<Self> {
        let partitioning = table.partitioning.as_ref()?;
        let bounds = || {
            partitions
                .iter()
                .filter_map(|table| Some((table.oid, &table.partition.as_ref()?.bound)))
        };
        let rest = bounds()
            .find(|(_, bound)| **bound == PartitionBound::Default)
            .map_or(table.oid, |(oid, _)| oid);
        let moduli =
            bounds().map(
                |(_, bound)| {
                    if let PartitionBound::Hash(modulus, _) = bound { *modulus } else { 1 }
                },
            );
        let mut map = Self {
            strategy: partitioning.strategy,
            types: partitioning.keys.iter().map(|key| key.ty).collect(),
            modulus: moduli.max().unwrap_or(1),
            owners: [(Vec::new(), rest)].into(),
            rest,
        };
        for (oid, bound) in bounds() {
            for (from, to) in map.spans(bound) {
                map.owners.insert(from, oid);
                map.owners.entry(to).or_insert(rest);
            }
        }
        Some(map)
    }

    /// The spans of a bound, each with its first key and the first key after it.
    pub fn spans(&self, bound: &PartitionBound) -> Vec<KeySpan> {
        let only = |value: Datum| {
            let mut key = Vec::new();
            codec::key::encode_column(&value, &mut key);
            (key.clone(), [key, vec![AFTER]].concat())
        };

        // The values after a MINVALUE or MAXVALUE do not affect a bound.
        let edge = |values: &[BoundValue]| {
            let mut edge = Vec::new();
            for (value, ty) in values
                .iter()
                .zip(&self.types)
                .take_while(|(value, _)| matches!(value, BoundValue::Binary(_)))
            {
                codec::key::encode_column(&value.datum(*ty), &mut edge);
            }
            edge.extend(values.contains(&BoundValue::Max).then_some(AFTER));
            edge
        };

        match bound {
            PartitionBound::Default => Vec::new(),
            PartitionBound::List(values) => {
                values.iter().map(|value| only(value.datum(self.types[0]))).collect()
            }
            PartitionBound::Range(from, to) => vec![(edge(from), edge(to))],
            PartitionBound::Hash(modulus, remainder) => {
                let remainders =
                    (remainder % self.modulus..self.modulus).step_by(*modulus as usize);
                remainders.map(|remainder| only(Datum::Int8(remainder.into()))).collect()
            }
        }
    }

    /// The first partition, other than the default one, that holds a key of a span.
    pub fn overlapping(&self, span: &KeySpan) -> Option<u32> {
        self.owners_of(span).find(|oid| *oid != self.rest)
    }

    /// The partitions that may hold keys of a span, some of them repeatedly.
    pub fn owners_of(&self, (from, to): &KeySpan) -> impl Iterator<Item = u32> + use<'_> {
        let around = self.owners.range(..=from.clone()).next_back();
        let all = around.into_iter().chain(self.owners.range(from.clone()..to.clone()));
        // A NULL in a later column sends any first value to the default partition.
        all.map(|(_, oid)| *oid).chain((self.types.len() > 1).then_some(self.rest))
    }

    /// The keys whose first part has this value; `None` if that says nothing about their partition.
    pub fn span_of(&self, value: Datum, ty: TypeId) -> Option<KeySpan> {
        if !same_keys(ty, self.types[0]) || has_several_keys(ty) {
            return None;
        }
        let value = match (self.strategy, self.types.len()) {
            (Strategy::Hash, 1) => partition_hash(self.modulus.into(), &[value]).ok()?,
            (Strategy::Hash, _) => return None,
            _ => value,
        };
        Some(partition_span("=", &value))
    }

    fn hashed(&self, keys: Vec<Expr>) -> Expr {
        let modulus = Expr::constant(Datum::Int8(self.modulus.into()), TypeId::INT8);
        Expr::call(PARTITION_HASH, [vec![modulus], keys].concat(), TypeId::INT8)
    }

    /// The OID of the partition of a key. With `only`, all other partitions count as 0.
    pub fn partition_of(&self, keys: Vec<Expr>, only: Option<u32>) -> Expr {
        let shown = |oid: u32| {
            Datum::Oid(if only.is_none_or(|only_oid| only_oid == oid) { oid } else { 0 })
        };
        let mut spans: Vec<_> =
            self.owners.iter().map(|(start, oid)| (start, shown(*oid))).collect();
        spans.dedup_by(|next, before| next.1 == before.1);
        let starts = list(
            TypeId::BYTEA,
            spans.iter().map(|(start, _)| Datum::Bytes(start.as_slice().into())),
        );
        let owners = list(TypeId::OID, spans.into_iter().map(|(_, owner)| owner));
        let keys = if self.strategy == Strategy::Hash { vec![self.hashed(keys)] } else { keys };
        // No range holds a key with a NULL.
        let if_null = |key: &Expr| {
            (key.clone().is(Test::Null), Expr::constant(shown(self.rest), TypeId::OID))
        };
        let whens: Vec<_> = keys.iter().skip(1).map(if_null).collect();
        let found = Expr::call(PARTITION_OF, [vec![starts, owners], keys].concat(), TypeId::OID);
        if whens.is_empty() {
            return found;
        }
        Expr {
            kind: ExprKind::Case { whens, otherwise: Some(Box::new(found)) },
            ty: TypeId::OID,
            typmod: NO_TYPMOD,
        }
    }

    /// The partitions in the order of their bounds, each with the starts and ends of its spans, for `KeyTest::gate`.
    pub fn edges(&self) -> Vec<(u32, Expr)> {
        let (mut all, mut before) = (Map::<u32, Vec<&[u8]>>::new(), None);
        for (start, oid) in &self.owners {
            for owner in before.replace(*oid).into_iter().chain([*oid]) {
                all.entry(owner).or_default().push(start);
            }
        }
        // A NULL in a later column sends any first value to the default partition.
        if self.types.len() > 1 {
            all.insert(self.rest, vec![&[]]);
        }
        let mut all: Vec<_> = all.into_iter().collect();
        all.sort_by_key(|(oid, edges)| (*oid == self.rest, edges[0]));
        let constant = |edges: Vec<&[u8]>| {
            list(TypeId::BYTEA, edges.into_iter().map(|edge| Datum::Bytes(edge.into())))
        };
        all.into_iter().map(|(oid, edges)| (oid, constant(edges))).collect()
    }

    /// The demand that a condition makes of `key`, the first part of the partition key, if it makes one.
    /// `is_fixed` tells the values that stay the same for a whole scan.
    pub fn test(
        &self,
        condition: &Expr,
        key: &Expr,
        is_fixed: &dyn Fn(&Expr) -> bool,
    ) -> Option<KeyTest> {
        let is_key = |expr: &Expr| without_label(expr).kind == without_label(key).kind;

        // Only a value that is fixed for the whole scan can prune, and a hash only by equality.
        let test = |operator: &'static str, value: &Expr| {
            let ty = if operator == "any" { value.ty.element()? } else { value.ty };
            if !same_keys(ty, key.ty) || has_several_keys(ty) || !is_fixed(value) {
                return None;
            }
            let value = match (self.strategy, operator, self.types.len()) {
                (Strategy::Hash, "=", 1) => self.hashed(vec![value.clone()]),
                (Strategy::Hash, ..) => return None,
                _ => value.clone(),
            };
            Some(KeyTest::Compare(operator, value))
        };

        // AND can ignore operands without a test, but OR needs a test for each.
        let any = |of: Option<Vec<KeyTest>>| of.map(KeyTest::Any);
        match &condition.kind {
            ExprKind::And(of) => {
                let all: Vec<_> =
                    of.iter().filter_map(|operand| self.test(operand, key, is_fixed)).collect();
                (!all.is_empty()).then_some(KeyTest::All(all))
            }
            ExprKind::Or(of) => {
                any(of.iter().map(|operand| self.test(operand, key, is_fixed)).collect())
            }
            ExprKind::Is(Test::Null, of) if is_key(of) => test("=", &Expr::null(key.ty)),
            ExprKind::In { equal, needle, list } if is_equality(*equal) && is_key(needle) => {
                any(list.iter().map(|value| test("=", value)).collect())
            }
            ExprKind::AnyOf { procedure, all: false, needle, array }
                if is_equality(*procedure) && is_key(needle) =>
            {
                test("any", array)
            }
            ExprKind::Call(procedure, sides) if sides.len() == 2 && sides.iter().any(is_key) => {
                const NAMES: [&str; 5] = ["<", "<=", "=", ">=", ">"];
                let at = NAMES.iter().position(|name| {
                    catalog::operators_named(name).any(|operator| operator.procedure == *procedure)
                })?;
                if is_key(&sides[0]) {
                    test(NAMES[at], &sides[1])
                } else {
                    test(NAMES[4 - at], &sides[0])
                }
            }
            _ => None,
        }
    }
}
