# The volume of `run --replica=3`: two sets on three servers. Each server has a network namespace and an ext4 of its
# own, and run's namespace routes between them and the client's. No voldmgmt runs. `run` sources this file, which
# replaces its make_volume, kill_bricks and check_bricks.
# shellcheck shell=bash disable=SC2154

SERVERS=(1 2 3)
SETS=(0 1)
CLIENT_HOST=4
NETWORK=192.0.2
OUTAGES=(kill_server cut_off cut_power)
OUTAGE_MAX_S=12
HEAL_MAX_S=900 # a replica that has failed often waits up to ten minutes before it rejoins

on_host() { nsenter --net="$root/host$1" "${@:2}"; } # HOST COMMAND...

make_host() { # HOST
	touch "$root/host$1"
	unshare --net="$root/host$1" ip link set lo up
	ip link add "host$1" type veth peer name uplink netns "$root/host$1"
	ip address add $NETWORK.254 peer "$NETWORK.$1" dev "host$1"
	ip link set "host$1" up
	on_host "$1" ip address add "$NETWORK.$1" peer $NETWORK.254 dev uplink
	on_host "$1" ip link set uplink gso_max_segs 1 up
	on_host "$1" ip route add default via $NETWORK.254 congctl cubic
}

mount_disk() { mount -o loop "$root/disk$1.img" "$root/disk$1"; } # SERVER

# Prints for each replica: its directory, HOST:PORT, and its place in its set's order of preference.
list_replicas() {
	python3 -c 'import json, sys
for brick in json.load(sys.stdin)["bricks"]:
    for rank, each in enumerate(brick["replicas"]):
        print(each["path"], "{host}:{port}".format(**each), rank)' <"$root/vol.json"
}

start_server() { # SERVER
	local path endpoint
	while read -r path endpoint _; do
		[[ $endpoint == "$NETWORK.$1":* ]] || continue
		nsenter --net="$root/host$1" "$bin/voldbrick" --path="$path" --map="$root/vol.json" --listen="$endpoint" \
			>>"$root/server$1-${path##*/}.log" 2>&1 &
		echo $!
		disown
	done < <(list_replicas) >"$root/pids$1"
}

signal_server() { # SERVER SIGNAL
	local pid
	while read -r pid; do
		kill "-$2" "$pid" || die "a replica on server $1 has ended by itself"
		[[ $2 != KILL ]] || wait_until is_gone "$pid" || die "a replica on server $1 does not end"
	done <"$root/pids$1"
}

print_metrics() { # SERVER
	on_host "$1" python3 -S -c 'import socket
for name in {line.split("@")[1].strip() for line in open("/proc/self/net/unix") if "@voldfs/brick/" in line}:
    connection = socket.socket(socket.AF_UNIX)
    if connection.connect_ex("\0" + name) == 0:
        connection.sendall(b"GET /metrics HTTP/1.1\r\n\r\n")
        print(connection.makefile().read())'
}

# Whether each set has a primary that serves, with all replicas in sync.
are_sets_whole() {
	local server
	for server in "${SERVERS[@]}"; do signal_server "$server" 0; done
	sleep 0.5
	for server in "${SERVERS[@]}"; do print_metrics "$server"; done | awk -v sets=${#SETS[@]} '
		/^voldfs_replica_(serving|in_sync|set_in_sync|set_min_in_sync)[{]/ { sum[substr($1, 16, index($1, "{") - 16)] += $NF }
		END { exit !(sum["serving"] == sets && sum["in_sync"] == 3 * sets && sum["set_in_sync"] == 3 * sets &&
			sum["set_min_in_sync"] == 2 * sets) }'
}

await_whole_sets() { WAIT_S=$HEAL_MAX_S wait_until are_sets_whole || die "the replicas do not get in sync"; }

make_volume() {
	local server set path rank first specs=() trouble
	echo 1 >/proc/sys/net/ipv4/ip_forward
	for server in "${SERVERS[@]}" $CLIENT_HOST; do make_host "$server"; done
	for server in "${SERVERS[@]}"; do
		mkdir "$root/disk$server"
		truncate -s 8G "$root/disk$server.img"
		mkfs.ext4 -q "$root/disk$server.img"
		mount_disk "$server"
	done
	for set in "${SETS[@]}"; do
		for server in "${SERVERS[@]}"; do specs+=("$NETWORK.$server:$root/disk$server/set$set"); done
	done
	trouble=$("$bin/voldctl" map create --out="$root/vol.json" --replica=3 --unix-dir "" vol "${specs[@]}" 2>&1) || die "$trouble"
	while read -r path _ rank; do
		mkdir "$path"
		first=()
		((rank)) || first=(--first-replica)
		trouble=$("$bin/voldctl" brick init --path="$path" --map="$root/vol.json" "${first[@]}" 2>&1) || die "$trouble"
	done < <(list_replicas)
	for server in "${SERVERS[@]}"; do start_server "$server"; done
	await_whole_sets
	: >"$root/outages"
	mount_volume nsenter --net="$root/host$CLIENT_HOST"
}

blackhole() { # add|delete SERVER
	{ ip rule "$1" iif "host$2" blackhole && ip rule "$1" to "$NETWORK.$2" blackhole; } || die "ip rule $1 has failed"
}

# Each outage takes a server and its seconds.
kill_server() {
	signal_server "$1" KILL
	sleep "$2"
	start_server "$1"
}

cut_off() {
	blackhole add "$1"
	sleep "$2"
	blackhole delete "$1"
}

cut_power() {
	signal_server "$1" STOP
	blackhole add "$1"
	# EXT4_IOC_SHUTDOWN without a flush of the journal: what was not synced is lost.
	python3 -c 'import fcntl, os, struct, sys
fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))' "$root/disk$1" || die "no power cut"
	signal_server "$1" KILL
	sleep "$2"
	{ umount "$root/disk$1" && mount_disk "$1"; } || die "the disk of server $1 cannot be mounted again"
	blackhole delete "$1"
	start_server "$1"
}

# Fails one server after the other, each once the last has healed, until there is no file `killing`.
kill_bricks() {
	local turn server outage seconds back kills=0
	turn=$(wc -l <"$root/outages")
	RANDOM=$((seed + turn))
	while sleep "$((RANDOM % 6)).$((RANDOM % 10))" && ! is_over; do
		server=${SERVERS[turn % 3]} outage=${OUTAGES[(seed + turn + turn / 3) % 3]} seconds=$((RANDOM % OUTAGE_MAX_S + 1))
		"$outage" "$server" "$seconds"
		back=$SECONDS
		await_whole_sets
		echo "$(date +%T) server $server: $outage for $seconds s, in sync $((SECONDS - back)) s later" >>"$root/outages"
		turn=$((turn + 1)) kills=$((kills + 1))
		echo "$kills" >"$root/kills"
	done
}

check_bricks() {
	local server
	unmount_volume || return
	await_whole_sets
	[[ -z $kill ]] || awk '{ count[$4]++; if ($10 > slowest) slowest = $10 }
		END { printf "     %d kills, %d partitions, %d power cuts; each server was in sync again within %d s\n",
			count["kill_server"], count["cut_off"], count["cut_power"], slowest }' "$root/outages"
	# All at once: a server that took over would make changes that the others lack.
	for server in "${SERVERS[@]}"; do signal_server "$server" STOP; done
	for server in "${SERVERS[@]}"; do signal_server "$server" KILL; done
	run_voldcheck --compare "$root"/disk?/set?
}
