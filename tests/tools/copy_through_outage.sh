#!/bin/bash
# copy_through_outage.sh ROOT TREE: copies TREE into the quick start's replica 3 in ROOT, and kills the primary's server
# after a third. The copy must be true on a new mount, and on all bricks when that server is back.
set -euo pipefail
root=$1 tree=$2
quickstart=$(dirname "$(realpath "$0")")/../../tools/quickstart
# shellcheck source=/dev/null
. "$root/env"

await() { # COMMAND...
	local deadline=$((SECONDS + 300))
	until "$@" >/dev/null; do
		((SECONDS < deadline)) || { echo "not in time: $*"; voldctl status; exit 1; }
		sleep 0.1
	done
}
volume_is() { [[ $(voldctl status 2>&1) =~ vol\ +$1 ]]; } # HEALTH
find_primary() { [[ $(voldctl volume status vol) =~ /brick([0-9])[\ 0-9Y]*primary ]] && primary=${BASH_REMATCH[1]}; }

await volume_is healthy
await find_primary
mkdir "$root/mnt/copy"
tar -C "$tree" -c . | {
	head --bytes=$(($(du --bytes --summarize "$tree" | cut -f 1) / 3))
	kill -KILL "$(cat "$root/node$primary/voldmgmt.pid")" "$(cat "$root/brick$primary/.voldfs/lock")"
	cat
} | tar -C "$root/mnt/copy" -x
diff -r --no-dereference "$tree" "$root/mnt/copy"
await volume_is degraded

umount "$root/mnt"
"$quickstart" --root="$root" >/dev/null
await volume_is healthy
for place in mnt brick{1,2,3}; do diff -r --no-dereference "$tree" "$root/$place/copy"; done
echo "Server $primary was killed during the copy. The mount and all bricks have $(find "$tree" -type f | wc -l) true files."
