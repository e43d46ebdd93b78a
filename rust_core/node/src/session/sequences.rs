//! `setval`: new sequence positions are written after the statement has run and before its client gets
//! the result. As with `nextval`, the write is not part of any transaction.

use phantom_base::{Error, Result};
use phantom_mvcc::key::RelationId;
use phantom_query::catalog::CatalogSnapshot;
use phantom_txn::catalog::number_key;
use phantom_txn::gateway::{Input, Start};
use phantom_txn::leader::work::{Expected, RowPut, Work};
use phantom_wire::pg::Outcome;

use super::state::Stage;
use super::{SessionId, Sessions, TxnServices};

impl Sessions {
    /// Writes the positions of the sequences that a session's statement has set.
    pub(super) fn set_sequences(&mut self, services: &mut TxnServices<'_>, id: SessionId) {
        let group = self.catalog.group();
        let catalog_version = self.snapshot().version();
        let session = &mut self.live[id];
        let catalog = self.catalogs.of(session);

        let running = session.running.as_mut().expect("a statement is running");
        let sets = std::mem::take(&mut running.sets);
        for (sequence, ..) in &sets {
            self.draws.forget(*sequence);
        }
        // If a sequence is set twice, the last call wins.
        let last = sets.iter().enumerate().filter(|(at, (sequence, ..))| {
            !sets.iter().skip(at + 1).any(|(other, ..)| other == sequence)
        });
        match last.map(|(_, set)| put(&catalog, *set)).collect::<Result<Vec<_>>>() {
            Ok(puts) => {
                let Stage::Ended(end) = running.stage.take() else {
                    unreachable!("sequences are set after their statement has ended")
                };
                running.stage = Stage::SettingSequences(end);
                let start = Start {
                    catalog_version,
                    lock_timeout_ms: 0,
                    ..session.request(group, Work::WriteRows(puts))
                };
                services.send(Input::Start(start));
            }
            Err(error) => {
                running.stage = Stage::Ended(Outcome::Failed(error));
                self.hand_over(services, id);
            }
        }
    }
}

/// The write of a sequence's position, which is stored as the value before the next one.
fn put(catalog: &CatalogSnapshot, (oid, value, is_called): (u32, i64, bool)) -> Result<RowPut> {
    let table = catalog.table_by_oid(oid);
    let found = table.and_then(|table| Some((table.storage_id, table.sequence?)));
    let (storage, sequence) = found.ok_or_else(|| Error::internal("sequence no longer exists"))?;
    let last = if is_called { Some(value) } else { value.checked_sub(sequence.increment) };
    let last = last.ok_or_else(|| {
        Error::unsupported("setval() at the limit of bigint with is_called = false")
    })?;
    let relation = RelationId::SEQUENCES;
    Ok(RowPut {
        relation: u64::from(relation.set) << 32 | u64::from(relation.number),
        key: number_key(storage),
        value: Some(last.to_be_bytes().to_vec()),
        expected: Expected::Anything,
    })
}
