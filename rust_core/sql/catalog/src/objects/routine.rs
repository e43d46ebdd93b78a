//! A function or procedure that a user has defined.
//!
//! Routines have a namespace of their own, in which the name includes the input types. The body is
//! opaque to the catalog. Python reads the same bytes (`phantomdb/control/catalog/routines`).

use std::convert::Infallible;

use minicbor::decode::Error as DecodeError;
use minicbor::encode::{Error as EncodeError, Write};
use minicbor::{Decode, Decoder, Encode, Encoder};
use phantom_base::Set;
use phantom_types::signature::Volatility;
use phantom_types::{Right, TypeId, quoted};

use super::codec::never_omitted;
use super::descriptor::{counted, skip, types_in};
use super::namespace::CATALOG_SET;
use super::{Access, BoundName, CatalogSnapshot, Grant, PUBLIC_ROLE, UserAggregate};

type Written = Result<(), EncodeError<Infallible>>;

/// The OIDs of the pseudo-types `record` and `trigger`.
const RECORD: u32 = TypeId::RECORD.0;
const TRIGGER: u32 = 2279;

/// A function or a procedure.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent attributes, as in pg_proc")]
pub struct Routine {
    /// Its OID; never reused.
    pub oid: u32,
    /// Incremented by each change.
    pub version: u32,
    /// The schema that it is in.
    pub schema: String,
    /// Its name, which its overloads share.
    pub name: String,
    /// Whether it is a procedure.
    pub is_procedure: bool,
    /// The language of its body.
    pub language: Language,
    /// All parameters in order, including the outputs.
    pub parameters: Vec<Parameter>,
    /// The result: with outputs, the type of the only one or else `Record`. A procedure has `Record` if it has
    /// any output, and otherwise `Void`.
    pub result: Declared,
    /// SETOF or TABLE.
    pub returns_set: bool,
    /// The declared volatility.
    pub volatility: Volatility,
    /// STRICT: a NULL argument gives NULL without a call.
    pub is_strict: bool,
    /// SECURITY DEFINER: the body runs as the owner.
    pub is_security_definer: bool,
    /// The SET clauses, as names and values.
    pub settings: Vec<(String, String)>,
    /// The body. In SQL, statements separated by semicolons, even if it was written as RETURN or BEGIN ATOMIC.
    pub source: String,
    /// The compiled body in PL/pgSQL, as JSON; `None` if it was created unchecked and does not compile.
    pub program: Option<String>,
    /// Its owner and grants.
    pub access: Access,
    /// The text of COMMENT ON.
    pub comment: Option<String>,
    /// The attributes that only PostgreSQL's planner reads.
    pub hints: RoutineHints,
    /// A body that was written as RETURN or BEGIN ATOMIC, in that form.
    pub standard_body: Option<String>,
    /// Set if it is an aggregate.
    pub aggregate: Option<UserAggregate>,
}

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
    #[cbor(n(3), encode_with = "Encode::encode", is_nil = "never_omitted")]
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
    #[cbor(n(3), encode_with = "Encode::encode", is_nil = "never_omitted")]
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
        Self::ALL.into_iter().find(|it| it.name() == name)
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
        catalog.domain_column(oid).map_or(self, |it| Self::Scalar(it.ty))
    }
}

// [OID, is a row type]. The OID decides the other variants.
impl<C> Encode<C> for Declared {
    fn encode<W: Write>(
        &self,
        out: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        out.encode((self.oid(), matches!(self, Self::Row(_)))).map(drop)
    }
}

impl<C> Decode<'_, C> for Declared {
    fn decode(input: &mut Decoder<'_>, _: &mut C) -> Result<Self, DecodeError> {
        Ok(match input.decode::<(u32, bool)>()? {
            (oid, true) => Self::Row(oid),
            (RECORD, _) => Self::Record,
            (TRIGGER, _) => Self::Trigger,
            (oid, _) if TypeId(oid).is_domain() => Self::Domain(oid),
            (oid, _) => match TypeId::from_oid(oid) {
                Some(TypeId::VOID) => Self::Void,
                Some(ty) if ty.is_pseudo() => Self::Polymorphic(oid),
                Some(ty) => Self::Scalar(ty),
                None => return Err(DecodeError::message(format!("unknown type {oid}"))),
            },
        })
    }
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
        .any(|it| it.eq_ignore_ascii_case("typeof"))
}

impl Routine {
    /// Whether its body may ask for the type of a polymorphic parameter.
    pub fn asks_for_type(&self) -> bool {
        self.is_polymorphic() && may_ask_for_type(&self.source)
    }

    /// Whether the type of an input is a domain.
    pub fn has_domain_input(&self) -> bool {
        self.inputs().any(|it| matches!(it.declared, Declared::Domain(_)))
    }

    /// Whether it has a polymorphic parameter.
    pub fn is_polymorphic(&self) -> bool {
        self.parameters.iter().any(|it| matches!(it.declared, Declared::Polymorphic(_)))
    }

    /// Precedes a standard body with a changed name, so that a restore does not bind it to another object.
    pub const OUTDATED: &str = "/* Outdated: correct the names, and remove this comment. */ ";

    /// The number of CBOR fields.
    const FIELDS: u64 = 23;

    /// The reserved schema that holds the routine names of `schema`.
    pub fn names_of(schema: &str) -> String {
        format!("pg_proc.{schema}")
    }

    /// Its name with the OIDs of its input types, which is unique in its schema.
    pub fn unique_name(&self) -> String {
        let types: Vec<String> = self.inputs().map(|it| it.declared.oid().to_string()).collect();
        format!("{}({})", self.name, types.join(","))
    }

    /// The parameters that identify it among its overloads.
    pub fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_input())
    }

    /// The parameters that form its result.
    pub fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|it| it.mode.is_output())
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
        let types: Vec<String> = self.inputs().map(|it| it.declared.name(catalog)).collect();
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
        let declared = self.parameters.iter().map(|it| it.declared).chain([self.result]);
        let types = declared.filter_map(|declared| match declared {
            Declared::Scalar(ty) => Some(ty.user_type()?.0),
            Declared::Domain(oid) => Some(TypeId(oid).user_type()?.0),
            Declared::Row(oid) => Some(oid),
            _ => None,
        });
        let defaults = self.parameters.iter().filter_map(|it| it.default.as_deref());
        let named = defaults.flat_map(|text| {
            types_in(text).chain(routines_in(text)).chain(super::check::relations_in(text))
        });
        let called = self.standard_body.iter().flat_map(|_| routines_in(&self.source));
        let of_body = self.bound_names().filter_map(BoundName::dependency).chain(called);
        let of_aggregate =
            self.aggregate.iter().flat_map(|it| [it.state_type & !1, it.transition, it.finish]);
        types
            .chain(named)
            .chain(of_aggregate.filter(|oid| *oid >= phantom_types::FIRST_USER_OID))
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
        let declared = self.parameters.iter().map(|it| it.declared).chain([self.result]);
        declared.fold(0, |bits, declared| match declared {
            Declared::Scalar(ty) => bits | ty.additions(),
            Declared::Polymorphic(oid) => bits | TypeId(oid).additions(),
            _ => bits,
        })
    }

    /// The letter of its volatility in `pg_proc`.
    pub fn volatility_letter(&self) -> &'static str {
        match self.volatility {
            Volatility::Immutable => "i",
            Volatility::Stable => "s",
            Volatility::Volatile => "v",
        }
    }

    pub(super) fn write(&self, out: &mut Encoder<&mut Vec<u8>>) -> Written {
        out.array(Self::FIELDS + u64::from(self.aggregate.is_some()))?;
        out.u32(1)?.u32(self.oid)?.u32(self.version)?.u32(0)?;
        out.u32(CATALOG_SET)?.u8(super::object::ROUTINE)?.str(&self.schema)?.str(&self.name)?;
        out.bool(self.is_procedure)?.encode(self.language)?;
        out.encode(&self.parameters)?.encode(self.result)?;
        out.bool(self.returns_set)?.str(self.volatility_letter())?.bool(self.is_strict)?;
        out.bool(self.is_security_definer)?.encode(&self.settings)?;
        out.str(&self.source)?.encode(&self.program)?;
        out.encode(&self.access)?.encode(&self.comment)?.encode(&self.hints)?;
        out.encode(&self.standard_body)?;
        self.aggregate.iter().try_for_each(|it| out.encode(it).map(drop))
    }

    pub(super) fn read(input: &mut Decoder<'_>) -> Result<Self, DecodeError> {
        let fields = counted(input)?;
        if fields < Self::FIELDS {
            return Err(DecodeError::message("a routine has too few fields"));
        }

        // The header has the layout of a table's descriptor. Routines use only part of it.
        input.skip()?;
        let (oid, version) = (input.u32()?, input.u32()?);
        skip(input, 6, 3)?;

        let routine = Self {
            oid,
            version,
            schema: input.decode()?,
            name: input.decode()?,
            is_procedure: input.bool()?,
            language: input.decode()?,
            parameters: input.decode()?,
            result: input.decode()?,
            returns_set: input.bool()?,
            volatility: match input.str()? {
                "i" => Volatility::Immutable,
                "s" => Volatility::Stable,
                "v" => Volatility::Volatile,
                _ => return Err(DecodeError::message("unknown volatility")),
            },
            is_strict: input.bool()?,
            is_security_definer: input.bool()?,
            settings: input.decode()?,
            source: input.decode()?,
            program: input.decode()?,
            access: input.decode()?,
            comment: input.decode()?,
            hints: input.decode()?,
            standard_body: input.decode()?,
            aggregate: if fields > Self::FIELDS { input.decode()? } else { None },
        };

        // Ignore fields that a newer release has appended.
        skip(input, fields, Self::FIELDS + 1)?;
        Ok(routine)
    }
}

/// The OIDs of the routines that a stored expression calls.
pub(super) fn routines_in(text: &str) -> impl Iterator<Item = u32> {
    phantom_types::kept_calls(text).into_iter().map(|(_, oid)| oid)
}
