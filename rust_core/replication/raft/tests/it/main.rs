//! Tests of the whole machine: scripts whose file name is the claim, and seeded random
//! clusters.

mod causes;
mod changes;
mod cluster;
mod fake_log;
mod idle;
mod leases;
mod lies;
mod random;
mod replicas;
mod rules;
mod scripts;
mod transcript;
