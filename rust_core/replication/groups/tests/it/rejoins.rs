//! Damages the files that no snapshot can replace, under the faults and the writes of `moves`.
//!
//! A running node writes its manifest again, and crashes at any step of that. A node whose damage remains
//! must not start. Another takes its place, and crashes while it copies the groups.
//!
//! ```text
//! PHANTOM_SEED=7 cargo test -p phantom_groups --test it rejoins -- --ignored
//! ```

use std::path::{Path, PathBuf};
use std::sync::Arc;

use phantom_base::{GroupId, NodeId, Random, sqlstate};
use phantom_groups::is_replaceable;
use phantom_lsm::Engine;
use phantom_raft::Step;
use phantom_sim::trouble::{self, Trouble};
use phantom_sim::{DIR, MS, Simulation, seeds};
use phantom_vfs::{Crash, FaultScript, Vfs};

use crate::moves::{GROUPS, Run};

/// The node that takes the place of a damaged one.
const SUCCESSOR: usize = 3;

fn with_rows(seed: u64) -> Run {
    let mut run = Run::new(seed, 3);
    run.changes_members = false;
    run.start();
    run.heal();
    for gid in GROUPS.repeat(8) {
        run.write(gid);
    }
    run.heal();
    run
}

fn engine_of(run: &mut Run, n: usize) -> Arc<Engine> {
    Arc::clone(run.replication(n).unwrap().engine())
}

/// Flips a bit among the first bytes of a file.
fn flip(run: &mut Run, n: usize, name: impl AsRef<Path>, size_bytes: u64) {
    let offset = run.world.random.below(size_bytes);
    run.world.nodes[n].fs.flip(&Path::new(DIR).join(name), offset, 1).unwrap();
}

/// Damages one kind of file, which the running node must notice.
fn damage(run: &mut Run, n: usize, kind: u64) {
    let engine = engine_of(run, n);
    engine.flush().unwrap();
    match kind {
        0 => {
            // The last record could pass for a torn write, which only the control plane rules out.
            let (number, size_bytes) = engine.log().segment_sizes()[0];
            flip(run, n, format!("log/{number:010}.log"), size_bytes / 2);
            assert!(engine.log().verify_segment(number).is_err());
        }
        1 => {
            let table =
                engine.integrity().tables().into_iter().find(|table| !is_replaceable(table));
            let table = table.unwrap();
            flip(run, n, format!("tables/{:010}.tbl", table.file), table.size_bytes);
            assert!(engine.integrity().verify_table(table.file).is_err());
        }
        _ => {
            let fs = run.world.nodes[n].fs.clone();
            let prefix = if kind == 2 { "manifest-" } else { "CURRENT" };
            let names = fs.list(Path::new(DIR)).unwrap().into_iter();
            let name: PathBuf = names
                .filter(|name| name.to_string_lossy().starts_with(prefix))
                .max()
                .unwrap()
                .into();
            let size_bytes = fs.content(&Path::new(DIR).join(&name)).unwrap().len() as u64;
            flip(run, n, name, size_bytes / 2);
            fs.crash_at_change(fs.changes() + 1 + run.world.random.below(20));
            assert_ne!(engine.integrity().verify_manifest(), Ok(None));
        }
    }
}

/// Takes the next step of replacing the retired node in a group. Returns whether none is left.
fn replace(run: &mut Run, gid: GroupId) -> bool {
    let Some(retired) = run.world.retired else { return true };
    let Some((leader, status)) = run.leader(gid) else { return false };
    let [old, new] = [retired, SUCCESSOR].map(|n| NodeId(n as u32 + 1));
    let list = status.group.committed_list;
    let (step, node) = match (list.on(old), list.on(new)) {
        (Some(_), _) => (Step::Remove, old),
        (None, None) => (Step::AddLearner, new),
        _ if list.is_voter(new) => return true,
        _ => (Step::Promote, new),
    };
    let _ = run.replication(leader).unwrap().change_members(gid, list.index, step, node);
    false
}

fn is_replaced(run: &mut Run) -> bool {
    !GROUPS.map(|gid| replace(run, gid)).contains(&false)
}

fn run(seed: u64) -> [u64; 3] {
    let mut run = with_rows(seed);
    let n = run.world.random.below(3) as usize;
    damage(&mut run, n, seed % 4);
    run.world.crash(n, Crash::AnySubset(50));
    if let Err(error) = run.world.open(n) {
        assert_eq!(error.sqlstate, sqlstate::DATA_CORRUPTED, "{error:?}");
        run.world.retired = Some(n);
    }
    let is_rewritten = run.world.retired.is_none();
    assert!(!is_rewritten || seed % 4 >= 2, "only a manifest is written again");

    let trouble = Trouble::draw(&mut run.world, 6);
    let mut crashes = 0;
    run.is_calm = false;
    for _ in 0..600 {
        trouble.strike(&mut run.world);
        run.work();
        if !is_replaced(&mut run) && run.world.random.one_in(40) {
            run.world.crash(SUCCESSOR, Crash::AnySubset(50));
            run.world.start(SUCCESSOR);
            crashes += 1;
        }
        trouble.tick(&mut run.world);
    }

    trouble::end(&mut run.world);
    run.is_calm = true;
    let end = run.world.now() + 90_000 * MS;
    while !is_replaced(&mut run) {
        assert!(run.world.now() < end, "node {n} is not replaced");
        run.work();
        run.world.calm_step(5 * MS);
    }
    trouble::crash_all(&mut run.world);
    run.heal();
    [is_rewritten.into(), (!is_rewritten).into(), crashes]
}

#[test]
#[ignore = "slow"] // Simulates the replacement of a node for each seed.
fn nodes_with_damaged_logs_and_manifests_are_mended_or_replaced_and_nothing_is_lost() {
    let (seeds, total) = seeds::run_all(env!("CARGO_PKG_NAME"), "rejoins", 10, run);
    println!("{seeds} seeds: [manifests rewritten, nodes replaced, crashes meanwhile] {total:?}");
    assert!(seeds < 10 || !total.contains(&0), "too little happened: {total:?}");
}

fn fail_once(run: &Run, calls: &str) {
    let script = FaultScript::parse(&format!("{calls} nth=1 -> error(EIO)"));
    run.world.nodes[0].fs.set_faults(script.unwrap());
}

#[test]
fn a_bad_sector_is_damage_in_each_kind_of_file() {
    let mut run = with_rows(1);
    let engine = engine_of(&mut run, 0);
    engine.flush().unwrap();

    fail_once(&run, "op=read class=table");
    let file = engine.integrity().tables()[0].file;
    assert_eq!(engine.integrity().verify_table(file).unwrap_err().damaged_table(), Some(file));
    assert_eq!(engine.integrity().damaged().len(), 1);

    fail_once(&run, "op=read class=log");
    let error = engine.log().verify_segment(engine.log().segment_sizes()[0].0).unwrap_err();
    assert_eq!(error.sqlstate(), sqlstate::DATA_CORRUPTED);

    fail_once(&run, "op=read class=manifest");
    assert!(engine.integrity().verify_manifest().unwrap().is_some());

    drop(engine);
    for class in ["log", "manifest"] {
        run.world.crash(0, Crash::KeepAll);
        fail_once(&run, &format!("op=read class={class}"));
        assert_eq!(run.world.open(0).unwrap_err().sqlstate, sqlstate::DATA_CORRUPTED, "{class}");
    }
}

#[test]
fn a_failed_preallocation_is_reported() {
    let mut run = with_rows(1);
    fail_once(&run, "op=rename");
    let mut incidents = Vec::new();
    for _ in 0..400 {
        run.write(GroupId::ROWS);
        run.world.calm_step(5 * MS);
        incidents.extend(engine_of(&mut run, 0).incidents().take());
    }
    assert_eq!(
        incidents.first().and_then(|incident| incident.job),
        Some("preallocation of the log")
    );
}
