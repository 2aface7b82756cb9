//! Where host names led when they were looked up last.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

/// Keeps the addresses of the ensemble's servers for times without a name server. Clones share the
/// addresses.
#[derive(Clone, Debug, Default)]
pub struct Addresses(Arc<Mutex<BTreeMap<String, Vec<IpAddr>>>>);

impl Addresses {
    /// Whether the name led somewhere before.
    pub fn knows(&self, host: &str) -> bool {
        let known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        known.contains_key(host)
    }

    /// What a name led to so far, when a lookup takes too long. What it finds in the end is for the next
    /// dial.
    ///
    /// # Errors
    /// When that is nothing.
    pub fn without_lookup(&self, host: &str) -> io::Result<Vec<IpAddr>> {
        self.after_lookup(host, Err(io::ErrorKind::TimedOut.into()))
    }

    /// The addresses of a successful lookup, IPv4 first as in Java. After a failed lookup, the
    /// addresses of the last successful one.
    ///
    /// # Errors
    /// As the lookup, when the name never led anywhere.
    pub fn after_lookup(
        &self,
        host: &str,
        found: io::Result<Vec<IpAddr>>,
    ) -> io::Result<Vec<IpAddr>> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let why = match found {
            Ok(mut addresses) if !addresses.is_empty() => {
                addresses.sort_by_key(IpAddr::is_ipv6);
                known.insert(host.to_owned(), addresses.clone());
                return Ok(addresses);
            }
            Ok(_) => io::Error::new(io::ErrorKind::NotFound, "the name has no address"),
            Err(error) => error,
        };
        known.get(host).cloned().ok_or(why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_leads_where_it_led_last_while_nobody_answers() {
        let addresses = Addresses::default();
        let failed = || Err(io::ErrorKind::TimedOut.into());
        let unknown = addresses.after_lookup("zoo1", failed()).unwrap_err();
        assert_eq!(unknown.kind(), io::ErrorKind::TimedOut);
        let [six, four] = ["::1", "127.0.0.1"].map(|text| text.parse().unwrap());
        let found = addresses.after_lookup("zoo1", Ok(vec![six, four]));
        assert_eq!(found.unwrap(), [four, six]);
        assert!(addresses.knows("zoo1"));
        assert_eq!(
            addresses.after_lookup("zoo1", failed()).unwrap(),
            [four, six]
        );
        assert_eq!(
            addresses.after_lookup("zoo1", Ok(vec![])).unwrap(),
            [four, six]
        );
    }
}
