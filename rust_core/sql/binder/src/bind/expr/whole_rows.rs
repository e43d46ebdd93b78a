//! References to whole rows, `t` and `t.*`, in comparisons, null tests and `count`.
//!
//! Each of these expands into conditions on the row's columns, so that no row value is made.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, AExpr};
use phantom_base::Result;
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::routine::fields_of;
use phantom_types::TypeId;

use super::fields::row_of;
use super::{location_of, not};
use crate::bind::routines::bound_names;
use crate::bind::scope::{FromItem, NamedValue, RowType};
use crate::bind::{BindContext, Binder, DeclaredType, NO_LOCATION, TypedExpr, node_of, strings_of};

/// The name prefix of dropped columns. `excluded` still lists such columns.
const DROPPED: &str = "........pg.dropped.";

/// A row in a comparison.
struct Row {
    fields: Vec<TypedExpr>,
    /// True, or NULL where an outer join has no such row.
    presence: Expr,
}

/// The fields of an item's row type, if it has one. Column aliases do not rename them, and inside a view
/// they are the present ones.
fn typed_fields(context: &BindContext<'_>, item: &FromItem) -> Option<Vec<NamedValue>> {
    let RowType { table, relation } = item.row_type?;
    let fields = fields_of(context.catalog.table_by_oid(table)?);
    let mut visible = Vec::with_capacity(fields.len());
    for (position, field) in (1..).zip(fields.iter()) {
        // The item shows the leading fields, since a column is always added last.
        let value = item.columns.get(visible.len()).map_or_else(
            || {
                let attnum = if item.table.is_some() { field.attnum } else { position };
                let value =
                    Expr { typmod: field.typmod, ..Expr::column(relation, attnum, field.ty) };
                TypedExpr::new(value, DeclaredType::of_domain(field.domain))
            },
            |column| column.value.clone(),
        );
        visible.push(NamedValue { name: field.name.clone(), value });
    }
    Some(visible)
}

/// Copies the columns of a row, and records their use.
pub(super) fn use_columns(
    binder: &mut Binder<'_>,
    columns: &[NamedValue],
    location: i32,
) -> Result<Vec<NamedValue>> {
    let mut copies = Vec::with_capacity(columns.len());
    for column in columns.iter().filter(|column| !column.name.starts_with(DROPPED)) {
        if row_of(&column.name).is_some() {
            return Err(binder.unsupported(location, "a row value"));
        }
        binder.note_use(&column.value, location);
        copies.push(NamedValue {
            name: column.name.clone(),
            value: binder.range_table.copy_typed(&column.value)?,
        });
    }
    Ok(copies)
}

impl Binder<'_> {
    /// The FROM item that a whole-row reference names. A column of that name takes precedence.
    pub(crate) fn whole_row(&self, node: Option<&Node>) -> Option<&FromItem> {
        let reference = match node? {
            Node::ColumnRef(reference) => reference,
            Node::ParamRef(parameter) => {
                return self.variables()?.scope.item(&format!("${}", parameter.number));
            }
            _ => return None,
        };
        let words = strings_of(&reference.fields);
        let has_star = words.len() < reference.fields.len();
        let item = match words[..] {
            [name] if has_star => self.qualified_item(None, name).ok()?,
            [schema, name] if has_star => self.qualified_item(Some(schema), name).ok()?,
            [name] => {
                let item = self
                    .scopes()
                    .find_map(|scope| scope.item(name))
                    .filter(|item| !item.is_scalar)?;
                let mut columns = self.scopes().flat_map(|scope| &scope.visible);
                columns.all(|column| column.name != name).then_some(item)?
            }
            _ => return None,
        };
        self.note_row(reference, item);
        bound_names::note_row(self, item, has_star);
        Some(item)
    }

    /// The columns of an item whose whole row is used.
    pub(crate) fn columns_of_row(
        &mut self,
        item: &FromItem,
        location: i32,
    ) -> Result<Vec<NamedValue>> {
        let typed = typed_fields(&self.context, item);
        use_columns(self, typed.as_ref().unwrap_or(&item.columns), location)
    }

    /// The column values of a whole-row reference; `None` for other expressions.
    pub(super) fn values_of_row(&mut self, node: Option<&Node>) -> Result<Option<Vec<TypedExpr>>> {
        let Some(item) = self.whole_row(node).cloned() else { return Ok(None) };
        let columns = self.columns_of_row(&item, node.map_or(NO_LOCATION, location_of))?;
        Ok(Some(columns.into_iter().map(|column| column.value).collect()))
    }

    /// For a whole-row reference, a value that is NULL exactly when the row is.
    pub(crate) fn presence_of_row(&self, node: Option<&Node>) -> Result<Option<Expr>> {
        let presence = self
            .whole_row(node)
            .map(|item| item.null_if_unmatched(Expr::truth(true), "the whole row"));
        self.at(node.map_or(NO_LOCATION, location_of), presence.transpose())
    }

    /// `(t).column`; `None` if `t` is no whole row or lacks that column.
    pub(super) fn field_of_row(
        &mut self,
        of: &protobuf::AIndirection,
        name: &str,
    ) -> Result<Option<TypedExpr>> {
        let row = node_of(of.arg.as_deref());
        let value = self.whole_row(row).map(|item| item.column(name)).transpose()?.flatten();
        if let Some(value) = &value {
            self.note_use(value, row.map_or(NO_LOCATION, location_of));
            bound_names::note_column(self, value);
            self.note_for_printing(|notes| notes.fixed_names.extend([name.to_owned()]));
        }
        Ok(value)
    }

    pub(crate) fn is_row(&self, node: Option<&Node>) -> bool {
        matches!(node, Some(Node::RowExpr(_))) || self.whole_row(node).is_some()
    }

    /// Both sides of a comparison, if they are rows.
    fn row_sides(&mut self, expr: &AExpr) -> Result<Option<[Row; 2]>> {
        let [left, right] = [expr.lexpr.as_deref(), expr.rexpr.as_deref()].map(node_of);
        if !self.is_row(left) || !self.is_row(right) {
            return Ok(None);
        }
        let mut row = |node| -> Result<Row> {
            let presence = self.presence_of_row(node)?.unwrap_or_else(|| Expr::truth(true));
            let fields = self.row_value(node)?;
            let fields = if fields.is_some() { fields } else { self.values_of_row(node)? };
            Ok(Row { fields: fields.unwrap_or_default(), presence })
        };
        let sides = [row(left)?, row(right)?];
        self.context.check_row_widths(&sides[0].fields, &sides[1].fields, expr.location)?;
        Ok(Some(sides))
    }

    /// The condition that two lists of values differ at some position, where NULL equals NULL.
    fn differ(
        &mut self,
        left: Vec<TypedExpr>,
        right: Vec<TypedExpr>,
        location: i32,
    ) -> Result<Expr> {
        let mut differences = vec![Expr::truth(false)];
        for (left, right) in left.into_iter().zip(right) {
            differences.push(self.is_distinct(left, right, location)?);
        }
        Ok(Expr::condition(ExprKind::Or(differences)))
    }

    /// `row IS DISTINCT FROM row`; `None` for other operands.
    pub(super) fn distinct_rows(&mut self, expr: &AExpr) -> Result<Option<Expr>> {
        let Some(sides) = self.row_sides(expr)? else { return Ok(None) };
        let [left, right] = sides.map(|row| [row.fields, vec![row.presence.into()]].concat());
        self.differ(left, right, expr.location).map(Some)
    }

    /// `=` and `<>` where one side is a whole row, so that NULLs compare equal; `None` for other
    /// operands.
    pub(super) fn compare_whole_rows(&mut self, name: &str, expr: &AExpr) -> Result<Option<Expr>> {
        if !matches!(name, "=" | "<>") {
            return Ok(None);
        }
        let Some([left, right]) = self.row_sides(expr)? else { return Ok(None) };
        let differ = self.differ(left.fields, right.fields, expr.location)?;
        let are_present = Expr::condition(ExprKind::And(vec![left.presence, right.presence]));
        let whens = vec![(are_present, if name == "=" { not(differ) } else { differ })];
        let otherwise = Some(Box::new(Expr::null(TypeId::BOOL)));
        Ok(Some(Expr::condition(ExprKind::Case { whens, otherwise })))
    }
}
