#!/bin/bash
# check_units.sh SOURCE BUILD: systemd itself reads the units, and understands every line of them; the tmpfiles and sysusers
# lines are done in a root of their own; what units and dpkg are told of is installed; and the daemon takes its flags file.
# shellcheck source=tests/lib/check.sh
. "$(dirname "$0")/../lib/check.sh"

for unit in voldbrick-protection@.service voldbrick@.service voldmgmt.service; do
	[[ -e $build/$unit ]] || continue
	# A program that is not installed yet would be an error.
	sed -E "s#^(ExecStart|ExecStop)=[^ ]*/(vold[a-z]+)#\\1=$build/bin/\\2#" "$build/$unit" >"$work/${unit/@./@x.}"
	found=$(systemd-analyze verify --man=no --recursive-errors=no "$work/${unit/@./@x.}" 2>&1) || fail "$unit: verify failed"
	[[ -z $found ]] || fail "$unit: $found"
done

# A line that is not understood must not pass.
printf '[Service]\nExecStart=/bin/true\nNoSuchSetting=yes\n' >"$work/wrong.service"
found=$(systemd-analyze verify --man=no "$work/wrong.service" 2>&1) || true
[[ $found == *NoSuchSetting* ]] || fail "a wrong unit was not refused"

DESTDIR=$work/installed cmake --install "$build" >"$work/said" 2>&1 || fail "install: $(cat "$work/said")"
{
	cat "$source/tools/packaging/conffiles"
	# The program and its flags file; that of a brick is voldmgmt's to write.
	sed -n 's/^ExecStart=\([^ ]*\) --flagfile=\(.*\)/\1\n\2/p' "$build"/vold*.service | grep -v %i
} >"$work/needed"
while read -r file; do
	[[ -f $work/installed$file ]] || fail "$file is not installed"
done < <(sort -u "$work/needed")
for script in postinst prerm postrm; do
	sh -n "$source/tools/packaging/$script" || fail "$script"
done

# needrestart evaluates the file as Perl, after it has set its own lists. It matches units, and the programs of processes.
# shellcheck disable=SC2016  # these are Perl's variables
found=$(perl -e 'use strict; use warnings FATAL => "all";
	my %nrconf = (override_rc => {qr(^dbus) => 0}, blacklist => [qr(^/usr/bin/sudo$)]);
	my $file = shift;
	eval do { local(@ARGV, $/) = $file; <> }; die $@ if $@;
	my @spared = (@{$nrconf{blacklist}}, grep { !$nrconf{override_rc}{$_} } keys %{$nrconf{override_rc}});
	print join " ", grep { my $name = $_; grep { $name =~ /$_/ } @spared } @ARGV' \
	"$work/installed/etc/needrestart/conf.d/voldfs.conf" \
	{dbus,voldbrick@1f,voldmgmt}.service /usr/bin/sudo /usr/sbin/{voldfs,voldfs.dpkg-new,voldbrick,voldmgmt} 2>&1)
[[ $found == "dbus.service voldbrick@1f.service /usr/bin/sudo /usr/sbin/voldfs /usr/sbin/voldfs.dpkg-new" ]] ||
	fail "needrestart would spare: $found"

mkdir -p "$work/root/etc"
printf 'root:x:0:0::/root:/bin/sh\n' >"$work/root/etc/passwd"
printf 'root:x:0:\n' >"$work/root/etc/group"
systemd-sysusers --root="$work/root" "$source/tools/packaging/systemd/voldfs.sysusers.conf" || fail "sysusers"
grep -q '^voldfs-metrics:' "$work/root/etc/group" || fail "sysusers made no group"
systemd-tmpfiles --root="$work/root" --create "$source/tools/packaging/systemd/voldfs.tmpfiles.conf" || fail "tmpfiles"
[[ $(stat -c %a "$work/root/var/lib/voldfs") == 700 ]] || fail "tmpfiles made no state directory"

if [[ -x $build/bin/voldmgmt ]]; then
	# Every flag of the installed file is one of the daemon's.
	sed -n 's/^#\?\(--[a-z_]*=.*\)/\1/p' "$source/tools/packaging/systemd/voldmgmt.conf" >"$work/flags"
	[[ -s $work/flags ]] || fail "voldmgmt.conf shows no flag"
	"$build/bin/voldmgmt" --flagfile="$work/flags" --version >"$work/said" 2>&1 || fail "voldmgmt.conf: $(cat "$work/said")"
fi
exit $failed
