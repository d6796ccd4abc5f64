// Preloaded into a process, counts its allocations and the bytes of its memcpy and memmove calls. It needs glibc.
// The two counters are the file $COUNTERS. Short copies that the compiler inlines are not counted.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

enum { ALLOCATIONS, BYTES_COPIED, COUNTERS };
static atomic_ullong at_startup[COUNTERS], *counters = at_startup;
static void *(*move)(void *, const void *, size_t);

void *__libc_malloc(size_t), *__libc_calloc(size_t, size_t), *__libc_realloc(void *, size_t);

__attribute__((constructor)) static void start(void) {
    void *shared = mmap(NULL, sizeof at_startup, PROT_READ | PROT_WRITE, MAP_SHARED, open(getenv("COUNTERS"), O_RDWR), 0);
    if (shared == MAP_FAILED) abort();
    counters = shared;
}

void *malloc(size_t size) { return counters[ALLOCATIONS]++, __libc_malloc(size); }
void *calloc(size_t count, size_t size) { return counters[ALLOCATIONS]++, __libc_calloc(count, size); }
void *realloc(void *old, size_t size) { return counters[ALLOCATIONS]++, __libc_realloc(old, size); }

void *memmove(void *to, const void *from, size_t size) {
    if (!move) move = dlsym(RTLD_NEXT, "memmove");
    counters[BYTES_COPIED] += size;
    return move(to, from, size);
}

void *memcpy(void *to, const void *from, size_t size) { return memmove(to, from, size); }
