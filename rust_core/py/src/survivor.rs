//! `Survivor`: reads the copy of a stopped node's directory, for `phantomdb recover`.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use phantom_base::{GroupId, Timestamp};
use phantom_leader::recovery::{Source as RecoverySource, SystemRow};
use phantom_node::control::KEEP_VERSIONS_NS;
use phantom_vfs::RealFs;
use pyo3::prelude::*;

use crate::errors::{CoreError, raise};

/// An open copy; `None` once it is closed.
#[pyclass(module = "phantomdb._core")]
pub struct Survivor(Option<RecoverySource>);

impl Survivor {
    fn with_source<T>(
        &self,
        act: impl FnOnce(&RecoverySource) -> phantom_base::Result<T>,
    ) -> PyResult<T> {
        let closed = || CoreError::new_err(("55000", "the survivor's copy is closed"));
        act(self.0.as_ref().ok_or_else(closed)?).map_err(|error| raise(&error))
    }
}

#[pymethods]
impl Survivor {
    #[staticmethod]
    fn open(py: Python<'_>, directory: &str) -> PyResult<Self> {
        let (fs, keep_ms) = (Arc::new(RealFs::new(directory)), KEEP_VERSIONS_NS / 1_000_000);
        let source = py.detach(|| RecoverySource::open(fs, Path::new(directory), keep_ms));
        source.map(|source| Self(Some(source))).map_err(|error| raise(&error))
    }

    fn describe(&self) -> PyResult<Vec<u8>> {
        self.with_source(RecoverySource::describe)
    }

    fn commit(&self, group: u64, transaction: [u8; 16], at: u64) -> PyResult<()> {
        self.with_source(|source| source.commit(GroupId(group), transaction, Timestamp(at)))
    }

    fn rows(&self, relation: u64, at: u64) -> PyResult<Vec<SystemRow>> {
        self.with_source(|source| source.rows(relation, Timestamp(at)))
    }

    fn page(
        &self,
        group: u64,
        at: u64,
        start: Option<Vec<u8>>,
    ) -> PyResult<(Vec<u8>, Option<Vec<u8>>)> {
        self.with_source(|source| source.page(GroupId(group), Timestamp(at), start))
    }

    fn count_after(&self, group: u64, after: u64) -> PyResult<BTreeMap<u32, u64>> {
        self.with_source(|source| source.count_after(GroupId(group), Timestamp(after)))
    }

    fn close(&mut self) {
        self.0 = None;
    }
}
