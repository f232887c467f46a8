#include <strings.h>

#include "cmd/partc/formats/format.h"
#include "lib/daemon/text_input.h"

namespace cantle::client {
namespace {

bool same_word(std::string_view a, std::string_view b) {
  return a.size() == b.size() && ::strncasecmp(a.data(), b.data(), a.size()) == 0;
}

class Deb822Parser final : public Parser {
 public:
  Deb822Parser(const ParserOptions& options, Sink sink)
      : Parser(std::move(sink), options), key_field_(options.key_field.empty() ? "Package" : options.key_field) {}

 private:
  void line(std::string_view text, bool ended) override {
    if (daemon::trim_blanks(text).empty()) return end_stanza();
    if (bytes_ == 0) begins_ = line_number();
    // An overlong stanza is remembered only as such: it will be rejected, whatever else it says.
    if (bytes_ <= model::kValueMax) stanza_.append(text).append(ended ? "\n" : "");
    bytes_ += text.size() + (ended ? 1 : 0);
    look_for_key(text);
  }
  void long_line(uint64_t at, std::string) override {
    if (bytes_ == 0) begins_ = at;
    bytes_ += kLineMax;
  }
  void end() override { end_stanza(); }

  void look_for_key(std::string_view text) {
    if (text.front() == ' ' || text.front() == '\t' || text.front() == '#') return;
    const size_t colon = text.find(':');
    if (colon == std::string_view::npos || !same_word(text.substr(0, colon), key_field_)) return;
    if (!key_.empty() && second_key_ == 0) second_key_ = line_number();
    key_ = daemon::trim_blanks(text.substr(colon + 1));
  }

  void end_stanza() {
    if (bytes_ == 0) return;
    if (second_key_ != 0) {
      reject(second_key_, "second " + key_field_ + " field in one stanza; separate stanzas with a blank line");
    } else if (bytes_ > model::kValueMax) {
      reject(begins_, "the stanza exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
    } else if (key_.empty()) {
      reject(begins_, "the stanza has no field " + key_field_ + "; check --key-field and --format");
    } else {
      emit({.key = std::move(key_), .value = std::move(stanza_), .line = begins_});
    }
    key_.clear();
    stanza_.clear();
    bytes_ = second_key_ = 0;
  }

  const std::string key_field_;
  std::string stanza_, key_;
  size_t bytes_ = 0;
  uint64_t begins_ = 0, second_key_ = 0;  // line numbers
};

}  // namespace

std::unique_ptr<Parser> detail::deb822_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<Deb822Parser>(options, std::move(sink));
}

}  // namespace cantle::client
