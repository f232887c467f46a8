#include "cmd/partd/election/logic/government_writer.h"

#include <algorithm>
#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::election {

GovernmentWriter::GovernmentWriter(const Self& self)
    : writer_prefix_(self.server.name + "/" + to_string(self.incarnation) + "/") {}

void GovernmentWriter::swap(base::Instant now, const ObservedGovernment& from, model::Government to,
                            std::optional<model::Epoch> leads, Outbox& out) {
  CHECK(may_swap(now, from));
  const uint64_t number = request_.send(now, out);
  to.writer = writer_prefix_ + std::to_string(number);
  const int32_t version = from.version;
  if (!to.leader.none() && leads != to.epoch) claims_[to.writer] = {version, to.epoch};
  proposed_ = to;
  out.add(SwapGovernment{number, version, std::move(to)});
}

std::optional<ObservedGovernment> GovernmentWriter::complete(base::Instant now, const Swapped& in, bool leading,
                                                             const Outbox& out) {
  CHECK(awaits(in.number));
  request_.complete(in.number);
  not_before_ = now + kSwapAgain;
  if (in.result == SwapResult::done) return ObservedGovernment{{std::move(proposed_), in.version}, request_};
  if (in.result != SwapResult::unknown)
    claims_.erase(proposed_.writer);
  else if (!proposed_.leader.none() && !leading)
    unknown_since_ = now;
  read_from_ = out.next_number();
  return std::nullopt;
}

bool GovernmentWriter::resolve_claims(const VersionedGovernment& current) {
  unknown_since_.reset();
  const bool ours = claims_.contains(current.government.writer);
  std::erase_if(claims_, [&](const auto& claim) { return claim.second.version != current.version; });
  return ours;
}

model::Epoch GovernmentWriter::drop_claims() {
  model::Epoch highest;
  for (const auto& [writer, claim] : claims_) highest = std::max(highest, claim.epoch);
  claims_.clear();
  unknown_since_.reset();
  return highest;
}

}  // namespace cantle::proto::election
