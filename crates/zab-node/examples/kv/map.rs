use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use zab_node::StateMachine;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Map(pub(crate) BTreeMap<String, String>);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    Put {
        key: String,
        value: String,
    },
    /// Sets a key unless it has a value.
    Create {
        key: String,
        value: String,
    },
    Delete {
        key: String,
    },
}

impl StateMachine for Map {
    type Command = Command;
    /// The key's previous value.
    type Reply = Option<String>;

    fn apply(&mut self, command: Command) -> Option<String> {
        match command {
            Command::Put { key, value } => self.0.insert(key, value),
            Command::Create { key, .. } if self.0.contains_key(&key) => self.0.get(&key).cloned(),
            Command::Create { key, value } => self.0.insert(key, value),
            Command::Delete { key } => self.0.remove(&key),
        }
    }
}
