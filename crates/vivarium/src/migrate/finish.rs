//! Does the I/O for `vivarium migrate finish`, the cutover from an old Apache ensemble to the new
//! servers. The [`Finish`] state machine makes every decision.

#![expect(
    clippy::disallowed_methods,
    reason = "a command waits for servers by the real clock"
)]

use super::{ask, concurrently, status};
use crate::cli::MigrateArguments;
use crate::response;
use ops_core::finish::{
    CUTOVER_ZNODE, Error, Finish, Identity, Input, Options, Output, Write, WriteError,
};
use std::time::Duration;
use std::{iter, thread};
use vivarium_client::{Acl, CreateMode, ErrorCode};
use vivarium_log::Log;
use vivarium_shell::Transport;
use vivarium_shell::four_letter::servers;
use zk_types::Instant;

pub(super) fn run(
    arguments: &MigrateArguments,
    transport: &Transport,
    auth: &[String],
    log: Log,
) -> Result<(), String> {
    let old = servers(arguments.old.as_deref().unwrap_or_default());
    let timeout = Duration::from_secs(arguments.timeout);
    let mut options = Options::new(servers(&arguments.server), old, timeout);
    options.down.clone_from(&arguments.down);
    let started = std::time::Instant::now();
    let now = || Instant::from_micros(0) + started.elapsed();
    let mut finish = Finish::new(now(), options);
    loop {
        let mut requests = Vec::new();
        for output in iter::from_fn(|| finish.poll_output()) {
            if let Output::Finished(result) = output {
                return report(result, arguments, transport, log);
            } else if let Output::Progress(text) = output {
                log.info(text);
            } else if let Output::Warning(text) = output {
                log.warn(text);
            } else {
                requests.push(output);
            }
        }
        if let Some(deadline) = finish.next_deadline() {
            let micros = deadline.as_micros().saturating_sub(now().as_micros());
            thread::sleep(Duration::from_micros(micros));
            finish.handle(now(), Input::Timeout);
        }
        for input in concurrently(requests, |request| execute(request, transport, auth)) {
            finish.handle(now(), input);
        }
    }
}

fn report(
    result: Result<(), Error>,
    arguments: &MigrateArguments,
    transport: &Transport,
    log: Log,
) -> Result<(), String> {
    match result {
        Ok(()) => {
            log.info(
                "the new ensemble accepts writes; stop the old servers and remove migrate.from",
            );
            Ok(())
        }
        Err(error @ Error::TimedOut(_)) => {
            // The log escapes line ends, so each row is a message.
            let table = status::table(arguments, transport);
            for row in table.lines().filter(|row| !row.is_empty()) {
                log.warn(row);
            }
            Err(error.to_string())
        }
        Err(error) => Err(error.to_string()),
    }
}

fn execute(request: Output, transport: &Transport, auth: &[String]) -> Input {
    match request {
        Output::Ask { server, word } => {
            let response = ask(transport, &server, word);
            Input::Response((server, response))
        }
        Output::Identify { server } => {
            let identity = identify(transport, &server, auth);
            Input::Identified((server, identity))
        }
        Output::Write { servers, write } => {
            Input::Written(write_cutover_znode(transport, &servers, auth, write))
        }
        Output::Progress(_) | Output::Warning(_) | Output::Finished(_) | _ => {
            unreachable!("this output is not a request")
        }
    }
}

fn identify(transport: &Transport, server: &str, auth: &[String]) -> Result<Identity, String> {
    // Retry without credentials, which are never sent in plain text if TLS was requested and are
    // rarely needed here. An Apache server with Kerberos accepts no password.
    let client = transport.connect_to_either(server, auth).or_else(|why| {
        let anonymous = transport.without_login();
        if anonymous.is_none() && auth.is_empty() {
            return Err(why);
        }
        let transport = anonymous.as_ref().unwrap_or(transport);
        transport.connect_to_either(server, &[]).map_err(|_| why)
    })?;
    let session = client.session().id;
    let request = client.get_data("/zookeeper/config");
    let config = response::within(&client, response::timeout(&client), request)?;
    let config = config.map_or_default(|node| node.data);
    let identity = Identity::new(session, &config);
    let request = client.get_data(CUTOVER_ZNODE);
    Ok(
        match response::within(&client, response::timeout(&client), request)? {
            Ok(node) => identity.with_cutover_version(Some(node.stat.version)),
            Err(error) if error.code() == Some(ErrorCode::NoNode) => {
                identity.with_cutover_version(None)
            }
            Err(_) => identity,
        },
    )
}

fn write_cutover_znode(
    transport: &Transport,
    servers: &[String],
    auth: &[String],
    write: Write,
) -> Result<(), WriteError> {
    let client = transport.connect_to_either(&servers.join(","), auth);
    let client = client.map_err(WriteError::NoSession)?;
    let result = response::within(&client, response::timeout(&client), async {
        match write {
            Write::Create => {
                let (mode, acl) = (CreateMode::Persistent, Acl::open());
                let created = client.create(CUTOVER_ZNODE, b"", mode, &acl[..]);
                created.await.map(drop)
            }
            Write::SetData(version) => {
                let written = client.set_data(CUTOVER_ZNODE, b"", Some(version));
                written.await.map(drop)
            }
            Write::Delete => client.delete(CUTOVER_ZNODE, None).await,
            _ => unreachable!("the machine requests no other write"),
        }
    });
    match result {
        Ok(Err(error)) if error.code() == Some(ErrorCode::NoAuth) => Err(WriteError::NoAuth),
        Ok(Err(error)) if error.code() == Some(ErrorCode::SessionClosedRequireSaslAuth) => {
            let why = "the server requires authentication; pass --user and --password-file for SASL, or else \
                       --auth or --cert";
            Err(WriteError::NoSession(why.to_owned()))
        }
        // `Finish` learns whether the write took effect by polling the servers.
        Ok(_) | Err(_) => Ok(()),
    }
}
