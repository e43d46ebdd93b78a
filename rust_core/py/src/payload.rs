//! `Payload`: bytes of the core that Python can pass on to a socket without copying them.

use phantom_base::sync::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyBytes;

/// A buffer that is empty once it has been sent.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Payload(Mutex<Vec<u8>>);

impl Payload {
    pub fn new(bytes: Vec<u8>) -> Self {
        Self(Mutex::new(bytes))
    }

    /// Takes the buffer of a payload, or copies `bytes`.
    pub fn take(body: &Bound<'_, PyAny>) -> PyResult<Vec<u8>> {
        match body.cast::<Self>() {
            Ok(payload) => Ok(std::mem::take(&mut *payload.get().0.lock())),
            Err(_) => Ok(body.cast::<PyBytes>()?.as_bytes().to_vec()),
        }
    }
}

#[pymethods]
impl Payload {
    fn __bytes__<'py>(&self, py: Python<'py>) -> Bound<'py, PyBytes> {
        PyBytes::new(py, &self.0.lock())
    }
}
