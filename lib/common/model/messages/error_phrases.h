// Errors that released programs, or Redis, distinguish only by their text. These phrases are part of the protocol and
// must stay in the errors. Give a new error a code or a detail instead; make lint refuses other matches of wording.
#pragma once

#include <string_view>

namespace cantle::model::phrase {

// From servers.
constexpr std::string_view kCertificateOnly = "by certificate only";
constexpr std::string_view kNoSpace = "no space";
constexpr std::string_view kIndexPrefix = "index: ";

// From gateways. A Redis error has no detail, and clients rely on its released first word.
constexpr std::string_view kDamagedValue = " damaged; restore ";
constexpr std::string_view kSharedPages = " shares its pages ";
constexpr std::string_view kLibraryExists = "already exists";
constexpr std::string_view kNoSuchKey = "ERR no such key";

constexpr bool has(std::string_view text, std::string_view phrase) { return text.find(phrase) != text.npos; }

}  // namespace cantle::model::phrase
