// The rules of cantle.h that a binding hides: wrong pointers, ownership, queues and fork. test/library/python covers
// the requests. ENDPOINTS names a cluster with the table orders; see test/bats/clients/c.bats.
#include <cantle.h>
#include <gtest/gtest.h>
#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <random>
#include <set>
#include <vector>

namespace {

cantle_code code_of(cantle_future* future) {
  const auto code = cantle_future_wait(future, CANTLE_FOREVER)->code;
  cantle_future_free(future);
  return code;
}

cantle_client* open_client(const char* endpoints = getenv("ENDPOINTS")) {
  cantle_client_options options{};
  options.endpoints = endpoints;
  options.timeout_ms = 60000;
  return cantle_open(&options);
}

cantle_op op(cantle_op_kind kind, const char* key, const char* value = "") {
  return {kind, "orders", cantle_text_key(key), cantle_text(value), 0, 0, 0};
}

class CInterface : public testing::Test {
 protected:
  void TearDown() override {
    EXPECT_EQ(code_of(cantle_close(client)), CANTLE_OK);
    cantle_client_free(client);
  }

  cantle_client* client = open_client();
  const cantle_key key = cantle_text_key("c/key");
  const cantle_bytes value = cantle_text("1");
};

TEST_F(CInterface, cancelling_a_future_stops_its_call_and_freeing_it_does_not) {
  auto* unreachable = open_client("unix:/nonexistent/socket");
  for (auto* future : {cantle_delete_prefix(unreachable, "orders", cantle_text("c/"), nullptr),
                       cantle_get_many(unreachable, "orders", &key, 1, nullptr),
                       cantle_create_table(unreachable, "other", nullptr), cantle_list_tables(unreachable, 0)}) {
    cantle_future_cancel(future);
    EXPECT_EQ(code_of(future), CANTLE_CANCELLED);
  }
  cantle_future_cancel(nullptr);
  cantle_client_free(unreachable);

  auto* closing = open_client();
  cantle_future_free(cantle_put(closing, "orders", cantle_text_key("c/freed"), value, nullptr));
  EXPECT_EQ(code_of(cantle_close(closing)), CANTLE_OK);
  cantle_client_free(closing);
  EXPECT_EQ(code_of(cantle_get(client, "orders", cantle_text_key("c/freed"), nullptr)), CANTLE_OK);
}

TEST_F(CInterface, a_watch_reports_the_write_that_follows_its_opening) {
  ASSERT_EQ(code_of(cantle_put(client, "orders", key, value, nullptr)), CANTLE_OK);  // caches the map
  cantle_watch_options options{};
  options.prefix = cantle_text("c/watched");
  auto* watch = cantle_watch_open(client, "orders", &options);
  EXPECT_EQ(code_of(cantle_put(client, "orders", cantle_text_key("c/watched"), value, nullptr)), CANTLE_OK);
  size_t changes = 0;
  for (int calls = 0; calls < 2 && changes == 0; ++calls) {  // the first result reports the start
    auto* future = cantle_watch_next(watch, 60000);
    changes = cantle_future_wait(future, CANTLE_FOREVER)->record_count;
    cantle_future_free(future);
  }
  EXPECT_EQ(changes, 1U);
  cantle_watch_free(watch);
}

TEST_F(CInterface, a_watch_refuses_an_empty_cursor) {
  cantle_watch_options options{};
  options.cursor = cantle_text("");
  auto* watch = cantle_watch_open(client, "orders", &options);
  EXPECT_EQ(code_of(cantle_watch_next(watch, 60000)), CANTLE_INVALID);
  cantle_watch_free(watch);
}

TEST_F(CInterface, only_one_claim_of_a_batch_commits_even_if_nobody_waits_for_it) {
  ASSERT_EQ(code_of(cantle_put(client, "orders", cantle_text_key("c/fed"), value, nullptr)), CANTLE_OK);
  cantle_consumer_options options{};
  options.prefix = cantle_text("c/fed");
  options.initial = true;
  std::vector<cantle_consumer*> consumers;
  while (consumers.size() < 2) {
    consumers.push_back(cantle_consumer_open(client, "orders", "orders", cantle_text_key("c/position"), &options));
    auto* early = cantle_txn_begin(client, 0);
    EXPECT_EQ(code_of(cantle_consumer_claim(consumers.back(), early)), CANTLE_INVALID);
    EXPECT_EQ(code_of(cantle_txn_commit(early)), CANTLE_INVALID);
    cantle_txn_free(early);
    for (int64_t has_batch = 0; has_batch == 0;) {
      auto* next = cantle_consumer_next(consumers.back(), CANTLE_FOREVER);
      ASSERT_EQ(cantle_future_wait(next, CANTLE_FOREVER)->code, CANTLE_OK);
      has_batch = cantle_future_wait(next, 0)->number;
      cantle_future_free(next);
    }
  }
  const auto mark = op(CANTLE_OP_APPEND, "c/applied", "x");
  for (auto* consumer : consumers) {
    auto* txn = cantle_txn_begin(client, 0);
    cantle_future_free(cantle_consumer_claim(consumer, txn));
    EXPECT_EQ(cantle_txn_add(txn, &mark), CANTLE_OK);
    EXPECT_EQ(code_of(cantle_txn_commit(txn)), CANTLE_OK);
    cantle_txn_free(txn);
    cantle_future_free(cantle_consumer_next(consumer, CANTLE_FOREVER));
    cantle_consumer_free(consumer);
  }
  auto* applied = cantle_get(client, "orders", mark.key, nullptr);
  ASSERT_EQ(cantle_future_wait(applied, CANTLE_FOREVER)->code, CANTLE_OK);
  EXPECT_STREQ(cantle_future_wait(applied, 0)->records[0].value.data, "x");
  cantle_future_free(applied);
  EXPECT_EQ(code_of(cantle_consumer_next(nullptr, 0)), CANTLE_INVALID);
  EXPECT_EQ(code_of(cantle_consumer_claim(nullptr, nullptr)), CANTLE_INVALID);
}

TEST_F(CInterface, every_function_refuses_a_null_or_failed_client) {
  const auto put = op(CANTLE_OP_PUT, "c/key");
  cantle_range range{};
  range.table = "orders";
  const cantle_request request{&put, 1, nullptr, 0, false, {}, 0, 0};
  for (auto* bad : {static_cast<cantle_client*>(nullptr), cantle_open(nullptr), open_client("no port:x")}) {
    const char* message = nullptr;
    EXPECT_EQ(cantle_open_error(bad, &message), CANTLE_INVALID);
    EXPECT_STRNE(message, "");
    auto* txn = cantle_txn_begin(bad, 0);
    auto* scanner = cantle_scanner_open(bad, &range, nullptr);
    auto* watch = cantle_watch_open(bad, "orders", nullptr);
    auto* lock = cantle_lock_new(bad, "orders", key, nullptr);
    for (auto* future : {cantle_connect(bad),
                         cantle_reload_tls(bad),
                         cantle_create_table(bad, "t", nullptr),
                         cantle_drop_table(bad, "t", 0),
                         cantle_list_tables(bad, 0),
                         cantle_get(bad, "orders", key, nullptr),
                         cantle_get_many(bad, "orders", &key, 1, nullptr),
                         cantle_put(bad, "orders", key, value, nullptr),
                         cantle_delete(bad, "orders", key, nullptr),
                         cantle_batch(bad, &put, 1, nullptr),
                         cantle_delete_prefix(bad, "orders", value, nullptr),
                         cantle_delete_existing(bad, "orders", key, nullptr),
                         cantle_append(bad, "orders", key, value, nullptr),
                         cantle_increment(bad, "orders", key, 1, nullptr),
                         cantle_touch(bad, "orders", key, nullptr),
                         cantle_scan(bad, &range, nullptr),
                         cantle_end_scan(bad, "orders", value),
                         cantle_get_page(bad, &range, nullptr),
                         cantle_scanner_next(scanner),
                         cantle_count(bad, &range, nullptr),
                         cantle_execute(bad, &request),
                         cantle_txn_scan(txn, &range),
                         cantle_txn_commit(txn),
                         cantle_watch_next(watch, 0),
                         cantle_lock_acquire(lock, 0),
                         cantle_lock_ended(lock),
                         cantle_lock_release(lock)})
      EXPECT_EQ(code_of(future), CANTLE_INVALID);
    cantle_client_free(bad);
    cantle_scanner_free(scanner);
    cantle_txn_free(txn);
    cantle_watch_free(watch);
    cantle_lock_free(lock);
  }
}

TEST_F(CInterface, null_handles_and_pointers_are_errors) {
  const cantle_bytes null_data{nullptr, 3};
  const cantle_table_options null_options{nullptr, nullptr, nullptr, 2, 0, 0, 0, 0};
  const cantle_range no_table{};
  for (auto* future :
       {static_cast<cantle_future*>(nullptr), cantle_close(nullptr), cantle_txn_read(nullptr, nullptr, 0),
        cantle_txn_confirm(nullptr), cantle_watch_next(nullptr, 0), cantle_lock_acquire(nullptr, 0),
        cantle_get(client, nullptr, key, nullptr), cantle_get(client, "orders", {null_data, nullptr, 0}, nullptr),
        cantle_get(client, "orders", {value, nullptr, 2}, nullptr),
        cantle_put(client, "orders", key, null_data, nullptr), cantle_get_many(client, "orders", nullptr, 1, nullptr),
        cantle_batch(client, nullptr, 1, nullptr), cantle_scan(client, nullptr, nullptr),
        cantle_count(client, &no_table, nullptr), cantle_execute(client, nullptr),
        cantle_create_table(client, "t", &null_options)})
    EXPECT_EQ(code_of(future), CANTLE_INVALID);
  EXPECT_EQ(code_of(cantle_put(client, "orders", key, {"v", static_cast<size_t>(-1)}, nullptr)), CANTLE_TOO_LARGE);
  EXPECT_EQ(code_of(cantle_get_many(client, "orders", &key, static_cast<size_t>(-1), nullptr)), CANTLE_TOO_LARGE);
  EXPECT_EQ(cantle_txn_add(nullptr, nullptr), CANTLE_INVALID);
  for (const auto call : {cantle_txn_savepoint, cantle_txn_release, cantle_txn_rollback})
    EXPECT_EQ(call(nullptr), CANTLE_INVALID);
  EXPECT_EQ(code_of(cantle_txn_error(nullptr)), CANTLE_INVALID);
  EXPECT_FALSE(cantle_lock_held(nullptr));
  EXPECT_EQ(cantle_lock_check(nullptr), nullptr);
  EXPECT_EQ(cantle_queue_fd(nullptr), -1);
  EXPECT_EQ(cantle_queue_add(nullptr, nullptr, 0), CANTLE_INVALID);
  EXPECT_EQ(cantle_queue_take(nullptr, nullptr, 1), 0U);
}

TEST_F(CInterface, a_scanner_ends_at_its_limit_and_can_be_freed_at_any_time) {
  for (const char* name : {"c/scan/1", "c/scan/2", "c/scan/3"})
    ASSERT_EQ(code_of(cantle_put(client, "orders", cantle_text_key(name), value, nullptr)), CANTLE_OK);
  cantle_range range{};
  range.table = "orders";
  range.prefix = cantle_text("c/scan/");
  range.limit = 2;
  auto* scanner = cantle_scanner_open(client, &range, nullptr);
  size_t records = 0;
  for (bool more = true; more;) {
    auto* future = cantle_scanner_next(scanner);
    const auto* result = cantle_future_wait(future, CANTLE_FOREVER);
    EXPECT_EQ(result->code, CANTLE_OK);
    records += result->record_count;
    more = result->number != 0;
    cantle_future_free(future);
  }
  EXPECT_EQ(records, 2U);
  cantle_scanner_free(scanner);

  range.consistent = true;
  scanner = cantle_scanner_open(client, &range, nullptr);
  auto* pending = cantle_scanner_next(scanner);
  cantle_scanner_free(scanner);
  const auto code = code_of(pending);
  EXPECT_TRUE(code == CANTLE_CANCELLED || code == CANTLE_OK) << code;

  range.cursor = value;
  scanner = cantle_scanner_open(client, &range, nullptr);
  EXPECT_EQ(code_of(cantle_scanner_next(scanner)), CANTLE_INVALID);
  cantle_scanner_free(scanner);
}

TEST_F(CInterface, an_option_is_never_ignored) {
  const std::vector<std::function<void(cantle_options&)>> changes{
      [](auto& o) { o.ttl_ms = 1; },         [](auto& o) { o.timeout_ms = -1; }, [](auto& o) { o.level = 7; },
      [](auto& o) { o.expect = 1; },         [](auto& o) { o.keep_ttl = true; }, [](auto& o) { o.dry_run = true; },
      [](auto& o) { o.expected = {"v", 1}; }};
  for (const auto& change : changes) {
    cantle_options options{};
    change(options);
    EXPECT_EQ(code_of(cantle_get(client, "orders", key, &options)), CANTLE_INVALID);
  }
}

// Calls `request` as a program would that was compiled with one more field in `Options`.
template <class Options, class Request>
void check_option_sizes(const Options& options, const Request& request) {
  struct {
    Options known;
    uint64_t added;
  } later{options, 0};
  const auto with_size = [&](size_t size) {
    later.known.size = size;
    return request(&later.known);
  };
  for (const size_t size : {size_t{0}, sizeof options, sizeof later}) EXPECT_EQ(with_size(size), CANTLE_OK) << size;
  for (const size_t size : {size_t{1}, sizeof options - 1, size_t{4097}, SIZE_MAX})
    EXPECT_EQ(with_size(size), CANTLE_INVALID) << size;
  later.added = uint64_t{1} << 63;
  EXPECT_EQ(with_size(sizeof later), CANTLE_INVALID);
  for (const size_t size : {size_t{0}, sizeof options}) EXPECT_EQ(with_size(size), CANTLE_OK) << size;
}

TEST_F(CInterface, options_of_a_later_release_are_accepted_unless_they_set_an_unknown_field) {
  cantle_client_options client_options{};
  client_options.endpoints = getenv("ENDPOINTS");
  check_option_sizes(client_options, [](const auto* options) {
    auto* opened = cantle_open(options);
    const auto code = cantle_open_error(opened, nullptr);
    code_of(cantle_close(opened));
    cantle_client_free(opened);
    return code;
  });
  check_option_sizes(cantle_table_options{},
                     [&](const auto* options) { return code_of(cantle_create_table(client, "orders", options)); });
  check_option_sizes(cantle_options{}, [&](const auto* options) {
    return code_of(cantle_put(client, "orders", cantle_text_key("c/sized"), value, options));
  });
  check_option_sizes(cantle_request{}, [&](const auto* request) { return code_of(cantle_execute(client, request)); });
  check_option_sizes(cantle_watch_options{}, [&](const auto* options) {
    auto* watch = cantle_watch_open(client, "orders", options);
    const auto code = code_of(cantle_watch_next(watch, 0));
    cantle_watch_free(watch);
    return code;
  });
  check_option_sizes(cantle_lock_options{}, [&](const auto* options) {
    auto* lock = cantle_lock_new(client, "orders", cantle_text_key("c/sized-lock"), options);
    const auto code = code_of(cantle_lock_acquire(lock, CANTLE_FOREVER));
    code_of(cantle_lock_release(lock));
    cantle_lock_free(lock);
    return code;
  });
}

TEST_F(CInterface, a_refused_operation_prevents_the_commit) {
  const auto put = op(CANTLE_OP_PUT, "c/refused"), get = op(CANTLE_OP_GET, "c/key"), unknown = op(99, "c/key");
  for (const auto* bad : {&get, &unknown, static_cast<const cantle_op*>(nullptr)}) {
    auto* txn = cantle_txn_begin(client, 0);
    EXPECT_EQ(cantle_txn_add(txn, &put), CANTLE_OK);
    EXPECT_EQ(code_of(cantle_txn_error(txn)), CANTLE_OK);
    EXPECT_EQ(cantle_txn_add(txn, bad), CANTLE_INVALID);
    EXPECT_EQ(code_of(cantle_txn_error(txn)), CANTLE_INVALID);
    EXPECT_EQ(code_of(cantle_txn_commit(txn)), CANTLE_INVALID);
    EXPECT_EQ(code_of(cantle_txn_commit(txn)), CANTLE_INVALID);
    cantle_txn_free(txn);
  }
  EXPECT_EQ(code_of(cantle_get(client, "orders", put.key, nullptr)), CANTLE_NOT_FOUND);
}

TEST_F(CInterface, a_rollback_undoes_later_writes_but_no_pending_read_of_them) {
  const auto get = op(CANTLE_OP_GET, "c/saved"), append = op(CANTLE_OP_APPEND, "c/saved", "x");
  auto* txn = cantle_txn_begin(client, 0);
  for (int i = 0; i < 3; i++) {
    EXPECT_EQ(cantle_txn_savepoint(txn), CANTLE_OK);
    cantle_txn_add(txn, &append);
  }
  auto* before = cantle_txn_read(txn, &get, 1);
  EXPECT_EQ(cantle_txn_release(txn), CANTLE_OK);
  EXPECT_EQ(cantle_txn_rollback(txn), CANTLE_OK);
  EXPECT_EQ(code_of(cantle_txn_commit(txn)), CANTLE_OK);
  cantle_txn_free(txn);
  auto* after = cantle_get(client, "orders", get.key, nullptr);
  EXPECT_STREQ(cantle_future_wait(before, CANTLE_FOREVER)->records[0].value.data, "xxx");
  EXPECT_STREQ(cantle_future_wait(after, CANTLE_FOREVER)->records[0].value.data, "x");
  cantle_future_free(before);
  cantle_future_free(after);

  txn = cantle_txn_begin(client, 0);
  EXPECT_EQ(cantle_txn_rollback(txn), CANTLE_INVALID);
  EXPECT_EQ(code_of(cantle_txn_commit(txn)), CANTLE_INVALID);
  cantle_txn_free(txn);
}

TEST_F(CInterface, transaction_calls_apply_in_order_without_waiting) {
  const auto get = op(CANTLE_OP_GET, "c/ordered"), append = op(CANTLE_OP_APPEND, "c/ordered", "x");
  auto* txn = cantle_txn_begin(client, 0);
  std::vector<cantle_future*> reads;
  for (int i = 0; i < 50; i++) {
    reads.push_back(cantle_txn_read(txn, &get, 1));
    cantle_txn_add(txn, &append);
  }
  auto* commit = cantle_txn_commit(txn);
  cantle_txn_free(txn);
  for (size_t i = 0; i < reads.size(); i++) {
    EXPECT_EQ(cantle_future_wait(reads[i], CANTLE_FOREVER)->records[0].value.size, i);
    cantle_future_free(reads[i]);
  }
  EXPECT_EQ(code_of(commit), CANTLE_OK);
}

TEST_F(CInterface, a_queue_is_readable_while_it_has_tags) {
  auto* queue = cantle_queue_new();
  pollfd readable{cantle_queue_fd(queue), POLLIN, 0};
  std::vector<cantle_future*> futures;
  for (uint64_t tag = 0; tag < 100; tag++) {
    futures.push_back(cantle_put(client, tag % 10 == 0 ? nullptr : "orders", key, value, nullptr));
    ASSERT_EQ(cantle_queue_add(queue, futures.back(), tag), CANTLE_OK);
  }
  for (std::set<uint64_t> seen; seen.size() < futures.size();) {
    ASSERT_EQ(poll(&readable, 1, 60000), 1);
    uint64_t tag = 0;
    ASSERT_EQ(cantle_queue_take(queue, &tag, 1), 1U);
    ASSERT_TRUE(seen.insert(tag).second);
    EXPECT_NE(cantle_future_wait(futures.at(tag), 0), nullptr);
    cantle_future_free(futures[tag]);
  }
  EXPECT_EQ(poll(&readable, 1, 0), 0);
  cantle_queue_free(queue);
}

// AddressSanitizer checks most of this.
TEST_F(CInterface, handles_can_be_freed_in_any_order_while_requests_are_pending) {
  const auto get = op(CANTLE_OP_GET, "c/key");
  // In the second half of the seeds, the lock is busy, so a client can close while it is polling.
  auto* rival = cantle_lock_new(client, "orders", cantle_text_key("c/lock"), nullptr);
  for (unsigned seed = 0; seed < 600; seed++) {
    if (seed == 300) {
      ASSERT_EQ(code_of(cantle_lock_acquire(rival, CANTLE_FOREVER)), CANTLE_OK);
    }
    std::mt19937 random(seed);
    auto* own = open_client();
    if (seed % 2 == 0) code_of(cantle_get(own, "orders", key, nullptr));
    auto* txn = cantle_txn_begin(own, 0);
    auto* watch = cantle_watch_open(own, "orders", nullptr);
    auto* lock = cantle_lock_new(own, "orders", cantle_text_key("c/lock"), nullptr);
    auto* queue = cantle_queue_new();
    cantle_future* closed = nullptr;
    std::vector<std::function<void()>> frees{[&] {
                                               closed = cantle_close(own);
                                               cantle_client_free(own);
                                             },
                                             [=] { cantle_txn_free(txn); }, [=] { cantle_watch_free(watch); },
                                             [=] { cantle_lock_free(lock); }, [=] { cantle_queue_free(queue); }};
    for (auto* future :
         {cantle_txn_read(txn, &get, 1), cantle_txn_commit(txn), cantle_watch_next(watch, CANTLE_FOREVER),
          cantle_lock_acquire(lock, CANTLE_FOREVER), cantle_lock_ended(lock)}) {
      cantle_queue_add(queue, future, 0);
      frees.emplace_back([=] { cantle_future_free(future); });
    }
    std::shuffle(frees.begin(), frees.end(), random);
    for (const auto& free_one : frees) {
      usleep(random() % 300);
      free_one();
    }
    ASSERT_EQ(code_of(closed), CANTLE_OK) << "seed " << seed;
  }
  cantle_lock_free(rival);
}

TEST_F(CInterface, a_child_gets_errors_from_inherited_handles) {
  auto* lock = cantle_lock_new(client, "orders", cantle_text_key("c/forked"), nullptr);
  ASSERT_EQ(code_of(cantle_lock_acquire(lock, 0)), CANTLE_OK);
  auto* pending = cantle_lock_ended(lock);
  auto* txn = cantle_txn_begin(client, 0);
  if (fork() == 0) {
    alarm(60);
    bool refused = !cantle_lock_held(lock);
    for (auto* future : {pending, cantle_connect(client), cantle_txn_commit(txn), cantle_lock_release(lock)})
      refused = code_of(future) == CANTLE_CANCELLED && refused;
    cantle_lock_free(lock);
    cantle_txn_free(txn);
    cantle_client_free(client);
    _exit(refused ? 0 : 1);
  }
  int status = -1;
  wait(&status);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(code_of(cantle_lock_release(lock)), CANTLE_OK);
  EXPECT_EQ(code_of(pending), CANTLE_OK);
  cantle_txn_free(txn);
  cantle_lock_free(lock);
}

}  // namespace
