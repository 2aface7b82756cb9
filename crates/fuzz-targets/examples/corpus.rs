//! Moves a target's inputs between the repository and `fuzz/corpus/<target>/`, where `cargo fuzz`
//! keeps them. `unpack` also writes the target's seeds there.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let usage = || io::Error::other("usage: corpus unpack|pack TARGET");
    let [_, command, name] =
        <[_; 3]>::try_from(Vec::from_iter(env::args())).map_err(|_| usage())?;
    let target = fuzz_targets::TARGETS.iter().find(|it| it.name == name);
    let target = target.ok_or_else(usage)?;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("fuzz/corpus")
        .join(name);
    match command.as_str() {
        "unpack" => {
            fs::create_dir_all(&folder)?;
            let kept = target.corpus()?.into_iter().map(|(_, input)| input);
            let mut inputs = kept.chain((target.seeds)()).enumerate();
            inputs.try_for_each(|(number, input)| fs::write(folder.join(number.to_string()), input))
        }
        "pack" => {
            let inputs = fs::read_dir(folder)?.map(|entry| fs::read(entry?.path()));
            target.pack(&inputs.collect::<io::Result<Vec<_>>>()?)
        }
        _ => Err(usage()),
    }
}
