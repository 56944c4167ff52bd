//! Answers the kernel's requests, one at a time.

use super::posix::{Access, Change};
use super::tree::{Attributes, Result, Tree};
use fuser::{BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags};
use fuser::{Generation, INodeNo, InitFlags, KernelConfig, LockOwner, OpenFlags, RenameFlags};
use fuser::{ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry};
use fuser::{ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags};
use rustix::fs::OFlags;
use std::ffi::OsStr;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

/// For how long the kernel trusts a name or a size.
const TTL: Duration = Duration::from_secs(1);
/// FUSE's inode number for an entry that has not been looked up.
const UNKNOWN_INODE: INodeNo = INodeNo(0xffff_ffff);

pub struct Files(Mutex<Tree>);

impl Files {
    pub fn new(tree: Tree) -> Files {
        Files(Mutex::new(tree))
    }

    fn tree(&self) -> MutexGuard<'_, Tree> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Filesystem for Files {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel truncates with a second request, which works as well.
        let _ = config.add_capabilities(InitFlags::FUSE_ATOMIC_O_TRUNC);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.tree().lookup(parent.0, name));
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        self.tree().forget(inode.0, lookups);
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        attributes(reply, self.tree().attributes(inode.0));
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        mode: Option<u32>,
        user: Option<u32>,
        group: Option<u32>,
        size: Option<u64>,
        _accessed: Option<TimeOrNow>,
        modified: Option<TimeOrNow>,
        _changed: Option<SystemTime>,
        _: Option<FileHandle>,
        _created: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        reply: ReplyAttr,
    ) {
        let mut tree = self.tree();
        let resized = size.map_or(Ok(()), |size| tree.resize(inode.0, size));
        let modified = match modified {
            Some(TimeOrNow::SpecificTime(time)) => Some(time),
            // A new size has set the time already.
            now => now.filter(|_| size.is_none()).map(|_| SystemTime::now()),
        };
        let change = Change { mode, user, group, modified };
        let changed = resized.and_then(|()| tree.change(inode.0, change));
        attributes(reply, changed.and_then(|()| tree.attributes(inode.0)));
    }

    fn mkdir(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        reply: ReplyEntry,
    ) {
        entry(reply, self.tree().make_directory(parent.0, name, access(by, mode)));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.tree().unlink(parent.0, name));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.tree().remove_directory(parent.0, name));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        reply: ReplyEmpty,
    ) {
        // The only flag that is supported is 1, RENAME_NOREPLACE.
        if flags.bits() > 1 {
            return reply.error(Errno::EINVAL);
        }
        let (from, to) = ((parent.0, name), (new_parent.0, new_name));
        done(reply, self.tree().rename(from, to, flags.is_empty()));
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        _flags: i32,
        reply: ReplyCreate,
    ) {
        match self.tree().create(parent.0, name, access(by, mode)) {
            Ok((file, handle)) => {
                let (handle, flags) = (FileHandle(handle), FopenFlags::empty());
                reply.created(&TTL, &stat(&file), Generation(0), handle, flags);
            }
            Err(errno) => reply.error(errno),
        }
    }

    fn open(&self, _: &Request, inode: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        let mut tree = self.tree();
        let flags = OFlags::from_bits_retain(flags.0 as u32);
        let truncates = flags.contains(OFlags::TRUNC);
        let writes = truncates || flags.intersects(OFlags::WRONLY | OFlags::RDWR);
        let open = tree.open(inode.0, writes).and_then(|handle| {
            match truncates.then(|| tree.resize(inode.0, 0)) {
                Some(Err(errno)) => tree.release(inode.0, handle).and(Err(errno)),
                _ => Ok(handle),
            }
        });
        opened(reply, open);
    }

    fn read(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.tree().read(inode.0, handle.0, offset, size.into()) {
            Ok(bytes) => reply.data(&bytes),
            Err(errno) => reply.error(errno),
        }
    }

    fn write(
        &self,
        _: &Request,
        inode: INodeNo,
        _: FileHandle,
        offset: u64,
        bytes: &[u8],
        _: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let appends = OFlags::from_bits_retain(flags.0 as u32).contains(OFlags::APPEND);
        match self.tree().write(inode.0, offset, bytes, appends) {
            Ok(()) => reply.written(bytes.len() as u32),
            Err(errno) => reply.error(errno),
        }
    }

    fn flush(&self, _: &Request, inode: INodeNo, it: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        done(reply, self.tree().close(inode.0, it.0));
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        done(reply, self.tree().flush(inode.0));
    }

    fn release(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _flush: bool,
        reply: ReplyEmpty,
    ) {
        done(reply, self.tree().release(inode.0, handle.0));
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        opened(reply, self.tree().open_directory(inode.0));
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let tree = self.tree();
        let rest = tree.listing(handle.0).get(offset as usize..).unwrap_or_default();
        for (next, (name, is_directory)) in (offset + 1..).zip(rest) {
            if reply.add(UNKNOWN_INODE, next, kind(*is_directory), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, it: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.tree().release_directory(it.0);
        reply.ok();
    }

    /// A bucket has no size. Programs that check for free space are told of a pebibyte.
    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = 1 << 38;
        reply.statfs(blocks, blocks, blocks, blocks, blocks, 4_096, 1_023, 4_096);
    }
}

fn done(reply: ReplyEmpty, result: Result<()>) {
    match result {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno),
    }
}

fn entry(reply: ReplyEntry, result: Result<Attributes>) {
    match result {
        Ok(found) => reply.entry(&TTL, &stat(&found), Generation(0)),
        Err(errno) => reply.error(errno),
    }
}

fn attributes(reply: ReplyAttr, result: Result<Attributes>) {
    match result {
        Ok(found) => reply.attr(&TTL, &stat(&found)),
        Err(errno) => reply.error(errno),
    }
}

fn opened(reply: ReplyOpen, result: Result<u64>) {
    match result {
        Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
        Err(errno) => reply.error(errno),
    }
}

/// The access to a new file. The kernel has applied the umask.
fn access(creator: &Request, mode: u32) -> Access {
    Access { mode, user: creator.uid(), group: creator.gid() }
}

fn stat(&Attributes { inode, is_directory, size, modified, access }: &Attributes) -> FileAttr {
    FileAttr {
        ino: INodeNo(inode),
        size,
        blocks: size.div_ceil(512),
        atime: modified,
        mtime: modified,
        ctime: modified,
        crtime: modified,
        kind: kind(is_directory),
        perm: access.mode as u16,
        nlink: 1,
        uid: access.user,
        gid: access.group,
        rdev: 0,
        blksize: 1 << 20,
        flags: 0,
    }
}

fn kind(is_directory: bool) -> FileType {
    if is_directory { FileType::Directory } else { FileType::RegularFile }
}
