//! The source of random session passwords.

use crate::settings::Settings;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use session::PASSWORD_BYTES;
use zk_types::{SessionId, WallTime};

/// The passwords that one run of a server issues, in order. A recorder follows the same sequence.
#[doc(hidden)]
#[derive(Clone)]
pub struct PasswordGenerator(ChaCha12Rng);

impl PasswordGenerator {
    /// The passwords are unpredictable if the seed, the key or the first session secret is. So a
    /// program that has a secret, but a fixed or recorded seed, stays protected, and the time of
    /// the start keeps its runs apart. No client is given the password of [`SessionId::NONE`].
    pub fn new(settings: &Settings, started: WallTime) -> PasswordGenerator {
        let secret = settings.session_secrets.issue(SessionId::NONE);
        let (seed, key) = (&settings.config.seed, &settings.password_key.0);
        let mixed = core::array::from_fn(|at| seed[at] ^ key[at] ^ secret[at % PASSWORD_BYTES]);
        let mut rng = ChaCha12Rng::from_seed(mixed);
        rng.set_stream(started.0.cast_unsigned());
        PasswordGenerator(rng)
    }

    /// The next password.
    pub fn draw(&mut self) -> [u8; PASSWORD_BYTES] {
        let mut password = [0; PASSWORD_BYTES];
        self.0.fill_bytes(&mut password);
        password
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use alloc::vec;
    use session::{SessionSecret, SessionSecrets};
    use zk_types::ServerId;

    #[test]
    fn every_source_changes_the_passwords() {
        let changes: [fn(&mut Settings); 4] = [
            |_| {},
            |it| it.config.seed[31] = 1,
            |it| it.password_key.0[0] = 1,
            |it| {
                let secret = SessionSecret::new(&[1; 16]).unwrap();
                it.session_secrets = SessionSecrets::new(vec![secret]).unwrap();
            },
        ];
        let mut seen = BTreeSet::new();
        for change in changes {
            let mut settings = Settings::new(ServerId(1));
            change(&mut settings);
            for started in [1, 2] {
                let mut generator = PasswordGenerator::new(&settings, WallTime(started));
                assert!((0..100).all(|_| seen.insert(generator.draw())));
            }
        }
    }
}
