//! Access to a recording's contents, for tools that drive a replica themselves instead of using
//! [`crate::replay`].

use crate::entry::{Entry, Moment, Seen};
use crate::reader::Entries;
use crate::recorder::Recorder;
use crate::replay::{ReplayDisk, ReplayError, pass_password_hash, read_start};
use crate::{ReadError, Recorded};
use replica::Config;
use replica::io::Input;
use std::path::Path;
use zk_types::{Instant, WallTime};

/// A recorded input or output.
#[derive(Debug)]
#[non_exhaustive]
pub enum Event<'a> {
    /// An input, and when it came.
    Input(Instant, WallTime, Input<'a>),
    /// An output that the server's startup or the previous input caused.
    Output(Seen),
}

/// Calls `visit` for each input and output recorded in the directory `run`, in order.
///
/// # Errors
/// If the recording cannot be read.
pub fn for_each_event(run: &Path, mut visit: impl FnMut(Event<'_>)) -> Result<(), ReplayError> {
    let mut entries = Entries::open(run)?;
    let (mut moment, _) = read_start(&mut entries)?;
    let mut inputs = 0;
    while let Some(entry) = entries.next()? {
        if let Entry::Input {
            local,
            wall,
            recorded,
        } = entry
        {
            moment = moment.after(local, wall);
            let (now, wall) = moment.clocks();
            inputs += 1;
            let input = recorded
                .into_input()
                .ok_or(ReplayError::OutOfPlace(inputs))?;
            visit(Event::Input(now, wall, input));
        } else if let Entry::Output(seen) = entry {
            visit(Event::Output(seen));
        }
    }
    Ok(())
}

/// The recorded server's settings and start time.
///
/// # Errors
/// If the recording cannot be read.
pub fn beginning_of(run: &Path) -> Result<(Config, Instant, WallTime), ReplayError> {
    let (moment, settings) = read_start(&mut Entries::open(run)?)?;
    let (now, wall) = Moment::clocks(moment);
    Ok((settings.config, now, wall))
}

/// Starts the recorded replica again from the recorded reads of its disk. `None` if the recorded
/// replica did not start. It knows the hashes of all session passwords in the recording, so it
/// answers the recorded handshakes as before.
///
/// # Errors
/// When the recording cannot be read.
pub fn restart(run: &Path, recorder: Option<Recorder>) -> Result<Option<Recorded>, ReadError> {
    let mut entries = Entries::open(run)?;
    let Ok((moment, settings)) = read_start(&mut entries) else {
        return Ok(None);
    };
    let (now, wall) = moment.clocks();
    let mut disk = ReplayDisk::new(&mut entries);
    let Ok(mut started) = Recorded::start(settings, &mut disk, now, wall, recorder) else {
        return Ok(None);
    };
    while let Some(entry) = entries.next()? {
        pass_password_hash(&entry, &mut started.replica);
    }
    Ok(Some(started))
}
