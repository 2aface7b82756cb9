//! Draws where damage strikes a log, and what else happens to that disk at about the same time.

use super::draw::Draw;
use super::loss::loses_data;
use sim_script::fault::Fault;
use wal::File;

/// Prefers the two ends of the newest segment. Its first sector also holds its header.
pub(super) fn sector(sectors: &[(File, usize)], draw: &mut Draw<'_>) -> Option<(File, usize)> {
    let last = sectors.last()?;
    match draw.rng.below(5) {
        0 | 1 => sectors.iter().find(|it| it.0 == last.0).cloned(),
        2 => Some(last.clone()),
        _ => draw.any(sectors),
    }
}

/// Prefers a server that has set files aside, because it must decide which of them may go.
pub(super) fn server_to_fill(draw: &mut Draw<'_>) -> usize {
    let mut servers = Vec::from_iter(0..draw.settings.servers);
    servers.retain(|server| {
        let mut files = draw.ensemble.hosts[*server].disk.durable_files();
        files.any(|(file, _)| file.name.starts_with("replaced-"))
    });
    let any = draw.server();
    draw.any(&servers).unwrap_or(any)
}

pub(super) fn fill(server: usize, draw: &mut Draw<'_>) -> Fault {
    Fault::FillDisk {
        server,
        free: draw.log_uniform(64, draw.settings.segment_bytes * 4),
        duration: draw.duration() * 3,
        crash: None,
    }
}

/// A snapshot may come just before the damage, which then hits records that recovery does not need.
/// Or the disk fills up while the server replaces its files.
pub(super) fn with_coincidences(fault: Fault, server: usize, draw: &mut Draw<'_>) -> Vec<Fault> {
    let Some(downtime) = fault.crash().and_then(|it| it.restart_after) else {
        return vec![fault];
    };
    let hits_records = matches!(
        fault,
        Fault::FlipBit { .. }
            | Fault::MisdirectWrite { .. }
            | Fault::MisdirectRead { .. }
            | Fault::BreakSector { .. }
    );
    if hits_records && draw.rng.percent(40) {
        let sync = draw.settings.disk.sync.1;
        draw.later(sync * 6..sync * 20, fault);
        return vec![Fault::RequestSnapshot { server }];
    }
    if loses_data(&fault) && draw.rng.percent(25) {
        let fill = fill(server, draw);
        draw.later(downtime..downtime + draw.settings.tick, fill);
    }
    vec![fault]
}
