//! Domains: their statements, and the checks of their values.
//!
//! A value has its domain's base type. A column records its domain, and each write checks it like a CHECK
//! constraint. A cast checks its operand. The interpreter checks the variables and results of routines.
//! The same holds for the domains inside arrays and composite types.

use pg_query::protobuf::node::Node;
use pg_query::protobuf::{self, ConstrType, ObjectType};
use phantom_base::{Error, Result, sqlstate};
use phantom_binder::bind::stored::defaults;
use phantom_binder::bind::stored::domain_rules::{self, table_of};
use phantom_binder::bind::{Binder, node_of, strings_of};
use phantom_catalog::{CatalogSnapshot, Check, Column, ColumnDefault, Table, UserType};
use phantom_statement::Body;
use phantom_statement::schema::{
    Action, AlterDomain, DomainAction, SchemaChange, Step, UserTypeAction, object_name,
};
use phantom_types::{NO_TYPMOD, TypeId, quoted};

use super::collation::words;
use super::column::Constraints;
use super::rewrite::{is_null, null_values};
use super::user_type::change;
use super::{check, column, user_type};

/// Rewrites a statement about a domain as the same statement about a type; `None` for other statements.
fn as_of_type(node: &Node) -> Option<Node> {
    let mut node = match node {
        Node::RenameStmt(_)
        | Node::AlterObjectSchemaStmt(_)
        | Node::AlterOwnerStmt(_)
        | Node::CommentStmt(_)
        | Node::DropStmt(_) => node.clone(),
        _ => return None,
    };
    let kind = match &mut node {
        Node::RenameStmt(rename) => &mut rename.rename_type,
        Node::AlterObjectSchemaStmt(alter) => &mut alter.object_type,
        Node::AlterOwnerStmt(alter) => &mut alter.object_type,
        Node::CommentStmt(comment) => &mut comment.objtype,
        Node::DropStmt(removal) => &mut removal.remove_type,
        _ => return None,
    };
    let was = std::mem::replace(kind, ObjectType::ObjectType as i32);
    (was == ObjectType::ObjectDomain as i32).then_some(node)
}

fn constraints_of(nodes: &[protobuf::Node]) -> impl Iterator<Item = &protobuf::Constraint> {
    nodes.iter().filter_map(|node| match node_of(Some(node))? {
        Node::Constraint(constraint) => Some(&**constraint),
        _ => None,
    })
}

/// A query for the rows of a table for which a condition holds.
fn probe(table: &Table, condition: &str) -> String {
    format!(
        "SELECT 1 FROM {}.{} WHERE {condition} LIMIT 1",
        quoted(&table.schema),
        quoted(&table.name)
    )
}

/// The steps that check the columns that a statement adds with a domain, or changes to one.
pub(super) fn checking(table: &Table, actions: &[Action]) -> Vec<Step> {
    let step = |action: &Action| {
        let (column, domain) = match action {
            Action::AddColumn { column, .. } => (quoted(&column.name), column.domain?),
            Action::SetType(new) => (quoted(&new.column), new.domain?),
            _ => return None,
        };
        // The cast fails for an invalid value. Otherwise the condition is false.
        let cast = format!("{column}::{}", TypeId(domain).format(NO_TYPMOD));
        Some(Step::of(probe(table, &format!("({cast} IS NULL) <> ({column} IS NULL)"))))
    };
    actions.iter().filter_map(step).collect()
}

/// The steps that look for values which violate a domain's new rule.
fn validating(
    domain: &UserType,
    action: &DomainAction,
    table: &Table,
    catalog: &CatalogSnapshot,
) -> Vec<Step> {
    let check = match action {
        DomainAction::AddCheck(check) if !check.is_not_valid => Some(check),
        DomainAction::Validate(name) => domain.checks.iter().find(|check| check.name == *name),
        _ => None,
    };
    let step = |column: &Column| {
        let (name, table_name) = (&column.name, &table.name);
        let (condition, refusal, what) = match (check, action) {
            (Some(check), _) => (
                format!("NOT ({})", check.text_over(&quoted(name), false)),
                Error::new(sqlstate::CHECK_VIOLATION, "")
                    .with_table(&table.schema, table_name)
                    .with_column(name),
                "values that violate the new constraint",
            ),
            (_, DomainAction::SetNotNull(true)) => {
                (is_null(&quoted(name)), null_values(table, name), "null values")
            }
            _ => return None,
        };
        let mut fields = refusal.fields().clone();
        fields.message = format!("column \"{name}\" of table \"{table_name}\" contains {what}");
        let refusal = Error::from_fields(fields);
        Some(Step { refusal: Some(refusal), ..Step::of(probe(table, &condition)) })
    };
    table
        .columns
        .iter()
        .filter(|column| has_domain(column, domain.oid, catalog))
        .filter_map(step)
        .collect()
}

/// A column without a name or constraints, of a type that may be a domain.
pub(super) fn column_of_type(binder: &mut Binder<'_>, name: &protobuf::TypeName) -> Result<Column> {
    if let Some(column) = domain_rules::domain_named(binder, name) {
        return Ok(column);
    }
    let (ty, typmod) = binder.resolve_type(name)?;
    Ok(Column {
        typmod,
        collation: phantom_binder::bind::expr::collation::new_column_collation(&binder.context, ty),
        ..Column::new("", ty)
    })
}

/// Binds a statement if it is about domains.
pub(crate) fn domain_statement(binder: &mut Binder<'_>, node: &Node) -> Result<Option<Body>> {
    // Statements other than CREATE and ALTER are bound as their TYPE equivalents.
    let mut body = match (node, as_of_type(node)) {
        (Node::CreateDomainStmt(create), _) => create_domain(binder, create),
        (Node::AlterDomainStmt(alter), _) => alter_domain(binder, alter),
        (Node::RenameStmt(rename), _)
            if rename.rename_type() == ObjectType::ObjectDomconstraint =>
        {
            let action = DomainAction::RenameCheck(rename.subname.clone(), rename.newname.clone());
            change_domain(binder, &words(rename.object.as_deref()), |_, _, _| Ok(action))
        }
        (Node::CommentStmt(comment), _) if comment.objtype() == ObjectType::ObjectDomconstraint => {
            comment_on_check(binder, comment)
        }
        (_, Some(of_type)) => Ok(super::schema_statement(binder, &of_type)?
            .expect("a TYPE statement is a schema change")),
        _ => return Ok(None),
    }
    .map_err(|error| error.with_position(0))?;

    // Each named type that exists must be a domain.
    let Body::Schema(SchemaChange::UserType(change)) = &mut body else {
        return Ok(Some(body));
    };
    change.says_domain = true;
    for ((schema, name), written) in change.names.iter().zip(&change.specified) {
        let found = binder.context.catalog.user_type(schema, name);
        let name = match &change.action {
            UserTypeAction::CreateDomain(..) => continue,
            _ if found.is_none_or(|user_type| user_type.ty().is_domain()) => continue,
            UserTypeAction::Drop { .. } | UserTypeAction::Comment(_) => {
                format!("\"{written}\"")
            }
            _ => written.clone(),
        };
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, format!("{name} is not a domain")));
    }
    Ok(Some(body))
}

fn create_domain(binder: &mut Binder<'_>, create: &protobuf::CreateDomainStmt) -> Result<Body> {
    let words = strings_of(&create.domainname);
    let name = user_type::new_type_name(binder.resolver(), &words)?;
    let type_name = create.type_name.as_ref().expect("a domain has a base type");
    if column_of_type(binder, type_name)?.ty == TypeId::VOID {
        let message = "\"void\" is not a valid base type for a domain";
        return Err(Error::new(sqlstate::DATATYPE_MISMATCH, message));
    }

    // The base type and collation are bound like those of a column.
    let definition = protobuf::ColumnDef {
        colname: name.1.clone(),
        type_name: Some(type_name.clone()),
        coll_clause: create.coll_clause.clone(),
        ..protobuf::ColumnDef::default()
    };
    let mut base =
        column::column_definition(binder, &definition, "", &mut Constraints::default())?.column;

    if base.domain.is_some() {
        base = domain_rules::with_domain_default(&binder.context, &mut binder.dependencies, &base);
    }

    // The default and NOT NULL go into that column, and checks into a list.
    let (mut checks, mut seen) = (Vec::new(), Vec::new());
    for constraint in constraints_of(&create.constraints) {
        let kind = constraint.contype();
        let wrong = match kind {
            ConstrType::ConstrDefault if seen.contains(&kind) => "multiple default expressions",
            ConstrType::ConstrNull if base.not_null => "conflicting NULL/NOT NULL constraints",
            ConstrType::ConstrNotnull if seen.contains(&ConstrType::ConstrNull) => {
                "conflicting NULL/NOT NULL constraints"
            }
            ConstrType::ConstrUnique => "unique constraints not possible for domains",
            ConstrType::ConstrPrimary => "primary key constraints not possible for domains",
            ConstrType::ConstrForeign => "foreign key constraints not possible for domains",
            _ => "",
        };
        match kind {
            _ if !wrong.is_empty() => return Err(Error::new(sqlstate::SYNTAX_ERROR, wrong)),
            ConstrType::ConstrDefault => {
                let text = domain_default(binder, constraint.raw_expr.as_deref(), &base)?;
                base.default = text.map(ColumnDefault::Expression);
            }
            ConstrType::ConstrNull | ConstrType::ConstrNotnull => {
                base.not_null = kind == ConstrType::ConstrNotnull;
            }
            _ => checks.push(domain_check(binder, constraint, &base, &checks)?),
        }
        seen.push(kind);
    }

    let action = UserTypeAction::CreateDomain(Box::new(base), checks);
    Ok(change(vec![(name, words.join("."))], action))
}

fn domain_default(
    binder: &mut Binder<'_>,
    value: Option<&protobuf::Node>,
    base: &Column,
) -> Result<Option<String>> {
    let text = node_of(value)
        .map(|value| defaults::default_text(binder, value, base))
        .transpose()?
        .flatten();
    Ok(text)
}

/// Binds a new CHECK constraint of a domain. `base` has the domain's base type, under the domain's name.
fn domain_check(
    binder: &mut Binder<'_>,
    constraint: &protobuf::Constraint,
    base: &Column,
    others: &[Check],
) -> Result<Check> {
    let node = node_of(constraint.raw_expr.as_deref());
    let node = node.filter(|_| constraint.contype() == ConstrType::ConstrCheck);
    let node = node.ok_or_else(|| Error::unsupported("a domain constraint other than CHECK"))?;
    let (condition, shown) = check::stored_condition(binder, &table_of(base, "value"), node)?;

    let is_taken = |name: &str| others.iter().any(|other| other.name == name);
    if is_taken(&constraint.conname) {
        let (name, domain) = (&constraint.conname, &base.name);
        let message = format!("constraint \"{name}\" for domain \"{domain}\" already exists");
        return Err(Error::new(sqlstate::DUPLICATE_OBJECT, message));
    }
    let labels = (0..).map(|n| if n == 0 { "check".to_owned() } else { format!("check{n}") });
    let generated = labels.map(|label| object_name(&base.name, "", &label));
    let mut names = [constraint.conname.clone()].into_iter().chain(generated);
    let name = names
        .find(|name| !name.is_empty() && !is_taken(name))
        .expect("some numbered name is unused");
    Ok(Check {
        is_no_inherit: false,
        comment: None,
        oid: 0,
        name,
        condition,
        shown,
        is_not_valid: constraint.skip_validation,
    })
}

fn comment_on_check(binder: &mut Binder<'_>, comment: &protobuf::CommentStmt) -> Result<Body> {
    let Some(Node::List(names)) = node_of(comment.object.as_deref()) else {
        unreachable!("the grammar names a domain and a constraint")
    };
    let action =
        DomainAction::CommentCheck(words(names.items.last()).concat(), comment.comment.clone());
    change_domain(binder, &words(names.items.first()), |_, _, _| Ok(action))
}

fn alter_domain(binder: &mut Binder<'_>, alter: &protobuf::AlterDomainStmt) -> Result<Body> {
    change_domain(binder, &strings_of(&alter.type_name), |binder, base, checks| {
        Ok(match (alter.subtype.as_str(), node_of(alter.def.as_deref())) {
            ("T", _) => {
                DomainAction::SetDefault(domain_default(binder, alter.def.as_deref(), base)?)
            }
            (kind @ ("N" | "O"), _) => DomainAction::SetNotNull(kind == "O"),
            ("X", _) => DomainAction::DropCheck(alter.name.clone(), alter.missing_ok),
            ("V", _) => DomainAction::Validate(alter.name.clone()),
            (_, Some(Node::Constraint(constraint))) => {
                DomainAction::AddCheck(domain_check(binder, constraint, base, checks)?)
            }
            _ => return Err(Error::unsupported("ALTER DOMAIN of this form")),
        })
    })
}

/// Binds a change of a domain. `action_for` takes its base type and its constraints.
fn change_domain(
    binder: &mut Binder<'_>,
    words: &[&str],
    action_for: impl FnOnce(&mut Binder<'_>, &Column, &[Check]) -> Result<DomainAction>,
) -> Result<Body> {
    let name = user_type::changed_type(binder.resolver(), words, |name| {
        format!("{name} is not a domain")
    })?;
    let Some(bound) = binder.context.catalog.user_type(&name.0.0, &name.0.1).cloned() else {
        let message = format!("type \"{}\" does not exist", name.1);
        return Err(Error::new(sqlstate::UNDEFINED_OBJECT, message));
    };
    let Some(base) = bound.base() else {
        let message = format!("{} is not a domain", binder.type_name(bound.ty()));
        return Err(Error::new(sqlstate::WRONG_OBJECT_TYPE, message));
    };
    let base = Column { name: bound.name.clone(), ..base.clone() };
    let action = action_for(binder, &base, &bound.checks)?;
    let validates = matches!(
        action,
        DomainAction::AddCheck(Check { is_not_valid: false, .. })
            | DomainAction::Validate(_)
            | DomainAction::SetNotNull(true)
    );
    binder.dependencies.is_single_use = true;

    let users: Vec<_> = AlterDomain::users_of(bound.oid, binder.context.catalog).cloned().collect();
    let mut steps = Vec::new();
    for table in users.iter().filter(|table| validates && !table.is_view()) {
        check_not_nested(&bound, table, binder.context.catalog)?;
        steps.extend(validating(&bound, &action, table, binder.context.catalog));
    }
    let alter = Box::new(AlterDomain { bound, users, action, steps });
    Ok(change(vec![name], UserTypeAction::AlterDomain(alter)))
}

/// Whether a column's type is a domain, or a domain that is based on it.
fn has_domain(column: &Column, domain: u32, catalog: &CatalogSnapshot) -> bool {
    std::iter::successors(column.domain, |oid| catalog.user_type_by_oid(*oid)?.base()?.domain)
        .any(|oid| oid == domain)
}

/// Refuses to validate a domain that a table stores inside an array or a row, as PostgreSQL does.
fn check_not_nested(domain: &UserType, table: &Table, catalog: &CatalogSnapshot) -> Result<()> {
    let is_nested = |column: &&Column| {
        AlterDomain::is_within(domain.oid, column, catalog)
            && !has_domain(column, domain.oid, catalog)
    };
    let Some(column) = table.columns.iter().find(is_nested) else { return Ok(()) };
    let message = format!(
        "cannot alter type \"{}\" because column \"{}.{}\" uses it",
        domain.name, table.name, column.name
    );
    Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message))
}
