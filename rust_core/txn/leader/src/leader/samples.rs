//! Samples the hash bits that requests use, so that the control plane can find where to split a busy shard.

use phantom_base::sync::{Arc, AtomicBool, Mutex, Ordering};
use phantom_base::{GroupId, Map};
use phantom_catalog::Table;
use phantom_mvcc::key::group_of_set;

use super::active::Job;

/// One in this many requests is sampled. It is prime, so that a workload's cycle seldom matches it.
pub(super) const REQUESTS_PER_SAMPLE: u64 = 61;
/// The most samples of a group between two reports.
const SAMPLES_MAX: usize = 64;

/// The samples of a node's groups. Each is a relation's OID, followed by 16 hash bits.
#[derive(Clone, Default)]
pub struct HashSamples(Arc<Mutex<Map<GroupId, Vec<u64>>>>);

impl HashSamples {
    pub(super) fn add(&self, relation: &Table, bits: Option<u16>) {
        let Some((map, bits)) = relation.shard_map().zip(bits) else { return };
        let mut all = self.0.lock();
        let samples = all.entry(group_of_set(map.set_of_bits(bits))).or_default();
        if samples.len() < SAMPLES_MAX {
            samples.push(u64::from(relation.oid) << 16 | u64::from(bits));
        }
    }

    /// The sampler of the request with this number, if it is due.
    pub(super) fn of_request(&self, request: u64) -> Option<Sampler> {
        request
            .is_multiple_of(REQUESTS_PER_SAMPLE)
            .then(|| Sampler { samples: self.clone(), is_done: AtomicBool::new(false) })
    }

    /// Samples a statement by key, if it is due. Other statements are sampled by their storage.
    pub(super) fn offer(&self, request: u64, job: &Job) {
        if let (Job::Point(job), Some(sampler)) = (job, self.of_request(request)) {
            job.sample(&sampler);
        }
    }

    /// Removes and returns all samples.
    pub fn take(&self) -> Map<GroupId, Vec<u64>> {
        std::mem::take(&mut self.0.lock())
    }
}

/// Samples the first access of a request that has hash bits.
pub(super) struct Sampler {
    samples: HashSamples,
    is_done: AtomicBool,
}

impl Sampler {
    pub fn note(&self, relation: &Table, bits: Option<u16>) {
        if bits.is_some() && !self.is_done.swap(true, Ordering::Relaxed) {
            self.samples.add(relation, bits);
        }
    }
}
