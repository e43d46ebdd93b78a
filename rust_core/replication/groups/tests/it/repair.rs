//! Three nodes whose tables are damaged and repaired, under the faults and the writes of `moves`. The
//! damaged node crashes at any step of its repair.
//!
//! ```text
//! PHANTOM_SEED=7 cargo test -p phantom_groups --test it repair -- --ignored
//! ```

use std::path::Path;

use phantom_base::{GroupId, Random};
use phantom_groups::{
    Refused, Repair, SnapshotReply, SnapshotRequest, groups_in, is_replaceable, purged_groups,
};
use phantom_lsm::{Keyspace, StoredTable};
use phantom_sim::trouble::{self, Trouble};
use phantom_sim::{DIR, MS, Simulation, seeds};
use phantom_vfs::Crash;

use crate::moves::{GROUPS, Run};

/// Flips a bit of a table on a node.
fn flip(run: &Run, n: usize, table: &StoredTable, offset: u64) {
    let path = Path::new(DIR).join(format!("tables/{:010}.tbl", table.file));
    run.world.nodes[n].fs.flip(&path, offset, 1).unwrap();
}

/// The control plane of the one node that is damaged at a time.
#[derive(Default)]
struct Healer {
    /// The node, and the number of its table.
    damaged: Option<(usize, u64)>,
    /// Whether the table is set aside, and its replicas are then replaced one after the other.
    sets_aside: bool,
    emptied: u64,
    crashes: u64,
    repairs: u64,
}

impl Healer {
    /// Gives a node of a calm cluster tables with rows of all groups, and damages any of its tables.
    fn damage(&mut self, run: &mut Run) {
        for gid in GROUPS.repeat(8) {
            run.write(gid);
        }
        run.heal();
        let n = run.world.random.below(3) as usize;
        let engine = run.replication(n).unwrap().engine();
        engine.flush().unwrap();
        let mut tables = engine.integrity().tables();
        tables.retain(is_replaceable);
        let table = &tables[run.world.random.below(tables.len() as u64) as usize];
        let offset = run.world.random.below(table.size_bytes);
        flip(run, n, table, offset);
        self.damaged = Some((n, table.file));
        self.sets_aside = self.repairs % 2 == 1;
    }

    /// Empties one replica, and always asks for the deletion, which must be refused until it is safe.
    fn repair(&mut self, run: &mut Run) {
        let Some((n, file)) = self.damaged else { return };
        let Some(node) = run.replication(n) else { return };
        let Some(table) = node.engine().integrity().table(file) else {
            if GROUPS.iter().all(|group| node.is_readable(*group)) {
                self.damaged = None;
                self.repairs += 1;
            }
            return;
        };
        if node.engine().integrity().damaged().iter().all(|(damaged, _)| damaged.file != file) {
            assert!(node.engine().integrity().verify_table(file).is_err());
        }

        if self.sets_aside
            && !(table.is_set_aside() && GROUPS.iter().all(|group| node.is_readable(*group)))
        {
            return Repair(node).set_aside(file);
        }

        let is_affected = |gid: &GroupId| {
            groups_in(&table).contains(gid)
                && node.is_readable(*gid)
                && !purged_groups(&table).any(|groups| groups.contains(gid))
        };
        if let Some(gid) = GROUPS.into_iter().find(is_affected) {
            let _ = node.leave(gid);
            self.emptied += u64::from(Repair(node).empty(gid) == Ok(Ok(())));
        }
        let _ = Repair(node).discard(file);
    }

    fn crash(&mut self, run: &mut Run) {
        let Some((n, _)) = self.damaged else { return };
        if run
            .replication(n)
            .is_some_and(|replication| !GROUPS.iter().all(|gid| replication.is_readable(*gid)))
        {
            run.world.crash(n, Crash::AnySubset(50));
            run.world.start(n);
            self.crashes += 1;
        }
    }

    /// Ends the faults and the repair, and checks the rows of all replicas.
    fn finish(&mut self, run: &mut Run) {
        trouble::end(&mut run.world);
        run.is_calm = true;
        let end = run.world.now() + 90_000 * MS;
        while self.damaged.is_some() {
            assert!(run.world.now() < end, "{:?} is not repaired", self.damaged);
            self.repair(run);
            run.work();
            run.world.calm_step(5 * MS);
        }
        run.heal();
    }
}

fn three_nodes(seed: u64) -> Run {
    let mut run = Run::new(seed, 3);
    run.changes_members = false;
    run
}

fn run(seed: u64) -> [u64; 3] {
    let mut run = three_nodes(seed);
    let trouble = Trouble::draw(&mut run.world, 6);
    run.start();
    let mut healer = Healer::default();
    run.heal();
    for _ in 0..4 {
        healer.damage(&mut run);
        run.is_calm = false;
        for _ in 0..400 {
            trouble.strike(&mut run.world);
            run.work();
            match run.world.random.below(100) {
                0..=1 => healer.crash(&mut run),
                2..=39 => healer.repair(&mut run),
                _ => {}
            }
            trouble.tick(&mut run.world);
        }
        healer.finish(&mut run);
    }
    trouble::crash_all(&mut run.world);
    run.heal();
    [healer.repairs, healer.emptied, healer.crashes]
}

#[test]
#[ignore = "slow"] // Simulates four repairs for each seed.
fn damaged_replicas_that_crash_inside_their_repair_lose_nothing_and_agree() {
    let (seeds, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "repair", 10, run);
    println!("{seeds} seeds: [repairs, replicas emptied, crashes in repairs] {total:?}");
    assert!(
        seeds < 10 || total.iter().all(|count| *count >= seeds),
        "too little happened: {total:?}"
    );
}

/// A calm cluster, and the damaged table of its first node, which has rows of all groups.
fn with_damaged_table() -> (Run, u64) {
    let mut run = three_nodes(1);
    run.start();
    run.heal();
    for gid in GROUPS {
        run.write(gid);
    }
    run.heal();
    let engine = run.replication(0).unwrap().engine().clone();
    engine.flush().unwrap();
    let tables = engine.integrity().tables();
    let table = tables.iter().find(|table| table.keyspace() == Keyspace::PREPARED).unwrap();
    assert_eq!(groups_in(table), GroupId(1)..=GroupId(3));
    flip(&run, 0, table, 5);
    assert!(engine.integrity().verify_table(table.file).is_err());
    (run, table.file)
}

#[test]
fn a_table_is_discarded_only_after_all_its_replicas_are_durably_installing() {
    let (mut run, file) = with_damaged_table();
    for gid in GROUPS {
        let (leader, _) = run.leader(gid).unwrap();
        assert!(Repair(run.replication(leader).unwrap()).empty(gid).unwrap().is_err());
        while run
            .leader(gid)
            .is_none_or(|(n, status)| n == 0 || status.group.commit < status.group.last)
        {
            let _ = run.replication(0).unwrap().leave(gid);
            run.world.calm_step(5 * MS);
        }
    }
    run.heal_logs();

    // Only the deletion itself can make the log durable.
    let up = run.world.nodes[0].up.as_mut().unwrap();
    up.runtime.let_log_wait(true);
    for gid in GROUPS {
        assert_eq!(Repair(&mut up.replication).discard(file), Err(Refused::TableInUse(file)));
        assert_eq!(Repair(&mut up.replication).empty(gid), Ok(Ok(())));
    }
    assert_eq!(Repair(&mut up.replication).discard(file), Ok(()));
    while up.replication.engine().integrity().table(file).is_some() {
        assert!(up.runtime.step());
    }

    run.world.crash(0, Crash::LoseAll);
    run.world.start(0);
    assert!(GROUPS.iter().all(|gid| run.status(0, *gid).unwrap().group.is_installing));
    run.heal();
}

#[test]
fn a_damaged_replica_sends_no_snapshot() {
    let (mut run, _) = with_damaged_table();
    let other = run.status(1, GroupId::ROWS).unwrap().group;
    let request =
        SnapshotRequest { replica: other.replica, term: other.term, committed: other.committed };
    let token = run.world.token();
    run.replication(0).unwrap().open_snapshot(GroupId::ROWS, (request, None), token).unwrap();
    let mut name = 0;
    let error = loop {
        run.world.calm_step(5 * MS);
        match run.world.common.snapshots.remove(&token) {
            None => continue,
            Some(Err(error)) => break error,
            Some(Ok(SnapshotReply::Opened(opened))) => name = opened,
            Some(Ok(chunk)) => assert!(matches!(chunk, SnapshotReply::Chunk(_, false))),
        }
        run.replication(0).unwrap().read_snapshot(name, token);
    };
    assert!(error.to_string().contains("is damaged at byte"), "{error}");
}
