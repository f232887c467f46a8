#include "lib/client/json/txn_json.h"

#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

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
  };
  for (const auto& [line, problem] : cases) {
    const auto input = parse_txn_json("{\"delete\": {\"table\": \"t\", \"key\": \"k\"}}\n" + line, "");
    ASSERT_FALSE(input) << line;
    EXPECT_TRUE(input.error().text.starts_with("line 2: ")) << input.error().text;
    EXPECT_NE(input.error().text.find(problem), std::string::npos) << input.error().text;
  }
}

TEST(TxnJson, reports_a_failed_check_with_or_without_its_details) {
  const auto input = parse_txn_json(R"([{"check": {"table": "t", "key": "k", "present": true}}])", "");
  ASSERT_TRUE(input);
  EXPECT_EQ(txn_result_json(*input, {.failed = 0, .current = model::TxnValue()}),
            R"({"committed":false,"repeat":false,"code":"CONDITION_FAILED","error":"element 1: the check of table t, )"
            R"(key k failed: the key does not exist; nothing was applied","failed":0,)"
            R"("current":{"table":"t","key":"k","found":false}})");
  EXPECT_EQ(txn_result_json(*input, {.repeat = true}),
            R"({"committed":false,"repeat":true,"code":"CONDITION_FAILED",)"
            R"("error":"a check failed in an earlier attempt of this request; nothing was applied"})");
}

}  // namespace
}  // namespace cantle::client
