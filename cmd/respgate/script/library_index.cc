#include "cmd/respgate/script/library_index.h"

#include "cmd/respgate/protocol/numbers.h"
#include "lib/common/base/text.h"

namespace cantle::respgate {

std::string encode_library_index(const LibraryIndex& index) {
  std::string record;
  for (const auto& [name, entry] : index) {
    record.append(name).append(" ").append(entry.digest).append(" ").append(std::to_string(entry.bytes));
    for (const auto& function : entry.functions) record.append(" ").append(function);
    record += '\n';
  }
  return record;
}

std::optional<LibraryIndex> decode_library_index(std::string_view record) {
  if (!record.empty() && record.back() != '\n') return {};
  LibraryIndex index;
  while (!record.empty()) {
    auto line = base::take_until(record, '\n');
    const auto name = base::take_until(line, ' '), digest = base::take_until(line, ' ');
    const auto bytes = parse_integer(base::take_until(line, ' ')).value_or(0);
    if (name.empty() || digest.size() != 40 || bytes <= 0 || line.empty()) return {};
    LibraryEntry entry{std::string(digest), static_cast<size_t>(bytes)};
    while (!line.empty())
      if (entry.functions.emplace_back(base::take_until(line, ' ')).empty()) return {};
    if (!index.emplace(name, std::move(entry)).second) return {};
  }
  return index;
}

}  // namespace cantle::respgate
