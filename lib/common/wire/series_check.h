// Validates the deduplication fields of a write or a transaction. A field that is absent counts as 0.
#pragma once

#include <cstdint>
#include <string>

#include "lib/common/base/result.h"
#include "lib/common/model/series.h"

namespace cantle::wire {

inline base::Status check_series(uint64_t client, uint64_t series, uint64_t series_low) {
  using base::Code;
  if ((client == 0) != (series == 0)) return base::fail(Code::invalid, "client and series must be set together");
  if (series_low == 0) return base::ok();
  if (series_low > series) return base::fail(Code::invalid, "series_low must not exceed series");
  if (series - series_low >= model::kSeriesWindow)
    return base::fail(Code::invalid, "series_low is more than " + std::to_string(model::kSeriesWindow - 1) +
                                         " below series; wait for earlier requests to finish");
  return base::ok();
}

}  // namespace cantle::wire
