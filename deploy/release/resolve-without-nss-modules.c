/*
 * Linked into static binaries by `build-binary`. To look up a host, the C library loads the modules that /etc/nsswitch.conf
 * lists. On Fedora, Arch Linux and others these belong to another version of the library, which crashes a static program.
 * Without them, names come from /etc/hosts and from DNS, and so do those of systemd-resolved.
 */
#include <nss.h>

__attribute__((constructor)) static void look_up_hosts_without_modules(void)
{
	__nss_configure_lookup("hosts", "files dns");
}
