#include "lib/common/wire/request_peek.h"

#include <gtest/gtest.h>

#include "lib/common/model/messages/txn_messages.h"
#include "lib/common/wire/client_request.h"
#include "lib/common/wire/codec.h"

namespace cantle::wire {

TEST(RequestPeek, reads_the_table_and_shortens_the_deadline) {
  model::PutRequest request;
  request.table = "t";
  request.key = "k";
  request.deadline_ms = 2000;
  request.ttl_ms = 7;
  auto params = encode(request);
  EXPECT_EQ(peek_table(params), "t");
  EXPECT_EQ(base::to_ms(peek_deadline(params)), 2000);
  replace_deadline(params, std::chrono::microseconds(10));
  EXPECT_EQ(decode_put(params).value().deadline_ms, 1U);
  EXPECT_EQ(decode_put(params).value().ttl_ms, 7U);

  model::TxnRequest txn;
  EXPECT_EQ(peek_txn_table(encode(txn)), "");
  txn.ops = {{.table = "a"}, {.table = "b"}};
  EXPECT_EQ(peek_txn_table(encode(txn)), "a");
  EXPECT_EQ(base::to_ms(peek_deadline(encode(txn))), model::kDeadlineDefaultMs);
}

}  // namespace cantle::wire
