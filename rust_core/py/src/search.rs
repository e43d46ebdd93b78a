//! The mappings and analyzers of search indexes, for checking documents and for highlighting.

use std::sync::Arc;

use phantom_index::search::{Analyzer, Highlighter, Mapping, Point};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

/// A document's error, if any, and each of its unmapped paths with that path's first value as JSON.
type Finding = (Option<String>, Vec<(String, String)>);

fn or_value_error<T>(result: phantom_base::Result<T>) -> PyResult<T> {
    result.map_err(|error| PyValueError::new_err(error.message.clone()))
}

#[pyclass(frozen, module = "phantomdb._core")]
pub struct SearchMapping(Arc<Mapping>);

#[pymethods]
impl SearchMapping {
    #[new]
    fn new(text: &str) -> PyResult<Self> {
        or_value_error(Mapping::parse(text)).map(|mapping| Self(Arc::new(mapping)))
    }

    fn check(&self, documents: Vec<PyBackedBytes>) -> Vec<Option<Finding>> {
        let findings = documents.into_iter().map(|document| self.0.check(&document));
        let findings = findings
            .map(|finding| (finding.error, finding.unmapped.into_iter().collect::<Vec<_>>()));
        findings
            .map(|(error, unmapped)| {
                (error.is_some() || !unmapped.is_empty()).then_some((error, unmapped))
            })
            .collect()
    }
}

#[pyclass(frozen, module = "phantomdb._core")]
pub struct SearchAnalyzer(Arc<Analyzer>);

#[pymethods]
impl SearchAnalyzer {
    #[new]
    fn new(text: &str) -> PyResult<Self> {
        or_value_error(Analyzer::parse(text)).map(Self)
    }

    /// The first `most` tokens of a text, each as its text, start offset, end offset and position.
    fn tokens(&self, text: &str, most: usize) -> PyResult<Vec<(String, u32, u32, u32)>> {
        let tokens = or_value_error(self.0.tokens(text))?.into_iter().take(most);
        Ok(tokens
            .map(|token| (token.text.into_owned(), token.start, token.end, token.position))
            .collect())
    }
}

#[pyclass(frozen, module = "phantomdb._core")]
pub struct SearchHighlighter(Highlighter);

#[pymethods]
impl SearchHighlighter {
    #[new]
    fn new(mapping: &SearchMapping, query: &[u8]) -> PyResult<Self> {
        or_value_error(Highlighter::new(Arc::clone(&mapping.0), query)).map(Self)
    }

    /// The spans of a text to highlight.
    fn marks(
        &self,
        field: usize,
        text: &str,
        takes_any_field: bool,
    ) -> PyResult<Vec<(u32, u32, String)>> {
        or_value_error(self.0.marks(field, text, takes_any_field))
    }
}

#[pyfunction]
pub fn read_point(json: &[u8]) -> Option<(f64, f64)> {
    Point::parse(json).map(|point| (point.lat, point.lon))
}
