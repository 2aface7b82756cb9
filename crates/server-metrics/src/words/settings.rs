//! Formats the responses to the four-letter words `conf`, `envi` and `dirs`.

use crate::Report;
use crate::ports::peer_ports;
use crate::server::{Mode, Server};
use alloc::string::String;
use core::fmt::Write;

pub(super) fn configuration(report: &Report, server: &Server<'_>) -> String {
    let config = &server.config;
    let facts = config.facts;
    let plain = report
        .client_ports
        .plain(facts, server.membership, config.me);
    let (log_bytes, data_bytes) = server.state.disk_bytes;
    let mut text = String::new();
    // Apache reports server id 0 in standalone mode.
    let server_id = if server.is_standalone() {
        0
    } else {
        config.me.0
    };
    let _ = write!(
        text,
        "clientPort={}\nsecureClientPort={}\ndataDir={}\ndataDirSize={data_bytes}\n\
         dataLogDir={}\ndataLogSize={log_bytes}\ntickTime={}\nmaxClientCnxns={}\n\
         minSessionTimeout={}\nmaxSessionTimeout={}\nclientPortListenBacklog={}\nserverId={}\n",
        plain.map_or(-1, i32::from),
        report.client_ports.secure.map_or(-1, i32::from),
        facts.data_dir,
        facts.data_log_dir,
        config.tick.as_millis(),
        config.connections_per_ip_max,
        config.session_timeout_min.as_millis(),
        config.session_timeout_max.as_millis(),
        report.listen_backlog.unwrap_or(-1),
        server_id,
    );
    if !server.is_standalone() {
        let (quorum_port, election_port) = peer_ports(facts, server.membership, config.me);
        let _ = write!(
            text,
            "initLimit={}\nsyncLimit={}\nelectionAlg=3\nelectionPort={}\nquorumPort={}\n\
             peerType={}\n",
            config.init_limit,
            config.sync_limit,
            election_port,
            quorum_port,
            u8::from(server.observes()),
        );
    }
    if !server.is_standalone() && server.mode != Mode::ReadOnly {
        text.push_str("membership: \n");
        text.push_str(&config.membership);
    }
    text
}

pub(super) fn environment(server: &Server<'_>) -> String {
    let mut text = String::from("Environment:\n");
    for (key, value) in &server.config.facts.environment {
        let _ = writeln!(text, "{key}={value}");
    }
    text
}

pub(super) fn directories(server: &Server<'_>) -> String {
    let (log_bytes, data_bytes) = server.state.disk_bytes;
    let mut text = String::new();
    let _ = write!(
        text,
        "datadir_size: {data_bytes}\nlogdir_size: {log_bytes}\n"
    );
    text
}
