//! Finds the routine that ALTER, DROP, GRANT or CREATE TRIGGER names. Argument types must match
//! exactly.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{FunctionParameterMode, ObjectType, ObjectWithArgs};
use phantom_base::sync::Arc;
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::access::check_usage;
use phantom_binder::bind::names::qualified;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{Declared, Routine};
use phantom_parser::unsupported;
use phantom_statement::schema::TableName;
use phantom_types::{TEMPORARY, is_temporary};

use super::signature;
use super::signature::written_type;

/// The qualified names that a statement has looked up, each with its overloads.
pub(in crate::ddl) type Consulted = Vec<(TableName, Vec<Arc<Routine>>)>;

/// The keyword by which a statement refers to a routine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::ddl) enum RoutineKind {
    Function,
    Procedure,
    Aggregate,
    /// ROUTINE, which is any of these.
    Any,
}

impl RoutineKind {
    pub fn of(kind: ObjectType) -> Option<Self> {
        match kind {
            ObjectType::ObjectFunction => Some(Self::Function),
            ObjectType::ObjectProcedure => Some(Self::Procedure),
            ObjectType::ObjectAggregate => Some(Self::Aggregate),
            ObjectType::ObjectRoutine => Some(Self::Any),
            _ => None,
        }
    }

    /// Whether the keyword means procedures; `None` if it means both functions and procedures.
    pub fn is_procedure(self) -> Option<bool> {
        (self != Self::Any).then_some(self == Self::Procedure)
    }

    fn admits(self, routine: &Routine) -> bool {
        self.is_procedure().is_none_or(|is_procedure| is_procedure == routine.is_procedure)
            && (self != Self::Aggregate || routine.aggregate.is_some())
    }

    fn word(self) -> &'static str {
        match self {
            Self::Function => "function",
            Self::Procedure => "procedure",
            Self::Any => "routine",
            Self::Aggregate => "aggregate",
        }
    }

    /// The command tags of ALTER and DROP.
    pub(super) fn tags(self) -> (&'static str, &'static str) {
        match self {
            Self::Function => ("ALTER FUNCTION", "DROP FUNCTION"),
            Self::Procedure => ("ALTER PROCEDURE", "DROP PROCEDURE"),
            Self::Aggregate => ("ALTER AGGREGATE", "DROP AGGREGATE"),
            Self::Any => ("ALTER ROUTINE", "DROP ROUTINE"),
        }
    }
}

/// The notice of DROP .. IF EXISTS for a missing routine.
pub(super) fn skipped(name: &ObjectWithArgs, kind: RoutineKind) -> String {
    let types = name.objargs.iter().filter_map(|node| match node_of(Some(node))? {
        Node::TypeName(name) => Some(written_type(name)),
        _ => None,
    });
    let (name, types) = (strings_of(&name.objname).join("."), types.collect::<Vec<_>>().join(","));
    format!("{} {name}({types}) does not exist, skipping", kind.word())
}

/// Whether all arguments are written without IN or OUT, so that they may include a procedure's outputs.
fn has_no_modes(name: &ObjectWithArgs) -> bool {
    name.objfuncargs.iter().all(|node| {
        matches!(node_of(Some(node)), Some(Node::FunctionParameter(parameter))
            if parameter.mode() == FunctionParameterMode::FuncParamDefault)
    })
}

fn input_types(routine: &Routine) -> impl Iterator<Item = Declared> {
    routine.inputs().map(|parameter| parameter.declared)
}

/// The routines with a possibly qualified name. A routine in an earlier schema of the search path hides
/// routines with the same input types in later schemas.
pub(in crate::ddl) fn overloads_named(
    resolver: Resolver<'_>,
    words: &[&str],
    consulted: &mut Consulted,
) -> Result<Vec<Arc<Routine>>> {
    let (schema, name) = qualified(words, resolver.context.database())?;
    let schemas = match schema {
        Some(TEMPORARY) => vec![&**resolver.context.settings.temporary_schema()],
        Some(schema) => {
            resolver.context.check_schema(schema)?;
            check_usage(resolver, schema)?;
            vec![schema]
        }
        None => resolver.path().into_iter().filter(|schema| !is_temporary(schema)).collect(),
    };
    let mut overloads: Vec<Arc<Routine>> = Vec::new();
    for schema in schemas {
        let all: Vec<_> = resolver.context.catalog.routines(schema, name).cloned().collect();
        for routine in &all {
            if !overloads.iter().any(|earlier| input_types(earlier).eq(input_types(routine))) {
                overloads.push(Arc::clone(routine));
            }
        }
        consulted.push(((schema.to_owned(), name.to_owned()), all));
    }
    Ok(overloads)
}

fn argument_types(binder: &mut Binder<'_>, name: &ObjectWithArgs) -> Result<Vec<Declared>> {
    let mut types = Vec::with_capacity(name.objargs.len());
    for argument in &name.objargs {
        let Some(Node::TypeName(argument)) = node_of(Some(argument)) else { continue };
        types.push(signature::declared_type(binder, argument, &mut Vec::new())?);
    }
    Ok(types)
}

/// A name with its argument types, as in messages.
fn shown_signature(binder: &mut Binder<'_>, name: &ObjectWithArgs) -> Result<String> {
    let types = argument_types(binder, name)?;
    let types: Vec<String> = types
        .into_iter()
        .map(|declared| signature::declared_name(binder.resolver(), declared))
        .collect();
    Ok(format!("{}({})", strings_of(&name.objname).join("."), types.join(", ")))
}

/// The routine that a name means, if there is one.
///
/// # Errors
/// `42725` if there are several, `42809` for the wrong kind.
pub(super) fn find_routine(
    binder: &mut Binder<'_>,
    name: &ObjectWithArgs,
    kind: RoutineKind,
    consulted: &mut Consulted,
) -> Result<Option<Arc<Routine>>> {
    let (words, types) = (strings_of(&name.objname), argument_types(binder, name)?);
    let mut candidates = overloads_named(binder.resolver(), &words, consulted)?;
    let with_outputs = kind != RoutineKind::Function && has_no_modes(name);
    candidates.retain(|routine| {
        if name.args_unspecified {
            return kind.admits(routine);
        }
        let all = routine.parameters.iter().map(|parameter| parameter.declared);
        input_types(routine).eq(types.iter().copied())
            || with_outputs && kind.admits(routine) && all.eq(types.iter().copied())
    });
    if candidates.len() > 1 {
        let (kind, name) = (kind.word(), words.join("."));
        let message = format!("{kind} name \"{name}\" is not unique");
        let hint = format!("Specify the argument list to select the {kind} unambiguously.");
        return Err(Error::new(sqlstate::AMBIGUOUS_FUNCTION, message).with_hint(hint));
    }
    if candidates.iter().any(|routine| !kind.admits(routine)) {
        let shown = shown_signature(binder, name)?;
        let message = match kind {
            RoutineKind::Aggregate => format!("function {shown} is not an aggregate"),
            _ => format!("{shown} is not a {}", kind.word()),
        };
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    }
    Ok(candidates.pop())
}

/// The routine that a name means.
///
/// # Errors
/// `42883` if there is none; otherwise as `find_routine`.
pub(in crate::ddl) fn existing_routine(
    binder: &mut Binder<'_>,
    name: &ObjectWithArgs,
    kind: RoutineKind,
    consulted: &mut Consulted,
) -> Result<Arc<Routine>> {
    if let Some(routine) = find_routine(binder, name, kind, consulted)? {
        return Ok(routine);
    }
    let words = strings_of(&name.objname);
    if let [name] | ["pg_catalog", name] = *words
        && unsupported::is_foreign_function(name)
    {
        return Err(Error::unsupported(format!("changing the built-in function {name}")));
    }
    let kind = if kind == RoutineKind::Procedure { "procedure" } else { "function" };
    let message = if name.args_unspecified {
        format!("could not find a {kind} named \"{}\"", words.join("."))
    } else {
        format!("{kind} {} does not exist", shown_signature(binder, name)?)
    };
    Err(Error::new(sqlstate::UNDEFINED_FUNCTION, message))
}
