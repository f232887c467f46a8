// Sends many requests without waiting for each answer.
#pragma once

#include <algorithm>
#include <memory>
#include <vector>

#include "lib/common/io/loop.h"
#include "lib/control/partc/tool.h"

namespace cantle::partc {

// Calls send(i, done) for each i below `count`, and take(i, result) for each result, in order. An error from `take`
// ends the run.
//
// Requests go out in rounds, and results are taken between rounds. Thus no deadline is running while `take` blocks on
// a slow reader. Rounds grow while replies are small.
template <class Reply, class Send, class Take>
base::Status pipeline(io::Loop& loop, base::Duration timeout, size_t count, Send send, Take take) {
  constexpr size_t kRoundMin = 4, kRoundMax = 256, kRoundBytes = size_t{2} << 20;
  struct Round {
    std::vector<base::Result<Reply>> results;
    size_t answered = 0;
  };
  for (size_t first = 0, size = kRoundMin; first < count;) {
    size = std::min(size, count - first);
    const auto round = std::make_shared<Round>();
    round->results.resize(size);
    loop.refresh_now();
    for (size_t i = 0; i < size; ++i)
      send(first + i, [round, i](base::Result<Reply> result) {
        round->results[i] = std::move(result);
        ++round->answered;
      });
    if (!loop.run_for(timeout + kSlack, [&] { return round->answered == size; }))
      return base::fail(base::Code::unavailable, "no response within " + duration_text(timeout));
    size_t bytes = 0;
    for (const auto& result : round->results) {
      if constexpr (requires { result->value; }) bytes += result ? result->value.size() : 0;
      TRY(take(first++, result));
    }
    size = std::clamp(std::min(2 * size, size * kRoundBytes / (bytes + 1)), kRoundMin, kRoundMax);
  }
  return base::ok();
}

}  // namespace cantle::partc
