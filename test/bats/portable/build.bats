#!/usr/bin/env bats
# The scripts behind make: packages, the number of compilers, and the progress of the tests.
# shellcheck disable=SC2016  # the fake commands expand their own variables
load ../../lib/cluster

setup() {
  ROOT=$(realpath "$BATS_TEST_DIRNAME/../../..")
  cd "$BATS_TEST_TMPDIR" || return
  mkdir bin
  for tool in cat env; do ln -s "$(command -v "$tool")" bin; done
}

# fake COMMAND SCRIPT
fake() { printf '#!/bin/bash\n%s\n' "$2" | install -m 755 /dev/stdin "bin/$1"; }

# deps GROUP...: as an ordinary user of a system that has only the commands in ./bin.
deps() {
  fake id 'echo 1000'
  PATH=$PWD/bin "$ROOT/.build/deps.sh" "$@"
}

# fake_apt SCRIPT: this sudo runs nothing but apt-get, so the machine's service policy stays as it is.
fake_apt() {
  fake sudo '[ "$1" != install ] || cat >/dev/null; [ "$1" != env ] || exec "$@"'
  fake apt-get "echo \"\$*\" >>calls; $1"
}

@test "the number of compilers follows the cores, the memory and the limits of cgroups" {
  compilers() { PATH=$PWD/bin:$PATH "$ROOT/.build/jobs.sh" "$PWD"; }
  mkdir -p proc/self sys/fs/cgroup/{a/b,memory}
  fake nproc 'echo 16'
  echo "MemTotal: $((64 << 20)) kB" >proc/meminfo
  assert_equal "$(compilers)" 16
  echo "MemTotal: $((16 << 20)) kB" >proc/meminfo
  assert_equal "$(compilers)" 7
  echo 0::/a/b >proc/self/cgroup
  echo max >sys/fs/cgroup/a/b/memory.max
  echo $((8 << 30)) >sys/fs/cgroup/a/memory.max
  assert_equal "$(compilers)" 3
  echo 4:memory:/outside/the/container >proc/self/cgroup
  echo $((1 << 30)) >sys/fs/cgroup/memory/memory.limit_in_bytes
  assert_equal "$(compilers)" 1
}

@test "make starts fewer compilers than there are cores if memory is short" {
  fake nproc 'echo 100000'
  run -0 env -u JOBS -u MAKEFLAGS PATH="$PWD/bin:$PATH" make -s -C "$ROOT" --eval 'jobs: ; @echo $(JOBS)' jobs
  ((output >= 1 && output < 100000))
}

@test "an old or missing compiler is refused, with the release to install" {
  check() { env -u MAKEFLAGS make -s -C "$ROOT" compiler CXX="$PWD/bin/g++"; }
  run -2 check
  assert_output --partial 'bin/g++ is missing; install GCC 16 or later'
  fake g++ 'echo 9.5.0'
  run -2 check
  assert_output --partial 'bin/g++ is version 9.5.0; install GCC 16 or later'
  for version in 16 16.2.0 17.1.0; do
    fake g++ "echo $version"
    run -0 check
  done
}

@test "without apt, present libraries are enough and missing ones are listed" {
  for tool in ar make ld.lld pkg-config; do fake "$tool" ''; done
  fake g++ "PATH='$PATH' exec g++ \"\$@\""
  run -0 deps build
  assert_output ''
  run -0 deps build test
  assert_line --regexp '^  redis-tools +redis-cli$'
  fake g++ '[[ $(cat) != *lmdb.h* ]]'
  run -1 deps build
  assert_line --regexp '^  liblmdb-dev +lmdb.h$'
  refute_output --partial libuv1-dev
}

@test "a user whom sudo refuses gets the list too" {
  fake_apt ''
  fake sudo 'exit 1'
  run -1 deps deb
  assert_line --regexp '^  debhelper +dh$'
  assert_not_exists calls
}

@test "with --check, which pip uses, the apt command is printed and not run" {
  fake_apt ''
  fake dh ''
  run -1 deps --check deb
  assert_line '  sudo apt-get install --no-install-recommends build-essential dh-python'
  fake patchelf ''
  run -0 deps --check bundle
  assert_not_exists calls
}

@test "a busy apt is awaited until the deadline, and other errors are not" {
  fake sleep ''
  fake_apt '[ -e "tried$3" ] || { : >"tried$3"; echo "E: Could not get lock" >&2; exit 100; }'
  fake dpkg-query 'echo " installed:build-essential  installed:dh-python  config-files:debhelper "'
  run -0 deps deb
  assert_output --partial 'waiting up to 600 s'
  assert_equal "$(cut -d' ' -f3,5- calls | xargs)" 'update update install debhelper install debhelper'
  rm tried*
  APT_WAIT=0 run -1 deps deb
  assert_output --partial 'still busy after 0 s'
  fake_apt 'echo "E: Unable to locate package" >&2; exit 100'
  run -1 deps deb
  assert_line 'E: Unable to locate package'
  refute_output --partial waiting
}

@test "make lint installs the linters, and make deps does not" {
  packages() { env -u MAKEFLAGS make -sn -C "$ROOT" "$1" | sed -n 's/^.build.deps.sh //p'; }
  fake_apt ''
  read -ra groups < <(packages deps)
  run -0 deps "${groups[@]}"
  assert_output --partial libgtest-dev
  refute_output --regexp 'clang|shellcheck|flake8|mypy|mandoc'
  read -ra groups < <(packages lint-deps | xargs)
  run -0 deps "${groups[@]}"
  assert_output --partial 'shellcheck clang-format clang-tidy-22 flake8 mypy'
}

@test "the test runner reports each file while later ones still run" {
  mkdir -p test/bats
  printf '@%s "it" { false; }\n' test >test/bats/a.bats
  printf '@%s "it" { timeout 20 sh -c "until grep -q a.bats: shown; do sleep 0.05; done"; }\n' test >test/bats/b.bats
  # The inner Bats must inherit nothing from this one. It gets no timeout: if a test ends before its watchdog has set a
  # trap, the watchdog's sleep is orphaned, and Bats waits for it.
  env -i PATH="${PATH//$BATS_LIBEXEC:/}" TEST_JOBS=1 BATS_TEST_TIMEOUT= "$ROOT/test/run.sh" build/release bats >shown 3>&- ||
    echo "status $?" >>shown
  run -0 cat shown
  assert_line --partial '[1/2]  test/bats/a.bats: FAILED'
  assert_line --partial '[2/2]  test/bats/b.bats: ok'
  assert_line '1 passed, 1 failed, 0 skipped'
  assert_line 'status 1'
}
