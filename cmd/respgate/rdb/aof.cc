#include "cmd/respgate/rdb/aof.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <map>
#include <utility>

#include "cmd/respgate/protocol/numbers.h"
#include "lib/common/base/printable.h"

namespace cantle::respgate::rdb {

namespace {

constexpr uint64_t kLoggedCommandBytesMax = uint64_t{2} << 30;
constexpr size_t kLogLineBytesMax = 1024;

// A line is pairs of names and values, quoted like an inline command. Empty if it is malformed.
std::map<std::string, std::string> manifest_fields(std::string_view line) {
  Parser parser;
  parser.feed(std::string(line) + '\n');
  const auto words = parser.next().value_or(std::nullopt).value_or(Args());
  std::map<std::string, std::string> fields;
  for (size_t i = 0; i < words.size() && words.size() % 2 == 0; i += 2)
    fields[absl::AsciiStrToLower(words[i])] = words[i + 1];
  return fields;
}

}  // namespace

bool at_commands(Input& in) { return !in.at_end() && (in.peek() == '*' || in.peek() == '#'); }

base::Result<std::optional<Args>> CommandReader::next() {
  while (auto command = read_command()) {
    const auto& name = command->front() = absl::AsciiStrToLower(command->front());
    const bool delimiter = name == "multi" || name == "exec";
    if (delimiter) in_multi_ = name == "multi";
    if (!in_multi_) complete_ = in_.offset();
    if (!delimiter) return command;
  }
  if (in_.ok()) return std::nullopt;
  return base::fail(in_.status().error().code, "command at offset " + std::to_string(start_) + ": " +
                                                   in_.status().error().text + "; check the file with redis-check-aof");
}

std::optional<Args> CommandReader::read_command() {
  while (!in_.at_end() && in_.peek() == '#' && read_line())  // an annotation, such as a timestamp
    if (!in_multi_) complete_ = in_.offset();
  start_ = in_.offset();
  const auto count = read_count('*');
  in_.require(count != 0U, "it is empty");
  if (!count || !in_.ok()) return std::nullopt;
  Args args;
  for (uint64_t bytes = 0; args.size() < *count;) {
    const auto size = read_count('$');
    if (!size) return std::nullopt;
    bytes += sizeof(std::string) + *size;
    if (bytes > kLoggedCommandBytesMax) in_.check(base::fail(base::Code::too_large, "it exceeds 2 GiB"));
    auto& arg = args.emplace_back();
    while (arg.size() < *size + 2) {
      if (in_.at_end()) return std::nullopt;
      arg += in_.some(*size + 2 - arg.size());
    }
    in_.require(arg.ends_with("\r\n"), "an argument does not end with CRLF");
    arg.resize(*size);
  }
  return in_.ok() ? std::optional(std::move(args)) : std::nullopt;
}

std::optional<std::string> CommandReader::read_line() {
  for (std::string line; !in_.at_end();) {
    const auto c = static_cast<char>(in_.byte());
    if (c == '\n') return line;
    if (c != '\r') line += c;
    in_.require(line.size() <= kLogLineBytesMax, "a line exceeds 1024 bytes");
  }
  return std::nullopt;
}

std::optional<uint64_t> CommandReader::read_count(char prefix) {
  if (in_.at_end()) return std::nullopt;
  if (const auto first = in_.bytes(1); first[0] != prefix)
    in_.fail(std::string("expected '") + prefix + "', found " + base::excerpt(first));
  const auto line = read_line();
  if (!line) return std::nullopt;
  if (const auto count = parse_integer(*line); count >= 0) return *count;
  in_.fail("invalid length " + base::excerpt(*line));
  return std::nullopt;
}

base::Result<std::vector<std::string>> parse_manifest(std::string_view text) {
  std::vector<std::string> names;
  bool has_base = false;
  int64_t last_sequence = 0;
  for (size_t at = 0, number = 1; at < text.size(); ++number) {
    const auto line = text.substr(at, text.find('\n', at) - at);
    at += line.size() + 1;
    if (line.starts_with('#') || line.find_first_not_of(" \t\r") == std::string_view::npos) continue;
    const auto invalid = [&](const char* problem) {
      return base::fail(base::Code::invalid,
                        "line " + std::to_string(number) + ", " + base::excerpt(line) + ": " + problem);
    };
    auto fields = manifest_fields(line);
    const auto &name = fields["file"], &type = fields["type"];
    const auto sequence = parse_integer(fields["seq"]);
    if (name.empty() || !sequence || (type != "b" && type != "i" && type != "h"))
      return invalid("expected 'file NAME seq NUMBER type b|i|h'");
    if (std::ranges::any_of(name, [](char c) { return c == '/' || c == '\0'; }))
      return invalid("expected a file name without a directory");
    if (type == "b" && std::exchange(has_base, true)) return invalid("there can be only one base file");
    if (type == "i" && std::exchange(last_sequence, *sequence) >= *sequence)
      return invalid("the sequence numbers must increase");
    if (type != "h") names.insert(type == "b" ? names.begin() : names.end(), name);
  }
  if (names.empty()) return base::fail(base::Code::invalid, "the manifest lists no current file");
  return names;
}

}  // namespace cantle::respgate::rdb
