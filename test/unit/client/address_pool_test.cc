#include "lib/client/endpoints/address_pool.h"

#include "lib/common/io/task_deadline.h"
#include "lib/common/model/messages/unknown_method.h"
#include "test/unit/client/fake_cluster.h"

namespace cantle::client {
namespace {

class AddressPoolTest : public testing::Test {
 protected:
  // p1 answers as a server of another role does.
  AddressPoolTest() {
    cluster.before = [](const std::string& server, std::string_view) {
      return server == "p1" ? base::Error(base::Code::invalid, "unknown method 'get'")
                            : base::Error(base::Code::no_such_table, "no table");
    };
  }
  base::Error ask(const std::vector<std::string>& servers) {
    std::vector<io::Address> addresses;
    addresses.reserve(servers.size());
    for (const auto& name : servers)
      addresses.push_back(io::parse_address("unix:" + cluster.find({name})->active.unix_socket).value());
    AddressPool pool(loop, {});
    pool.assign(addresses);
    const auto accept = [](std::string_view) { return base::ok(); };
    const auto result = io::sync_wait(loop, 20s, pool.ask("get", wire::encode(AnyRequest{}), 10s, accept));
    return result ? base::Error(base::Code::faulted, "it succeeded") : result.error();
  }

  io::Loop loop;
  FakeCluster cluster{loop};
};

TEST_F(AddressPoolTest, a_server_without_the_method_does_not_answer_for_the_others) {
  EXPECT_EQ(ask({"p1", "p2"}).code, base::Code::no_such_table);
  EXPECT_TRUE(model::is_unknown_method(ask({"p1"})));
  cluster.stop("p2");
  EXPECT_EQ(ask({"p1", "p2"}).code, base::Code::unavailable);
}

}  // namespace
}  // namespace cantle::client
