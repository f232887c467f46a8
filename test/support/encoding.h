// Shortcuts for tests that build or inspect encoded records and partition maps.
#pragma once

#include <cstring>
#include <memory>
#include <string>
#include <utility>

#include "lib/common/wire/block.h"
#include "lib/common/wire/metadata_codec.h"

namespace cantle::wire {

inline model::Record own(const model::RecordView& v) {
  return {v.op, std::string(v.key), std::string(v.value), v.version, v.client, v.series, v.flags, v.expires_ms};
}

// Gives the records the versions that a quorum leader would, starting at LSN `first`.
inline base::Status stamp_records(std::string& payload, model::Epoch epoch, model::Lsn first) {
  RecordReader in(payload);
  auto lsn = first;
  for (model::RecordView r; in.next(r); lsn = lsn.next()) {
    // The version follows the value, after its own two-byte head.
    const auto at = static_cast<size_t>(r.value.data() - payload.data()) + r.value.size() + 2;
    const auto version = model::quorum_version(epoch, lsn);
    std::memcpy(payload.data() + at, version.bytes.data(), version.bytes.size());
  }
  return in.status();
}

inline MetadataFile encode_file(model::Metadata metadata) {
  return encode_next(nullptr, std::make_shared<const model::Metadata>(std::move(metadata))).file;
}

}  // namespace cantle::wire
