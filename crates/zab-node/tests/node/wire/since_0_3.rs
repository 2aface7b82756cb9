//! The bytes that release 0.3.0 has added.

use super::{cluster, contents, on_the_page, parse};
use crate::network::{Network, Numbers};
use crate::versions::{WIDE, with_old_nodes};
use base16ct::lower::encode_string;
use std::time::Duration;
use zab_node::once::{Client, Command};
use zab_node::{Context, Input, Once, Snapshot, StateMachine, Zxid};

const MESSAGE: &str = "ff ff ff ff ff ff ff ff ff 01";
const TRIAL: &str = "fe ff ff ff ff ff ff ff ff 01";

/// `ID` stands for the id of node 1's last trial.
#[track_caller]
fn assert_sent(network: &Network, (from, to): (u64, u64), tag: &str, body: &str) {
    let mut trials = contents(network, 1, 3).into_iter().rev();
    let id = trials.find_map(|it| {
        let fields = it.strip_prefix(&parse(TRIAL)[..])?.get(1..)?;
        postcard::to_vec(&postcard::take_from_bytes::<(u64, u64)>(fields).ok()?.0).ok()
    });
    let body = on_the_page(body).replace("ID", &encode_string(&id.unwrap_or_default()));
    let (sent, expected) = (
        contents(network, from, to),
        [on_the_page(tag), &body].concat(),
    );
    assert!(
        sent.contains(&parse(&expected)),
        "{expected} is not in {sent:02x?}"
    );
}

#[test]
fn trials() {
    let mut network = with_old_nodes(&[2], |_| ());
    network.sent = Some(Vec::new());
    network.ask(1, 7).unwrap();
    assert_sent(&network, (1, 3), TRIAL, "04 ID 02 08 07");
    assert_sent(&network, (3, 2), MESSAGE, "0a ID 02 08 07");
    for link in [(2, 3), (3, 1)] {
        assert_sent(&network, link, MESSAGE, "0b ID 02 02 06 07");
    }
    assert_sent(&network, (3, 1), MESSAGE, "0d ID");
    network.kill(2);
    network.start_old(2, |_| ());
    network.run_for(3_000);
    assert_sent(&network, (2, 3), MESSAGE, "07");
    assert_sent(&network, (3, 2), MESSAGE, "0f");
    assert_sent(&network, (3, 1), MESSAGE, "0e");
    network.ask(1, WIDE).unwrap_err();
    let objection = r#"0c ID 02 2c "invalid value: integer `70000`, expected u16""#;
    assert_sent(&network, (3, 1), MESSAGE, objection);
}

#[test]
fn a_follower_packs_its_commands() {
    let mut network = cluster();
    network.write(1, [6]);
    network.submit_once(1, 7);
    network.submit_once(1, 8);
    network.run_for(0);
    let packed = "00  05 29  d9 d9 f7 ff 7a 62 05 00 00  01 SENDER 01 00 01 02 02 08 07  01 SENDER 02 01 01 02 02 08 08";
    super::assert_sent(&network, 1, 3, packed);
    assert_eq!(network.state(2), [6, 7, 8]);
}

#[test]
fn clocks_and_drained_nodes() {
    let mut network = cluster();
    network.give(1, Input::WallClock(Duration::from_secs(1)));
    network.give(1, Input::AvoidLeading(true));
    network.run_for(0);
    assert_sent(&network, (1, 3), MESSAGE, "08 e8 07");
    assert_sent(&network, (1, 3), MESSAGE, "09 01");
}

#[test]
fn the_commands_and_the_table_of_once() {
    let piece = |tokens| parse(&format!("d9 d9 f7 ff ff 74 6f 6b {}", on_the_page(tokens)));
    let mut state = Once::<Numbers>::default();
    for (command, tokens) in [
        (Command::Register, r#"14 00 48 "Register""#),
        (
            Client { id: 5, number: 0 }.call(7),
            r#"15 01 44 "Call" 17  19 42 "id" 08 05 46 "number" 08 01 00  08 07  00"#,
        ),
        (Command::Direct(7), r#"15 02 46 "Direct" 08 07"#),
    ] {
        assert_eq!(command.save().next(), Some(piece(tokens)));
        state.apply_with(command, Context::new(Zxid(5), Duration::ZERO));
    }
    let table = r#"19 47 "clients" 18 08 05  19 46 "number" 08 01 45 "reply" 03 01 44 "used" 08 02 00  00 47 "last_id" 08 05 44 "uses" 08 02 00"#;
    assert_eq!(state.save().next(), Some(piece(table)));
}
