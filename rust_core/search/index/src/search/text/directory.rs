//! A directory for tantivy in memory. It collects the files of a new segment, or serves those of a packed one.

use std::collections::btree_map::Entry;
use std::io::{self, BufWriter, Write};
use std::ops::Range;
use std::path::Path;

use phantom_base::Map;
use phantom_base::sync::{Arc, Mutex};
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, Directory, DirectoryLock, FileHandle, Lock, TerminatingWrite, WatchCallback,
    WatchHandle, WritePtr,
};

use crate::derived::{Bytes, Checksums};

/// Files by name.
#[derive(Clone, Default)]
pub struct InMemory {
    by_name: Arc<Mutex<Map<String, Bytes>>>,
    checksums: Arc<Checksums>,
}

impl std::fmt::Debug for InMemory {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("the files of a segment")
    }
}

fn name_of(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}

impl InMemory {
    /// The files that lie one after the other in `bytes`; `None` if those are too few.
    pub fn split(
        bytes: &Bytes,
        lengths: Vec<(String, usize)>,
        checksums: &Arc<Checksums>,
    ) -> Option<Self> {
        let (mut files, mut start) = (Map::new(), 0_usize);
        for (name, length) in lengths {
            let end = start.checked_add(length).filter(|end| *end <= bytes.len())?;
            files.insert(name, bytes.slice(start..end));
            start = end;
        }
        Some(Self { by_name: Arc::new(Mutex::new(files)), checksums: Arc::clone(checksums) })
    }

    /// Takes all files.
    pub fn take(&self) -> Map<String, Bytes> {
        std::mem::take(&mut self.by_name.lock())
    }

    fn read(&self, path: &Path) -> Result<Bytes, OpenReadError> {
        let bytes = self.by_name.lock().get(&name_of(path)).cloned();
        bytes.ok_or_else(|| OpenReadError::FileDoesNotExist(path.to_owned()))
    }
}

/// How tantivy uses the bytes that it reads from a file.
enum Reads {
    /// Postings and positions serve one search, and are verified in place.
    Brief,
    /// Dictionaries and columns are kept as long as their segment, so they are copied.
    Kept,
    /// Each search reads the lengths of a whole field, so their copies are cached by range.
    Repeated(Mutex<Map<(usize, usize), Bytes>>),
}

/// A file that gives tantivy only verified bytes.
struct VerifiedFile {
    bytes: Bytes,
    checksums: Arc<Checksums>,
    reads: Reads,
}

impl std::fmt::Debug for VerifiedFile {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("a file of a segment")
    }
}

impl tantivy::HasLen for VerifiedFile {
    fn len(&self) -> usize {
        self.bytes.len()
    }
}

impl FileHandle for VerifiedFile {
    fn read_bytes(&self, range: Range<usize>) -> io::Result<Bytes> {
        let part = self.bytes.slice(range.clone());
        let damaged = || io::Error::from(io::ErrorKind::InvalidData);
        match &self.reads {
            Reads::Brief => self.checksums.verify(&part).then_some(part).ok_or_else(damaged),
            Reads::Kept => self.checksums.detach(part).ok_or_else(damaged),
            Reads::Repeated(copies) => match copies.lock().entry((range.start, range.end)) {
                Entry::Occupied(copy) => Ok(copy.get().clone()),
                Entry::Vacant(place) => {
                    Ok(place.insert(self.checksums.detach(part).ok_or_else(damaged)?).clone())
                }
            },
        }
    }
}

/// A file that appears in its directory once it is complete.
struct Writer {
    files: InMemory,
    name: String,
    bytes: Vec<u8>,
}

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl TerminatingWrite for Writer {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.files
            .by_name
            .lock()
            .insert(self.name.clone(), Bytes::new(std::mem::take(&mut self.bytes)));
        Ok(())
    }
}

impl Directory for InMemory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        let reads = match path.extension().and_then(|extension| extension.to_str()) {
            Some("idx" | "pos") => Reads::Brief,
            Some("fieldnorm") => Reads::Repeated(Mutex::default()),
            _ => Reads::Kept,
        };
        Ok(Arc::new(VerifiedFile {
            bytes: self.read(path)?,
            checksums: Arc::clone(&self.checksums),
            reads,
        }))
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        let removed = self.by_name.lock().remove(&name_of(path));
        removed.map(drop).ok_or_else(|| DeleteError::FileDoesNotExist(path.to_owned()))
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        Ok(self.read(path).is_ok())
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let writer = Writer { files: self.clone(), name: name_of(path), bytes: Vec::new() };
        Ok(BufWriter::new(Box::new(writer)))
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        Ok(self.read(path)?.to_vec())
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        self.by_name.lock().insert(name_of(path), Bytes::new(data.to_vec()));
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    /// A directory has one user, so locks are no-ops.
    fn acquire_lock(&self, _: &Lock) -> Result<DirectoryLock, LockError> {
        Ok(DirectoryLock::from(Box::new(())))
    }

    fn watch(&self, _: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use tantivy::query::{EnableScoring, Query, TermQuery};
    use tantivy::schema::{IndexRecordOption, Schema, TEXT};
    use tantivy::{Index, Term, doc};

    use super::*;

    #[test]
    fn a_repeated_search_verifies_only_the_postings_of_its_term() {
        let mut schema = Schema::builder();
        let field = schema.add_text_field("body", TEXT);
        let written = InMemory::default();
        let builder = Index::builder().schema(schema.build());
        let mut writer = builder.single_segment_index_writer(written.clone(), 16 << 20).unwrap();
        for row in 0..5_000 {
            writer.add_document(doc!(field => format!("all w{row}"))).unwrap();
        }
        writer.finalize().unwrap();

        // Pack the files into one, as a stored segment has them.
        let files = written.take();
        let packed = Bytes::new(files.values().flat_map(|file| file.to_vec()).collect::<Vec<_>>());
        let lengths = files.into_iter().map(|(name, bytes)| (name, bytes.len())).collect();
        let checksums = Checksums::of_file(PathBuf::new(), packed.clone(), Arc::default());
        let blocks = Checksums::take_hashed();
        let index = Index::open(InMemory::split(&packed, lengths, &Arc::new(checksums)).unwrap());
        let searcher = index.unwrap().reader().unwrap().searcher();

        let hashed_by_search = |word| {
            let query =
                TermQuery::new(Term::from_field_text(field, word), IndexRecordOption::WithFreqs);
            let weight = query.weight(EnableScoring::enabled_from_searcher(&searcher)).unwrap();
            let mut hits = 0;
            weight.for_each(searcher.segment_reader(0), &mut |_, _| hits += 1).unwrap();
            assert_eq!(hits, 1);
            Checksums::take_hashed()
        };
        let first = hashed_by_search("w7");
        assert!((10..blocks).contains(&first), "{first} of {blocks}");
        for word in ["w7", "w4000"] {
            assert!((1..=2).contains(&hashed_by_search(word)));
        }
    }
}
