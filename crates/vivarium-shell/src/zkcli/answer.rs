//! The result of a command, as text and as JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use server_metrics::java_date;
use std::fmt::Write;
use vivarium_client::{Acl, Perms, Stat};

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Answer {
    /// Lines for standard output.
    pub out: String,
    /// Lines for standard error, for messages beside the result.
    pub remark: String,
    /// The result for `--json`.
    pub json: Value,
}

impl Answer {
    /// The answer of commands without a result.
    pub fn done() -> Answer {
        Answer {
            json: json!({ "ok": true }),
            ..Answer::default()
        }
    }

    /// An answer whose text goes to standard output.
    pub fn of(out: impl Into<String>, json: Value) -> Answer {
        Answer {
            out: out.into(),
            json,
            ..Answer::default()
        }
    }

    /// An answer whose text goes to standard error.
    pub fn remark(remark: impl Into<String>, json: Value) -> Answer {
        Answer {
            remark: remark.into(),
            json,
            ..Answer::default()
        }
    }

    pub(crate) fn with_stat_if(self, wanted: bool, stat: &Stat) -> Answer {
        if wanted { self.with_stat(stat) } else { self }
    }

    /// Appends a znode's Stat.
    pub fn with_stat(mut self, stat: &Stat) -> Answer {
        if !self.out.is_empty() {
            self.out.push('\n');
        }
        self.out.push_str(&stat_text(stat));
        self.json["stat"] = stat_json(stat);
        self
    }
}

/// A Stat as zkCli shows it.
pub fn stat_text(stat: &Stat) -> String {
    let mut text = String::new();
    let mut line = |name: &str, value: &dyn std::fmt::Display| {
        let end = if name == "numChildren" { "" } else { "\n" };
        write!(text, "{name} = {value}{end}").expect("writing to a string cannot fail");
    };
    line("cZxid", &stat.czxid);
    line("ctime", &java_date(stat.ctime));
    line("mZxid", &stat.mzxid);
    line("mtime", &java_date(stat.mtime));
    line("pZxid", &stat.pzxid);
    line("cversion", &stat.cversion);
    line("dataVersion", &stat.version);
    line("aclVersion", &stat.aversion);
    line("ephemeralOwner", &stat.ephemeral_owner);
    line("dataLength", &stat.data_length);
    line("numChildren", &stat.num_children);
    text
}

/// A Stat as JSON. Zxids and session IDs are strings, because many parsers round 64-bit numbers.
pub fn stat_json(stat: &Stat) -> Value {
    json!({
        "czxid": stat.czxid.to_string(),
        "mzxid": stat.mzxid.to_string(),
        "pzxid": stat.pzxid.to_string(),
        "ctime": stat.ctime.0,
        "mtime": stat.mtime.0,
        "version": stat.version,
        "cversion": stat.cversion,
        "aversion": stat.aversion,
        "ephemeral_owner": stat.ephemeral_owner.to_string(),
        "data_length": stat.data_length,
        "num_children": stat.num_children,
    })
}

/// Data as JSON: UTF-8 as `data`, other bytes as `data_base64`.
pub fn data_json(path: &str, data: &[u8]) -> Value {
    match std::str::from_utf8(data) {
        Ok(text) => json!({ "path": path, "data": text }),
        Err(_) => json!({ "path": path, "data_base64": STANDARD.encode(data) }),
    }
}

/// An ACL as JSON. Permissions with bits that have no letter are also given as `perms_bits`.
pub fn acl_json(path: &str, acl: &[Acl]) -> Value {
    let entries = acl.iter().map(|entry| {
        let perms = crate::acl::letters(entry.perms);
        let mut json = json!({ "scheme": entry.scheme, "id": entry.id, "perms": perms });
        if entry.perms | Perms::ALL != Perms::ALL {
            json["perms_bits"] = json!(entry.perms.0);
        }
        json
    });
    json!({ "path": path, "acl": entries.collect::<Vec<_>>() })
}

/// Names in brackets, as Java prints a list.
pub fn list_text(names: &[String]) -> String {
    format!("[{}]", names.join(", "))
}

/// A hex and ASCII dump with 16 bytes per line.
pub fn hex_dump(data: &[u8]) -> String {
    let printable = |byte: &u8| {
        if (0x20..0x7f).contains(byte) {
            char::from(*byte)
        } else {
            '.'
        }
    };
    let line = |(index, chunk): (usize, &[u8])| {
        let hex = chunk
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect::<Vec<_>>()
            .join(" ");
        let letters: String = chunk.iter().map(printable).collect();
        format!("{:08x}  {hex:<47}  |{letters}|", index * 16)
    };
    data.chunks(16)
        .enumerate()
        .map(line)
        .collect::<Vec<_>>()
        .join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::printable::printable_json;
    use proptest::prelude::{any, prop_assert, prop_assert_eq, prop_oneof, proptest};
    use proptest::strategy::Strategy;
    use vivarium_client::{SessionId, Zxid};
    use zk_types::WallTime;

    fn stat() -> Stat {
        Stat {
            czxid: Zxid(0x1_0000_0002),
            mzxid: Zxid(0x1_0000_0003),
            ctime: WallTime(1_795_321_609_000),
            mtime: WallTime(1_795_321_610_000),
            version: 1,
            cversion: -1,
            aversion: 0,
            ephemeral_owner: SessionId(0x0100_0000_0000_0001),
            data_length: 5,
            num_children: 0,
            pzxid: Zxid(0),
        }
    }

    #[test]
    fn a_stat_is_shown_as_zk_cli_shows_it() {
        assert_eq!(
            stat_text(&stat()),
            "cZxid = 0x100000002\nctime = Sun Nov 22 04:26:49 UTC 2026\nmZxid = 0x100000003\n\
             mtime = Sun Nov 22 04:26:50 UTC 2026\npZxid = 0x0\ncversion = -1\ndataVersion = 1\n\
             aclVersion = 0\nephemeralOwner = 0x100000000000001\ndataLength = 5\nnumChildren = 0"
        );
    }

    #[test]
    fn a_stat_follows_the_data() {
        let answer = Answer::of("data", data_json("/a", b"data")).with_stat(&stat());
        assert!(answer.out.starts_with("data\ncZxid"), "{}", answer.out);
        assert_eq!(answer.json["stat"]["version"], 1);
        assert_eq!(answer.json["data"], "data");
    }

    fn text() -> impl Strategy<Value = String> {
        any::<Vec<char>>().prop_map(|letters| letters.into_iter().collect::<String>())
    }

    fn data() -> impl Strategy<Value = Vec<u8>> {
        prop_oneof![any::<Vec<u8>>(), text().prop_map(String::into_bytes)]
    }

    proptest! {
        #[test]
        fn any_name_and_data_are_exact_in_printed_json(path in text(), data in data()) {
            let line = printable_json(&data_json(&path, &data));
            prop_assert!(!line.contains(char::is_control));
            let json: Value = serde_json::from_str(&line).unwrap();
            let read = match json["data"].as_str() {
                Some(text) => text.as_bytes().to_vec(),
                None => STANDARD.decode(json["data_base64"].as_str().unwrap()).unwrap(),
            };
            prop_assert_eq!(read, data);
            prop_assert_eq!(json["path"].as_str().unwrap(), path);
        }

        #[test]
        fn any_acl_is_exact_in_printed_json(
            scheme in text(),
            id in text(),
            bits in prop_oneof![0..32_i32, any::<i32>()],
        ) {
            let acl = [Acl { perms: Perms(bits), scheme, id }];
            let json: Value = serde_json::from_str(&printable_json(&acl_json("/", &acl))).unwrap();
            let entry = &json["acl"][0];
            let field = |name: &str| entry[name].as_str().unwrap().to_owned();
            let perms = match entry["perms_bits"].as_i64() {
                Some(bits) => Perms(i32::try_from(bits).unwrap()),
                None => Perms::from_letters(&field("perms")).unwrap(),
            };
            let read = [Acl { perms, scheme: field("scheme"), id: field("id") }];
            prop_assert_eq!(read, acl);
            prop_assert_eq!(entry["perms_bits"].is_null(), (0..32).contains(&bits));
        }
    }

    #[test]
    fn binary_data_is_base64_in_json() {
        assert_eq!(data_json("/a", b"\xff")["data_base64"], "/w==");
    }

    #[test]
    fn a_dump_has_sixteen_bytes_in_a_line() {
        let dump = hex_dump(b"0123456789abcdef\n");
        let lines: Vec<&str> = dump.lines().collect();
        assert!(lines[0].ends_with("|0123456789abcdef|"), "{dump}");
        assert!(lines[1].starts_with("00000010  0a "), "{dump}");
    }
}
