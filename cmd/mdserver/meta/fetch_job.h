// fetch_file: brings one METADATA file here from other metadata servers, node by node, each believed under its own
// hash only.
//
// One server after another is asked; what one delivered counts for the next. It gives up when all of them have
// failed. Threads: the loop's. Ownership: the host outlives the task.
#pragma once

#include <string>
#include <vector>

#include "cmd/mdserver/meta/host.h"
#include "lib/common/io/task.h"

namespace cantle::meta {

struct FetchedFile {
  wire::MetadataFile file;
  std::vector<wire::Node> nodes;  // those that were fetched
};

// `similar` may be empty. Otherwise the parts that the two files share are not decoded again.
io::Task<FetchedFile> fetch_file(Host& host, std::string table, model::TableUuid uuid, wire::NodeHash root,
                                 std::vector<model::ServerId> from, wire::MetadataFile similar);

}  // namespace cantle::meta
