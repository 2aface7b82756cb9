use super::*;
use crate::agenda::Work;
use crate::messages::ToLeader;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::vec;
use zab_core::{Ensemble, History, QuorumRule, Recovered, Settings};
use zk_types::{Epoch, Instant};

const LEADER: ServerId = ServerId(1);
const MASTERS: [ServerId; 2] = [ServerId(2), ServerId(3)];
const OBSERVER: ServerId = ServerId(4);

struct Server {
    observers: Observers,
    zab: Zab,
    agenda: Agenda,
}

impl Server {
    fn new(me: ServerId) -> Server {
        let voters = Ensemble::Voters(QuorumRule::majority([LEADER, MASTERS[0], MASTERS[1]]));
        // Only the voters of `zab` matter here.
        let settings = Settings::recommended(LEADER, voters, History::default());
        let rng = ChaCha8Rng::from_seed([0; 32]);
        Server {
            observers: Observers::new(me, true),
            zab: Zab::start(settings, Recovered::default(), rng, Instant::ZERO),
            agenda: Agenda::default(),
        }
    }

    fn follow(&mut self, leader: ServerId, tag: u64) {
        let role = Role::Following {
            leader,
            epoch: Epoch(1),
        };
        self.observers
            .on_role(role, &self.zab, || RequestTag(tag), &mut self.agenda);
    }

    fn receive(&mut self, from: ServerId, direction: Direction, bytes: &Bytes) -> Option<Delivery> {
        let Some(Inbound::Relay(relay)) = Inbound::decode(direction, bytes) else {
            panic!("it is no relay");
        };
        self.observers
            .on_relay(from, direction, relay, &self.zab, &mut self.agenda)
    }

    /// The next message on the agenda.
    fn sent(&mut self) -> Option<Bytes> {
        core::iter::from_fn(|| self.agenda.pop()).find_map(|work| {
            let Work::Zab(ZabInput::ToLeader { bytes } | ZabInput::ToLearner { bytes, .. }) = work
            else {
                return None;
            };
            Some(bytes)
        })
    }
}

#[test]
fn only_a_voting_follower_offers_to_relay() {
    for (me, offer) in [
        (MASTERS[0], Some(Relay::Offered.encode())),
        (OBSERVER, None),
    ] {
        let mut server = Server::new(me);
        server.follow(LEADER, 1);
        assert_eq!(server.sent(), offer);
    }
}

#[test]
fn the_leader_admits_a_request_only_from_the_current_route() {
    for has_moved in [false, true] {
        let [mut leader, mut master, mut observer] =
            [LEADER, MASTERS[0], OBSERVER].map(Server::new);
        let up = |leader: &mut Server, bytes| {
            let mut agenda = Agenda::default();
            pass_on(OBSERVER, bytes, &mut agenda);
            let Some(Work::Zab(ZabInput::ToLeader { bytes })) = agenda.pop() else {
                panic!("it is passed on");
            };
            leader.receive(MASTERS[0], Direction::Up, &bytes)
        };
        observer.follow(MASTERS[0], 1);
        let request = ToLeader::Touched {
            sessions: vec![SessionId(7)],
        };
        observer
            .observers
            .send_to_leader(request.encode(), &mut observer.agenda);
        assert!(up(&mut leader, observer.sent().unwrap()).is_none());
        assert_eq!(leader.observers.next_hop(OBSERVER), OBSERVER);

        if has_moved {
            observer.follow(MASTERS[1], 2);
        }
        master.receive(LEADER, Direction::Down, &leader.sent().unwrap());
        observer.receive(MASTERS[0], Direction::Down, &master.sent().unwrap());
        let response = observer.sent();
        assert_eq!(response.is_none(), has_moved);
        if let Some(response) = response {
            assert!(matches!(
                up(&mut leader, response),
                Some(Delivery::Admitted(OBSERVER, messages)) if messages.len() == 1
            ));
            assert_eq!(leader.observers.next_hop(OBSERVER), MASTERS[0]);
        }
        leader.follow(MASTERS[0], 3);
        assert!(leader.observers.is_empty());
    }
}
