//! A node's identity before it joins a cluster: 16 random bytes, stored in its data directory.
//!
//! A formation identifies its members by these names, so a wiped disk is a new node rather than an
//! old one that has lost its votes. The file `candidate` is written once and never changed. A
//! directory that contains foreign files is refused.
//!
//! ```text
//! candidate   magic 8 | name 16 | crc32c u32 (little endian, over all before it)
//! ```

use std::io;
use std::path::Path;
use std::sync::Arc;

use phantom_vfs::{FileClass, OpenMode, Vfs};

const MAGIC: &[u8; 8] = b"phanname";
const FILE: &str = "candidate";
/// The file in which the control plane records damage, repairs and scrubs.
pub const RECORD: &str = "integrity";
const BYTES: usize = 28;

/// The name of a node.
pub type Name = [u8; 16];

/// Returns the name stored in a directory, or durably stores and returns `fresh`.
///
/// # Errors
/// Any file layer error; `InvalidData` for a damaged file, `PermissionDenied` for a directory that
/// other users own or may write to, `DirectoryNotEmpty` for one with foreign files.
pub fn claim(fs: &Arc<dyn Vfs>, dir: &Path, fresh: Name) -> io::Result<Name> {
    if guard(fs, dir)? {
        refuse_foreign_files(fs, dir)?;
    }
    let path = dir.join(FILE);
    match fs.open(&path, OpenMode::Read, FileClass::Current) {
        Ok(file) => {
            let mut bytes = [0; BYTES];
            let read = file.read_at(&mut bytes, 0)?;
            parse(bytes.get(..read).unwrap_or_default()).ok_or_else(|| {
                io::Error::new(io::ErrorKind::InvalidData, format!("{} is damaged", path.display()))
            })
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make_dir(fs, dir)?;
            write(fs, dir, &fresh)?;
            Ok(fresh)
        }
        Err(error) => Err(error),
    }
}

/// Restricts a node's directory to its owner, and returns whether it exists.
///
/// # Errors
/// `PermissionDenied` for a directory that other users own or may write to.
pub fn guard(fs: &Arc<dyn Vfs>, dir: &Path) -> io::Result<bool> {
    match fs.keep_private(dir) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}

/// Whether a file may be left from an interrupted formation, or belongs to the file system.
fn is_expected_file(name: &str) -> bool {
    const NAMES: [&str; 8] =
        [FILE, RECORD, "damaged", "LOCK", "CURRENT", "log", "tables", "lost+found"];
    NAMES.contains(&name)
        || name.starts_with("manifest-")
        || Path::new(name).extension().is_some_and(|extension| extension == "tmp")
}

fn refuse_foreign_files(fs: &Arc<dyn Vfs>, dir: &Path) -> io::Result<()> {
    let names = fs.list(dir)?;
    // A node that rejoins has owned the directory all along, and has given up its former id by now.
    if [RECORD, "damaged"].iter().all(|file| names.iter().any(|name| name == file)) {
        return Ok(());
    }
    let foreign_file = names.iter().find(|name| !name.to_str().is_some_and(is_expected_file));
    foreign_file.map_or(Ok(()), |name| {
        let why = format!("it holds {}, which no node created", name.display());
        Err(io::Error::new(io::ErrorKind::DirectoryNotEmpty, why))
    })
}

fn make_dir(fs: &Arc<dyn Vfs>, dir: &Path) -> io::Result<()> {
    match fs.make_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

fn write(fs: &Arc<dyn Vfs>, dir: &Path, name: &Name) -> io::Result<()> {
    let mut bytes = MAGIC.to_vec();
    bytes.extend_from_slice(name);
    bytes.extend_from_slice(&crc32c::crc32c(&bytes).to_le_bytes());
    replace_file(&**fs, dir, FILE, &bytes)
}

/// Durably writes a small file, so that a crash leaves either all of it or the former one.
///
/// # Errors
/// Any file layer error.
pub fn replace_file(fs: &dyn Vfs, dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.tmp"));
    match fs.remove(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = fs.create(&temporary, FileClass::Temp)?;
    let mut offset = 0;
    while let Some(rest) = bytes.get(offset..).filter(|rest| !rest.is_empty()) {
        offset += file.write_at(rest, offset as u64)?;
    }
    file.sync_data()?;
    fs.rename(&temporary, &dir.join(name))?;
    fs.sync_dir(dir)
}

fn parse(bytes: &[u8]) -> Option<Name> {
    let (content, crc) = bytes.split_last_chunk::<4>()?;
    let name = content.strip_prefix(MAGIC)?.try_into().ok()?;
    (crc32c::crc32c(content) == u32::from_le_bytes(*crc)).then_some(name)
}

#[cfg(test)]
mod tests {
    use phantom_vfs::RealFs;

    use super::*;

    #[test]
    fn a_directory_keeps_its_first_name_and_damage_is_refused() {
        let root = std::env::temp_dir().join(format!("phantom-claim-{}", std::process::id()));
        let fs: Arc<dyn Vfs> = Arc::new(RealFs::new("/"));
        let dir = root.as_path();
        assert_eq!(claim(&fs, dir, [7; 16]).expect("made"), [7; 16]);
        assert_eq!(claim(&fs, dir, [8; 16]).expect("kept"), [7; 16]);
        let path = dir.join(FILE);
        let file = fs.open(&path, OpenMode::Write, FileClass::Current).expect("there");
        file.write_at(&[0], 12).expect("written");
        let error = claim(&fs, dir, [9; 16]).expect_err("damaged");
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        fs.remove(&path).expect("removed");
    }
}
