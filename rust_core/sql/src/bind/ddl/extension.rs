//! CREATE, DROP and COMMENT ON EXTENSION, and the names that extensions put into the schema `public`.

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};

use crate::bind::{Binder, inner, string_of, strings_of};
use crate::schema::{EXTENSIONS, Extension, NamespaceChange, PLPGSQL, SchemaChange};
use crate::statement::{Body, Utility};

fn known(command: &str, name: &str) -> Result<&'static Extension> {
    Extension::named(name).ok_or_else(|| {
        let names: Vec<&str> = EXTENSIONS.iter().map(|extension| extension.name).collect();
        Error::unsupported(format!("{command} EXTENSION \"{name}\""))
            .with_hint(format!("The extensions are {}.", names.join(", ")))
    })
}

fn change(change: NamespaceChange) -> Body {
    Body::Schema(SchemaChange::Namespace(change))
}

/// CREATE EXTENSION.
pub(in crate::bind) fn create(create: &protobuf::CreateExtensionStmt) -> Result<Body> {
    let extension = known("CREATE", &create.extname)?;
    let home = if extension.is_in_public { "public" } else { "pg_catalog" };
    for option in &create.options {
        if let Some(Node::DefElem(option)) = inner(Some(option))
            && option.defname == "schema"
            && let Some(schema) = option.arg.as_deref().and_then(string_of)
            && schema != home
            && schema != "pg_catalog"
        {
            let message =
                format!("extension \"{}\" must be installed in schema \"{home}\"", extension.name);
            return Err(Error::new(sqlstate::FEATURE_NOT_SUPPORTED, message));
        }
    }
    Ok(change(NamespaceChange::CreateExtension { extension, if_not_exists: create.if_not_exists }))
}

/// DROP EXTENSION.
pub(in crate::bind) fn drop(drop: &protobuf::DropStmt) -> Result<Body> {
    let [name] = strings_of(&drop.objects)[..] else {
        return Err(Error::unsupported("DROP EXTENSION of several extensions")
            .with_hint("Drop each with a statement of its own."));
    };
    let extension = known("DROP", name)?;
    if *extension == PLPGSQL {
        return Err(Error::unsupported("DROP EXTENSION plpgsql"));
    }
    Ok(change(NamespaceChange::DropExtension { extension, if_exists: drop.missing_ok }))
}

impl Binder<'_> {
    /// COMMENT ON EXTENSION, which dumps contain. The comment is kept with the schema that records the extension.
    pub(super) fn comment_on_extension(&self, name: &str, text: Option<String>) -> Result<Body> {
        if name == PLPGSQL.name {
            // Older dumps repeat its comment.
            let same =
                (text.as_deref() == Some(PLPGSQL.comment)).then_some(Utility::Maintain("COMMENT"));
            return same
                .map(Body::Utility)
                .ok_or_else(|| Error::unsupported("changing the comment on plpgsql"));
        }
        let installed =
            Extension::named(name).filter(|it| self.context.catalog.has_schema(it.marker));
        let message = || format!("extension \"{name}\" does not exist");
        let extension =
            installed.ok_or_else(|| Error::new(sqlstate::UNDEFINED_OBJECT, message()))?;
        Ok(Self::comment_on_schema(extension.marker, text))
    }
}
