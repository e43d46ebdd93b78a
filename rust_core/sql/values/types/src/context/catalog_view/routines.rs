//! Functions with their argument types, which `regprocedure` reads and prints: `lower(text)`.

use phantom_base::{Error, Result, sqlstate};

use super::CatalogView;
use super::read::{qualified, read};
use crate::quoting::quoted;
use crate::signature::POSTGRES_FUNCTIONS;
use crate::{SUPPORT_FUNCTIONS, TypeId};

/// A function or an aggregate. Its types are OIDs, because support functions take types that are absent here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Routine {
    /// Its OID.
    pub oid: u32,
    /// Its schema.
    pub schema: &'static str,
    /// Its name.
    pub name: &'static str,
    /// The types of its arguments.
    pub arguments: Vec<u32>,
    /// The type of its result.
    pub result: u32,
}

impl Routine {
    /// A function of `pg_catalog`.
    pub fn new(oid: u32, name: &'static str, arguments: &[TypeId], result: TypeId) -> Self {
        let arguments = arguments.iter().map(|ty| ty.shown_oid()).collect();
        Self { oid, schema: "pg_catalog", name, arguments, result: result.shown_oid() }
    }
}

/// The support functions, such as the input functions of types.
pub fn support_routines() -> impl Iterator<Item = Routine> {
    SUPPORT_FUNCTIONS.iter().map(|row| Routine::new(row.oid, row.name, row.args, row.ret))
}

impl CatalogView {
    /// The aggregate with this OID.
    pub fn aggregate(&self, oid: u32) -> Option<Routine> {
        let row = POSTGRES_FUNCTIONS.iter().find(|signature| signature.oid == oid);
        self.built_ins().find(|routine| routine.oid == oid).filter(|_| {
            row.is_none_or(|signature| signature.kind == crate::signature::FunctionKind::Aggregate)
        })
    }

    /// See `Relations::built_ins`.
    pub(super) fn built_ins(&self) -> impl Iterator<Item = Routine> {
        self.relations.iter().flat_map(|relations| relations.built_ins())
    }

    /// The name of one of the `built_ins` as `regproc` prints it, which qualifies an overloaded name.
    pub(super) fn built_in_name(&self, oid: u32) -> Option<String> {
        let name = self.built_ins().find(|routine| routine.oid == oid)?.name;
        let schema =
            if crate::signature::postgres_overloads(name).len() > 1 { "pg_catalog." } else { "" };
        Some(format!("{schema}{}", quoted(name)))
    }

    /// The function or aggregate with this OID.
    pub fn routine(&self, oid: u32) -> Option<Routine> {
        self.find_routine(&|known, _| known == oid, &|_| true)
    }

    fn find_routine(
        &self,
        is_wanted: &dyn Fn(u32, &str) -> bool,
        fits: &dyn Fn(&Routine) -> bool,
    ) -> Option<Routine> {
        self.procedures.find(is_wanted, fits).or_else(|| {
            support_routines()
                .chain(self.built_ins())
                .find(|routine| is_wanted(routine.oid, routine.name) && fits(routine))
        })
    }

    /// The names of some types.
    pub fn type_names(&self, oids: &[u32]) -> Vec<String> {
        oids.iter().map(|oid| self.any_type_name(*oid).unwrap_or_else(|| oid.to_string())).collect()
    }

    /// A function's name with its argument types.
    pub(super) fn routine_name(&self, oid: u32) -> Option<String> {
        if let Some(routine) = self.user_routine(oid) {
            let types = self.type_names(&routine.arguments).join(",");
            return Some(format!("{}({types})", self.user_routine_name(oid)?));
        }
        let Routine { schema, name, arguments, .. } = self.routine(oid)?;
        let schema = if schema == "pg_catalog" { String::new() } else { format!("{schema}.") };
        Some(format!("{schema}{}({})", quoted(name), self.type_names(&arguments).join(",")))
    }

    /// Resolves `name(type, ..)`.
    ///
    /// # Errors
    /// `22P02` for another form, `42704` for an unknown type, `42883` for an unknown function.
    pub(super) fn read_routine(&self, text: &str) -> Result<u32> {
        let invalid = |message| Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message);
        let (name, rest) =
            text.split_once('(').ok_or_else(|| invalid("expected a left parenthesis"))?;
        let list = rest.trim_end().strip_suffix(')');
        let list = list.ok_or_else(|| invalid("expected a right parenthesis"))?;
        let mut arguments = Vec::new();
        for ty in split_types(list).into_iter().filter(|_| !list.trim().is_empty()) {
            if ty.is_empty() {
                return Err(invalid("expected a type name"));
            }
            let as_row_type = |error| read(TypeId::REGCLASS, ty, self).map_err(|_| error);
            arguments.push(read(TypeId::REGTYPE, ty, self).or_else(as_row_type)?);
        }
        let (schema, name) = qualified(name, self)?;
        let candidates = self.user_routines(schema.as_deref(), &name);
        let user_oid = candidates
            .iter()
            .find(|routine| routine.arguments == arguments)
            .map(|routine| routine.oid);
        let schema = schema.as_deref().unwrap_or("pg_catalog");
        let fits = |routine: &Routine| routine.schema == schema && routine.arguments == arguments;
        let found = self.find_routine(&|_, known| known == name, &fits);
        found.map(|routine| routine.oid).or(user_oid).ok_or_else(|| {
            Error::new(sqlstate::UNDEFINED_FUNCTION, format!("function \"{text}\" does not exist"))
        })
    }
}

/// Splits a list of types at the commas outside modifiers such as `(10,2)`.
pub(super) fn split_types(list: &str) -> Vec<&str> {
    let mut depth = 0_usize;
    let is_separator = |letter: char| {
        match letter {
            '(' => depth += 1,
            ')' => depth = depth.saturating_sub(1),
            _ => {}
        }
        letter == ',' && depth == 0
    };
    list.split(is_separator).map(str::trim).collect()
}
