// Target: the table that undrop fills. Until it is complete, zkctl status reports it, and a quorum table refuses other
// writers, whose records the copy could overwrite. Both need cluster format 5.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "cmd/zkctl/tool.h"
#include "lib/client/client.h"
#include "lib/client/copy/batch_writer.h"

namespace cantle::zkctl::undrop {

class Target {
 public:
  Target(Tool& tool, client::Client& client, std::string table, base::Duration timeout)
      : tool_(tool), client_(client), table_(std::move(table)), timeout_(timeout) {}

  base::Status begin();
  // Valid between begin() and complete(). `mapping` is that of the dropped table.
  client::BatchWriter writer(const model::KeyMapping& mapping);
  base::Status complete();

 private:
  base::Status set_marker(std::optional<std::string> value);
  base::Status set_fence(bool closed);

  Tool& tool_;
  client::Client& client_;
  const std::string table_;
  const base::Duration timeout_;
  bool marked_ = false;
  uint64_t fence_ = 0;
};

}  // namespace cantle::zkctl::undrop
