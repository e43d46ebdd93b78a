//! Resolves the names in statements on collations. The control plane does the rest.

use pg_query::protobuf::ObjectType::ObjectCollation;
use pg_query::protobuf::node::Node;
use phantom_base::Result;
use phantom_binder::bind::expr::collation::{find, named};
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::Collation;
use phantom_statement::schema::Delegated;

use super::user_type::new_type_name;

/// Returns whether the statement is about collations.
pub(super) fn resolve(binder: &mut Binder<'_>, node: &Node, bound: &mut Delegated) -> Result<bool> {
    let names: Vec<Vec<&str>> = match node {
        Node::DefineStmt(define) if define.kind() == ObjectCollation => {
            bound.new_schema =
                Some(new_type_name(binder.resolver(), &strings_of(&define.defnames))?.0);
            let copied = define.definition.iter().filter_map(|option| match &option.node {
                Some(Node::DefElem(option)) if option.defname == "from" => {
                    Some(words(option.arg.as_deref()))
                }
                _ => None,
            });
            copied.collect()
        }
        Node::AlterCollationStmt(alter) => vec![strings_of(&alter.collname)],
        Node::RenameStmt(rename) if rename.rename_type() == ObjectCollation => {
            vec![words(rename.object.as_deref())]
        }
        Node::AlterOwnerStmt(alter) if alter.object_type() == ObjectCollation => {
            vec![words(alter.object.as_deref())]
        }
        Node::AlterObjectSchemaStmt(alter) if alter.object_type() == ObjectCollation => {
            vec![words(alter.object.as_deref())]
        }
        Node::CommentStmt(comment) if comment.objtype() == ObjectCollation => {
            vec![words(comment.object.as_deref())]
        }
        Node::DropStmt(removal) if removal.remove_type() == ObjectCollation => {
            removal.objects.iter().map(Some).map(words).collect()
        }
        _ => return Ok(false),
    };
    let missing_ok = matches!(node, Node::DropStmt(removal) if removal.missing_ok);
    let resolve = |name: Vec<&str>| {
        let found = if missing_ok { find(binder, &name)? } else { Some(named(binder, &name)?) };
        Ok(found.map(Collation::stored))
    };
    bound.collations = Some(names.into_iter().map(resolve).collect::<Result<_>>()?);
    binder.dependencies.is_single_use = true;
    Ok(true)
}

pub(super) fn words(name: Option<&pg_query::protobuf::Node>) -> Vec<&str> {
    match node_of(name) {
        Some(Node::List(list)) => strings_of(&list.items),
        Some(Node::TypeName(name)) => strings_of(&name.names),
        Some(Node::String(name)) => vec![&name.sval],
        _ => vec![""],
    }
}
