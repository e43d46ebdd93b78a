//! Resolves a call of a routine: chooses the overload, and puts the arguments in the order of its parameters.

use pg_query::protobuf::FuncCall;
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_catalog::{Collation, Declared, Mode, Parameter, Routine};
use phantom_ir::bound::{Expr, ExprKind, SetCall};
use phantom_statement::ResultColumn;
use phantom_statement::routine::{Callee, Code, Fields, Shape, field, fields_of};
use phantom_types::{NO_TYPMOD, STORED_ROUTINE_SCHEMA, TypeId, is_temporary};

use super::executable::executable_call;
use super::overloads::{
    Argument, ArgumentValue, Candidate, ROW, best_overload, check_domains_are_known,
    check_rows_are_known, competing_built_ins, scalar_type, shown_call, supplied, wrong_kind,
};
use super::rows::RowValue;
use super::shared_names::{is_built_in, is_built_in_aggregate, is_special};
use super::{aggregates, domains};
use crate::bind::access::{check_usage, may_use};
use crate::bind::calls::{CallSite, builtin, no_overload, value_of};
use crate::bind::expr::domain_arrays::convert_routine_literals;
use crate::bind::expr::operator::ResolutionFailure;
use crate::bind::expr::{collation, location_of, polymorphic};
use crate::bind::names::qualified;
use crate::bind::query::rows::column;
use crate::bind::scope::RangeColumn;
use crate::bind::stored::constants;
use crate::bind::{
    BindContext, Binder, DeclaredType, NO_LOCATION, TypedExpr, exprs_of, node_of, strings_of,
};

/// A bound call of a function.
pub(crate) enum ResolvedCall {
    /// It yields one value, with the name of its OUT parameter or an empty one.
    Value(TypedExpr, String),
    /// It yields rows, with these columns. A single value has a column without a name.
    Rows {
        call: SetCall,
        columns: Vec<RangeColumn>,
        is_set: bool,
        is_row: bool,
        /// The row that `json_populate_record` or a related function starts from.
        base: Option<RowValue>,
    },
}

impl BindContext<'_> {
    /// Refuses the clauses that only aggregates and window functions take.
    pub(crate) fn check_clauses(&self, call: &FuncCall) -> Result<()> {
        let name = strings_of(&call.funcname).join(".");
        let clauses = [
            (call.agg_star, format!("{name}(*)")),
            (call.agg_distinct, "DISTINCT".to_owned()),
            (call.agg_within_group, "WITHIN GROUP".to_owned()),
            (!call.agg_order.is_empty(), "ORDER BY".to_owned()),
            (call.agg_filter.is_some(), "FILTER".to_owned()),
        ];
        let message = match clauses.into_iter().find(|(is_there, _)| *is_there) {
            Some((_, clause)) => {
                format!("{clause} specified, but {name} is not an aggregate function")
            }
            None if call.over.is_some() => {
                format!(
                    "OVER specified, but {name} is not a window function nor an aggregate function"
                )
            }
            None => return Ok(()),
        };
        Err(self.error(sqlstate::WRONG_OBJECT_TYPE, call.location, message))
    }

    /// The fields of a table's row type.
    pub fn fields_of_table(&self, oid: u32) -> Result<Fields> {
        let table = self.catalog.table_by_oid(oid);
        let message = || format!("type with OID {oid} does not exist");
        Ok(fields_of(table.ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))?))
    }
}

impl Binder<'_> {
    /// The routines that a call's name can mean, in the order of the search path.
    pub fn routines_named(&self, call: &FuncCall) -> Result<Vec<Arc<Routine>>> {
        let catalog = self.context.catalog;
        if !catalog.has_routines() {
            return Ok(Vec::new());
        }
        let mut words = strings_of(&call.funcname);
        if let [STORED_ROUTINE_SCHEMA, _, _] = words[..] {
            // In a view, the name follows the OID, because it also names columns and FROM items.
            // In an index, a time zone may follow it.
            words.pop();
        }
        let is_allowed = |routine: &&Arc<Routine>| {
            self.routines.pinned.as_ref().is_none_or(|pinned| pinned.contains(&routine.oid))
        };
        Ok(match self.at(call.location, qualified(&words, self.context.database()))? {
            (Some(STORED_ROUTINE_SCHEMA), oid) => {
                let routines = oid.parse().ok().and_then(|oid| catalog.routine(oid));
                routines.map_or(Ok(()), |routine| check_usage(self.resolver(), &routine.schema))?;
                routines.into_iter().cloned().collect()
            }
            (Some(schema), name) => {
                let routines: Vec<_> = catalog
                    .routines(self.context.resolve_schema_alias(schema), name)
                    .filter(is_allowed)
                    .cloned()
                    .collect();
                if !routines.is_empty() {
                    self.at(call.location, check_usage(self.resolver(), schema))?;
                }
                routines
            }

            // Otherwise a session could put its own function in the place of one that a policy calls.
            (None, name)
                if constants::hides_overloads(&self.source)
                    && (is_built_in(call, name) || is_special(call, name)) =>
            {
                Vec::new()
            }
            (None, name) => {
                let mut seen = phantom_base::Set::new();
                let schemas = self
                    .context
                    .settings
                    .path()
                    .iter()
                    .filter(|schema| !is_temporary(schema) && seen.insert(*schema));
                let routines =
                    schemas.flat_map(|schema| catalog.routines(schema, name)).filter(is_allowed);
                routines
                    .filter(|routine| routine.aggregate.is_some() || !is_special(call, name))
                    .filter(|routine| may_use(self.resolver(), &routine.schema))
                    .cloned()
                    .collect()
            }
        })
    }

    /// Binds a call of a function if a routine has its name. `defined` is its column definition list.
    pub(crate) fn routine_call(
        &mut self,
        call: &FuncCall,
        defined: Option<Fields>,
    ) -> Result<Option<ResolvedCall>> {
        let shorter = crate::bind::calls::without_void_parameters(self, call)?;
        let call = shorter.as_deref().unwrap_or(call);
        let routines = super::built_in::with_built_in(self.routines_named(call)?, call);
        if routines.is_empty() {
            if let [name] = strings_of(&call.funcname)[..] {
                let (catalog, path) = (self.context.catalog, self.context.settings.path());
                let schemas =
                    path.iter().filter(|path| catalog.routines(path, name).next().is_none());
                self.routines
                    .absent
                    .extend(schemas.map(|schema| (schema.clone(), name.to_owned())));
            }
            return if defined.is_none() { self.populated_row(call) } else { Ok(None) };
        }
        let mut arguments = self.given_arguments(call)?;
        // An aggregate collects a row as one value.
        if routines.iter().all(|routine| routine.aggregate.is_some() && routine.is_polymorphic()) {
            for argument in &mut arguments {
                if let ArgumentValue::Row(row) = &argument.value {
                    argument.value = ArgumentValue::Value(row.clone().record().into());
                }
            }
        }
        let given: Vec<_> = arguments.iter().map(Argument::ty).collect();
        if is_built_in_aggregate(self.resolver(), call, &routines, &given)? {
            self.routines.is_used = true;
            return Ok(None);
        }
        let Some(mut chosen) = self.choose_routine(call, &routines, &arguments, false)? else {
            let value = |argument: Argument| match argument.value {
                ArgumentValue::Value(value) => value,
                ArgumentValue::Row(_) => unreachable!("no built-in function is chosen for a row"),
            };
            let arguments = arguments.into_iter().map(value).collect();
            let site = CallSite::of(&self.context, call)?;
            let value = builtin::scalar_call(self, &site, arguments)?;
            return Ok(Some(ResolvedCall::Value(value, String::new())));
        };
        chosen.routine =
            aggregates::with_body_parameters(&chosen.routine).unwrap_or(chosen.routine);
        let (mut callee, mut arguments) =
            self.callee(&chosen, arguments, defined, call.location)?;
        if chosen.routine.aggregate.is_some() {
            callee = aggregates::collect_arguments(self, call, &given, &callee, &mut arguments)?;
        }
        if self.routines.is_printed {
            // A view reads the fields of a composite result, so the type must not change under it.
            callee
                .columns
                .iter()
                .filter(|field| field.ty.has_rows())
                .for_each(|field| self.dependencies.add_type(self.context.catalog, field.ty));
        }
        let (is_set, is_row) = (chosen.routine.returns_set, callee.is_row);
        if is_set || is_row {
            let (call, columns) = self.rows_call(callee, arguments)?;
            return Ok(Some(ResolvedCall::Rows { call, columns, is_set, is_row, base: None }));
        }
        let inlined = executable_call(self, &strings_of(&call.funcname), &callee, &arguments);
        let inlined = self.at(call.location, inlined)?;
        let mut declared = domains::result_type(self.context.catalog, &callee, &arguments);
        // A body that is inlined in spite of mixed arguments computes a value of the base type.
        if declared == DeclaredType::Mixed
            && inlined.as_ref().is_some_and(|call| !matches!(call.kind, ExprKind::Pure(..)))
        {
            declared = DeclaredType::Base;
        }
        let ResultColumn { name, ty, .. } = callee.columns[0].clone();
        let value = inlined
            .unwrap_or_else(|| Expr::call(self.routines.number(callee), exprs_of(arguments), ty));
        Ok(Some(ResolvedCall::Value(TypedExpr::new(value, declared), name)))
    }

    /// Binds the call of a CALL. Also returns its columns, and the position of each output among the arguments.
    pub(super) fn procedure_call(
        &mut self,
        call: &FuncCall,
    ) -> Result<(SetCall, Vec<RangeColumn>, Vec<Option<usize>>)> {
        if let (Some(schema), _) = qualified(&strings_of(&call.funcname), self.context.database())?
        {
            self.at(
                call.location,
                self.context.check_schema(self.context.resolve_schema_alias(schema)),
            )?;
        }
        let routines = self.routines_named(call)?;
        let arguments = self.given_arguments(call)?;
        let Some(chosen) = self.choose_routine(call, &routines, &arguments, true)? else {
            return Err(wrong_kind(
                self.resolver(),
                &CallSite::of(&self.context, call)?,
                &arguments,
                false,
            ));
        };
        let outputs = chosen
            .routine
            .parameters
            .iter()
            .enumerate()
            .filter(|(_, parameter)| parameter.mode.is_output());
        let outputs =
            outputs.map(|(at, _)| chosen.places.iter().position(|place| *place == at)).collect();
        let (callee, arguments) = self.callee(&chosen, arguments, None, call.location)?;
        let (call, columns) = self.rows_call(callee, arguments)?;
        Ok((call, columns, outputs))
    }

    fn rows_call(
        &mut self,
        callee: Arc<Callee>,
        arguments: Vec<TypedExpr>,
    ) -> Result<(SetCall, Vec<RangeColumn>)> {
        let mut arguments = exprs_of(arguments);
        self.collations().assign_each(&mut arguments)?;
        let described = |(at, field): (usize, &ResultColumn)| RangeColumn {
            declared: domains::column_type(self.context.catalog, &callee, at),
            collation: collation::result_field_collation(self.context.catalog, field)
                .unwrap_or(Collation::Default),
            ..column(&field.name, field.ty, field.typmod)
        };
        let columns = callee.columns.iter().enumerate().map(described).collect();
        let types = callee.columns.iter().map(|field| field.ty).collect();
        Ok((SetCall { procedure: self.routines.number(callee), arguments, types }, columns))
    }

    fn given_arguments(&mut self, call: &FuncCall) -> Result<Vec<Argument>> {
        let mut arguments: Vec<Argument> = Vec::with_capacity(call.args.len());
        for value in call.args.iter().filter_map(|node| node_of(Some(value_of(node)))) {
            let location = location_of(value);
            let value = match self.row_expression(value)? {
                Some(row) => ArgumentValue::Row(row),
                None => ArgumentValue::Value(self.expr(value)?),
            };
            arguments.push(Argument { value, location });
        }
        Ok(arguments)
    }

    /// Chooses among routines and the built-in functions of the same name; `None` if a built-in one fits best.
    fn choose_routine(
        &mut self,
        call: &FuncCall,
        routines: &[Arc<Routine>],
        arguments: &[Argument],
        wants_procedure: bool,
    ) -> Result<Option<Candidate>> {
        self.routines.is_used = true;
        let site = CallSite::of(&self.context, call)?;
        let words = &site.words;
        let types: Vec<TypeId> = arguments.iter().map(Argument::ty).collect();
        let mut signatures: Vec<Vec<TypeId>> = match words[..] {
            [_] if arguments
                .iter()
                .all(|argument| matches!(argument.value, ArgumentValue::Value(_))) =>
            {
                competing_built_ins(self.resolver(), &site, routines, arguments)
            }
            _ => Vec::new(),
        };
        let built_in = signatures.len();
        let mut candidates: Vec<Candidate> = Vec::new();
        let mut tied = Vec::new();
        for new in routines
            .iter()
            .filter_map(|routine| Candidate::of(routine, &site, arguments, self.context.catalog))
        {
            // Of two with the same types, the earlier schema wins, and then the one that is not variadic.
            match candidates.iter_mut().find(|existing| existing.declared == new.declared) {
                None => candidates.push(new),
                Some(existing) if existing.routine.schema != new.routine.schema => {}
                Some(existing) if existing.is_expanded == new.is_expanded => {
                    tied.push(new.declared);
                }
                Some(existing) if existing.is_expanded => *existing = new,
                Some(_) => {}
            }
        }
        candidates.retain(|candidate| !signatures.contains(&candidate.declared));
        signatures.extend(candidates.iter().map(|candidate| candidate.types.clone()));
        check_rows_are_known(&self.context, &site, routines, arguments)?;
        if signatures.len() > 1 {
            check_domains_are_known(arguments, &candidates)?;
        }
        let is_tied =
            |at: usize| at >= built_in && tied.contains(&candidates[at - built_in].declared);
        let chosen = best_overload(arguments, &signatures, &candidates).filter(|at| !is_tied(*at));
        let Some(chosen) = chosen else {
            let is_ambiguous = matches!(
                ResolutionFailure::of(None, &types, &signatures),
                ResolutionFailure::Ambiguous
            );
            let kind = if wants_procedure { "procedure" } else { "function" };
            let error =
                no_overload(kind, &shown_call(self.resolver(), &site, arguments), is_ambiguous);
            return Err(self.context.located(call.location, error));
        };
        let Some(chosen) = chosen.checked_sub(built_in).map(|at| candidates.swap_remove(at)) else {
            return Ok(None);
        };
        if chosen.routine.is_procedure != wants_procedure {
            return Err(wrong_kind(self.resolver(), &site, arguments, chosen.routine.is_procedure));
        }
        if chosen.routine.aggregate.is_none() {
            self.context.check_clauses(call)?;
        }
        if super::built_in::note_call(&mut self.routines, &chosen.routine) {
            return Ok(Some(chosen));
        }
        self.routines.called.insert(chosen.routine.oid);
        if self.source.views.is_empty() && words.first() != Some(&STORED_ROUTINE_SCHEMA) {
            self.routines
                .calls_by_location
                .insert(call.location, (words.len(), chosen.routine.oid));
        }
        super::executable::require_execute(self, chosen.routine.oid);
        Ok(Some(chosen))
    }

    /// The callee of a chosen routine, and the values of its input parameters.
    fn callee(
        &mut self,
        chosen: &Candidate,
        arguments: Vec<Argument>,
        defined: Option<Fields>,
        location: i32,
    ) -> Result<(Arc<Callee>, Vec<TypedExpr>)> {
        let routine = &chosen.routine;

        // Match the arguments to their parameters, and add defaults for the rest.
        let mut given: Vec<(usize, TypeId, Argument)> = Vec::new();
        for ((place, ty), argument) in chosen.places.iter().zip(&chosen.types).zip(arguments) {
            given.push((*place, *ty, argument));
        }
        for (place, parameter) in supplied(routine).filter(|(at, _)| !chosen.places.contains(at)) {
            let text = parameter.default.as_deref().expect("a candidate has all other arguments");
            let value = constants::bind_parameter_default(self, text);
            let value = ArgumentValue::Value(value?);
            let ty = scalar_type(parameter.declared, self.context.catalog).unwrap_or(ROW);
            given.push((place, ty, Argument { value, location }));
        }

        // The state of an aggregate begins as NULL, whatever its domain.
        let count = if routine.aggregate.is_some() { chosen.places.len() } else { given.len() };
        let values =
            given[..count].iter_mut().filter_map(|(_, ty, argument)| match &mut argument.value {
                ArgumentValue::Value(value) => Some((*ty, value)),
                ArgumentValue::Row(_) => None,
            });
        convert_routine_literals(self, values)?;
        let scalars = given.iter().filter_map(|(place, ty, argument)| match &argument.value {
            ArgumentValue::Value(value) => Some((*place, *ty, value)),
            ArgumentValue::Row(_) => None,
        });
        let collation = collation::call_collation(
            &mut self.collations(),
            scalars.clone().map(|(_, ty, value)| (ty, &value.expr)),
        )?;
        let scalars: Vec<_> = scalars.collect();
        domains::note_cast_arguments(self, routine, &scalars);
        let domains = domains::parameter_domains(self, routine, &scalars)?;

        // Resolve polymorphic types, and coerce the values in declared order.
        let (wanted, types): (Vec<TypeId>, Vec<TypeId>) =
            given.iter().map(|(_, ty, argument)| (*ty, argument.ty())).unzip();
        let concrete = |ty| polymorphic::resolve((&wanted, ty), &types).map(|(_, ty)| ty);
        let (mut parameters, mut values) = (Vec::new(), Vec::new());
        for (place, parameter) in routine.parameters.iter().enumerate() {
            let own = given
                .extract_if(.., |(at, ..)| *at == place)
                .map(|(.., argument)| argument)
                .collect();
            let is_spread = chosen.is_expanded && parameter.mode == Mode::Variadic;
            let convert = |binder: &mut Self| {
                binder.parameter_values((parameter.declared, is_spread), own, &concrete)
            };
            let (shape, own) = if chosen.places.contains(&place) {
                convert(self)?
            } else {
                constants::outside_definition(self, convert)?
            };
            parameters.push(shape);
            values.extend(own.into_iter().filter(|_| parameter.mode.is_input()));
        }

        let (columns, is_row) =
            self.result_of(routine, &parameters, defined, &concrete).map_err(|error| {
                if routine.result == Declared::Trigger {
                    error
                } else {
                    self.context.located(location, error)
                }
            })?;
        let callee = Callee::new(Code::Routine(Arc::clone(routine)), parameters, columns, is_row);
        Ok((Arc::new(callee.with_domains(domains).with_collation(collation)), values))
    }

    /// The type of a parameter, and the values that a call passes for it. With `is_spread`, the arguments are
    /// the elements of an array.
    fn parameter_values(
        &mut self,
        (declared, is_spread): (Declared, bool),
        arguments: Vec<Argument>,
        concrete: &dyn Fn(TypeId) -> Result<TypeId>,
    ) -> Result<(Shape, Vec<TypedExpr>)> {
        let (mut values, mut row) = (Vec::new(), None);
        for Argument { value, location } in arguments {
            match value {
                ArgumentValue::Value(value) => values.push((value, location)),
                ArgumentValue::Row(given) => row = Some(given),
            }
        }

        // A row is one value for a composite parameter, and is otherwise passed field by field.
        let is_composite =
            scalar_type(declared, self.context.catalog).is_some_and(TypeId::is_composite);
        values.extend(row.take_if(|_| is_composite).map(|row| (row.record().into(), NO_LOCATION)));
        let Some(ty) = scalar_type(declared, self.context.catalog).filter(|_| row.is_none()) else {
            let fields = match (declared, &row) {
                (Declared::Row(table), _) => self.context.fields_of_table(table)?,
                (_, Some(row)) => row.fields(),
                _ => return Ok((Shape::Unassigned, Vec::new())),
            };
            return Ok((Shape::Row(Arc::clone(&fields)), self.row_arguments(row, &fields)?));
        };

        // Coerce scalar arguments, and collect variadic ones into an array.
        let ty = concrete(ty)?;
        let each =
            if is_spread { ty.element().expect("a variadic parameter is an array") } else { ty };
        let mut coerced = Vec::with_capacity(values.len());
        for (value, location) in values {
            coerced.push(self.coerce_operand(value, each, location)?);
        }
        if is_spread {
            let declared = DeclaredType::common(self.context.catalog, coerced.iter()).array();
            let array = crate::bind::expr::array::of_elements(ty, exprs_of(coerced));
            coerced = vec![TypedExpr::new(array, declared)];
        }
        Ok((Shape::of(ty), coerced))
    }

    /// The columns of a routine's result, and whether they form a row.
    fn result_of(
        &self,
        routine: &Routine,
        parameters: &[Shape],
        defined: Option<Fields>,
        concrete: &dyn Fn(TypeId) -> Result<TypeId>,
    ) -> Result<(Fields, bool)> {
        let outputs: Vec<_> = routine
            .parameters
            .iter()
            .zip(parameters)
            .filter(|(parameter, _)| parameter.mode.is_output())
            .collect();

        // Only a record result without output parameters takes its columns from the call.
        let needs_list = routine.result == Declared::Record && outputs.is_empty();
        match (defined, needs_list) {
            (Some(defined), true) => return Ok((defined, true)),
            (None, false) => {}
            (None, true) if self.level.no_aggregates_in != Some("functions in FROM") => {
                return Ok((Arc::new([field("", TypeId::RECORD, NO_TYPMOD)]), false));
            }
            (defined, _) => {
                let what = if defined.is_some() { "only allowed" } else { "required" };
                let message = format!(
                    "a column definition list is {what} for functions returning \"record\""
                );
                return Err(Error::new(sqlstate::SYNTAX_ERROR, message));
            }
        }

        match routine.result {
            Declared::Trigger => Err(Error::new(
                sqlstate::FEATURE_NOT_SUPPORTED,
                "trigger functions can only be called as triggers",
            )),
            Declared::Row(table) => Ok((self.context.fields_of_table(table)?, true)),
            result if outputs.is_empty() => {
                let ty = concrete(
                    scalar_type(result, self.context.catalog).expect("rows are handled above"),
                )?;
                Ok((Arc::new([field("", ty, NO_TYPMOD)]), false))
            }
            _ => {
                let is_row = outputs.len() > 1 || routine.is_procedure;
                let of_output = |(number, (parameter, shape)): (usize, (&Parameter, &Shape))| {
                    let Shape::Scalar(ty, typmod) = shape else {
                        return Err(Error::unsupported("a row among several output parameters"));
                    };
                    let unnamed = || if is_row { format!("column{number}") } else { String::new() };
                    Ok(field(&parameter.name.clone().unwrap_or_else(unnamed), *ty, *typmod))
                };
                Ok(((1..).zip(outputs).map(of_output).collect::<Result<_>>()?, is_row))
            }
        }
    }
}
