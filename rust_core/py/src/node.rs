//! `NodeCore`: initialises data directories, and holds an open node until a
//! reactor takes it.

use std::path::Path;
use std::sync::Arc;

use phantom_base::sync::Mutex;
use phantom_base::{Clock, Error, SecureRandom, sqlstate};
use phantom_groups::{claim, form_with_peers};
use phantom_node::control;
use phantom_node::core;
use phantom_runtime::Runtime;
use phantom_runtime::real::{RealClock, RealSpawner, fit_allocator, share_arenas, trim};
use phantom_vfs::{RealFs, Vfs};
use pyo3::prelude::*;

use crate::errors::{CoreError, raise, replication_error};

/// An open node, which is held here until a reactor takes it.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct NodeCore {
    /// `None` once a reactor has it.
    core: Mutex<Option<core::NodeCore>>,
    runtime: Arc<Runtime>,
}

fn file_layer(directory: &str) -> Arc<dyn Vfs> {
    Arc::new(RealFs::new(directory))
}

fn io(what: &str, error: &std::io::Error) -> PyErr {
    let code = match error.kind() {
        std::io::ErrorKind::InvalidData => sqlstate::DATA_CORRUPTED,
        std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded => sqlstate::DISK_FULL,
        std::io::ErrorKind::NotADirectory => sqlstate::INVALID_PARAMETER_VALUE,
        std::io::ErrorKind::PermissionDenied => sqlstate::INSUFFICIENT_PRIVILEGE,
        std::io::ErrorKind::DirectoryNotEmpty => sqlstate::OBJECT_NOT_IN_PREREQUISITE_STATE,
        _ => sqlstate::IO_ERROR,
    };
    raise(&Error::new(code, format!("{what}: {error}")))
}

impl NodeCore {
    /// Takes the core and its runtime, to hand them to a reactor.
    pub fn take(&self) -> PyResult<(core::NodeCore, Arc<Runtime>)> {
        let core = self.core.lock().take();
        let core = core.ok_or_else(|| CoreError::new_err(("55000", "a reactor owns this node")))?;
        Ok((core, Arc::clone(&self.runtime)))
    }

    fn ask(&self, question: impl FnOnce(&core::NodeCore) -> Vec<u8>) -> PyResult<Vec<u8>> {
        match self.core.lock().as_ref() {
            Some(core) => Ok(question(core)),
            None => Err(CoreError::new_err(("55000", "a reactor owns this node"))),
        }
    }
}

#[pymethods]
impl NodeCore {
    #[staticmethod]
    fn claim(directory: &str, fresh: [u8; 16]) -> PyResult<[u8; 16]> {
        let fs = file_layer(directory);
        claim::claim(&fs, Path::new(directory), fresh).map_err(|error| io(directory, &error))
    }

    #[staticmethod]
    #[pyo3(signature = (directory, formation, bootstrap_record, peers = None))]
    fn form(
        py: Python<'_>,
        directory: &str,
        formation: &[u8],
        bootstrap_record: &[u8],
        peers: Option<&[u8]>,
    ) -> PyResult<()> {
        let peers = peers.map(control::decode_peers).transpose().map_err(|error| raise(&error))?;
        let formation = control::decode_formation(formation).map_err(|error| raise(&error))?;
        let fs = file_layer(directory);
        let dir = Path::new(directory);
        py.detach(|| form_with_peers(&fs, dir, &formation, bootstrap_record, peers.as_ref()))
            .map_err(|error| replication_error(&error))
    }

    #[staticmethod]
    fn open(py: Python<'_>, directory: &str, settings: &[u8], seed: [u8; 32]) -> PyResult<Self> {
        let settings = control::decode_settings(settings).map_err(|error| raise(&error))?;
        let fs = file_layer(directory);
        claim::guard(&fs, Path::new(directory)).map_err(|error| io(directory, &error))?;
        let clock: Arc<dyn Clock> = Arc::new(RealClock::new());
        share_arenas();
        fit_allocator(settings.memory_bytes);
        let runtime = Runtime::threads(Arc::new(RealSpawner), settings.cores);
        let runtime = Arc::new(runtime.map_err(|error| io("the workers", &error))?);
        let random = Box::new(SecureRandom::new(seed));
        let opened = Arc::clone(&runtime);
        let core = py
            .detach(|| {
                core::NodeCore::open(fs, Path::new(directory), &settings, opened, clock, random)
                    // The workers hold the directory's lock, which a rejoin takes next.
                    .inspect_err(|_| runtime.close())
            })
            .map_err(|error| raise(&error))?;
        phantom_parser::charge_to(core.memory());
        // The manifest and the log were read into buffers that are free now.
        trim();
        Ok(Self { core: Mutex::new(Some(core)), runtime })
    }

    fn identity(&self) -> PyResult<Vec<u8>> {
        self.ask(core::NodeCore::identity)
    }

    fn placement(&self) -> PyResult<Vec<u8>> {
        self.ask(core::NodeCore::placement)
    }
}
