// InstantGets: get_many() for a list of any length and size, which the caller takes in pieces of about 8 MiB.
//
// On a quorum table at a linearizable level, all pieces are from one instant. A list that needs several is read from a
// TableSnapshot, so the client's loop must run at least every few seconds.
//
// Ownership: `done` may own this object.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>

#include "lib/client/bulk.h"

namespace cantle::client {

class InstantGets {
 public:
  InstantGets(Client& client, std::string table, const ReadOptions& options);

  // Returns the values of the first keys, at least one if there is any; call it again with the others. `keys` must stay
  // valid until `done`. `more`: further keys will follow these.
  void get(std::span<const std::string> keys, bool more, const Done<Values>& done);
  // As InstantScan::release().
  void release(const std::function<void()>& done);

 private:
  class Reader;
  const std::shared_ptr<Reader> reader_;
};

}  // namespace cantle::client
