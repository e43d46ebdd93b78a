//! Errors that no caller waits for: damaged files, and failures of background jobs.
//!
//! Any thread reports them here, and the node's control plane takes them for its log.

use std::fmt::Display;

use phantom_base::sync::Mutex;

/// The most incidents that wait to be taken. Further ones are only counted.
const WAITING_MAX: usize = 64;

/// One error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Incident {
    /// The job that has failed; `None` for a damaged file.
    pub job: Option<&'static str>,
    /// The error's text.
    pub message: String,
}

/// The numbers of incidents since the start.
#[derive(Clone, Copy, Debug, Default)]
pub struct IncidentCounts {
    /// Files that were found damaged.
    pub damaged_files: u64,
    /// Jobs that have failed.
    pub failed_jobs: u64,
}

#[derive(Default)]
struct State {
    waiting: Vec<Incident>,
    counts: IncidentCounts,
}

/// The incidents of one data directory.
#[derive(Default)]
pub struct Incidents(Mutex<State>);

impl Incidents {
    /// Reports a file that has failed a check. The error must name it.
    pub fn report_damage(&self, error: &dyn Display) {
        self.report(Incident { job: None, message: error.to_string() });
    }

    /// Reports a job that has failed.
    pub fn report_failure(&self, job: &'static str, error: &dyn Display) {
        self.report(Incident { job: Some(job), message: error.to_string() });
    }

    /// Returns the value of a job that has succeeded, and reports any other.
    pub fn ok<T>(&self, job: &'static str, result: Result<T, impl Display>) -> Option<T> {
        result.inspect_err(|error| self.report_failure(job, error)).ok()
    }

    fn report(&self, incident: Incident) {
        let State { waiting, counts } = &mut *self.0.lock();
        match incident.job {
            Some(_) => counts.failed_jobs += 1,
            None => counts.damaged_files += 1,
        }
        if waiting.len() < WAITING_MAX && !waiting.contains(&incident) {
            waiting.push(incident);
        }
    }

    /// Takes the distinct incidents since the last call.
    pub fn take(&self) -> Vec<Incident> {
        std::mem::take(&mut self.0.lock().waiting)
    }

    /// The numbers of all incidents.
    pub fn counts(&self) -> IncidentCounts {
        self.0.lock().counts
    }
}
