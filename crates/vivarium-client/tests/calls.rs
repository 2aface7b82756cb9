//! Calls that need a real tree, or a server that dies.

use crate::{builder, connect};
use auth::{Password, SaslRules};
use futures::StreamExt;
use std::assert_matches;
use vivarium_client::recipes::{Barrier, KeptNode, Lock};
use vivarium_client::{
    Acl, Auth, BlockingClient, Client, ConnectSettings, ConnectionState, CreateMode, End,
    ErrorCode, MultiError, MultiReadOp, OpenError, PartResponse, Perms, SavedSession, Session,
    ZnodePath,
};

async fn create(client: &Client, path: &str, data: &[u8]) {
    let open = Acl::open();
    let created = client.create(path, data, CreateMode::Persistent, &open);
    created.await.unwrap();
}

#[tokio::test]
async fn a_session_begins_and_ends_in_a_task_of_its_own() {
    let ensemble = builder(1).start().await.unwrap();
    let server = ensemble.connect_string();
    let task = tokio::spawn(async move {
        let client = Client::open(&server, ConnectSettings::default()).await;
        let client = client.unwrap();
        client.connected().await.unwrap();
        assert!(client.faults().await.is_empty());
        client.close().await;
    });
    task.await.unwrap();
}

#[tokio::test]
async fn a_node_without_data_has_null_data() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, acl) = (connect(&ensemble).await, Acl::open());
    let null = client.create_without_data("/null", CreateMode::Persistent, &acl);
    assert_eq!(null.await.unwrap().path, "/null");
    create(&client, "/empty", b"").await;
    for (path, expected) in [("/null", None), ("/empty", Some(Vec::new()))] {
        let read = vec![MultiReadOp::GetData { path: path.into() }];
        let parts = client.multi_read(read).await.unwrap();
        assert_matches!(&parts[0], Ok(PartResponse::Data { data, .. }) if *data == expected);
    }
}

#[tokio::test]
async fn missing_ancestors_are_created_and_others_stay() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    create(&client, "/a", b"kept").await;
    client.ensure_path("/a/b/c", &Acl::open()).await.unwrap();
    client.ensure_path("/a/b/c", &Acl::open()).await.unwrap();
    client.ensure_path("/", &Acl::open()).await.unwrap();
    assert_eq!(client.get_data("/a").await.unwrap().data, b"kept");
    assert!(client.exists("/a/b/c").await.unwrap().is_some());
    let refused = client.ensure_path("a/b", &Acl::open()).await;
    assert!(refused.is_err());
}

#[tokio::test]
async fn ensure_path_treats_unreadable_ancestors_as_existing() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    let closed = [Acl::world(Perms::CREATE)];
    client.set_acl("/", &closed, None).await.unwrap();
    client.ensure_path("/a/b", &Acl::open()).await.unwrap();
    assert!(client.exists("/a/b").await.unwrap().is_some());
    client.ensure_path("/", &Acl::open()).await.unwrap();
}

#[tokio::test]
async fn a_missing_chroot_node_is_created_too() {
    let ensemble = builder(1).start().await.unwrap();
    let below = async |root: &str| {
        let address = ensemble.connect_string() + root;
        let client = Client::open(&address, ConnectSettings::default()).await;
        client.unwrap()
    };
    let one = below("/one").await;
    one.ensure_path("/members", &Acl::open()).await.unwrap();
    let other = below("/other").await;
    let guard = Lock::new(&other, "/lock").acquire().await.unwrap();
    let whole = connect(&ensemble).await;
    for path in ["/one/members", "/other/lock"] {
        assert!(whole.exists(path).await.unwrap().is_some(), "{path}");
    }
    guard.release().await;
}

#[tokio::test]
async fn a_subtree_is_listed_parents_first_and_deleted_as_a_whole() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    for path in ["/a", "/a/y", "/a/x", "/a/x/1", "/a-b", "/a/x/0"] {
        create(&client, path, b"").await;
    }
    let expected = ["/a", "/a/x", "/a/x/0", "/a/x/1", "/a/y"];
    assert_eq!(client.subtree("/a").await.unwrap(), expected);
    assert_eq!(client.delete_recursive("/a").await.unwrap(), 5);
    assert!(client.exists("/a").await.unwrap().is_none());
    assert!(client.exists("/a-b").await.unwrap().is_some());
    let missing = client.delete_recursive("/a").await.unwrap_err();
    let MultiError::Whole(missing) = missing else {
        panic!("{missing}")
    };
    assert_eq!(missing.code(), Some(ErrorCode::NoNode));
}

#[tokio::test]
async fn nodes_that_another_client_deletes_count_as_deleted() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    create(&client, "/a", b"").await;
    create(&client, "/c", b"").await;
    let paths = ["/a", "/b", "/c"].map(str::to_owned);
    client.delete_many(&paths, 10).await.unwrap();
    assert!(client.exists("/c").await.unwrap().is_none());
}

#[tokio::test]
async fn concurrent_updates_are_all_applied() {
    let ensemble = builder(1).start().await.unwrap();
    let client = connect(&ensemble).await;
    create(&client, "/count", b"0").await;
    let count = |data: &[u8]| String::from_utf8_lossy(data).parse::<u32>().unwrap();
    let add = |data: &[u8]| (count(data) + 1).to_string().into_bytes();
    let updates = (0..20).map(|_| client.update("/count", add));
    for outcome in futures::future::join_all(updates).await {
        outcome.unwrap();
    }
    assert_eq!(client.get_data("/count").await.unwrap().data, b"20");
}

#[tokio::test]
async fn a_handle_below_a_node_sees_that_node_as_the_root() {
    let ensemble = builder(1).start().await.unwrap();
    let whole = connect(&ensemble).await;
    whole.ensure_path("/apps/one", &Acl::open()).await.unwrap();
    let part = whole.below(&ZnodePath::parse("/apps/one").unwrap());
    let (missing, mut watch) = part.exists_and_watch("/a").await.unwrap();
    assert!(missing.is_none());
    create(&whole, "/apps/one/a", b"seen").await;
    assert_eq!(watch.next().await.unwrap().path, "/a");
    assert_eq!(part.get_data("/a").await.unwrap().data, b"seen");
    let mode = CreateMode::EphemeralSequential;
    let numbered = part.create("/n-", b"", mode, &Acl::open()).await.unwrap();
    assert!(numbered.path.starts_with("/n-"), "{}", numbered.path);
    let own = part.get_ephemerals("/").await.unwrap();
    assert_eq!(own, [numbered.path]);
    let error = part.get_data("/b").await.unwrap_err();
    assert_eq!(error.to_string(), "get_data /b: the node does not exist");
}

#[tokio::test]
async fn repeated_reads_outlast_the_death_of_their_server() {
    let mut ensemble = builder(3).start().await.unwrap();
    let client = connect(&ensemble).await;
    create(&client, "/a", b"x").await;
    let repeating = client.repeating_reads();
    for server in 1..=3 {
        let reading = repeating.clone();
        let reads = tokio::spawn(async move {
            for _ in 0..200 {
                assert_eq!(reading.get_data("/a").await.unwrap().data, b"x");
            }
        });
        tokio::task::yield_now().await;
        ensemble.kill(server);
        reads.await.unwrap();
        ensemble.restart(server).unwrap();
        ensemble.serving().await.unwrap();
    }
}

#[tokio::test]
async fn sasl_accepts_the_right_password_and_rejects_a_wrong_one() {
    let builder = builder(1).adjust(|settings| {
        let password = Password("secret".to_owned());
        let sasl = SaslRules {
            users: [("bob".to_owned(), password)].into(),
            ..SaslRules::default()
        };
        let auth = &mut settings.replica.config.auth;
        auth.sasl = Some(sasl);
        auth.enforced_schemes = vec!["sasl".to_owned()];
    });
    let ensemble = builder.start().await.unwrap();
    let open = async |password| {
        let mut options = ConnectSettings::default();
        options.auths = vec![Auth::sasl("bob", password)];
        Client::open(&ensemble.connect_string(), options).await
    };
    let client = open("secret").await.unwrap();
    let identities = client.who_am_i().await.unwrap();
    let is_bob = |identity: &vivarium_client::Identity| identity.id == "bob";
    assert!(identities.iter().any(is_bob), "{identities:?}");
    assert_eq!(open("wrong").await.unwrap_err(), OpenError::AuthFailed);
}

#[test]
fn a_blocking_client_needs_no_runtime() {
    let ensemble = builder(1).start_blocking().unwrap();
    let options = ConnectSettings::default();
    let zk = BlockingClient::open(&ensemble.connect_string(), options.clone()).unwrap();
    let mode = CreateMode::Ephemeral;
    zk.wait(zk.create("/here", b"", mode, &Acl::open()))
        .unwrap();
    let other = BlockingClient::open(&ensemble.connect_string(), options).unwrap();
    let (seen, mut gone) = other.wait(other.exists_and_watch("/here")).unwrap();
    assert!(seen.is_some());
    drop(zk);
    assert!(other.wait(gone.next()).is_some());
}

#[test]
fn a_blocking_client_begins_a_session_that_outlasts_the_first() {
    let ensemble = builder(1).start_blocking().unwrap();
    let first = BlockingClient::open(&ensemble.connect_string(), ConnectSettings::default());
    let first = first.unwrap();
    let before = first.session().id;
    let next = first.new_session();
    drop(first);
    assert!(next.wait(next.exists("/")).unwrap().is_some());
    assert_ne!(next.session().id, before);
}

#[test]
fn a_handle_of_a_blocking_client_begins_a_session_outside_the_runtime() {
    let ensemble = builder(1).start_blocking().unwrap();
    let zk = BlockingClient::open(&ensemble.connect_string(), ConnectSettings::default());
    let zk = zk.unwrap();
    let next = zk.repeating_reads().new_session();
    assert!(zk.wait(next.exists("/")).unwrap().is_some());
    assert_ne!(next.session().id, zk.session().id);
}

#[tokio::test]
async fn only_closing_a_replacement_ends_the_kept_nodes_of_an_expired_client() {
    let ensemble = builder(1).start().await.unwrap();
    let (client, observer) = (connect(&ensemble).await, connect(&ensemble).await);
    let (Session { id, password, .. }, mut twin) = (client.session(), ConnectSettings::default());
    twin.session = Some(SavedSession { id, password });
    while let Ok(twin) = Client::open(&ensemble.connect_string(), twin.clone()).await {
        twin.close().await;
    }
    let kept = KeptNode::create(&client, "/kept", b"", &Acl::open()).await;
    let kept = kept.unwrap();
    assert_eq!(client.session().state, ConnectionState::Over(End::Expired));

    connect(&ensemble).await.close().await;
    let (job, acl) = (client.new_session(), Acl::open());
    let created = job.create("/job", b"", CreateMode::Ephemeral, &acl).await;
    created.unwrap();
    drop(job);
    Barrier::new(&observer, "/job").wait().await.unwrap();
    assert!(kept.is_there() && observer.exists("/kept").await.unwrap().is_some());

    client.new_session().close().await;
    assert_eq!(observer.exists("/kept").await, Ok(None));
}
