//! Runs the same tests over real sockets on each shell: the server's I/O layer for std threads,
//! tokio or smol.

mod encrypted;
mod ending;
mod plain_text;
mod protections;
mod shells;

use shells::Shell;
pub(crate) use shells::runtime;

/// Makes a test of each function in `$part`, for one shell.
macro_rules! tests {
    ($shell:expr, $part:ident: $($name:ident),+ $(,)?) => {$(
        #[test]
        fn $name() {
            super::block_on(Box::pin(super::$part::$name($shell)));
        }
    )+};
}

macro_rules! plain_text {
    ($shell:expr) => {
        tests!($shell, plain_text:
            a_half_closed_client_gets_its_four_letter_word,
            silent_connections_do_not_delay_other_clients,
            only_a_silent_client_that_got_a_late_event_is_reset,
            a_client_that_does_not_read_is_throttled_and_later_gets_every_reply,
            writes_survive_a_restart,
            a_stop_stores_that_the_last_write_is_committed,
            a_directory_or_port_in_use_is_refused_until_its_server_has_stopped,
            a_client_at_the_per_ip_limit_can_replace_all_its_connections,
            a_server_serves_while_another_process_has_its_quorum_port,
            the_last_message_to_a_peer_arrives_before_its_link_closes,
            a_reconfiguration_moves_the_ports_and_updates_the_member_file,
            a_stop_writes_the_members_that_wait_behind_a_slow_write,
            an_ensemble_replicates_and_survives_the_loss_of_a_server,
            an_inspector_reads_metrics,
        );
        tests!($shell, protections:
            only_the_server_with_the_wrong_volume_stays_out,
            a_member_whose_files_arrive_late_starts_again_from_them,
            a_volume_that_is_mounted_late_stays_untouched,
            clones_of_the_directories_admit_one_server_at_a_time,
            a_member_remembers_its_addresses,
        );
        tests!($shell, ending:
            a_stopped_server_ends_in_order,
            a_failed_server_ends_in_order,
            a_server_that_panics_ends_in_order,
            a_sink_that_keeps_panicking_ends_only_its_server,
        );
    };
}

macro_rules! encrypted {
    ($shell:expr) => {
        tests!($shell, encrypted:
            a_certificate_is_an_identity_and_plain_text_shares_its_port,
            replies_that_exceed_the_socket_buffers_arrive_over_tls,
            a_tls_record_ends_with_each_message,
            the_secure_port_refuses_plain_text_and_reports_it,
            an_ensemble_replicates_over_tls,
        );
    };
}

fn block_on(test: std::pin::Pin<Box<dyn Future<Output = ()>>>) {
    // Tests block on servers and sockets, so their clients need a thread to keep their sessions.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    let runtime = runtime.worker_threads(1).enable_all().build().unwrap();
    let limited = async { tokio::time::timeout(crate::support::settings::TIMEOUT, test).await };
    runtime.block_on(limited).unwrap();
}

mod on_std {
    plain_text!(super::Shell::Std { io_threads: 0 });
    encrypted!(super::Shell::Std { io_threads: 0 });
}

mod on_std_with_io_threads {
    plain_text!(super::Shell::Std { io_threads: 2 });
    encrypted!(super::Shell::Std { io_threads: 2 });
}

mod on_tokio {
    plain_text!(super::Shell::Tokio);
    tests!(super::Shell::Tokio, ending: a_server_that_loses_its_runtime_ends_in_order);
    encrypted!(super::Shell::Tokio);
}

mod on_smol {
    plain_text!(super::Shell::Smol);
    tests!(super::Shell::Smol, ending: a_server_that_loses_its_runtime_ends_in_order);

    #[test]
    fn tls_settings_are_refused() {
        let home = tempfile::tempdir().unwrap();
        let started = super::Shell::Smol.start(crate::support::tls::with_tls(home.path()));
        assert!(started.unwrap_err().to_string().contains("has no TLS"));
    }
}
