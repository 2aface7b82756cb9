//! Reads a server's message as an operator would. Only the text counts, so advice that is wrong or
//! missing leaves the server down or its data incomplete, and the run fails.

/// Whether the message says to add the other voters to the config file.
pub(crate) fn says_to_list_members(message: &str) -> bool {
    message.contains("if there are other voters, list them as members")
}

/// Whether the message says to give an unreachable server that has moved a line without a vote.
pub(crate) fn says_to_add_observer_line(message: &str) -> bool {
    message.contains("add its line with `:observer`, and restart this server")
}

/// Whether the message offers to start without data, and to keep the files.
pub(crate) fn says_to_give_up(message: &str) -> bool {
    message.contains("move all files out of the log and snapshot directories to a safe place")
}

/// Whether the message says to move this file to the log directory.
pub(crate) fn says_to_move(message: &str, file: &str) -> bool {
    let list = message
        .split_once("; move ")
        .and_then(|(_, rest)| rest.split_once(" there"));
    let mut patterns = list
        .into_iter()
        .flat_map(|(list, _)| list.split('`').skip(1).step_by(2));
    patterns.any(|pattern| match pattern.strip_suffix('*') {
        Some(prefix) => file.starts_with(prefix),
        None => file == pattern,
    })
}
