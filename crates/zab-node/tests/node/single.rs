//! One node on a disk that completes every task at once.

use crate::map::{Command, Map};
use sim_environment::SimDisk;
use std::error::Error;
use std::time::Duration;
use zab_node::{
    Disk, Input, Instant, MemberAddress, Node, Output, RecoveryError, RequestError, RequestId,
    ServerId, Settings, Snapshot, StartError, StateMachine,
};

pub(crate) fn address(id: u64) -> MemberAddress {
    MemberAddress {
        host: format!("node{id}"),
        quorum_port: 1,
        election_port: 2,
    }
}

pub(crate) fn settings(members: u64) -> Settings {
    let members = (1..=members).map(|id| (ServerId(id), address(id)));
    let mut settings = Settings::new(ServerId(1), members, [7; 32]);
    settings.segment_bytes = 4096;
    settings.chunk_bytes = 5;
    settings
}

/// Counts the rounds of a loop, and fails the test instead of letting it hang.
#[derive(Default)]
pub(crate) struct Rounds(u32);

impl Rounds {
    #[track_caller]
    pub(crate) fn count(&mut self, problem: &str) {
        self.0 += 1;
        assert!(self.0 < 200_000, "{problem} after {} rounds", self.0);
    }
}

/// Runs a node until it is idle, and returns the outputs that are not for the disk.
pub(crate) fn run<M: StateMachine>(
    node: &mut Node<M>,
    disk: &mut SimDisk,
) -> Vec<Output<M::Reply>> {
    let (mut outputs, mut rounds) = (Vec::new(), Rounds::default());
    node.step(Instant::ZERO, Input::BatchEnd);
    while let Some(output) = node.poll() {
        rounds.count("the node is not idle");
        let Output::Disk(task) = output else {
            outputs.push(output);
            continue;
        };
        let bytes = disk.run(&task.op).unwrap();
        if let Some(id) = task.id {
            node.step(Instant::ZERO, Input::DiskDone { id, bytes });
            node.step(Instant::ZERO, Input::BatchEnd);
        }
    }
    outputs
}

/// Founds a sole voter's cluster, unless the disk was used. Only a test knows that it lost no disk.
pub(crate) fn found_once(settings: &Settings, disk: &mut impl Disk) {
    if settings.members.len() == 1 {
        let result = zab_node::found(settings, disk);
        assert!(matches!(result, Ok(()) | Err(StartError::AlreadyUsed)));
    }
}

pub(crate) fn start<M: StateMachine>(settings: Settings, disk: &mut SimDisk) -> Node<M> {
    found_once(&settings, disk);
    let mut node = Node::start(settings, disk, Instant::ZERO, Duration::ZERO).unwrap();
    run(&mut node, disk);
    node
}

pub(crate) fn submit<M: StateMachine>(node: &mut Node<M>, command: M::Command) {
    let id = RequestId(1);
    node.step(Instant::ZERO, Input::Submit { id, command });
}

fn put(key: usize) -> Command {
    Command::Put {
        key: key.to_string(),
        value: "value".into(),
    }
}

pub(crate) fn errors<R>(outputs: &[Output<R>]) -> Vec<RequestError> {
    let error = |output: &Output<R>| {
        let Output::Failed { error, .. } = output else {
            return None;
        };
        Some(*error)
    };
    outputs.iter().filter_map(error).collect()
}

/// A disk with twenty acknowledged commands.
fn written() -> SimDisk {
    let mut disk = SimDisk::default();
    let mut node = start::<Map>(settings(1), &mut disk);
    for key in 0..20 {
        submit(&mut node, put(key));
        assert!(matches!(
            run(&mut node, &mut disk)[..],
            [Output::Applied { reply: None, .. }]
        ));
    }
    disk
}

#[test]
fn a_sole_voter_refuses_to_start_from_a_corrupt_log() {
    let mut disk = written();
    let is_used =
        |(file, bytes): &(&wal::File, &[u8])| file.name.starts_with("log.") && bytes[0] != 0;
    let segment = disk.durable_files().find(is_used).unwrap().0.clone();
    disk.flip_bit(&segment, 300, 0);
    let error = Node::<Map>::start(settings(1), &mut disk, Instant::ZERO, Duration::ZERO).err();
    assert!(matches!(
        error,
        Some(StartError::Recovery(RecoveryError::Damaged { .. }))
    ));
    disk.flip_bit(&segment, 300, 0);
    assert_eq!(start::<Map>(settings(1), &mut disk).state().0.len(), 20);
}

#[test]
fn the_highest_id_is_valid() {
    let mut settings = settings(1);
    (settings.me, settings.members) = (ServerId(255), [(ServerId(255), address(1))].into());
    let node = start::<Map>(settings, &mut SimDisk::default());
    assert_eq!(node.leader(), Some(ServerId(255)));
}

#[test]
fn invalid_settings_are_rejected_before_the_disk_is_touched() {
    let changes: [fn(&mut Settings); 12] = [
        |it| it.me = ServerId(256),
        |it| it.members.clear(),
        |it| drop(it.members.insert(ServerId(256), address(2))),
        |it| drop(it.members.insert(ServerId(2), address(1))),
        |it| it.members.values_mut().for_each(|it| it.election_port = 1),
        |it| {
            it.members
                .values_mut()
                .for_each(|it| it.host = "a\nb".into());
        },
        |it| it.peer_timeout = Duration::ZERO,
        |it| it.catch_up_timeout = Duration::MAX,
        |it| it.requests_max = 0,
        |it| it.command_bytes_max = usize::MAX,
        |it| it.segment_bytes = 1,
        |it| it.chunk_bytes = 0,
    ];
    for change in changes {
        let (mut settings, mut disk) = (settings(1), SimDisk::default());
        change(&mut settings);
        let error =
            Node::<Map>::start(settings.clone(), &mut disk, Instant::ZERO, Duration::ZERO).err();
        assert!(
            matches!(error, Some(StartError::Settings(_))),
            "{settings:?}"
        );
        assert_eq!(disk.list().unwrap(), []);
    }
}

#[test]
fn a_failover_timeout_without_effect_is_a_warning() {
    let warnings = |failover_ms: Option<u64>, peer_ms| {
        let (mut settings, mut disk) = (settings(1), SimDisk::default());
        settings.failover_timeout = failover_ms.map(Duration::from_millis);
        settings.peer_timeout = Duration::from_millis(peer_ms);
        found_once(&settings, &mut disk);
        let mut node =
            Node::<Map>::start(settings, &mut disk, Instant::ZERO, Duration::ZERO).unwrap();
        let warning = |output| {
            let Output::Notice(notice) = output else {
                return None;
            };
            notice.is_warning().then(|| notice.to_string())
        };
        let outputs = run(&mut node, &mut disk).into_iter();
        outputs.filter_map(warning).collect::<Vec<_>>()
    };
    assert_eq!(
        warnings(Some(8_000), 2_000),
        [
            "a failover_timeout of 8000 ms has no effect, because it must be at least 1 ms and below \
          the peer_timeout of 2000 ms; to tolerate longer pauses, raise both"
        ]
    );
    for (failover_ms, peer_ms, count) in [
        (Some(2_000), 2_000, 1),
        (Some(0), 2_000, 1),
        (Some(1_999), 2_000, 0),
        (Some(8_000), 10_000, 0),
        (Some(1_000), 300, 0),
        (None, 2_000, 0),
    ] {
        assert_eq!(
            warnings(failover_ms, peer_ms).len(),
            count,
            "{failover_ms:?}"
        );
    }
}

#[test]
fn requests_beyond_the_limits_are_rejected() {
    let (mut settings, mut disk) = (settings(1), SimDisk::default());
    (settings.requests_max, settings.command_bytes_max) = (2, 9);
    let mut node = start::<Map>(settings, &mut disk);
    for key in [10, 1, 2, 3] {
        submit(&mut node, put(key));
    }
    let rejected = errors(&run(&mut node, &mut disk));
    assert_eq!(rejected, [RequestError::TooLarge, RequestError::Busy]);
    assert!(node.state().0.keys().eq(["1", "2"]));
}

#[test]
fn a_new_cluster_says_that_it_waits_for_all_members() {
    let mut disk = SimDisk::default();
    let mut node = start::<Map>(settings(3), &mut disk);
    submit(&mut node, put(1));
    assert_eq!(errors(&run(&mut node, &mut disk)), [RequestError::NoLeader]);
    node.step(Instant::from_millis(60_000), Input::BatchEnd);
    let Some(Output::Notice(notice)) = node.poll() else {
        panic!("the node says nothing");
    };
    assert_eq!(
        notice.to_string(),
        "no leader for 60 s; node 2 is unreachable; node 3 is unreachable; a new cluster starts once all of its members \
         are running"
    );
}

/// A state without serde, saved in one piece per line.
#[derive(Default)]
struct Lines(Vec<String>);

impl StateMachine for Lines {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, line: String) {
        self.0.push(line);
    }
}

impl Snapshot for Lines {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        let lines = self.0.clone();
        Box::new(lines.into_iter().map(String::into_bytes))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        self.0.push(str::from_utf8(piece)?.to_owned());
        Ok(())
    }
}

#[test]
fn a_snapshot_keeps_its_pieces_while_commands_are_applied() {
    let mut disk = SimDisk::default();
    let mut node = start::<Lines>(settings(1), &mut disk);
    let lines = ["", "a", "", &"long ".repeat(40), "during the snapshot"];
    for line in &lines[..4] {
        submit(&mut node, (*line).to_owned());
    }
    run(&mut node, &mut disk);
    node.step(Instant::ZERO, Input::Snapshot);
    submit(&mut node, lines[4].to_owned());
    run(&mut node, &mut disk);
    assert!(disk.newest_snapshot().is_some());
    assert_eq!(start::<Lines>(settings(1), &mut disk).state().0, lines);

    let error = Node::<Map>::start(settings(1), &mut disk, Instant::ZERO, Duration::ZERO).err();
    assert!(matches!(
        error,
        Some(StartError::Recovery(RecoveryError::StateRefused { .. }))
    ));
}

#[test]
fn a_node_stops_at_a_command_that_it_cannot_decode() {
    let mut disk = written();
    let mut node =
        Node::<Lines>::start(settings(1), &mut disk, Instant::ZERO, Duration::ZERO).unwrap();
    submit(&mut node, "line".into());
    let outputs = run(&mut node, &mut disk);
    assert!(
        outputs
            .iter()
            .any(|output| matches!(output, Output::Stop(_)))
    );
    assert_eq!(errors(&outputs), [RequestError::NoLeader]);
    assert_eq!((node.state().0.len(), node.next_deadline()), (0, None));
    assert_eq!(start::<Map>(settings(1), &mut disk).state().0.len(), 20);
}
