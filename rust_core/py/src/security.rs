//! `Security`: the authentication policy and TLS certificates of a node.

use std::sync::Arc;

use phantom_reactor::connections;
use phantom_reactor::filter::{Certificates, Pem};
use phantom_runtime::real::RealClock;
use pyo3::prelude::*;

use crate::errors::raise;

/// The encryption and authentication policy for connections.
#[pyclass(frozen, module = "phantomdb._core")]
pub struct Security(pub connections::Security);

#[pymethods]
impl Security {
    #[new]
    #[pyo3(signature = (*, files, is_insecure, distrusts_loopback))]
    fn new(
        files: Option<(Vec<u8>, Vec<u8>, Vec<u8>)>,
        is_insecure: bool,
        distrusts_loopback: bool,
    ) -> PyResult<Self> {
        let read = |(certificate, key, authority)| {
            Certificates::read(&Pem { certificate, key, authority }, Arc::new(RealClock::new()))
        };
        let certificates = files.map(read).transpose().map_err(|error| raise(&error))?;
        let certificates = certificates.map(Arc::new);
        Ok(Self(connections::Security { certificates, is_insecure, distrusts_loopback }))
    }

    fn own(&self) -> Option<(String, String, u64)> {
        let own = self.0.certificates.as_ref()?.own();
        Some((own.name.clone(), own.cluster.clone(), own.expires_at.as_secs()))
    }

    fn left_s(&self) -> Option<u64> {
        Some(self.0.certificates.as_ref()?.time_to_expiry().as_secs())
    }
}
