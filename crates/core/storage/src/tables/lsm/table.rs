//! Writes and reads table files with `lsm-tree`.
//!
//! The library's checksums say that a block is wrong, but not which. After such an error the file is
//! compared with its checksum in the manifest, and [`blocks`] finds the place.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::blocks;
use crate::tables::file::{Content, File, Listed, Row, Rows};
use crate::tables::medium::FileWriter;
use crate::tables::summary::Summary;
use crate::tables::{Direction, TablesError, TablesOptions, io_error};
use base::KeyRange;
use bytes::Bytes;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::{Block, BlockHandle, IndexBlock, Writer};
use lsm_tree::{
    Cache, Checksum, CompressionType, DescriptorTable, Error, InternalValue, SeqNo, Slice, Table,
    ValueType,
};
use std::fs;
use std::io::{self, Read};
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use volume::Volume;
use xxhash_rust::xxh3::Xxh3;

/// A file's size is looked at whenever it has got so many bytes of rows. The library's writer holds
/// back twice as many.
const LOOK_BYTES: u64 = 32 << 10;
/// The library can share a cache between several trees. Ours has its own.
const TREE: u64 = 0;

/// The folder of the table files, with the caches of their blocks and their descriptors.
pub(super) struct TableFiles {
    folder: PathBuf,
    volume: Arc<Volume>,
    cache: Arc<Cache>,
    descriptors: Arc<DescriptorTable>,
    compression: CompressionType,
}

impl TableFiles {
    pub fn new(folder: PathBuf, options: &TablesOptions) -> TableFiles {
        TableFiles {
            volume: Volume::of(&folder),
            folder,
            cache: Arc::new(Cache::with_capacity_bytes(options.cache_bytes)),
            descriptors: Arc::new(DescriptorTable::new(options.open_files_max)),
            compression: if options.compresses {
                CompressionType::Lz4
            } else {
                CompressionType::None
            },
        }
    }

    /// Opens a file. Its summary is a guess.
    pub fn open(&self, listed: Listed) -> Result<File, TablesError> {
        let (path, checksum) = (self.path(listed.id), Checksum::from_raw(listed.checksum));
        let (cache, descriptors) = (self.cache.clone(), Some(self.descriptors.clone()));
        let open = || {
            let bytes = fs::metadata(&path)?.len();
            let (path, sequence) = (path.clone(), listed.sequence);
            let table =
                Table::recover(path, checksum, sequence, TREE, cache, descriptors, false, false);
            Ok((table?, bytes))
        };
        let (table, bytes) = open().map_err(|error| explain(&path, listed.checksum, error))?;
        // Copies, since the keys are slices of a block.
        let first = Bytes::copy_from_slice(table.metadata.key_range.min());
        Ok(File {
            listed,
            last: Bytes::copy_from_slice(table.metadata.key_range.max()),
            bytes,
            rows: table.metadata.item_count,
            tombstones: table.metadata.tombstone_count,
            last_sequence: table.get_highest_seqno(),
            summary: Summary::guess(&first, bytes),
            first,
            content: Arc::new(Opened(table)),
        })
    }

    pub fn create(&self, id: u64) -> Result<Box<dyn FileWriter + '_>, TablesError> {
        let path = self.path(id);
        let create = || Ok((Writer::new(path.clone(), id, 0)?, fs::File::open(&path)?));
        let (writer, file) = create().map_err(|error| unwritten(&path, error))?;
        // The whole filter or index of a large file can be too large for the cache. Every point read
        // would then load it again.
        let writer = writer.use_partitioned_index().use_partitioned_filter();
        let writer = writer.use_data_block_compression(self.compression);
        let piece = Piece { file, start: 0, bytes_max: self.volume.piece_bytes(), row_bytes: 0 };
        Ok(Box::new(Writing { files: self, path, id, writer, piece }))
    }

    pub fn remove(&self, id: u64) {
        // An open descriptor would keep the file's space.
        self.descriptors.remove_for_table(&(TREE, id).into());
        let _ = fs::remove_file(self.path(id));
    }

    fn path(&self, id: u64) -> PathBuf {
        self.folder.join(id.to_string())
    }
}

struct Writing<'a> {
    files: &'a TableFiles,
    path: PathBuf,
    id: u64,
    writer: Writer,
    piece: Piece,
}

/// The end of a file that is being written, which is not synced yet.
struct Piece {
    /// A second descriptor of the writer's file, since the writer does not expose its own.
    file: fs::File,
    start: u64,
    bytes_max: u64,
    /// What was given to the writer since the file's size was looked at.
    row_bytes: u64,
}

impl Piece {
    /// Syncs the piece if it could otherwise exceed its size. Rows may be compressed, so only the
    /// file's size tells.
    fn sync_if_full(&mut self, volume: &Volume) -> io::Result<()> {
        if self.row_bytes < LOOK_BYTES {
            return Ok(());
        }
        self.row_bytes = 0;
        let bytes = self.file.metadata()?.len() - self.start;
        if bytes > 0 && bytes + LOOK_BYTES >= self.bytes_max {
            volume.sync_bulk(bytes, || self.file.sync_data())?;
            (self.start, self.bytes_max) = (self.start + bytes, volume.piece_bytes());
        }
        Ok(())
    }
}

impl FileWriter for Writing<'_> {
    fn write(&mut self, row: Row) -> Result<(), TablesError> {
        self.piece.row_bytes += row.bytes();
        let kind = if row.value.is_some() { ValueType::Value } else { ValueType::Tombstone };
        let (key, value) = (Slice::from(row.key), Slice::from(row.value.unwrap_or_default()));
        (self.writer.write(InternalValue::from_components(key, value, row.sequence, kind)))
            .and_then(|()| Ok(self.piece.sync_if_full(&self.files.volume)?))
            .map_err(|error| unwritten(&self.path, error))
    }

    fn finish(self: Box<Self>) -> Result<File, TablesError> {
        let Writing { files, path, id, writer, piece } = *self;
        // The library writes the index and the filter now, and syncs them with the last rows.
        let turn = files.volume.wait_for_turn(piece.bytes_max);
        let finished = writer.finish().map_err(|error| unwritten(&path, error))?;
        drop(turn);
        let (_, checksum) = finished.expect("a file has a row");
        files.open(Listed { id, checksum: checksum.into_u128(), sequence: 0 })
    }
}

struct Opened(Table);

impl Opened {
    fn rows<'a>(
        &'a self,
        items: impl Iterator<Item = Result<InternalValue, Error>> + 'a,
    ) -> Rows<'a> {
        Box::new(items.map(|item| item.map(row).map_err(|error| self.explain(error))))
    }

    /// Where the first block begins that may have this key or a later one.
    fn offset_of(&self, key: &[u8]) -> Result<u64, Error> {
        let (table, file) = (&self.0, fs::File::open(&*self.0.path)?);
        let mut handle = table.regions.tli;
        // The top-level index points to the index's partitions, if the file has any.
        for _ in 0..=usize::from(table.regions.index.is_some()) {
            let compression = table.metadata.index_block_compression;
            let block = IndexBlock::new(Block::from_file(&file, handle, compression)?);
            let mut entries = block.iter();
            let entry = entries.seek(key, SeqNo::MAX).then(|| entries.next()).flatten();
            let Some(entry) = entry else { return Ok(table.metadata.file_size) };
            handle = BlockHandle::new(entry.offset, entry.size);
        }
        Ok(*handle.offset())
    }

    fn explain(&self, error: Error) -> TablesError {
        explain(&self.0.path, self.0.checksum().into_u128(), error)
    }
}

impl Content for Opened {
    fn get(&self, key: &[u8], hash: u64) -> Result<Option<Row>, TablesError> {
        Ok(self.0.get(key, SeqNo::MAX, hash).map_err(|error| self.explain(error))?.map(row))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Rows<'_> {
        let start = Bound::Included(Slice::from(range.start.clone()));
        let end = range.end.clone().map_or(Bound::Unbounded, |end| Bound::Excluded(end.into()));
        let items = self.0.range((start, end));
        match direction {
            Direction::Forward => self.rows(items),
            Direction::Backward => self.rows(MvccStream::new(items).rev()),
        }
    }

    fn share_before(&self, key: &[u8]) -> Result<f64, TablesError> {
        let offset = self.offset_of(key).map_err(|error| self.explain(error))?;
        // That size counts only the blocks of rows.
        Ok(offset as f64 / self.0.metadata.file_size as f64)
    }

    fn scan(&self) -> Rows<'_> {
        match self.0.scan() {
            Ok(items) => self.rows(items),
            Err(error) => self.rows(std::iter::once(Err(error))),
        }
    }

    fn verify(&self) -> Result<(), TablesError> {
        verify(&self.0.path, self.0.checksum().into_u128())
    }
}

fn row(item: InternalValue) -> Row {
    let (is_tombstone, sequence) = (item.is_tombstone(), item.key.seqno);
    Row {
        key: item.key.user_key.into(),
        value: (!is_tombstone).then(|| item.value.into()),
        sequence,
    }
}

fn verify(path: &Path, expected: u128) -> Result<(), TablesError> {
    let hash = || {
        let (file, volume) = (fs::File::open(path)?, Volume::of(path));
        let (mut hasher, mut piece) = (Xxh3::new(), Vec::new());
        loop {
            let bytes = volume.piece_bytes();
            let turn = volume.wait_for_turn(bytes);
            if (&file).take(bytes).read_to_end(&mut piece)? == 0 {
                break;
            }
            drop(turn);
            hasher.update(&piece);
            piece.clear();
        }
        Ok(hasher.digest128())
    };
    match hash().map_err(|error| io_error(format!("reading {}", path.display()), &error))? {
        seen if seen == expected => Ok(()),
        seen => Err(TablesError::Corrupt {
            path: path.display().to_string(),
            offset: fs::read(path).ok().map(|content| blocks::first_bad(&content)),
            expected: format!("checksum {expected:032x}"),
            seen: format!("{seen:032x}"),
        }),
    }
}

/// Classifies a failed read as an I/O error or as corruption.
fn explain(path: &Path, checksum: u128, error: Error) -> TablesError {
    use io::ErrorKind::{InvalidData, InvalidInput, UnexpectedEof};
    match error {
        // The three excluded kinds mean that damaged content has led to an invalid read.
        Error::Io(error) if !matches!(error.kind(), UnexpectedEof | InvalidInput | InvalidData) => {
            io_error(format!("reading {}", path.display()), &error)
        }
        error => (verify(path, checksum).err())
            .unwrap_or_else(|| super::corrupt(path, "a readable table", error.to_string())),
    }
}

fn unwritten(path: &Path, error: Error) -> TablesError {
    let error = if let Error::Io(error) = error { error } else { io::Error::other(error) };
    io_error(format!("writing {}", path.display()), &error)
}
