use super::*;
use core::assert_matches;

const TWO: &str = "server.1=a:1:2;3\nserver.2=b:1:2;3\n";

/// A command that has opened its session and asks for the members.
fn started(command: &Command) -> Members {
    let mut members = Members::new(Instant::ZERO, command, "a:3", Duration::from_secs(5)).unwrap();
    assert_eq!(answer(&mut members, ""), Some(Output::ReadConfig));
    members
}

/// The last output after an input at second `at`.
fn feed(members: &mut Members, at: u64, input: Input) -> Option<Output> {
    members.handle(Instant::from_millis(at * 1_000), input);
    core::iter::from_fn(|| members.poll_output()).last()
}

fn answer(members: &mut Members, text: &str) -> Option<Output> {
    feed(members, 0, Input::Answered(text.to_owned()))
}

fn failed() -> Input {
    Input::Failed("connection lost".to_owned())
}

fn removal(id: &str, version: Option<i64>) -> Output {
    Output::Reconfig {
        joining: None,
        leaving: Some(id.to_owned()),
        version,
    }
}

#[test]
fn long_cells_of_the_list_stay_apart() {
    let row = super::ListedMember {
        id: zk_types::ServerId(1_234_567_890),
        role: zk_types::PeerRole::Participant,
        mode: "unreachable".to_owned(),
        zxid: None,
        behind: Some(1_000_000_000),
        version: None,
        address: "a:3".to_owned(),
    };
    assert_eq!(
        super::table(&[row]),
        "SERVER      ROLE         MODE          BEHIND      ADDRESS\n\
         1234567890  participant  disconnected  1000000000  a:3\n"
    );
}

#[test]
fn a_member_without_a_client_port_is_not_listed_as_down() {
    let mut members = started(&Command::List);
    let view = answer(&mut members, "server.1=a:1:2\nserver.2=b:1:2;3");
    assert_eq!(view, Some(Output::AskEnsemble("a:3".to_owned())));
    // Apache closes the connection.
    let status = feed(&mut members, 0, failed());
    assert_eq!(status, Some(Output::AskStatus("b:3".to_owned())));
    let table = "SERVER  ROLE         MODE       BEHIND  ADDRESS\n\
                 1       participant  not known          a:1:2\n\
                 2       participant  down               b:3\n";
    let finished = Output::Finished(Ok(table.to_owned()));
    assert_eq!(feed(&mut members, 0, failed()), Some(finished));
}

#[test]
fn an_old_server_stays_when_its_replacement_was_removed_meanwhile() {
    let new = "3=c:1:2;3".to_owned();
    let mut members = started(&Command::Replace { old: 1, new });
    let first = answer(&mut members, &format!("{TWO}server.3=c:1:2;3\nversion=7"));
    assert_eq!(first, Some(removal("1", Some(7))));
    feed(&mut members, 0, Input::Rejected(ErrorCode::BadVersion));
    assert_eq!(
        feed(&mut members, 1, Input::Timeout),
        Some(Output::ReadConfig)
    );
    let adds_again = Output::Reconfig {
        joining: Some("server.3=c:1:2:observer;0.0.0.0:3".to_owned()),
        leaving: None,
        version: Some(8),
    };
    assert_eq!(
        answer(&mut members, &format!("{TWO}version=8")),
        Some(adds_again)
    );
}

#[test]
fn a_version_that_the_leader_does_not_know_is_not_sent_again() {
    let mut members = started(&Command::Remove(2));
    let config = format!("{TWO}version=7");
    assert_eq!(answer(&mut members, &config), Some(removal("2", Some(7))));
    feed(&mut members, 0, Input::Rejected(ErrorCode::BadVersion));
    feed(&mut members, 1, Input::Timeout);
    assert_eq!(answer(&mut members, &config), Some(removal("2", None)));
}

#[test]
fn after_a_lost_answer_the_members_are_tried_but_no_other_ensemble_is_changed() {
    let mut members = started(&Command::Remove(1));
    answer(&mut members, TWO);
    feed(&mut members, 0, failed());
    let connect = |servers: &str| Some(Output::Connect(servers.to_owned()));
    assert_eq!(feed(&mut members, 1, Input::Timeout), connect("a:3"));
    assert_eq!(feed(&mut members, 1, failed()), connect("a:3,b:3"));
    answer(&mut members, "");
    let other = Input::Answered("server.1=x:1:2;3\nserver.2=y:1:2;3".to_owned());
    let Some(Output::Finished(Err(message))) = feed(&mut members, 5, other) else {
        panic!("the command has timed out");
    };
    assert!(message.contains("another ensemble"), "{message}");
}

/// Everything that the command prints after this answer.
fn printed(members: &mut Members, text: &str) -> String {
    members.handle(Instant::ZERO, Input::Answered(text.to_owned()));
    let mut lines = String::new();
    while let Some(output) = members.poll_output() {
        if let Output::Log(line) | Output::Finished(Err(line)) = output {
            lines.push_str(&line);
        }
    }
    lines
}

#[test]
fn only_a_server_that_was_seen_to_leave_may_be_stopped() {
    let mut members = started(&Command::Remove(3));
    answer(&mut members, &format!("{TWO}server.3=c:1:2;3"));
    assert!(printed(&mut members, TWO).contains("you can stop it now"));

    let said = printed(&mut started(&Command::Remove(3)), TWO);
    assert!(!said.contains("you can stop it"), "{said}");
    assert!(said.ends_with("of 1 at a:1:2, 2 at b:1:2"), "{said}");
}

#[test]
fn the_old_server_does_not_vouch_for_its_replacement_at_the_same_client_address() {
    let new = "3=b:4:5;3".to_owned();
    let mut members = started(&Command::Replace { old: 2, new });
    let probe = answer(&mut members, &format!("{TWO}server.3=b:4:5:observer;3"));
    assert_eq!(probe, Some(Output::AskStatus("b:3".to_owned())));
    let said = printed(&mut members, "Zxid: 0x1\nMode: follower\n");
    assert!(said.contains("no other server uses"), "{said}");
    assert!(members.next_deadline().is_some(), "it waits");
}

#[test]
fn a_leader_that_cannot_reconfigure_is_not_asked_again() {
    let mut members = started(&Command::Remove(2));
    answer(&mut members, TWO);
    let output = feed(&mut members, 0, Input::Rejected(ErrorCode::Unimplemented));
    assert_matches!(output, Some(Output::Finished(Err(why))) if why.contains("migration"));
}

#[test]
fn a_denied_change_names_the_credential_and_the_setting_that_it_must_match() {
    let mut members = started(&Command::Remove(2));
    answer(&mut members, TWO);
    let output = feed(&mut members, 0, Input::Rejected(ErrorCode::NoAuth));
    let Some(Output::Finished(Err(why))) = output else {
        panic!("{output:?}");
    };
    assert!(why.contains("--auth digest:super,"), "{why}");
    assert!(why.contains("superDigest"), "{why}");
}

#[test]
fn the_advised_command_adds_a_client_port_to_a_server_with_several_addresses() {
    let config = format!("{TWO}server.3=c:1:2|d:1:2:observer");
    let advice = printed(&mut started(&Command::Promote(3)), &config);
    let server = advice.split('\'').nth(1).unwrap().replace("PORT", "3");
    let observer = false;
    let output = answer(&mut started(&Command::Add { server, observer }), &config);
    assert_matches!(output, Some(Output::Reconfig { .. }));
}

#[test]
fn another_observer_does_not_vouch_for_a_new_voter() {
    let named = |id| {
        Input::Ensemble(EnsembleView {
            server: ServerId(id),
            leader: None,
            leaderless_ms: None,
            members: Vec::new(),
            elections: Vec::new(),
        })
    };
    for (identity, promotes) in [(named(3), true), (named(4), false), (failed(), true)] {
        let new = "3=c:1:2;3".to_owned();
        let mut members = started(&Command::Replace { old: 2, new });
        answer(&mut members, &format!("{TWO}server.3=c:1:2:observer;3"));
        let question = answer(&mut members, "Zxid: 0x1\nMode: observer\n");
        assert_eq!(question, Some(Output::AskEnsemble("c:3".to_owned())));
        let next = feed(&mut members, 0, identity);
        assert_eq!(matches!(next, Some(Output::Reconfig { .. })), promotes);
    }
}
