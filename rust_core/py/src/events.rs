//! Converts the reactor's events to dictionaries.

use phantom_reactor::traffic::Event;
use pyo3::prelude::*;

use crate::payload::Payload;

pub fn dictionary_of(py: Python<'_>, event: Event) -> PyResult<Bound<'_, PyAny>> {
    let fields = pythonize::pythonize(py, &event)?;
    if let Event::Page(_, _, page) = event {
        fields.set_item("payload", Payload::new(page))?;
    }
    Ok(fields)
}
