#include "test/sim/host.h"

#include "lib/common/io/timer.h"
#include "test/sim/io/context.h"

namespace cantle::sim {
namespace {

class MediumWatch final : public host::Watch {
 public:
  MediumWatch(io::Loop& loop, Medium& medium, Fn changed) : medium_(medium), timer_(loop, std::move(changed)) {
    medium_.on_wake([this] {
      if (!timer_.active()) timer_.start(1ms);
    });
  }
  ~MediumWatch() override { medium_.on_wake(nullptr); }

 private:
  Medium& medium_;
  io::Timer timer_;
};

}  // namespace

SimHost::SimHost(const HostParts& parts) : parts_(parts), disk_(parts.medium, parts.process) {
  context_of(loop_) = {&parts.process, &parts.network};
}

base::Result<std::unique_ptr<coord::Session>> SimHost::open_coord(const coord::Options&) {
  return parts_.coord.open(parts_.process);
}

std::unique_ptr<store::Executor> SimHost::make_executor(int) {
  return std::make_unique<SimExecutor>(parts_.process, parts_.times);
}

// The host is short of CPU in every other second.
base::Duration SimHost::thread_cpu_wait() {
  const auto now = loop_.now().since_boot;
  return now / 2s * 1s + std::min<base::Duration>(now % 2s, 1s);
}

std::unique_ptr<store::IndexFactory> SimHost::make_index_factory() {
  return std::make_unique<store::MemIndexFactory>(parts_.index);
}

base::Result<store::Index*> SimHost::open_index(store::MemIndexFiles& files) {
  TRY_ASSIGN(auto index, store::MemIndexFactory(files).open());
  return indexes_.emplace_back(std::move(index)).get();
}

base::Result<std::unique_ptr<store::DirectReader>> SimHost::open_index_reader() {
  TRY_ASSIGN(auto* index, open_index(parts_.index));
  auto reader = std::make_unique<store::DirectReader>(*index);
  TRY(reader->refresh());
  return reader;
}

base::Result<std::unique_ptr<store::PositionStore>> SimHost::open_positions(bool write) {
  if (parts_.positions == nullptr) return base::fail(base::Code::not_found, "no replpush");
  if (write)
    parts_.positions->before_commit = [&process = parts_.process]() -> base::Status {
      if (process.effect()) return base::ok();
      return base::fail(base::Code::io_error, "the process is dead");
    };
  TRY_ASSIGN(auto* index, open_index(*parts_.positions));
  return std::make_unique<store::PositionStore>(*index);
}

std::unique_ptr<host::Watch> SimHost::watch(std::shared_ptr<store::LivePage>, Fn changed) {
  return std::make_unique<MediumWatch>(loop_, parts_.medium, std::move(changed));
}

}  // namespace cantle::sim
