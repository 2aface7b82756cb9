//! Queues, counters, transactions and caches.

use super::*;

stories!(
    an_item_is_queued_once,
    a_consumer_waits_for_an_item_and_acknowledges_it,
    a_consumer_takes_the_first_free_item_and_returns_it,
    an_addition_is_applied_once_despite_a_conflict,
    an_addition_refuses_what_is_no_number,
    a_transaction_is_applied_once,
    a_transaction_names_the_operation_that_failed,
    a_cache_follows_its_tree_down_to_its_depth,
);

fn an_item_is_queued_once(plan: Plan) -> Run<Producer> {
    let is_undisturbed = plan.faults.is_empty();
    let producer = Producer::new("/queue", 7, "me", b"work".to_vec(), acl());
    let mut run = Run::new(producer, plan);
    let path = run.end().outcome().cloned().unwrap().unwrap();
    let item = "/queue/entries/entry-007-0000000000";
    assert!(path.map_or(!is_undisturbed, |path| path == item));
    assert_eq!(run.server.children("/queue"), ["entries"]);
    assert_eq!(run.server.children("/queue/entries").len(), 1);
    assert_eq!(run.server.data(item).unwrap(), b"work");
    run
}

fn taken(name: &str) -> Delivery {
    let (name, data) = (name.to_owned(), b"work".to_vec());
    Delivery::Taken(Item { name, data })
}

fn a_consumer_waits_for_an_item_and_acknowledges_it(plan: Plan) -> Run<Consumer> {
    let mut run = Run::new(Consumer::new("/queue", "me", acl()), plan);
    assert_eq!(run.settle().delivery(), Delivery::Waiting);
    assert_eq!(run.server.watched(), ["/queue/entries", "/queue/taken"]);
    run.server.put_as(RIVAL, "/queue/taken/a", b"rival");
    run.server.put("/queue/entries/a", b"work");
    assert_eq!(run.settle().delivery(), Delivery::Waiting);
    run.server.end_session(RIVAL);
    assert_eq!(run.settle().delivery(), taken("a"));
    assert_eq!(run.server.ephemerals(OWN), ["/queue/taken/a"]);
    run.driver.update(Consumer::acknowledge);
    assert_eq!(run.driver.recipe().delivery(), taken("a"));
    assert_eq!(run.end().delivery(), Delivery::Acknowledged);
    assert_eq!(run.server.children("/queue/entries"), [""; 0]);
    run
}

fn a_consumer_takes_the_first_free_item_and_returns_it(plan: Plan) -> Run<Consumer> {
    let stale = ["gone".to_owned()].into();
    let mut run = Run::new(Consumer::with_free("/queue", "me", acl(), stale), plan);
    for name in ["a", "b", "c", "d"] {
        run.server.put(&child("/queue/entries", name), b"work");
    }
    run.server.put_as(RIVAL, "/queue/taken/a", b"rival");
    run.run_until(|it| matches!(it, ClientRequest::GetChildren { .. }));
    run.run_until(is_multi);
    run.server.put_as(RIVAL, "/queue/taken/b", b"rival");
    let consumer = run.settle();
    assert_eq!(consumer.delivery(), taken("c"));
    assert!(consumer.free().eq(["d"]));
    run.driver.update(Consumer::give_back);
    assert_eq!(run.end().delivery(), Delivery::Returned);
    assert_eq!(run.server.children("/queue/entries").len(), 4);
    assert_eq!(run.server.children("/queue/taken"), ["a", "b"]);
    run
}

fn addition(form: Form, plan: Plan) -> Run<Addition> {
    Run::new(Addition::new("/count", form, 2, "me", acl()), plan)
}

fn an_addition_is_applied_once_despite_a_conflict(plan: Plan) -> Run<Addition> {
    let mut run = addition(Form::Text, plan);
    run.run_until(is_multi);
    run.server.put("/count", b"40");
    assert_eq!(run.end().sum(), Some(Sum::Is(42)));
    assert_eq!(run.server.data("/count").unwrap(), b"42");
    run
}

fn an_addition_refuses_what_is_no_number(plan: Plan) -> Run<Addition> {
    let mut run = addition(Form::Long, plan);
    run.server.put("/count", b"1");
    assert_eq!(run.end().sum(), Some(Sum::NoNumber));
    run
}

#[test]
fn each_form_of_counter_has_its_encoding_and_its_limit() {
    let int = |number: i32| number.to_be_bytes().to_vec();
    let long = |number: i64| number.to_be_bytes().to_vec();
    for (form, before, sum, after) in [
        (Form::Text, Vec::new(), Sum::Is(2), b"2".to_vec()),
        (Form::Int, int(-7), Sum::Is(-5), int(-5)),
        (Form::Long, long(-7), Sum::Is(-5), long(-5)),
        (Form::Int, int(i32::MAX), Sum::TooLarge, int(i32::MAX)),
        (Form::Long, long(i64::MAX), Sum::TooLarge, long(i64::MAX)),
    ] {
        let mut run = addition(form, Plan::default());
        run.server.put("/count", &before);
        assert_eq!(run.end().sum(), Some(sum));
        assert_eq!(run.server.data("/count").unwrap(), after);
    }
}

fn deletions(paths: &[&str], plan: Plan) -> Run<Transaction> {
    let delete = |path: &&str| MultiOp::Delete {
        path: (*path).to_owned(),
        version: None,
    };
    let ops = paths.iter().map(delete).collect();
    let mut run = Run::new(Transaction::new("/the/marks", "me", ops, acl()), plan);
    run.server.put("/a", b"");
    run
}

fn a_transaction_is_applied_once(plan: Plan) -> Run<Transaction> {
    let is_undisturbed = plan.faults.is_empty();
    let mut run = deletions(&["/a"], plan);
    let Some(Verdict::Committed { zxid, parts }) = run.end().verdict().cloned() else {
        panic!("{:?}", run.driver.recipe())
    };
    assert!(zxid > run.server.stat("/the/marks").unwrap().czxid);
    assert!(parts == [PartResponse::Done] || parts.is_empty() && !is_undisturbed);
    assert_eq!(run.server.stat("/a"), None);
    run
}

fn a_transaction_names_the_operation_that_failed(plan: Plan) -> Run<Transaction> {
    let mut run = deletions(&["/a", "/missing"], plan);
    let (part, code) = (1, ErrorCode::NoNode);
    assert_eq!(run.end().verdict(), Some(&Verdict::Refused { part, code }));
    assert!(run.server.stat("/a").is_some());
    run
}

#[test]
fn a_transaction_cannot_delete_the_directory_of_its_marker() {
    let mut run = deletions(&["/a", "/the/marks"], Plan::default());
    run.server.put("/the/marks", b"");
    let (part, code) = (1, ErrorCode::NotEmpty);
    assert_eq!(run.end().verdict(), Some(&Verdict::Refused { part, code }));
}

#[test]
fn a_refused_marker_is_not_blamed_on_an_operation() {
    let mut run = deletions(&["/a"], Plan::default());
    run.server.put("/the/marks/_t_me", b"");
    let failed = Verdict::Failed(ClientError::Server(ErrorCode::NodeExists));
    assert_eq!(run.end().verdict(), Some(&failed));
}

fn a_cache_follows_its_tree_down_to_its_depth(plan: Plan) -> Run<Cache> {
    fn assert_holds(run: &mut Run<Cache>, paths: &[&str], changes: u64) {
        run.settle();
        let cache = run.driver.recipe();
        let cached = cache
            .nodes()
            .unwrap()
            .map(|(path, node)| (path, &*node.data));
        let stored = paths.iter().map(|it| (*it, run.server.data(it).unwrap()));
        assert!(cached.eq(stored), "{cache:?}");
        assert!(cache.is_complete());
        assert_eq!(cache.changes(), changes);
        assert_eq!(cache.settled_changes(), Some(changes));
    }
    let mut run = Run::new(Cache::new("/tree", 2), plan);
    run.server.put("/tree/a/b/deep", b"");
    run.server.put("/tree/secret", b"");
    run.server.unreadable = &["/tree/secret"];
    assert_eq!(run.driver.recipe().settled_changes(), None);
    assert_holds(&mut run, &["/tree", "/tree/a", "/tree/a/b"], 4);
    for path in ["/tree", "/tree/a/b", "/tree/a/b/deep", "/tree/c"] {
        run.server.put(path, b"new");
    }
    assert_holds(&mut run, &["/tree", "/tree/a", "/tree/a/b", "/tree/c"], 7);
    run.server.remove("/tree/c");
    assert_holds(&mut run, &["/tree", "/tree/a", "/tree/a/b"], 8);
    // This server does not replay the events that a client has missed.
    for path in ["/tree/a/b/deep", "/tree/a/b"] {
        run.server.remove(path);
    }
    run.server.messages.clear();
    run.disconnect();
    assert_holds(&mut run, &["/tree", "/tree/a"], 9);
    run.driver.update(Cache::close);
    assert_eq!(run.end().failure(), Some(ClientError::Closed));
    run
}
