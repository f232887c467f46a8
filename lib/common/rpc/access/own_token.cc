#include "lib/common/rpc/access/own_token.h"

#include <atomic>
#include <map>
#include <mutex>
#include <set>

#include "lib/common/io/loop.h"

namespace cantle::rpc {
namespace {

struct TokenWatcher;

struct OwnTokens {
  std::mutex mutex;
  std::string latest;
  std::set<std::string> all;
  std::map<const TokenWatcher*, std::weak_ptr<TokenWatcher>> watchers;
};

// Null in tools and library clients, which then take no lock that a fork could leave held.
std::atomic<OwnTokens*> own_tokens;

struct TokenWatcher {
  TokenWatcher(io::Loop& its_loop, std::function<void()> fn) : loop(its_loop), replaced(std::move(fn)) {}
  TokenWatcher(const TokenWatcher&) = delete;
  TokenWatcher& operator=(const TokenWatcher&) = delete;
  ~TokenWatcher() {
    const std::lock_guard lock(own_tokens.load()->mutex);
    own_tokens.load()->watchers.erase(this);
  }

  io::Loop& loop;
  std::function<void()> replaced;
};

}  // namespace

void set_own_token(const std::string& token) {
  static OwnTokens tokens;
  const std::lock_guard lock(tokens.mutex);
  own_tokens = &tokens;
  tokens.latest = token;
  tokens.all.insert(token);
  for (const auto& entry : tokens.watchers)
    entry.first->loop.post([weak = entry.second] {
      if (const auto watcher = weak.lock()) watcher->replaced();
    });
}

std::optional<std::string> own_token() {
  auto* tokens = own_tokens.load();
  if (tokens == nullptr) return std::nullopt;
  const std::lock_guard lock(tokens->mutex);
  return tokens->latest;
}

bool update_token(Identity& identity) {
  auto* tokens = own_tokens.load();
  if (tokens == nullptr || identity.token_only) return false;
  const std::lock_guard lock(tokens->mutex);
  if (identity.token == tokens->latest || !tokens->all.contains(identity.token)) return false;
  identity.token = tokens->latest;
  return true;
}

std::shared_ptr<void> watch_own_token(io::Loop& loop, std::function<void()> replaced) {
  auto* tokens = own_tokens.load();
  if (tokens == nullptr) return nullptr;
  auto watcher = std::make_shared<TokenWatcher>(loop, std::move(replaced));
  const std::lock_guard lock(tokens->mutex);
  tokens->watchers.emplace(watcher.get(), watcher);
  return watcher;
}

}  // namespace cantle::rpc
