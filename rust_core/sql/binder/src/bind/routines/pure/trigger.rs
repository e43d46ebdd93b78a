//! Binds a BEFORE ROW trigger as a pure body. Each column of OLD and NEW is a hidden variable.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::bound::{Expr, ExprKind, Pure, PureOp, PureTrigger};
use phantom_statement::routine::program::{Op, Sql};
use phantom_statement::routine::staged::{Event, Firing, WatchedTable};
use phantom_types::{NO_TYPMOD, TypeId};

use super::lowering::Lowering;
use super::{empty, in_own_binder, not_pure, variable};
use crate::bind::Binder;
use crate::bind::expr::text;
use crate::bind::routines::domains::matter_to_trigger;
use crate::bind::routines::inline::expression_of;
use crate::bind::routines::rows::RowValue;
use crate::bind::routines::triggers::{has_own_orders, when_over};
use crate::bind::routines::variables::VariableValue;
use crate::bind::scope::NamedValue;

const CONDITION: (TypeId, i32) = (TypeId::BOOL, NO_TYPMOD);

/// A trigger in the form that the executor runs, if its function and its WHEN are pure.
pub(in crate::bind::routines) fn pure_trigger(
    binder: &mut Binder<'_>,
    firing: &Firing,
    watched: &WatchedTable,
) -> Option<Arc<PureTrigger>> {
    let routine = firing
        .callee
        .routine()
        .filter(|_| !watched.fields.is_empty() && !has_own_orders(&binder.context, watched))
        .filter(|_| !matter_to_trigger(binder.context.catalog, firing, &watched.table))?;
    in_own_binder(binder, routine, false, None, |binder| {
        binder.routines.inlining.push(routine.oid);
        let loaded = binder.load(&firing.callee, None)?;
        let mut lowering = Lowering::new(binder, &loaded)?;
        let first_slot = lowering.types.len() as u16;
        lowering.enter_trigger(firing, watched)?;
        let starts = lowering.lower_all()?;

        let contexts =
            loaded.program.code.iter().map(|instruction| instruction.context(&loaded.name));
        let body = Pure {
            slots: u16::try_from(lowering.types.len()).map_err(|_| not_pure())?,
            code: lowering.code,
            ..empty(routine)
        };
        Ok(Arc::new(PureTrigger {
            table: watched.table.oid,
            event: watched.event,
            body: Arc::new(body),
            first_slot,
            contexts: starts.into_iter().zip(contexts).collect(),
        }))
    })
}

impl Lowering<'_, '_, '_> {
    /// Defines the variables of a trigger, and returns early unless its WHEN holds.
    fn enter_trigger(&mut self, firing: &Firing, watched: &WatchedTable) -> Result<()> {
        let old = self.hidden_row(watched, watched.event != Event::Insert);
        let new = self.hidden_row(watched, watched.event != Event::Delete);
        let program = &self.loaded.program;
        for (slot, declared) in program.variables.iter().enumerate() {
            let value = match (declared.name.as_str(), self.types[slot]) {
                (name, _) if program.special(name) != Some(slot) => None,
                ("old", _) => Some(VariableValue::Row(old.clone())),
                ("new", _) => Some(VariableValue::Row(new.clone())),
                (name, shape) => {
                    firing.variable(name, watched).zip(shape).map(|(value, (ty, _))| {
                        VariableValue::Scalar(Expr::constant(value, ty).into())
                    })
                }
            };
            self.trigger_variables.extend(value.map(|value| (slot, value)));
        }

        if let Some(condition) = when_over(self.binder, firing, [&new, &old])? {
            let condition = self.converted(condition, CONDITION)?;
            self.code.push(PureOp::Branch {
                condition,
                when: true,
                to: self.code.len() as u32 + 2,
            });
            self.code.push(PureOp::Return(Expr::truth(true)));
        }
        self.new_row = Some(new);
        Ok(())
    }

    /// Adds a variable for each of the table's columns, if the event has the row.
    fn hidden_row(&mut self, watched: &WatchedTable, is_present: bool) -> RowValue {
        let table = Some(watched.table.oid);
        if !is_present {
            return RowValue { table, ..RowValue::null(&watched.fields) };
        }
        let first = self.types.len() as u16;
        self.types
            .extend(watched.table.columns.iter().map(|column| Some((column.ty, column.typmod))));
        let values = watched.fields.iter().map(|field| {
            let value =
                Expr { typmod: field.typmod, ..variable(first + field.attnum - 1, field.ty) };
            NamedValue { name: field.name.clone(), value: value.into() }
        });
        RowValue { table, ..RowValue::of(values.collect()) }
    }

    /// Lowers an instruction that assigns a field of NEW or ends a trigger. Returns false for any other.
    pub(super) fn lower_in_trigger(&mut self, op: &Op) -> Result<bool> {
        let Some(new) = self.new_row.clone() else { return Ok(false) };
        match op {
            Op::Assign { target, value }
                if Some(target.slot) == self.loaded.program.special("new")
                    && target.subscripts.is_empty() =>
            {
                let field =
                    new.values.iter().find(|field| Some(&field.name) == target.field.as_ref());
                let value = self.bind(value)?;
                self.set_field(&field.ok_or_else(not_pure)?.value, value.expr)?;
            }
            Op::Return { value } => self.return_row(value.as_ref().ok_or_else(not_pure)?, &new)?,
            Op::NoReturn => self
                .fail(*b"2F005", text("control reached end of trigger procedure without RETURN")),
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_field(&mut self, field: &Expr, value: Expr) -> Result<()> {
        let ExprKind::Param(slot) = field.kind else { return Err(not_pure()) };
        let value = self.converted(value, (field.ty, field.typmod))?;
        self.code.push(PureOp::Set { slot, value });
        Ok(())
    }

    /// Assigns the returned row to NEW, and returns its presence.
    fn return_row(&mut self, sql: &Sql, new: &RowValue) -> Result<()> {
        if sql.text.trim().eq_ignore_ascii_case("null") {
            self.code.push(PureOp::Return(Expr::null(TypeId::BOOL)));
            return Ok(());
        }
        let node = expression_of(&format!("SELECT {}", sql.text))?;
        let variables = self.variables(sql);
        let row = self.binder.isolated(Some(variables), |binder| binder.row_expression(&node))?;
        let types =
            |row: &RowValue| row.values.iter().map(|field| field.value.ty).collect::<Vec<_>>();
        let row = row.filter(|row| types(row) == types(new)).ok_or_else(not_pure)?;

        // Compute all values first, because each may read the fields that the others replace.
        let mut presence = self.converted(row.presence, CONDITION)?;
        if !matches!(presence.kind, ExprKind::Const(_)) {
            presence = variable(self.add_hidden_variable(presence), TypeId::BOOL);
        }
        let mut changed = Vec::new();
        for (NamedValue { value: field, .. }, NamedValue { value, .. }) in
            new.values.iter().zip(row.values)
        {
            if new.is_present() && value.kind != field.kind {
                let value = self.converted(value.expr, (field.ty, NO_TYPMOD))?;
                changed.push((field, variable(self.add_hidden_variable(value), field.ty)));
            }
        }
        changed.into_iter().try_for_each(|(field, value)| self.set_field(field, value))?;
        self.code.push(PureOp::Return(presence));
        Ok(())
    }
}
