//! Keeps the configuration of a short write for its next execution, which gets a new operator around it.

use phantom_base::Result;
use phantom_base::sync::Arc;
use phantom_ir::program::{Compiler, Program};

use super::insert::{ConflictAction, InsertParts, InsertRows, NewRows};
use super::modify::{Change, Modify, ModifyParts};
use crate::operator::{IdleWriter, NextRun, Operator, Writer};

impl IdleWriter for ModifyParts {
    fn rewind(&mut self) -> bool {
        modify_programs(self).for_each(Program::expire);
        self.parameters = Arc::default();
        self.input.rewind().is_some()
    }

    fn start(mut self: Box<Self>, run: NextRun<'_>) -> Result<Box<dyn Writer>> {
        renew(modify_programs(&mut self), &run)?;
        bind(&mut *self.input, &run);
        Ok(Box::new(Modify::new(Self { parameters: run.parameters, ..*self })))
    }
}

impl IdleWriter for InsertParts {
    fn rewind(&mut self) -> bool {
        insert_programs(self).for_each(Program::expire);
        self.parameters = Arc::default();
        if matches!(self.on_conflict, ConflictAction::Update { subqueries: Some(_), .. }) {
            return false;
        }
        match &mut self.rows {
            NewRows::Written { parameters, next, .. } => {
                *parameters = Arc::default();
                *next = 0;
                true
            }
            NewRows::Found { input, .. } => input.rewind().is_some(),
            NewRows::Loaded(_) => false,
        }
    }

    fn start(mut self: Box<Self>, run: NextRun<'_>) -> Result<Box<dyn Writer>> {
        renew(insert_programs(&mut self), &run)?;
        match &mut self.rows {
            NewRows::Written { parameters, .. } => *parameters = Arc::clone(&run.parameters),
            NewRows::Found { input, .. } => bind(&mut **input, &run),
            NewRows::Loaded(_) => unreachable!("a bulk load cannot be rewound"),
        }
        let NextRun { parameters, hidden_keys, .. } = run;
        Ok(Box::new(InsertRows::new(Self { hidden_keys, parameters, ..*self })))
    }
}

fn modify_programs(parts: &mut ModifyParts) -> impl Iterator<Item = &mut Program> {
    let assignments = match &mut parts.change {
        Change::Update(assignments) => assignments.as_mut_slice(),
        Change::Delete => &mut [],
    };
    let assigned = assignments.iter_mut().chain(&mut parts.generated);
    assigned.map(|(_, program)| program).chain(&mut parts.returning)
}

fn insert_programs(parts: &mut InsertParts) -> impl Iterator<Item = &mut Program> {
    let row = match &mut parts.rows {
        NewRows::Found { row, .. } => row.as_mut_slice(),
        NewRows::Written { .. } | NewRows::Loaded(_) => &mut [],
    };
    let on_conflict = match &mut parts.on_conflict {
        ConflictAction::Update { assignments, filter, .. } => {
            Some(assignments.iter_mut().map(|(_, program)| program).chain(filter))
        }
        ConflictAction::Refuse | ConflictAction::Skip => None,
    };
    row.iter_mut().chain(on_conflict.into_iter().flatten()).chain(&mut parts.returning)
}

fn renew<'a>(mut programs: impl Iterator<Item = &'a mut Program>, run: &NextRun<'_>) -> Result<()> {
    let compiler = Compiler { parameters: &run.parameters, eval: run.eval, failures: None };
    programs.try_for_each(|program| program.renew(compiler))
}

fn bind(input: &mut dyn Operator, run: &NextRun<'_>) {
    input.rewind().expect("idle operators can be rewound").bind(&run.parameters, run.reads_max);
}
