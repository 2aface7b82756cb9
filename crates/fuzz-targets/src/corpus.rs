//! The inputs that the repository keeps for each target. A named one is a file in
//! `corpus/<target>/`. All others are lines of Base64 in `corpus/<target>.txt`.

use crate::Target;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::path::{Path, PathBuf};
use std::{fs, io};

impl Target {
    /// The kept inputs, each with its file or line.
    ///
    /// # Errors
    /// If a file cannot be read, or a line is not Base64.
    pub fn corpus(&self) -> io::Result<Vec<(String, Vec<u8>)>> {
        let (packed, mut inputs) = (self.packed_file(), Vec::new());
        let folder = packed.with_extension("");
        if folder.exists() {
            for entry in fs::read_dir(folder)? {
                let file = entry?.path();
                inputs.push((file.display().to_string(), fs::read(file)?));
            }
        }
        if packed.exists() {
            for (number, line) in (1..).zip(fs::read_to_string(&packed)?.lines()) {
                let input = BASE64_STANDARD.decode(line).map_err(io::Error::other)?;
                inputs.push((format!("{}:{number}", packed.display()), input));
            }
        }
        Ok(inputs)
    }

    /// Replaces the unnamed inputs.
    ///
    /// # Errors
    /// If their file cannot be written.
    pub fn pack(&self, inputs: &[Vec<u8>]) -> io::Result<()> {
        let mut lines = Vec::from_iter(inputs.iter().map(|it| BASE64_STANDARD.encode(it) + "\n"));
        lines.sort();
        fs::write(self.packed_file(), lines.concat())
    }

    fn packed_file(&self) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("corpus/{}.txt", self.name))
    }
}
