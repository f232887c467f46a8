// The decompression step of TextInput, for binary files.
#pragma once

#include "lib/common/daemon/text_input.h"

namespace cantle::daemon {

// Detects and decompresses gzip and zstd. Other data passes unchanged.
TextInput::Source decompressed(TextInput::Source source);

}  // namespace cantle::daemon
