#!/bin/bash
# No folder includes one above it, libraries take no flags, every header guards itself, and a log line begins with an event.
#   check_layers.sh [SOURCE_DIRECTORY]
set -euo pipefail
cd "${1:-$(dirname "$0")/../..}"

# Folder: what it may include beside itself. A folder that is not listed may include everything.
declare -A may_include=(
	[brick/base]=""
	[brick/wire]="brick/base"
	[brick/client]="brick/base brick/wire"
	[brick/store]="brick/base brick/wire"
	[brick/server]="brick/base brick/wire brick/store"
	[brick]="brick/base brick/wire brick/client brick/store brick/server"
	[dht]="brick/base brick/wire brick/client"
	[fuse]="brick/base brick/wire brick/client dht"
	[mgmt]="brick/base brick/wire brick/client dht"
)
failed=0
complain() {
	echo "$1"
	failed=1
}

# Sets layer: brick/base/id.h -> brick/base; tools/programs/voldbrick_main.cc -> tools; fuse/a/b.h -> fuse
layer_of() {
	layer=${1%%/*}
	[[ $1 != brick/*/* ]] || { layer=${1#brick/} && layer=brick/${layer%%/*}; }
}

# A few processes for all files, not some for each: on a busy machine that would take minutes.
mapfile -t files < <(find brick dht fuse mgmt tools tests -name "*.cc" -o -name "*.h" | sort)
while read -r file; do
	[[ $file != *.h ]] || complain "$file: no #pragma once"
done < <(grep -L '^#pragma once' "${files[@]}")
while read -r file; do
	# The one header is the main files' own.
	[[ $file == *_main.cc || $file == */main.cc || $file == tests/* || $file == brick/base/command_line.h ]] ||
		complain "$file: includes gflags; flags belong to main files, libraries take an options struct"
done < <(grep -lE '^ *# *include *<gflags' "${files[@]}")
while IFS=: read -r file line included; do
	if [[ ! -e $included ]]; then
		complain "$file:$line: \"$included\" is no path from the top of the repository"
		continue
	fi
	layer_of "$file"
	folder=$layer
	layer_of "$included"
	[[ $layer != "$folder" && -v may_include[$folder] ]] || continue
	[[ " ${may_include[$folder]} " == *" $layer "* ]] ||
		complain "$file:$line: $folder may not include $included"
done < <(grep -nE '^ *# *include *"' "${files[@]}" | sed -E 's/^([^:]+:[0-9]+):[^"]*"([^"]*)".*/\1:\2/')
while read -r line; do
	complain "$line: a log line begins with an event in snake_case"
done < <(grep -nE 'spdlog::(info|warn|error|debug)\("' "${files[@]}" | grep -vE '\("[a-z_]+("| [a-z_]+=)')

exit $failed
