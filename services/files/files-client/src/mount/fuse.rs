//! Receives the kernel's requests. This thread never waits for the cluster: it answers what is
//! known, and passes the rest on to the workers, or to the thread of the locks.

use super::locks::{Lock, Locks};
use super::posix::{Access, Change, Kind};
use super::process;
use super::tree::{Attributes, Claim, Intent, Result, Shared, Tree};
use super::waiters::{Event, Waiter};
use super::workers::Workers;
use crate::client::lease::Mode;
use fuser::{Errno, FileAttr, FileHandle, FileType, Filesystem, FopenFlags};
use fuser::{Generation, INodeNo, InitFlags, KernelConfig, LockOwner, OpenFlags, RenameFlags};
use fuser::{LockType, Owner, SecurityContext, SetAttr};
use fuser::{ReplyAttr, ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry};
use fuser::{ReplyLock, ReplyOpen, ReplyStatfs, ReplyWrite, Request, TimeOrNow, WriteFlags};
use kit::cli::report;
use rustix::fs::OFlags;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::mpsc::Sender;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

/// FUSE's inode number for an entry that has not been looked up.
const UNKNOWN_INODE: INodeNo = INodeNo(0xffff_ffff);

pub struct Files {
    shared: Arc<Shared>,
    workers: Workers,
    waiters: Sender<Event>,
    /// The inodes on which a program has asked for a lock. The others never wait for that thread.
    lockable: Mutex<BTreeSet<u64>>,
    /// The thread that was last asked about, and its process.
    last_sender: Mutex<(u32, u32)>,
}

impl Files {
    pub fn new(shared: Arc<Shared>, waiters: Sender<Event>) -> Files {
        let (lockable, last_sender) = Default::default();
        Files { shared, workers: Workers::new(), waiters, lockable, last_sender }
    }

    /// Has a worker do something in its turn.
    fn run<const N: usize>(
        &self,
        claims: [Claim; N],
        work: impl FnOnce(&mut Tree) + Send + 'static,
    ) {
        let (ticket, shared) =
            (self.shared.tree().enqueue(claims.into()), Arc::clone(&self.shared));
        self.workers.run(move || {
            let mut tree = shared.tree();
            tree.begin(ticket);
            work(&mut tree);
        });
    }

    fn lockable(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.lockable.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn process(&self, request: &Request) -> u32 {
        let mut last = self.last_sender.lock().unwrap_or_else(PoisonError::into_inner);
        if last.0 != request.pid() {
            *last = (request.pid(), process::of(request.pid()));
        }
        last.1
    }

    /// Renames or deletes a file, and then has the locks follow.
    fn change_names<const N: usize>(
        &self,
        claims: [Claim; N],
        reply: ReplyEmpty,
        change: impl FnOnce(&mut Tree) -> Result<()> + Send + 'static,
    ) {
        let waiters = (!self.lockable().is_empty()).then(|| self.waiters.clone());
        self.run(claims, move |tree| match (change(tree), waiters) {
            (Ok(()), Some(waiters)) => {
                with_locks(&waiters, |locks, tree| done(reply, locks.follow_names(tree)));
            }
            (result, _) => done(reply, result),
        });
    }
}

impl Filesystem for Files {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without this, the kernel truncates with a second request, which works as well.
        let _ = config.add_capabilities(InitFlags::FUSE_ATOMIC_O_TRUNC);
        // Without this, it looks up one name of a directory at a time.
        let _ = config.add_capabilities(InitFlags::FUSE_PARALLEL_DIROPS);
        if config
            .add_capabilities(InitFlags::FUSE_POSIX_LOCKS | InitFlags::FUSE_FLOCK_LOCKS)
            .is_err()
        {
            report::say("warning: with this kernel, locks hold only within this mount");
        }
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        if let Some(found) = self.shared.tree().lookup_changing(parent.0, name) {
            return entry(reply, found);
        }
        let (claim, name) = (Claim::Lookup(parent.0, name.into()), name.to_owned());
        self.run([claim], move |tree| entry(reply, tree.lookup(parent.0, &name)));
    }

    fn forget(&self, _: &Request, inode: INodeNo, lookups: u64) {
        if self.shared.tree().forget(inode.0, lookups) {
            self.lockable().remove(&inode.0);
        }
    }

    fn getattr(&self, _: &Request, inode: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let mut tree = self.shared.tree();
        if !tree.is_suspect(inode.0) {
            return attributes(reply, tree.attributes(inode.0));
        }
        drop(tree);
        self.run([Claim::Read(inode.0)], move |tree| {
            attributes(reply, tree.revalidate(inode.0).and_then(|()| tree.attributes(inode.0)));
        });
    }

    fn readlink(&self, _: &Request, inode: INodeNo, reply: ReplyData) {
        self.run([Claim::Read(inode.0)], move |tree| data(reply, tree.read_link(inode.0)));
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        to: &Path,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyEntry,
    ) {
        let (access, name, to) = (access(owner, Kind::Link, 0o777), name.to_owned(), to.to_owned());
        self.run([Claim::Name(parent.0, name.clone())], move |tree| {
            entry(reply, tree.make_link(parent.0, &name, access, to.as_os_str().as_bytes()));
        });
    }

    fn setattr(
        &self,
        _: &Request,
        inode: INodeNo,
        SetAttr { mode, uid: user, gid: group, size, mtime: modified, .. }: SetAttr,
        _: Option<FileHandle>,
        _kill_suid_gid: bool,
        reply: ReplyAttr,
    ) {
        let modified = match modified {
            Some(TimeOrNow::SpecificTime(time)) => Some(time),
            // A new size has set the time already.
            now => now.filter(|_| size.is_none()).map(|_| SystemTime::now()),
        };
        let change = Change { mode: mode.map(|it| it.bits().into()), user, group, modified };
        self.run([Claim::Write(inode.0)], move |tree| {
            let resized = size.map_or(Ok(()), |size| tree.resize(inode.0, size));
            let changed = resized.and_then(|()| tree.change(inode.0, change));
            attributes(reply, changed.and_then(|()| tree.attributes(inode.0)));
        });
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _umask: fuser::Mode,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyEntry,
    ) {
        let (access, name) = (access(owner, Kind::Directory, mode.bits()), name.to_owned());
        self.run([Claim::Name(parent.0, name.clone())], move |tree| {
            entry(reply, tree.make_directory(parent.0, &name, access));
        });
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let (claim, name) = (Claim::Name(parent.0, name.into()), name.to_owned());
        self.change_names([claim], reply, move |tree| tree.unlink(parent.0, &name));
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let (claim, name) = (Claim::Name(parent.0, name.into()), name.to_owned());
        self.run([claim], move |tree| done(reply, tree.remove_directory(parent.0, &name)));
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        // The only flag that is supported is 1, RENAME_NOREPLACE.
        if flags.bits() > 1 {
            return reply.error(Errno::EINVAL);
        }
        let (from, to) = (name.to_owned(), new_name.to_owned());
        let claims = [Claim::Name(parent.0, from.clone()), Claim::Name(new_parent.0, to.clone())];
        self.change_names(claims, reply, move |tree| {
            tree.rename((parent.0, &from), (new_parent.0, &to), flags.is_empty())
        });
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: fuser::Mode,
        _umask: fuser::Mode,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        owner: Owner,
        _: &[SecurityContext],
        reply: ReplyCreate,
    ) {
        let is_exclusive = OFlags::from_bits_retain(flags.0 as u32).contains(OFlags::EXCL);
        let (access, name, process) =
            (access(owner, Kind::File, mode.bits()), name.to_owned(), self.process(by));
        self.run([Claim::Name(parent.0, name.clone())], move |tree| {
            match tree.create(parent.0, &name, access, is_exclusive) {
                Ok((file, handle)) => {
                    tree.note_user(file.inode, process);
                    let (handle, flags) = (FileHandle(handle), FopenFlags::empty());
                    reply.created(&file.ttl, &stat(&file), Generation(0), handle, flags);
                }
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn open(
        &self,
        by: &Request,
        inode: INodeNo,
        flags: OpenFlags,
        _kill_suid_gid: bool,
        reply: ReplyOpen,
    ) {
        let (flags, process) = (OFlags::from_bits_retain(flags.0 as u32), self.process(by));
        let truncates = flags.contains(OFlags::TRUNC);
        let intent = Intent {
            reads: !truncates && !flags.contains(OFlags::WRONLY),
            writes: truncates || flags.intersects(OFlags::WRONLY | OFlags::RDWR),
        };
        self.run([Claim::Write(inode.0)], move |tree| {
            let open = tree.open(inode.0, intent).and_then(|handle| {
                tree.note_user(inode.0, process);
                match truncates.then(|| tree.resize(inode.0, 0)) {
                    Some(Err(errno)) => tree.release(inode.0, handle).and(Err(errno)),
                    _ => Ok(handle),
                }
            });
            opened(reply, open);
        });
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
        // Reads of one handle share its buffer, so the second should find what the first fetched.
        self.run([Claim::Read(inode.0), Claim::Handle(handle.0)], move |tree| {
            data(reply, tree.read(inode.0, handle.0, offset, size.into()));
        });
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
        let (bytes, process) = (bytes.to_vec(), self.process(by));
        self.run([Claim::Write(inode.0)], move |tree| {
            tree.note_user(inode.0, process);
            match tree.write(inode.0, offset, &bytes, appends) {
                Ok(()) => reply.written(bytes.len() as u32),
                Err(errno) => reply.error(errno),
            }
        });
    }

    fn flush(&self, _: &Request, inode: INodeNo, it: FileHandle, by: LockOwner, reply: ReplyEmpty) {
        let waiters = self.lockable().contains(&inode.0).then(|| self.waiters.clone());
        let unlock = move |stored: Result<()>| match waiters {
            // Closing any descriptor of a file ends the process's `fcntl` locks on it.
            Some(waiters) => with_locks(&waiters, move |locks, tree| {
                done(reply, stored.and(locks.close(tree, inode.0, |lock| lock.owner == by.0)));
            }),
            None => done(reply, stored),
        };
        let is_writer = self.shared.tree().is_writer(inode.0, it.0);
        match is_writer {
            true => self.run([Claim::Write(inode.0)], move |tree| unlock(tree.flush(inode.0))),
            false => unlock(Ok(())),
        }
    }

    fn fsync(&self, _: &Request, inode: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.run([Claim::Write(inode.0)], move |tree| done(reply, tree.flush(inode.0)));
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
        let claim = Claim::Write(inode.0);
        let release = move |tree: &mut Tree| tree.release(inode.0, handle.0);
        if !self.lockable().contains(&inode.0) {
            return self.run([claim], move |tree| done(reply, release(tree)));
        }
        with_locks(&self.waiters, move |locks, tree| {
            let unlocked = locks.close(tree, inode.0, |lock| lock.handle == handle.0);
            done(reply, unlocked.and(tree.in_turn(claim, release)));
        });
    }

    fn getlk(
        &self,
        _: &Request,
        inode: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        lock_type: LockType,
        reply: ReplyLock,
    ) {
        let mode = lock_mode(lock_type);
        let lock = Lock { owner: owner.0, handle: handle.0, process: 0, first, last, mode };
        with_locks(&self.waiters, move |locks, tree| match locks.test(tree, inode.0, lock) {
            Ok(found) => {
                let found = found.unwrap_or(Lock { mode: None, ..lock });
                let lock_type = match found.mode {
                    Some(Mode::Shared) => LockType::Read,
                    Some(Mode::Exclusive) => LockType::Write,
                    None => LockType::Unlock,
                };
                reply.locked(found.first, found.last, lock_type, found.process);
            }
            Err(errno) => reply.error(errno),
        });
    }

    /// A `flock` arrives here too, as a lock on all bytes.
    fn setlk(
        &self,
        by: &Request,
        inode: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        first: u64,
        last: u64,
        lock_type: LockType,
        process: u32,
        sleeps: bool,
        reply: ReplyEmpty,
    ) {
        let mode = lock_mode(lock_type);
        let lock = Lock { owner: owner.0, handle: handle.0, process, first, last, mode };
        if mode.is_none() {
            return with_locks(&self.waiters, move |locks, tree| {
                done(reply, locks.unlock(tree, inode.0, lock));
            });
        }
        self.lockable().insert(inode.0);
        let waiter = Waiter::new(inode.0, lock, sleeps.then(|| by.pid()), reply);
        // A reply that is dropped reports an I/O error.
        let _ = self.waiters.send(Event::Request(waiter));
    }

    fn opendir(&self, _: &Request, inode: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        self.run([Claim::Read(inode.0)], move |tree| opened(reply, tree.open_directory(inode.0)));
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let tree = self.shared.tree();
        let rest = tree.listing(handle.0).get(offset as usize..).unwrap_or_default();
        for (next, (name, kind)) in (offset + 1..).zip(rest) {
            if reply.add(UNKNOWN_INODE, next, file_type(*kind), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, it: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.shared.tree().release_directory(it.0);
        reply.ok();
    }

    /// A bucket has no size. Programs that check for free space are told of a pebibyte.
    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let blocks = 1 << 38;
        reply.statfs(blocks, blocks, blocks, blocks, blocks, 4_096, 1_023, 4_096);
    }
}

/// Has the thread of the locks do something. A reply that is dropped reports an I/O error.
fn with_locks(waiters: &Sender<Event>, work: impl FnOnce(&mut Locks, &mut Tree) + Send + 'static) {
    let _ = waiters.send(Event::Work(Box::new(work)));
}

fn data(reply: ReplyData, result: Result<bytes::Bytes>) {
    match result {
        Ok(bytes) => reply.data(&bytes),
        Err(errno) => reply.error(errno),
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
        Ok(found) => reply.entry(&found.ttl, &stat(&found), Generation(0)),
        Err(errno) => reply.error(errno),
    }
}

fn attributes(reply: ReplyAttr, result: Result<Attributes>) {
    match result {
        Ok(found) => reply.attr(&found.ttl, &stat(&found)),
        Err(errno) => reply.error(errno),
    }
}

fn opened(reply: ReplyOpen, result: Result<u64>) {
    match result {
        Ok(handle) => reply.opened(FileHandle(handle), FopenFlags::empty()),
        Err(errno) => reply.error(errno),
    }
}

fn lock_mode(lock_type: LockType) -> Option<Mode> {
    match lock_type {
        LockType::Read => Some(Mode::Shared),
        LockType::Write => Some(Mode::Exclusive),
        LockType::Unlock => None,
    }
}

/// The access to a new file. The kernel has applied the umask.
fn access(owner: Owner, kind: Kind, mode: u16) -> Access {
    Access { kind, mode: mode.into(), user: owner.uid, group: owner.gid }
}

fn stat(&Attributes { inode, size, modified, access, .. }: &Attributes) -> FileAttr {
    FileAttr {
        ino: INodeNo(inode),
        size,
        blocks: size.div_ceil(512),
        atime: modified,
        mtime: modified,
        ctime: modified,
        crtime: modified,
        kind: file_type(access.kind),
        perm: access.mode as u16,
        nlink: 1,
        uid: access.user,
        gid: access.group,
        rdev: 0,
        blksize: 1 << 20,
        flags: 0,
    }
}

fn file_type(kind: Kind) -> FileType {
    match kind {
        Kind::File => FileType::RegularFile,
        Kind::Directory => FileType::Directory,
        Kind::Link => FileType::Symlink,
    }
}
