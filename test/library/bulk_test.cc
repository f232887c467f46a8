// Tuple keys, bulk writes and range deletes in C++ and C. test/library/python covers the encoding and the failures.
// ENDPOINTS names a cluster with the table orders; see test/bats/clients/c.bats.
#include <cantle.h>
#include <cantle/client.h>
#include <gtest/gtest.h>

#include <future>
#include <map>

namespace cantle {
namespace {

using namespace std::string_literals;

struct Bulk : testing::Test {
  Client client = Client::connect({.endpoints = {getenv("ENDPOINTS")}, .timeout = std::chrono::minutes(1)}).value();
};

TEST(Tuples, cpp_values_have_the_expected_types) {
  const auto tuple = Tuple::of("a", 1U, UINT64_MAX, true, nullptr, Element::Bytes{"b"}, Tuple::of(Tuple{}), -42.0F);
  const auto packed = "\2a\0\x15\1\x1c\xff\xff\xff\xff\xff\xff\xff\xff\x27\0\1b\0\5\5\0\0\x20\x3d\xd7\xff\xff"s;
  EXPECT_EQ(tuple.pack().value(), packed);
  EXPECT_EQ(Tuple::unpack(packed).value().pack().value(), packed);
  EXPECT_EQ(Tuple::of("\xff").pack().error().code, ErrorCode::invalid);
  EXPECT_THROW(Key(Tuple::of("\xff")), Exception);
}

TEST_F(Bulk, a_tuple_prefix_matches_whole_elements) {
  const std::vector<std::pair<Tuple, std::string>> records{
      {Tuple::of("a", 10), "ten"}, {Tuple::of("a", 9), "nine"}, {Tuple::of("a\0b"s, 1), "other"}};
  EXPECT_EQ(client.put_many("orders", records).written, 3U);
  const auto page = client.scan("orders", {.prefix = Tuple::of("a")}).value();
  ASSERT_EQ(page.records.size(), 2U);
  EXPECT_EQ(std::get<int64_t>(page.records[0].tuple().value().elements.at(1).value), 9);
  EXPECT_EQ(client.count("orders", {.prefix = Tuple::of("a").pack().value()}).value(), 3U);
  EXPECT_EQ(client.remove_range("orders", {.prefix = Tuple::of("a"), .end = Tuple::of("a", 10)}).value(), 1U);
  EXPECT_EQ(client.remove_prefix("orders", Tuple::of("a")).value(), 1U);
  EXPECT_EQ(client.remove_range("orders", {.prefix = Tuple{}}).error().code, ErrorCode::invalid);
  EXPECT_EQ(client.get("orders", Tuple::of("a\0b"s, 1)).value().value, "other");
}

// A range of temporaries, whose end has another type. Clang 14 cannot compile the standard library's views.
template <class Make>
struct Generated {
  int next, last;
  Make make;

  Generated begin() const { return *this; }
  int end() const { return last; }
  bool operator==(int stop) const { return next == stop; }
  void operator++() { ++next; }
  auto operator*() const { return make(next); }
};

TEST_F(Bulk, any_range_can_be_written) {
  const auto key = [](int n) { return Tuple::of("range", n); };
  const auto pair = [&](int n) { return std::pair(key(n), "v"); };
  EXPECT_EQ(client.put_many("orders", Generated<decltype(pair)>{0, 3000, pair}).written, 3000U);
  EXPECT_EQ(client.remove_many("orders", Generated<decltype(key)>{5, 3000, key}).written, 2995U);
  EXPECT_EQ(client.count("orders", {.prefix = Tuple::of("range")}).value(), 5U);
  EXPECT_TRUE(client.put_many("orders", std::map<std::string, std::string>()));
}

TEST_F(Bulk, an_error_or_exception_comes_after_the_earlier_writes) {
  std::promise<BulkStatus> result;
  client.write_many_async("orders", {{"e/1", "v"}, {"e/2", "v"}, {std::string(481, 'k'), "v"}}, {},
                          [&](const BulkStatus& status) { result.set_value(status); });
  const auto status = result.get_future().get();
  EXPECT_EQ(status.error().code, ErrorCode::too_large);
  EXPECT_EQ(status.written, 2U);

  int count = 0;
  const auto source = [&] { return count < 1500 ? Write{"e/x" + std::to_string(count++), "v"} : throw count; };
  EXPECT_THROW((void)client.write_many("orders", source), int);
  EXPECT_EQ(client.count("orders", {.prefix = "e/"}).value(), 1502U);
}

std::pair<cantle_code, int64_t> outcome(cantle_future* future) {
  const auto* result = cantle_future_wait(future, CANTLE_FOREVER);
  const std::pair both(result->code, result->number);
  cantle_future_free(future);
  return both;
}

TEST(BulkInC, wrong_arguments_are_errors_and_handles_outlive_their_client) {
  cantle_client_options options{};
  options.endpoints = getenv("ENDPOINTS");
  options.timeout_ms = 60000;
  auto* client = cantle_open(&options);
  cantle_element element{CANTLE_ELEMENT_TEXT, 0, 0, cantle_text("c"), nullptr, 0};
  auto* good = cantle_pack(&element, 1);
  element = {CANTLE_ELEMENT_TUPLE, 0, 0, {}, &element, 1};  // contains itself
  auto* bad = cantle_pack(&element, 1);
  auto* unpacked = cantle_unpack(good->packed);
  EXPECT_EQ(bad->code, CANTLE_INVALID);
  ASSERT_EQ(unpacked->count, 1U);
  EXPECT_STREQ(unpacked->elements[0].bytes.data, "c");

  auto* writer = cantle_writer_open(client, "orders", nullptr);
  const cantle_key key{good->packed, nullptr, 0};
  EXPECT_EQ(outcome(cantle_writer_put(writer, &key, nullptr, 1)).first, CANTLE_INVALID);
  EXPECT_EQ(outcome(cantle_writer_put(writer, &key, &good->packed, 1)).first, CANTLE_OK);
  EXPECT_EQ(outcome(cantle_writer_flush(writer)).first, CANTLE_OK);
  EXPECT_EQ(outcome(cantle_writer_flush(nullptr)).first, CANTLE_INVALID);

  cantle_range range{};
  range.table = "orders";
  range.tuple_prefix = true;
  range.prefix = bad->packed;
  EXPECT_EQ(outcome(cantle_count(client, &range, nullptr)).first, CANTLE_INVALID);
  range.prefix = good->packed;
  range.limit = 1;
  EXPECT_EQ(outcome(cantle_delete_range(client, &range, nullptr)).first, CANTLE_INVALID);
  range.limit = 0;
  EXPECT_EQ(outcome(cantle_delete_range(client, &range, nullptr)).second, 1);

  cantle_future_free(cantle_writer_delete(writer, &key, 1));
  EXPECT_EQ(outcome(cantle_close(client)).first, CANTLE_OK);
  cantle_client_free(client);
  EXPECT_EQ(outcome(cantle_writer_flush(writer)).first, CANTLE_CANCELLED);
  EXPECT_GE(cantle_writer_written(writer), 1U);
  cantle_writer_free(writer);
  for (auto* tuple : {good, bad, unpacked}) cantle_tuple_free(tuple);
}

}  // namespace
}  // namespace cantle
