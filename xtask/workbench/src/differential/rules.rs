//! Recognises intended differences between Vivarium's and Apache's replies to a test script.
//! `docs/compatibility.md` lists each rule. Replies are lines such as `a getData zxid=#1 err=0`,
//! where `a` is the connection. The error codes here are -5 (marshalling), -6 (unimplemented), -8
//! (bad arguments), -102 (no auth) and -121 (no watcher).

use super::opcodes;
use super::script::{Field, Prefix, Request, Script, Step};
use super::transcript::Line;

/// One step at which the transcripts differ.
pub(super) struct Mismatch<'a> {
    pub(super) script: &'a Script,
    /// `None` during the setup and the final checks.
    pub(super) step: Option<&'a Step>,
    pub(super) ours: &'a [String],
    pub(super) apache: &'a [String],
    /// Apache's full transcript.
    pub(super) transcript: &'a [Line],
}

/// An intended difference, and the test for it.
struct Rule {
    name: &'static str,
    allows: fn(&Mismatch<'_>) -> bool,
}

const RULES: [Rule; 9] = [
    Rule {
        name: "internal-operations",
        allows: is_internal_operation,
    },
    Rule {
        name: "body-of-a-refused-multi-read",
        allows: is_body_of_refused_multi_read,
    },
    Rule {
        name: "persistent-watches-need-a-path",
        allows: is_watch_without_path,
    },
    Rule {
        name: "one-root",
        allows: is_one_root,
    },
    Rule {
        name: "characters-beyond-the-basic-plane",
        allows: is_beyond_the_basic_plane,
    },
    Rule {
        name: "malformed-text",
        allows: is_malformed_text,
    },
    Rule {
        name: "an-owner-is-forgotten",
        allows: is_forgotten_owner,
    },
    Rule {
        name: "unsent-when-it-closed",
        allows: is_unsent_when_it_closed,
    },
    Rule {
        name: "a-session-keeps-its-timeout",
        allows: is_kept_timeout,
    },
];

/// The name of the rule that allows this mismatch, if any.
pub(super) fn matching_rule(mismatch: &Mismatch<'_>) -> Option<&'static str> {
    RULES
        .iter()
        .find(|rule| (rule.allows)(mismatch))
        .map(|rule| rule.name)
}

/// Apache's server carries out operations that are reserved for servers.
fn is_internal_operation(mismatch: &Mismatch<'_>) -> bool {
    let is_internal = request_of(mismatch).is_some_and(|request| {
        matches!(
            request.op,
            opcodes::CREATE_SESSION | opcodes::DELETE_CONTAINER
        )
    });
    is_internal && replies(mismatch).is_some_and(|(ours, _)| ours.ends_with("zxid=-1 err=-6"))
}

/// Apache's server appends the results that it had gathered before the refusal.
fn is_body_of_refused_multi_read(mismatch: &Mismatch<'_>) -> bool {
    let Some((ours, apache)) = replies(mismatch) else {
        return false;
    };
    request_of(mismatch).is_some_and(|request| request.op == opcodes::MULTI_READ)
        && ours.ends_with(" err=-5")
        && apache
            .strip_prefix(ours)
            .is_some_and(|more| more.starts_with(" and "))
}

/// Apache accepts watches on invalid paths, although they can never fire.
fn is_watch_without_path(mismatch: &Mismatch<'_>) -> bool {
    let Some(request) = request_of(mismatch) else {
        return false;
    };
    let refusals: &[&str] = match request.op {
        opcodes::ADD_WATCH => &["err=-8", "err=-5"],
        opcodes::CHECK_WATCHES | opcodes::REMOVE_WATCHES => &["err=-121", "err=-5"],
        _ => return false,
    };
    let Some((ours, apache)) = replies(mismatch) else {
        return false;
    };
    !is_valid_path(request.fields.first())
        && refusals.iter().any(|refusal| ours.ends_with(refusal))
        && (apache.contains(" err=0") || apache.ends_with(" err=-121"))
}

/// Apache stores the root under both `/` and the empty path, so it counts one more descendant.
fn is_one_root(mismatch: &Mismatch<'_>) -> bool {
    let counts_all = request_of(mismatch).is_some_and(|request| {
        request.op == opcodes::GET_ALL_CHILDREN_NUMBER
            && request.fields.first() == Some(&Field::text(""))
    });
    let number = |line: &str| -> Option<u64> { line.rsplit(' ').next()?.parse().ok() };
    counts_all
        && replies(mismatch).is_some_and(|(ours, apache)| {
            number(ours).is_some() && number(ours).map(|ours| ours + 1) == number(apache)
        })
}

/// Java encodes a character above U+FFFF as two three-byte surrogates, which is invalid UTF-8.
/// Scripts use only one such character.
fn is_beyond_the_basic_plane(mismatch: &Mismatch<'_>) -> bool {
    let (surrogates, whole) = (r"\xed\xa0\xbd\xed\xb8\x80", r"\xf0\x9f\x98\x80");
    let apache = mismatch
        .apache
        .iter()
        .map(|line| line.replace(surrogates, whole));
    apache.eq(mismatch.ours.iter().cloned())
}

/// Java and Rust replace invalid UTF-8 with different numbers of replacement characters.
fn is_malformed_text(mismatch: &Mismatch<'_>) -> bool {
    let joined = |lines: &[String]| -> Vec<String> {
        let (one, many) = (r"\xef\xbf\xbd", r"\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd");
        lines.iter().map(|line| line.replace(many, one)).collect()
    };
    joined(mismatch.ours) == joined(mismatch.apache)
}

/// If a session moves from connection A to B, Apache forgets B when A finally closes. A later move
/// to C then leaves B open, whereas Vivarium closes it.
fn is_forgotten_owner(mismatch: &Mismatch<'_>) -> bool {
    let is_excused = |(ours, apache): (&String, &String)| {
        let Some(conn) = ours
            .strip_suffix(" closed")
            .and_then(|conn| conn.parse().ok())
        else {
            return ours == apache;
        };
        ours == apache
            || (apache.starts_with(&format!("{conn} ping "))
                && was_intermediate_owner(mismatch.script, conn))
    };
    mismatch.step.is_none()
        && mismatch.ours.len() == mismatch.apache.len()
        && mismatch.ours.iter().zip(mismatch.apache).all(is_excused)
}

/// Apache's server drops unsent bytes when it closes a connection.
fn is_unsent_when_it_closed(mismatch: &Mismatch<'_>) -> bool {
    let is_unsent_event = |line: &&String| {
        let Some((conn, _)) = line.split_once(" event ") else {
            return false;
        };
        let closed = format!("{conn} closed");
        mismatch.ours.contains(&closed) && !mismatch.apache.contains(line)
    };
    let sent = mismatch.ours.iter().filter(|line| !is_unsent_event(line));
    mismatch.ours.len() > mismatch.apache.len() && sent.eq(mismatch.apache)
}

/// Apache negotiates again when a session resumes. Our ensemble must repeat Apache's first answer.
fn is_kept_timeout(mismatch: &Mismatch<'_>) -> bool {
    let transcript = mismatch.transcript;
    let with_first_timeout = |line: &String| {
        let (session, timeout) = granted(line)?;
        let mut grants = transcript.iter().filter_map(|line| granted(&line.text));
        let (_, first) = grants.find(|(name, _)| *name == session)?;
        Some(line.replace(timeout, first))
    };
    let apache = mismatch.apache.iter();
    let expected = apache.map(|line| with_first_timeout(line).unwrap_or_else(|| line.clone()));
    mismatch.script.servers > 1 && expected.eq(mismatch.ours.iter().cloned())
}

/// The session's name and its `timeout=N`, if the line answers a handshake.
fn granted(line: &str) -> Option<(&str, &str)> {
    let mut words = line.split_once("connected session ")?.1.split(' ');
    words.next().zip(words.next())
}

/// Whether `conn` resumed a session that another connection resumed later.
fn was_intermediate_owner(script: &Script, conn: char) -> bool {
    let resumed_session = |step: &Step, resumer: &dyn Fn(char) -> bool| {
        let Step::Open {
            conn, handshake, ..
        } = step
        else {
            return None;
        };
        handshake.session.filter(|_| resumer(*conn))
    };
    script.steps.iter().enumerate().any(|(at, step)| {
        resumed_session(step, &|resumer| resumer == conn).is_some_and(|session| {
            let mut rest = script.steps[at + 1..].iter();
            rest.any(|step| resumed_session(step, &|resumer| resumer != conn) == Some(session))
        })
    })
}

/// Vivarium's and Apache's last lines, if all earlier lines are equal.
fn replies<'a>(mismatch: &Mismatch<'a>) -> Option<(&'a str, &'a str)> {
    let (ours, before_ours) = mismatch.ours.split_last()?;
    let (apache, before_apache) = mismatch.apache.split_last()?;
    (before_ours == before_apache).then_some((ours, apache))
}

/// Whether a field is a valid znode path. This covers only the cases that scripts generate.
fn is_valid_path(field: Option<&Field>) -> bool {
    let Some(Field::Text(base, text)) = field else {
        return false;
    };
    let Ok(text) = std::str::from_utf8(text) else {
        return false;
    };
    let below = match base {
        Prefix::None if text == "/" => "",
        Prefix::None | Prefix::Subtree | Prefix::Quota => text,
    };
    let is_name = |name: &str| {
        !matches!(name, "" | "." | "..")
            && !name.chars().any(|letter| {
                let code = u32::from(letter);
                code < 0x20
                    || (0x7f..=0x9f).contains(&code)
                    || (0xd800..=0xf8ff).contains(&code)
                    || code >= 0xfff0
            })
    };
    match below.strip_prefix('/') {
        Some(names) => names.split('/').all(is_name),
        None => below.is_empty() && (*base != Prefix::None || text == "/"),
    }
}

fn request_of<'a>(mismatch: &Mismatch<'a>) -> Option<&'a Request> {
    match mismatch.step? {
        Step::Request { request, .. } => Some(request),
        Step::Open { .. } | Step::Disconnect { .. } | Step::Expire { .. } | Step::Raw { .. } => {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::root;

    #[test]
    fn an_event_may_be_missing_in_apache_alone_and_on_a_connection_that_closes() {
        let script = Script {
            profile: "default".to_owned(),
            servers: 1,
            exclusive: false,
            steps: Vec::new(),
        };
        let lines = |lines: &[&str]| -> Vec<String> {
            lines.iter().map(|line| (*line).to_owned()).collect()
        };
        let allows = |ours: &[&str], apache: &[&str]| {
            is_unsent_when_it_closed(&Mismatch {
                script: &script,
                step: None,
                ours: &lines(ours),
                apache: &lines(apache),
                transcript: &[],
            })
        };
        let all = ["a event 3 @\"/n\"", "a closed", "b ping err=0"];
        assert!(allows(&all, &all[1..]));
        assert!(!allows(&all[1..], &all), "Vivarium must send it");
        assert!(!allows(&[all[0], all[2]], &all[2..]), "it stays open");
        assert!(!allows(&all, &all[1..2]), "more is missing");
    }

    #[test]
    fn only_an_ensemble_keeps_a_timeout_and_only_the_first() {
        let reply = |session, timeout| format!("c connected session {session} timeout={timeout}");
        let apache = [reply('a', 10), reply('b', 20), reply('b', 30)];
        let transcript = apache
            .each_ref()
            .map(|it| Line::parse(&format!("1 {it}")).unwrap());
        let allows = |servers, timeout| {
            is_kept_timeout(&Mismatch {
                script: &Script::parse(&format!("profile default\nservers {servers}")).unwrap(),
                step: None,
                ours: &[reply('b', timeout)],
                apache: &apache[2..],
                transcript: &transcript,
            })
        };
        assert!(allows(3, 20));
        assert!(!allows(3, 10), "it is another session's");
        assert!(!allows(1, 20));
    }

    #[test]
    fn every_rule_is_an_entry_of_the_compatibility_page() {
        let page = std::fs::read_to_string(root().join("docs/compatibility.md"))
            .expect("the page can be read");
        for rule in RULES {
            let entry = format!("\n| `{}` |", rule.name);
            assert!(page.contains(&entry), "{} is not declared", rule.name);
        }
    }
}
