// OpDriver: drives a split, a merge or a replacement from a tool (design/reshape.md, "Driver"): holds the ephemeral
// /tasks/op-<attempt> and performs what the operation's machine decides (lib/proto/reshape/drivers.h).
//
// Use
//   OpDriver driver(loop, md, "orders", attempt, proto::OpKind::split, {},
//                   {.on_waiting = [](const proto::driver::Waiting& w) { … },
//                    .on_ended = [](const proto::driver::Ended& e) { … }});
//   driver.start();
// Where somebody else holds the task, it drives nothing, tells what it sees all the same, and takes the task when it is
// free. Destroying it detaches: the operation goes on in the hands of a metadata server.
//
// Invariants
//   * Unless told otherwise, a change is sent only while this session's ephemeral stands (two drivers would do no harm,
//     only noise: every operation names what it expects).
//   * on_ended is called once, after it the driver does nothing.
// Threads: the loop's. Ownership: loop and md outlive it; it must not be destroyed in its own callbacks.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "lib/client/metadata/md_client.h"
#include "lib/common/base/lifetime.h"
#include "lib/common/coord/watch_set.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/timer.h"
#include "lib/control/proto/reshape/drivers.h"
#include "lib/common/io/task.h"

namespace cantle::client {

struct OpDriverOptions {
  bool drive = true;          // false: only look
  bool without_task = false;  // changes are sent whoever holds the task: an abort must not wait for the driver
};
struct OpDriverEvents {
  std::function<void(const proto::driver::Waiting&)> on_waiting;
  std::function<void(const proto::driver::Ended&)> on_ended;
  std::function<void(const proto::World&)> on_world;  // each time it looked
};

class OpDriver {
 public:
  OpDriver(io::Loop& loop, MdClient& md, std::string table, model::AttemptId attempt,
           proto::OpKind kind, OpDriverOptions options, OpDriverEvents events);
  ~OpDriver();
  OpDriver(const OpDriver&) = delete;
  OpDriver& operator=(const OpDriver&) = delete;

  void start();
  void abort(const std::string& reason);  // asks; on_ended tells what came of it

 private:
  coord::Session& session() { return md_.session(); }
  std::string task() const { return md_.layout().op_task(attempt_); }
  void feed(proto::driver::Input input);
  void feed_later(proto::driver::Input input);
  void perform(const proto::driver::Look& e);
  void perform(const proto::driver::Submit& e);
  void perform(const proto::driver::Waiting& e);
  void perform(const proto::driver::Ended& e);
  io::Task<proto::World> look();
  io::Task<> take();
  void send(const proto::driver::Submit& e);
  void let_go();

  io::Loop& loop_;
  MdClient& md_;
  std::string table_;
  model::AttemptId attempt_;
  proto::OpKind kind_;
  OpDriverOptions options_;
  OpDriverEvents events_;
  std::unique_ptr<proto::DriverBase> machine_ = proto::make_driver(kind_, attempt_);
  std::deque<proto::driver::Input> inputs_;
  bool stepping_ = false;
  uint64_t task_session_ = 0;  // the session that owns the ephemeral
  io::Timer timer_{loop_, [this] { feed(proto::driver::Tick{loop_.now()}); }};
  coord::WatchSet watches_{[this] { feed_later(proto::driver::Hint{loop_.now()}); }};
  io::Tasks tasks_;
  base::Lifetime lifetime_;
};

// "host:pid" of this process, as the znode of a task names its holder.
std::string this_process();

}  // namespace cantle::client
