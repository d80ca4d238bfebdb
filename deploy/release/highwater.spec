# For `make-rpm`, which passes the version in the environment, and two macros: here (this folder) and tree (the files).
Name: highwater
Version: %{getenv:VERSION}
Release: 1
Summary: Message broker and event log in one program
License: MIT OR Apache-2.0
Requires(post): /usr/sbin/useradd
Recommends: ca-certificates
# The binary is finished: nothing is stripped, compressed or searched for libraries here.
AutoReqProv: no
%global debug_package %{nil}
%global _build_id_links none
%global __os_install_post %{nil}
%global _build_name_fmt %%{NAME}-%%{VERSION}-%%{RELEASE}.%%{ARCH}.rpm
# The same source gives the same package.
%global use_source_date_epoch_as_buildtime 1
%global clamp_mtime_to_source_date_epoch 1
%global _buildhost localhost

%description
Publish a message once: many services can read it, workers can share it as a queue, and it can be replayed later.
By default, a write is acknowledged only after it is synced to disk. Existing Kafka and RabbitMQ clients work.

%install
cp -r %{tree}/. %{buildroot}
find %{buildroot}/usr -type f -printf "/usr/%%P\n" >files

%post -f %{here}/after-install
%preun -f %{here}/before-remove
%postun -f %{here}/after-remove

%files -f files
%defattr(-, root, root)
%dir /usr/share/doc/highwater
%dir /etc/highwater
%config(noreplace) /etc/highwater/node.toml
