// The reasons why an instant lacks a table, or has an older state of it. Segments store them, and commands print them.
#pragma once

namespace cantle::backup::omission {

constexpr const char* kRestoring = "restoring";
constexpr const char* kCopying = "copying";
constexpr const char* kFailed = "failed";  // its copy failed

// Only in mirrors.
constexpr const char* kPush = "push";
constexpr const char* kUnselected = "unselected";
constexpr const char* kStandby = "standby";  // fenced in the primary
constexpr const char* kDropped = "dropped";
constexpr const char* kOpened = "opened";    // the standby's table was opened to clients
constexpr const char* kForeign = "foreign";  // the standby has another table of this name
constexpr const char* kTimeline = "timeline";
constexpr const char* kRecreated = "recreated";
constexpr const char* kVanished = "vanished";  // missing in the primary, but never dropped

}  // namespace cantle::backup::omission
