//! Loads a routine: finds its program, and resolves the declared types of its variables.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, TypeName};
use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_catalog::{Collation, Declared, Language, Mode, Routine, Table};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_statement::routine::program::{
    Conflict, Instruction, Op, Program, Query, Variable, VariableKind,
};
use phantom_statement::routine::{Callee, Code, LoadedRoutine, Shape, fields_of, no_field};
use phantom_types::TypeId;

use super::domains;
use crate::bind::access::check_usage;
use crate::bind::expr::collation;
use crate::bind::names::qualified;
use crate::bind::stored::{domain_rules, parsed};
use crate::bind::{BindContext, Binder, DeclaredType, Resolver, TypedExpr, strings_of, wrap_node};

/// The program of a body in SQL: it runs each statement, and returns the rows of the last.
fn program_of_sql(routine: &Routine, callee: &Callee) -> Result<Program> {
    let mut program = Program::default();
    program.conflict = Conflict::UseColumn;
    program.add_name(&routine.name, None);
    for parameter in routine.inputs() {
        program.declare(parameter.name.as_deref().unwrap_or_default(), VariableKind::Parameter);
    }
    let is_void = !callee.is_row && callee.columns.iter().all(|field| field.ty == TypeId::VOID);
    let statements =
        phantom_parser::parse(&routine.source).map_err(|error| error.with_position(0))?;
    for (line, statement) in (1..).zip(&statements) {
        let sql = program.sql(&routine.source[statement.start..][..statement.length]);
        let query = Query::Static { sql };
        let op = if line as usize == statements.len() && !is_void {
            Op::ReturnQuery { query }
        } else {
            discarding(query)
        };
        program.code.push(Instruction { line, what: String::new(), op });
    }
    program.code.push(Instruction { line: 0, what: String::new(), op: Op::Return { value: None } });
    Ok(program)
}

/// The program of a trigger's WHEN, or of a foreign key's action. Both read `old` and `new`.
fn program_over_rows(text: &str, is_condition: bool) -> Program {
    let mut program = Program::default();
    program.declare("new", VariableKind::Special);
    program.declare("old", VariableKind::Special);
    let sql = program.sql(text);
    let ops = if is_condition {
        vec![Op::Return { value: Some(sql) }]
    } else {
        vec![discarding(Query::Static { sql }), Op::Return { value: None }]
    };
    program.code.extend(ops.into_iter().map(|op| Instruction { line: 0, what: String::new(), op }));
    program
}

/// Runs a statement, and discards its rows.
fn discarding(query: Query) -> Op {
    let (outputs, named_outputs) = Default::default();
    Op::Run { query, into: None, strict: false, discards: true, outputs, named_outputs }
}

/// The stored program of a routine in PL/pgSQL.
pub(crate) fn program_of(routine: &Routine) -> Result<Program> {
    let json = routine.program.as_deref().ok_or_else(|| {
        let message = format!("the body of {} {} has a syntax error", routine.kind(), routine.name);
        Error::new(sqlstate::SYNTAX_ERROR, message)
            .with_hint("Create it again with check_function_bodies on to see the error.")
    })?;
    Program::decode(json)
}

impl BindContext<'_> {
    /// A routine's signature, without its schema if that is in the search path.
    fn name_in_errors(&self, routine: &Routine) -> String {
        let signature = routine.signature(self.catalog);
        let is_visible = self.settings.path().iter().any(|schema| **schema == *routine.schema);
        let prefix = format!("{}.", phantom_types::quoted(&routine.schema));
        signature.strip_prefix(&prefix).filter(|_| is_visible).unwrap_or(&signature).to_owned()
    }
}

impl Resolver<'_> {
    /// The table or view whose row type a type name means.
    pub(crate) fn table_named(self, name: &TypeName) -> Option<Arc<Table>> {
        let words = strings_of(&name.names);
        let (schema, relation) = qualified(&words, self.context.database()).ok()?;
        schema.map_or(Ok(()), |schema| check_usage(self, schema)).ok()?;
        let is_hidden = |table: &Table| {
            let mut earlier = self.path().into_iter().take_while(|schema| {
                *schema != table.schema && !phantom_types::is_temporary(&table.schema)
            });
            TypeId::from_name(relation).is_some()
                || earlier.any(|schema| self.context.catalog.user_type(schema, relation).is_some())
        };
        let table = self
            .relation(schema.unwrap_or_default(), relation)
            .filter(|table| schema.is_some() || !is_hidden(table));
        table.filter(|table| name.array_bounds.is_empty() && table.sequence.is_none())
    }

    fn declared_table(self, names: &[String]) -> Result<Arc<Table>> {
        if let [.., schema, _] = names {
            check_usage(self, schema)?;
        }
        let word = |name: &String| wrap_node(Node::String(protobuf::String { sval: name.clone() }));
        let name = TypeName { names: names.iter().map(word).collect(), ..TypeName::default() };
        self.table_named(&name).ok_or_else(|| {
            let message = format!("relation \"{}\" does not exist", names.join("."));
            Error::new(sqlstate::UNDEFINED_TABLE, message)
        })
    }
}

impl Binder<'_> {
    /// Loads a callee. `compiled` is the program of a DO.
    pub(super) fn load(
        &mut self,
        callee: &Arc<Callee>,
        compiled: Option<&str>,
    ) -> Result<LoadedRoutine> {
        let routine = callee.routine();
        if let Some(routine) = routine {
            super::bound_names::check(routine, self.context.catalog)?;
        }
        let is_sql = routine.is_some_and(|routine| routine.language == Language::Sql);
        let (program, name) = match (&callee.code, routine) {
            (_, Some(routine)) if is_sql => {
                (program_of_sql(routine, callee)?, routine.name.clone())
            }
            (_, Some(routine)) => (program_of(routine)?, self.context.name_in_errors(routine)),
            (Code::Condition(text, _), _) => (program_over_rows(text, true), String::new()),
            (Code::Action(text, _), _) => (program_over_rows(text, false), String::new()),
            _ => (Program::decode(compiled.unwrap_or_default())?, "inline_code_block".to_owned()),
        };
        // A body in SQL has no variables for its outputs.
        let all =
            routine.into_iter().flat_map(|routine| &routine.parameters).zip(&callee.parameters);
        let parameters: Vec<_> =
            all.filter(|(parameter, _)| !is_sql || parameter.mode.is_input()).collect();
        let slots = |is: fn(Mode) -> bool| -> Vec<usize> {
            (0..parameters.len()).filter(|at| is(parameters[*at].0.mode)).collect()
        };
        let mut declared: Vec<Option<Shape>> = Vec::with_capacity(program.variables.len());
        let mut domains =
            self.domain_casts(callee, parameters.iter().map(|(parameter, _)| parameter.declared))?;
        for (slot, variable) in program.variables.iter().enumerate() {
            let domain = self.declared_domain(variable, &domains)?;
            domains.extend(domain.map(|cast| (slot, cast)));
            let shape = match (parameters.get(slot), domains.get(&slot)) {
                (_, Some(cast)) => Ok(Some(Shape::of(cast.ty))),
                (Some((_, shape)), _) => {
                    Ok(Some((*shape).clone()).filter(|shape| *shape != Shape::Unassigned))
                }
                _ => self.declared_shape(variable, &declared, callee),
            };
            let context = || format!("compilation of PL/pgSQL function \"{name}\"");
            declared.push(shape.map_err(|error| error.with_position(0).with_context(context()))?);
        }
        if declared.len() < parameters.len() {
            return Err(Error::internal("a routine's program lacks its parameters"));
        }
        let mut results: Vec<Declared> = routine
            .into_iter()
            .flat_map(|routine| routine.outputs())
            .map(|parameter| parameter.declared)
            .collect();
        results.extend(routine.filter(|_| results.is_empty()).map(|routine| routine.result));
        let mut result_domains = self.domain_casts(callee, results.iter().copied())?;
        for (at, result) in results.into_iter().enumerate() {
            if let Declared::Scalar(ty) = result
                && ty.is_composite()
            {
                result_domains
                    .extend(domain_rules::parameter_check(self, ty, None)?.map(|expr| (at, expr)));
            }
        }
        Ok(LoadedRoutine {
            result_domains,
            element_checks: element_checks(self, callee)?,
            field_checks: field_checks(self, &declared)?,
            collations: collations(self, &program, callee, &domains)?,
            domains,
            callee: Arc::clone(callee),
            inputs: slots(Mode::is_input),
            outputs: slots(Mode::is_output).into_iter().filter(|_| !is_sql).collect(),
            positional: parameters.len(),
            program,
            declared,
            name,
            is_sql,
        })
    }

    /// The casts to those of some types that are domains, by position.
    fn domain_casts(
        &mut self,
        callee: &Callee,
        types: impl Iterator<Item = Declared>,
    ) -> Result<Map<usize, Expr>> {
        let mut casts = Map::new();
        for (at, declared) in types.enumerate() {
            if let Declared::Domain(oid) = domains::resolved(callee, declared) {
                casts.insert(at, domain_rules::parameter_as_domain(self, oid)?);
            } else if let Some(array) =
                domains::resolved_array(self.context.catalog, callee, declared)
            {
                // A NULL may come from an argument, to which an outer join has added it.
                let value = Expr { kind: ExprKind::Param(0), ..Expr::null(array.ty) };
                let TypedExpr { expr, declared } = array.cast(self, value, false)?;
                casts.extend(
                    declared
                        .domain()
                        .map(|oid| (at, domain_rules::unchecked_cast(self.resolver(), expr, oid))),
                );
            }
        }
        Ok(casts)
    }

    /// The cast to a variable's type, if that is a domain. `declared_shape` reports unknown types.
    fn declared_domain(
        &mut self,
        variable: &Variable,
        earlier: &Map<usize, Expr>,
    ) -> Result<Option<Expr>> {
        let oid = match &variable.kind {
            VariableKind::Type { text } => type_name_of(text)
                .ok()
                .and_then(|name| domain_rules::domain_named(self, &name)?.domain),
            VariableKind::ColumnType { names } => names.split_last().and_then(|(name, table)| {
                let table = self.resolver().declared_table(table).ok()?;
                table.column(table.attnum(name)?)?.domain
            }),
            VariableKind::VariableType { slot, field: None } => {
                return Ok(earlier.get(slot).cloned());
            }
            _ => None,
        };
        oid.map(|oid| domain_rules::parameter_as_domain(self, oid)).transpose()
    }

    /// The declared type of a variable; `None` if it takes the type of each value.
    fn declared_shape(
        &mut self,
        variable: &Variable,
        earlier: &[Option<Shape>],
        callee: &Callee,
    ) -> Result<Option<Shape>> {
        let result_field_collation = |shape: &Shape, record: &str, name: &str| {
            let Shape::Row(fields) = shape else { return Err(no_field(record, name)) };
            let found = fields.iter().find(|field| field.name == name);
            found
                .map(|field| Shape::Scalar(field.ty, field.typmod))
                .ok_or_else(|| no_field(record, name))
        };
        Ok(Some(match &variable.kind {
            VariableKind::Parameter | VariableKind::Record | VariableKind::Inferred => {
                return Ok(None);
            }
            VariableKind::Cursor => Shape::of(TypeId::REFCURSOR),
            VariableKind::Special => special_shape(&variable.name, callee),
            VariableKind::Type { text } => self.shape_named(text)?,
            VariableKind::RowType { names } => {
                Shape::Row(fields_of(&*self.resolver().declared_table(names)?))
            }
            VariableKind::ColumnType { names } => {
                let (name, table) =
                    names.split_last().ok_or_else(|| Error::internal("no column"))?;
                let table = self.resolver().declared_table(table)?;
                let column = table.attnum(name).and_then(|attnum| table.column(attnum));
                column.map(|column| Shape::Scalar(column.ty, column.typmod)).ok_or_else(|| {
                    let message = format!("invalid type name \"{}%TYPE\"", names.join("."));
                    Error::new(sqlstate::SYNTAX_ERROR, message)
                })?
            }
            VariableKind::VariableType { slot, field } => {
                match (earlier.get(*slot).cloned().flatten(), field) {
                    (Some(shape), Some(name)) => {
                        result_field_collation(&shape, &variable.name, name)?
                    }
                    (shape, _) => return Ok(shape),
                }
            }
        }))
    }

    /// The type that a declaration names: that of a value, or the row type of a table.
    fn shape_named(&mut self, text: &str) -> Result<Shape> {
        let name = type_name_of(text)?;
        match (self.resolve_type(&name), self.resolver().table_named(&name)) {
            (Ok((ty, _)), _) if ty.is_pseudo() || ty == TypeId::UNKNOWN => {
                Err(Error::unsupported(format!("a variable of type {}", ty.name())))
            }
            (Ok((ty, typmod)), _) => Ok(Shape::Scalar(ty, typmod)),
            (Err(_), Some(table)) => Ok(Shape::Row(fields_of(&table))),
            (Err(error), None) => Err(error),
        }
    }
}

/// The type of a variable that the interpreter sets.
fn special_shape(name: &str, callee: &Callee) -> Shape {
    Shape::of(match (name, &callee.code) {
        (
            "new" | "old",
            Code::Trigger(_, table) | Code::Condition(_, table) | Code::Action(_, table),
        ) => {
            return Shape::Row(fields_of(table));
        }
        ("found", _) => TypeId::BOOL,
        ("tg_name" | "tg_relname" | "tg_table_name" | "tg_table_schema", _) => TypeId::NAME,
        ("tg_relid", _) => TypeId::OID,
        ("tg_nargs", _) => TypeId::INT4,
        ("tg_argv", _) => TypeId::TEXT_ARRAY,
        _ => TypeId::TEXT,
    })
}

/// Parses the type in a declaration.
fn type_name_of(text: &str) -> Result<TypeName> {
    let name = match parsed(&format!("NULL::{text}"))? {
        Node::TypeCast(cast) => cast.type_name,
        _ => None,
    };
    name.ok_or_else(|| Error::new(sqlstate::SYNTAX_ERROR, format!("invalid type name \"{text}\"")))
}

/// The value of `Loaded::element_checks`.
fn element_checks(binder: &mut Binder<'_>, callee: &Callee) -> Result<Map<u32, Expr>> {
    let check = |oid: &u32| Ok((*oid, domain_rules::parameter_as_domain(binder, *oid)?));
    callee.domains.values().map(check).collect()
}

/// The value of `Loaded::field_checks` for variables of these types.
fn field_checks(
    binder: &mut Binder<'_>,
    declared: &[Option<Shape>],
) -> Result<Map<(usize, usize), Expr>> {
    let mut checks = Map::new();
    for (slot, shape) in declared.iter().enumerate() {
        let fields: Vec<_> = match shape {
            Some(Shape::Row(fields)) => {
                fields.iter().map(|field| (field.ty, field.domain)).collect()
            }
            Some(Shape::Scalar(ty, _)) if ty.is_composite() => {
                let composite = binder.context.catalog.user_type_by_oid(ty.0);
                composite
                    .iter()
                    .flat_map(|user_type| &user_type.columns)
                    .map(|column| (column.ty, column.domain))
                    .collect()
            }
            _ => continue,
        };
        for (at, (ty, domain)) in fields.into_iter().enumerate() {
            let check = domain_rules::parameter_check(
                binder,
                ty,
                DeclaredType::of_domain(domain).domain(),
            )?;
            checks.extend(check.map(|check| ((slot, at), check)));
        }
    }
    Ok(checks)
}

/// The value of `Loaded::collations`. As in PostgreSQL, COLLATE beats the call's collation, and that beats the type's.
fn collations(
    binder: &mut Binder<'_>,
    program: &Program,
    callee: &Callee,
    domains: &Map<usize, Expr>,
) -> Result<Map<usize, Collation>> {
    // An SQL-standard body keeps the collations that it had when it was created.
    let is_bound = callee.routine().is_some_and(|routine| routine.standard_body.is_some());
    let mut all = Map::new();
    for (slot, variable) in program.variables.iter().enumerate() {
        let words: Vec<&str> = variable.collation.iter().map(String::as_str).collect();
        let variable_collation = match &variable.kind {
            _ if !words.is_empty() => Some(collation::named(binder, &words)?),
            VariableKind::ColumnType { names } => names.split_last().and_then(|(name, table)| {
                let table = binder.resolver().declared_table(table).ok()?;
                Some(table.column(table.attnum(name)?)?.collation)
            }),
            VariableKind::VariableType { slot, field: None } => all.get(slot).copied(),
            _ if is_bound || callee.collation.is_default() => {
                domains.get(&slot).and_then(|expr| collation::of_domain_cast(&binder.context, expr))
            }
            _ => Some(callee.collation),
        };
        let variable_collation = variable_collation.unwrap_or(Collation::Default);
        // In an inlined body, even the default must replace the collations of the arguments.
        if !variable_collation.is_default() || !callee.collation.is_default() {
            all.insert(slot, collation::resolved(&binder.context, variable_collation));
        }
    }
    Ok(all)
}
