//! A function or procedure that a user has defined.
//!
//! Routines have a namespace of their own, in which the name includes the input types. The body is
//! opaque to the catalog. Python reads the same bytes (`phantomdb/control/catalog/routines`).

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::Set;
use phantom_base::cbor::{self, Malformed, Read, Written, never_omitted};
use phantom_types::signature::Volatility;
use phantom_types::{Right, TypeId, quoted};

use super::descriptor::types_in;
use super::{Access, BoundName, CatalogSnapshot, Grant, PUBLIC_ROLE, UserAggregate};

/// The OIDs of the pseudo-types `record` and `trigger`.
const RECORD: u32 = TypeId::RECORD.0;
const TRIGGER: u32 = 2279;

/// A function or a procedure.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[expect(clippy::struct_excessive_bools, reason = "independent attributes, as in pg_proc")]
pub struct Routine {
    /// Its OID; never reused.
    #[n(1)]
    pub oid: u32,
    /// Incremented by each change.
    #[n(2)]
    pub version: u32,
    /// The schema that it is in.
    #[n(6)]
    pub schema: String,
    /// Its name, which its overloads share.
    #[n(7)]
    pub name: String,
    /// Whether it is a procedure.
    #[n(8)]
    pub is_procedure: bool,
    /// The language of its body.
    #[n(9)]
    pub language: Language,
    /// All parameters in order, including the outputs.
    #[n(10)]
    pub parameters: Vec<Parameter>,
    /// The result: with outputs, the type of the only one or else `Record`. A procedure has `Record` if it has
    /// any output, and otherwise `Void`.
    #[n(11)]
    pub result: Declared,
    /// SETOF or TABLE.
    #[n(12)]
    pub returns_set: bool,
    /// The declared volatility.
    #[cbor(n(13), encode_with = "encode_volatility", decode_with = "decode_volatility")]
    pub volatility: Volatility,
    /// STRICT: a NULL argument gives NULL without a call.
    #[n(14)]
    pub is_strict: bool,
    /// SECURITY DEFINER: the body runs as the owner.
    #[n(15)]
    pub is_security_definer: bool,
    /// The SET clauses, as names and values.
    #[n(16)]
    pub settings: Vec<(String, String)>,
    /// The body. In SQL, statements separated by semicolons, even if it was written as RETURN or BEGIN ATOMIC.
    #[n(17)]
    pub source: String,
    /// The compiled body in PL/pgSQL, as JSON; `None` if it was created unchecked and does not compile.
    #[n(18)]
    pub program: Option<String>,
    /// Its owner and grants.
    #[n(19)]
    pub access: Access,
    /// The text of COMMENT ON.
    #[n(20)]
    pub comment: Option<String>,
    /// The attributes that only PostgreSQL's planner reads.
    #[n(21)]
    pub hints: RoutineHints,
    /// A body that was written as RETURN or BEGIN ATOMIC, in that form.
    #[cbor(n(22), with = "never_omitted", has_nil)]
    pub standard_body: Option<String>,
    /// Set if it is an aggregate.
    #[n(23)]
    pub aggregate: Option<UserAggregate>,
}

cbor::record!(Routine, 23..);

/// The attributes of a routine that are stored and shown, but change nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct RoutineHints {
    /// LEAKPROOF.
    #[n(0)]
    pub is_leakproof: bool,
    /// PARALLEL `safe` or `restricted`; `None` is unsafe.
    #[n(1)]
    pub parallel: Option<String>,
    /// COST, as a number's text.
    #[n(2)]
    pub cost: Option<String>,
    /// ROWS, as a number's text.
    #[cbor(n(3), with = "never_omitted", has_nil)]
    pub rows: Option<String>,
}

/// The language of a routine's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// SQL.
    Sql,
    /// PL/pgSQL.
    PlPgSql,
}

/// A parameter of a routine.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Parameter {
    /// Its name.
    #[n(0)]
    pub name: Option<String>,
    /// Its direction.
    #[n(1)]
    pub mode: Mode,
    /// Its type. That of a variadic parameter is the array.
    #[n(2)]
    pub declared: Declared,
    /// Its default, as a stored expression. A caller binds it and coerces it by assignment.
    #[cbor(n(3), with = "never_omitted", has_nil)]
    pub default: Option<String>,
}

/// The direction of a parameter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// IN.
    In,
    /// OUT.
    Out,
    /// INOUT.
    InOut,
    /// VARIADIC.
    Variadic,
    /// A column of RETURNS TABLE.
    Table,
}

/// The declared type of a parameter or result. It has no modifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declared {
    /// A type of values.
    Scalar(TypeId),
    /// The domain, or the array of one, with this OID.
    Domain(u32),
    /// The row type of the table or view with this OID.
    Row(u32),
    /// `record`.
    Record,
    /// `void`.
    Void,
    /// `trigger`.
    Trigger,
    /// The OID of `anyelement`, `anyarray` or another polymorphic type.
    Polymorphic(u32),
}

impl Language {
    pub(super) const ALL: [Self; 2] = [Self::Sql, Self::PlPgSql];

    /// Its name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Sql => "sql",
            Self::PlPgSql => "plpgsql",
        }
    }

    /// The language of this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|candidate| candidate.name() == name)
    }
}

impl Mode {
    pub(super) const ALL: [Self; 5] =
        [Self::In, Self::Out, Self::InOut, Self::Variadic, Self::Table];

    /// Whether a call supplies a value.
    pub fn is_input(self) -> bool {
        matches!(self, Self::In | Self::InOut | Self::Variadic)
    }

    /// Whether it is a part of the result.
    pub fn is_output(self) -> bool {
        matches!(self, Self::Out | Self::InOut | Self::Table)
    }

    /// Its letter in `pg_proc.proargmodes`.
    pub fn letter(self) -> &'static str {
        match self {
            Self::In => "i",
            Self::Out => "o",
            Self::InOut => "b",
            Self::Variadic => "v",
            Self::Table => "t",
        }
    }
}

impl Declared {
    /// The type's OID. A row type has that of its relation.
    pub fn oid(self) -> u32 {
        match self {
            Self::Scalar(ty) => ty.0,
            Self::Domain(oid) | Self::Row(oid) | Self::Polymorphic(oid) => oid,
            Self::Record => RECORD,
            Self::Void => TypeId::VOID.0,
            Self::Trigger => TRIGGER,
        }
    }

    /// See `TypeId::shown_oid`.
    pub fn shown_oid(self) -> u32 {
        TypeId(self.oid()).shown_oid()
    }

    /// The type's name in messages, qualified unless it is built in or in `public`.
    pub fn name(self, catalog: &CatalogSnapshot) -> String {
        match self {
            Self::Scalar(ty) => catalog.type_name(ty),
            Self::Domain(oid) => catalog.type_name(TypeId(oid)),
            Self::Polymorphic(oid) => TypeId(oid).sql_name().to_owned(),
            Self::Row(oid) => catalog
                .table_by_oid(oid)
                .map_or_else(|| oid.to_string(), |table| qualified(&table.schema, &table.name)),
            Self::Record => "record".to_owned(),
            Self::Void => "void".to_owned(),
            Self::Trigger => "trigger".to_owned(),
        }
    }

    /// The base type of a domain, and otherwise the type itself.
    #[must_use]
    pub fn base(self, catalog: &CatalogSnapshot) -> Self {
        let Self::Domain(oid) = self else { return self };
        catalog.domain_column(oid).map_or(self, |base| Self::Scalar(base.ty))
    }
}

// [OID, is a row type]. The OID decides the other variants.
cbor::converted!(
    Declared as (u32, bool),
    |declared| (declared.oid(), matches!(declared, Declared::Row(_))),
    |stored| Ok(match stored {
        (oid, true) => Declared::Row(oid),
        (RECORD, _) => Declared::Record,
        (TRIGGER, _) => Declared::Trigger,
        (oid, _) if TypeId(oid).is_domain() => Declared::Domain(oid),
        (oid, _) => match TypeId::from_oid(oid) {
            Some(TypeId::VOID) => Declared::Void,
            Some(ty) if ty.is_pseudo() => Declared::Polymorphic(oid),
            Some(ty) => Declared::Scalar(ty),
            None => return Err(Malformed::message(format!("unknown type {oid}"))),
        },
    })
);

fn letter_of(volatility: Volatility) -> &'static str {
    match volatility {
        Volatility::Immutable => "i",
        Volatility::Stable => "s",
        Volatility::Volatile => "v",
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "the derived encoder passes a reference")]
fn encode_volatility<C, W: Write>(
    volatility: &Volatility,
    out: &mut Encoder<W>,
    _: &mut C,
) -> Written<W> {
    out.str(letter_of(*volatility))?.ok()
}

fn decode_volatility<C>(input: &mut Decoder<'_>, _: &mut C) -> Read<Volatility> {
    let letter = input.str()?;
    let all = [Volatility::Immutable, Volatility::Stable, Volatility::Volatile];
    let found = all.into_iter().find(|volatility| letter_of(*volatility) == letter);
    found.ok_or_else(|| Malformed::message("unknown volatility"))
}

fn qualified(schema: &str, name: &str) -> String {
    let schema = crate::objects::schema_shown(schema);
    if schema == "public" { quoted(name) } else { format!("{}.{}", quoted(schema), quoted(name)) }
}

/// Whether a text may call `pg_typeof`.
pub fn may_ask_for_type(text: &str) -> bool {
    let after = |(at, _): (usize, &str)| text.get(at + 1..at + "_typeof".len());
    text.match_indices('_')
        .filter(|(at, _)| text[..*at].ends_with(['g', 'G']))
        .filter_map(after)
        .any(|word| word.eq_ignore_ascii_case("typeof"))
}

impl Routine {
    /// Whether its body may ask for the type of a polymorphic parameter.
    pub fn asks_for_type(&self) -> bool {
        self.is_polymorphic() && may_ask_for_type(&self.source)
    }

    /// Whether the type of an input is a domain.
    pub fn has_domain_input(&self) -> bool {
        self.inputs().any(|parameter| matches!(parameter.declared, Declared::Domain(_)))
    }

    /// Whether it has a polymorphic parameter.
    pub fn is_polymorphic(&self) -> bool {
        self.parameters
            .iter()
            .any(|parameter| matches!(parameter.declared, Declared::Polymorphic(_)))
    }

    /// Precedes a standard body with a changed name, so that a restore does not bind it to another object.
    pub const OUTDATED: &str = "/* Outdated: correct the names, and remove this comment. */ ";

    /// The reserved schema that holds the routine names of `schema`.
    pub fn names_of(schema: &str) -> String {
        format!("pg_proc.{schema}")
    }

    /// Its name with the OIDs of its input types, which is unique in its schema.
    pub fn unique_name(&self) -> String {
        let types: Vec<String> =
            self.inputs().map(|parameter| parameter.declared.oid().to_string()).collect();
        format!("{}({})", self.name, types.join(","))
    }

    /// The parameters that identify it among its overloads.
    pub fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_input())
    }

    /// The parameters that form its result.
    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode.is_output())
    }

    /// The SQL word for its kind.
    pub fn kind(&self) -> &'static str {
        if self.is_procedure {
            "procedure"
        } else if self.aggregate.is_some() {
            "aggregate"
        } else {
            "function"
        }
    }

    /// Its name and input types, as `regprocedure` prints them under the default search path.
    pub fn signature(&self, catalog: &CatalogSnapshot) -> String {
        let types: Vec<String> =
            self.inputs().map(|parameter| parameter.declared.name(catalog)).collect();
        format!("{}({})", qualified(&self.schema, &self.name), types.join(","))
    }

    /// Its effective access. Until the first GRANT or REVOKE, PUBLIC may execute it.
    pub fn granted_access(&self) -> Access {
        let Access { owner, grants, .. } = self.access.clone();
        let rights = Right::Execute as u16;
        let grant = |grantee| Grant { grantee, grantor: owner, rights, options: 0 };
        let defaults = || vec![grant(PUBLIC_ROLE), grant(owner)];
        Access { owner, grants: Some(grants.unwrap_or_else(defaults)), columns: None }
    }

    /// The OIDs of the user-defined types, relations and routines that its signature depends on, and of those
    /// that a standard body names.
    pub fn dependencies(&self) -> Set<u32> {
        let declared =
            self.parameters.iter().map(|parameter| parameter.declared).chain([self.result]);
        let types = declared.filter_map(|declared| match declared {
            Declared::Scalar(ty) => Some(ty.user_type()?.0),
            Declared::Domain(oid) => Some(TypeId(oid).user_type()?.0),
            Declared::Row(oid) => Some(oid),
            _ => None,
        });
        let defaults = self.parameters.iter().filter_map(|parameter| parameter.default.as_deref());
        let named = defaults.flat_map(|text| {
            types_in(text).chain(routines_in(text)).chain(super::check::relations_in(text))
        });
        let called = self.standard_body.iter().flat_map(|_| routines_in(&self.source));
        let of_body = self.bound_names().filter_map(BoundName::dependency).chain(called);
        let aggregate_result_type = self.aggregate.iter().flat_map(|aggregate| {
            [aggregate.state_type & !1, aggregate.transition, aggregate.finish]
        });
        types
            .chain(named)
            .chain(aggregate_result_type.filter(|oid| *oid >= phantom_types::FIRST_USER_OID))
            .chain(of_body.filter(|oid| *oid != self.oid))
            .collect()
    }

    /// The objects that a standard body named when it was bound.
    pub fn bound_names(&self) -> impl Iterator<Item = BoundName> {
        self.standard_body.iter().flat_map(|_| BoundName::all_in(&self.source))
    }

    /// The first name in a standard body that has lost its meaning.
    pub fn changed_name(&self, catalog: &CatalogSnapshot) -> Option<BoundName> {
        self.bound_names().find(|name| !name.is_valid_in(catalog))
    }

    /// Whether it was created from a definition that had a changed name.
    pub fn is_marked_outdated(&self) -> bool {
        self.standard_body.as_ref().is_some_and(|body| body.starts_with(Self::OUTDATED))
    }

    /// A standard body, for display and dumps.
    pub fn shown_body(&self, catalog: &CatalogSnapshot) -> Option<String> {
        let mark = if self.changed_name(catalog).is_some() { Self::OUTDATED } else { "" };
        self.standard_body.as_ref().map(|body| format!("{mark}{body}"))
    }

    /// The feature word that the types in its signature need.
    pub fn additions(&self) -> u64 {
        let declared =
            self.parameters.iter().map(|parameter| parameter.declared).chain([self.result]);
        declared.fold(0, |bits, declared| match declared {
            Declared::Scalar(ty) => bits | ty.required_features(),
            Declared::Polymorphic(oid) => bits | TypeId(oid).required_features(),
            _ => bits,
        })
    }

    /// The letter of its volatility in `pg_proc`.
    pub fn volatility_letter(&self) -> &'static str {
        letter_of(self.volatility)
    }
}

/// The OIDs of the routines that a stored expression calls.
pub(super) fn routines_in(text: &str) -> impl Iterator<Item = u32> {
    phantom_types::stored_calls(text).into_iter().map(|(_, oid)| oid)
}
