//! Builds the operators of a statement with writes in its WITH.

use phantom_base::sync::Arc;
use phantom_base::{Error, Map, Result};
use phantom_query::bound::{Command, Query};

use super::Builder;
use crate::entries::EarlierWrites;
use crate::op::{Part, SeveralWrites, Watch};
use crate::operator::Writer;
use crate::plan::Role;

impl Builder<'_> {
    /// The inputs already have the rows of the WITH. `hidden_keys` are those of all `Query::writes`, in order.
    pub(super) fn several_writes(
        &self,
        query: &Arc<Query>,
        hidden_keys: Vec<[u8; 12]>,
    ) -> Result<Box<dyn Writer>> {
        let mut all_keys = hidden_keys.into_iter();
        let mut keys_of = |write: &Query| {
            let wanted = write.hidden_keys_wanted(&self.inputs.tables);
            (write.target, all_keys.by_ref().take(wanted).collect::<Vec<_>>())
        };
        let mut keys: Map<u16, _> = query.writes().map(&mut keys_of).collect();
        let mut keys_of = |write: &Query| keys.remove(&write.target).unwrap_or_default();
        let (mut parts, earlier) = (Vec::new(), EarlierWrites::shared());
        for position in query.write_order() {
            let Some(common) = position.and_then(|at| query.with.get(at)) else {
                parts.push(match query.command {
                    Command::Select => Part::Select(self.select_rows(&[])?),
                    _ => Part::Write(self.one_write(query, keys_of(query), &earlier)?),
                });
                continue;
            };
            let write = Arc::new(common.query.clone());
            let rows = self.inputs.common.get(&common.number).map(|(rows, _)| Arc::clone(rows));
            let rows = rows.filter(|_| !write.has_writes_in_with());
            let rows = rows.ok_or_else(|| Error::internal("a write stands in an inner WITH"))?;
            let inputs = Builder { query: &write, ..*self }.with_common()?;
            let builder = Builder { query: &write, inputs: &inputs, eval: self.eval };
            let writer = builder.one_write(&write, keys_of(&write), &earlier)?;
            let watch = inputs.counts.map(|counts| Watch::new((write.number, Role::Write), counts));
            parts.push(Part::Common(writer, rows, watch));
        }
        Ok(Box::new(SeveralWrites::new(parts, earlier)))
    }
}
