// DamageWatch: keeps the page cache from hiding lost pages. It empties the cache when a recovery starts a timeline,
// and gives it the table's list of damaged keys. It polls in the background, so that no command waits for the list.
#pragma once

#include <utility>

#include "cmd/respgate/tree/page_cache.h"
#include "lib/client/client.h"
#include "lib/common/io/loop.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/common/model/timeline.h"

namespace cantle::respgate {

class DamageWatch {
 public:
  // Call it after each reply, with the client's current map. `cache` must outlive this object.
  // `own_client`, if not null, reads the list.
  void update(client::Client& client, client::Client* own_client, const model::Metadata& map, PageCache& cache) {
    if (const auto timeline = model::timeline_of(map); timeline > timeline_) {
      timeline_ = timeline;
      cache.clear();
    }
    // An idle gateway has not polled, so it may have missed a loss.
    if (const auto now = client.loop().now(); now - std::exchange(last_reply_, now) > kMapAgeMax) cache.clear();
    // Even an empty cache needs the list, because some writes read no page.
    if (client.loop().now() < next_poll_ || model::redis_format(map.options) != model::RedisFormat::paged) return;
    next_poll_ = client.loop().now() + kPollInterval;
    client.refresh_in_background(map.name, kMapAgeMax);
    auto& reader = own_client != nullptr ? *own_client : client;
    reader.get(map.name, std::string(kDamageListKey), {.level = model::Level::linearizable, .timeout = kMapAgeMax},
               lifetime_.guard([&cache](const base::Result<model::GetReply>& list) {
                 if (list)
                   cache.damaged = decode_damage_list(list->value);
                 else if (list.error().code == base::Code::not_found)
                   cache.damaged.clear();
               }));
  }
  // If not, a run must get a reply before it relies on cached pages.
  bool is_current(base::Instant now) const { return now - last_reply_ <= kMapAgeMax; }

 private:
  static constexpr std::chrono::seconds kPollInterval{1}, kMapAgeMax{5};

  model::Timeline timeline_{};
  base::Instant next_poll_{}, last_reply_{};
  base::Lifetime lifetime_;
};

}  // namespace cantle::respgate
