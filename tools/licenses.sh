#!/bin/sh
# Copies the licences of everything linked into the binary to the directory $1: ours, Go's, and one
# directory per module. Fails if a module has no licence. Needs only Go, mkdir and cp.
set -eu
mkdir -p "$1/go"
cp LICENSE "$1/"
cp "$(go env GOROOT)/LICENSE" "$1/go/"
# Not piped into the loop, because sh would ignore a failure in a pipeline.
modules=$(go list -deps -f '{{with .Module}}{{if not (or .Main .Replace)}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/doubledutch)
seen=' '
while read -r module dir; do
	case $seen in *" $module "*) continue ;; esac
	seen="$seen$module "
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
