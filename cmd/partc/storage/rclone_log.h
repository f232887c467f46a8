// Turns rclone's standard error into the text of an error.
#pragma once

#include <string>
#include <string_view>

namespace cantle::storage {

// The last message of rclone's log, without the parts of URLs that can hold credentials.
std::string rclone_message(std::string_view log);

}  // namespace cantle::storage
