//! The mappings of search indexes, for checking documents before they are written.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

/// An error, and the paths without a field with their first values as JSON.
type Finding = (Option<String>, Vec<(String, String)>);

#[pyclass(frozen, module = "phantomdb._core")]
pub struct SearchMapping(phantom_index::search::Mapping);

#[pymethods]
impl SearchMapping {
    #[new]
    fn new(text: &str) -> PyResult<Self> {
        let mapping = phantom_index::search::Mapping::parse(text);
        mapping.map(Self).map_err(|error| PyValueError::new_err(error.message.clone()))
    }

    fn check(&self, documents: Vec<PyBackedBytes>) -> Vec<Option<Finding>> {
        let findings = documents.into_iter().map(|document| self.0.check(&document));
        let shown = findings.map(|it| (it.error, it.unmapped.into_iter().collect::<Vec<_>>()));
        shown.map(|it| (it.0.is_some() || !it.1.is_empty()).then_some(it)).collect()
    }
}
