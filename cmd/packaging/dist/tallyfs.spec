# pack.sh defines tallyfs_version, stage and hooks. The programs are static, so one RPM serves all
# distributions.
Name: tallyfs
Version: %{tallyfs_version}
Release: 1
Summary: Replicated file system for configuration
License: The owner of tallyfs has not chosen a licence yet
AutoReqProv: no
# Without ss and pgrep, adopt would skip some recipes. SUSE has the second name of each pair.
Requires: (iproute or iproute2), (procps-ng or procps)
# tallyctl edit merges with diff3.
Requires: diffutils
# The installation creates the group tallyfs-apps.
Requires(post): /usr/sbin/groupadd
Recommends: fuse3, e2fsprogs

# Old releases of rpm can read gzip. The files are packed as they are.
%global _binary_payload w9.gzdio
%global __os_install_post %{nil}
%global _build_id_links none
%global debug_package %{nil}

%description
tallyfs is a file system that several machines share: /etc for a cluster.
Every machine keeps a full copy, with the history of each file.

/usr/share/doc/tallyfs/LIBRARIES lists the libraries inside the programs.

%install
cp -a "%{stage}/." "%{buildroot}"

%post
%include %{hooks}
create_app_group
replace_snapshot_timers
warn_of_changed_keys
reload_units

# The argument is the number of versions that stay installed.
%preun
%include %{hooks}
[ "$1" != 0 ] || stop_units systemctl

%postun
%include %{hooks}
[ "$1" != 0 ] || release_mount_points
reload_units

%files
%defattr(-,root,root,-)
%config(noreplace) /etc/needrestart/conf.d/tallyfs.conf
/usr/bin/*
/usr/sbin/*
/usr/lib/systemd/system/*
/usr/libexec/tallyfs
/usr/share/bash-completion/completions/*
/usr/share/doc/tallyfs
/usr/share/man/man?/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*
