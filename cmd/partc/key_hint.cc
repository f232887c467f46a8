#include "cmd/partc/key_hint.h"

#include <utility>

#include "cmd/partc/points.h"
#include "lib/client/await.h"

namespace cantle::partc {

void suggest_escaped_if_absent(Tool& tool, client::Client& client, const CommonFlags& flags, cli::KeyLook least) {
  constexpr base::Duration kProbeTimeout = std::chrono::seconds(2);
  auto key = cli::suspect_key().text;
  if (cli::suspect_key().look < least || !add_point(tool, flags, {&key, 1})) return;
  const auto record = client::await<model::GetReply>(tool.loop(), kProbeTimeout + kSlack, [&](auto done) {
    client.get(flags.table, key, {.timeout = kProbeTimeout}, std::move(done));
  });
  // Any other failure is left to the write to report.
  if (!record && record.error().code == base::Code::not_found) suggest_escaped(tool, least);
}

}  // namespace cantle::partc
