//! The `setquota`, `listquota` and `delquota` commands.
//!
//! Source: `operations.md` §3.10.

use crate::zkcli::answer::Answer;
use crate::zkcli::arguments::{absolute_path, number};
use crate::zkcli::commands::Call;
use crate::zkcli::failure::Failure;
use crate::zkcli::handles::Handles;
use serde_json::json;
use std::fmt;
use vivarium_client::{Acl, Client, CreateMode, ErrorCode};

/// The contents of a `zookeeper_limits` znode, where -1 means unlimited. `zookeeper_stats` has the
/// same format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Limits {
    count: i64,
    bytes: i64,
    count_hard: i64,
    bytes_hard: i64,
}

pub(crate) async fn set(handles: &Handles, call: &Call) -> Result<Answer, Failure> {
    let path = &handles.server_path(absolute_path(call)?);
    let client = &handles.root;
    if path == ROOT || path.starts_with(&format!("{ROOT}/")) {
        return Err(Failure::Sentence(format!(
            "cannot set a quota under the path: {ROOT}"
        )));
    }
    if path == "/zookeeper" || path.starts_with("/zookeeper/") {
        let why = "cannot set a quota in /zookeeper, which belongs to the servers".to_owned();
        return Err(Failure::Sentence(why));
    }
    if path == "/" {
        let why = "cannot set a quota on /; specify a node below it".to_owned();
        return Err(Failure::Sentence(why));
    }
    let mut wanted = Vec::new();
    for flag in FLAGS {
        let Some(value) = number::<i64>(call, flag)? else {
            continue;
        };
        // The znode itself counts, so a count limit must be at least 1.
        let minimum = i64::from(flag.eq_ignore_ascii_case("n"));
        if value < minimum {
            let why = format!("the quota -{flag} must be at least {minimum}");
            return Err(Failure::Sentence(why));
        }
        wanted.push((flag, value));
    }
    if wanted.is_empty() {
        return Err(call.spec.misuse().into());
    }
    if client.exists(path).await?.is_none() {
        return Err(Failure::Sentence(format!("{path} does not exist.")));
    }
    refuse_nesting(client, path).await?;
    let node = limits_node(path);
    let before = read_limits(client, &node).await?;
    let mut limits = before.unwrap_or(Limits::NONE);
    for (flag, value) in wanted {
        *limits.field_for_flag(flag) = value;
    }
    if before.is_some() {
        replace_limits(client, path, limits).await?;
    } else if let Err(failure) = create_with_parents(client, &node, &limits.to_string()).await {
        // The parents alone would look like a quota. The first failure is the one to report.
        let _ = delete_empty_ancestors(client, path).await;
        return Err(with_hint(failure, path));
    } else {
        create_with_parents(client, &stats_node(path), "count=0,bytes=0").await?;
    }
    let usage = read_limits(client, &stats_node(path)).await?;
    let remark = usage.map_or_default(|usage| limits.warning(usage));
    Ok(Answer {
        remark,
        ..Answer::done()
    })
}

pub(crate) async fn list(handles: &Handles, call: &Call) -> Result<Answer, Failure> {
    let shown = absolute_path(call)?;
    let path = &handles.server_path(shown);
    let client = &handles.root;
    let node = limits_node(path);
    let limits = read_text(client, &node).await?;
    let missing = || Failure::Sentence(format!("quota for {shown} does not exist."));
    let limits = limits.ok_or_else(missing)?;
    let usage = read_text(client, &stats_node(path))
        .await?
        .unwrap_or_default();
    let out = format!("Output quota for {shown} {limits}\nOutput stat for {shown} {usage}");
    let parsed = Limits::parse(&limits);
    let mut answer = Answer::of(
        out,
        json!({
            "path": shown,
            "limits": {
                "count": parsed.count,
                "bytes": parsed.bytes,
                "count_hard": parsed.count_hard,
                "bytes_hard": parsed.bytes_hard,
            },
            "usage": usage,
        }),
    );
    answer.remark = format!("absolute path is {node}");
    Ok(answer)
}

pub(crate) async fn delete(handles: &Handles, call: &Call) -> Result<Answer, Failure> {
    let path = &handles.server_path(absolute_path(call)?);
    let client = &handles.root;
    let node = limits_node(path);
    let missing = || Failure::Sentence(format!("quota for {path} does not exist."));
    let mut limits = read_limits(client, &node).await?.ok_or_else(missing)?;
    let chosen: Vec<&str> = FLAGS.into_iter().filter(|flag| call.has(flag)).collect();
    for flag in &chosen {
        *limits.field_for_flag(flag) = -1;
    }
    if !chosen.is_empty() && limits != Limits::NONE {
        replace_limits(client, path, limits).await?;
        return Ok(Answer::done());
    }
    for node in [node, stats_node(path)] {
        let deleted = ignoring(ErrorCode::NoNode, client.delete(&node, None).await);
        deleted.map_err(|failure| with_hint(failure, path))?;
    }
    delete_empty_ancestors(client, path).await?;
    Ok(Answer::done())
}

async fn replace_limits(client: &Client, path: &str, limits: Limits) -> Result<(), Failure> {
    let (node, text) = (limits_node(path), limits.to_string());
    let written = client.set_data(&node, text.as_bytes(), None).await;
    written
        .map(drop)
        .map_err(|error| with_hint(error.into(), path))
}

/// The server's error names the quota's own znode, whose ACL is usually not the cause.
fn with_hint(failure: Failure, path: &str) -> Failure {
    if let Failure::Request(error) = &failure
        && error.code() == Some(ErrorCode::NoAuth)
    {
        let (error, path) = (error.clone(), path.to_owned());
        return Failure::QuotaRefused { error, path };
    }
    failure
}

/// Rejects a quota on a znode whose ancestor or descendant has one.
async fn refuse_nesting(client: &Client, path: &str) -> Result<(), Failure> {
    let mut above = path;
    while let Some(cut) = above.rfind('/').filter(|_| above != "/") {
        above = if cut == 0 { "/" } else { &above[..cut] };
        if client.exists(&limits_node(above)).await?.is_some() {
            return Err(Failure::Sentence(format!(
                "{path} has a parent {above} which has a quota"
            )));
        }
    }
    let own = format!("{ROOT}{}", path.trim_end_matches('/'));
    let below = match client.subtree(&own).await {
        Ok(below) => below,
        Err(error) if error.code() == Some(ErrorCode::NoNode) => return Ok(()),
        Err(error) => return Err(error.into()),
    };
    let other = |node: &&String| node.ends_with("/zookeeper_limits") && **node != limits_node(path);
    match below.iter().find(other) {
        Some(node) => {
            let child = node
                .trim_start_matches(ROOT)
                .trim_end_matches("/zookeeper_limits");
            Err(Failure::Sentence(format!(
                "{path} has a child {child} which has a quota"
            )))
        }
        None => Ok(()),
    }
}

/// Deletes the ancestors of a deleted quota that hold no other quota.
async fn delete_empty_ancestors(client: &Client, path: &str) -> Result<(), Failure> {
    let mut node = format!("{ROOT}{}", path.trim_end_matches('/'));
    while node != ROOT {
        match client.delete(&node, None).await {
            Ok(()) => {}
            Err(error) if error.code() == Some(ErrorCode::NoNode) => {}
            Err(error) if error.code() == Some(ErrorCode::NotEmpty) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        node.truncate(
            node.rfind('/')
                .expect("a path below the root of quotas has a parent"),
        );
    }
    Ok(())
}

async fn create_with_parents(client: &Client, node: &str, data: &str) -> Result<(), Failure> {
    let open = Acl::open();
    let (parent, _) = node.rsplit_once('/').expect("a quota has a parent");
    client.ensure_path(parent, &open).await?;
    let mode = CreateMode::Persistent;
    let created = client.create(node, data.as_bytes(), mode, &open).await;
    ignoring(ErrorCode::NodeExists, created.map(drop))
}

fn ignoring(code: ErrorCode, outcome: Result<(), vivarium_client::Error>) -> Result<(), Failure> {
    match outcome {
        Err(error) if error.code() != Some(code) => Err(error.into()),
        Ok(()) | Err(_) => Ok(()),
    }
}

async fn read_text(client: &Client, node: &str) -> Result<Option<String>, Failure> {
    match client.get_data(node).await {
        Ok(node) => Ok(Some(String::from_utf8_lossy(&node.data).into_owned())),
        Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

async fn read_limits(client: &Client, node: &str) -> Result<Option<Limits>, Failure> {
    Ok(read_text(client, node)
        .await?
        .map(|text| Limits::parse(&text)))
}

fn limits_node(path: &str) -> String {
    format!("{ROOT}{}/zookeeper_limits", path.trim_end_matches('/'))
}

fn stats_node(path: &str) -> String {
    format!("{ROOT}{}/zookeeper_stats", path.trim_end_matches('/'))
}

impl Limits {
    const NONE: Limits = Limits {
        count: -1,
        bytes: -1,
        count_hard: -1,
        bytes_hard: -1,
    };

    fn parse(text: &str) -> Limits {
        let value = |name: &str| {
            let mut fields = text.split([',', ';']);
            let value = fields.find_map(|field| field.strip_prefix(name)?.strip_prefix('='));
            value
                .and_then(|value| value.trim_end_matches('=').parse().ok())
                .unwrap_or(-1)
        };
        Limits {
            count: value("count"),
            bytes: value("bytes"),
            count_hard: value("countHardLimit"),
            bytes_hard: value("byteHardLimit"),
        }
    }

    /// Warns about limits that the current usage already exceeds.
    fn warning(self, usage: Limits) -> String {
        let exceeds = |used: i64, limits: [i64; 2]| {
            let mut limits = limits.into_iter();
            limits.any(|limit| limit != -1 && limit < used)
        };
        let mut lines = Vec::new();
        if exceeds(usage.count, [self.count, self.count_hard]) {
            let count = usage.count;
            lines.push(format!(
                "[Warning]: the count quota you create is less than the existing count:{count}"
            ));
        }
        if exceeds(usage.bytes, [self.bytes, self.bytes_hard]) {
            let bytes = usage.bytes;
            lines.push(format!(
                "[Warning]: the bytes quota you create is less than the existing bytes:{bytes}"
            ));
        }
        lines.join("\n")
    }

    fn field_for_flag(&mut self, flag: &str) -> &mut i64 {
        match flag {
            "n" => &mut self.count,
            "b" => &mut self.bytes,
            "N" => &mut self.count_hard,
            "B" => &mut self.bytes_hard,
            other => unreachable!("{other} is none of the four flags"),
        }
    }
}

impl fmt::Display for Limits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "count={},bytes={}", self.count, self.bytes)?;
        if self.count_hard == -1 && self.bytes_hard == -1 {
            return Ok(());
        }
        // The stray `=` keeps old readers from taking the rest for a number.
        write!(
            f,
            "=;byteHardLimit={};countHardLimit={}",
            self.bytes_hard, self.count_hard
        )
    }
}

const FLAGS: [&str; 4] = ["n", "b", "N", "B"];
const ROOT: &str = "/zookeeper/quota";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_written_as_apache_reads_them() {
        let soft = Limits {
            count: 5,
            ..Limits::NONE
        };
        assert_eq!(soft.to_string(), "count=5,bytes=-1");
        let hard = Limits {
            count: 5,
            bytes_hard: 7,
            ..Limits::NONE
        };
        assert_eq!(
            hard.to_string(),
            "count=5,bytes=-1=;byteHardLimit=7;countHardLimit=-1"
        );
        for limits in [soft, hard, Limits::NONE] {
            assert_eq!(Limits::parse(&limits.to_string()), limits);
        }
    }

    #[test]
    fn limits_below_the_usage_are_warned_about() {
        let limits = Limits::parse("count=2,bytes=-1=;byteHardLimit=7;countHardLimit=-1");
        assert_eq!(limits.warning(Limits::parse("count=2,bytes=7")), "");
        let warning = limits.warning(Limits::parse("count=3,bytes=8"));
        assert!(
            warning.ends_with("bytes:8") && warning.contains("count:3\n"),
            "{warning}"
        );
    }

    #[test]
    fn garbage_is_no_limit() {
        assert_eq!(Limits::parse("count=x;;=,"), Limits::NONE);
    }
}
