//! Which nodes go on serving when their states differ.

use super::*;

const REFUSED: Outcome<()> = Outcome::Failed(RequestError::StateDiffers);

/// A test changes `skew` at single nodes. The reference copy does not see that.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Skewed {
    sold: u64,
    skew: Cell<u8>,
}

impl PartialEq for Skewed {
    fn eq(&self, other: &Skewed) -> bool {
        self.sold == other.sold
    }
}

impl StateMachine for Skewed {
    type Command = Buy;
    type Reply = ();

    fn apply(&mut self, _: Buy) {
        self.sold += 1;
    }
}

/// Also returns the nodes: the leader, the other voters, and the spare nodes.
fn start(seed: u64, voters: usize, spares: usize) -> (Cluster<Skewed>, Vec<usize>) {
    let mut cluster = Cluster::builder(seed, voters).spare_nodes(spares).build();
    cluster.tolerates_differences = true;
    cluster.run_for(ms(3_000));
    let mut nodes = Vec::from_iter(0..voters + spares);
    nodes.swap(0, cluster.leader().unwrap());
    (cluster, nodes)
}

/// Nodes hash their states again only after a command, so this submits one.
fn skew(cluster: &mut Cluster<Skewed>, nodes: &[usize], skews: &[u8]) {
    for (node, skew) in nodes.iter().zip(skews) {
        let running = cluster.hosts[*node].node.as_ref().unwrap();
        running.state().unwrap().skew.set(*skew);
    }
    cluster.submit_once(nodes[0], Buy);
}

/// Waits for a comparison, and returns the indices of those `nodes` that answer no read, stale read
/// or command. The others must answer all three.
fn refusing(cluster: &mut Cluster<Skewed>, nodes: &[usize]) -> Vec<usize> {
    cluster.run_for(ms(8_000));
    let refuses = |index: &usize| {
        let node = nodes[*index];
        let (read, command) = (cluster.begin_read(node), cluster.submit_once(node, Buy));
        cluster.run_for(ms(1_500));
        let is_shown = cluster.read_stale(node).is_some();
        let outcomes = [read, command].map(|id| cluster.outcome(id).clone());
        let expected = match is_shown {
            true => [Outcome::Done, Outcome::Applied(())],
            false => [REFUSED, REFUSED],
        };
        assert_eq!(outcomes, expected, "node {node}");
        !is_shown
    };
    (0..nodes.len()).filter(refuses).collect()
}

#[test]
fn nodes_that_differ_from_the_majority_or_else_the_leader_answer_nothing() {
    let cases: [(usize, &[u8], &[usize]); 11] = [
        (3, &[0, 0, 0], &[]),
        (3, &[0, 1, 0], &[1]),
        (3, &[1, 0, 0], &[0]),
        (3, &[0, 1, 2], &[1, 2]),
        (2, &[1, 0], &[1]),
        (4, &[1, 1, 0, 0], &[2, 3]),
        (5, &[1, 1, 0, 0, 0], &[0, 1]),
        (5, &[0, 1, 1, 2, 2], &[1, 2, 3, 4]),
        // Nodes without a vote make no majority.
        (3, &[0, 0, 1, 1, 1], &[2, 3, 4]),
        (3, &[1, 0, 0, 1, 0], &[0, 3]),
        (1, &[0, 1, 1], &[1, 2]),
    ];
    for (voters, skews, expected) in cases {
        for seed in 0..6 {
            let (mut cluster, nodes) = start(seed, voters, skews.len() - voters);
            skew(&mut cluster, &nodes, skews);
            let refusing = refusing(&mut cluster, &nodes);
            assert_eq!(refusing, expected, "the wrong nodes refuse: {skews:?}");
            let leader = nodes.iter().position(|it| Some(*it) == cluster.leader());
            let leader = leader.expect("there is a leader");
            assert!(!expected.contains(&leader), "a contradicted node leads");
            assert!(leader == 0 || expected.contains(&0), "{skews:?}");
        }
    }
}

#[test]
fn a_contradicted_node_says_why_and_completes_a_quorum_until_it_is_repaired() {
    for (seed, wrong) in (0..6).flat_map(|seed| [(seed, 1), (seed, 2)]) {
        let (mut cluster, nodes) = start(seed, 3, 0);
        skew(&mut cluster, &[nodes[wrong]], &[1]);
        // Some of these are under way when the node learns of the difference.
        for _ in 0..1_000 {
            cluster.submit_once(nodes[wrong], Buy);
            cluster.run_for(ms(3));
        }
        assert!(cluster.pending.is_empty());
        let why = format!(
            "node {}: this node answers no read or command",
            nodes[wrong]
        );
        assert!((cluster.timeline.events.iter()).any(|(.., event)| event.starts_with(&why)));

        cluster.inflict(Fault::Crash(nodes[0]));
        assert_eq!(refusing(&mut cluster, &nodes[1..]), [wrong - 1]);
        assert_eq!(cluster.leader(), Some(nodes[3 - wrong]));

        cluster.inflict(Fault::Heal);
        assert_eq!(refusing(&mut cluster, &nodes), [wrong]);
        cluster.inflict(Fault::WipeDisk(nodes[wrong]));
        cluster.settle();
        assert_eq!(refusing(&mut cluster, &nodes), [0; 0]);
    }
}

#[test]
fn a_voter_that_returns_can_outvote_the_leader() {
    for seed in 0..6 {
        let (mut cluster, nodes) = start(seed, 3, 0);
        cluster.inflict(Fault::Isolate(nodes[2]));
        skew(&mut cluster, &nodes, &[1]);
        assert_eq!(refusing(&mut cluster, &nodes[..2]), [1]);
        // With a small log window, it is sent the leader's state, and then agrees with that.
        let installs = |cluster: &Cluster<Skewed>| {
            let running = cluster.hosts[nodes[2]].node.as_ref().unwrap();
            running.state().unwrap().skew.get() == 1
        };
        cluster.inflict(Fault::Heal);
        let refusing = refusing(&mut cluster, &nodes);
        assert_eq!(refusing, [usize::from(installs(&cluster))]);
        assert!(seed % 3 > 0 || refusing == [0]);
    }
}

#[test]
fn a_slow_voter_is_awaited_before_the_leader_decides() {
    for delay in (0..10).map(|step| ms(100 * step)) {
        let (mut cluster, nodes) = start(3, 3, 0);
        cluster.run_for(delay);
        cluster.inflict(Fault::Pause(nodes[2]));
        skew(&mut cluster, &nodes, &[1]);
        for _ in 0..14 {
            cluster.run_for(ms(100));
            assert!(cluster.read_stale(nodes[1]).is_some());
        }
        cluster.inflict(Fault::Heal);
        assert_eq!(refusing(&mut cluster, &nodes), [0]);
    }
}

#[test]
fn without_a_majority_an_election_makes_no_other_state_right() {
    for seed in 0..6 {
        let (mut cluster, nodes) = start(seed, 3, 0);
        skew(&mut cluster, &nodes, &[0, 1, 2]);
        assert_eq!(refusing(&mut cluster, &nodes), [1, 2]);
        cluster.inflict(Fault::Crash(nodes[0]));
        let others = refusing(&mut cluster, &nodes[1..]);
        assert_eq!(others, [0, 1], "a second state is served");
        let role =
            |cluster: &Cluster<Skewed>| cluster.hosts[nodes[1]].get().unwrap().summary().role;
        let before = role(&cluster);
        cluster.run_for(ms(10_000));
        assert_eq!(role(&cluster), before);

        cluster.inflict(Fault::Heal);
        assert_eq!(refusing(&mut cluster, &nodes), [1, 2]);
        assert_eq!(cluster.leader(), Some(nodes[0]));
    }
}
