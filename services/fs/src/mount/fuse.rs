//! Answers the kernel's requests, one at a time.

use super::locks::{Attempt, Lock, Locks};
use super::posix::{Access, Change};
use super::process;
use super::tree::{Attributes, Result, TTL, Tree};
use super::waiters::{Event, Waiter};
use crate::client::lease::Mode;
use fuser::{BsdFileFlags, Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags};
use fuser::{Generation, INodeNo, InitFlags, KernelConfig, LockOwner, OpenFlags, RenameFlags};
use fuser::{ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry};
use fuser::{ReplyLock, ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags};
use kit::cli::report;
use rustix::fs::OFlags;
use std::ffi::OsStr;
use std::io;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

/// FUSE's inode number for an entry that has not been looked up.
const UNKNOWN_INODE: INodeNo = INodeNo(0xffff_ffff);
/// Linux's `F_RDLCK`, `F_WRLCK` and `F_UNLCK`, by their numbers.
const LOCK_TYPES: [Option<Mode>; 3] = [Some(Mode::Shared), Some(Mode::Exclusive), None];

pub struct Files {
    shared: Shared,
    waiters: Sender<Event>,
    /// The thread that was last asked about, and its process.
    last_sender: Mutex<(u32, u32)>,
}

/// What this thread shares with that of the [waiters](super::waiters).
#[derive(Clone)]
pub struct Shared(Arc<Mutex<State>>);

pub struct State {
    tree: Tree,
    locks: Locks,
}

impl Shared {
    pub fn new(tree: Tree, locks: Locks) -> Shared {
        Shared(Arc::new(Mutex::new(State { tree, locks })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    pub fn lock(&mut self, inode: u64, lock: Lock) -> Result<Attempt> {
        self.locks.lock(&mut self.tree, inode, lock)
    }
}

impl Files {
    pub fn new(shared: Shared, waiters: Sender<Event>) -> Files {
        Files { shared, waiters, last_sender: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.state()
    }

    fn process(&self, request: &Request) -> u32 {
        let mut last = self.last_sender.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != request.pid() {
            *last = (request.pid(), process::of(request.pid()));
        }
        last.1
    }

    /// Ends some locks, and has those who wait for them try again.
    fn unlock(&self, end: impl FnOnce(&mut Locks, &mut Tree) -> Result<()>) -> Result<()> {
        let State { tree, locks } = &mut *self.state();
        let _ = self.waiters.send(Event::Unlocked);
        end(locks, tree)
    }

    /// Renames or deletes a file.
    fn change_names(&self, change: impl FnOnce(&mut Tree) -> Result<()>) -> Result<()> {
        let State { tree, locks } = &mut *self.state();
        change(tree).and_then(|()| locks.follow_names(tree))
    }
}

impl Filesystem for Files {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel truncates with a second request, which works as well.
        let _ = config.add_capabilities(InitFlags::FUSE_ATOMIC_O_TRUNC);
        if config
            .add_capabilities(InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS)
            .is_err()
        {
            report::say("warning: with this kernel, locks hold only within this mount");
        }
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.state().tree.lookup(parent.0, name));
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        self.state().tree.forget(inode.0, lookups);
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let tree = &mut self.state().tree;
        attributes(reply, tree.revalidate(inode.0).and_then(|()| tree.attributes(inode.0)));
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
        let tree = &mut self.state().tree;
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
        entry(reply, self.state().tree.make_directory(parent.0, name, access(by, mode)));
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.change_names(|tree| tree.unlink(parent.0, name)));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        done(reply, self.state().tree.remove_directory(parent.0, name));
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
        done(reply, self.change_names(|tree| tree.rename(from, to, flags.is_empty())));
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _umask: u32,
        flags: i32,
        reply: ReplyCreate,
    ) {
        let tree = &mut self.state().tree;
        let is_exclusive = OFlags::from_bits_retain(flags as u32).contains(OFlags::EXCL);
        match tree.create(parent.0, name, access(by, mode), is_exclusive) {
            Ok((file, handle)) => {
                tree.note_user(file.inode, self.process(by));
                let (handle, flags) = (FileHandle(handle), FopenFlags::empty());
                reply.created(&TTL, &stat(&file), Generation(0), handle, flags);
            }
            Err(errno) => reply.error(errno),
        }
    }

    fn open(&self, by: &Request, inode: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        let tree = &mut self.state().tree;
        let flags = OFlags::from_bits_retain(flags.0 as u32);
        let truncates = flags.contains(OFlags::TRUNC);
        let writes = truncates || flags.intersects(OFlags::WRONLY | OFlags::RDWR);
        let open = tree.open(inode.0, writes).and_then(|handle| {
            tree.note_user(inode.0, self.process(by));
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
        match self.state().tree.read(inode.0, handle.0, offset, size.into()) {
            Ok(bytes) => reply.data(&bytes),
            Err(errno) => reply.error(errno),
        }
    }

    fn write(
        &self,
        by: &Request,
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
        let tree = &mut self.state().tree;
        tree.note_user(inode.0, self.process(by));
        match tree.write(inode.0, offset, bytes, appends) {
            Ok(()) => reply.written(bytes.len() as u32),
            Err(errno) => reply.error(errno),
        }
    }

    fn flush(&self, _: &Request, inode: INodeNo, it: FileHandle, by: LockOwner, reply: ReplyEmpty) {
        let stored = self.state().tree.close(inode.0, it.0);
        // Closing any descriptor of a file ends the process's `fcntl` locks on it.
        let ends = |lock: &Lock| lock.owner == by.0;
        done(reply, stored.and(self.unlock(|locks, tree| locks.close(tree, inode.0, ends))));
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        done(reply, self.state().tree.flush(inode.0));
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
        let ends = |lock: &Lock| lock.handle == handle.0;
        let unlocked = self.unlock(|locks, tree| locks.close(tree, inode.0, ends));
        done(reply, unlocked.and(self.state().tree.release(inode.0, handle.0)));
    }

    fn getlk(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        lock_type: i32,
        process: u32,
        reply: ReplyLock,
    ) {
        let mode = LOCK_TYPES.get(lock_type as usize).copied().flatten();
        let lock = Lock { owner: owner.0, handle: handle.0, process, first, last, mode };
        let State { tree, locks } = &*self.state();
        match locks.test(tree, inode.0, lock) {
            Ok(found) => {
                let found = found.unwrap_or(Lock { mode: None, ..lock });
                let lock_type = LOCK_TYPES.iter().take_while(|it| **it != found.mode).count();
                reply.locked(found.first, found.last, lock_type as i32, found.process);
            }
            Err(errno) => reply.error(errno),
        }
    }

    /// A `flock` arrives as a lock on all bytes, and the library does not say that it is one.
    fn setlk(
        &self,
        by: &Request,
        inode: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        lock_type: i32,
        process: u32,
        sleeps: bool,
        reply: ReplyEmpty,
    ) {
        let mode = LOCK_TYPES.get(lock_type as usize).copied().flatten();
        let lock = Lock { owner: owner.0, handle: handle.0, process, first, last, mode };
        if mode.is_none() {
            return done(reply, self.unlock(|locks, tree| locks.unlock(tree, inode.0, lock)));
        }
        let waiter = Waiter::new(inode.0, lock, sleeps.then(|| by.pid()), reply);
        // A reply that is dropped reports an I/O error.
        let _ = self.waiters.send(Event::Request(waiter));
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        opened(reply, self.state().tree.open_directory(inode.0));
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let tree = &self.state().tree;
        let rest = tree.listing(handle.0).get(offset as usize..).unwrap_or_default();
        for (next, (name, is_directory)) in (offset + 1..).zip(rest) {
            if reply.add(UNKNOWN_INODE, next, kind(*is_directory), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, it: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.state().tree.release_directory(it.0);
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
