# cantle. `make help` lists the targets; README.md says the rest.
#
#   SAN=address,undefined | thread    build and test with sanitizers, in a directory of its own
#   DEBUG=1                           unoptimised and quick to compile, in a directory of its own
#   LINE_INFO=-g1                     line numbers in stack traces (run `make clean` first)
#   JOBS=n                            parallel compilers (default: one per core and 2.2 GiB of memory)
#   APT_WAIT=600                      seconds to wait for another apt process
#   UNITY=n                           source files per translation unit (1: compile each file alone)
#   WERROR=1                          treat compiler warnings as errors, as CI does
#   TESTING=1                         with crash points, in a directory of its own
#   PREFIX=/usr/local SYSCONFDIR=/etc LIBDIR=PREFIX/lib PYTHONDIR= DESTDIR=    where `make install` puts things
#   COORD=file|zk KEEP=1              for `make demo`

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
.SUFFIXES:
JOBS ?= $(shell .build/jobs.sh)
# Builds in parallel, after the prerequisites of the calling target have installed the packages.
BUILD = .build/progress.sh $(MAKE) --no-print-directory $(if $(filter -j%,$(MAKEFLAGS)),,-j$(JOBS))

# --- kinds of build ----------------------------------------------------------------------------
SAN ?=
TESTING ?=
comma := ,
KIND := $(if $(SAN),$(subst $(comma),-,$(SAN)),$(if $(DEBUG),debug,release))$(if $(TESTING),-testing)
B := build/$(KIND)
CCACHE := $(shell command -v ccache 2>/dev/null)
# Sources are named relative to this directory: another clone finds what is cached.
export CCACHE_NOHASHDIR := 1
export CCACHE_DEPEND := 1
export CCACHE_SLOPPINESS := pch_defines,time_macros,include_file_mtime,include_file_ctime
CXX := g++
STANDARD := -std=c++23
# Debian 12's Abseil uses uintptr_t without its header, which otherwise comes from the precompiled one.
WITHOUT_PCH := -include stdint.h
# Lint and the fuzzers use clang, with the C++ library of $(CXX).
CLANG_FLAGS = $(STANDARD) $(WITHOUT_PCH) --gcc-install-dir=$(dir $(shell $(CXX) -print-libgcc-file-name))
VERSION := $(shell sed -n 's/.*define CANTLE_VERSION "\(.*\)"/\1/p' lib/common/base/version.h)
# Stack traces always have function names. Line numbers add about 3% to the compile time.
LINE_INFO ?= $(if $(SAN),-g1)
# Code on the data path, other code that runs often, and the rest; see "optimisation" below. Out-of-order processors gain
# little from the last scheduling pass, which takes 2.5% of the compile time.
OPT_FULL := $(if $(DEBUG),-O0,$(if $(SAN)$(TESTING),-Og,-O2 -fno-schedule-insns2))
OPT_LIGHT := $(if $(DEBUG),-O0,$(if $(SAN),-Og,-O1) -Wno-maybe-uninitialized)
OPT_LEAST := $(if $(DEBUG),-O0,-Og -Wno-maybe-uninitialized)
CXXFLAGS := $(STANDARD) -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wno-sign-conversion $(if $(WERROR),-Werror) \
  -Wno-subobject-linkage -pipe -fno-omit-frame-pointer -fstack-protector-strong -pthread -fPIC -fno-semantic-interposition \
  -ffunction-sections
# Debian's Abseil includes <ciso646>, which has a #warning.
CXXFLAGS += -Wno-cpp
# Collecting garbage less often makes g++ faster and does not change its output. The first collection is at 1.5 GiB.
CXXFLAGS += --param=ggc-min-heapsize=1048576 --param=ggc-min-expand=50
export CCACHE_IGNOREOPTIONS := --param=ggc-*
# Huge pages and larger malloc caches make g++ faster.
COMPILER_ENV := GLIBC_TUNABLES=glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000:glibc.malloc.trim_threshold=1073741824
CPPFLAGS := -I. -DMSGPACK_NO_BOOST
LDFLAGS := -pthread -fuse-ld=lld -Wl,--as-needed,--build-id
ABSL_LIBS := $(shell pkg-config --libs absl_btree absl_flat_hash_map absl_time absl_strings 2>/dev/null)
LDLIBS := -luv -llmdb -lzookeeper_st -lssl -lcrypto -lxxhash -lmurmurhash -lcsv -lz -lsystemd -lisal -lzstd -laio -luring -l:libboost_context.a -lprometheus-cpp-core $(ABSL_LIBS)
# In the place of glibc's malloc, but not of a sanitizer's; the simulation has an allocator of its own.
ALLOCATOR := $(if $(SAN),,-Wl$(comma)--no-as-needed -ltcmalloc_minimal -Wl$(comma)--as-needed)
ifneq ($(TESTING),)
CPPFLAGS += -DCANTLE_TESTING
CXXFLAGS += -Wno-maybe-uninitialized
endif
ifneq ($(SAN),)
# Sanitizers cause false warnings in g++; the other builds report the real ones.
CXXFLAGS += -fsanitize=$(SAN) -fno-sanitize-recover=all -w
# Linked in: as shared libraries the two do not share their settings, and what `undefined` finds goes to stderr only.
LDFLAGS += -fsanitize=$(SAN) $(if $(findstring undefined,$(SAN)),-static-libasan -static-libubsan)
# This file replaces mkdir, which a sanitizer calls for its log_path before it can run instrumented code.
$(B)/obj/test/drill/storage_calls.o: private CXXFLAGS += -fno-sanitize=all -fno-threadsafe-statics
endif

# --- what there is -----------------------------------------------------------------------------
# A module is a folder of lib/common, or another folder of lib. Each module, and each program without its main(), has
# one archive. test/lint/layers.sh says which may use which.
MODULES := $(filter-out lib/api lib/common lib/design,$(patsubst %/,%,$(sort $(wildcard lib/*/ lib/common/*/))))
BINARIES := $(notdir $(patsubst %/,%,$(dir $(wildcard cmd/*/main.cc)))) respgate-transfer
# partc, zkctl and respgate execute these for some of their subcommands.
SUBPROGRAMS := partc-backup zkctl-site respgate-transfer
archive = $(1:%=$(B)/obj/%.a)
ALL_ARCHIVES := $(call archive,$(MODULES))
obj = $(patsubst %.cc,$(B)/obj/%.o,$(1))

# The sources of a module are compiled in groups (.build/groups). The files in ALONE are not, because a private name
# collides with a name in another file's header, or they include liburing, whose macros have common names.
UNITY ?= 64
ALONE := lib/common/wire/block.cc lib/control/cluster/op_driver.cc lib/store/disk/live_page.cc \
  lib/store/index/lmdb/read_ring.cc test/unit/partc/write_queue_test.cc \
  $(patsubst %,test/sim/metadata/metadata_%.cc,aging_test scenarios_test test world)
GROUPED := $(sort $(filter-out test/fuzz/% test/tools/% test/bench/interfaces/% lib/api/python/%, \
  $(shell find lib cmd test -mindepth 2 -name '*.cc')))
UNITY_DIR := build/unity$(UNITY)
$(UNITY_DIR)/units.mk: $(GROUPED) $(sort $(dir $(GROUPED))) .build/unity.awk .build/groups Makefile
	@mkdir -p $(@D)
	@awk -v out=$(@D) -v limit=$(UNITY) -v alone='$(ALONE)' -v layout=.build/groups -f .build/unity.awk $(GROUPED) >$@.$$$$ && mv $@.$$$$ $@
include $(UNITY_DIR)/units.mk
# The objects that contain the sources with these patterns, and those of these folders with their subfolders.
objects_of = $(call obj,$(sort $(foreach source,$(filter $(1),$(GROUPED)),$(UNIT_OF_$(source)))))
objects = $(call objects_of,$(1:%=%/%))
MAINS := $(call obj,$(wildcard cmd/*/main.cc cmd/*/*/main.cc))
members = $(filter-out $(MAINS),$(call objects,$(1)))

# --- optimisation ------------------------------------------------------------------------------
# Code off the data path is optimised less, which compiles faster.
LIGHT := $(call members,cmd/mdserver lib/common/coord $(addprefix lib/control/,cluster coord hosts meta task zkctl) test/sim test/drill)
LEAST := $(MAINS) $(call objects,cmd/routegen cmd/splitter cmd/zkctl cmd/zkctl-site cmd/respgate/replay cmd/respgate/transfer test/unit test/conformance)
OPT := $(OPT_FULL)
$(LIGHT): private OPT := $(OPT_LIGHT)
$(LEAST): private OPT := $(OPT_LEAST)
$(call objects,test/sim test/drill): private LINE_INFO := -g1
# Whether g++ sees that msgpack::zone pairs malloc with free depends on what it inlines.
$(call objects,test/unit/wire): private CXXFLAGS += -Wno-mismatched-new-delete
# ASan's checks compile faster as calls than inline.
$(LEAST): private CXXFLAGS += $(if $(findstring address,$(SAN)),--param=asan-instrumentation-with-call-threshold=0)

SCRIPTS := $(notdir $(wildcard cmd/cantle-local))
GATEWAY_PROGRAMS := httpgate respgate respgate-transfer
CORE_PROGRAMS := $(filter-out $(GATEWAY_PROGRAMS),$(BINARIES)) $(SCRIPTS)
UNIT_DIRS := $(sort $(patsubst %/,%,$(dir $(filter test/unit/%,$(GROUPED)))))

.PHONY: all programs deps demo-deps lint-deps clang-deps peers-deps databases-deps queue-deps demo test test-full test-slice release-check test-asan test-tsan lint-base test-build test-san tidy typecheck test-unit test-sim test-conformance test-bats test-faults test-compat test-drill test-queues test-soak test-mutants test-long bench bench-aging bench-interfaces bench-scale bench-peers lint fmt clean help
all: ## build the programs, libcantle and the Python package
	+@$(BUILD) programs
programs: $(addprefix $(B)/bin/,$(BINARIES) $(SCRIPTS))
	@:

help: ## list the targets
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 20

# Debian 12 and 13 have no packages of these releases, so the user installs them.
.PHONY: compiler
compiler:
	@.build/require.sh GCC 16 $(CXX) -dumpversion
# .build/deps.sh lists the packages of each group.
deps: compiler ## install what is needed to build, run and test (apt, as root or through sudo)
	@.build/deps.sh build python run zookeeper test
lint-deps clang-deps peers-deps databases-deps: %-deps: deps
	@.build/deps.sh $*
NODE_DEPS := bullmq@6.9.14 ioredis@6.2.0
queue-deps: deps
	@.build/require.sh Node.js 26 node --version
	@.build/deps.sh queues
	@for p in $(NODE_DEPS); do npm ls --prefix build/node $$p >/dev/null 2>&1 || \
	  npm install --prefix build/node --save-exact --ignore-scripts --no-audit --no-fund $(NODE_DEPS); done

# --- compiling. Outputs are written aside and renamed, so that two makes at once do no harm; the lock has the
# second wait for the first, whose result it then finds in the compiler's cache.
# g++ cannot use a header that was precompiled with -O2 at a lower level, or the reverse, so there are two. One that was
# precompiled with -g1 works for objects with and without line numbers.
PCHS := $(B)/pch/full/common.h.gch $(B)/pch/light/common.h.gch
PCH := $(B)/pch/full/common.h
$(LIGHT) $(LEAST): private PCH := $(B)/pch/light/common.h
$(B)/pch/light/common.h.gch: private OPT := $(OPT_LIGHT)
$(PCHS): .build/common.h | compiler
	@install -D -m 644 $< $(@:.gch=)
	@$(compile) -g1 -x c++-header $(@:.gch=) $(output)
$(B)/obj/%.o: %.cc $(PCHS)
	@mkdir -p $(@D)
	@echo "$${BUILD_DONE:+[$$({ flock 8; echo >&8; wc -l <$$BUILD_DONE; } 8>>$$BUILD_DONE)/$$BUILD_TOTAL]}  CXX   $(patsubst $(UNITY_DIR)/%,% ...,$<)"
	@$(compile) $(LINE_INFO) $(PCH:%=-Winvalid-pch -fpch-preprocess -include %) $< $(output)
compile = exec 9>$@.lock; flock 9; $(COMPILER_ENV) $(CCACHE) $(CXX) $(CPPFLAGS) $(CXXFLAGS) $(OPT) -c
output = -MMD -MP -MT $@ -MF $@.dep -o $@.new && mv $@.dep $(basename $@).d && mv $@.new $@

# .build/groups can remove an object from an archive, which no object's date would show.
define archive_rules
$(1): $(2) .build/groups
	@mkdir -p $$(@D)
	@rm -f $$@.$$$$$$$$ && ar qcs $$@.$$$$$$$$ $$(filter %.o,$$^) && mv $$@.$$$$$$$$ $$@
endef
$(foreach d,$(MODULES) $(BINARIES:%=cmd/%) test/support test/drill, \
  $(eval $(call archive_rules,$(call archive,$(d)),$(call members,$(d)))))

# The linker keeps the first copy of each inline function, so main(), which is optimised least, comes last. lld also
# finds symbols in archives that it has passed.
link = @mkdir -p $(@D); echo "  LINK  $@"; \
  $(CXX) $(LDFLAGS) $(filter-out $(MAINS),$(filter %.o %.a,$^)) $(filter $(MAINS),$^) $(1) $(LDLIBS) -o $@.$$$$ && mv $@.$$$$ $@

define binary_rules
$(B)/bin/$(1): $(2) $(call archive,$(filter-out $(if $(filter $(1),$(GATEWAY_PROGRAMS)),,lib/gateway),$(MODULES)))
	$$(call link,$$(ALLOCATOR))
endef
$(foreach b,$(filter-out respgate%,$(BINARIES)),$(eval $(call binary_rules,$(b),$(call objects,cmd/$(b)))))
# These two share a folder, because an import replays Redis commands through the gateway's command engine.
TRANSFER_OBJECTS := $(call objects,cmd/respgate/transfer cmd/respgate/replay)
$(eval $(call binary_rules,respgate,$(filter-out $(TRANSFER_OBJECTS),$(call objects,cmd/respgate))))
$(eval $(call binary_rules,respgate-transfer,$(call obj,cmd/respgate/transfer/main.cc) $(call archive,cmd/respgate)))
TOOLS := $(addprefix $(B)/bin/,partc partc-backup zkctl zkctl-site)
# Scripts start these tools once per key or table, and tcmalloc clears about 5 MB of memory in every new process.
$(TOOLS): ALLOCATOR :=
# Each shared library delays a program's start. Those that parse outside input, such as OpenSSL, libuv and zlib, stay
# shared so that the system's security updates apply. List the static ones in .build/bundle.sh, for their licences.
ifeq ($(SAN),)
ARCHIVE_DIR := $(dir $(shell $(CXX) -print-file-name=libabsl_base.a))
STATIC_LIBS := $(filter -labsl_%,$(ABSL_LIBS))
prefer_static = $(or $(wildcard $(patsubst -l%,$(ARCHIVE_DIR)lib%.a,$(filter $(STATIC_LIBS),$(1)))),$(1))
# nostart-stop-gc keeps the section that lists the crash points.
$(BINARIES:%=$(B)/bin/%): private LDLIBS := -Wl,--gc-sections,-z,nostart-stop-gc $(foreach l,$(LDLIBS),$(call prefer_static,$(l)))
# The static C++ library brings 13 MB of debug information.
$(TOOLS): private LDLIBS += -static-libstdc++ -static-libgcc $(if $(LINE_INFO),,-Wl$(comma)--strip-debug)
endif
# Lua is static because cmd/respgate/script/string_table.cc replaces one of its internal functions.
RESPGATE_LIBS := -llua5.1-cjson -llua5.1-bitop -l:liblua5.1.a -Wl,--wrap=luaS_newlstr -llzf
$(B)/bin/respgate $(B)/bin/respgate-transfer $(B)/test/unit_respgate $(B)/test/sim $(B)/test/drill: private LDLIBS += $(RESPGATE_LIBS)

# The client library. Raise the number in its name when a change to lib/api/cantle breaks compiled programs.
# It is never unloaded, because the thread of a closed client may still be running.
LIBRARY := libcantle.so.1
LIBRARY_FLAGS := -shared -Wl,-soname,$(LIBRARY),--version-script,lib/api/exports.map,--gc-sections,-z,nodelete $(if $(SAN),,-z defs)
RUNTIME_ADDITIONS := $(call obj,.build/runtime_additions.cc)
$(RUNTIME_ADDITIONS): private PCH :=
$(B)/lib/$(LIBRARY): $(RUNTIME_ADDITIONS) $(call objects,lib/api) $(call archive,lib/client $(filter lib/common/%,$(MODULES))) lib/api/exports.map
	$(call link,$(LIBRARY_FLAGS))
programs: $(B)/lib/$(LIBRARY)
# A jump table in a shared section would keep ZooKeeper's code in the library, which would then load libzookeeper.
$(call objects,lib/common/coord): private CXXFLAGS += -fdata-sections

# cantle-local loads this into ZooKeeper's JVM, so it is never built with a sanitizer.
OWNER_ONLY := $(B)/lib/cantle/libcantle-owner-only.so
$(OWNER_ONLY): cmd/cantle-local/owner_only.cc lib/common/io/socket_owner.h
	@mkdir -p $(@D) && $(CXX) -I. $(STANDARD) -O2 -Wall -Wextra -fno-exceptions -fPIC -shared -Wl,--as-needed,--build-id $< -o $@.$$$$ && mv $@.$$$$ $@

# The installed script is one file: each `source` line of main.sh is replaced by the file that it names.
$(B)/bin/cantle-local: cmd/cantle-local/main.sh $(wildcard cmd/cantle-local/*.sh) | $(OWNER_ONLY)
	@mkdir -p $(@D) && sed -E 's,^source ".*/(.*)"$$,cat $(<D)/\1,e' $< >$@.new && chmod 755 $@.new && mv $@.new $@

# One test program per folder of test/unit, named after it. It links the programs whose headers or rigs it includes.
tested = $(filter $(shell grep -ohP '"(cmd|test/unit)/\K[\w-]+' $(wildcard $(1)/*.cc $(1)/*.h)),$(BINARIES))
define unit_rules
$(B)/test/unit_$(notdir $(1)): $(call objects_of,$(wildcard $(1)/*.cc)) $(ALL_ARCHIVES) $(call archive,test/support $(addprefix cmd/,$(call tested,$(1))))
	$$(call link,-lgtest_main -lgtest)
endef
$(foreach d,$(UNIT_DIRS),$(eval $(call unit_rules,$(d))))
UNIT_TESTS := $(addprefix $(B)/test/unit_,$(notdir $(UNIT_DIRS)))
$(B)/test/unit_base: private LDLIBS += $(ALLOCATOR)

# The simulator runs the real daemons, with test/sim/io in place of lib/common/io and lib/common/coord/open.cc.
$(B)/test/sim: $(call objects,test/sim) $(call objects_of,$(patsubst %,lib/common/io/%.cc,address certificate fiber resolver task tls tls_stream)) \
  $(filter-out %/open.o,$(call objects,lib/common/coord)) $(filter-out $(call archive,lib/common/io lib/common/coord),$(ALL_ARCHIVES)) \
  $(patsubst %,$(B)/obj/test/sim/%_main.o,partc partc-backup zkctl splitter) \
  $(call archive,$(addprefix cmd/,partd replpush mdserver httpgate respgate partc partc-backup routegen splitter zkctl) test/support test/drill)
	$(call link,-lgtest -Wl$(comma)--wrap=clock_gettime$(comma)--wrap=getrandom)
# The simulated drill calls the tools' main functions.
$(B)/obj/test/sim/%_main.o: $(B)/obj/cmd/%/main.o
	@mkdir -p $(@D) && objcopy --redefine-sym main=$(subst -,_,$*)_main $< $@
$(B)/test/drill: $(call objects,test/drill) $(ALL_ARCHIVES) $(call archive,cmd/partc-backup cmd/respgate) | $(B)/test/drill_faults.so $(B)/test/slow_sync.so
	$(call link)
$(B)/test/drill_faults.so: $(call obj,test/drill/storage_calls.cc)
	$(call link,-shared)
$(B)/test/slow_sync.so: test/lib/slow_sync.c
	@mkdir -p $(@D) && gcc -shared -fPIC $< -o $@.$$$$ && mv $@.$$$$ $@
$(B)/test/models: $(call objects,test/models)
	$(call link,-lgtest_main -lgtest)
$(B)/test/conformance: $(call objects,test/conformance) $(ALL_ARCHIVES)
	$(call link,-lgtest)
$(B)/test/bench: $(call objects,test/bench) $(ALL_ARCHIVES) $(call archive,cmd/partd)
	$(call link,$(ALLOCATOR))
# Not among what `make test` builds: it needs packages of its own.
$(B)/test/peers: $(call objects,test/peers) $(call objects_of,test/bench/bench.cc test/bench/local_cluster.cc) $(ALL_ARCHIVES)
	$(call link,-lnghttp2 $(ALLOCATOR))

# --- the demonstration -------------------------------------------------------------------------------
COORD ?= file
KEEP ?= 0
demo-deps: compiler
	@.build/deps.sh build run $(if $(filter zk,$(COORD)),zookeeper)
demo: demo-deps ## the main job, end to end, on this machine (COORD=file|zk, KEEP=1)
	+@$(BUILD) $(addprefix $(B)/bin/,$(filter-out $(SUBPROGRAMS),$(CORE_PROGRAMS)))
	@COORD=$(COORD) KEEP=$(KEEP) CANTLE_BIN=$(CURDIR)/$(B)/bin test/demo/demo.sh

# --- tests. Each ends with one line, N passed, N failed, N skipped; see test/README.md. -----------
# The simulator runs one thread at a time, so ThreadSanitizer can find nothing in it.
TEST_PROGRAMS := $(UNIT_TESTS) $(if $(SAN),,$(B)/test/models) $(if $(filter thread,$(SAN)),,$(B)/test/sim) $(B)/test/conformance
TEST_TOOLS := $(patsubst test/tools/%.cc,$(B)/test/%,$(wildcard test/tools/*.cc))
$(TEST_TOOLS): $(B)/test/%: $(B)/obj/test/tools/%.o $(ALL_ARCHIVES) $(call archive,cmd/partc test/support)
	$(call link)
TEST_TOOLS += $(B)/test/drill

test-build: programs $(TEST_PROGRAMS) $(TEST_TOOLS)
# Seeds of each simulation in `make test` and in `make test-full`.
QUICK_SEEDS := 4
TEST_SEEDS := 100
test: deps ## unit tests, a few seeds of each simulation, and process tests of every program and feature
	+@$(BUILD) test-build
	@test/run.sh $(B) beside=models beside=sim:$(QUICK_SEEDS) beside=conformance unit processes:'!slow,!timed,!full' timed:'!full'
test-full: databases-deps ## the same with more seeds and all process tests but the slow ones
	+@$(BUILD) test-build
	@SUITE_TIMEOUT=7200 test/run.sh $(B) beside=models beside=sim:$(TEST_SEEDS) beside=conformance unit processes:'!slow,!timed' timed
test-slice: databases-deps ## a tenth of the files with full tests, chosen by the commit hash (SLICE=0..9)
	+@$(BUILD) programs $(TEST_TOOLS)
	@SLICE=$(or $(SLICE),$$((16#$$(git rev-parse --short=7 HEAD) % 10))) test/run.sh $(B) processes:'!slow,!timed' timed
RELEASE_STAGES := lint test-full,NO_SKIPS=1 test-compat test-deb test-deb-trixie test-dist test-wheel test-image \
  test-clean-root,DEBIAN=13 test-drill test-soak test-mutants fuzz,FUZZ_SECONDS=60 test-asan test-tsan
release-check: deps ## every check that a release must pass; skips what has passed (needs root; ONLY_FAILED=1)
	+@test/release.sh $(RELEASE_STAGES)
test-asan:
	+@$(MAKE) --no-print-directory test-san SAN=address,undefined
test-tsan:
	+@$(MAKE) --no-print-directory test-san SAN=thread
test-unit: deps ## unit tests alone
	+@$(BUILD) $(UNIT_TESTS)
	@test/run.sh $(B) unit
test-sim: deps ## the simulation (SEEDS=n for more or fewer seeds)
	+@$(BUILD) $(B)/test/sim
	@test/run.sh $(B) sim:$(or $(SEEDS),$(TEST_SEEDS))
test-conformance: deps ## the coordination backends, ZooKeeper among them
	+@$(BUILD) $(B)/test/conformance $(TEST_TOOLS)
	@test/run.sh $(B) conformance
test-bats: deps ## the binaries as an operator meets them
	+@$(BUILD) programs $(TEST_TOOLS)
	@test/run.sh $(B) bats:'!timed' faults:'!slow,!timed' timed
test-compat: deps ## a rolling upgrade from the last release, and its rollback
	+@$(BUILD) programs $(TEST_TOOLS)
	@CANTLE_BIN=$(B)/bin test/compat/run.sh
test-drill: deps ## random operator actions on two real sites (SEEDS=30, DRILL_JOBS=n at a time)
	+@$(BUILD) programs $(B)/test/drill
	@SEEDS=$(or $(SEEDS),30) $(B)/test/drill
test-queues: queue-deps ## a backlog in BullMQ, Sidekiq, Celery and RQ, which it installs (BACKLOG_JOBS=50000)
	+@$(BUILD) programs
	@SUITE_TIMEOUT=14400 test/run.sh $(B) faults:queues
test-soak: queue-deps ## every crash point, the kill loops, and the backlogs of test-queues (BACKLOG_JOBS=12000)
	+@$(BUILD) programs
	+@$(BUILD) TESTING=1 $(addprefix $(B)-testing/bin/,$(CORE_PROGRAMS))
	@NO_SKIPS=1 BACKLOG_JOBS=$(or $(BACKLOG_JOBS),12000) SUITE_TIMEOUT=7200 BATS_TEST_TIMEOUT=1800 test/run.sh $(B) faults:soak
# The patched copy of the tree, and the programs that test/sim/mutants.cc names.
build_mutants = test/mutants/tree.sh apply && $(BUILD) -C build/mutants $(addprefix $(B)/test/,sim $(sort $(shell grep -oE '\bunit_[a-z]+:' test/sim/mutants.cc | tr -d :)))
test-mutants: deps ## check that the tests catch every deliberate bug in test/mutants
	+@$(build_mutants)
	@SUITE_TIMEOUT=14400 test/run.sh build/mutants/$(B) mutants
test-long: queue-deps ## the long tests: many seeds, mutants, sanitizers, faults
	+@$(BUILD) test-build
	+@$(BUILD) TESTING=1 programs
	+@$(build_mutants)
	@$(build_san)
	@SUITE_TIMEOUT=14400 BATS_TEST_TIMEOUT=1800 test/run.sh $(B) models:long sim:100000 large bats:slow faults:slow \
	  build/mutants/$(B) mutants $(SAN_SUITES)
test-san: deps ## what is run with sanitizers, with both sorts of them (SAN=thread: with one)
	@$(build_san)
	@SUITE_TIMEOUT=14400 BATS_TEST_TIMEOUT=1800 TEST_JOBS=$(JOBS) test/run.sh $(SAN_SUITES)
# The sanitizer builds, and the suites that run with each.
SANS := $(or $(SAN),address$(comma)undefined thread)
SAN_SEEDS := $(QUICK_SEEDS)
test-long: SAN_SEEDS := $(TEST_SEEDS)
build_san = for san in $(SANS); do $(BUILD) SAN=$$san test-build; done
SAN_SUITES = $(foreach san,$(SANS),build/$(subst $(comma),-,$(san)) $(if $(filter thread,$(san)),,beside=sim:$(SAN_SEEDS)) beside=unit conformance 'bats:san,!timed' timed:san)
bench: peers-deps ## the figures, as ratios in one run
	+@$(BUILD) programs $(B)/test/bench
	@status=0; $(B)/test/bench || status=$$?; for script in beyond_memory recovery remote_storage overload; do \
	  CANTLE_BIN=$(B)/bin test/bench/$$script.sh || status=$$?; done; exit $$status
bench-aging: deps ## compare an aged cluster with a new one; takes SCALE, PARTS and AGING_DIR
	+@$(BUILD) programs
	@CANTLE_BIN=$(B)/bin test/bench/aging/run.py
bench-interfaces: peers-deps ## compare every feature and interface with Valkey or etcd; takes ARGS, such as ARGS=--help
	+@$(BUILD) programs
	@CANTLE_BIN=$(B)/bin test/bench/interfaces/run.py $(ARGS)
bench-scale: deps ## compare one table on 3, 6 and 12 servers with equal CPU quotas (needs root)
	+@$(BUILD) programs
	@CANTLE_BIN=$(B)/bin test/bench/scale/run.py
bench-peers: peers-deps queue-deps ## compare with etcd and Redis, which it installs, and with Valkey and Kvrocks if they are on PATH
	+@$(BUILD) programs $(B)/test/peers
	@export CANTLE_BIN=$(B)/bin; status=0; for script in silent_host jobs; do test/peers/$$script.sh || status=$$?; done; \
	  for program in test/bench/resp.sh $(B)/test/peers; do test/bench/costs/counted.sh $$program || status=$$?; done; \
	  exit $$status

# --- quality ---------------------------------------------------------------------------------------
# Files that were in the first release, moved or not, are exempt.
ifneq ($(filter lint lint-base tidy typecheck fmt,$(MAKECMDGOALS)),)
NEW_FILES := $(sort $(shell git ls-files -co --exclude-standard | grep -vxFf .build/unlinted))
$(if $(NEW_FILES),,$(error linting needs a git clone))
endif
# $(call on,COMMAND,PATTERNS): runs the command on the new files that match, if there are any.
on = $(if $(filter $(2),$(NEW_FILES)),$(1) $(filter $(2),$(NEW_FILES)))
lint: lint-deps ## check new files with clang-format, clang-tidy, shellcheck, flake8, mypy and g++; man pages; layering; unused code
	@$(call on,clang-format --dry-run -Werror,%.h %.cc)
	@$(call on,shellcheck -x,%.sh %.bash %.bats)
	@$(call on,flake8 --max-line-length 120,%.py)
	@$(call on,mypy --strict --cache-dir build/mypy,cmd/%.py lib/%.py etc/%.py .build/%.py test/lint/unused.py)
	@mandoc -T lint -W warning man/*.[1-8]
	@test/lint/layers.sh
	@test/lint/unused.py
	@$(call on,test/lint/error_wording.sh,cmd/%.h cmd/%.cc lib/%.h lib/%.cc)
	@test/lint/ignored_failures.py $$(git ls-files 'test/*.bats' 'test/lib/*.bash')
	@test/lint/version.sh $(VERSION)
	@test/mutants/tree.sh check
	+@$(MAKE) --no-print-directory -j1 -k tidy typecheck
	@echo "lint: ok"
# The slow checks skip what is unchanged since this commit, which passed them. LINT_BASE= checks everything.
LINT_BASE ?= $(file <.ci/lint-base)
lint-base: lint ## lint, then record HEAD as the commit that later runs compare with
	@[ -z "$$(git status --porcelain)" ] || { echo "commit your changes first: the base must be what was linted"; exit 1; }
	@git rev-parse HEAD >.ci/lint-base
# $(call lint_cxx,PATTERNS,EXCEPTIONS)
lint_cxx = .build/lint_cxx.py --base '$(LINT_BASE)' --jobs $(JOBS) --files '$(filter-out $(2),$(filter $(1),$(NEW_FILES)))'
# One file at a time: a unity group can hide a missing #include.
typecheck:
	@$(call lint_cxx,lib/%.cc cmd/%.cc) -- $(CXX) $(CPPFLAGS) $(PYTHON_CPPFLAGS) $(filter-out -Werror,$(CXXFLAGS)) $(WITHOUT_PCH) -Werror -fsyntax-only {}
# The static analyzer looks into included .cc files only if the main file's path contains "UnifiedSource".
run_tidy = $(lint_cxx) --group "awk -v strict=1 -v out=build/UnifiedSource -v limit=$(UNITY) -v alone='$(ALONE) $(wildcard .build/*.cc test/fuzz/*.cc lib/api/python/native/*.cc)' -f .build/unity.awk" -- \
	  clang-tidy-22 --quiet --checks=-bugprone-suspicious-include \
	    --header-filter="$$(tr ' ' '|' <<<'$(filter %.h %.cc,$(NEW_FILES))')" {} -- $(CPPFLAGS) $(PYTHON_CPPFLAGS) -Ilib/api $(CLANG_FLAGS) -fno-caret-diagnostics \
	    -Xclang -analyzer-config -Xclang mode=shallow
# clang accepts Debian 12's rapidjson/document.h only if it skips the templates that nothing calls.
USES_JSON_DOCUMENT := cmd/routegen/plan_file.cc
tidy:
	@$(call run_tidy,%.cc,$(USES_JSON_DOCUMENT))
	@$(call run_tidy,$(USES_JSON_DOCUMENT)) -fdelayed-template-parsing
fmt: lint-deps ## format new files in place
	@$(call on,clang-format -i,%.h %.cc)

include .build/fuzz.mk .build/python.mk .build/packaging.mk

clean: ## remove what was built
	rm -rf build

-include $(shell find $(B)/obj $(B)/pch -name '*.d' 2>/dev/null)
