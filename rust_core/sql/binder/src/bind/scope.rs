//! Scopes: the columns that a name can refer to at one point of a query.
//!
//! A scope is built bottom-up while FROM is bound. An ON clause sees only its two sides; other
//! clauses see everything. A column merged by USING or NATURAL appears once unqualified, with the
//! common type of both sides, and once per table when qualified, with that table's type.
//!
//! A `RangeEntry` describes a relation regardless of scope: relations are numbered for the whole
//! statement.

use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Collation, Table};
use phantom_functions::catalog;
use phantom_ir::bound::{Expr, ExprKind, ROW_KEY, TABLE_OID, Test};
use phantom_types::{Datum, NO_TYPMOD, TypeId};

use super::{DeclaredType, TypedExpr};

/// A range table entry: a relation of the statement, under its alias or name.
#[derive(Clone, Debug)]
pub struct RangeEntry {
    /// The alias, or the table's name.
    pub name: String,
    /// The table, if it is one.
    pub table: Option<Arc<Table>>,
    /// Its columns.
    pub columns: Vec<RangeColumn>,
}

/// A column of a relation, or of the result of a query.
#[derive(Clone, Debug)]
pub struct RangeColumn {
    /// Its name here.
    pub name: String,
    /// Its type.
    pub ty: TypeId,
    /// Its type's modifier.
    pub typmod: i32,
    /// Its collation.
    pub collation: Collation,
    /// The source table and column number, if it is a plain column; (0, 0) for anything computed.
    pub origin: (u32, u16),
    /// Its domain or row type.
    pub declared: DeclaredType,
}

impl RangeEntry {
    /// A table with the names of its columns.
    pub fn of_table(name: &str, table: Arc<Table>) -> Self {
        let column = |(attnum, column): (u16, &phantom_catalog::Column)| RangeColumn {
            name: column.name.clone(),
            ty: column.ty,
            typmod: column.typmod,
            collation: column.collation,
            origin: (table.oid, attnum),
            declared: DeclaredType::of_domain(column.domain),
        };
        let columns = (1..).zip(&table.columns).map(column).collect();
        Self { name: name.to_owned(), table: Some(table), columns }
    }

    /// A reference to a column by its number.
    pub fn column(&self, relation: u16, attnum: u16) -> Expr {
        match attnum {
            TABLE_OID => return Expr::column(relation, attnum, TypeId::OID),
            ROW_KEY => return Expr::column(relation, attnum, TypeId::BYTEA),
            _ => {}
        }
        let column = self.columns.get(usize::from(attnum) - 1).expect("scopes hold their columns");
        let kind = ExprKind::Column { relation, attnum };
        Expr { kind, ty: column.ty, typmod: column.typmod }
    }

    /// Like `column`, with the column's declared type.
    pub fn typed_column(&self, relation: u16, attnum: u16) -> TypedExpr {
        let declared =
            self.columns.get(usize::from(attnum) - 1).map_or_default(|column| column.declared);
        TypedExpr::new(self.column(relation, attnum), declared)
    }
}

/// A named item of FROM.
#[expect(clippy::struct_excessive_bools, reason = "independent facts about one item")]
#[derive(Clone, Debug)]
pub struct FromItem {
    /// The alias, or the table's name; empty without one.
    pub name: String,
    /// Whether an alias hides the table's name.
    pub aliased: bool,
    /// The table, if it is one.
    pub table: Option<Arc<Table>>,
    /// The schema that may qualify its name, if it is a relation without an alias.
    pub schema: Option<String>,
    /// A column that is NULL only where an outer join found no matching row, as the join condition
    /// implies.
    pub witness: Option<Expr>,
    /// Whether the item is on the nullable side of an outer join.
    pub is_nullable_side: bool,
    /// Whether it is a function with one column, so that its name means that value instead of a
    /// row.
    pub is_scalar: bool,
    /// Whether it is the alias of a join, whose columns belong to other relations.
    pub is_join: bool,
    /// Its columns.
    pub columns: Vec<NamedValue>,
    /// The type of its whole row, if that is the row type of a table or a view.
    pub row_type: Option<RowType>,
}

/// The source of an item's whole row. Inside a view, that row may have more columns than the item shows.
#[derive(Clone, Copy, Debug)]
pub struct RowType {
    /// The OID of the table or view that defines the fields.
    pub table: u32,
    /// The relation with their values: that table, or derived rows with one column for each field.
    pub relation: u16,
}

/// A column under its name in this scope.
#[derive(Clone, Debug)]
pub struct NamedValue {
    /// Its name.
    pub name: String,
    /// Its value: a column reference, or the expression of a merged column.
    pub value: TypedExpr,
}

/// The names that are visible at one point of a query.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The FROM items.
    pub items: Vec<FromItem>,
    /// The columns in the order of `*`.
    pub visible: Vec<NamedValue>,
    /// The relations that are joined.
    pub relations: Vec<u16>,
}

impl Scope {
    /// The scope of one relation.
    pub fn of(relation: u16, range: &RangeEntry, aliased: bool) -> Self {
        let column = |(attnum, column): (u16, &RangeColumn)| NamedValue {
            name: column.name.clone(),
            value: range.typed_column(relation, attnum),
        };
        let is_there = |(attnum, _): &(u16, &RangeColumn)| {
            let column = range.table.as_ref().and_then(|table| table.column(*attnum));
            column.is_none_or(|column| !column.is_dropped)
        };
        let columns = (1..).zip(&range.columns).filter(is_there);
        let visible: Vec<NamedValue> = columns.map(column).collect();
        let (name, table) = (range.name.clone(), range.table.clone());
        let schema = table.as_ref().filter(|_| !aliased).map(|table| table.schema.clone());
        let item = FromItem {
            name,
            aliased,
            table,
            schema,
            witness: None,
            is_nullable_side: false,
            is_scalar: false,
            is_join: false,
            columns: visible.clone(),
            row_type: range.table.as_ref().map(|table| RowType { table: table.oid, relation }),
        };
        Self { items: vec![item], visible, relations: vec![relation] }
    }

    /// Gives the scope of one derived relation the row type of a table or view. Only the first `shown`
    /// columns can be named.
    pub fn set_row_type(&mut self, table: u32, shown: usize) {
        self.visible.truncate(shown);
        self.items[0].columns.truncate(shown);
        self.items[0].row_type = Some(RowType { table, relation: self.relations[0] });
    }

    /// Both scopes side by side.
    ///
    /// # Errors
    /// `42712` for a name that appears in both.
    pub fn concat(mut self, other: Self) -> Result<Self> {
        for item in &other.items {
            if let Some(twin) = self.item(&item.name).filter(|_| !item.name.is_empty()) {
                if twin.schema.is_some() && item.schema.is_some() && twin.schema != item.schema {
                    let what = format!("a second table called \"{}\" in FROM", item.name);
                    return Err(Error::unsupported(what).with_hint("Give one of them an alias."));
                }
                let message = format!("table name \"{}\" specified more than once", item.name);
                return Err(Error::new(sqlstate::DUPLICATE_ALIAS, message));
            }
        }
        self.items.extend(other.items);
        self.visible.extend(other.visible);
        self.relations.extend(other.relations);
        Ok(self)
    }

    /// The value of an unqualified `tableoid`.
    ///
    /// # Errors
    /// `42702` if there are several tables; otherwise as `FromItem::table_oid`.
    pub fn table_oid(&self) -> Result<Option<Expr>> {
        let mut tables = self.items.iter().filter(|item| item.table.is_some());
        let (Some(first), second) = (tables.next(), tables.next()) else { return Ok(None) };
        if second.is_some() {
            let message = "column reference \"tableoid\" is ambiguous";
            return Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message));
        }
        first.table_oid()
    }

    /// Gives the items on the nullable side of a left join their witnesses: a row has matched only if the
    /// columns that `on` passes to a strict function are not NULL.
    pub fn find_witnesses(&mut self, on: Option<&Expr>, nullable_relations: &[u16]) {
        let mut pending: Vec<(&Expr, bool)> = on.into_iter().map(|on| (on, true)).collect();
        while let Some((expr, is_condition)) = pending.pop() {
            match &expr.kind {
                ExprKind::And(operands) if is_condition => {
                    pending.extend(operands.iter().map(|expr| (expr, true)));
                }
                ExprKind::Call(oid, operands)
                    if catalog::procedure(*oid).is_some_and(|function| function.strict) =>
                {
                    pending.extend(operands.iter().map(|expr| (expr, false)));
                }
                ExprKind::Relabel(operands) | ExprKind::Collate(_, operands) => {
                    pending.push((operands, false));
                }
                ExprKind::Column { relation, .. } if nullable_relations.contains(relation) => {
                    let has_column = |item: &&mut FromItem| {
                        item.columns.iter().any(|column| column.value.expr == *expr)
                    };
                    if let Some(item) = self.items.iter_mut().find(has_column) {
                        item.witness.get_or_insert_with(|| expr.clone());
                    }
                }
                _ => {}
            }
        }
    }

    /// The item with this name.
    pub fn item(&self, name: &str) -> Option<&FromItem> {
        self.items.iter().find(|item| item.name == name)
    }

    /// Resolves an unqualified column name; `None` if there is no such column.
    ///
    /// # Errors
    /// `42702` if it is ambiguous.
    pub fn unqualified_column(&self, name: &str) -> Result<Option<TypedExpr>> {
        unique_column(&self.visible, name)
    }
}

impl FromItem {
    /// The value of `tableoid`, if the item is a table.
    ///
    /// # Errors
    /// `0A000` on the nullable side of an outer join, if no column shows whether a row matched.
    pub fn table_oid(&self) -> Result<Option<Expr>> {
        let Some(table) = &self.table else { return Ok(None) };
        let mut oid = Expr::constant(Datum::Oid(table.oid), TypeId::OID);
        if table.partitioning.is_some() {
            // A placeholder with the whole row, for `resolve_table_oids`.
            let mut row: Vec<Expr> = [oid]
                .into_iter()
                .chain(table.columns.iter().map(|column| Expr::null(column.ty)))
                .collect();
            for column in &self.columns {
                if let ExprKind::Column { attnum, .. } = column.value.kind {
                    row[usize::from(attnum)] = column.value.expr.clone();
                }
            }
            oid = Expr::call(catalog::PARTITION_OF, row, TypeId::OID);
        } else if table.has_children() {
            let Some(ExprKind::Column { relation, .. }) =
                self.columns.first().map(|column| &column.value.kind)
            else {
                return Err(Error::unsupported("tableoid of a parent without columns"));
            };
            oid = Expr::column(*relation, TABLE_OID, TypeId::OID);
        }
        self.null_if_unmatched(oid, "tableoid").map(Some)
    }

    /// The stored key of a table's row, which tells equal rows apart.
    pub fn row_key(&self) -> Option<Expr> {
        self.table.as_ref().filter(|table| !table.is_view())?;
        let ExprKind::Column { relation, .. } = self.columns.first()?.value.kind else {
            return None;
        };
        Some(Expr::column(relation, ROW_KEY, TypeId::BYTEA))
    }

    /// Wraps `value` so that it is NULL where an outer join found no row of this item.
    ///
    /// # Errors
    /// `0A000`, naming `what`, if no column shows whether a row matched.
    pub fn null_if_unmatched(&self, value: Expr, what: &str) -> Result<Expr> {
        if !self.is_nullable_side {
            return Ok(value);
        }
        let column = |attnum| self.table.as_ref()?.column(attnum);
        let is_there = self.columns.iter().map(|column| &column.value.expr).find(|value| {
            matches!(value.kind, ExprKind::Column { attnum, .. }
                if column(attnum).is_some_and(|column| column.not_null))
        });
        let Some(column) = is_there.or(self.witness.as_ref()) else {
            return Err(Error::unsupported(format!(
                "{what} of a table on the nullable side of an outer join"
            )));
        };
        let lacks = column.clone().is(Test::Null);
        let ty = value.ty;
        let kind = ExprKind::Case {
            whens: vec![(lacks, Expr::null(ty))],
            otherwise: Some(Box::new(value)),
        };
        Ok(Expr { kind, ty, typmod: NO_TYPMOD })
    }

    /// The column of a name: `None` if there is none.
    ///
    /// # Errors
    /// `42702` if there are several.
    pub fn column(&self, name: &str) -> Result<Option<TypedExpr>> {
        unique_column(&self.columns, name)
    }
}

fn unique_column(columns: &[NamedValue], name: &str) -> Result<Option<TypedExpr>> {
    let mut found = columns.iter().filter(|column| column.name == name);
    let Some(first) = found.next() else { return Ok(None) };
    if found.next().is_some() {
        let message = format!("column reference \"{name}\" is ambiguous");
        return Err(Error::new(sqlstate::AMBIGUOUS_COLUMN, message));
    }
    Ok(Some(first.value.clone()))
}

impl RangeColumn {
    /// A computed column with the type of a value.
    pub fn of(name: &str, value: &TypedExpr) -> Self {
        Self {
            declared: value.declared,
            ..super::query::rows::column(name, value.ty, value.typmod)
        }
    }
}
