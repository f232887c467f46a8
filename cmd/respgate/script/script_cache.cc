#include "cmd/respgate/script/script_cache.h"

#include <openssl/sha.h>

#include "cmd/respgate/script/script.h"
#include "lib/base/bytes.h"

namespace cantle::respgate {

std::string script_digest(std::string_view source) {
  std::string digest(SHA_DIGEST_LENGTH, '\0');
  SHA1(reinterpret_cast<const unsigned char*>(source.data()), source.size(),
       reinterpret_cast<unsigned char*>(digest.data()));
  return base::to_hex(digest);
}

base::Result<std::string> ScriptCache::add(const std::string& source) {
  auto digest = script_digest(source);
  if (find(digest) != nullptr) return digest;
  TRY(check_script(source));
  scripts_.push_front({digest, source});
  index_[digest] = scripts_.begin();
  for (bytes_ += scripts_.front().bytes(); bytes_ > kScriptCacheBytes; scripts_.pop_back()) {
    bytes_ -= scripts_.back().bytes();
    index_.erase(scripts_.back().digest);
  }
  return digest;
}

const std::string* ScriptCache::find(const std::string& digest) {
  const auto found = index_.find(digest);
  if (found == index_.end()) return nullptr;
  scripts_.splice(scripts_.begin(), scripts_, found->second);
  return &found->second->source;
}

}  // namespace cantle::respgate
