// Turns rclone's standard error into the text of an error.
#pragma once

#include <string>
#include <string_view>

namespace cantle::storage {

// The last message of rclone's log, without the parts of URLs that can hold credentials.
std::string rclone_message(std::string_view log);
// Whether the message says that credentials, permissions or the bucket are wrong, which waiting does not fix.
bool is_refusal(std::string_view message);

}  // namespace cantle::storage
