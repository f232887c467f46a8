// Encodes a request with the field table_uuid, so that a server refuses it for another table of the same name.
#pragma once

#include "lib/common/model/ids.h"

namespace cantle::client {

template <class Request>
struct WithTableUuid {
  const Request& request;
  model::TableUuid table_uuid;
  template <class Visitor>
  void each_field(Visitor&& visitor) const {
    request.each_field(visitor);
    visitor("table_uuid", table_uuid);
  }
};

}  // namespace cantle::client
