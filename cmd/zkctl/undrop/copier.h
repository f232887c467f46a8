// Copier: copies key ranges from the trash into a table, one page at a time.
#pragma once

#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"
#include "cmd/zkctl/undrop/sources.h"
#include "cmd/zkctl/undrop/target.h"
#include "lib/client/client.h"
#include "lib/model/key_mapping.h"

namespace cantle::zkctl::undrop {

class Copier {
 public:
  // `dropped` has the name, UUID, keyspace and options of the dropped table. `timeout` applies to each request.
  Copier(Tool& tool, client::Client& client, const model::Metadata& dropped, base::Duration timeout)
      : tool_(tool), client_(client), dropped_(dropped), timeout_(timeout) {}

  base::Result<model::TrashReadReply> read(const Source& source, const model::Interval& interval);
  base::Status copy(Range range, Target& target);
  uint64_t records() const { return records_; }

 private:
  struct Page {
    std::vector<model::TrashReadReply> replies{};
    std::string next{};  // empty: the range is complete
  };
  // Removes the sources that cannot be read from `range`, as long as enough remain.
  base::Result<Page> read_page(Range& range);

  Tool& tool_;
  client::Client& client_;
  const model::Metadata& dropped_;
  const base::Duration timeout_;
  uint64_t records_ = 0;
};

}  // namespace cantle::zkctl::undrop
