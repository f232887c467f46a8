// NumberedFlow: a flow that sends a write with a sequence number, so that it is applied once. Internal to lib/client.
//
// Invariants
//   * The number is drawn for the first attempt on a quorum table, and every later attempt uses it.
//   * It occupies its place in the deduplication window until end_number().
//   * age_ms counts from the first attempt that may have been applied. Earlier, refused attempts wrote nothing, so no
//     server has to remember them.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "lib/client/flow.h"
#include "lib/common/io/loop.h"
#include "lib/common/wire/codec.h"

namespace cantle::client {

template <class Request>
struct WithDigest {
  const Request& request;
  std::optional<uint64_t> digest;
  template <class Visitor>
  void each_field(Visitor&& visitor) const {
    request.each_field(visitor);
    visitor("digest", digest);
  }
};

class NumberedFlow : public Flow {
 protected:
  NumberedFlow(Client& client, const std::string& table, base::Duration timeout,
               const std::optional<Sequence>& sequence)
      : Flow(client, table, Purpose::write, timeout), sequence_(sequence) {
    if (sequence_) attempts_.repeatable();
  }

  // Sets the deduplication fields for the next attempt.
  template <class Request>
  void add_number(Request& request) {
    if (!number_ && !sequence_ && of_quorum()) {
      number_ = client_.lanes_.draw();
      sent_ = client_.loop_.now();
      attempts_.repeatable();
    }
    if (!attempts_.maybe_happened()) sent_ = client_.loop_.now();
    if (sequence_) {
      request.client = sequence_->client;
      request.series = sequence_->series;
      request.age_ms = sequence_->age_ms + age_ms();
    } else if (number_) {
      request.client = number_->client;
      request.series = number_->series;
      request.series_low = client_.lanes_.low(*number_);
      request.age_ms = age_ms();
    }
  }
  // Encodes a request that has its number.
  template <class Request>
  std::string encode_numbered(const Request& request) const {
    if (!sequence_ || sequence_->digest == 0) return wire::encode(request);
    return wire::encode(WithDigest<Request>{request, sequence_->digest});
  }
  bool has_drawn_number() const { return number_.has_value(); }
  void end_number() {
    if (const auto number = std::exchange(number_, std::nullopt)) client_.lanes_.ended(*number);
  }

 private:
  // Not 0 once an attempt may have been applied: 0 promises that none was.
  uint64_t age_ms() const {
    const auto elapsed = static_cast<uint64_t>(base::to_ms(client_.loop_.now() - sent_));
    return std::max<uint64_t>(elapsed, attempts_.maybe_happened() ? 1 : 0);
  }

  const std::optional<Sequence> sequence_;  // replaces number_
  std::optional<Lanes::Number> number_;
  base::Instant sent_;  // the first attempt that may have been applied, or else the last one
};

}  // namespace cantle::client
