//! Applies each command of a remote client once, however often and wherever it is retried.
//!
//! A client submits [`Command::Register`], and gets a [`Client`]. It wraps each command with
//! [`Client::call`], and submits copies of the result at any nodes until it has a reply. Only then
//! does it make its next call.

use crate::{Context, Snapshot, StateDigest, StateMachine};
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::error::Error;
use core::ops::Deref;
use core::time::Duration;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zk_types::mutant;

/// Beyond this many clients, the one that has been idle longest is forgotten. All nodes must forget
/// the same ones, so this is no setting.
pub const CLIENTS_MAX: usize = 16_384;

/// The state machine `M`, with the latest reply to each client. It dereferences to `M`.
///
/// Its commands and snapshots are not those of `M`, so it is for new clusters. Replies are stored,
/// so change their type as you would that of the state. `migrate` never sees them: if a new
/// [`StateMachine::VERSION`] cannot read them, a retry of an earlier call gets
/// [`Reply::Forgotten`].
pub struct Once<M: StateMachine> {
    machine: M,
    table: Table<M::Reply>,
    /// The clients' ids, by their `used`.
    by_use: BTreeMap<u64, u64>,
    /// Whether a restore is past the first piece, which is the table.
    is_table_restored: bool,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Table<R> {
    clients: BTreeMap<u64, Latest<R>>,
    last_id: u64,
    /// How many registrations and calls there have been.
    uses: u64,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Latest<R> {
    number: u64,
    /// `None` before the first call, or if a snapshot has dropped it.
    reply: Option<R>,
    used: u64,
}

/// A command for [`Once`], around one of type `C`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command<C> {
    /// Asks for a [`Client`]. A retry is harmless: it gets another.
    Register,
    /// From [`Client::call`].
    Call(Client, C),
    /// A command that is applied each time it is logged, such as that of a timer.
    Direct(C),
}

/// A reply of [`Once`], around one of type `R`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply<R> {
    /// The reply to [`Command::Register`].
    Registered(Client),
    /// The command was applied, now or at an earlier try, with this reply.
    Applied(R),
    /// The command was not applied now, and never will be. Whether an earlier try was is unknown:
    /// the client or its reply was forgotten, or it has made a later call. Register again.
    Forgotten,
}

/// A registered client, and the number of its latest call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Client {
    /// Identifies the client. No later client gets it.
    pub id: u64,
    /// The number of its latest call, from 1.
    pub number: u64,
}

impl Client {
    /// The next call. To retry it, submit a clone of the result. If the previous call has no reply
    /// yet, that one is applied before this one or never.
    pub fn call<C>(&mut self, command: C) -> Command<C> {
        self.number += 1;
        Command::Call(self.clone(), command)
    }
}

impl<R> Reply<R> {
    /// The client in [`Reply::Registered`].
    pub fn registered(self) -> Option<Client> {
        match self {
            Reply::Registered(client) => Some(client),
            Reply::Applied(_) | Reply::Forgotten => None,
        }
    }

    /// The reply in [`Reply::Applied`].
    pub fn applied(self) -> Option<R> {
        match self {
            Reply::Applied(reply) => Some(reply),
            Reply::Registered(_) | Reply::Forgotten => None,
        }
    }
}

impl<M: StateMachine<Reply: Clone>> Once<M> {
    /// An id is at least its zxid, so it is not given out again after the restore of a backup.
    fn register(&mut self, context: Context) -> Client {
        let table = &mut self.table;
        if table.clients.len() == CLIENTS_MAX {
            let (_, idlest) = self.by_use.pop_first().expect("the table is full");
            table.clients.remove(&idlest);
        }
        (table.last_id, table.uses) = (context.zxid.0.max(table.last_id + 1), table.uses + 1);
        let (id, number, used) = (table.last_id, 0, table.uses);
        table.clients.insert(
            id,
            Latest {
                number,
                reply: None,
                used,
            },
        );
        self.by_use.insert(used, id);
        Client { id, number }
    }

    fn call(&mut self, client: &Client, command: M::Command, context: Context) -> Option<M::Reply> {
        let latest = self.table.clients.get_mut(&client.id)?;
        self.table.uses += 1;
        self.by_use
            .remove(&core::mem::replace(&mut latest.used, self.table.uses));
        self.by_use.insert(latest.used, client.id);
        let is_new = client.number > latest.number;
        mutant!(
            "late-retry-is-applied-again",
            is_new = client.number != latest.number
        );
        if is_new {
            latest.number = client.number;
            latest.reply = Some(self.machine.apply_with(command, context));
        }
        latest
            .reply
            .as_ref()
            .filter(|_| client.number == latest.number)
            .cloned()
    }
}

impl<M: StateMachine<Reply: Clone + Serialize + DeserializeOwned>> StateMachine for Once<M> {
    type Command = Command<M::Command>;
    type Reply = Reply<M::Reply>;
    const VERSION: u32 = M::VERSION;

    fn apply_with(&mut self, command: Self::Command, context: Context) -> Self::Reply {
        match command {
            Command::Register => Reply::Registered(self.register(context)),
            Command::Call(client, command) => self
                .call(&client, command, context)
                .map_or(Reply::Forgotten, Reply::Applied),
            Command::Direct(command) => Reply::Applied(self.machine.apply_with(command, context)),
        }
    }

    fn next_deadline(&self) -> Option<(Duration, Self::Command)> {
        let (deadline, command) = self.machine.next_deadline()?;
        Some((deadline, Command::Direct(command)))
    }

    fn migrate(&mut self, version: u32, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        match self.is_table_restored {
            true => self.machine.migrate(version, piece),
            false => self
                .restore(piece)
                .or_else(|_| self.restore_table_without_replies(piece)),
        }
    }
}

impl<M: StateMachine<Reply: Serialize + DeserializeOwned>> Snapshot for Once<M> {
    fn save(&self) -> Box<dyn Iterator<Item = Vec<u8>> + Send> {
        // The digest leaves the replies out, so the node's own check of a snapshot misses one that
        // would come back as another. A retry must not get that.
        let pieces = Vec::from_iter(self.table.save());
        let mut copy = Table::<M::Reply>::default();
        let is_faithful = pieces.iter().all(|piece| copy.restore(piece).is_ok())
            && (copy.state_digest().zip(self.table.state_digest()))
                .is_some_and(|(copy, original)| copy.has_contents_of(&original));
        let table = match is_faithful {
            true => pieces,
            false => self.table.without_replies::<()>().save().collect(),
        };
        Box::new(table.into_iter().chain(self.machine.save()))
    }

    fn restore(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        if core::mem::replace(&mut self.is_table_restored, true) {
            return self.machine.restore(piece);
        }
        self.table.restore(piece)?;
        self.index_clients();
        Ok(())
    }

    /// No command depends on a stored reply. So replies are left out, or a deploy that rewords one
    /// would make the nodes differ, and stop them from serving.
    fn state_digest(&self) -> Option<StateDigest> {
        let table = self.table.without_replies::<()>();
        Some(self.machine.state_digest()?.and(table.state_digest()?))
    }
}

impl<M: StateMachine> Once<M> {
    fn restore_table_without_replies(&mut self, piece: &[u8]) -> Result<(), Box<dyn Error>> {
        let mut table = Table::<ciborium::Value>::default();
        table.restore(piece)?;
        self.table = table.without_replies();
        self.index_clients();
        Ok(())
    }

    fn index_clients(&mut self) {
        let clients = self.table.clients.iter();
        self.by_use = clients.map(|(id, it)| (it.used, *id)).collect();
    }
}

impl<R> Table<R> {
    fn without_replies<Other>(&self) -> Table<Other> {
        let clients = self
            .clients
            .iter()
            .map(|(id, &Latest { number, used, .. })| {
                let reply = None;
                (
                    *id,
                    Latest {
                        number,
                        reply,
                        used,
                    },
                )
            });
        Table {
            clients: clients.collect(),
            last_id: self.last_id,
            uses: self.uses,
        }
    }
}

impl<R> Default for Table<R> {
    fn default() -> Self {
        Table {
            clients: BTreeMap::new(),
            last_id: 0,
            uses: 0,
        }
    }
}

impl<M: StateMachine> Default for Once<M> {
    fn default() -> Self {
        Once {
            machine: M::default(),
            table: Table::default(),
            by_use: BTreeMap::new(),
            is_table_restored: false,
        }
    }
}

impl<M: StateMachine> Deref for Once<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.machine
    }
}

impl<M: StateMachine + core::fmt::Debug> core::fmt::Debug for Once<M> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_tuple("Once").field(&self.machine).finish()
    }
}

/// Ignores only how the state was built.
impl<M: StateMachine<Reply: PartialEq> + PartialEq> PartialEq for Once<M> {
    fn eq(&self, other: &Self) -> bool {
        (&self.machine, &self.table) == (&other.machine, &other.table)
    }
}
