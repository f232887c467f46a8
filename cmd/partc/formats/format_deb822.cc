#include <strings.h>

#include "cmd/partc/formats/ambiguity.h"
#include "cmd/partc/formats/format.h"
#include "lib/common/base/text.h"

namespace cantle::client {
namespace {

bool same_word(std::string_view a, std::string_view b) {
  return a.size() == b.size() && ::strncasecmp(a.data(), b.data(), a.size()) == 0;
}

class Deb822Parser final : public Parser {
 public:
  Deb822Parser(const ParserOptions& options, Sink sink)
      : Parser(std::move(sink), options), key_fields_(options.more_key_fields), parts_(key_fields_.size() + 1) {
    key_fields_.insert(key_fields_.begin(), options.key_field.empty() ? "Package" : options.key_field);
  }

 private:
  void line(std::string_view text, std::string_view ending) override {
    const bool ended = !ending.empty();
    if (base::trim_blanks(text).empty()) return end_stanza();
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
    for (size_t i = 0; i < key_fields_.size() && colon != std::string_view::npos; ++i) {
      if (!same_word(text.substr(0, colon), key_fields_[i])) continue;
      if (!parts_[i].empty() && second_key_ == 0) {
        second_key_ = line_number();
        repeated_ = i;
      }
      parts_[i] = base::trim_blanks(text.substr(colon + 1));
    }
  }

  void end_stanza() {
    if (bytes_ == 0) return;
    if (second_key_ != 0) {
      reject(second_key_,
             "second " + key_fields_[repeated_] + " field in one stanza; separate stanzas with a blank line");
    } else if (bytes_ > model::kValueMax) {
      reject(begins_, "the stanza exceeds the limit of " + std::to_string(model::kValueMax) + " bytes");
    } else if (parts_.front().empty() && stanza_.contains('\0')) {
      reject(begins_, kHasNul);
    } else if (parts_.front().empty()) {
      reject(begins_, "the stanza has no field " + key_fields_.front() + "; check --key-field and --format");
    } else if (auto key = join_key(options(), parts_); !key) {
      reject(begins_, key.error().text);
    } else {
      emit({.key = std::move(*key), .value = std::move(stanza_), .line = begins_});
    }
    for (auto& part : parts_) part.clear();
    stanza_.clear();
    bytes_ = second_key_ = 0;
  }

  std::vector<std::string> key_fields_, parts_;  // their names, and their contents in this stanza
  std::string stanza_;
  size_t bytes_ = 0, repeated_ = 0;
  uint64_t begins_ = 0, second_key_ = 0;  // line numbers
};

}  // namespace

std::unique_ptr<Parser> detail::deb822_parser(const ParserOptions& options, Sink sink) {
  return std::make_unique<Deb822Parser>(options, std::move(sink));
}

}  // namespace cantle::client
