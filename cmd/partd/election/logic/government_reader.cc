#include "cmd/partd/election/logic/government_reader.h"

#include <utility>

#include "lib/common/base/check.h"

namespace cantle::proto::election {

void GovernmentReader::poll(base::Instant now, Outbox& out, base::Duration interval) {
  if (!wanted_ && now < refresh_at_) return;
  if (now < not_before_ || request_.busy(now)) return;
  not_before_ = now + interval;
  out.add(ReadGovernment{request_.send(now, out)});
}

std::optional<ObservedGovernment> GovernmentReader::complete(base::Instant now, const GovernmentRead& in) {
  if (!request_.complete(in.number)) return std::nullopt;
  if (!in.answer || !*in.answer) {
    want_at(now + backoff_.next());
    return std::nullopt;
  }
  backoff_.reset();
  return ObservedGovernment{**in.answer, request_};
}

void GovernmentReader::accept(base::Instant now, ObservedGovernment observed) {
  CHECK(!record_ || observed.government.epoch >= government().epoch);
  record_ = std::move(observed);
  wanted_ = false;
  refresh_at_ = now + kReadEvery;
}

void GovernmentReader::want_from(uint64_t number) {
  if (request_.number() < number) request_.abandon();
  want();
}

}  // namespace cantle::proto::election
