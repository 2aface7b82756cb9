//! Fuzzes the import of Apache ZooKeeper's logs and snapshots.

use apache_files::{AccessLists, LogReader, LogWriter, Order, SnapshotWriter, read_snapshot};
use zk_types::{Acl, StoredStat, Zxid};
use znode_tree::{Adoption, Tree, TreeConfig};

/// If the first byte is odd, the rest is one transaction and gets a valid checksum; otherwise it is a whole log. Decoded entries must round-trip,
/// and must apply to a tree without a panic.
pub fn apache_log(bytes: &[u8]) {
    let Some((mode, rest)) = bytes.split_first() else {
        return;
    };
    let file = if mode % 2 == 1 {
        log_of(rest)
    } else {
        rest.to_vec()
    };
    let Ok(mut log) = LogReader::new(&file) else {
        return;
    };
    let mut adoption = Adoption::new(TreeConfig::new([1, 2]));
    let root = adoption.add("/", None, Some(&Acl::open()), &StoredStat::default());
    root.expect("the root comes first");
    let mut order = Order::behind(Zxid::ZERO);
    let mut written = LogWriter::new();
    let mut entries = Vec::new();
    for entry in log.by_ref().filter_map(Result::ok) {
        written.append(&entry.header, &entry.txn, entry.digest);
        // Apply out-of-order transactions too: the tree must tolerate them.
        let _ = order.admit(entry.header.zxid);
        if adoption.replay(&entry.header, &entry.txn).is_err() {
            return;
        }
        entries.push((entry.header, entry.txn, entry.digest));
    }
    let again = written.take();
    let again = LogReader::new(&again).expect("it has a header");
    let again = again.map(|entry| entry.expect("it was just written"));
    assert!(
        again
            .map(|entry| (entry.header, entry.txn, entry.digest))
            .eq(entries),
        "a log reads back"
    );
    if let Ok(tree) = adoption.finish(order.last(), |_| false) {
        snapshot_reads_back(&tree);
    }
}

/// An odd first byte adds a correct checksum to the rest.
pub fn apache_snapshot(bytes: &[u8]) {
    let Some((mode, rest)) = bytes.split_first() else {
        return;
    };
    let mut file = rest.to_vec();
    if mode % 2 == 1 {
        let sum = adler2::adler32_slice(&file);
        file.extend([0; 4]);
        file.extend(sum.to_be_bytes());
        file.extend([0, 0, 0, 1, b'/']);
    }
    if let Some(tree) = adopt(&file) {
        snapshot_reads_back(&tree);
    }
}

fn adopt(file: &[u8]) -> Option<Tree> {
    let (head, mut nodes) = read_snapshot(file).ok()?;
    let mut adoption = Adoption::new(TreeConfig::new([1, 2]));
    for node in nodes.by_ref() {
        let node = node.ok()?;
        let acl = list_of(&head.access, node.access);
        let added = adoption.add(&node.path, node.data, acl.as_deref(), &node.stat);
        added.ok()?;
    }
    nodes.finish().ok()?;
    adoption.finish(Zxid(1), |_| true).ok()
}

fn list_of(lists: &AccessLists, number: i64) -> Option<Vec<Acl>> {
    lists.get(number).map(std::borrow::Cow::into_owned)
}

/// Checks that a tree round-trips through Apache's snapshot format.
fn snapshot_reads_back(tree: &Tree) {
    let mut lists = Vec::new();
    tree.each_stored(&mut |node| lists.push(node.acl.to_vec()));
    let access = (1..).zip(lists.iter().map(Vec::as_slice));
    let access: Vec<(i64, &[Acl])> = access.collect();
    let mut writer = SnapshotWriter::new(std::iter::empty(), access.into_iter());
    let mut number = 0;
    tree.each_stored(&mut |node| {
        number += 1;
        writer.node(node.path, node.data, number, &node.stat);
    });
    let file = writer.finish(Zxid(1), tree.digest());
    let again = adopt(&file).expect("a snapshot reads back");
    assert_eq!(again.digest(), tree.digest());
    assert_eq!(again.node_count(), tree.node_count());
}

/// A log with one transaction.
fn log_of(payload: &[u8]) -> Vec<u8> {
    let mut file = LogWriter::new().take();
    file.extend([0; 4]);
    file.extend(adler2::adler32_slice(payload).to_be_bytes());
    file.extend(
        u32::try_from(payload.len())
            .expect("it is short")
            .to_be_bytes(),
    );
    file.extend(payload);
    file.push(b'B');
    file
}
