//! Compares a real server's reply with the one that the scenario states.

use sim_environment::Micros;
use sim_script::names::client_name;
use sim_script::scenario::ExpectedLine;
use sim_script::script::Line;

/// A request of a scenario that a client has taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRequest {
    /// Its line in the file.
    pub line: Line,
    /// The request as a transcript shows it.
    pub text: String,
    /// When its line ran.
    pub sent_at: Micros,
    /// The time and the text of its reply, once that has come.
    pub reply: Option<(Micros, String)>,
}

impl SentRequest {
    /// Why the scenario fails, if this is a failed set-up that none of the lines states.
    pub fn failed_set_up(&self, client: usize, expected: &[ExpectedLine]) -> Option<String> {
        let (_, reply) = self.reply.as_ref()?;
        let shown = format!("{} {} -> {reply}", client_name(client), self.text);
        let is_stated = expected.iter().any(|it| it.states_reply_in(&shown));
        self.line.failed_set_up(reply).filter(|_| !is_stated)
    }

    /// Why the scenario fails because of this request; `None` unless its stated reply is wrong.
    pub fn complaint(&self, faults_end: Micros) -> Option<String> {
        let stated = self.line.reply.as_ref()?;
        let (end, limit) = match stated.within {
            Some(within) => (self.sent_at.saturating_add(within), "its deadline"),
            None => (faults_end, "the faults ended"),
        };
        let in_time = self.reply.as_ref().filter(|(at, _)| *at < end);
        if stated.matches(in_time.map(|(_, reply)| reply.as_str())) {
            return None;
        }
        let Line { number, text, .. } = &self.line;
        let line = format!("line {number} (`{text}`)");
        let Some((at, reply)) = &self.reply else {
            return Some(format!("{line} was never answered"));
        };
        let (at, end) = (seconds(*at), seconds(end));
        Some(if in_time.is_some() {
            format!("{line} was answered `{reply}` at {at}")
        } else if stated.matches(Some(reply)) {
            format!(
                "{line} was answered as stated, but late: at {at}, after {limit} at \
                 {end}; if the servers were only slow, use a larger `--slower`"
            )
        } else {
            format!("{line} was answered `{reply}` at {at}, after {limit} at {end}")
        })
    }
}

fn seconds(time: Micros) -> String {
    format!("{}.{:03} s", time / 1_000_000, time / 1_000 % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use sim_script::scenario::Scenario;

    fn complaint(stated: &str, reply: Option<(Micros, &str)>) -> Option<String> {
        let file =
            format!("ensemble 3 servers 1 clients\nat 1s: c1 sync /{stated}\nfaults end at 2s");
        let mut script = Scenario::read(&file).expect("a scenario").script;
        let request = SentRequest {
            line: script.ops.remove(0).line,
            text: "sync /".to_owned(),
            sent_at: 1_000_000,
            reply: reply.map(|(at, text)| (at, text.to_owned())),
        };
        request.complaint(script.knobs.faults_end)
    }

    #[test]
    fn a_set_up_must_not_fail_unless_a_line_says_so() {
        let failure = |rest: &str| {
            let mut scenario = Scenario::read(&format!("at 1s: c1 get /a{rest}")).expect(rest);
            let request = SentRequest {
                line: scenario.script.ops.remove(0).line,
                text: "get /a".to_owned(),
                sent_at: 1_000_000,
                reply: Some((1_500_000, "error NoNode: it is missing".to_owned())),
            };
            request.failed_set_up(0, &scenario.expected_lines)
        };
        assert!(failure("").is_some_and(|it| it.starts_with("line 1 ")));
        for rest in [
            " -> error",
            "\nexpect c1 get /a -> error NoNode",
            " if possible",
        ] {
            assert_eq!(failure(rest), None, "{rest}");
        }
    }

    #[test]
    fn only_a_reply_in_time_counts() {
        let (early, late) = (Some((1_500_000, "ok")), Some((2_000_000, "ok")));
        for (stated, reply) in [
            ("", None),
            (" -> ok", early),
            (" -> no reply", late),
            (" -> no reply", None),
            (" -> ok within 3s", late),
            (" -> no reply within 400ms", early),
        ] {
            assert_eq!(complaint(stated, reply), None, "{stated}");
        }
        for (stated, reply, words) in [
            (" -> error", early, "`ok` at 1.500 s"),
            (" -> no reply", early, "`ok` at 1.500 s"),
            (" -> ok", late, "as stated, but late"),
            (" -> error", late, "`ok` at 2.000 s, after the faults"),
            (" -> ok", None, "never answered"),
            (
                " -> ok within 400ms",
                early,
                "after its deadline at 1.400 s",
            ),
            (" -> no reply within 3s", late, "`ok` at 2.000 s"),
        ] {
            let text = complaint(stated, reply).expect(stated);
            assert!(
                text.starts_with("line 2 ") && text.contains(words),
                "{text}"
            );
        }
    }
}
