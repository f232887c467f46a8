// Checks that the client's work in a transaction follows the number of its calls. The measures are the bytes that the
// process allocates and the strings that it compares, which do not depend on the machine's load.
// test/bats/library.bats builds and runs it.
#include <cantle/client.h>
#include <gtest/gtest.h>

#include <atomic>
#include <cstdlib>
#include <functional>
#include <string>

namespace {
std::atomic<size_t> allocated_bytes, comparisons;
}

extern "C" int memcmp(const void* left, const void* right, size_t size) noexcept {
  ++comparisons;
  const auto *a = static_cast<const volatile unsigned char*>(left),
             *b = static_cast<const volatile unsigned char*>(right);
  for (size_t i = 0; i < size; ++i)
    if (a[i] != b[i]) return a[i] - b[i];
  return 0;
}

void* operator new(size_t bytes) {
  allocated_bytes += bytes;
  return std::malloc(bytes);
}
void operator delete(void* memory) noexcept { std::free(memory); }
void operator delete(void* memory, size_t /*bytes*/) noexcept { std::free(memory); }

namespace cantle {
namespace {

Status refused() { return Error{ErrorCode::cancelled, "the test stores nothing"}; }

// Repeats `step` in one transaction. Ten times the steps may allocate twelve times the bytes, and compare
// twenty times as often, because the trees are deeper.
void expect_linear(const std::function<void(Transaction&, const std::string& key)>& step) {
  const char* endpoints = std::getenv("ENDPOINTS");
  if (endpoints == nullptr) FAIL() << "set ENDPOINTS";
  auto client = Client::connect({.endpoints = {endpoints}}).value();
  const auto bytes_of = [&](size_t steps) {
    const size_t before = allocated_bytes;
    const auto outcome = client.transact([&](Transaction& txn) {
      for (size_t i = 0; i < steps; ++i) step(txn, "a/key/on/the/heap/" + std::to_string(10000 + i));
      return refused();
    });
    EXPECT_EQ(outcome.error().message, refused().error().message);
    return allocated_bytes - before;
  };
  bytes_of(1);  // connects
  comparisons = 0;
  const size_t few = bytes_of(200), few_comparisons = comparisons.exchange(0);
  EXPECT_LT(bytes_of(2000), 12 * few);
  EXPECT_LT(comparisons, 20 * few_comparisons);
}

TEST(Growth, scans_for_the_last_of_many_own_writes) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.put("orders", key, "");
    EXPECT_EQ(txn.scan("orders", {.limit = 1, .reverse = true}).value().records.at(0).key.name, key);
  });
}

TEST(Growth, short_scans_of_a_hash_table_with_many_own_writes) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.put("ledger", key, "");
    EXPECT_EQ(txn.scan("ledger", {.limit = 1}).value().records.size(), 1);
  });
}

TEST(Growth, scans_over_many_deleted_keys_and_ranges) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.remove("orders", key);
    txn.remove_range("orders", {.prefix = key + "/"});
    EXPECT_TRUE(txn.scan("orders", {.limit = 1}).value().records.empty());
  });
}

TEST(Growth, rollbacks_beside_many_deleted_ranges) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.remove_range("orders", {.prefix = key + "/kept"});
    EXPECT_FALSE(txn.transact([&](Transaction& nested) {
      nested.remove_range("orders", {.prefix = key + "/undone"});
      return refused();
    }));
  });
}

TEST(Growth, repeated_deletes_of_a_range_with_one_new_key) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.remove_range("orders", {.prefix = "a/"});
    txn.put("orders", key, "");
  });
}

TEST(Growth, reads_of_the_start_of_a_value_after_each_append) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.append("orders", "log", key);
    const auto head = txn.head("orders", "log", key.size()).value();
    EXPECT_EQ(head->value, "a/key/on/the/heap/10000");
    EXPECT_EQ(head->length, (std::stoul(key.substr(key.size() - 4)) + 1) * key.size());
  });
}

TEST(Growth, reads_after_each_put_that_keeps_the_ttl) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.put_keep_ttl("orders", "latest", key);
    EXPECT_EQ(txn.get("orders", "latest").value()->value, key);
  });
}

TEST(Growth, reads_of_a_counter_after_each_increment) {
  expect_linear([](Transaction& txn, const std::string& key) {
    txn.increment("orders", "counter", 1);
    EXPECT_EQ(std::stoi(txn.get("orders", "counter").value()->value), std::stoi(key.substr(key.size() - 4)) + 1);
  });
}

}  // namespace
}  // namespace cantle
