//! A lookup that misses the cache gives the same answer as one that hits it.

use phantom_sim::Simulation;

use super::resets::{answered, connected, started};

#[test]
fn only_a_changed_row_refuses_a_lock_whichever_lookups_miss() {
    let mut cluster = started();
    assert_eq!(cluster.ask(0, "INSERT INTO rows VALUES (1, 'same'), (2, 'first')").error, None);
    for pattern in (0..8).chain([u64::MAX]) {
        let mut client = connected(&mut cluster, 0);
        client.query("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT v FROM rows WHERE id = 1");
        assert_eq!(
            cluster.calm_until("a row", |cluster| answered(cluster, &mut client)).error,
            None
        );
        let change = format!("UPDATE rows SET v = '{pattern}' WHERE id = 2");
        assert_eq!(cluster.ask(0, &change).error, None);

        for (id, wanted) in [(1, None), (2, Some("40001"))] {
            (0..3).for_each(|n| cluster.core(n).replication().engine().inject_misses(pattern));
            client.query(&format!("SELECT v FROM rows WHERE id = {id} FOR UPDATE"));
            let answer = cluster.calm_until("a lock", |cluster| answered(cluster, &mut client));
            let code = answer.error.map(|(code, _)| code);
            assert_eq!(code.as_deref(), wanted, "row {id}, misses {pattern:b}");
        }
        client.close();
    }
}
