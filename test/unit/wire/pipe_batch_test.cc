#include "cmd/partd/wire/pipe_batch.h"

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "lib/common/base/random.h"
#include "lib/common/wire/block.h"
#include "lib/common/wire/codec.h"

namespace cantle::wire {
namespace {

class PipeBatch : public testing::Test {
 protected:
  PipeBatch() {
    header_.partition = head_.partition;
    header_.first = {1};
    header_.records = 1;
    seal_block(header_, payload_);
  }
  static std::string with_entries(const std::string& entries) {
    return encode(std::map<std::string, std::string>{{"entries", entries}});
  }
  std::string written_entries() { return decode<std::map<std::string, std::string>>(writer_.params())->at("entries"); }
  bool rejects(const std::string& params) {
    PipeBatchReader reader(params);
    return reader.next(entry_) == PipeEntry::none && reader.malformed();
  }
  void add_ack(uint64_t lsn) { writer_.add_ack(head_, from_, {head_.epoch, {lsn}, 1}); }
  std::vector<uint64_t> acked_lsns() {
    std::vector<uint64_t> lsns;
    for (PipeBatchReader reader(writer_.params()); reader.next(entry_) == PipeEntry::ack;)
      lsns.push_back(entry_.ack.durable.lsn.value);
    return lsns;
  }

  base::SeededRandom random_{1};
  PipeHead head_{model::TableUuid::draw(random_),
                 model::PartitionId::draw(random_),
                 model::AssignmentId::draw(random_),
                 model::AssignmentId::draw(random_),
                 {2},
                 {3},
                 4,
                 {5}};
  model::ServerId from_{"p1"};
  std::vector<model::Hop> route_{{{"p3"}, model::AssignmentId::draw(random_)},
                                 {{std::string(63, 'p')}, model::AssignmentId::draw(random_)}};
  model::BlockHeader header_;
  std::string payload_ = "payload";
  PipeBatchWriter writer_;
  PipeBatchEntry entry_;
};

TEST_F(PipeBatch, entries_decode_in_order_to_the_messages_they_replace) {
  const model::LogPoint point{{6}, {UINT64_MAX}, 8};
  writer_.add_block(head_, from_, route_, 2, header_, payload_);
  writer_.add_commit(head_, from_, point, true);
  writer_.add_ack(head_, from_, point);
  writer_.add_block(head_, from_, {}, 0, header_, payload_);

  const model::Envelope envelope{"", head_.table, head_.partition, {}, from_, {2}, head_.from, head_.to};
  PipeBatchReader reader(writer_.params());
  ASSERT_EQ(reader.next(entry_), PipeEntry::block);
  EXPECT_EQ(encode(entry_.block), encode(model::PipeBlock{envelope, {3}, 4, {5}, route_, 2, ""}));
  EXPECT_EQ(entry_.header, header_);
  EXPECT_EQ(entry_.payload, payload_);
  ASSERT_EQ(reader.next(entry_), PipeEntry::commit);
  EXPECT_EQ(encode(entry_.commit), encode(model::PipeCommit{envelope, {3}, 4, {5}, point, true}));
  ASSERT_EQ(reader.next(entry_), PipeEntry::ack);
  EXPECT_EQ(encode(entry_.ack), encode(model::PipeAck{envelope, {3}, 4, {}, false, "", point, {5}}));
  ASSERT_EQ(reader.next(entry_), PipeEntry::block);
  EXPECT_EQ(encode(entry_.block), encode(model::PipeBlock{envelope, {3}, 4, {5}, {}, 0, ""}));
  EXPECT_EQ(reader.next(entry_), PipeEntry::none);
  EXPECT_FALSE(reader.malformed());
}

TEST_F(PipeBatch, an_entry_has_the_documented_layout) {
  writer_.add_commit(head_, from_, {{6}, {7}, 8}, true);
  const auto u64 = [](char low) { return low + std::string(7, '\0'); };
  std::string expected = std::string("\2\2\0\1\10\0\0\0", 8) + u64(6) + u64(7);
  expected.append(head_.table.view()).append(head_.partition.view()).append(head_.from.view()).append(head_.to.view());
  EXPECT_EQ(written_entries(), expected + u64(2) + u64(3) + u64(4) + u64(5) + "p1");
}

TEST_F(PipeBatch, an_acknowledgement_replaces_only_one_that_it_implies) {
  add_ack(10);
  add_ack(12);
  add_ack(11);
  head_.generation++;
  add_ack(13);
  head_.epoch.value++;
  add_ack(14);
  EXPECT_EQ(acked_lsns(), (std::vector<uint64_t>{12, 11, 13, 14}));

  writer_.clear();
  for (uint64_t lsn = 20; lsn < 220; ++lsn) {
    add_ack(lsn);
    head_.partition = model::PartitionId::draw(random_);
  }
  EXPECT_EQ(acked_lsns().size(), 200U);
}

TEST_F(PipeBatch, truncated_and_invalid_entries_are_rejected) {
  writer_.add_block(head_, from_, route_, 1, header_, payload_);
  const auto entries = written_entries();
  EXPECT_FALSE(rejects(with_entries(entries)));
  for (size_t size = 1; size < entries.size(); ++size)
    EXPECT_TRUE(rejects(with_entries(entries.substr(0, size)))) << size;
  for (const size_t at : {size_t{0}, size_t{2}, entries.size() - payload_.size() - 1}) {  // kind, hops, header checksum
    auto damaged = entries;
    damaged[at] ^= 0x40;
    EXPECT_TRUE(rejects(with_entries(damaged))) << at;
  }
  EXPECT_TRUE(rejects("\x91\x01"));
}

}  // namespace
}  // namespace cantle::wire
