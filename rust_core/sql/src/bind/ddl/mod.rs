//! Binds the statements that change the catalog.

mod alter;
mod check;
pub(super) mod citus;
mod column;
mod comment;
mod composite;
mod database;
mod domain;
mod extension;
mod generated;
mod grant;
mod hints;
mod hnsw;
mod identity;
mod index;
pub(super) mod inherit;
mod into;
mod inverted;
mod key;
mod labels;
mod like;
mod namespace;
mod partition;
mod passes;
mod policy;
mod retype;
mod rewrite;
mod role;
mod routine;
mod sequence;
mod table;
mod table_options;
mod trigger;
mod user_type;
mod view;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{DiscardMode, ObjectType};
use phantom_base::Result;

use super::Binder;
use crate::schema::{NamespaceChange, SchemaChange};
use crate::statement::Body;
use view::materialized;

/// Binds a statement, or returns `None` if it is not DDL.
pub(super) fn statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    match node {
        Node::SecLabelStmt(label) => labels::security_label(binder, label).map(Some),
        Node::AlterTableStmt(alter) if alter::switches_only_keys(binder, alter) => {
            alter::switch_triggers(binder, alter).map(Some)
        }
        _ => {
            let Some(body) = schema_statement(binder, node)? else { return Ok(None) };
            binder.partition_steps = inherit::steps(binder, node, &body)?;
            Ok(Some(body))
        }
    }
}

/// Binds a statement if it is a schema change.
fn schema_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    if let Some(of_database) = binder.database_statement(node)? {
        return Ok(Some(of_database));
    }
    if let Some(of_routines) = routine::routine_statement(binder, node)? {
        return Ok(Some(of_routines));
    }
    if let Some(of_trigger) = trigger::trigger_statement(binder, node)? {
        return Ok(Some(of_trigger));
    }
    if let Some(of_domains) = domain::domain_statement(binder, node)? {
        return Ok(Some(of_domains));
    }
    if let Some(of_policy) = policy::policy_statement(binder, node)? {
        return Ok(Some(of_policy));
    }
    let change = match node {
        Node::RefreshMatViewStmt(refresh) => materialized::refresh(binder, refresh),
        Node::SelectStmt(select) => into::select_into(binder, select),
        Node::CreateStmt(create) => table::create_table(binder, create),
        Node::IndexStmt(create) => index::create_index(binder, create),
        Node::CreateTableAsStmt(create) => into::create_table_as(binder, create),
        Node::CreateSeqStmt(create) => sequence::create_sequence(binder, create),
        Node::ViewStmt(create) => view::create_view(binder, create),
        Node::CreateSchemaStmt(create) => binder.create_schema(create),
        Node::AlterSeqStmt(alter) => sequence::alter_sequence(binder, alter),
        Node::AlterTableStmt(alter) if alter.objtype() == ObjectType::ObjectType => {
            composite::alter_composite(binder, alter)
        }
        Node::AlterTableStmt(alter) => passes::alter_table(binder, alter),
        Node::AlterObjectSchemaStmt(alter) => binder.set_schema(alter),
        Node::AlterOwnerStmt(alter) => binder.set_owner(alter),
        Node::CommentStmt(comment) => binder.comment(comment),
        Node::RenameStmt(rename) => alter::rename(binder, rename),
        Node::TruncateStmt(truncate) => alter::truncate(binder, truncate),
        Node::DropStmt(drop) if drop.remove_type() == ObjectType::ObjectSchema => {
            Binder::drop_schemas(drop)
        }
        Node::DropStmt(drop) if drop.remove_type() == ObjectType::ObjectType => {
            user_type::drop_types(binder, drop)
        }
        Node::DropStmt(drop) if drop.remove_type() == ObjectType::ObjectExtension => {
            extension::drop(drop)
        }
        Node::DropStmt(drop) => table::drop_table(binder, drop),
        Node::CreateExtensionStmt(create) => extension::create(create),
        Node::DiscardStmt(discard)
            if discard.target() == DiscardMode::DiscardTemp
                && binder.context.settings.uses_temporary() =>
        {
            let schema = binder.context.settings.temporary_schema().to_string();
            Ok(Body::Schema(SchemaChange::Namespace(NamespaceChange::Clear(schema))))
        }
        other => {
            let of_types = user_type::type_statement(binder, other)?;
            return if of_types.is_some() { Ok(of_types) } else { binder.role_statement(other) };
        }
    };
    change.map(Some)
}
