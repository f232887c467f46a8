#include "cmd/partd/quorum/logic/block_assembler.h"

#include <gtest/gtest.h>

namespace cantle::proto::quorum {
namespace {

model::BlockHeader header_of_length(uint32_t length, uint64_t first = 1) {
  model::BlockHeader header;
  header.first = {first};
  header.length = length;
  return header;
}

TEST(BlockAssembler, joins_only_consecutive_parts_of_one_block) {
  BlockAssembler parts;
  const auto header = header_of_length(6);
  EXPECT_FALSE(parts.add({}, {}, header, 2, "cdef")) << "the first part was lost";
  EXPECT_FALSE(parts.add({}, {}, header, 0, "ab"));
  EXPECT_FALSE(parts.add({}, {}, header, 4, "ef"));
  EXPECT_FALSE(parts.add({}, {}, header_of_length(6, 2), 2, "CDEF"));
  EXPECT_FALSE(parts.add({}, {}, header, 2, "cdefg"));
  EXPECT_EQ(parts.add({}, {}, header, 2, "cdef"), "abcdef");
  EXPECT_EQ(parts.reserved_bytes(), 0U);
}

TEST(BlockAssembler, limits_and_expires_incomplete_blocks) {
  BlockAssembler parts;
  model::AssignmentId replica;
  for (replica.bytes[0] = 1; replica.bytes[0] < 40; replica.bytes[0]++)
    EXPECT_FALSE(parts.add({}, replica, header_of_length(4 << 20), 0, "a"));
  EXPECT_EQ(parts.reserved_bytes(), kAssemblingBytesMax);
  EXPECT_EQ(parts.add(base::Instant{kAssemblingMost}, replica, header_of_length(1), 0, "a"), "a");
  EXPECT_EQ(parts.reserved_bytes(), 0U);
}

}  // namespace
}  // namespace cantle::proto::quorum
