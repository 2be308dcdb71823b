#!/bin/bash
# Runs tools/install-deps as on other systems. Its package tools are stand-ins, so nothing is installed.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"

# A file in absent/ names a package or library that the system lacks. One in offered/ holds the version that apt has.
mkdir "$work/bin"
cat >"$work/bin/stand-in" <<'END'
#!/bin/bash
cd "${0%/bin/*}/absent"
case ${0##*/} in
	dpkg-query) for each in "${@:4}"; do [[ -e $each ]] || echo "installed $each"; done ;;
	pkg-config) [[ ! -e ${2%% *} ]] ;;
	apt-cache) [[ ! -e ../offered/$2 ]] || printf '%s:\n  Candidate: %s\n' "$2" "$(<"../offered/$2")" ;;
	apt-get)
		echo "apt-get $*" >&2
		[[ $* != *libfuse3-dev ]] || rm fuse3
		;;
esac
END
chmod +x "$work/bin/stand-in"
for program in dpkg-query pkg-config apt-cache apt-get c++; do ln -s stand-in "$work/bin/$program"; done

on() { # OS_RELEASE ABSENT OFFERED STATUS PATTERN_OF_THE_OUTPUT
	local each output status=0
	rm -rf "$work"/{absent,offered}
	mkdir "$work"/{absent,offered}
	echo "$1" >"$work/os-release"
	for each in $2; do touch "$work/absent/$each"; done
	for each in $3; do echo "${each#*=}" >"$work/offered/${each%=*}"; done
	# shellcheck disable=SC2016  # the inner shell expands these
	output=$(MIRROR='' PATH=$work/bin:$PATH unshare --mount --net sh -c 'mount --bind "$1" /etc/os-release && "$2"' - \
		"$work/os-release" "$source/tools/install-deps" 2>&1) || status=$?
	[[ $status == "$4" && $output =~ $5 ]] || fail "$1 without '$2': status $status: $output"
}

on 'ID=debian VERSION_ID=12' '' '' 0 '^$'
on 'ID=debian' spin spin=6 0 'install .* spin$'
on 'ID=linuxmint ID_LIKE=ubuntu' 'spin acl' acl=2 0 'has no package spin.*recommends acl$'
on 'ID=ubuntu ID_LIKE=debian' 'fuse3 libfuse3-dev' libfuse3-dev=3.17.2-3 0 'install .* libfuse3-dev$'
on 'ID=ubuntu ID_LIKE=debian' 'fuse3 libfuse3-dev' libfuse3-dev=3.14.0-5 1 'set MIRROR'
on 'ID=ubuntu ID_LIKE=debian' 'cpp-httplib libcpp-httplib-dev' '' 1 'the library cpp-httplib$'
on 'ID=fedora' '' '' 0 '^$'
on 'ID=fedora' 'raft liburing' '' 1 '^install-deps: .*library raft >= 0.22.*library liburing >= 2.3$'
exit $failed
