#include "lib/store/journal/log_walk.h"

#include <algorithm>

#include "lib/store/journal/log_scan.h"

namespace cantle::store {

base::Status LogWalk::run(const LogIndex& index, const EpochTable& epochs, const Open& open, bool payload,
                          const Each& each) const {
  // Without its epoch, a truncated block could be mistaken for a committed one.
  if (from < epochs.oldest())
    return base::fail(base::Code::not_found, "the requested LSN is older than the retained epochs");
  const auto wanted = [&](const Frame& f) {
    const auto& h = f.header;
    return model::is_log_block(h.kind) && h.partition == partition && h.last() >= from && f.at.sequence >= begins &&
           index.lives(h.last(), f.at.sequence) && epochs.fits(h.epoch, h.first);
  };
  const auto wants_payload = [&](const Frame& f) {
    return payload && !(skip_large && f.header.length >= kSparseFrame) && wanted(f);
  };
  for (auto place = at; place.segment <= end.segment; place = {place.segment + 1, 0, place.sequence}) {
    auto file = open(place.segment);
    if (!file && file.error().code == base::Code::not_found) continue;
    if (!file) return base::fail(std::move(file).error());
    TRY_ASSIGN(const auto size, (*file)->size());
    SegmentScanner scanner(**file, place.segment, place.offset,
                           place.segment == end.segment ? std::min(size, end.offset) : size);
    if (skip_large) scanner.headers_only();
    for (;;) {
      TRY_ASSIGN(const auto frame, next_frame(scanner, place.sequence, wants_payload, always_skip));
      if (!frame) break;
      place.sequence = frame->at.sequence + 1;
      if (wanted(*frame)) {
        TRY_ASSIGN(const bool more, each(*frame, scanner.payload()));
        if (!more) return base::ok();
      }
      scanner.pass(*frame);
    }
  }
  return base::ok();
}

}  // namespace cantle::store
