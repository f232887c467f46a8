// Direct: records read from a data directory of this host, without a server.
#pragma once

#include <memory>
#include <string>

#include "lib/control/partc/tool.h"
#include "lib/common/model/messages/client_messages.h"
#include "lib/common/model/key_mapping.h"

namespace cantle::store {
class DirectReader;
struct Tenure;
}  // namespace cantle::store

namespace cantle::partc {

class Direct {
 public:
  struct Options {
    bool obsolete_ok;  // also read quorum replicas that have left the map
    bool index_only;   // also read replicas whose index lacks records
  };
  // Which table is meant is asked of the cluster once.
  static base::Result<std::unique_ptr<Direct>> open(Tool& tool, const std::string& table, const std::string& data_dir,
                                                    const Options& options);
  ~Direct();

  // not_found: no such record; unavailable: this directory does not hold the key's partition.
  base::Result<model::GetReply> get(const std::string& key);
  // Views end with the next call; null: not there. For measuring.
  base::Result<bool> peek(const std::string& key);
  base::Status refresh();
  // One page, as Client::scan gives it.
  base::Result<model::ScanReply> scan(model::ScanRequest request);

 private:
  Direct();
  base::Status check_current(const store::Tenure& replica) const;
  std::unique_ptr<store::DirectReader> reader_;
  client::MapPtr map_;
  model::TableUuid table_;
  const model::KeyMapping* mapping_ = nullptr;
  Options options_{};
  bool guarded_ = false;  // refuse encoded Redis values, as a server does
  bool hides_reserved_ = false;
};

}  // namespace cantle::partc
