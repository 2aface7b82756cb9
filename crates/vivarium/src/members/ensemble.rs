//! The session with an ensemble whose members change. It outlasts the servers that the operator named.

use super::state::place_of;
use crate::cli::MembersArguments;
use crate::way::Way;
use vivarium_client::{BlockingClient, ErrorCode, Node};
use zk_types::Membership;

const CONFIG: &str = "/zookeeper/config";

/// A client of the ensemble, and the members that it saw last.
pub(super) struct Ensemble<'a> {
    arguments: &'a MembersArguments,
    way: Way,
    /// `None` after a request without an answer: its server may be no member any more.
    client: Option<BlockingClient>,
    members: Membership,
}

/// Why no new members are known after a request for a change.
pub(super) struct Unchanged {
    /// The code of a refusal.
    pub(super) code: Option<ErrorCode>,
    pub(super) text: String,
}

impl<'a> Ensemble<'a> {
    pub(super) fn open(arguments: &'a MembersArguments, way: Way) -> Result<Self, String> {
        let client = way.connect(&arguments.server, &arguments.auth)?;
        Ok(Ensemble {
            arguments,
            way,
            client: Some(client),
            members: Membership::default(),
        })
    }

    pub(super) fn way(&self) -> &Way {
        &self.way
    }

    /// The members of the last look or change; none before the first look, and for a server that stands alone.
    pub(super) fn members(&self) -> &Membership {
        &self.members
    }

    /// Reads the members in force.
    pub(super) fn look(&mut self) -> Result<(), String> {
        let client = self.client.take().map_or_else(|| self.connect(), Ok)?;
        let node = client.wait(async {
            // What the last change was answered with may be newer than what another server shows.
            client.sync(CONFIG).await?;
            client.get_data(CONFIG).await
        });
        let members = parse(&node.map_err(|error| error.to_string())?)?;
        if !may_follow(&self.members, &members) {
            return Err(
                "a server of another ensemble answers at the address of a member".to_owned(),
            );
        }
        (self.client, self.members) = (Some(client), members);
        Ok(())
    }

    /// Asks for a change, after a look. The answer has the new members, so a server that leaves is asked nothing more.
    pub(super) fn change(
        &mut self,
        joining: Option<&str>,
        leaving: Option<&str>,
    ) -> Result<(), Unchanged> {
        let client = self.client.take().expect("a look leaves a client");
        let answer = client.wait(client.reconfig(joining, leaving, None));
        if !answer.as_ref().is_err_and(|error| error.code().is_none()) {
            self.client = Some(client);
        }
        let node = answer.map_err(|error| Unchanged {
            code: error.code(),
            text: error.to_string(),
        })?;
        self.members = parse(&node).map_err(|text| Unchanged { code: None, text })?;
        Ok(())
    }

    /// A new client of the servers that the operator named, or else of the members.
    fn connect(&self) -> Result<BlockingClient, String> {
        let connect = |servers: &str| self.way.connect(servers, &self.arguments.auth);
        let places = self
            .members
            .iter()
            .filter_map(|(_, member)| place_of(member));
        let places: Vec<String> = places.collect();
        connect(&self.arguments.server).or_else(|why| connect(&places.join(",")).map_err(|_| why))
    }
}

fn parse(node: &Node) -> Result<Membership, String> {
    Membership::parse(&String::from_utf8_lossy(&node.data)).map_err(|error| error.to_string())
}

/// Whether two lists can be of one ensemble. An address such as `127.0.0.1` in a line may lead to another ensemble from
/// the machine of the command.
fn may_follow(earlier: &Membership, later: &Membership) -> bool {
    let mut members = earlier.iter();
    earlier.is_empty()
        || members.any(|(id, member)| {
            later
                .get(id)
                .is_some_and(|now| now.addresses == member.addresses)
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_without_a_known_server_are_of_another_ensemble() {
        let members = |text| Membership::parse(text).unwrap();
        let known = members("server.1=a:1:2\nserver.2=b:1:2");
        assert!(may_follow(
            &known,
            &members("server.2=b:1:2\nserver.3=c:1:2")
        ));
        assert!(may_follow(&Membership::default(), &known));
        assert!(!may_follow(
            &known,
            &members("server.1=x:1:2\nserver.2=y:1:2")
        ));
        assert!(!may_follow(&known, &Membership::default()));
    }
}
