//! The calls that test clients make.

use zk_proto::Request;
use zk_types::{CreateCall, CreateOp, Op};

#[derive(Clone, Debug)]
pub(crate) enum Call {
    Write(Op<'static>),
    Exists(String),
    GetData(String),
    GetChildren2(String),
    Sync,
}

impl Call {
    pub(crate) fn request(&self) -> Request<'_> {
        match self {
            Call::Write(op) => Request::Write(op.clone()),
            Call::Exists(path) => Request::Exists {
                path: Some(path.into()),
                watch: false,
            },
            Call::GetData(path) => Request::GetData {
                path: Some(path.into()),
                watch: false,
            },
            Call::GetChildren2(path) => Request::GetChildren2 {
                path: Some(path.into()),
                watch: false,
            },
            Call::Sync => Request::Sync {
                path: Some("/".into()),
            },
        }
    }

    /// Whether the call fails only on local sessions: it creates an ephemeral node with an opcode that does not trigger an upgrade.
    pub(crate) fn is_only_for_global(&self) -> bool {
        self.creations().iter().any(|create| {
            matches!(create.call, CreateCall::Container | CreateCall::Ttl)
                && matches!(create.flags, 1 | 3)
        })
    }

    /// Whether the request needs a global session, whatever its outcome.
    pub(crate) fn wants_ephemeral(&self) -> bool {
        let is_wanted = |create: &&CreateOp<'_>| {
            !matches!(create.call, CreateCall::Container | CreateCall::Ttl)
                && matches!(create.flags, 1 | 3)
        };
        let invalidates_multi = |create: &&CreateOp<'_>| {
            create.call != CreateCall::Ttl && !(0..=4).contains(&create.flags)
        };
        let is_multi = matches!(self, Call::Write(Op::Multi(_)));
        let creations = self.creations();
        creations.iter().any(is_wanted) && !(is_multi && creations.iter().any(invalidates_multi))
    }

    fn creations(&self) -> Vec<&CreateOp<'static>> {
        let ops = match self {
            Call::Write(Op::Multi(ops)) => &ops[..],
            Call::Write(op) => std::slice::from_ref(op),
            Call::Exists(_) | Call::GetData(_) | Call::GetChildren2(_) | Call::Sync => &[],
        };
        let mut creations = Vec::new();
        for op in ops {
            if let Op::Create(create) = op {
                creations.push(create);
            }
        }
        creations
    }

    pub(crate) fn ends_the_session(&self) -> bool {
        matches!(self, Call::Write(Op::CloseSession))
    }
}
