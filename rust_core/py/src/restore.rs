//! `Restorer`: writes a data directory from the pages of a backup.

use std::path::Path;
use std::sync::Arc;

use phantom_base::Timestamp;
use phantom_node::control;
use phantom_vfs::RealFs;
use pyo3::prelude::*;

use crate::errors::{CoreError, raise, replication_error};

/// A directory that is being restored; `None` once it is finished or closed.
#[pyclass(module = "phantomdb._core")]
pub struct Restorer(Option<phantom_groups::Restorer>);

fn closed() -> PyErr {
    CoreError::new_err(("55000", "the restore has ended"))
}

#[pymethods]
impl Restorer {
    #[staticmethod]
    fn create(directory: &str, name: [u8; 16], kept: Vec<u32>) -> PyResult<Self> {
        let fs = Arc::new(RealFs::new(directory));
        let restorer = phantom_groups::Restorer::create(fs, Path::new(directory), name, kept);
        restorer.map(|restorer| Self(Some(restorer))).map_err(|error| replication_error(&error))
    }

    fn set_part(&mut self, node: u32, nodes: u32, founders: u32) -> PyResult<()> {
        let restorer = self.0.as_mut().ok_or_else(closed)?;
        restorer.set_part(node, nodes, founders).map_err(|error| replication_error(&error))
    }

    fn write(&self, py: Python<'_>, page: &[u8], after: u64, upto: u64) -> PyResult<()> {
        let restorer = self.0.as_ref().ok_or_else(closed)?;
        py.detach(|| restorer.write(page, Timestamp(after), Timestamp(upto)))
            .map_err(|error| replication_error(&error))
    }

    fn rows(&self, relation: u64) -> PyResult<Vec<Vec<u8>>> {
        self.0.as_ref().ok_or_else(closed)?.rows(relation).map_err(|error| raise(&error))
    }

    fn finish(&mut self, groups: u64, writes: &[u8], at: u64, now: u64) -> PyResult<()> {
        let puts = control::decode_restored_rows(writes).map_err(|error| raise(&error))?;
        let restorer = self.0.take().ok_or_else(closed)?;
        let finished = restorer.finish(groups, &puts, Timestamp(at), Timestamp(now));
        finished.map_err(|error| replication_error(&error))
    }

    fn close(&mut self) {
        self.0 = None;
    }
}
