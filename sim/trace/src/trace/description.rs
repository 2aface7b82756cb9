//! What a trace says about one message, and the words for a client's request.

use sim_model::wire::Request;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Description {
    pub(super) words: String,
    pub(super) zxids: Option<(u64, u64)>,
    pub(super) session: Option<i64>,
    pub(super) path: Option<String>,
}

impl Description {
    pub(super) fn of(words: impl Into<String>) -> Self {
        Description {
            words: words.into(),
            ..Description::default()
        }
    }

    /// The reply to this request.
    pub(super) fn answered(self, outcome: &str) -> Self {
        Description {
            words: format!("reply to {}: {outcome}", self.words),
            ..self
        }
    }

    pub(super) fn at(mut self, zxid: u64) -> Self {
        self.zxids = (zxid != 0).then_some((zxid, zxid));
        self
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "most requests name themselves"
)]
pub(super) fn describe_request(xid: i32, request: &Request) -> Description {
    let words = match request {
        Request::Ping => return Description::of("ping"),
        Request::Other(-10) => return Description::of("createSession"),
        // The default would only lengthen the label.
        request => request.words().replace(" version -1", ""),
    };
    Description {
        path: path_of(request),
        ..Description::of(format!("{words} #{xid}"))
    }
}

fn path_of(request: &Request) -> Option<String> {
    match request {
        Request::Create { path, .. }
        | Request::Delete { path, .. }
        | Request::SetData { path, .. }
        | Request::Check { path, .. }
        | Request::Exists { path, .. }
        | Request::GetData { path, .. }
        | Request::GetChildren { path, .. }
        | Request::SetAcl { path, .. }
        | Request::AddWatch { path, .. } => Some(path.to_string()),
        Request::Multi(parts) => parts.iter().find_map(path_of),
        Request::Sync
        | Request::Ping
        | Request::SetWatches(_)
        | Request::CloseSession
        | Request::Query(_)
        | Request::Keeper(_)
        | Request::Login(_)
        | Request::Other(_) => None,
    }
}
