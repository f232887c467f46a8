#include "cmd/partc/bulk/input_feed.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "lib/common/base/lifetime.h"
#include "lib/common/io/loop.h"

namespace cantle::client {

constexpr size_t kPortionMemory = size_t{16} << 20;

struct InputFeed::Core {
  Core(io::Loop& l, OnPortion f) : loop(l), on_portion(std::move(f)) {}
  ~Core() {
    {
      const std::lock_guard lock(mutex);
      stopping = true;
    }
    room.notify_all();
    if (stop_fd >= 0) ::eventfd_write(stop_fd, 1);
    if (thread.joinable()) thread.join();
    if (stop_fd >= 0) ::close(stop_fd);
  }

  void run();                           // the thread
  base::Status wait_for_input(int fd);  // cancelled: told to stop
  bool hand_over();                     // false: told to stop
  void deliver();                       // on the loop

  io::Loop& loop;
  OnPortion on_portion;
  std::unique_ptr<Parser> parser;
  Portion filling;                // the thread's
  size_t parsed = 0, filled = 0;  // of `filling`: bytes of input, and bytes in memory
  std::optional<daemon::TextInput> input;
  std::string name;
  int stop_fd = -1;
  // A pipe gets this long to fill the first portion, so that errors in it are found before anything is stored.
  std::chrono::nanoseconds patience = std::chrono::milliseconds(250);

  std::mutex mutex;
  std::condition_variable room;
  std::deque<Portion> ready;
  size_t wanted = 0;
  bool stopping = false;
  base::Lifetime lifetime;
  std::thread thread;
};

base::Result<std::unique_ptr<InputFeed>> InputFeed::open(io::Loop& loop, const std::string& path, Format format,
                                                         const ParserOptions& options, OnPortion on_portion) {
  auto core = std::make_unique<Core>(loop, std::move(on_portion));
  auto* c = core.get();
  const auto on_entry = [c](Entry&& e) {
    // Short CSV rows under a long header grow a lot, so the size of the input alone does not bound a portion.
    c->filled += sizeof e + e.value.size();
    c->filling.entries.push_back(std::move(e));
    if (c->filled >= kPortionMemory) c->hand_over();
  };
  const auto on_rejected = [c](Rejected&& r) {
    c->filled += sizeof r + r.why.size();
    c->filling.rejected.push_back(std::move(r));
    if (c->filled >= kPortionMemory) c->hand_over();
  };
  TRY_ASSIGN(c->parser, make_parser(format, options, {.entry = on_entry, .rejected = on_rejected}));
  TRY_ASSIGN(c->input, daemon::TextInput::open(path, options.encoding, [c](int fd) { return c->wait_for_input(fd); }));
  c->name = daemon::input_name(path);
  c->stop_fd = ::eventfd(0, EFD_CLOEXEC);
  if (c->stop_fd < 0) return base::fail(base::errno_error("eventfd", errno));
  c->thread = std::thread([c] { c->run(); });
  return std::unique_ptr<InputFeed>(new InputFeed(std::move(core)));
}

InputFeed::InputFeed(std::unique_ptr<Core> core) : core_(std::move(core)) {}
InputFeed::~InputFeed() { core_->lifetime.end(); }

uint64_t InputFeed::size() const { return core_->input->size(); }

void InputFeed::more() {
  {
    const std::lock_guard lock(core_->mutex);
    ++core_->wanted;
  }
  core_->loop.defer(core_->lifetime.guard([core = core_.get()] { core->deliver(); }));
}

void InputFeed::Core::deliver() {
  Portion portion;
  {
    const std::lock_guard lock(mutex);
    if (wanted == 0 || ready.empty()) return;
    --wanted;
    portion = std::move(ready.front());
    ready.pop_front();
  }
  room.notify_one();
  on_portion(std::move(portion));
}

bool InputFeed::Core::hand_over() {
  Portion portion = std::exchange(filling, {});
  portion.bytes_read = input->bytes_read();
  parsed = filled = 0;
  patience = {};
  {
    std::unique_lock lock(mutex);
    room.wait(lock, [this] { return stopping || ready.size() < kPortionsAhead; });
    if (stopping) return false;
    ready.push_back(std::move(portion));
  }
  loop.post(lifetime.guard([this] { deliver(); }));
  return true;
}

base::Status InputFeed::Core::wait_for_input(int fd) {
  using std::chrono::steady_clock;
  while (true) {
    pollfd fds[2] = {{fd, POLLIN, 0}, {stop_fd, POLLIN, 0}};
    const auto begun = steady_clock::now();
    const int events = ::poll(fds, 2, filled == 0 ? -1 : static_cast<int>(base::to_ms(patience)));
    if (events < 0 && errno != EINTR) return base::fail(base::errno_error("cannot read", errno));
    if (filled > 0) patience -= std::min(patience, steady_clock::now() - begun);
    if (fds[1].revents != 0) return base::fail(base::Code::cancelled, "reading was cancelled");
    if (events > 0) return base::ok();
    // A slow input is handed on as it comes.
    if (events == 0) hand_over();
  }
}

void InputFeed::Core::run() {
  const auto status = parse_input(*input, *parser, [this](size_t bytes) -> base::Status {
    if (parsed >= kPortionBytes && !hand_over()) return base::fail(base::Code::cancelled, "reading was cancelled");
    parsed += bytes;
    return base::ok();
  });
  if (!status) filling.error = base::Error(status.error()).wrap(name);
  filling.last = true;
  hand_over();
}

base::Status parse_input(daemon::TextInput& input, Parser& parser,
                         const std::function<base::Status(size_t)>& before_parse) {
  input.keep_line_endings();
  while (true) {
    TRY_ASSIGN(const auto text, input.read());
    if (input.cr_ends_lines()) parser.allow_cr_line_endings();
    if (text.empty()) {
      parser.finish();
    } else {
      if (before_parse) TRY(before_parse(text.size()));
      parser.feed(text);
    }
    if (parser.error()) return base::fail(*parser.error());
    if (text.empty()) return base::ok();
  }
}

}  // namespace cantle::client
