//! A node names the mistakes of its shell, and never blames a correct one.

use crate::map::Map;
use crate::single::settings;
use std::time::Duration;
use zab_node::{Input, Instant, LinkId, MemoryDisk, Node, Notice, Output, PeerPort, ShellMistake};

fn start() -> Node<Map> {
    Node::start(
        settings(3),
        &mut MemoryDisk::default(),
        Instant::ZERO,
        Duration::ZERO,
    )
    .unwrap()
}

fn mistakes(node: &mut Node<Map>) -> Vec<ShellMistake> {
    let mut mistakes = Vec::new();
    while let Some(output) = node.poll() {
        if let Output::Notice(notice @ Notice::ShellMistake(mistake)) = output {
            assert!(notice.is_warning());
            assert_eq!(notice.to_string(), mistake.to_string());
            mistakes.push(mistake);
        }
    }
    mistakes
}

#[test]
#[should_panic(expected = "number accepted links with accepted_link")]
fn a_link_number_of_the_shells_own_is_named() {
    let (link, port) = (LinkId(2), PeerPort::Election);
    start().step(Instant::ZERO, Input::Accepted { link, port });
}

#[test]
fn a_missing_batch_end_is_named_once_after_two_seconds() {
    let mut node = start();
    let mut named = Vec::new();
    for ms in (0..20_000).step_by(100) {
        node.step(Instant::from_millis(ms), Input::Timeout);
        named.extend(mistakes(&mut node).into_iter().map(|it| (ms, it)));
        if ms == 10_000 {
            node.step(Instant::from_millis(ms), Input::BatchEnd);
        }
    }
    assert_eq!(named, [(2_000, ShellMistake::NoBatchEnd)]);
    assert!(named[0].1.to_string().contains("pass `Input::BatchEnd`"));
}

#[test]
fn a_missing_timeout_is_named_once_two_seconds_after_the_deadline() {
    let mut node = start();
    let deadline = node.next_deadline().unwrap();
    let mut named = Vec::new();
    for now in (0..20_000).step_by(100).map(Instant::from_millis) {
        node.step(now, Input::BatchEnd);
        named.extend(mistakes(&mut node).into_iter().map(|it| (now, it)));
    }
    let [(at, mistake @ ShellMistake::NoTimeout)] = named[..] else {
        panic!("{named:?}");
    };
    assert_eq!(at.since(deadline).as_secs(), 2);
    assert!(mistake.to_string().contains("pass `Input::Timeout`"));
}

#[test]
fn a_late_first_timeout_is_no_mistake_and_ends_the_check() {
    let (mut node, mut now) = (start(), Instant::ZERO);
    for pause in 0..20 {
        now += Duration::from_secs(3_600);
        (0..100).for_each(|_| node.step(now, Input::BatchEnd));
        if pause == 2 {
            node.step(now, Input::Timeout);
        }
    }
    assert_eq!(mistakes(&mut node), []);
}

#[test]
fn pauses_and_spurious_timeouts_are_no_mistake() {
    let (mut node, mut now) = (start(), Instant::ZERO);
    for _ in 0..10 {
        for _ in 0..3 {
            now += Duration::from_secs(3_600);
            (0..100).for_each(|_| node.step(now, Input::Timeout));
        }
        node.step(now, Input::BatchEnd);
    }
    assert_eq!(mistakes(&mut node), []);
}
