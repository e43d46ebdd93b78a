//! Converts errors of the core to the Python exception `CoreError`.

use pyo3::prelude::*;

pyo3::create_exception!(
    phantomdb,
    CoreError,
    pyo3::exceptions::PyException,
    "An error from the core: (SQLSTATE, message)."
);

/// Converts an error of the core to a Python exception: (SQLSTATE, message).
pub fn raise(error: &phantom_base::Error) -> PyErr {
    CoreError::new_err((error.sqlstate.as_str().to_owned(), error.message.clone()))
}

pub fn replication_error(error: &phantom_groups::Error) -> PyErr {
    raise(&phantom_base::Error::new(error.sqlstate(), error.to_string()))
}
