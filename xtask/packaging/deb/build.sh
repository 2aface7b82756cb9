#!/bin/sh
# Makes a Debian package of a built program: xtask/packaging/deb/build.sh target/dist/vivarium [DIRECTORY]
set -eu
umask 022
program=$1
target=${2:-.}
here=$(cd "$(dirname "$0")/.." && pwd)
version=$("$program" version | sed 's/^vivarium \([^ ]*\).*/\1/')
architecture=$(dpkg --print-architecture)
# The program does not start with an earlier C library than its newest symbol needs.
libc=$(LC_ALL=C grep -ao 'GLIBC_[0-9.]*' "$program" | sort -uV | tail -n 1)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"

install -D -m 755 "$program" "$root/usr/bin/vivarium"
install -D -m 644 "$here/systemd/vivarium.service" "$root/usr/lib/systemd/system/vivarium.service"
# It may hold passwords, and the super user's unsalted digest. postinst gives it to the server's group.
install -D -m 640 "$here/deb/zoo.cfg" "$root/etc/vivarium/zoo.cfg"
# Apache's package may have these names in the path.
install -D -m 755 -t "$root/usr/share/vivarium/bin" "$here"/bin/*.sh
install -D -m 644 -t "$root/usr/share/vivarium/monitoring" "$here"/monitoring/*
sh "$here/deb/documents.sh" "$root/usr/share/doc/vivarium"
install -D -m 644 "$here/../../LICENSE" "$root/usr/share/doc/vivarium/copyright"
for pair in bash:bash-completion/completions/vivarium zsh:zsh/vendor-completions/_vivarium \
    fish:fish/vendor_completions.d/vivarium.fish; do
    "$program" completions "${pair%%:*}" >"$root/script"
    install -D -m 644 "$root/script" "$root/usr/share/${pair#*:}"
    rm "$root/script"
done
"$program" man "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*.1
install -D -m 755 -t "$root/DEBIAN" "$here/deb/preinst" "$here/deb/postinst" "$here/deb/prerm" "$here/deb/postrm"
echo /etc/vivarium/zoo.cfg >"$root/DEBIAN/conffiles"
cat >"$root/DEBIAN/control" <<END
Package: vivarium
Version: $version
Architecture: $architecture
Maintainer: Vivarium <vivarium@localhost>
Section: net
Priority: optional
Installed-Size: $(du -ks "$root/usr" | cut -f 1)
Depends: libc6 (>= ${libc#GLIBC_}), libgcc-s1, adduser, init-system-helpers
Description: ZooKeeper-compatible server in one native binary
 Implements the Apache ZooKeeper client protocol, reads its zoo.cfg, and needs
 no Java. Includes a shell, backup commands and monitoring rules.
END
dpkg-deb --root-owner-group --build "$root" "$target/vivarium_${version}_$architecture.deb"
