#!/bin/sh
# install.sh [VERSION [DIRECTORY]] downloads doubledutch for this machine, verifies it against the
# release's checksums, and installs it into DIRECTORY (default: ~/.local/bin). VERSION defaults to
# "latest". Set DOUBLEDUTCH_RELEASES to the URL of a mirror to download from there.
set -eu
releases=${DOUBLEDUTCH_RELEASES:-https://github.com/doubledutch-lock/doubledutch/releases}
case ${1:-latest} in
latest) from=$releases/latest/download ;;
*) from=$releases/download/v${1#v} ;;
esac
to=${2:-$HOME/.local/bin}
case $to in
/*) ;;
*) to=$PWD/$to ;;
esac
system=$(uname -s | tr '[:upper:]' '[:lower:]')
case $(uname -m) in
x86_64 | amd64) arch=amd64 ;;
aarch64 | arm64) arch=arm64 ;;
*) echo "install.sh: no binary is published for $(uname -m); build one with go install" >&2; exit 1 ;;
esac

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
curl -sSfLO "$from/SHA256SUMS"
sum=$(grep "_${system}_$arch.tar.gz\$" SHA256SUMS) || { echo "install.sh: the release at $from has no archive for $system on $arch" >&2; exit 1; }
archive=${sum##* }
curl -sSfLO "$from/$archive"
if command -v sha256sum >/dev/null; then check='sha256sum'; else check='shasum -a 256'; fi
echo "$sum" | $check -c - >/dev/null || { echo "install.sh: checksum mismatch for $archive; nothing was installed, try again" >&2; exit 1; }
tar -xzf "$archive"
mkdir -p "$to"
mv "${archive%.tar.gz}/doubledutch" "$to/"
echo "$("$to/doubledutch" version | head -n 1) is installed in $to"
