//! The names of user-defined enum types and their labels.
//!
//! A value is a *position*, a number that increases with label order. Comparing and storing values
//! thus needs no catalog, and renaming a label changes no row. Stored expressions refer to types
//! and labels by number, and are shown with the current names (`with_type_names`).

use std::sync::Arc;

use minicbor::{Decode, Encode};
use phantom_base::cbor;
use phantom_base::{Error, Result, sqlstate};

use super::{CatalogView, Relations};
use crate::quoting::quoted;
use crate::{STORED_TYPE_SCHEMA, TypeId, vector};

/// The PostgreSQL routine that an error for an unknown enum label names.
pub const ENUM_IN: &str = "enum_in";

/// A label of an enumerated type.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Label {
    /// Its OID in `pg_enum`; never reused.
    #[n(0)]
    pub oid: u32,
    /// The number that represents the label in values.
    #[n(1)]
    pub position: u32,
    /// Its text.
    #[n(2)]
    pub text: String,
}

cbor::record!(Label, 3..);

impl CatalogView {
    /// All labels of an enumerated type, in their order; none for any other type.
    pub fn labels(&self, ty: TypeId) -> Arc<[Label]> {
        let relations = self.relations.as_ref();
        relations.and_then(|relations| relations.labels(ty.0)).unwrap_or_default()
    }

    /// The attributes of a composite type; `None` for any other type.
    pub fn attributes(&self, ty: TypeId) -> Option<Vec<super::Attribute>> {
        self.relations.as_ref().filter(|_| ty.is_composite())?.attributes(ty.0)
    }

    /// Resolves the name of a user's type, or of its array type, which has a leading underscore.
    fn type_of_user(&self, schema: Option<&str>, name: &str) -> Option<TypeId> {
        let relations = self.relations.as_ref()?;
        let is_named = schema.is_some();
        self.first_on_path(schema, |schema| {
            if !is_named && !self.may_use(schema) {
                return None;
            }
            let element = || relations.array_element(schema, name);
            let array = || element().filter(|oid| relations.user_type_name(*oid).is_some());
            // The OID of an array type follows that of its element type.
            relations.user_type(schema, name).or_else(|| Some(array()? + 1)).map(TypeId)
        })
    }

    /// Searches a schema, or else those of the search path.
    pub(super) fn first_on_path<T>(
        &self,
        schema: Option<&str>,
        find: impl Fn(&str) -> Option<T>,
    ) -> Option<T> {
        match (schema, &self.path) {
            (Some(schema), _) => find(schema),
            (None, Some(path)) => path.iter().find_map(|schema| find(schema)),
            (None, None) => find("public"),
        }
    }

    /// Whether the enum type's unqualified name resolves to it; `None` if it does not exist.
    pub fn is_visible_type(&self, ty: TypeId) -> Option<bool> {
        let (_, name) = self.relations.as_ref()?.user_type_name(ty.0)?;
        let is_hidden =
            TypeId::from_name(&name).is_some_and(|built_in| !built_in.is_of_extension());
        let is_first = self.type_of_user(None, &name) == Some(ty);
        Some(!is_hidden && is_first && self.row_type_on_path(&name).is_none())
    }

    /// Whether a relation's name is also that of a type.
    pub(super) fn has_row_type(&self, relation: u32) -> bool {
        matches!(self.kind(relation), "table" | "view" | "materialized view")
    }

    /// The row type of a user's relation, or its array, if that is the first type of this name in the search path.
    /// Other types hide it, but sequences and indexes do not.
    pub(super) fn row_type_on_path(&self, name: &str) -> Option<u32> {
        let relations = self.relations.as_ref()?;
        let first = self.first_on_path(None, |schema| {
            if self.type_of_user(Some(schema), name).is_some() {
                return self.may_use(schema).then_some(None);
            }
            let table = relations.oid(schema, name).filter(|oid| self.has_row_type(*oid));
            let array = || relations.array_element(schema, name).map(crate::row_array::of);
            table.or_else(array).filter(|_| self.may_use(schema)).map(Some)
        });
        let is_built_in = || {
            let is_of_core = |ty: TypeId| !ty.is_of_extension();
            TypeId::from_name(name).map_or_else(
                || crate::postgres::TYPES.iter().any(|row| row.name == name),
                is_of_core,
            ) || relations.oid("pg_catalog", name).is_some_and(|oid| self.has_row_type(oid))
        };
        first.flatten().filter(|oid| *oid >= crate::FIRST_USER_OID && !is_built_in())
    }

    /// Whether the search path leads to the row type of a user's relation; `None` for other objects.
    pub fn is_visible_row_type(&self, relation: u32) -> Option<bool> {
        let (schema, name) = self.relations.as_ref()?.name(relation)?;
        (schema != "pg_catalog" && self.has_row_type(relation))
            .then(|| self.row_type_on_path(&name) == Some(relation))
    }

    /// The quoted name of a relation's row type, qualified unless the search path leads to it.
    pub(super) fn row_type_name(&self, relation: u32) -> Option<String> {
        let (schema, name) = self.relations.as_ref()?.name(relation)?;
        let is_visible = self.row_type_on_path(&name) == Some(relation);
        let schema = if is_visible { String::new() } else { quoted(&schema) + "." };
        Some(schema + &quoted(&name))
    }

    /// Whether the extension `vector` is in a schema outside the search path, as it is for `pg_dump`.
    pub fn hides_extension(&self) -> bool {
        self.hides(vector::EXTENSION_MARKER)
    }

    /// Whether the extension that the schema `marker` records is installed outside the search path.
    pub fn hides(&self, marker: &str) -> bool {
        self.path.as_ref().is_some_and(|path| path.iter().all(|schema| schema != "public"))
            && self.schema("public").and(self.schema(marker)).is_some()
    }

    /// A type's name in messages and `format_type`; `None` if the type does not exist.
    pub fn type_name(&self, ty: TypeId, typmod: i32) -> Option<String> {
        if super::extensions::marker_of_type(ty).is_some_and(|marker| self.hides(marker)) {
            return Some(format!("public.{}", ty.format(typmod)));
        }
        let Some(user_type) = ty.user_type() else { return Some(ty.format(typmod)) };
        let (schema, name) = self.relations.as_ref()?.user_type_name(user_type.0)?;
        let is_visible = self.is_visible_type(user_type)?;
        let schema = if is_visible { String::new() } else { quoted(&schema) + "." };
        let array = if ty.is_array() { "[]" } else { "" };
        Some(format!("{schema}{}{array}", quoted(&name)))
    }
}

/// The type that a text names, as `regtype` reads it.
pub(super) fn read_type(text: &str, catalog_view: &CatalogView) -> Option<TypeId> {
    let element = without_dimensions(text);
    let text = if element == text.trim_end() { text } else { &format!("{element}[]") };
    let built_in = TypeId::from_sql_name(text);
    // A user's type named `vector` may be older than the built-in one, so it comes first.
    if built_in.is_some_and(|ty| !ty.is_of_extension()) {
        return built_in;
    }
    let bare = text.trim().strip_prefix("public.").unwrap_or(text).replace("ruvector", "vector");
    let of_extension = || TypeId::from_sql_name(&bare).filter(|ty| ty.is_of_extension());
    read_qualified_type(text, catalog_view).or_else(of_extension)
}

/// A type's name without the `ARRAY`, `[]` or `[3][3]` that makes it an array's.
pub(super) fn without_dimensions(text: &str) -> &str {
    let mut rest = text.trim_end();
    while let Some((before, size)) = rest.strip_suffix(']').and_then(|head| head.rsplit_once('['))
        && size.trim().bytes().all(|byte| byte.is_ascii_digit())
    {
        rest = before.trim_end();
    }
    let last = rest.rsplit_once(char::is_whitespace);
    last.filter(|(_, word)| word.eq_ignore_ascii_case("array"))
        .map_or(rest, |(element, _)| element.trim_end())
}

/// Reads a name of identifiers, which may be quoted.
fn read_qualified_type(text: &str, catalog_view: &CatalogView) -> Option<TypeId> {
    let element = text.trim_end().strip_suffix("[]");
    let names = super::read::names(element.unwrap_or(text)).ok()?;
    let is_here = names.len() == 3 && catalog_view.is_current_database(&names[0]);
    let ty = match &names[usize::from(is_here)..] {
        [name] => catalog_view.type_of_user(None, name)?,
        [schema, name] if schema == "pg_catalog" => TypeId::from_name(name)?,
        [schema, name]
            if schema == "public" && catalog_view.type_of_user(Some(schema), name).is_none() =>
        {
            TypeId::of_extension(name)?
        }
        [schema, name] => catalog_view.type_of_user(Some(schema), name)?,
        _ => return None,
    };
    if element.is_some() { ty.array() } else { Some(ty) }
}

/// The position of a label.
///
/// # Errors
/// `22P02` if the type has no such label.
pub(super) fn read_label(ty: TypeId, text: &str, catalog_view: &CatalogView) -> Result<u32> {
    let labels = catalog_view.labels(ty);
    let found = labels.iter().find(|label| label.text == text);
    found.map(|label| label.position).ok_or_else(|| {
        let name = catalog_view.type_name(ty, -1).unwrap_or_else(|| ty.to_string());
        let message = format!("invalid input value for enum {name}: \"{text}\"");
        Error::new(sqlstate::INVALID_TEXT_REPRESENTATION, message).with_routine(ENUM_IN)
    })
}

/// The text of a label; `None` if the catalog lacks it.
pub(super) fn label(ty: TypeId, position: u32, catalog_view: &CatalogView) -> Option<String> {
    let labels = catalog_view.labels(ty);
    let at = labels.binary_search_by_key(&position, |label| label.position).ok()?;
    labels.get(at).map(|label| label.text.clone())
}

/// Replaces the numbers of user-defined types and labels in a stored expression with their names.
/// `name` supplies the type names.
pub fn with_type_names(
    text: &str,
    relations: &dyn Relations,
    name: &dyn Fn(TypeId) -> Option<String>,
) -> String {
    let cast = format!("::{STORED_TYPE_SCHEMA}.\"");
    let mut shown = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(&cast) {
        let (number, after) = after.split_once('"').unwrap_or((after, ""));
        let ty = number.parse().ok().map(TypeId).filter(|ty| ty.user_type() == Some(*ty));
        let type_name = ty.and_then(|ty| Some((ty, name(ty)?)));
        let Some((ty, type_name)) = type_name else {
            shown.extend([before, &cast, number, "\""]);
            rest = after;
            continue;
        };
        // A constant holds label positions between its quotes.
        let constant = split_literal(before).and_then(|(head, text)| {
            let ty = if after.starts_with("[]") { TypeId(ty.0 + 1) } else { ty };
            Some((head, with_labels(ty, &text, relations)?))
        });
        match constant {
            Some((head, text)) => shown.extend([head, "'", &text.replace('\'', "''"), "'"]),
            None => shown += before,
        }
        shown.extend(["::", &type_name]);
        rest = after;
    }
    shown + rest
}

/// Splits off the string literal that a text ends with, and returns its value.
fn split_literal(text: &str) -> Option<(&str, String)> {
    let open = text.strip_suffix('\'')?;
    let mut start = open.rfind('\'')?;
    while open[..start].ends_with('\'') {
        start = open[..start - 1].rfind('\'')?;
    }
    Some((&open[..start], open[start + 1..].replace("''", "'")))
}

/// Replaces the positions in a constant with their labels; `None` if it has none.
fn with_labels(ty: TypeId, text: &str, relations: &dyn Relations) -> Option<String> {
    let field_types = |ty: TypeId| {
        Some(relations.attributes(ty.0)?.iter().map(|attribute| attribute.ty).collect())
    };
    let label = |ty: TypeId, position: &str| {
        let labels = relations.labels(ty.0)?;
        labels
            .iter()
            .find(|label| position.parse() == Ok(label.position))
            .map(|label| label.text.clone())
    };
    super::replace_labels(ty, text, &field_types, &label)
}
