#include "lib/client/json/txn_json.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "lib/client/json/fields.h"
#include "lib/client/scan/logic/instant_cursor.h"

namespace cantle::client {
namespace {

TEST(TxnJson, reads_every_operation) {
  const auto input = parse_txn_json(R"({"check": {"table": "t", "key": "a", "value": {"n": 1}}}

{"put": {"table": "t", "key_b64": "/wA=", "value_b64": "AA==", "ttl": "1m", "keep_ttl": true}}
{"incr": {"table": "t", "key": "n", "by": -9223372036854775808, "ttl": 5}}
{"append": {"table": "t", "key": "l", "value": "x", "expires_ms": 0}}
{"delete": {"table": "s", "key": "p", "point": [1.5, 2]}})",
                                    "");
  ASSERT_TRUE(input) << input.error().text;
  const auto& ops = input->ops;
  EXPECT_EQ(input->places, (std::vector<std::string>{"line 1", "line 3", "line 4", "line 5", "line 6"}));
  EXPECT_EQ(ops[0].expect.value_or(model::Expect()).value, R"({"n": 1})");
  EXPECT_EQ(ops[1].key + ops[1].value, std::string("\xff\0\0", 3));
  EXPECT_EQ(ops[1].ttl_ms, 60000U);
  EXPECT_TRUE(ops[1].keep_ttl);
  EXPECT_EQ(ops[2].by, INT64_MIN);
  EXPECT_EQ(ops[2].ttl_ms, 5000U);
  EXPECT_EQ(ops[3].expires_ms, 0U);
  EXPECT_EQ(model::describe_point_key(ops[4].key), "(1.5,2) p");
  EXPECT_EQ(input->dimensions.at("s"), 2U);
}

TEST(TxnJson, names_the_line_and_the_mistake) {
  const std::vector<std::pair<std::string, std::string>> cases{
      {R"({"put": )", "not JSON"},
      {R"({"table": "t", "key": "k"})", "expected one operation"},
      {R"({"delete": {"table": "t", "key": "k"}},)", "trailing comma at byte 39"},
      {R"({"delete": {"table": "t", "key": "k", }})", "trailing comma at byte 37"},
      {R"({"incr": {"table": "t", "key": "k", "by": 1.0e10}})", "64-bit integer"},
      {R"({"put": "k"})", "expected one operation"},
      {R"({"set": {}})", "unknown operation 'set'"},
      {R"({"delete": {"key": "k"}})", "'table' is missing"},
      {R"({"delete": {"table": "t"}})", "'key' is missing"},
      {R"({"delete": {"table": "t", "key": ""}})", "empty"},
      {R"({"delete": {"table": "t", "key": "k", "key": "l"}})", "'key' is repeated"},
      {R"({"delete": {"table": "t", "key": "k", "point": [1]}})", "or all have none"},
      {R"({"delete": {"table": "t", "key": "k", "ttl": 1}})", "'ttl' is unknown"},
      {R"({"put": {"table": "t", "key": "k"}})", "'value' is missing"},
      {R"({"put": {"table": "t", "key": "k", "value": "v", "version": "1"}})", "'version' is unknown"},
      {R"({"put": {"table": "t", "key": "k", "value": "v", "ttl": null}})", "'ttl' is invalid"},
      {R"({"put": {"table": "t", "key": "k", "value": "v", "ttl": 1, "expires_ms": 0}})", "cannot be combined"},
      {R"({"incr": {"table": "t", "key": "k", "by": 1.5}})", "64-bit integer"},
      {R"({"check": {"table": "t", "key": "k"}})", "exactly one"},
      {R"({"check": {"table": "t", "key": "k", "absent": false}})", "exactly one"},
      {R"({"check": {"table": "t", "key": "k", "absent": true, "value": ""}})", "exactly one"},
      {R"({"check": {"table": "t", "key": "k", "version": null}})", "40 hexadecimal digits"},
      {R"({"check": {"table": "t", "key": "k", "min": 0.5}})", "64-bit integer"},
      {R"({"check": {"table": "t", "key": "k", "min": 2, "max": 1}})", "greater than max"},
      {R"({"check": {"table": "t", "key": "k", "min": 2, "present": true}})", "separate check"},
      {R"({"check": {"unchanged": null}})", "must be a string"},
      {R"({"check": {"unchanged": "null"}})", "invalid stamp"},
      {R"({"get": {"table": "t", "key": "k", "head": -1}})", "not be negative"},
      {R"({"scan": {"table": "t", "key": "k"}})", "'key' is unknown"},
      {R"({"stamp": {"retry": "null"}})", "invalid retry token"},
  };
  for (const auto& [line, problem] : cases) {
    const auto input = parse_txn_json("{\"delete\": {\"table\": \"t\", \"key\": \"k\"}}\n" + line, "");
    ASSERT_FALSE(input) << line;
    EXPECT_TRUE(input.error().text.starts_with("line 2: ")) << input.error().text;
    EXPECT_NE(input.error().text.find(problem), std::string::npos) << input.error().text;
  }
}

TEST(TxnJson, names_an_extra_comma_in_an_array) {
  const auto input = parse_txn_json(R"([{"get": {"table": "t", "key": "k"}}, ])", "");
  ASSERT_FALSE(input);
  EXPECT_EQ(input.error().text, "the JSON array has an extra comma after element 1; remove it");
}

TEST(TxnJson, accepts_integers_with_a_zero_fraction) {
  const auto input = parse_txn_json(R"({"check": {"table": "t", "key": "k", "min": 0.0, "max": 9007199254740993.00}}
{"incr": {"table": "t", "key": "k", "by": -10.0, "expires_ms": 1900000000000.0}})",
                                    "");
  ASSERT_TRUE(input) << input.error().text;
  EXPECT_EQ(input->ops[0].min, 0);
  EXPECT_EQ(input->ops[0].max, 9007199254740993);
  EXPECT_EQ(input->ops[1].by, -10);
  EXPECT_EQ(input->ops[1].expires_ms, 1900000000000U);
}

TEST(TxnJson, reports_a_failed_check_with_or_without_its_details) {
  const auto input = parse_txn_json(R"([{"check": {"table": "t", "key": "k", "present": true}}])", "");
  ASSERT_TRUE(input);
  EXPECT_EQ(txn_outcome_json(*input, {.reply = {.failed = 0, .current = model::TxnValue()}}),
            R"({"committed":false,"repeat":false,"code":"CONDITION_FAILED","error":"element 1: the check of table t, )"
            R"(key k failed: the key does not exist; nothing was applied","failed":0,)"
            R"("current":{"table":"t","key":"k","found":false}})");
  EXPECT_EQ(txn_outcome_json(*input, {.reply = {.repeat = true}}),
            R"({"committed":false,"repeat":true,"code":"CONDITION_FAILED",)"
            R"("error":"a check failed in an earlier attempt of this request; nothing was applied"})");
}

TEST(TxnJson, does_not_store_indentation) {
  const std::string put = R"({
    "put": {"table": "t", "key": "k", "value": {
      "a b": [1, "}\" ,"]
    }}
  })",
                    array = "[" + put + "]";
  for (const auto& text : {put + "\n" + put, "[" + put + "," + put + "]", array + "\n" + array}) {
    const auto input = parse_txn_json(text, "", ArraySpace::drop);
    ASSERT_TRUE(input) << input.error().text;
    EXPECT_EQ(input->ops.at(1).value, R"({"a b":[1,"}\" ,"]})");
    EXPECT_EQ(input->places.at(1), text.starts_with('[') ? "element 2" : "line 6");
  }
  EXPECT_FALSE(parse_txn_json(R"([{"incr": {"table": "t", "key": "k", "by": 1 2}}])", "", ArraySpace::drop));
}

TEST(TxnJson, array_elements_keep_their_white_space_by_default) {
  const auto input = parse_txn_json(R"([ {"put": {"table": "t", "key": "k", "value": {"a": [1, 2]}}} ])", "");
  ASSERT_TRUE(input) << input.error().text;
  EXPECT_EQ(input->ops.at(0).value, R"({"a": [1, 2]})");
}

TEST(TxnJson, a_stamp_is_one_operation_and_cannot_be_truncated) {
  const model::TxnValue state{.found = true, .version = model::quorum_version({1}, {7})};
  const ReadStamp stamp{
      {2, 10, 30, 20, 99}, {check_of_read("t", "a", state), check_of_read("t", "b", state)}, {{"t", 0}}};
  const auto bytes = encode_read_stamp(stamp);
  const auto input = parse_txn_json(R"({"check": {"unchanged": ")" + to_token_text(bytes) + R"("}})", "");
  ASSERT_TRUE(input) << input.error().text;
  EXPECT_EQ(input->contention, stamp.contention);
  EXPECT_EQ(input->ops.at(1).expect.value_or(model::Expect()).version, state.version);
  EXPECT_TRUE(txn_outcome_json(*input, {.reply = {.failed = 1}}).ends_with(R"("failed":0})"));
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(decode_read_stamp(bytes.substr(0, size)));
}

TEST(Contention, reserves_after_two_conflicts_and_keeps_its_age) {
  for (uint64_t seed = 1; seed <= 100; ++seed) {
    base::SeededRandom random(seed);
    Contention contention;
    uint64_t now = 5000, last_id = 0;
    contention.conflict(now, random);
    EXPECT_FALSE(contention.for_read(now));
    for (int run = 0; run < 10; ++run) {
      const auto took = random.below(model::kReservationMaxMs);
      contention = decode_retry_token(encode_retry_token(contention)).value();
      contention.conflict(now += took, random);
      const auto read = contention.for_read(now).value_or(model::Reservation());
      EXPECT_NE(std::exchange(last_id, read.id), read.id);
      EXPECT_EQ(read.started_ms, 5000U);
      EXPECT_GT(read.hold_ms, took);
      EXPECT_LE(read.hold_ms, model::kReservationMaxMs);
      EXPECT_EQ(contention.for_commit(now).value_or(read).hold_ms, 0U);
    }
  }
}

TEST(InstantCursor, selects_the_snapshot_on_the_side_that_is_read_next) {
  const InstantCursor cursor{"position", 7, {{"c", {"p1"}, 1}, {"m", {"p2"}, 2}}};
  EXPECT_EQ(decode_instant_cursor(encode_instant_cursor(cursor)).value(), cursor);
  EXPECT_EQ(snapshot_at(cursor.snapshots, {"m", false})->number, 2U);
  EXPECT_EQ(snapshot_at(cursor.snapshots, {"m", true})->number, 1U);
  EXPECT_EQ(snapshot_at(cursor.snapshots, {"", false})->number, 1U);
  EXPECT_EQ(snapshot_at(cursor.snapshots, {"", true})->number, 2U);
}

}  // namespace
}  // namespace cantle::client
