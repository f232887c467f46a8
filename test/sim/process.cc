#include "test/sim/process.h"

#include <algorithm>
#include <utility>

namespace cantle::sim {
namespace {

Process* running_process = nullptr;

uint64_t seed_of(uint64_t seed, std::string_view name) {
  for (const char c : name) seed = (seed ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  return seed;
}

}  // namespace

Process::Process(Scheduler& scheduler, std::string host, std::string role, std::shared_ptr<HostClock> clock)
    : scheduler_(scheduler),
      host_(std::move(host)),
      name_(host_ + "/" + role),
      clock_(clock ? std::move(clock) : std::make_shared<HostClock>()),
      random_(seed_of(scheduler.seed(), name_)) {}

Instant Process::now() {
  const auto world = static_cast<double>(scheduler_.now().since_boot.count());
  return {Duration(static_cast<int64_t>(world * (1.0 + clock_->drift)))};
}

base::WallMs Process::wall_ms() {
  return static_cast<base::WallMs>(static_cast<int64_t>(kWallStart) + base::to_ms(now().since_boot) +
                                   clock_->wall_offset_ms);
}

void Process::kill() {
  if (!alive_) return;
  alive_ = false;
  crash_in_ = 0;
  scheduler_.note("kill", name_, life_);
  const auto listeners = on_death_;
  for (const auto& listener : listeners) listener();
}

void Process::restart() {
  if (alive_) kill();
  ++life_;
  alive_ = true;
  paused_until_ = {};
  scheduler_.note("start", name_, life_);
}

void Process::pause(Duration d) {
  paused_until_ = std::max(paused_until_, scheduler_.now() + d);
  scheduler_.note("pause", name_, d.count());
}

void Process::throttle(Duration stall) {
  scheduler_.cancel(next_stall_);
  if (stall == Duration{}) return;
  const auto length = scheduler_.between(stall * 4 / 5, stall);
  pause(length);
  next_stall_ = scheduler_.after(length + 2ms, [this, stall] { throttle(stall); });
}

void Process::set_sync_time(Duration time) {
  scheduler_.note("sync_time", name_, time.count());
  sync_time_ = time;
}

EventId Process::after(Duration d, Fn fn) {
  const auto world = Duration(static_cast<int64_t>(static_cast<double>(d.count()) / (1.0 + clock_->drift)));
  return plan(scheduler_.now() + world, std::move(fn));
}

EventId Process::plan(Instant world, Fn fn) {
  return scheduler_.at(world, [this, life = life_, f = std::move(fn)] {
    if (!alive_ || life != life_) return;
    if (paused())
      scheduler_.postpone(paused_until_);
    else
      run(f);
  });
}

void Process::deliver(Fn fn) {
  if (!alive_) return;
  if (paused())
    plan(paused_until_, std::move(fn));
  else
    run(fn);
}

void Process::run(const Fn& fn) {
  Process* outer = std::exchange(running_process, this);
  fn();
  running_process = outer;
}

Process* Process::running() { return running_process; }

void Process::observe_log(std::string_view event, LogFields fields) {
  Process* process = running_process;
  if (process == nullptr || !process->alive_) return;
  if (process->on_log_) process->on_log_(event, fields);
  if (!process->scheduler_.tracing()) return;
  std::string line(event);
  for (const auto& field : fields) line.append(" ").append(field.key).append("=").append(field.value);
  process->scheduler_.note("log", process->name_, line);
}

bool Process::effect() {
  if (!alive_) return false;
  ++effects_;
  if (crash_in_ == 0 || --crash_in_ > 0) return true;
  kill();
  return false;
}

}  // namespace cantle::sim
