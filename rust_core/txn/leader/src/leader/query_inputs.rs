//! The inputs that a node adds to a query before it runs: parameters, names and row IDs.

use phantom_base::panics::contain;
use phantom_base::sync::Arc;
use phantom_base::{Error, NodeId, Result, Timestamp};
use phantom_mvcc::Overlay;
use phantom_pg_catalog::catalog_view;
use phantom_statement::Planned;
use phantom_types::{Datum, EvalContext, NO_TYPMOD, format};

use crate::catalog::Catalog;

/// Resolves the names of a remote query by this node's catalog: relation names are not sent.
pub fn use_local_names(catalog: &Catalog, eval: &mut EvalContext, overlay: &Overlay) -> Result<()> {
    let database = eval.format.names.database();
    let (path, asker) = (eval.format.names.path().cloned(), eval.format.names.current_role());
    let catalog = catalog.seen_by(overlay, database)?;
    if database.is_some() {
        eval.database = catalog.database().name.as_str().into();
    }
    let names = catalog_view(catalog).with_search_path(path).with_role(asker).in_database(database);
    Arc::make_mut(&mut eval.format).names = names;
    Ok(())
}

/// Generates row ids from the node id and the clock, for an INSERT into a table without a primary key.
/// Returns `None` while the clock cannot issue timestamps.
pub fn generate_row_ids(
    node: NodeId,
    mut tick: impl FnMut() -> Option<Timestamp>,
    planned: &Planned,
) -> Option<Vec<[u8; 12]>> {
    let counts = planned.query.writes().map(|write| write.row_ids_wanted(&planned.tables));
    (0..counts.sum::<usize>()).map(|_| Some(row_id(node, tick()?))).collect()
}

/// Decodes the parameters of a query from a peer.
pub fn read_parameters(planned: &Planned, values: &[Option<Vec<u8>>]) -> Result<Vec<Datum>> {
    let types = &planned.query.parameters;
    if types.len() != values.len() {
        return Err(Error::internal("fragment parameters do not match the query"));
    }
    let read = |(at, (ty, value)): (usize, (&phantom_types::TypeId, &Option<Vec<u8>>))| {
        value
            .as_ref()
            .map_or(Ok(Datum::Null), |bytes| format::read_binary(*ty, NO_TYPMOD, bytes, at + 1))
    };
    contain("input of values", || types.iter().zip(values).enumerate().map(read).collect())
}

fn row_id(node: NodeId, timestamp: Timestamp) -> [u8; 12] {
    let mut key = [0; 12];
    let (first, rest) = key.split_at_mut(4);
    first.copy_from_slice(&node.0.to_be_bytes());
    rest.copy_from_slice(&timestamp.0.to_be_bytes());
    key
}
