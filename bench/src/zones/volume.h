/* The model of a network volume, which preload.c and supervisor.c apply to a process.

   A sync takes a set time, give or take 30 %. The whole process shares a set number of bytes and
   3,000 operations a second. A sync pays for the bytes that were written to its file since the last
   one, and queues up to 16 ms of them at a time, as a device's queue would. The real sync is left
   out, so that the machine's own disk adds nothing.

   The model has not been compared with a real volume. It does not know reads, the kernel's own
   writeback or a file system's journal. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* Files are told apart by their inode numbers, modulo FILES. */
enum { FILES = 1 << 20, OPERATIONS_PER_S = 3000 };
static const double PIECE_S = 0.016;

/* The file that VOLUME_LEDGER names. All servers of a system share it with volumes.rs, which sets
   the first two fields and reads the others. While bytes_per_s is 0, a sync takes no time. */
static struct ledger { _Atomic int64_t sync_ns, bytes_per_s, syncs, bytes; } *ledger;

static pthread_mutex_t queue_lock = PTHREAD_MUTEX_INITIALIZER;
static double busy_until;
static __thread unsigned seed;

static void fail(const char *what) {
  perror(what);
  _exit(1);
}

__attribute__((constructor)) static void open_ledger(void) {
  const char *path = getenv("VOLUME_LEDGER");
  int file = open(path ? path : "", O_RDWR);
  ledger = mmap(0, sizeof *ledger, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (ledger == MAP_FAILED) fail("VOLUME_LEDGER must name the ledger of the modelled volumes");
  close(file);
}

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void sleep_until(double when) {
  struct timespec time = {when, (when - (long)when) * 1e9};
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, 0)) {}
}

static double larger(double a, double b) { return a > b ? a : b; }

/* Takes as long as a sync of so many bytes. */
static void pay_for_sync(int64_t bytes) {
  if (!seed) {
    seed = gettid();
    prctl(PR_SET_TIMERSLACK, 1);
  }
  double done = now() + ledger->sync_ns / 1e9 * (0.7 + 0.6 * rand_r(&seed) / RAND_MAX);
  double least_s = 1.0 / OPERATIONS_PER_S;
  ledger->syncs++;
  do {
    double rate = ledger->bytes_per_s;
    int64_t piece = rate && bytes > rate * PIECE_S ? rate * PIECE_S : bytes;
    if (rate) {
      pthread_mutex_lock(&queue_lock);
      double served = busy_until = larger(busy_until, now()) + larger(piece / rate, least_s);
      pthread_mutex_unlock(&queue_lock);
      sleep_until(larger(served, done));
    }
    ledger->bytes += piece;
    bytes -= piece;
    least_s = 0;
  } while (bytes > 0);
}
