#include "cmd/mdserver/meta/fetch_job.h"

#include <map>
#include <memory>

namespace cantle::meta {

io::Task<FetchedFile> fetch_file(Host& host, std::string table, model::TableUuid uuid, wire::NodeHash root,
                                 std::vector<model::ServerId> from, wire::MetadataFile similar) {
  std::map<wire::NodeHash, std::shared_ptr<const std::string>> here, fetched;
  const wire::NodeLookup lookup = [&](const wire::NodeHash& hash) {
    if (const auto it = fetched.find(hash); it != fetched.end()) return it->second.get();
    auto& slot = here[hash];
    if (!slot && host.files().has_node(hash)) slot = host.files().node(hash);
    return slot.get();
  };
  base::Error last(base::Code::unavailable, "no metadata server to fetch from");
  for (auto server = from.begin();;) {
    CO_TRY_ASSIGN(auto missing, wire::missing_nodes(root, lookup));
    if (missing.empty()) break;
    if (server == from.end()) co_return base::fail(last);
    if (missing.size() > model::kMdFetchNodes) missing.resize(model::kMdFetchNodes);
    model::MdFetch request{table, uuid, {}};
    for (const auto& hash : missing) request.hashes.emplace_back(wire::view(hash));
    auto reply = co_await io::await_result<model::MdFetchReply>(
        [&](auto done) { host.fetch(*server, request, kFetchTimeout, done); });

    const size_t before = fetched.size();
    for (size_t i = 0; reply && i < missing.size() && i < reply->nodes.size(); i++)
      if (auto& bytes = reply->nodes[i]; !bytes.empty() && wire::hash_of_node(bytes) == missing[i])
        fetched[missing[i]] = std::make_shared<const std::string>(std::move(bytes));
    if (fetched.size() > before) continue;
    last = reply ? base::Error(base::Code::unavailable, server->name + " does not have the missing METADATA nodes")
                 : std::move(reply).error().wrap(server->name);
    ++server;
  }
  FetchedFile out;
  CO_TRY_ASSIGN(out.file, wire::decode_metadata(root, lookup, similar.map ? &similar : nullptr));
  for (const auto& [hash, bytes] : fetched) out.nodes.push_back({hash, bytes});
  co_return out;
}

}  // namespace cantle::meta
