// Copier: reads key ranges from the trash, one page at a time.
#pragma once

#include <string>
#include <vector>

#include "cmd/zkctl/tool.h"
#include "cmd/zkctl/undrop/sources.h"
#include "cmd/zkctl/undrop/unfinished.h"
#include "lib/client/client.h"
#include "lib/common/model/key_mapping.h"
#include "lib/control/copy/record_stream.h"

namespace cantle::zkctl::undrop {

class Copier {
 public:
  // `dropped` has the name, UUID, keyspace and options of the dropped table. `timeout` applies to each request.
  Copier(Tool& tool, client::Client& client, const model::Metadata& dropped, base::Duration timeout)
      : tool_(tool), client_(client), dropped_(dropped), timeout_(timeout) {}

  // Adds the range's locks and decisions.
  base::Status read_entries(const Range& range, std::vector<TrashedEntry>& entries);
  // Passes the live records to `sink`.
  base::Status copy(Range range, const client::RecordSink& sink);

 private:
  base::Result<model::TrashReadReply> read(const Source& source, model::TrashReadRequest request);
  base::Status entries_of(const Source& source, const model::Interval& interval, std::vector<TrashedEntry>& entries);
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
};

}  // namespace cantle::zkctl::undrop
