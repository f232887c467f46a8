// Poll: sends requests to many servers at once, so that any number of hung servers costs one timeout.
//
//   Poll poll(tool, timeout);
//   poll.ask(node, "status", "", replies);  // `replies` must outlive the poll
//   poll.wait();
#pragma once

#include <functional>
#include <list>
#include <map>
#include <string>

#include "cmd/zkctl/tool.h"
#include "lib/common/rpc/peer.h"
#include "lib/common/rpc/typed.h"
#include "lib/common/wire/codec.h"

namespace cantle::zkctl {

class Poll {
 public:
  Poll(Tool& tool, base::Duration timeout) : tool_(tool), timeout_(timeout), connected_(tool.servers()) {}

  // `node` must be live.
  template <class Reply>
  void ask(const NodeEntry& node, std::string_view method, const std::string& params,
           std::map<model::ServerId, base::Result<Reply>>& replies) {
    auto& result = replies.emplace(node.id, base::fail(base::Code::unavailable, "timed out")).first->second;
    const auto address = client::ServerEntry{.id = node.id, .active = *node.active}.address();
    if (!connected_ || !address) {
      result = base::fail(connected_ ? address.error() : connected_.error());
      return;
    }
    ++pending_;
    peers_.emplace_back(tool_.loop(), *address, rpc::PeerOptions{.identity = tool_.identity()})
        .call(method, params, timeout_, [this, &result](const base::Result<std::string_view>& reply) {
          result = reply ? wire::decode<Reply>(*reply) : base::fail(reply.error());
          --pending_;
        });
  }

  template <class Request, class Reply>
  void ask(const NodeEntry& node, const model::Method<Request, Reply>& method,
           const std::type_identity_t<Request>& request, std::map<model::ServerId, base::Result<Reply>>& replies) {
    ask(node, method.name(), rpc::encode_message(request), replies);
  }

  void wait(const std::function<bool()>& stop = nullptr) {
    tool_.loop().run_for(timeout_ + std::chrono::seconds(1), [&] { return pending_ == 0 || (stop && stop()); });
  }

 private:
  Tool& tool_;
  base::Duration timeout_;
  base::Result<client::Servers*> connected_;  // connecting also loads the tool's identity
  size_t pending_ = 0;
  std::list<rpc::Peer> peers_;
};

}  // namespace cantle::zkctl
