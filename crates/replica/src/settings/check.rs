//! The rules that a server's settings must follow, wherever they come from.

use super::Settings;
use crate::rules::LocalSessions;
use alloc::string::String;
use alloc::vec::Vec;
use auth::Password;
use core::time::Duration;
use zk_types::{ServerId, SessionId};

/// Any session shows which function issues passwords.
const SESSION: SessionId = SessionId(1);

/// A setting that is dangerous, or that contradicts another.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SettingsError {
    /// This user of [`Settings::peer_auth`] has an empty password.
    #[error(
        "the password of {0:?} in `peer_auth.users` is empty, so anybody could join the ensemble as that user; \
         set a password"
    )]
    EmptyPeerPassword(String),
    /// [`Settings::peer_auth`] requires of others what this server does not do.
    #[error(
        "`peer_auth.required` is set, but this server does not authenticate itself, so it can join only servers \
         that admit anybody; set `peer_auth.login` or `peer_auth.service`"
    )]
    NoPeerLogin,
    /// A migrating server would issue session passwords that Apache's servers reject.
    #[error(
        "`migrate_from` requires Apache's function as the first of `session_secrets`, because a client that moves \
         to an Apache server would lose its session; put `SessionSecret::APACHE` first"
    )]
    OwnSecretInMigration,
    /// A migrating server would open sessions that Apache's leader does not know.
    #[error(
        "`migrate_from` and local sessions cannot be combined, because the Apache leader would not know about \
         these sessions; enable them after the migration"
    )]
    LocalSessionsInMigration,
    /// This server's id is above 254, which Apache reserves for TTL znodes.
    #[error(
        "`extended_types` requires a server ID of at most 254, but this server's is {0}, and ephemeral znodes \
         of a server whose ID ends in the byte 255 can pass for TTL znodes; change the ID, or turn TTLs off"
    )]
    IdTooHighForTtls(ServerId),
    /// The shortest session timeout is above the longest.
    #[error(
        "`session_timeout_min` is above `session_timeout_max`, so not every session gets a timeout within both \
         limits; correct one of them"
    )]
    SessionTimeoutsCrossed,
    /// [`Settings::failover_timeout`] is below 100 ms.
    #[error(
        "`failover_timeout` is below 100 ms, so every short pause causes an election; raise it, or set it to `None`"
    )]
    FailoverTooFast,
    /// Realms are removed from Kerberos principals, and the server's own realm is unknown.
    #[error(
        "realms are removed from Kerberos principals, so a user of any realm is the user of that name here; \
         set `kerberos.realm`"
    )]
    RealmsMerged,
    /// [`Settings::members`] and [`crate::Config::members`] are both set, and differ in their
    /// voters or in a voter's peer addresses.
    #[error(
        "`members` and `config.members` list different voters or addresses, so it is unclear which ensemble \
         this server belongs to; set only one of them"
    )]
    TwoMemberLists,
}

impl Settings {
    /// Checks that a server can run safely with these settings. The shipped shells refuse to start
    /// otherwise. [`crate::Replica::start`] only warns, also of settings that are merely odd.
    ///
    /// # Errors
    /// For the first setting that lets anybody join the ensemble, leaves its voters in doubt, or can
    /// cost a client its session or its ephemeral znodes.
    pub fn check(&self) -> Result<(), SettingsError> {
        let has_peers = !self.listed_members().is_empty();
        let is_dangerous = |error: &SettingsError| match error {
            SettingsError::EmptyPeerPassword(_) | SettingsError::NoPeerLogin => has_peers,
            SettingsError::OwnSecretInMigration
            | SettingsError::LocalSessionsInMigration
            | SettingsError::TwoMemberLists => true,
            // A session id begins with this byte, and so does the owner of a TTL znode.
            SettingsError::IdTooHighForTtls(id) => id.0 & 0xff == 0xff,
            SettingsError::SessionTimeoutsCrossed
            | SettingsError::FailoverTooFast
            | SettingsError::RealmsMerged => false,
        };
        let dangerous = self.errors().into_iter().find(is_dangerous);
        dangerous.map_or(Ok(()), Err)
    }

    fn has_two_member_lists(&self) -> bool {
        let plain = self.config.voters();
        let lists = [&self.members, &plain];
        let [first, second] = lists.map(|list| list.voters().map(|(id, it)| (id, &it.addresses)));
        lists.iter().all(|list| !list.is_empty()) && first.ne(second)
    }

    /// Every rule that is broken, dangerously or not. A config file must break none.
    #[doc(hidden)]
    pub fn errors(&self) -> Vec<SettingsError> {
        let (config, peers) = (&self.config, &self.peer_auth);
        let migrates = !self.migrate_from.is_empty();
        let sasl = config.auth.sasl.as_ref();
        let removes_realms = sasl.is_some_and(|sasl| sasl.shape.without_realm);
        // A smaller value was probably meant as seconds or ticks.
        let too_fast = Duration::from_nanos(1)..Duration::from_millis(100);
        let rules = [
            (self.has_two_member_lists(), SettingsError::TwoMemberLists),
            (
                peers.required && peers.login.is_none() && peers.service.is_none(),
                SettingsError::NoPeerLogin,
            ),
            (
                migrates && self.session_secrets.issue(SESSION) != session::password(SESSION),
                SettingsError::OwnSecretInMigration,
            ),
            (
                migrates && config.sessions.local != LocalSessions::Never,
                SettingsError::LocalSessionsInMigration,
            ),
            (
                config.extended_types && config.me.0 > 254,
                SettingsError::IdTooHighForTtls(config.me),
            ),
            (
                config.session_timeout_min > config.session_timeout_max,
                SettingsError::SessionTimeoutsCrossed,
            ),
            (
                (self.failover_timeout).is_some_and(|timeout| too_fast.contains(&timeout)),
                SettingsError::FailoverTooFast,
            ),
            (
                self.kerberos.offered && removes_realms && self.kerberos.realm.is_none(),
                SettingsError::RealmsMerged,
            ),
        ];
        let without_password = (peers.users.iter())
            .filter(|(_, Password(password))| password.is_empty())
            .map(|(user, _)| SettingsError::EmptyPeerPassword(user.clone()));
        let broken = rules.into_iter().filter(|(is_broken, _)| *is_broken);
        without_password
            .chain(broken.map(|(_, error)| error))
            .collect()
    }
}
