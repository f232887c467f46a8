#include "cmd/partc/arguments.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>
#include <utility>

#include "lib/common/base/bytes.h"
#include "lib/common/base/printable.h"
#include "lib/common/daemon/cli/app.h"
#include "lib/common/daemon/cli/escaped_keys.h"
#include "lib/common/daemon/descriptor.h"
#include "lib/common/daemon/output_stream.h"
#include "lib/common/daemon/text_input.h"
#include "lib/common/wire/client_request.h"

namespace cantle::partc {
namespace {

constexpr size_t kKeyLineMax = 3 * model::kKeyMax;  // every byte as %XX
constexpr size_t kListedKeysMax = 8'000'000;
constexpr size_t kKeyListBytesMax = size_t{256} << 20;

base::Status for_each_listed_key(const KeyListFlags& flags, const std::function<base::Status(std::string)>& each) {
  const auto take = [&](std::string_view text) -> base::Status {
    if (!flags.escaped) cli::note_literal_key(text);
    auto key = flags.escaped ? base::unescape(text) : std::string(text);
    if (!key)
      return base::fail(base::Code::usage,
                        "key " + base::excerpt(text) + ": " + key.error().text + "; write % as %25, or omit --escaped");
    TRY(wire::check_key(*key));
    return each(std::move(*key));
  };
  for (const auto& argument : flags.keys)
    TRY(argument == cli::kStdinArgument ? daemon::read_lines("-", kKeyLineMax, take) : take(argument));
  return base::ok();
}

// A failed command in a pipe usually prints nothing, and storing that would erase the record.
base::Result<std::string> read_nonempty_value(int fd, const std::string& name) {
  TRY_ASSIGN(auto value, daemon::read_fully(fd, name, model::kValueMax));
  if (!value.empty()) return value;
  return base::fail(base::Code::invalid,
                    name + " is empty, so nothing was written; to write an empty value, pass '' as the argument");
}

}  // namespace

base::Result<std::string> read_value(const ValueFlags& flags) {
  if (flags.value == cli::kStdinArgument || flags.value_file == "-") return read_nonempty_value(STDIN_FILENO, "stdin");
  if (flags.value) return *flags.value;
  if (!flags.value_file) return base::fail(base::Code::usage, "a value is required; give it, or use --value-file");
  const int file = ::open(flags.value_file->c_str(), O_RDONLY | O_CLOEXEC);
  // Not not_found: exit status 3 means that the table or key is missing.
  if (file < 0) return base::fail(base::Code::io_error, base::errno_error(*flags.value_file, errno).text);
  auto value = read_nonempty_value(file, *flags.value_file);
  ::close(file);
  return value;
}

base::Result<std::vector<std::string>> read_keys(const KeyListFlags& flags) {
  std::vector<std::string> keys;
  size_t bytes = 0;
  TRY(for_each_listed_key(flags, [&](std::string key) -> base::Status {
    bytes += key.size();
    if (keys.size() == kListedKeysMax || bytes > kKeyListBytesMax)
      return base::fail(base::Code::too_large, "the key list exceeds the limit of " + std::to_string(kListedKeysMax) +
                                                   " keys or " + std::to_string(kKeyListBytesMax) + " bytes; split it");
    keys.push_back(std::move(key));
    return base::ok();
  }));
  return keys;
}

base::Status read_key_chunks(const KeyListFlags& flags,
                             const std::function<base::Status(std::vector<std::string>, bool more)>& each) {
  constexpr size_t kChunkKeys = 10'000;
  std::vector<std::string> keys;
  base::Status taken = base::ok();  // kept apart, so that it is not reported as an error in a line
  const auto read = for_each_listed_key(flags, [&](std::string key) -> base::Status {
    if (keys.size() == kChunkKeys) taken = each(std::exchange(keys, {}), true);
    keys.push_back(std::move(key));
    return daemon::output_closed() ? base::fail(base::Code::cancelled, "stdout is closed") : taken;
  });
  TRY(taken);
  if (daemon::output_closed()) return base::ok();
  TRY(read);
  return each(std::move(keys), false);
}

void print_literal_keys(const Tool& tool, bool* omitted) {
  daemon::print_literal_names([&tool, omitted](std::string_view key) {
    if (std::exchange(*omitted, true)) return;
    tool.report(base::Code::invalid, "-o name omits keys that are not one line of text, such as " + base::escape(key) +
                                         "; add --escaped here and to the command that reads the list");
  });
}

}  // namespace cantle::partc
