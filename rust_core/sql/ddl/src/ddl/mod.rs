//! Binds the statements that change the catalog.

mod absent;
mod alter;
mod check;
mod children;
mod citus;
mod collation;
mod column;
mod composite;
mod delegated;
mod domain;
mod exclusion;
mod generated;
mod hints;
mod hnsw;
mod identity;
mod index;
mod inherit;
mod into;
mod inverted;
mod key;
mod labels;
mod like;
mod namespace;
mod newer_clauses;
mod parents;
mod partition;
mod passes;
mod policy;
mod reindex;
mod retype;
mod rewrite;
mod routine;
mod sequence;
mod statistics;
mod table;
mod table_options;
mod trigger;
mod typed;
mod user_type;
mod view;

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{DiscardMode, ObjectType};
use phantom_base::Result;
use phantom_binder::bind::{Binder, Bound, BoundStatement};
use phantom_statement::Body;
use phantom_statement::schema::{NamespaceChange, SchemaChange, UserTypeAction};

pub use exclusion::conflict_query_of;
use view::materialized;
pub use view::print::view_definition;

/// Binds a statement, or returns `None` if it is not DDL.
pub fn bind_ddl(binder: &mut Binder<'_>, node: &Node) -> Result<Option<BoundStatement>> {
    match node {
        Node::SelectStmt(select) if select.into_clause.is_none() => {
            citus::distribution_statement(binder, select)
        }
        Node::CallStmt(call) => citus::procedure_statement(binder, call),
        _ => Ok(statement(binder, node)?.map(|body| (Bound::Other(Box::new(body)), Vec::new()))),
    }
}

fn statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    newer_clauses::refuse_absent(&binder.context, node)?;
    if let Node::SecLabelStmt(label) = node {
        return labels::security_label(binder, label).map(Some);
    }
    if let Node::ReindexStmt(statement) = node
        && statement.relation.is_none()
    {
        return reindex::table_by_table(binder, statement).map(Some);
    }
    if let Node::DropStmt(drop) = node
        && let Some(body) = absent::drop(binder, drop)?
    {
        return Ok(Some(body));
    }
    let Some(body) = schema_statement(binder, node)? else { return Ok(None) };
    binder.extras.partition_steps = inherit::steps(binder, node, &body)?;
    Ok(Some(body))
}

/// Binds a statement if it is a schema change.
fn schema_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    if let Some(body) = delegated::statement(binder, node)? {
        return Ok(Some(body));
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
        Node::CreateSchemaStmt(create) => namespace::create_schema(binder, create),
        Node::AlterSeqStmt(alter) => sequence::alter_sequence(binder, alter),
        Node::AlterTableStmt(alter) if alter.objtype() == ObjectType::ObjectType => {
            composite::alter_composite(binder, alter)
        }
        Node::AlterTableStmt(alter) => passes::alter_table(binder, alter),
        Node::AlterObjectSchemaStmt(alter) => namespace::set_schema(binder.resolver(), alter),
        Node::AlterOwnerStmt(alter) => namespace::set_owner(binder, alter),
        Node::CommentStmt(comment) if comment.objtype() == ObjectType::ObjectType => {
            let text = Some(comment.comment.clone()).filter(|text| !text.is_empty());
            user_type::change_type(
                binder.resolver(),
                comment.object.as_deref(),
                UserTypeAction::Comment(text),
            )
        }
        Node::RenameStmt(rename) if rename.rename_type() == ObjectType::ObjectAttribute => {
            composite::rename_attribute(binder, rename)
        }
        Node::RenameStmt(rename) => alter::rename(binder.resolver(), rename),
        Node::TruncateStmt(truncate) => alter::truncate(binder.resolver(), truncate),
        Node::DropStmt(drop) if drop.remove_type() == ObjectType::ObjectSchema => {
            namespace::drop_schemas(drop)
        }
        Node::DropStmt(drop) if drop.remove_type() == ObjectType::ObjectType => {
            user_type::drop_types(binder.resolver(), drop)
        }
        Node::DropStmt(drop) => table::drop_table(binder.resolver(), drop),
        Node::DiscardStmt(discard)
            if discard.target() == DiscardMode::DiscardTemp
                && binder.context.settings.uses_temporary() =>
        {
            let schema = binder.context.settings.temporary_schema().to_string();
            Ok(Body::Schema(SchemaChange::Namespace(NamespaceChange::Clear(schema))))
        }
        other => return user_type::type_statement(binder, other),
    };
    change.map(Some)
}
