# shellcheck shell=bash
# The release that this tree must serve beside, and roll back to.
export RELEASE_090=f05d089f
export LAST_VERSION=0.9.0 LAST_RELEASE=$RELEASE_090
# The commits of the earlier releases that have no archive in test/fixtures.
export RELEASE_040=54c9351 RELEASE_050=c9be29a RELEASE_060=24149c17 RELEASE_070=740a0fba
