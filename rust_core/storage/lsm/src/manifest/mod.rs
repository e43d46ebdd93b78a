//! The manifest: the durable list of tables, and how much of the log they cover.
//!
//! ```text
//! manifest-N   file header 64 B (magic PHANTMAN), then edits in the log's frames (kinds below)
//! CURRENT      file header 64 B (magic PHANTCUR) whose file number is N
//! ```
//!
//! - Files and their names are synced before an edit refers to them, and an edit is synced before
//!   the files that it replaces are removed.
//! - Each synced edit is followed by a mark, a frame that proves the edit durable. So corruption in
//!   the last edit cannot be mistaken for a torn write.
//! - A manifest begins with a snapshot of the state. A new one is started at every open, and when
//!   the old one exceeds both 4 MiB and three times its snapshot. CURRENT is
//!   switched by writing a temporary file, syncing it, renaming it and syncing the directory.
//! - After a failed write or sync no more edits are accepted, because it is unknown which of the
//!   two states a restart will find.

mod edit;

use std::io;
use std::path::{Path, PathBuf};

use phantom_base::Lsn;
use phantom_log::frame::{Decoded, Framing};
use phantom_log::header::{FILE_HEADER, FORMAT, FileHeader};
use phantom_vfs::{File, FileClass, OpenMode, Vfs, read_exact_at, write_all_at};

pub(crate) use edit::{Edit, ManifestState, TableLocation, TableRecord};

use crate::{Error, Result};

const MAGIC: [u8; 8] = *b"PHANTMAN";
const CURRENT_MAGIC: [u8; 8] = *b"PHANTCUR";
/// The format of a manifest. Format 1 lacked the properties of tables.
const MANIFEST_FORMAT: u16 = 2;
const EDIT: u8 = 1;
const MARK: u8 = 2;
/// Bytes after which a new manifest is begun, if the state is much smaller.
const ROLL_BYTES: u64 = 4 << 20;

pub(crate) struct Manifest {
    dir: PathBuf,
    database: [u8; 16],
    pub number: u64,
    file: File,
    framing: Framing,
    at: u64,
    /// The end of the last synced edit. Its mark follows, and is covered only by the next sync.
    durable: Lsn,
    snapshot_bytes: u64,
}

fn path_of(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("manifest-{number:010}"))
}

fn failed(what: &str, path: &Path, error: &io::Error) -> Error {
    Error::io(format!("{what} {}", path.display()), error)
}

fn read_all(fs: &dyn Vfs, path: &Path, class: FileClass) -> Result<Option<Vec<u8>>> {
    let file = match fs.open(path, OpenMode::Read, class) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed("open", path, &error)),
    };
    let len = file.len().map_err(|e| failed("measure", path, &e))?;
    let mut bytes = vec![0; len as usize];
    read_exact_at(&*file, &mut bytes, 0).map_err(|e| Error::unreadable(path, 0, &e))?;
    Ok(Some(bytes))
}

/// Loads the manifest's number, the database id and the state; `None` if there is no database yet.
pub(crate) fn load(fs: &dyn Vfs, dir: &Path) -> Result<Option<(u64, [u8; 16], ManifestState)>> {
    let current = dir.join("CURRENT");
    let Some(bytes) = read_all(fs, &current, FileClass::Current)? else { return Ok(None) };
    let head = |bytes: &[u8], magic, format, file: &Path| {
        let corrupt = |what| Error::Corruption { file: file.to_owned(), offset: 0, what };
        let header =
            FileHeader::decode(bytes, magic).ok_or_else(|| corrupt("invalid file header"))?;
        if header.format > format {
            let what = format!("{} is from a newer release", file.display());
            return Err(Error::Unsupported { what });
        }
        Ok(header)
    };

    // Open the manifest that CURRENT names.
    let pointer = head(&bytes, CURRENT_MAGIC, FORMAT, &current)?;
    let path = path_of(dir, pointer.file);
    let corrupt = |offset, what| Error::Corruption { file: path.clone(), offset, what };
    let bytes = read_all(fs, &path, FileClass::Manifest)?;
    let bytes = bytes.ok_or_else(|| corrupt(0, "the manifest is missing"))?;
    let header = head(&bytes, MAGIC, MANIFEST_FORMAT, &path)?;
    if (header.database, header.file) != (pointer.database, pointer.file) {
        return Err(corrupt(0, "the manifest is not the one that CURRENT names"));
    }

    // Replay its edits. A torn tail is ignored unless it is known to have been synced.
    let framing = Framing::new(&header.database, header.base);
    let (mut state, mut at, mut edits) = (ManifestState::default(), FILE_HEADER, 0);
    loop {
        match framing.decode(&bytes, at) {
            Decoded::Record(record) => {
                if record.kind == EDIT {
                    let edit = Edit::decode(&record.payload)
                        .map_err(|_| corrupt(record.at, "an edit is cut short"))?;
                    let edit = edit.ok_or_else(|| Error::Unsupported {
                        what: format!("{} has an edit from a newer release", path.display()),
                    })?;
                    state.apply(&edit).map_err(|what| corrupt(record.at, what))?;
                    edits += 1;
                }
                at = record.end;
            }
            Decoded::Bad(bad) if framing.proves_durable(&bytes, bad) => {
                return Err(corrupt(bad, "invalid edit in synced data"));
            }
            Decoded::End | Decoded::Bad(_) => break,
        }
    }
    if edits == 0 {
        // CURRENT named it only after its snapshot was synced.
        return Err(corrupt(FILE_HEADER, "invalid manifest snapshot"));
    }
    Ok(Some((pointer.file, header.database, state)))
}

impl Manifest {
    /// Writes a new manifest that holds `state`, and points CURRENT to it.
    pub fn begin(
        fs: &dyn Vfs,
        dir: &Path,
        database: [u8; 16],
        number: u64,
        state: &ManifestState,
    ) -> io::Result<Self> {
        let path = path_of(dir, number);
        // Addresses differ between manifests, so no frame of one verifies in another.
        let base = Lsn(number << 40);
        let header =
            FileHeader { magic: MAGIC, format: MANIFEST_FORMAT, database, file: number, base };
        let file = fs.create(&path, FileClass::Manifest)?;
        write_all_at(&*file, &header.encode(), 0)?;
        let framing = Framing::new(&database, base);
        let dir = dir.to_owned();
        let mut manifest = Self {
            dir,
            database,
            number,
            file,
            framing,
            at: FILE_HEADER,
            durable: base,
            snapshot_bytes: 0,
        };
        manifest.append(&state.snapshot())?;
        manifest.snapshot_bytes = manifest.at;
        manifest.switch_current(fs)?;
        Ok(manifest)
    }

    fn switch_current(&self, fs: &dyn Vfs) -> io::Result<()> {
        fs.sync_dir(&self.dir)?;
        let temp = self.dir.join(format!("CURRENT-{}.tmp", self.number));
        let file = fs.create(&temp, FileClass::Current)?;
        let header = FileHeader {
            magic: CURRENT_MAGIC,
            format: FORMAT,
            database: self.database,
            file: self.number,
            base: Lsn(0),
        };
        write_all_at(&*file, &header.encode(), 0)?;
        file.sync_data()?;
        fs.rename(&temp, &self.dir.join("CURRENT"))?;
        fs.sync_dir(&self.dir)
    }

    /// Appends an edit and syncs it.
    pub fn append(&mut self, edit: &Edit) -> io::Result<()> {
        let mut bytes = Vec::new();
        self.framing.encode(&mut bytes, self.at, self.durable, EDIT, &edit.encode());
        write_all_at(&*self.file, &bytes, self.at)?;
        self.file.sync_data()?;
        self.at += bytes.len() as u64;
        self.durable = Lsn(self.framing.base.0 + self.at);
        bytes.clear();
        self.framing.encode(&mut bytes, self.at, self.durable, MARK, &[]);
        write_all_at(&*self.file, &bytes, self.at)?;
        self.at += bytes.len() as u64;
        Ok(())
    }

    /// Makes the mark after the last edit durable too.
    pub fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    /// Whether a new manifest would be much smaller.
    pub fn is_long(&self) -> bool {
        self.at > ROLL_BYTES.max(3 * self.snapshot_bytes)
    }
}
