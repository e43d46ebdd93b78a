//! Whether a built-in function or a cast depends on the search path or on the current role.

use phantom_functions::catalog::{asks_catalog, signature};
use phantom_ir::bound::{Expr, ExprKind};
use phantom_types::TypeId;

/// The beginnings of the names of functions that read the catalog, but neither look up nor print an unqualified name.
const INDEPENDENT: [&str; 22] = [
    "aclexplode",
    "col_description",
    "enum_",
    "get_shard_id_",
    "obj_description",
    "pg_column_is_updatable",
    "pg_database_size",
    "pg_get_replica_identity_index",
    "pg_get_userbyid",
    "pg_index_column_has_property",
    "pg_indexes_size",
    "pg_is_other_temp_schema",
    "pg_partition_root",
    "pg_relation_is_",
    "pg_relation_size",
    "pg_table_size",
    "pg_tablespace_location",
    "pg_total_relation_size",
    "phantom.membership_option",
    "shobj_description",
    "to_regnamespace",
    "to_regrole",
];
/// The kinds of objects in the names of privilege functions that belong to a schema.
const KINDS_IN_SCHEMAS: [&str; 5] = ["table", "sequence", "column", "function", "type"];

/// The part of a session's identity on which a value depends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NameRead {
    #[default]
    Nothing,
    Role,
    /// The search path, and so the role too, which decides `$user` and the usable schemas.
    Path,
}

impl NameRead {
    /// The read of a function that reads the catalog; `None` for any other expression.
    pub fn of_catalog_call(expr: &Expr) -> Option<Self> {
        let ExprKind::Call(oid, arguments) = &expr.kind else { return None };
        let name = signature(*oid).filter(|_| asks_catalog(*oid))?.name;
        if INDEPENDENT.iter().any(|prefix| name.starts_with(prefix)) {
            return Some(Self::Nothing);
        }
        // The role needs USAGE on the schema.
        if matches!(name, "to_regclass" | "regclass") && is_qualified(&arguments[0]) {
            return Some(Self::Role);
        }
        if !name.ends_with("_privilege") && name != "pg_has_role" {
            return Some(Self::Path);
        }

        // The arguments are an optional role, the object, perhaps a column, and the privilege.
        let object = arguments.len() - if name == "has_column_privilege" { 3 } else { 2 };
        let is_looked_up = arguments[object].ty == TypeId::TEXT
            && KINDS_IN_SCHEMAS.iter().any(|kind| name.contains(&format!("_{kind}_")));
        Some(match object {
            _ if is_looked_up => Self::Path,
            0 => Self::Role,
            _ => Self::Nothing,
        })
    }

    /// The read of an expression that may convert a value such as a `regclass` to or from text.
    pub fn of_conversion(expr: &Expr) -> Self {
        let converts = match &expr.kind {
            ExprKind::CastByText(of) if expr.ty == TypeId::REGCLASS && is_qualified(of) => {
                return Self::Role;
            }
            ExprKind::CastByText(of) => has_qualified_text(of.ty) || has_qualified_text(expr.ty),
            ExprKind::Call(oid, arguments) if expr.is_mutable_node() => {
                let is_generic = signature(*oid)
                    .is_some_and(|signature| signature.args.iter().any(|ty| ty.is_pseudo()));
                is_generic && arguments.iter().any(|argument| has_qualified_text(argument.ty))
            }
            _ => false,
        };
        if converts { Self::Path } else { Self::Nothing }
    }
}

/// Whether a name is put together with a constant that has a dot, and so has a schema.
fn is_qualified(name: &Expr) -> bool {
    match &name.kind {
        ExprKind::Const(text) => {
            text.as_str().is_some_and(|text| text.contains('.') && !text.contains('"'))
        }
        ExprKind::Relabel(of) => is_qualified(of),
        ExprKind::Call(oid, parts) => {
            let joins = ["textcat", "anytextcat", "textanycat", "concat", "format"];
            signature(*oid).is_some_and(|signature| joins.contains(&signature.name))
                && parts.iter().any(is_qualified)
        }
        _ => false,
    }
}

/// Whether the text of a type may name an object of a schema.
pub(super) fn has_qualified_text(ty: TypeId) -> bool {
    let ty = ty.element().unwrap_or(ty);
    ty.is_registered() && !ty.is_enum() && !matches!(ty, TypeId::REGNAMESPACE | TypeId::REGROLE)
}
