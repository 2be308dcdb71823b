#!/bin/bash
# The rules of check_rooms.py hold, libraries take no flags, every header guards itself, and a log line begins with an event.
#   check_layers.sh [SOURCE_DIRECTORY]
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cd "${1:-$here/../..}"

failed=0
complain() {
	echo "$1"
	failed=1
}

"$here/check_rooms.py" . || failed=1

# A few processes for all files, not some for each: on a busy machine that would take minutes.
mapfile -t files < <(find brick dht fuse mgmt tools tests -name "*.cc" -o -name "*.h" | sort)
while read -r file; do
	[[ $file != *.h ]] || complain "$file: no #pragma once"
done < <(grep -L '^#pragma once' "${files[@]}")
while read -r file; do
	# The one header is the main files' own.
	[[ $file == *_main.cc || $file == */main.cc || $file == tests/* || $file == brick/base/config/command_line.h ]] ||
		complain "$file: includes gflags; flags belong to main files, libraries take an options struct"
done < <(grep -lE '^ *# *include *<gflags' "${files[@]}")
while read -r line; do
	complain "$line: a log line begins with an event in snake_case"
done < <(grep -nE 'spdlog::(info|warn|error|debug)\("' "${files[@]}" | grep -vE '\("[a-z_]+("| [a-z_]+=)')

exit $failed
