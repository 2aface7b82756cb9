//! The names, flags and help texts of zkCli's commands.
//!
//! Source: `operations.md` §13.1.

use std::ops::RangeInclusive;

/// What a command does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Sets a persistent watch.
    AddWatch,
    /// Adds credentials.
    AddAuth,
    /// Ends the session, keeps the shell.
    Close,
    /// Shows the members.
    Config,
    /// Opens a session on another server.
    Connect,
    /// Creates a node.
    Create,
    /// Deletes a node.
    Delete,
    /// Deletes a node and everything below it.
    DeleteAll,
    /// Removes a quota.
    DelQuota,
    /// Reads data.
    Get,
    /// Reads an ACL.
    GetAcl,
    /// Counts descendants.
    GetAllChildrenNumber,
    /// Lists the session's ephemeral nodes.
    GetEphemerals,
    /// Lists the commands.
    Help,
    /// Lists what was entered.
    History,
    /// Shows limits and usage.
    ListQuota,
    /// Lists children.
    Ls,
    /// Turns the display of watch events on or off.
    PrintWatches,
    /// Ends the shell.
    Quit,
    /// Changes the members.
    Reconfig,
    /// Runs an earlier command again.
    Redo,
    /// Removes watches.
    RemoveWatches,
    /// Sets data.
    Set,
    /// Sets an ACL.
    SetAcl,
    /// Sets a quota.
    SetQuota,
    /// Shows a Stat.
    Stat,
    /// Catches the server up.
    Sync,
    /// Shows the version.
    Version,
    /// Lists identities.
    WhoAmI,
}

/// The description of a command.
#[derive(Debug)]
pub struct Spec {
    /// The action.
    pub verb: Verb,
    /// The name, in the right case.
    pub name: &'static str,
    /// Flags without a value. The dash is left out.
    pub switches: &'static [&'static str],
    /// Flags with a value. The dash is left out.
    pub options: &'static [&'static str],
    /// The number of arguments.
    pub arguments: RangeInclusive<usize>,
    /// The flags and arguments for the help.
    pub usage: &'static str,
    /// The purpose, in a few words.
    pub about: &'static str,
}

const fn spec(
    verb: Verb,
    name: &'static str,
    switches: &'static [&'static str],
    options: &'static [&'static str],
    arguments: RangeInclusive<usize>,
    usage: &'static str,
    about: &'static str,
) -> Spec {
    Spec {
        verb,
        name,
        switches,
        options,
        arguments,
        usage,
        about,
    }
}

/// The commands, sorted by name.
#[rustfmt::skip]
pub const COMMANDS: &[Spec] = &[
    spec(Verb::AddWatch, "addWatch", &[], &["m"], 1..=1, "[-m PERSISTENT|PERSISTENT_RECURSIVE] path",
        "set a persistent watch"),
    spec(Verb::AddAuth, "addauth", &[], &[], 1..=2, "scheme auth", "add credentials to the session"),
    spec(Verb::Close, "close", &[], &[], 0..=0, "", "close the session"),
    spec(Verb::Config, "config", &["c", "w", "s"], &[], 0..=0, "[-c] [-w] [-s]",
        "show the members of the ensemble; -c as a connect string"),
    spec(Verb::Connect, "connect", &[], &[], 0..=1, "host:port", "open a session on another server"),
    spec(Verb::Create, "create", &["s", "e", "c"], &["t"], 1..=3, "[-s] [-e] [-c] [-t ttl] path [data] [acl]",
        "create a node; -s sequential, -e ephemeral, -c container, -t TTL in ms"),
    spec(Verb::Delete, "delete", &[], &["v"], 1..=1, "[-v version] path", "delete a node"),
    spec(Verb::DeleteAll, "deleteall", &["-yes"], &["b"], 1..=1, "path [-b batch size] [--yes]",
        "delete a subtree; --yes deletes / without confirmation"),
    spec(Verb::DelQuota, "delquota", &["n", "b", "N", "B"], &[], 1..=1, "[-n|-b|-N|-B] path",
        "remove a node's quota"),
    spec(Verb::Get, "get", &["s", "w", "b", "x"], &[], 1..=1, "[-s] [-w] [-b] [-x] path",
        "show data; -s with Stat, -w set a watch, -b base64, -x hexadecimal"),
    spec(Verb::GetAcl, "getAcl", &["s"], &[], 1..=1, "[-s] path", "show a node's ACL"),
    spec(Verb::GetAllChildrenNumber, "getAllChildrenNumber", &[], &[], 1..=1, "path", "count a node's descendants"),
    spec(Verb::GetEphemerals, "getEphemerals", &[], &[], 0..=1, "path", "list the session's ephemeral nodes"),
    spec(Verb::Help, "help", &[], &[], 0..=1, "[command]", "show this help"),
    spec(Verb::History, "history", &[], &[], 0..=0, "", "list recent commands"),
    spec(Verb::ListQuota, "listquota", &[], &[], 1..=1, "path", "show a node's quota and usage"),
    spec(Verb::Ls, "ls", &["s", "w", "R"], &[], 1..=1, "[-s] [-w] [-R] path", "list children; -R recursively"),
    spec(Verb::PrintWatches, "printwatches", &[], &[], 0..=1, "on|off", "turn the display of watch events on or off"),
    spec(Verb::Quit, "quit", &[], &[], 0..=0, "", "close the session and exit"),
    spec(Verb::Reconfig, "reconfig", &["s"], &["v", "file", "members", "add", "remove"], 0..=0,
        "[-s] [-v version] [[-file path] | [-members serverID=host:port1:port2;port3[,...]*]] | \
         [-add serverId=host:port1:port2;port3[,...]]* [-remove serverId[,...]*]",
        "reconfigure the ensemble"),
    spec(Verb::Redo, "redo", &[], &[], 1..=1, "number", "run an earlier command again"),
    spec(Verb::RemoveWatches, "removewatches", &["c", "d", "p", "r", "a", "l"], &[], 1..=1, "path [-c|-d|-p|-r|-a] [-l]",
        "remove watches from a node"),
    spec(Verb::Set, "set", &["s", "b"], &["v"], 2..=2, "path data [-s] [-v version] [-b]",
        "set data; -b if the data is base64"),
    spec(Verb::SetAcl, "setAcl", &["s", "R"], &["v"], 2..=2, "[-s] [-v version] [-R] path acl",
        "set a node's ACL; -R recursively"),
    spec(Verb::SetQuota, "setquota", &[], &["n", "b", "N", "B"], 1..=1, "-n|-b|-N|-B val path",
        "set a quota on nodes (-n, hard -N) or bytes (-b, hard -B)"),
    spec(Verb::Stat, "stat", &["w"], &[], 1..=1, "[-w] path", "show a node's Stat"),
    spec(Verb::Sync, "sync", &[], &[], 1..=1, "path", "wait until this server has caught up with the leader"),
    spec(Verb::Version, "version", &[], &[], 0..=0, "", "show the version of this shell"),
    spec(Verb::WhoAmI, "whoami", &[], &[], 0..=0, "", "list the session's identities"),
];
