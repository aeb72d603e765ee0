# shellcheck shell=bash
# The archive of dev/package. It is built against a sysroot, which is Debian's packages unpacked into a directory. So both
# architectures are built in one way, and get the newest security updates, whatever this machine has installed.
: "${root:?}" "${state:?}" "${version:?}" "${release:?}" # from dev/package

# sysroot_update ARCHITECTURE DIRECTORY: downloads to DIRECTORY/archives, and unpacks to DIRECTORY/sysroot. Needs no root.
sysroot_update() {
    local sysroot=$2/sysroot libraries wanted file link
    local apt=(apt-get --yes --no-install-recommends -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State=$2"
        -o "Dir::State::status=/dev/null" -o "Dir::Cache=$2" -o Debug::NoLocking=true)
    mapfile -t libraries < <(packages_for build | grep -e '-dev$')
    libraries+=(libgcc-12-dev) # Clang links with GCC's start files
    mkdir -p "$2"/{lists,archives}/partial
    "${apt[@]}" --error-on=any update || return
    wanted=$("${apt[@]}" --simulate install "${libraries[@]}" | grep '^Inst ') || return
    [ "$wanted" != "$(cat "$sysroot/unpacked" 2>/dev/null)" ] || return 0

    rm -rf "$sysroot" "$2/build" "$2"/archives/*.deb
    "${apt[@]}" --download-only install "${libraries[@]}" || return
    for file in "$2"/archives/*.deb; do dpkg-deb --vextract "$file" "$sysroot" >"${file%.deb}.list" || return; done
    # An absolute link would lead to this machine's file.
    find "$sysroot" -lname '/*' | while read -r link; do ln -sfnr "$sysroot$(readlink "$link")" "$link"; done
    echo "$wanted" >"$sysroot/unpacked"
}

# cross_file CPU SYSROOT: prints Meson's description of the target. The hardening is that of the Debian package.
cross_file() {
    cat <<END
[constants]
triplet = '$1-linux-gnu'
sysroot = '$2'
[host_machine]
system = 'linux'
cpu_family = '$1'
cpu = '$1'
endian = 'little'
[binaries]
c = [$(! command -v ccache >/dev/null || echo "'ccache', ")'$(debian_compiler)', '--target=' + triplet, '--sysroot=' + sysroot]
ar = triplet + '-ar'
strip = triplet + '-strip'
pkgconfig = 'pkg-config'
python3 = '/usr/bin/python3'
[properties]
sys_root = sysroot
pkg_config_libdir = sysroot / 'usr/lib' / triplet / 'pkgconfig'
[built-in options]
buildtype = 'plain'
c_args = ['-O2', '-D_FORTIFY_SOURCE=2', '-fstack-protector-strong']
c_link_args = ['-Wl,-z,relro,-z,now']
END
}

# archive_build ARCHITECTURE: prints the archive's path.
archive_build() {
    local architecture cpu work name directory
    case $1 in
    amd64 | x86_64) architecture=amd64 cpu=x86_64 ;;
    arm64 | aarch64) architecture=arm64 cpu=aarch64 ;;
    *) die "there is no archive for '$1': choose amd64 or arm64" 2 ;;
    esac
    [ "$release" = debian12 ] || die "the archive must be built on Debian 12, because the libraries of newer systems need a newer glibc.
  On Debian:    sudo dev/on bookworm ./dev/package --archive $architecture    (writes to .rowbell/on/bookworm/state/archive)
  With Docker:  docker run --rm --volume \"\$PWD:/src\" debian:12 /src/dev/package --archive $architecture" 2
    packages_need build archive
    [ $cpu = "$(uname -m)" ] || packages_need "cross_$architecture"

    umask 022
    work=$state/archive/$architecture name=rowbell-$version-linux-$architecture
    mkdir -p "$work"
    exec 7>"$work/lock"
    flock 7
    say "fetching Debian's libraries for $architecture"
    sysroot_update $architecture "$work" >"$work/apt.log" 2>&1 || { tail -5 "$work/apt.log" >&2 && die "apt-get failed: $work/apt.log"; }
    # Meson reads the options of this file only once.
    cmp -s <(cross_file $cpu "$work/sysroot") "$work/cross.ini" || { rm -rf "$work/build" && cross_file $cpu "$work/sysroot" >"$work/cross.ini"; }
    # Only the systemd units depend on the prefix.
    local setup=(--cross-file "$work/cross.ini" --prefix /usr/local --sysconfdir /etc -Dtests=false -Darchive=true)
    local -x CC=cc # the cross file names the compiler, so no other one may start the directory anew
    [ "$(cat "$work/build/.rowbell-root" 2>/dev/null)" != "$root" ] || setup=()
    directory=$(build "archive/$architecture/build" "${setup[@]}")

    rm -rf "$work/installed"
    meson install -C "$directory" --no-rebuild --quiet --strip --destdir "$work/installed" >&2
    mv "$work/installed/usr/local" "$work/installed/$name"
    cp -r "$root"/{LICENSE,README.md,SECURITY.md,docs} "$work/installed/$name/share/doc/rowbell"
    python3 "$root/packaging/archive/bundle.py" "$work/installed/$name" "$work/sysroot" "$work/archives"
    tar -C "$work/installed" --sort=name --owner=0 --group=0 --numeric-owner --mode=a+rX,go-w -czf "$work/new.tar.gz" "$name"
    mv "$work/new.tar.gz" "$state/archive/$name.tar.gz"
    echo "$state/archive/$name.tar.gz"
}
