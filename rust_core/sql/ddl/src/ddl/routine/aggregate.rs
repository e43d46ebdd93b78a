//! CREATE AGGREGATE: finds its functions, and writes the body that calls them.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, DefElem, DefineStmt, TypeName};
use phantom_base::{Error, Map, Result, sqlstate};
use phantom_binder::bind::expr::polymorphic;
use phantom_binder::bind::resolver::Resolver;
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{
    Access, Declared, Language, Mode, Parameter, Routine, RoutineHints, UserAggregate,
};
use phantom_functions::catalog;
use phantom_statement::Body;
use phantom_statement::schema::{RoutineAction, RoutineChange};
use phantom_types::signature::Volatility;
use phantom_types::{NO_TYPMOD, STORED_ROUTINE_SCHEMA, TypeId, format, quoted};

use super::options::{elements, value_of};
use super::{Consulted, change, create, invalid, lookup, signature};

/// The transition function or the final function.
struct SupportFunction {
    oid: u32,
    /// Its name in the generated body.
    name: String,
    parameters: Vec<TypeId>,
    result: TypeId,
    is_strict: bool,
    volatility: Volatility,
}

/// A type that an aggregate can take, keep or return.
fn type_of(declared: Declared) -> Result<TypeId> {
    match declared {
        Declared::Scalar(ty) => Ok(ty),
        Declared::Polymorphic(oid) => Ok(TypeId(oid)),
        _ => Err(Error::unsupported("an aggregate over a domain, a record or a table's row type")),
    }
}

fn declared(ty: TypeId) -> Declared {
    if ty.is_pseudo() { Declared::Polymorphic(ty.0) } else { Declared::Scalar(ty) }
}

/// An option whose value is a name, which may be quoted as a string.
fn name_in(option: &DefElem) -> TypeName {
    match node_of(option.arg.as_deref()) {
        Some(Node::TypeName(name)) => name.clone(),
        _ => TypeName {
            names: option.arg.as_deref().cloned().into_iter().collect(),
            location: -1,
            ..TypeName::default()
        },
    }
}

/// Finds the function that takes these types without a conversion.
fn support(
    resolver: Resolver<'_>,
    option: &DefElem,
    given: &[TypeId],
    consulted: &mut Consulted,
) -> Result<SupportFunction> {
    let name = name_in(option);
    let words = strings_of(&name.names);
    let mut candidates = Vec::new();
    if let [name] | ["pg_catalog", name] = words[..] {
        candidates.extend(catalog::procedures_named(name).map(|signature| SupportFunction {
            oid: signature.oid,
            name: format!("pg_catalog.{}", quoted(name)),
            parameters: signature.args.to_vec(),
            result: signature.ret,
            is_strict: signature.strict,
            volatility: signature.volatility,
        }));
    }
    for overload in lookup::overloads_named(resolver, &words, consulted)?
        .iter()
        .filter(|routine| routine.kind() == "function" && !routine.returns_set)
    {
        let parameters = overload.inputs().map(|parameter| type_of(parameter.declared)).collect();
        if let (Ok(parameters), Ok(result)) = (parameters, type_of(overload.result)) {
            candidates.push(SupportFunction {
                oid: overload.oid,
                name: format!("{STORED_ROUTINE_SCHEMA}.\"{}\"", overload.oid),
                parameters,
                result,
                is_strict: overload.is_strict,
                volatility: overload.volatility,
            });
        }
    }
    if candidates.is_empty()
        && words.last().is_some_and(|word| phantom_parser::unsupported::is_foreign_function(word))
    {
        return Err(Error::unsupported(format!("function {}", words.join("."))));
    }

    // An exact match precedes a polymorphic one.
    candidates.sort_by_key(|support| support.parameters != given);
    let matched = |support: SupportFunction| {
        let fits = |(wanted, given): (&TypeId, &TypeId)| {
            wanted == given || wanted.is_pseudo() && !given.is_pseudo()
        };
        (support.parameters.len() == given.len() && support.parameters.iter().zip(given).all(fits))
            .then_some(())?;
        if support.parameters == given {
            return Some(support);
        }
        Some(SupportFunction {
            result: polymorphic::resolve((&support.parameters, support.result), given).ok()?.1,
            ..support
        })
    };
    candidates.into_iter().find_map(matched).ok_or_else(|| {
        let types: Vec<_> = given.iter().map(|ty| resolver.type_name(*ty)).collect();
        Error::new(
            sqlstate::UNDEFINED_FUNCTION,
            format!("function {}({}) does not exist", words.join("."), types.join(", ")),
        )
    })
}

fn parameters(
    binder: &mut Binder<'_>,
    define: &DefineStmt,
    base: Option<&DefElem>,
) -> Result<Vec<Parameter>> {
    if define.oldstyle {
        let name = name_in(base.ok_or_else(|| invalid("aggregate input type must be specified"))?);
        if strings_of(&name.names).concat().eq_ignore_ascii_case("any") {
            return Ok(Vec::new());
        }
        let declared = signature::declared_type(binder, &name, &mut Vec::new())?;
        return Ok(vec![Parameter { name: None, mode: Mode::In, declared, default: None }]);
    }
    if matches!(node_of(define.args.get(1)), Some(Node::Integer(direct)) if direct.ival >= 0) {
        return Err(Error::unsupported("creating an ordered-set aggregate"));
    }
    let Some(Node::List(list)) = node_of(define.args.first()) else { return Ok(Vec::new()) };
    let function =
        protobuf::CreateFunctionStmt { parameters: list.items.clone(), ..Default::default() };
    let parameters = signature::routine_parameters(binder, &function, &mut Vec::new())?;
    if parameters.iter().any(|parameter| parameter.mode != Mode::In) {
        return Err(Error::unsupported("a VARIADIC aggregate"));
    }
    Ok(parameters)
}

/// Checks that the functions for moving frames fit each other.
fn check_moving(
    binder: &mut Binder<'_>,
    options: &Map<&str, &DefElem>,
    arguments: &[TypeId],
    consulted: &mut Consulted,
) -> Result<()> {
    let (state, functions) = match ["mstype", "msfunc", "minvfunc"].map(|name| options.get(name)) {
        [None, None, None] => return Ok(()),
        [Some(state), Some(forward), Some(inverse)] => (state, [forward, inverse]),
        _ => return Err(invalid("an aggregate needs all of mstype, msfunc and minvfunc, or none")),
    };
    let state = type_of(signature::declared_type(binder, &name_in(state), &mut Vec::new())?)?;
    let all = [&[state], arguments].concat();
    let [forward, inverse] =
        functions.map(|option| support(binder.resolver(), option, &all, consulted));
    let [forward, inverse] = [forward?, inverse?];

    if forward.result != state || inverse.result != state {
        let message = format!("msfunc and minvfunc must return type {}", binder.type_name(state));
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }
    if forward.is_strict != inverse.is_strict {
        return Err(invalid("msfunc and minvfunc must both be strict, or neither"));
    }
    Ok(())
}

/// The definition of an aggregate, while it is being checked.
struct Fold {
    clauses: UserAggregate,
    arguments: Vec<TypeId>,
    transition: SupportFunction,
    finish: Option<SupportFunction>,
}

impl Fold {
    /// Options for partial, moving and sorted aggregation only serve PostgreSQL's plans, and are not stored.
    fn of(
        binder: &mut Binder<'_>,
        options: &Map<&str, &DefElem>,
        arguments: Vec<TypeId>,
        consulted: &mut Consulted,
    ) -> Result<Self> {
        let required = |name| {
            options.get(name).ok_or_else(|| invalid(format!("aggregate {name} must be specified")))
        };
        let state = type_of(signature::declared_type(
            binder,
            &name_in(required("stype")?),
            &mut Vec::new(),
        )?)?;
        if state.is_pseudo() && !arguments.iter().any(|ty| ty.is_pseudo()) {
            return Err(invalid("cannot determine transition data type"));
        }
        let initial = options.get("initcond").map(|option| match node_of(option.arg.as_deref()) {
            Some(Node::TypeName(word)) => strings_of(&word.names).concat(),
            _ => value_of(option),
        });
        if let Some(text) = initial.as_ref().filter(|_| !state.is_pseudo()) {
            format::read_text(state, NO_TYPMOD, text, binder.context.eval)?;
        }

        let all = [&[state], &arguments[..]].concat();
        let transition = support(binder.resolver(), required("sfunc")?, &all, consulted)?;
        if transition.result != state {
            let name = strings_of(&name_in(options["sfunc"]).names).join(".");
            let message = format!(
                "return type of transition function {name} is not {}",
                binder.type_name(state)
            );
            return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
        }
        if transition.is_strict && initial.is_none() && arguments.first() != Some(&state) {
            return Err(invalid(
                "must not omit initial value when transition function is strict and transition type is not compatible with input type",
            ));
        }

        let has_extra_arguments =
            options.get("finalfunc_extra").is_some_and(|option| value_of(option) != "false");
        let given = if has_extra_arguments { &all[..] } else { &all[..1] };
        let finish = options
            .get("finalfunc")
            .map(|option| support(binder.resolver(), option, given, consulted))
            .transpose()?;
        let clauses = UserAggregate {
            state_type: state.0,
            transition: transition.oid,
            finish: finish.as_ref().map_or(0, |support| support.oid),
            initial,
            has_extra_arguments,
        };
        check_moving(binder, options, &arguments, consulted)?;
        Ok(Self { clauses, arguments, transition, finish })
    }

    /// The body in PL/pgSQL. The aggregate's own parameters arrive as NULL, and the state and the array follow them.
    fn source(&self) -> String {
        let count = self.arguments.len();
        let (state, values) = (format!("${}", count + 1), format!("${}", count + 2));
        let arguments: Vec<_> = (1..=count).map(|number| format!("${number}")).collect();
        let all = [std::slice::from_ref(&state), &arguments].concat().join(", ");

        let mut lines = vec!["DECLARE is_first pg_catalog.bool := true; BEGIN".to_owned()];
        lines.push(format!("FOR i IN 1 .. coalesce(pg_catalog.cardinality({values}), 0) LOOP"));
        for (field, argument) in arguments.iter().enumerate() {
            lines.push(format!(
                "{argument} := phantom.aggregated({values}, i, {field}, {argument});"
            ));
            if self.transition.is_strict {
                lines.push(format!("CONTINUE WHEN pg_catalog.num_nulls({argument}) = 1;"));
            }
        }
        if self.transition.is_strict && self.clauses.initial.is_none() {
            lines.push(format!(
                "IF is_first THEN {state} := $1; is_first := false; CONTINUE; END IF;"
            ));
        }
        lines.push(format!("{state} := {}({all}); END LOOP;", self.transition.name));

        lines.extend(arguments.iter().map(|argument| format!("{argument} := NULL;")));
        let given = if self.clauses.has_extra_arguments { &all } else { &state };
        let result = self
            .finish
            .as_ref()
            .map_or(state.clone(), |support| format!("{}({given})", support.name));
        lines.push(format!("RETURN {result}; END"));
        lines.join("\n")
    }
}

pub(super) fn create(binder: &mut Binder<'_>, define: &DefineStmt) -> Result<Body> {
    let (schema, name) =
        create::new_routine_name(binder.resolver(), &strings_of(&define.defnames))?;
    // `sfunc1`, `stype1` and `initcond1` are old spellings.
    let options: Map<_, _> = elements(&define.definition)
        .map(|option| (option.defname.trim_end_matches('1'), option))
        .collect();
    let parameters = parameters(binder, define, options.get("basetype").copied())?;
    let arguments =
        parameters.iter().map(|parameter| type_of(parameter.declared)).collect::<Result<_>>()?;
    let mut consulted = Consulted::new();
    let fold = Fold::of(binder, &options, arguments, &mut consulted)?;

    let last = fold.finish.as_ref().unwrap_or(&fold.transition);
    let routine = Box::new(Routine {
        oid: 0,
        version: 1,
        schema,
        name,
        is_procedure: false,
        language: Language::PlPgSql,
        parameters,
        result: declared(last.result),
        returns_set: false,
        volatility: last.volatility.max(fold.transition.volatility),
        is_strict: false,
        is_security_definer: false,
        settings: Vec::new(),
        source: fold.source(),
        program: None,
        access: Access::default(),
        comment: None,
        hints: RoutineHints::default(),
        standard_body: None,
        aggregate: Some(fold.clauses),
    });
    let mut targets = lookup::overloads_named(
        binder.resolver(),
        &[&routine.schema, &routine.name],
        &mut consulted,
    )?;
    targets.retain(|other| other.unique_name() == routine.unique_name());
    let action = RoutineAction::Create {
        routine,
        options: Vec::new(),
        replaces: define.replace,
        checks_body: true,
        position: 0,
        rebuilt: None,
    };
    Ok(change(RoutineChange {
        tag: "CREATE AGGREGATE",
        targets,
        consulted,
        qualified: Vec::new(),
        notices: Vec::new(),
        action,
    }))
}
