//! The settings that the old ensemble's data needs and a new server lacks. Apache's leader judges
//! every write until the cutover, so tests through the new servers do not reveal them.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Starts the line in a response to `srvr` that names the settings that the old data needs and the
/// server lacks. Readers ignore names that they do not know.
pub(super) const LABEL: &str = "Migration needs: ";

/// A setting that some data needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Setting {
    /// For TTL znodes.
    ExtendedTypes,
    /// For hard quotas.
    EnforceQuota,
    /// For ACLs of the scheme `digest`.
    Digest,
    /// For ACLs of the scheme `sasl`.
    Sasl,
    /// For ACLs of the scheme `x509`.
    X509,
    /// For data beyond its share of the memory limit.
    MemoryLimit,
}

impl Setting {
    const ALL: [Setting; 6] = [
        Setting::ExtendedTypes,
        Setting::EnforceQuota,
        Setting::Digest,
        Setting::Sasl,
        Setting::X509,
        Setting::MemoryLimit,
    ];

    fn bit(self) -> u8 {
        1 << (self as u8)
    }

    /// A stable name, for `srvr` and for scripts.
    pub fn name(self) -> &'static str {
        match self {
            Setting::ExtendedTypes => "extendedTypesEnabled",
            Setting::EnforceQuota => "enforceQuota",
            Setting::Digest => "digest",
            Setting::Sasl => "sasl",
            Setting::X509 => "x509",
            Setting::MemoryLimit => "vivarium.memoryLimit",
        }
    }
}

/// What changes at the cutover, and how to prevent that.
impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Setting::ExtendedTypes => {
                "the old ensemble uses TTL znodes, and the new one will refuse to create them; set \
                 extendedTypesEnabled=true"
            }
            Setting::EnforceQuota => {
                "the old ensemble has hard quotas, and the new one will not enforce them; if Apache does, set \
                 enforceQuota=true"
            }
            Setting::Digest => {
                "the old ensemble uses digest ACLs, and the new one will refuse them; remove \
                 DigestAuthenticationProvider.enabled=false"
            }
            Setting::Sasl => {
                "the old ensemble uses sasl ACLs, and the new one will refuse them; name \
                 SASLAuthenticationProvider in authProvider.N, and copy the JAAS file"
            }
            Setting::X509 => {
                "the old ensemble uses x509 ACLs, and the new one will refuse them; set secureClientPort, or \
                 name X509AuthenticationProvider in authProvider.N"
            }
            Setting::MemoryLimit => {
                "the data exceeds its share of the memory limit, and the new ensemble will refuse writes that \
                 grow it; add memory, or raise vivarium.memoryLimit"
            }
        })
    }
}

/// A set of [`Setting`]s.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Settings(u8);

impl Settings {
    /// Adds a setting, and returns whether it is new.
    pub fn insert(&mut self, setting: Setting) -> bool {
        let is_new = !self.contains(setting);
        self.0 |= setting.bit();
        is_new
    }

    /// Whether the set has this setting.
    pub fn contains(self, setting: Setting) -> bool {
        self.0 & setting.bit() != 0
    }

    /// The settings, in a fixed order.
    pub fn iter(self) -> impl Iterator<Item = Setting> {
        Setting::ALL
            .into_iter()
            .filter(move |it| self.contains(*it))
    }

    /// The line that a server which lacks these settings adds to its response to `srvr`, before
    /// `Mode:`. There is none for an empty set.
    pub fn srvr_line(self) -> String {
        let names: Vec<&str> = self.iter().map(Setting::name).collect();
        if names.is_empty() {
            return String::new();
        }
        format!("{LABEL}{}\n", names.join(" "))
    }

    pub(super) fn parse(line: &str) -> Settings {
        let mut settings = Settings::default();
        for setting in Setting::ALL {
            if line.split(' ').any(|name| name == setting.name()) {
                settings.insert(setting);
            }
        }
        settings
    }
}
