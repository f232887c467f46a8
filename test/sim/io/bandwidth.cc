#include "test/sim/io/bandwidth.h"

#include <algorithm>
#include <utility>

namespace cantle::sim {
namespace {

constexpr size_t kFlowWindowBytes = 16 << 10;
constexpr size_t kPacketPayloadBytes = 1448, kPacketHeaderBytes = 66;

}  // namespace

void Bandwidth::Flow::discard() {
  messages.clear();
  backlog = partial = 0;
}

void Bandwidth::send(Flow& flow, size_t bytes, Fn transmitted) {
  flow.messages.emplace_back(bytes, std::move(transmitted));
  flow.backlog += bytes;
  if (!flow.busy) send_window(flow);
}

void Bandwidth::send_window(Flow& flow) {
  flow.busy = !flow.messages.empty();
  if (!flow.busy) return;
  const size_t window = std::min(flow.backlog, kFlowWindowBytes);
  const auto left = reserve(flow.from->out_free_at, flow.from->speed.mbit, window);
  const auto arrived = reserve(flow.to->in_free_at, flow.to->speed.mbit, window);
  scheduler_.at(std::max(left, arrived), [this, &flow, window] {
    const size_t sent = std::min(window, flow.backlog);  // less after discard()
    flow.backlog -= sent;
    flow.partial += sent;
    while (!flow.messages.empty() && flow.messages.front().first <= flow.partial) {
      const auto [bytes, transmitted] = std::move(flow.messages.front());
      flow.messages.pop_front();
      flow.partial -= bytes;
      transmitted();
    }
    send_window(flow);
  });
}

Instant Bandwidth::reserve(Instant& free_at, uint64_t mbit, size_t bytes) const {
  if (mbit == 0) return scheduler_.now();
  const size_t bits = 8 * (bytes + (1 + bytes / kPacketPayloadBytes) * kPacketHeaderBytes);
  return free_at = std::max(free_at, scheduler_.now()) + std::chrono::nanoseconds(bits * 1000 / mbit);
}

}  // namespace cantle::sim
