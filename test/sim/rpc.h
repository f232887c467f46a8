// Rpc: a MessagePack-RPC message on the simulated Network. The daemons send and accept only this type, and the answer
// is a std::string with the encoded result.
#pragma once

#include "lib/common/wire/codec.h"
#include "test/sim/network.h"

namespace cantle::sim {

class Socket;

struct Rpc {
  std::string method, params;
  bool notification = false;
  std::weak_ptr<Socket> origin = {};  // empty unless a daemon sent it
  Network::Link* link = nullptr;      // likewise
};

// A daemon opens a connection with this method and then calls "hello". A test server answers both with an empty string.
constexpr std::string_view kConnectMethod = "connect";
inline bool is_handshake(const Rpc& rpc) { return rpc.method == kConnectMethod || rpc.method == "hello"; }

template <class T>
base::Result<T> decode_answer(const Network::Answer& answer) {
  if (!answer) return base::fail(answer.error());
  return wire::decode<T>(std::any_cast<const std::string&>(*answer));
}

}  // namespace cantle::sim
