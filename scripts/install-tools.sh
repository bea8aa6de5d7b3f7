#!/usr/bin/env bash
# Installs the programs of the extended suite and the soak. Needs Debian 12, root, Go and micromamba.
#
#   scripts/install-tools.sh [DIRECTORY] && source DIRECTORY/env
#
# Every user must be able to read the directory, because the tests start PostgreSQL and PgBouncer as nobody.
set -euo pipefail
tools="$(realpath -m "${1:-/opt/lanemq-tools}")"
umask 022
mkdir -p "$tools"

# step NAME COMMAND ARGUMENT...: calls the command with a new directory and the arguments, unless that has already succeeded.
step() {
  local prefix="$tools/$1" record="$tools/$1.installed"
  shift
  if [[ -f "$record" && "$(<"$record")" == "$*" ]]; then return; fi
  rm -rf "$prefix" "$record"
  "$1" "$prefix" "${@:2}"
  echo "$*" >"$record"
}

apt_install() {
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-upgrade "${@:2}" >/dev/null
}

# For servers, which installing would start.
apt_unpack() (
  mkdir "$1" && cd "$1"
  apt-get update -qq
  apt-get download -qq "${@:2}"
  for package in *.deb; do dpkg --extract "$package" .; done
  rm ./*.deb
)

conda_create() { micromamba create --yes --quiet --no-pyc --channel conda-forge --prefix "$@"; }

go_install() { GOBIN="$1" go install "${@:2}"; }

from_debian() {
  step system apt_install chromium chromium-headless-shell curl git iproute2 libc-ares2 libevent-2.1-7 nftables openssl
  step containers apt_install --no-install-recommends buildah patchelf podman
  step debian apt_unpack nginx prometheus pgbouncer
}

from_conda() {
  step conda conda_create actionlint=1 docker-compose etcd=3 go-yq=4 kubernetes-server=1.34 kustomize=5 seaweedfs=4.18
  step postgres conda_create postgresql=17
  step redis conda_create redis-server
}

# Debian's NATS server is too old, and conda-forge has none.
from_go() { step go go_install github.com/nats-io/nats-server/v2@v2.15.4; }

pids=()
for source in from_debian from_conda from_go; do
  "$source" &
  pids+=($!)
done
status=0
for pid in "${pids[@]}"; do wait "$pid" || status=1; done

# PostgreSQL and Redis come last, so that the programs of their dependencies do not hide those of the system.
cat >"$tools/env" <<END
export PATH="$tools/conda/bin:$tools/go:$tools/debian/usr/sbin:$tools/debian/usr/bin:\$PATH:$tools/postgres/bin:$tools/redis/bin"
END
exit "$status"
