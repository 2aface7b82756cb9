//! The settings that follow from others, so that no program has to keep two in step.

#[cfg(feature = "tls")]
use crate::TlsWarning;
use crate::settings::ServerSettings;
use crate::version;
use replica::Facts;
use wal_fs::DataDirectories;

impl ServerSettings {
    /// Fills in what the program has left out, and keeps what it has set.
    pub(crate) fn derive(&mut self) {
        self.replica.observer_port = self.observer_port.or(self.replica.observer_port);
        self.replica.kerberos.offered |= self.kerberos.is_some();
        let facts = &mut self.replica.config.facts;
        derive_facts(facts, &self.directories);
        if let Some(listen) = self.peer_listen
            && (facts.quorum_port, facts.election_port) == (0, 0)
        {
            facts.quorum_port = listen.quorum.port();
            facts.election_port = listen.election.port();
        }
        #[cfg(feature = "tls")]
        {
            if let Some(clients) = &self.encryption.clients {
                let client_auth = clients.acceptor().options().client_auth;
                self.replica.certificates.offered |= client_auth != tls::ClientAuth::None;
            }
            if let Some(peers) = &self.encryption.peers {
                // The system's CAs issue certificates to anybody.
                let has_trust_store = peers.acceptor().options().trust_store.is_some();
                self.replica.trusts_peer_certificates |= has_trust_store;
            }
            if let Some(peers) = &mut self.encryption.peers
                && self.replica.config.reconfig == replica::ReconfigRules::Disabled
            {
                peers.admit_only_members();
            }
        }
    }

    #[cfg(feature = "tls")]
    pub(crate) fn tls_warnings(&self) -> Vec<TlsWarning> {
        let clients = self.encryption.clients.iter();
        let mut warnings: Vec<_> = clients
            .filter_map(|clients| TlsWarning::for_clients(clients.acceptor().options()))
            .collect();
        if let (Some(peers), Some(_)) = (&self.encryption.peers, self.peer_listen) {
            warnings.extend(TlsWarning::for_peers(peers.acceptor().options()));
            let members = self.replica.listed_members();
            let addresses = members.iter().flat_map(|(_, member)| &member.addresses);
            let hosts: Vec<String> = addresses.map(|address| address.host.clone()).collect();
            warnings.extend(TlsWarning::for_hosts(peers, &hosts));
            warnings.extend(TlsWarning::for_usage(peers));
        }
        warnings
    }
}

pub(crate) fn derive_facts(facts: &mut Facts, directories: &DataDirectories) {
    let [data_dir, log_dir] = directories.configured().map(|it| it.display().to_string());
    for (fact, derived) in [
        (&mut facts.version, version::apache_form()),
        (&mut facts.data_dir, data_dir),
        (&mut facts.data_log_dir, log_dir),
    ] {
        if fact.is_empty() {
            *fact = derived;
        }
    }
    if facts.environment.is_empty() {
        facts.environment = version::environment(&facts.version);
    }
}
