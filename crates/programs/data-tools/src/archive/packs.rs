//! The files with an archive's data. A pack is a sequence of frames, which only points can name.

use super::catalog::{Extent, Pack, Segment};
use super::frames::{Framer, damaged};
use super::store::Archive;
use base::Bytes;
use kit::cli::report::{Exit, Failed};
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

pub const FOLDER: &str = "data";
/// A pack takes no more frames once it has this size.
const PACK_BYTES: usize = 8 << 20;

/// Frames that tend to be needed equally long. A pack stays while any of its frames is needed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    Keys,
    Collections,
    Parts,
    Series(u8),
}

/// Writes the packs of the next point.
pub struct Packs<'a> {
    pub archive: &'a Archive,
    point: u64,
    open: BTreeMap<Class, (Pack, Framer, Vec<u8>)>,
    /// Those that take no more frames. They stay until the location has them.
    full: VecDeque<(Pack, Vec<u8>)>,
    pub written_bytes: u64,
    is_stopped: &'a AtomicBool,
}

/// Reads the frames of some extents, with one extent in memory at a time.
pub struct Frames<'a> {
    archive: &'a Archive,
    extents: VecDeque<Extent>,
    /// With its extent, and the rest of that.
    current: Option<(Framer, Extent, Bytes)>,
    /// The pack of the last frame.
    name: String,
    /// Where the last frame lies.
    pub last: Option<Extent>,
}

pub fn file_name(pack: Pack) -> String {
    format!("{FOLDER}/{:012}-{:032x}", pack.point, pack.id)
}

/// Takes a name without its folder.
pub fn parse(name: &str) -> Option<Pack> {
    let (point, id) = name.split_once('-').filter(|(_, id)| id.len() == 32)?;
    Some(Pack { point: point.parse().ok()?, id: u128::from_str_radix(id, 16).ok()? })
}

fn framer(archive: &Archive, pack: Pack) -> Framer {
    Framer::new(&file_name(pack), pack.id, archive.secret.is_some(), archive.secret.as_ref())
}

impl<'a> Packs<'a> {
    pub fn new(archive: &'a Archive, point: u64, is_stopped: &'a AtomicBool) -> Packs<'a> {
        let (open, full, written_bytes) = Default::default();
        Packs { archive, point, open, full, written_bytes, is_stopped }
    }

    /// Forgets what is not written yet, and turns to the point with this number.
    pub fn restart(&mut self, point: u64) {
        *self = Packs::new(self.archive, point, self.is_stopped);
    }

    /// Appends a frame to a segment.
    pub fn put(&mut self, class: Class, body: &[u8], segment: &mut Segment) -> Result<(), Failed> {
        if self.is_stopped.load(Ordering::Relaxed) {
            return Err(Failed::silent(Exit::Unavailable));
        }
        let (pack, framer, file) = self.open.entry(class).or_insert_with(|| {
            let pack = Pack { point: self.point, id: uuid::Uuid::new_v4().as_u128() };
            (pack, framer(self.archive, pack), Vec::new())
        });
        let offset = file.len() as u64;
        framer.write(body, file);
        let extent = Extent { pack: *pack, offset, length: file.len() as u64 - offset };
        segment.add(extent, body.len() as u64);
        if file.len() >= PACK_BYTES {
            self.full.extend(self.open.remove(&class).map(|(pack, _, file)| (pack, file)));
        }
        self.write_full()
    }

    /// Writes all frames to the location.
    pub fn flush(&mut self) -> Result<(), Failed> {
        let open = std::mem::take(&mut self.open).into_values();
        self.full.extend(open.map(|(pack, _, file)| (pack, file)));
        self.write_full()
    }

    fn write_full(&mut self) -> Result<(), Failed> {
        while let Some((pack, file)) = self.full.front() {
            self.archive.location.put(&file_name(*pack), file)?;
            self.written_bytes += file.len() as u64;
            self.full.pop_front();
        }
        Ok(())
    }
}

impl<'a> Frames<'a> {
    pub fn new(archive: &'a Archive, extents: impl IntoIterator<Item = Extent>) -> Frames<'a> {
        Frames {
            archive,
            extents: extents.into_iter().collect(),
            current: None,
            name: String::new(),
            last: None,
        }
    }

    /// The next frame's body.
    pub fn next(&mut self) -> Result<Option<Bytes>, Failed> {
        loop {
            if let Some((framer, extent, rest)) =
                self.current.as_mut().filter(|it| !it.2.is_empty())
            {
                let offset = extent.end() - rest.len() as u64;
                let body = framer.read(offset, rest)?;
                let length = extent.end() - rest.len() as u64 - offset;
                self.last = Some(Extent { pack: extent.pack, offset, length });
                return Ok(Some(body));
            }
            let Some(extent @ Extent { pack, offset, length }) = self.extents.pop_front() else {
                return Ok(None);
            };
            self.name = file_name(pack);
            let found = self.archive.location.get(&self.name, Some(offset..offset + length))?;
            let bytes = found.ok_or_else(|| self.damaged("it is missing"))?;
            if bytes.len() as u64 != length {
                return Err(self.damaged("it ends too early"));
            }
            self.current = Some((framer(self.archive, pack), extent, bytes));
        }
    }

    /// The failure for the last frame, if it cannot be understood.
    pub fn damaged(&self, why: impl ToString) -> Failed {
        damaged(&self.name, &why.to_string())
    }
}
