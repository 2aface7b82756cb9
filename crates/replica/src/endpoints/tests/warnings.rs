//! Tests of the warning about members that no file keeps.

use super::*;

impl Server {
    /// Answers the write of the members, if there is one, and returns the servers of each warning
    /// since the last call.
    fn answer(&mut self, outcome: Result<(), &str>) -> Vec<Vec<u64>> {
        let mut outputs = VecDeque::from(core::mem::take(&mut self.outputs));
        let mut warnings = Vec::new();
        let mut rounds = 0..10_000;
        while let Some(output) = outputs.pop_front().or_else(|| self.endpoints.poll_output()) {
            assert!(rounds.next().is_some(), "the outputs never end");
            if let Output::UpdateFile {
                ticket,
                update: FileUpdate::Members { .. },
            } = output
            {
                self.endpoints
                    .on_file_updated(Instant::ZERO, ticket, outcome);
            } else if let Output::Notice(Notice::MembersNotStored { servers }) = output {
                warnings.push(servers.iter().map(|id| id.0).collect());
            }
        }
        warnings
    }

    /// Fails the writes of the members, and counts the warnings that give the cause.
    fn causes_of_failed_writes(&mut self) -> usize {
        for output in core::mem::take(&mut self.outputs) {
            if let Output::UpdateFile {
                ticket,
                update: FileUpdate::Members { .. },
            } = output
            {
                self.endpoints
                    .on_file_updated(Instant::ZERO, ticket, NO_FILE);
            }
        }
        core::iter::from_fn(|| self.endpoints.poll_output())
            .filter(|output| matches!(output, Output::Notice(Notice::FileNotUpdated { .. })))
            .count()
    }
}

const NO_FILE: Result<(), &str> = Err("no file");

#[test]
fn each_change_that_is_not_stored_gives_one_warning() {
    let file = list(&["a"], 0);
    let mut server = Server::start(&file, &file).serving(&file);
    server.commit(&list(&["a", "b"], 7));
    assert_eq!(server.answer(NO_FILE), [[2]]);
    let retry = server.endpoints.next_deadline().unwrap();
    server.endpoints.on_timeout(retry);
    assert!(server.answer(NO_FILE).is_empty());
    server.commit(&list(&["a", "b", "c"], 8));
    assert_eq!(server.answer(NO_FILE), [[2, 3]]);
    server.commit(&list(&["a", "b", "c", "d"], 9));
    assert!(server.answer(Ok(())).is_empty());
    server.commit(&list(&["a", "b", "c"], 10));
    assert_eq!(server.answer(NO_FILE), [[4]]);
}

#[test]
fn a_start_with_old_members_gives_one_warning_whatever_the_shell_answers() {
    let (file, log) = (list(&["a"], 0), list(&["a", "b", "c"], 7));
    for outcome in [Ok(()), NO_FILE] {
        let mut server = Server::start(&file, &log).serving(&log);
        assert_eq!(server.answer(outcome), [[2, 3]]);
    }
}

#[test]
fn a_read_only_file_with_the_right_servers_gives_no_warning() {
    let log = Membership::parse("server.1=a:2888:3888;2181\nserver.2=b:2888:3888;2181\nversion=7")
        .unwrap();
    let mut server = Server::start(&list(&["a", "b"], 0), &log).serving(&log);
    assert!(server.answer(NO_FILE).is_empty());
}

#[test]
fn a_file_that_is_ahead_of_the_known_commits_gives_no_warning() {
    let (old, new) = (list(&["a"], 7), list(&["a", "b"], 8));
    for file in [&new, &list(&["a", "b"], 0)] {
        let lists = Lists {
            pending: Some(&new),
            ..settled(&old)
        };
        let mut server = Server::start(file, file);
        server.endpoints = Endpoints::new(&server.settings, file, lists);
        assert!(server.answer(NO_FILE).is_empty());
    }
}

#[test]
fn a_wiped_server_warns_only_of_the_members_that_it_serves_with() {
    let (file, earlier) = (list(&["a", "b", "c"], 0), list(&["a", "b"], 7));
    for (last, warnings) in [
        (list(&["a", "b", "c"], 8), 0),
        (list(&["a", "b", "c", "d"], 8), 1),
    ] {
        let mut server = Server::start(&file, &file);
        for replayed in [&earlier, &last] {
            server.commit(replayed);
            assert!(server.answer(NO_FILE).is_empty());
        }
        assert_eq!(server.serving(&last).answer(NO_FILE).len(), warnings);
    }
}

#[test]
fn the_cause_of_a_failed_write_is_reported_once_for_each_new_list() {
    let file = list(&["a"], 0);
    let mut server = Server::start(&file, &file).serving(&file);
    let changes = [
        (&["a"][..], 0),
        (&["a", "b"], 1),
        (&["a", "b"], 0),
        (&["a", "b", "c"], 1),
    ];
    for (version, (hosts, warnings)) in (7..).zip(changes) {
        server.commit(&list(hosts, version));
        assert_eq!(server.causes_of_failed_writes(), warnings, "{version}");
    }
}

#[test]
fn a_failed_write_is_not_reported_if_the_file_was_corrected_by_hand() {
    let log = list(&["a", "b"], 7);
    for (hosts, warns) in [(&["a", "b"][..], false), (&["a", "b", "c"], true)] {
        let mut server = Server::start(&list(hosts, 0), &log).serving(&log);
        assert_eq!(server.causes_of_failed_writes(), usize::from(warns));
    }
}

#[test]
fn a_removed_server_reports_a_failed_write_and_one_that_was_never_a_member_does_not() {
    let (file, without_me) = (list(&["a", "b"], 0), list(&["a", "b"], 7));
    let without_me = without_me.without_member(ServerId(1));
    let mut removed = Server::start(&file, &file).serving(&file);
    removed.commit(&without_me);
    assert_eq!(removed.causes_of_failed_writes(), 1);
    let mut joining = Server::start(&file, &without_me).serving(&without_me);
    assert_eq!(joining.causes_of_failed_writes(), 0);
}
