# Packs the files that tools/package has built. It defines "tree" and "voldfs_version".
%global __os_install_post %{nil}
%global _build_id_links none
%global _buildhost voldfs.invalid
%global _binary_filedigest_algorithm 8
%global _binary_payload w6.xzdio

Name: voldfs
Version: %{voldfs_version}
Release: 1
Summary: Distributed file system without a metadata server
Group: System Environment/Daemons
License: Apache-2.0 AND BSD-2-Clause AND BSD-3-Clause AND CC0-1.0 AND LGPL-2.1-only AND LGPL-3.0-only AND MIT AND Zlib
Packager: The voldfs authors <voldfs@voldfs.invalid>
Requires(post): systemd
Recommends: logrotate

%description
voldfs combines directories on several servers (bricks) into one file system.
Files are stored as plain files on the bricks. This package contains the brick
server, the management daemon, the FUSE client, and the administration tools.

%install
cp -a "%{tree}/." "%{buildroot}"
mkdir -p "%{buildroot}/var/log/voldfs"

%post
# As with the .deb, an installation starts nothing, and an update restarts only voldmgmt.
systemd-sysusers voldfs.conf
systemd-tmpfiles --create voldfs.conf
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	systemctl try-restart voldmgmt.service
fi

%preun
# voldmgmt ends first, because it would start the bricks again. The state and the bricks stay.
if [ "$1" = 0 ] && [ -d /run/systemd/system ]; then
	systemctl stop voldmgmt.service
	systemctl stop 'voldbrick@*.service' 'voldbrick-protection@*.service'
	systemctl reset-failed 'voldbrick@*.service'
	systemctl disable --quiet voldmgmt.service voldbrick@.service
fi

%postun
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi

%files
%dir /etc/voldfs
%dir /var/log/voldfs
%config(noreplace) /etc/voldfs/voldmgmt.conf
%config(noreplace) /etc/logrotate.d/voldfs
%dir /etc/needrestart
%dir /etc/needrestart/conf.d
%config(noreplace) /etc/needrestart/conf.d/voldfs.conf
/usr/sbin/*
/usr/lib/systemd/*/*
/usr/lib/sysusers.d/*
/usr/lib/tmpfiles.d/*
/usr/lib/voldfs
/usr/share/bash-completion/completions/*
/usr/share/voldfs
%doc /usr/share/doc/voldfs
%doc /usr/share/man/man8/*
