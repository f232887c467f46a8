// The names of options in error messages, for each interface. The library shares its messages with the command-line
// tools, and each binding translates them from the interface that it is built on.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace cantle::api {

enum class Interface : uint8_t { tools, cpp, c, python };

// A row has one text for each Interface. The first row that matches is used.
constexpr auto kOptionNames = std::to_array<std::array<std::string_view, 4>>({
    {"peer's --tls-ca", "peer's --tls-ca", "peer's --tls-ca", "peer's --tls-ca"},
    {"--tls-ca", "ClientOptions::tls.ca", "tls_ca", "tls_ca"},
    {"--tls-cert", "ClientOptions::tls.cert", "tls_cert", "tls_cert"},
    {"--tls-key", "ClientOptions::tls.key", "tls_key", "tls_key"},
    {"omit --owner-only and unset", "unset", "unset", "unset"},
    {"use --stored", "use a client from Client::connect_stored()", "use a client with the option stored",
     "use a client with stored=True"},
    {"use 0 for a record", "use kNeverExpires for a record", "use CANTLE_FOREVER for a record",
     "use ttl=math.inf for a record"},
    {"partc batch --per-partition sends", "write_many() sends", "cantle_writer_put() sends", "put_many() sends"},
    {"run the command again", "repeat the call", "repeat the call", "repeat the call"},
    {"call next() again", "call next() again", "call cantle_watch_next() again", "call poll() again"},
    {"give the consumer on_reset", "give the consumer on_reset", "pass this result to cantle_consumer_claim()",
     "give the consumer on_reset"},
});

inline std::string translate_options(std::string_view message, Interface from, Interface to) {
  const auto source = static_cast<size_t>(from), target = static_cast<size_t>(to);
  std::string translated;
  while (!message.empty()) {
    const auto row =
        std::ranges::find_if(kOptionNames, [&](const auto& names) { return message.starts_with(names[source]); });
    const bool found = row != kOptionNames.end();
    translated += found ? (*row)[target] : message.substr(0, 1);
    message.remove_prefix(found ? (*row)[source].size() : 1);
  }
  return translated;
}

}  // namespace cantle::api
