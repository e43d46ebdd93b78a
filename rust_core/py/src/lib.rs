//! The Python binding: converts arguments, calls one function, and converts the result.
//!
//! Calls that may block (open, form, stop) release the GIL; all others return at once and keep it.
//! A node's threads never attach to the interpreter.

mod errors;
mod events;
mod node;
mod payload;
mod reactor;
mod resp;
mod restore;
mod search;
mod security;
mod serving;
mod survivor;

use errors::{CoreError, raise};
use phantom_catalog::Sharding;
use phantom_protocol::scram::Verifier;
use phantom_settings::{POSTGRES_VERSION, Settings};
use pyo3::prelude::*;

#[pymodule(name = "_core")]
fn initialize(module: &Bound<'_, PyModule>) -> PyResult<()> {
    let entropy = module.py().import("os")?.call_method1("urandom", (32,))?;
    phantom_functions::builtins::extensions::set_random_key(entropy.extract()?);
    phantom_base::panics::enable();
    module.add("VERSION", env!("CARGO_PKG_VERSION"))?;
    module.add("FEATURES", phantom_groups::features::FEATURES)?;
    module.add("REQUIRED_FEATURES", phantom_groups::features::REQUIRED_FEATURES)?;
    module.add("CoreError", module.py().get_type::<CoreError>())?;
    module.add("POSTGRES_VERSION", POSTGRES_VERSION)?;
    module.add_function(wrap_pyfunction!(is_password, module)?)?;
    module.add_function(wrap_pyfunction!(check_setting, module)?)?;
    module.add_function(wrap_pyfunction!(syntax_error, module)?)?;
    module.add_function(wrap_pyfunction!(inject_panic, module)?)?;
    module.add_function(wrap_pyfunction!(resp::kv_id, module)?)?;
    module.add_function(wrap_pyfunction!(shard_of_text, module)?)?;
    module.add_class::<resp::Resp>()?;
    module.add_class::<node::NodeCore>()?;
    module.add_class::<payload::Payload>()?;
    module.add_class::<restore::Restorer>()?;
    module.add_class::<search::SearchMapping>()?;
    module.add_class::<search::SearchAnalyzer>()?;
    module.add_class::<search::SearchHighlighter>()?;
    module.add_function(wrap_pyfunction!(search::read_point, module)?)?;
    module.add_class::<security::Security>()?;
    module.add_class::<serving::Serving>()?;
    module.add_class::<survivor::Survivor>()?;
    module.add_class::<reactor::Reactor>()
}

#[pyfunction]
fn is_password(verifier: &str, password: &str) -> bool {
    Verifier::read(verifier).is_some_and(|verifier| verifier.is_of(password))
}

#[pyfunction]
fn inject_panic(fail_point: &str, skipped: u64) {
    phantom_base::panics::inject(fail_point, skipped);
}

#[pyfunction]
fn check_setting(name: &str, value: &str) -> PyResult<String> {
    let mut settings = Settings::new("");
    let raw = settings.set_at_startup(name, value).and_then(|()| settings.raw(name));
    raw.map_err(|error| raise(&error))
}

#[pyfunction]
fn syntax_error(py: Python<'_>, text: String) -> Option<(String, String, u32)> {
    use phantom_parser::{on_parser_thread, parse_all};
    let error = py.detach(|| on_parser_thread(move || parse_all(&text).map(drop))).err()?;
    Some((error.sqlstate.as_str().to_owned(), error.message.clone(), error.position))
}

#[pyfunction]
fn shard_of_text(text: &str, count: u16) -> u32 {
    Sharding::new(1, 0, u32::from(count)).set_of_text(text)
}
