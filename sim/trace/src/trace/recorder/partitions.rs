//! Records which machines a server cannot receive from or send to.

use super::{Recorder, port_name};
use crate::trace::Kind;
use sim_environment::{Node, Port};
use std::collections::BTreeMap;

impl Recorder {
    /// Partitions may have changed: updates the machines that servers cannot receive from or send
    /// to.
    pub fn cuts(&mut self, is_blocked: impl Fn(Node, Node, Port) -> bool) {
        for server in 0..self.servers {
            let words = self.describe_partition(server, &is_blocked);
            if words == self.cuts[server] {
                continue;
            }
            let lane = self.lane_of(server);
            let (kind, shown) = if words.is_empty() {
                (Kind::Healed, "is no longer partitioned".to_owned())
            } else {
                (Kind::Cut, words.clone())
            };
            let id = self.push(lane, kind, shown);
            self.add_cause(id, self.latest_of(self.global_lane(), Kind::Fault));
            self.cuts[server] = words;
        }
    }

    fn describe_partition(
        &self,
        server: usize,
        is_blocked: &impl Fn(Node, Node, Port) -> bool,
    ) -> String {
        let nodes = usize::from(self.global_lane());
        let blocked_by_ports = |is_outgoing: bool| {
            let mut names: BTreeMap<Vec<&str>, Vec<&str>> = BTreeMap::new();
            for other in (0..nodes).filter(|other| *other != server) {
                let (from, to) = if is_outgoing {
                    (server, other)
                } else {
                    (other, server)
                };
                let ports: Vec<&str> = Port::ALL
                    .into_iter()
                    .filter(|port| is_blocked(from, to, *port))
                    .map(port_name)
                    .collect();
                let name = self.trace.lanes[other].name.as_str();
                names.entry(ports).or_default().push(name);
            }
            names.remove(&Vec::new());
            names
        };
        let words = |names: &BTreeMap<Vec<&str>, Vec<&str>>| {
            let each = names.iter().map(|(ports, names)| {
                let all = ports.len() == Port::ALL.len();
                let ports = ports.join("+");
                let on = if all {
                    String::new()
                } else {
                    format!(" ({ports})")
                };
                format!("{}{on}", names.join(" "))
            });
            each.collect::<Vec<_>>().join(", ")
        };
        let (to, from) = (blocked_by_ports(true), blocked_by_ports(false));
        match (to.is_empty(), from.is_empty()) {
            (true, true) => String::new(),
            _ if to == from => format!("is cut off from {}", words(&to)),
            (false, true) => format!("cannot reach {}", words(&to)),
            (true, false) => format!("cannot receive from {}", words(&from)),
            (false, false) => format!(
                "cannot reach {}; cannot receive from {}",
                words(&to),
                words(&from)
            ),
        }
    }
}
