//! CREATE TYPE .. AS (..).

use pg_query::protobuf;
use pg_query::protobuf::node::Node;
use phantom_base::{Error, Result, sqlstate};
use phantom_query::catalog::{CatalogSnapshot, Collation, Column};
use phantom_types::TypeId;
use phantom_types::codec::row::COLUMNS_MAX;
use phantom_types::record::DEPTH_MAX;

use super::column::Constraints;
use super::enumeration::change;
use crate::bind::{Binder, inner};
use crate::schema::EnumerationAction;
use crate::statement::Body;

/// The levels of rows and arrays in the values of a type.
fn depth(ty: TypeId, catalog: &CatalogSnapshot) -> u8 {
    let of = ty.enumeration().and_then(|of| catalog.enumeration_by_oid(of.0));
    let mut types: Vec<TypeId> = of.iter().flat_map(|it| &it.columns).map(|it| it.ty).collect();
    types.sort_unstable();
    types.dedup();
    let inside = types.into_iter().map(|ty| depth(ty, catalog)).max().unwrap_or_default();
    inside + u8::from(ty.has_rows()) + u8::from(ty.is_array())
}

impl Binder<'_> {
    pub(super) fn create_composite(
        &mut self,
        create: &protobuf::CompositeTypeStmt,
    ) -> Result<Body> {
        let range = create.typevar.as_ref().expect("CREATE TYPE names one");
        let words = [&*range.catalogname, &range.schemaname, &range.relname];
        let words: Vec<&str> = words.into_iter().filter(|it| !it.is_empty()).collect();
        let name = self.new_type_name(&words)?;
        if create.coldeflist.len() > COLUMNS_MAX {
            let message = format!("tables can have at most {COLUMNS_MAX} columns");
            return Err(Error::new(sqlstate::TOO_MANY_COLUMNS, message));
        }
        let mut columns: Vec<Column> = Vec::with_capacity(create.coldeflist.len());
        for definition in &create.coldeflist {
            let Some(Node::ColumnDef(definition)) = inner(Some(definition)) else { continue };
            // Unlike a column, an attribute cannot be `serial`.
            let ty = definition.type_name.as_ref().expect("an attribute has a type");
            self.type_name(ty).map_err(|error| error.with_position(0))?;
            let column =
                self.column_definition(definition, &name.1, &mut Constraints::default())?.column;
            if columns.iter().any(|it| it.name == column.name) {
                let message = format!("column \"{}\" specified more than once", column.name);
                return Err(Error::new(sqlstate::DUPLICATE_COLUMN, message));
            }
            if column.collation != Collation::Default {
                return Err(Error::unsupported("COLLATE in a composite type"));
            }
            if depth(column.ty, self.context.catalog) >= DEPTH_MAX {
                let message =
                    format!("composite types and arrays can nest at most {DEPTH_MAX} deep");
                return Err(Error::new(sqlstate::PROGRAM_LIMIT_EXCEEDED, message));
            }
            columns.push(column);
        }
        Ok(change(vec![(name, words.join("."))], EnumerationAction::CreateComposite(columns)))
    }
}
