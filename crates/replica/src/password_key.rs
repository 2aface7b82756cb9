//! The secret part of the seed from which session passwords are drawn.

use core::fmt;

/// Random bytes for [`crate::Settings::password_key`]. `Debug` hides them.
#[derive(Clone, Default)]
pub struct PasswordKey(pub [u8; 32]);

impl fmt::Debug for PasswordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordKey(…)")
    }
}
