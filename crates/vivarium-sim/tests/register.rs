//! The main example of `docs/properties.md`. `manual.rs` compares the two.

use tokio::sync::Notify;
use vivarium_client::{Error, ErrorCode, runtime};
use vivarium_sim::{History, Step, Workload, incidents, proptest};

#[derive(Debug, PartialEq)]
enum Op {
    Read,
    Set { value: u8, if_version: i32 },
}

pub(crate) fn check_register(seed: u64, steps: &[Step]) {
    let mut workload = Workload::new(seed, (History::default(), Notify::new()));
    workload.clients(3, async |client, (history, written)| {
        let if_version = client.get_data("/node").await?.stat.version;
        let value = runtime::random_seed()[0];
        let set = async {
            match client.set_data("/node", &[value], Some(if_version)).await {
                Err(error) if error.code() == Some(ErrorCode::BadVersion) => Ok(None),
                result => Ok(Some((vec![value], result?.version))),
            }
        };
        let op = Op::Set { value, if_version };
        history.record(op, set, Error::is_outcome_unknown).await?;
        written.notify_waiters();
        Ok(())
    });
    workload.at_each_server(async |client, (history, written)| {
        written.notified().await;
        let read = async {
            client.sync("/node").await?;
            let node = client.get_data("/node").await?;
            Ok(Some((node.data, node.stat.version)))
        };
        history.record(Op::Read, read, |_| false).await.map(drop)
    });
    workload.run(steps);

    let (history, _) = &*workload.seen;
    history.assert_linearizable((vec![], 0), |(data, version), op| {
        match *op {
            Op::Read => {}
            Op::Set { if_version, .. } if if_version != *version => return None,
            Op::Set { value, .. } => (*data, *version) = (vec![value], *version + 1),
        }
        Some((data.clone(), *version))
    });
}

proptest! {
    #![proptest_config(proptest::test_runner::Config::with_cases(2))]
    #[test]
    fn the_register_is_linearizable(seed: u64, steps in incidents(4..8)) {
        check_register(seed, &steps);
    }
}
