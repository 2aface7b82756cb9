//! Recognises a lack of file descriptors, and says what to do about it.

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::error::Error;
use std::{io, iter};

/// What to do, if this error or one of its sources is a lack of file descriptors.
#[doc(hidden)]
pub fn descriptor_advice(error: &(dyn Error + 'static)) -> Option<String> {
    let mut causes = iter::successors(Some(error), |error| (*error).source());
    let errno = causes.find_map(|cause| Errno::from_io_error(cause.downcast_ref()?))?;
    match errno {
        Errno::MFILE => Some(format!(
            "this process may open only {} files and sockets: raise that limit with `ulimit -n` \
             (LimitNOFILE in systemd)",
            getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
        )),
        Errno::NFILE => Some(
            "the whole system has too many open files: stop other programs, or raise its limit"
                .to_owned(),
        ),
        _ => None,
    }
}

/// The error's text, followed by [`descriptor_advice`] if there is any.
#[doc(hidden)]
pub fn with_descriptor_advice(error: &io::Error) -> String {
    match descriptor_advice(error) {
        Some(advice) => format!("{error}; {advice}"),
        None => error.to_string(),
    }
}
