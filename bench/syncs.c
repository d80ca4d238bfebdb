// What a disk allows for the writes and syncs of a node, without a client, a network or checksums.
//
//   cc -O2 -pthread -o syncs bench/syncs.c && ./syncs DIRECTORY DESIGN FILES SECONDS
//
// One thread spreads requests of 4 MiB over the files, with at most five of them unanswered, as the producer of bench/load
// does. Another thread makes them durable, in one of the ways of DESIGNS. It prints the MB/s that became durable.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

enum { REQUEST_BYTES = 4 << 20, REQUESTS_MAX = 5, FILES_MAX = 1024, STEP_BYTES = 32 << 20, JOURNAL_BYTES = 64 << 20, PAGE = 4096 };

enum design { ONCE, OVERLAP, URING, JOURNAL, DIRECT, DESIGN_COUNT };
static const char *DESIGNS[] = {
    [ONCE] = "once",       // A round syncs the filesystem.
    [OVERLAP] = "overlap", // The same, but the write-back of each write begins at once, during the round before.
    [URING] = "uring",     // Like overlap, but io_uring syncs the round's range of all files at the same time.
    [JOURNAL] = "journal", // A round writes and syncs one file. A third thread syncs the others when that is full.
    [DIRECT] = "direct",   // Like journal, with direct I/O.
};

static enum design design;
static int directory, unchanged, journals[2], files[FILES_MAX], file_count;
static long piece;
static char *data;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static long written, durable, journals_full, journals_emptied;

#define CHECK(call) ({ long result_ = (long)(call); if (result_ == -1) err(1, "%s", #call); result_; })
#define AWAIT(condition) ({ pthread_mutex_lock(&lock); while (!(condition)) pthread_cond_wait(&changed, &lock); pthread_mutex_unlock(&lock); })
#define LOCKED(expression) ({ pthread_mutex_lock(&lock); long value_ = (expression); pthread_cond_broadcast(&changed); pthread_mutex_unlock(&lock); value_; })

static double now(void) {
  struct timespec t;
  clock_gettime(CLOCK_MONOTONIC, &t);
  return t.tv_sec + t.tv_nsec / 1e9;
}

// The file has no name, so nothing is left of it afterwards.
static int create(int flags) { return CHECK(openat(directory, ".", O_TMPFILE | O_RDWR | flags, 0600)); }

static void write_all(int file, long bytes, long at) {
  if (CHECK(pwrite(file, data, bytes, at)) != bytes) errx(1, "the disk is full");
}

static void sync_filesystem(void) {
  CHECK(syncfs(directory));
  CHECK(fdatasync(unchanged));
}

static void sync_ranges(long at, long bytes) {
  static struct io_uring_params ring;
  static struct io_uring_sqe *entries;
  static char *queues;
  static int descriptor;
  if (!queues) {
    descriptor = CHECK(syscall(SYS_io_uring_setup, FILES_MAX, &ring));
    long queues_bytes = ring.sq_off.array + FILES_MAX * sizeof(unsigned), access = PROT_READ | PROT_WRITE;
    queues = (char *)CHECK(mmap(NULL, queues_bytes, access, MAP_SHARED, descriptor, IORING_OFF_SQ_RING));
    entries = (void *)CHECK(mmap(NULL, FILES_MAX * sizeof *entries, access, MAP_SHARED, descriptor, IORING_OFF_SQES));
  }
  _Atomic unsigned *tail = (void *)(queues + ring.sq_off.tail), *head = (void *)(queues + ring.cq_off.head);
  for (int file = 0; file < file_count; file++, ++*tail) {
    entries[file] = (struct io_uring_sqe){
        .opcode = IORING_OP_FSYNC, .fd = files[file], .off = at, .len = bytes, .fsync_flags = IORING_FSYNC_DATASYNC};
    ((unsigned *)(queues + ring.sq_off.array))[*tail % ring.sq_entries] = file;
  }
  CHECK(syscall(SYS_io_uring_enter, descriptor, file_count, file_count, IORING_ENTER_GETEVENTS, NULL, 0));
  struct io_uring_cqe *results = (void *)(queues + ring.cq_off.cqes);
  for (int file = 0; file < file_count; file++, ++*head)
    if (results[*head % ring.cq_entries].res < 0) errx(1, "a sync has failed");
}

static void write_journal(long bytes) {
  static long end;
  if (end + bytes > JOURNAL_BYTES) {
    LOCKED(++journals_full);
    AWAIT(journals_emptied + 1 >= journals_full);
    end = 0;
  }
  write_all(journals[journals_full % 2], bytes, end);
  CHECK(fdatasync(journals[journals_full % 2]));
  end += bytes;
}

static _Noreturn void *empty_journals(void *unused) {
  for (;;) {
    AWAIT(journals_emptied < journals_full);
    sync_filesystem();
    LOCKED(++journals_emptied);
  }
}

static _Noreturn void *run_rounds(void *unused) {
  for (;;) {
    AWAIT(written > durable);
    long taken = LOCKED(written), bytes = (taken - durable) * piece;
    if (design == URING) sync_ranges(durable * piece, bytes);
    else if (design >= JOURNAL) write_journal((bytes * file_count + PAGE - 1) / PAGE * PAGE);
    else sync_filesystem();
    LOCKED(durable = taken);
  }
}

static _Noreturn void *append(void *unused) {
  for (long allocated = 0;; LOCKED(++written)) {
    AWAIT(written - durable < REQUESTS_MAX);
    long at = written * piece, step = allocated < STEP_BYTES ? allocated + piece : STEP_BYTES;
    for (int file = 0; file < file_count; file++) {
      if (at + piece > allocated) CHECK(fallocate(files[file], 0, allocated, step));
      write_all(files[file], piece, at);
      if (design == OVERLAP || design == URING) CHECK(sync_file_range(files[file], at, piece, SYNC_FILE_RANGE_WRITE));
    }
    if (at + piece > allocated) allocated += step;
  }
}

static void prepare(void) {
  data = aligned_alloc(PAGE, JOURNAL_BYTES);
  for (long at = 0; at < JOURNAL_BYTES; at++) data[at] = at * 2654435761u >> 13;
  piece = REQUEST_BYTES / file_count;
  unchanged = create(0);
  for (int file = 0; file < file_count; file++) files[file] = create(0);
  for (int file = 0; file < 2 && design >= JOURNAL; file++) {
    journals[file] = create(design == DIRECT ? O_DIRECT : 0);
    write_all(journals[file], JOURNAL_BYTES, 0);
  }
  sync_filesystem();
}

int main(int count, char **words) {
  while (count == 5 && design < DESIGN_COUNT && strcmp(words[2], DESIGNS[design])) design++;
  file_count = count == 5 ? atoi(words[3]) : 0;
  if (design == DESIGN_COUNT || file_count < 1 || file_count > FILES_MAX || atoi(words[4]) < 1)
    errx(2, "usage: syncs DIRECTORY once|overlap|uring|journal|direct FILES SECONDS, with 1 to %d files", FILES_MAX);
  directory = CHECK(open(words[1], O_RDONLY | O_DIRECTORY));
  prepare();
  pthread_t thread;
  void *(*work[])(void *) = {append, run_rounds, empty_journals};
  for (int one = 0; one < 3; one++)
    if (pthread_create(&thread, NULL, work[one], NULL)) errx(1, "cannot start a thread");
  // The journal has room at first.
  sleep(1);
  double began = now(), before = LOCKED(durable);
  sleep(atoi(words[4]));
  printf("%.0f\n", (LOCKED(durable) - before) * piece * file_count / 1e6 / (now() - began));
}
