/* supervisor PROGRAM ARGUMENTS...: applies volume.h to a program that makes its system calls
   without the C library, as those in Go do. It needs Linux 5.19.

   This process becomes the program, under a seccomp filter that passes some calls to a child:

   - fsync and fdatasync wait for the model. Stopping every write to count its bytes would slow the
     program's sockets too, so a sync pays for the blocks that its file has gained.
   - A file that is opened with O_DSYNC or O_DIRECT is opened without them, to keep the machine's
     own disk out. One with O_DSYNC gets a descriptor from a reserved range.
   - A write to a descriptor of that range waits for the model like a sync. */
#include "volume.h"
#include <errno.h>
#include <limits.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <signal.h>
#include <stddef.h>
#include <sys/ioctl.h>

enum { THREADS = 32, RESERVED_FROM = 768, RESERVED_TO = 1024 };
static int listener;
static _Atomic int64_t paid_blocks[FILES];

#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define JUMP(test, value, yes, no) BPF_JUMP(BPF_JMP | test | BPF_K, value, yes, no)

/* A jump's last two numbers are the instructions that it skips if its test holds, and if not. */
static struct sock_filter filter[] = {
    LOAD(nr),
    JUMP(BPF_JEQ, SYS_fsync, 9, 0),
    JUMP(BPF_JEQ, SYS_fdatasync, 8, 0),
    JUMP(BPF_JEQ, SYS_openat, 0, 2),
    LOAD(args[2]),
    JUMP(BPF_JSET, O_DSYNC | O_DIRECT, 5, 6),
    JUMP(BPF_JEQ, SYS_write, 1, 0),
    JUMP(BPF_JEQ, SYS_pwrite64, 0, 4),
    LOAD(args[0]),
    JUMP(BPF_JGE, RESERVED_FROM, 0, 2),
    JUMP(BPF_JGE, RESERVED_TO, 1, 0),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
};

static void answer(struct seccomp_notif *call, int error, unsigned flags) {
  struct seccomp_notif_resp response = {.id = call->id, .error = -error, .flags = flags};
  ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
}

/* Looks at one of the caller's descriptors, and fails if it is not open. */
static int look_at(struct seccomp_notif *call, int file, struct stat *facts) {
  char path[64];
  snprintf(path, sizeof path, "/proc/%d/fd/%d", call->pid, file);
  return stat(path, facts);
}

static void sync_file(struct seccomp_notif *call) {
  struct stat facts;
  if (look_at(call, call->data.args[0], &facts)) return answer(call, EBADF, 0);
  int64_t paid = atomic_exchange(&paid_blocks[facts.st_ino % FILES], facts.st_blocks);
  pay_for_sync(larger(facts.st_blocks - paid, 0) * 512);
  answer(call, 0, 0);
}

static void write_file(struct seccomp_notif *call) {
  struct stat facts;
  if (!look_at(call, call->data.args[0], &facts) && S_ISREG(facts.st_mode))
    pay_for_sync(call->data.args[2]);
  answer(call, 0, SECCOMP_USER_NOTIF_FLAG_CONTINUE);
}

/* Opens the file that the caller has named, as the caller sees it. */
static int open_buffered(struct seccomp_notif *call) {
  char name[PATH_MAX + 1] = "", path[PATH_MAX + 64];
  struct iovec here = {name, PATH_MAX}, there = {(void *)call->data.args[1], PATH_MAX};
  if (process_vm_readv(call->pid, &here, 1, &there, 1, 0) < 0) fail("reading a file's name");
  int folder = call->data.args[0];
  if (name[0] == '/') snprintf(path, sizeof path, "%s", name);
  else if (folder == AT_FDCWD) snprintf(path, sizeof path, "/proc/%d/cwd/%s", call->pid, name);
  else snprintf(path, sizeof path, "/proc/%d/fd/%d/%s", call->pid, folder, name);
  return open(path, call->data.args[2] & ~(O_SYNC | O_DIRECT), (mode_t)call->data.args[3]);
}

static void open_file(struct seccomp_notif *call) {
  static pthread_mutex_t reserved_lock = PTHREAD_MUTEX_INITIALIZER;
  int file = open_buffered(call), flags = call->data.args[2];
  if (file < 0) return answer(call, errno, 0);
  struct seccomp_notif_addfd given = {
      .id = call->id, .flags = SECCOMP_ADDFD_FLAG_SEND, .srcfd = file, .newfd_flags = flags & O_CLOEXEC};
  pthread_mutex_lock(&reserved_lock);
  if (flags & O_DSYNC) {
    struct stat facts;
    given.flags |= SECCOMP_ADDFD_FLAG_SETFD;
    for (given.newfd = RESERVED_FROM; !look_at(call, given.newfd, &facts);) given.newfd++;
  }
  if (given.newfd >= RESERVED_TO || ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, &given) < 0)
    answer(call, EMFILE, 0);
  pthread_mutex_unlock(&reserved_lock);
  close(file);
}

static void *serve(void *unused) {
  /* The kernel would wake all threads that wait for a call, so only one does. */
  static pthread_mutex_t receive_lock = PTHREAD_MUTEX_INITIALIZER;
  for (;;) {
    struct seccomp_notif call = {0};
    pthread_mutex_lock(&receive_lock);
    int failed = ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call);
    pthread_mutex_unlock(&receive_lock);
    if (failed) continue;
    if (call.data.nr == SYS_openat) open_file(&call);
    else if (call.data.nr == SYS_fsync || call.data.nr == SYS_fdatasync) sync_file(&call);
    else write_file(&call);
  }
  return unused;
}

int main(int count, char **words) {
  struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
  /* With the second flag, a signal does not restart a call, which would then pay twice. */
  unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  if (count < 2) return fputs("usage: supervisor PROGRAM ARGUMENTS...\n", stderr), 2;
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
  if (listener < 0) fail("a seccomp filter with a listener, which needs Linux 5.19");
  pid_t parent = getpid(), child = fork();
  if (child < 0) fail("fork");
  if (child) {
    /* Under Yama, the child may otherwise not read the names of files. */
    prctl(PR_SET_PTRACER, child);
    execvp(words[1], words + 1);
    fail(words[1]);
  }
  /* The child is under the filter too, but makes none of those calls. */
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  if (getppid() != parent) return 0;
  pthread_t thread;
  for (int started = 1; started < THREADS; started++) pthread_create(&thread, 0, serve, 0);
  serve(0);
}
