// Checks the page structure of an LMDB file (data version 1, 64-bit), which LMDB itself trusts.
//
// Row checksums cannot detect a page that has lost rows, a pointer to an outdated copy of a page, or a live page on the
// free list. Keys and values are not checked here.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "lib/common/base/result.h"

namespace cantle::store {

// Reads the meta pages, the free list and then the trees level by level, until it has read `bytes_max`. `names`: the
// databases that may exist. No process may write to the file meanwhile. corrupt: names the first damaged page.
base::Status audit_lmdb(const std::string& path, std::span<const char* const> names, uint64_t bytes_max);

// Whether the nodes of a branch or leaf page exactly fill its used part, as LMDB always leaves them.
bool lmdb_page_intact(std::string_view page);

}  // namespace cantle::store
