// delay_line TAP TAP FILE: creates two TAP devices and copies Ethernet frames between them, in order. Each frame is
// delayed by the number of milliseconds at the start of FILE. It replaces netem, which some kernels lack.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

// While the ring is full, frames wait in the devices, which drop the excess.
enum { kSlots = 1 << 15, kFrameBytes = 1536, kBatch = 64 };

static struct Frame {
  int64_t due_us;
  int to, size;
  char bytes[kFrameBytes];
} ring[kSlots];

static int64_t clock_us(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec * 1000000 + time.tv_nsec / 1000;
}

static int create_tap(const char* name) {
  struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI};
  snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
  const int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) err(1, "cannot create %s", name);
  return fd;
}

int main(int argc, char** argv) {
  if (argc != 4) errx(64, "usage: delay_line TAP TAP FILE");
  struct pollfd taps[2] = {{create_tap(argv[1]), POLLIN, 0}, {create_tap(argv[2]), POLLIN, 0}};
  const int setting = open(argv[3], O_RDONLY);
  for (uint64_t sent = 0, received = 0;;) {
    const int64_t wait_us = sent == received ? 1000000 : ring[sent % kSlots].due_us - clock_us();
    const struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
    if (wait_us > 0) ppoll(taps, received - sent < kSlots ? 2 : 0, &wait, NULL);
    char text[16] = "";
    if (pread(setting, text, sizeof text - 1, 0) < 0) err(1, "cannot read %s", argv[3]);
    const int64_t now_us = clock_us();
    for (int side = 0; side < 2; side++) {
      for (int n = 0; n < kBatch && received - sent < kSlots; n++, received++) {
        struct Frame* frame = &ring[received % kSlots];
        frame->size = (int)read(taps[side].fd, frame->bytes, kFrameBytes);
        if (frame->size <= 0) break;
        frame->to = taps[1 - side].fd;
        frame->due_us = now_us + atol(text) * 1000;
      }
    }
    for (; sent < received && ring[sent % kSlots].due_us <= now_us; sent++) {
      const struct Frame* frame = &ring[sent % kSlots];
      if (write(frame->to, frame->bytes, frame->size) < 0) warn("dropped a frame");
    }
  }
}
