// A batch in which some records have the version that their key must still have. It runs as a transaction, so it needs
// a quorum table, its keys may be in any partitions, and it returns no new versions.
#pragma once

#include <cstddef>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lib/client/client.h"

namespace cantle::client {

using ExpectedVersions = std::map<size_t, model::Version>;  // by the index of the operation

// Parses the `version` of an input record. The error text is a whole message.
base::Result<model::Version> parse_expected_version(std::string_view text);

// condition_failed: a key is absent or has another version, and nothing was applied. `done` gets true if an earlier
// request with the same sequence number was applied.
void checked_batch(Client& client, const std::string& table, std::vector<model::BatchOp> ops,
                   const ExpectedVersions& versions, const WriteOptions& options, const Done<bool>& done);

}  // namespace cantle::client
