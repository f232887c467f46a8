// Backup manifests and data files. The input is also given valid checksums, so that it reaches the parsers.
#include <cstdint>

#include "cmd/partc/backup/chain.h"
#include "lib/base/check.h"

namespace {

using namespace cantle;

void read_data(const std::string& bytes, backup::DataSummary summary) {
  const backup::DataReader file(
      "input", [&](uint64_t at, size_t size) { return bytes.substr(at, size); }, summary);
  auto chain = backup::ChainReader::open({file, file});
  if (!chain) return;
  std::string last;
  (void)chain->for_each([&](const backup::Record& record) {
    CHECK(record.key > last && record.key.size() <= model::kRoutingKeyMax && record.value.has_value());
    last = record.key;
    return base::ok();
  });
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string input(reinterpret_cast<const char*>(data), size);
  (void)backup::parse_manifest(input);
  if (const auto manifest = backup::parse_manifest(backup::with_checksum(input)))
    CHECK(backup::parse_manifest(manifest_text(*manifest)) == manifest);
  read_data(input, {size, 0});
  backup::DataSummary summary;
  const auto block = backup::pack_block(input, summary);
  read_data(block, summary);
  return 0;
}
