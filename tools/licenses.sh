#!/bin/sh
# Copies the licences of everything linked into the binary to the directory $1: ours, Go's, and one
# directory per module. The file SOURCES says where to get each module's source code, as the Mozilla
# Public License requires. Fails if a module has no licence. Needs only Go, mkdir and cp.
set -eu
mkdir -p "$1/go"
cp LICENSE "$1/"
cp "$(go env GOROOT)/LICENSE" "$1/go/"
printf '%s\n' \
	'doubledutch contains these Go modules, unmodified. Each address links to the source code of that' \
	'version, which you can also fetch with "go mod download MODULE@VERSION".' \
	'' >"$1/SOURCES"
# Not piped into the loop, because sh would ignore a failure in a pipeline.
modules=$(go list -deps -f '{{with .Module}}{{if not (or .Main .Replace)}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/doubledutch)
seen=' '
while read -r module version dir; do
	case $seen in *" $module "*) continue ;; esac
	seen="$seen$module "
	echo "$module $version https://pkg.go.dev/$module@$version" >>"$1/SOURCES"
	mkdir -p "$1/$module"
	found=
	for file in "$dir"/LICEN[CS]E* "$dir"/COPYING* "$dir"/NOTICE*; do
		[ -f "$file" ] || continue
		cp "$file" "$1/$module/"
		found=$file
	done
	[ -n "$found" ] || { echo "$module has no licence" >&2; exit 1; }
done <<END
$modules
END
