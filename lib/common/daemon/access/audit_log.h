// AuditLog: appends one JSON object per line to a file, or to stderr if the path is empty.
//
// The file is opened for each entry and gets it in one write, so that processes can share it and rotation needs no
// signal. An entry that cannot be written goes to stderr, whatever the log level.
#pragma once

#include <vector>

#include "lib/common/base/log.h"
#include "lib/common/base/result.h"

namespace cantle::daemon {

class AuditLog {
 public:
  // `source` names the process: "partd p1".
  AuditLog(std::string path, std::string source) : path_(std::move(path)), source_(std::move(source)) {}

  base::Status check_writable() const { return append(""); }
  base::Status write(std::string_view event, const std::vector<base::Field>& fields) const;

 private:
  base::Status append(std::string_view line) const;

  std::string path_, source_;
};

}  // namespace cantle::daemon
