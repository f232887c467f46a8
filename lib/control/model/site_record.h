// The keys of the record that zkctl deploy keeps in the coordination service.
#pragma once

namespace cantle::deploy {

// The record is the value of this directory, because older releases report an unknown znode as damage.
constexpr const char* kSiteRecordPath = "nodes/info";

constexpr const char* kRevisionKey = "site-revision";
constexpr const char* kSkippedKey = "skipped-hosts";    // comma-separated
constexpr const char* kClosedWord = "ensemble-closed";  // to writes from anonymous clients

}  // namespace cantle::deploy
