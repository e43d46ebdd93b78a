//! The rules of CREATE INDEX for `gin`, `gist`, `hash`, `brin` and `bloom`, which all build an inverted index.

use pg_query::protobuf::{self, SortByDir, SortByNulls};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::{BindContext, strings_of};
use phantom_catalog::{InvertedKind as Kind, NamedClass, class_refuses};
use phantom_functions::builtins::extensions::PG_TRGM_MARKER;
use phantom_types::TypeId;

use crate::operator_classes::default_class_name;

fn lacks(kind: Kind, what: &str) -> Result<()> {
    let message = format!("access method \"{}\" does not support {what}", kind.name());
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
}

/// Refuses the forms of an index that PostgreSQL's access method lacks.
pub(super) fn check_form(kind: Kind, create: &protobuf::IndexStmt) -> Result<()> {
    match kind {
        _ if create.unique => lacks(kind, "unique indexes"),
        Kind::Gin | Kind::Hash | Kind::Brin | Kind::Bloom
            if !create.index_including_params.is_empty() =>
        {
            lacks(kind, "included columns")
        }
        Kind::Hash if create.index_params.len() > 1 => lacks(kind, "multicolumn indexes"),
        _ => Ok(()),
    }
}

/// The operator class that a key names; `None` is the default one of its type.
pub(super) fn inverted_class(
    context: &BindContext<'_>,
    kind: Kind,
    key: &protobuf::IndexElem,
    ty: TypeId,
) -> Result<Option<NamedClass>> {
    let named = match strings_of(&key.opclass)[..] {
        [] => None,
        [name] | ["public" | "pg_catalog", name] => class_named(context, kind, name, ty)?,
        ref words => return Err(no_class(kind, &words.join("."))),
    };
    kind.class(named, ty)?;
    let extension = kind.extension_for(ty).filter(|_| named.is_none());
    if extension.is_some_and(|schema| !context.catalog.has_schema(schema)) {
        return Err(kind.lacks_default_class(ty));
    }
    // `siglen` sizes the signatures of GiST, which do not exist here.
    if !key.opclassopts.is_empty() && kind != Kind::Gist {
        let name = strings_of(&key.opclass).pop().unwrap_or_default();
        let message = format!("operator class {name} has no options");
        return Err(Error::new(sqlstate::INVALID_PARAMETER_VALUE, message));
    }
    if key.ordering() != SortByDir::SortbyDefault {
        lacks(kind, "ASC/DESC options")?;
    }
    if key.nulls_ordering() != SortByNulls::SortbyNullsDefault {
        lacks(kind, "NULLS FIRST/LAST options")?;
    }
    Ok(named)
}

fn class_named(
    context: &BindContext<'_>,
    kind: Kind,
    name: &str,
    ty: TypeId,
) -> Result<Option<NamedClass>> {
    if let Some(class) = NamedClass::ALL.into_iter().find(|class| class.name(kind) == Some(name)) {
        let is_installed =
            class != NamedClass::Trigram || context.catalog.has_schema(PG_TRGM_MARKER);
        let absent = || no_class(kind, name).with_hint("CREATE EXTENSION pg_trgm adds it.");
        return if is_installed { Ok(Some(class)) } else { Err(absent()) };
    }
    let is_default_of = |ty| default_class_name(kind, ty).is_some_and(|default| default == name);
    let is_of_bytes = phantom_catalog::PATTERN_CLASSES.iter().any(|(class, _)| *class == name)
        && kind == Kind::Hash
        || name == "varchar_ops";
    if is_default_of(ty) || is_of_bytes && (ty.is_text() || ty == TypeId::BPCHAR) {
        return Ok(None);
    }
    if kind == Kind::Brin
        && ["_bloom_ops", "_multi_ops"].iter().any(|suffix| name.ends_with(suffix))
    {
        let hint = "Use the default class: an index USING brin has an entry for each row.";
        return Err(Error::unsupported(format!("operator class {name}")).with_hint(hint));
    }
    let is_known = TypeId::ALL.into_iter().any(is_default_of);
    Err(if is_known { class_refuses(name, ty) } else { no_class(kind, name) })
}

fn no_class(kind: Kind, name: &str) -> Error {
    let method = kind.name();
    let message =
        format!("operator class \"{name}\" does not exist for access method \"{method}\"");
    Error::new(sqlstate::UNDEFINED_OBJECT, message)
}
