// redis_load PORT SET|GET CONNECTIONS PIPELINE SECONDS <KEYS: a closed-loop load on one gateway at 127.0.0.1, for run.py.
//
// KEYS has one key of 16 bytes per line. Every command takes a random one, and every SET has a new value of 100 bytes.
// A connection sends its next pipeline once the previous one is answered. Any reply but OK or such a value, including
// an absent key and MOVED, ends the run with exit status 1. Prints the number of completed commands as JSON.
//
// `redis-benchmark --cluster` cannot replace this. Version 7.0 sends all commands of a node to one slot, and Valkey's
// sends each pipeline to one slot, so a pipeline would reach a single partition.
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

enum { KEYS_MAX = 1 << 20, CONNECTIONS_MAX = 256, PIPELINE_MAX = 64, KEY = 16, VALUE = 100, COMMAND_MAX = 160 };

static char keys[KEYS_MAX][KEY + 1];
static size_t key_count, pipeline;
static int writes;
static struct connection {
  int fd;
  size_t received;
  char replies[PIPELINE_MAX * COMMAND_MAX];
} connections[CONNECTIONS_MAX];

static double now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  return time.tv_sec + time.tv_nsec / 1e9;
}

static void send_pipeline(struct connection* c) {
  static char commands[PIPELINE_MAX * COMMAND_MAX], value[VALUE];
  char* end = commands;
  for (size_t i = 0; i < pipeline; i++) {
    end = stpcpy(end, writes ? "*3\r\n$3\r\nSET\r\n$16\r\n" : "*2\r\n$3\r\nGET\r\n$16\r\n");
    end = stpcpy(stpcpy(end, keys[random() % key_count]), "\r\n");
    if (!writes) continue;
    const long changing[] = {random(), random()};
    memcpy(value, changing, sizeof changing);
    end = stpcpy(end, "$100\r\n");
    memcpy(end, value, VALUE);
    end = stpcpy(end + VALUE, "\r\n");
  }
  if (write(c->fd, commands, end - commands) != end - commands) err(1, "cannot send a pipeline");
  c->received = 0;
}

// Returns whether all replies of the pipeline have arrived. Correct replies have a fixed size and header.
static int receive(struct connection* c) {
  const char* header = writes ? "+OK\r\n" : "$100\r\n";
  const size_t header_size = strlen(header), reply_size = header_size + (writes ? 0 : VALUE + 2);
  const ssize_t count = read(c->fd, c->replies + c->received, sizeof c->replies - c->received);
  if (count <= 0) errx(1, "the gateway closed a connection");
  c->received += count;
  for (size_t at = 0; at < c->received; at += reply_size) {
    const size_t left = c->received - at;
    if (memcmp(c->replies + at, header, left < header_size ? left : header_size) != 0)
      errx(1, "unexpected reply: %.*s", (int)(left < 200 ? left : 200), c->replies + at);
  }
  return c->received == pipeline * reply_size;
}

static void connect_to(int port, int epoll, struct connection* c) {
  const struct sockaddr_in address = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}, {0}};
  const int on = 1;
  c->fd = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(c->fd, (const struct sockaddr*)&address, sizeof address) != 0) err(1, "cannot connect to port %d", port);
  setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  epoll_ctl(epoll, EPOLL_CTL_ADD, c->fd, &(struct epoll_event){.events = EPOLLIN, .data.ptr = c});
}

int main(int argc, char** argv) {
  if (argc != 6) errx(64, "usage: redis_load PORT SET|GET CONNECTIONS PIPELINE SECONDS <KEYS");
  const int count = atoi(argv[3]), epoll = epoll_create1(0);
  writes = strcmp(argv[2], "SET") == 0;
  pipeline = atoi(argv[4]);
  if (count < 1 || count > CONNECTIONS_MAX || pipeline < 1 || pipeline > PIPELINE_MAX)
    errx(64, "use 1 to %d connections and a pipeline of 1 to %d", CONNECTIONS_MAX, PIPELINE_MAX);
  while (key_count < KEYS_MAX && scanf("%16s", keys[key_count]) == 1)
    if (strlen(keys[key_count++]) != KEY) errx(64, "key %zu does not have %d bytes", key_count, KEY);
  if (key_count == 0) errx(64, "no keys on standard input");
  srandom(getpid());
  for (int i = 0; i < count; i++) connect_to(atoi(argv[1]), epoll, &connections[i]);

  const double deadline = now() + atof(argv[5]);
  size_t completed = 0;
  for (int i = 0; i < count; i++) send_pipeline(&connections[i]);
  for (int active = count; active > 0;) {
    struct epoll_event events[CONNECTIONS_MAX];
    const int ready = epoll_wait(epoll, events, CONNECTIONS_MAX, 60000);
    if (ready == 0) errx(1, "no reply for 60 s");
    const int more = now() < deadline;
    for (int i = 0; i < ready; i++) {
      if (!receive(events[i].data.ptr)) continue;
      completed += pipeline;
      if (more)
        send_pipeline(events[i].data.ptr);
      else
        active--;
    }
  }
  printf("{\"operations\": %zu}\n", completed);
}
