#!/bin/bash
# deps.sh [--check] GROUP...: installs the missing packages of these groups with apt, as root or through sudo.
# Where that is not possible, it looks for their files instead and lists what is missing.
# With --check it installs nothing; if something is missing, it prints the command that would, and fails.
# APT_WAIT is the number of seconds to wait for another apt process (default 600).
set -euo pipefail

# Each word is PACKAGE or PACKAGE=PROBE, with a name that Debian 12 and 13 share. The probe is a header, an absolute
# path, py:MODULE or a command. It defaults to the package's name, and is empty if the package is optional.
declare -A groups=(
  [build]='libc6-dev=stdio.h binutils=ar make ccache= lld=ld.lld pkg-config libuv1-dev=uv.h liblmdb-dev=lmdb.h
    libzookeeper-st-dev=zookeeper/zookeeper.h libmsgpack-cxx-dev=msgpack.hpp libcli11-dev=CLI/CLI.hpp
    libboost-dev=boost/crc.hpp libabsl-dev=absl/time/time.h libxxhash-dev=xxhash.h
    libssl-dev=openssl/ssl.h libgoogle-perftools-dev=gperftools/tcmalloc.h libmurmurhash-dev=murmurhash.h
    rapidjson-dev=rapidjson/document.h libcsv-dev=csv.h zlib1g-dev=zlib.h libsystemd-dev=systemd/sd-daemon.h
    libisal-dev=isa-l/crc.h libzstd-dev=zstd.h prometheus-cpp-dev=prometheus/text_serializer.h
    liblua5.1-0-dev=lua5.1/lua.hpp lua-cjson-dev=lua5.1/lua-cjson.h lua-bitop-dev=lua5.1/lua-bitop.h libaio-dev=libaio.h
    liburing-dev=liburing.h libboost-context-dev=boost/context/fiber.hpp liblzf-dev=liblzf/lzf.h'
  [run]='apt-utils= procps=ps util-linux=flock jq openssl curl'
  [zookeeper]='default-jre-headless=java libzookeeper-java=/usr/share/java/zookeeper.jar
    libslf4j-java=/usr/share/java/slf4j-simple.jar'
  [test]='libgtest-dev=gtest/gtest.h bats bats-support=/usr/lib/bats/bats-support bats-assert=/usr/lib/bats/bats-assert
    bats-file=/usr/lib/bats/bats-file tzdata=/usr/share/zoneinfo rclone parallel strace faketime lmdb-utils=mdb_stat socat
    netcat-openbsd=nc iproute2=ip nftables=nft e2fsprogs=mkfs.ext4 python3 python3-msgpack=py:msgpack shfmt git patch zsh
    prometheus nginx haproxy openapi-specification=/usr/share/openapi-specification python3-jsonschema=py:jsonschema
    redis-server redis-tools=redis-cli python3-redis=py:redis python3-django-redis=py:django_redis tmux
    python3-celery=py:celery python3-rq=py:rq python3-yaml=py:yaml python3-pytest=py:pytest python3-gevent=py:gevent
    python3-gunicorn=py:gunicorn libhiredis-dev=hiredis/hiredis.h
    util-linux-extra=fincore systemd=systemd-analyze xz-utils=xz universal-ctags=ctags-universal'
  [lint]='mandoc shellcheck clang-format clang-tidy-22 flake8 mypy'
  [clang]='clang-22 libclang-rt-22-dev='
  [bundle]='patchelf'
  [python]='python3 python3-dev=python3-config'
  [wheel-test]='git python3-venv=py:ensurepip'
  [image]='mmdebstrap uidmap='
  [roots]='debootstrap'
  [deb]='build-essential=dpkg-buildpackage debhelper=dh dh-python=dh_python3'
  [deb-test]='lintian debootstrap systemd-container=systemd-nspawn'
  [peers]='etcd-server=etcd etcd-client=etcdctl time=/usr/bin/time libnghttp2-dev=nghttp2/nghttp2.h wrk fio
    rocksdb-tools=db_bench python3-hiredis=py:hiredis'
  [queues]='ruby-sidekiq=sidekiq'
  [databases]='mariadb-server-core=mariadbd mariadb-client-core=mariadb postgresql=/usr/lib/postgresql'
)
command -v podman >/dev/null || groups[image]+=' buildah'

die() {
  echo "deps: $*" >&2
  exit 1
}

is_present() {
  local probe=${1#*=}
  case $probe in
    '') ;;
    /*) [ -e "$probe" ] ;;
    py:*) /usr/bin/python3 -c "import ${probe#py:}" ;;
    *.h | *.hpp) printf '#if !__has_include(<%s>)\n#error\n#endif\n' "$probe" | g++ -E -x c++ - ;;
    *) PATH=$PATH:/usr/sbin:/sbin command -v "$probe" ;;
  esac >/dev/null 2>&1
}

# A policy keeps packages from starting their own servers. An existing policy is left alone.
without_services() (
  policy=/usr/sbin/policy-rc.d
  if [ ! -e $policy ]; then
    trap '"${sudo[@]}" rm -f $policy' EXIT
    printf '#!/bin/sh\nexit 101\n' | "${sudo[@]}" install -m 755 /dev/stdin $policy
  fi
  "$@"
)

apt_get() { "${sudo[@]}" env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -y -qq "$@"; }

# apt's own DPkg::Lock::Timeout covers neither the package lists nor the download directory.
when_unlocked() {
  local errors announced=''
  until errors=$("$@" 2>&1 >/dev/null); do
    [[ $errors == *'Could not get lock'* ]] || die "apt-get failed:"$'\n'"$errors"
    ((SECONDS < deadline)) ||
      die "apt is still busy after $wait s; try again when it has finished, or raise APT_WAIT:"$'\n'"$errors"
    [ -n "$announced" ] || echo "deps: waiting up to $wait s for another apt process" >&2
    announced=1
    sleep 1
  done
}

wait=${APT_WAIT:-600}
[[ $wait =~ ^(0|[1-9][0-9]*)$ ]] || die "APT_WAIT must be a number of seconds, not '$wait'"
installed=$(dpkg-query -W -f ' ${db:Status-Status}:${Package} ' 2>/dev/null || true)
missing=() check=''
[ "${1:-}" != --check ] || { check=1 && shift; }
for group; do
  for entry in ${groups[$group]?is not a group of packages}; do
    [[ $installed == *" installed:${entry%%=*} "* ]] || missing+=("$entry")
  done
done
[ ${#missing[@]} != 0 ] || exit 0

if [ -n "$check" ]; then
  needed=()
  for entry in "${missing[@]}"; do is_present "$entry" || needed+=("${entry%%=*}"); done
  [ ${#needed[@]} != 0 ] || exit 0
  die "packages are missing. Install them with this command, or your system's equivalent, and try again:
  sudo apt-get install --no-install-recommends ${needed[*]}"
fi

sudo=()
[ "$(id -u)" = 0 ] || sudo=(sudo)
if command -v apt-get >/dev/null && "${sudo[@]}" true 2>/dev/null; then
  echo "deps: installing ${missing[*]%%=*}"
  deadline=$((SECONDS + wait))
  when_unlocked apt_get update
  when_unlocked without_services apt_get install --no-install-recommends "${missing[@]%%=*}"
  exit
fi

# Without the tools of the tests, everything still builds.
status=0 list=''
for entry in "${missing[@]}"; do
  is_present "$entry" && continue
  list+=$(printf '\n  %-28s%s' "${entry%%=*}" "${entry#*=}")
  [[ " ${groups[test]} ${groups[databases]} ${groups[zookeeper]} ${groups[python]} " == *[[:space:]]"$entry"[[:space:]]* ]] || status=1
done
[ -n "$list" ] || exit 0
echo "deps: cannot install packages without apt and root or sudo. These are missing (Debian package, what it provides):$list" >&2
[ $status = 0 ] || die "install them, or your system's equivalents, and run make again"
echo "deps: continuing, because only tests, ZooKeeper and the Python package need them" >&2
