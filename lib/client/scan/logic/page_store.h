// PageStore: holds the pages that a scan has read ahead, outside its memory.
#pragma once

#include <functional>

#include "lib/common/model/messages/client_messages.h"

namespace cantle::client {

class PageStore {
 public:
  // Reads a page back. Destroying it frees the page.
  using Load = std::function<base::Result<model::ScanReply>()>;

  virtual ~PageStore() = default;
  // Whether reading further ahead is worth the cost of storing pages.
  virtual bool wanted() const = 0;
  // Null if there is no room.
  virtual Load save(const model::ScanReply& page) = 0;
};

}  // namespace cantle::client
