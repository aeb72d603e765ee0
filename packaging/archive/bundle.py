"""bundle.py TREE SYSROOT PACKAGES: adds to an installed tree the libraries of its programs, their licences and their versions.

PACKAGES has the .deb files from which SYSROOT was unpacked, each with a .list of its files.
Fails if a program or a library would not load with the oldest supported glibc.
"""
import re
import shutil
import subprocess
import sys
from pathlib import Path

OLDEST_GLIBC = (2, 34)
SEARCH_PATH = "$ORIGIN/../lib/rowbell"
COMMON_LICENCES = Path("/usr/share/common-licenses")
FIELDS = "--showformat=${Package} ${Version} ${source:Package}=${source:Version}"


def output(*command: str | Path) -> str:
    return subprocess.run(command, env={"PATH": "/usr/bin"}, stdout=subprocess.PIPE, text=True, check=True).stdout


def dynamic_entries(file: Path, tag: str) -> list[str]:
    return re.findall(rf"\({tag}\) .*\[(.*)\]", output("readelf", "--dynamic", "--wide", file))


def is_too_new(version: str) -> bool:
    """A version without a number, such as PRIVATE or ABI_DT_RELR, also ties a file to another glibc."""
    return not version[0].isdigit() or tuple(map(int, version.split("."))) > OLDEST_GLIBC


def check(file: Path, search_paths: list[str]) -> None:
    for version in re.findall(r"Name: GLIBC_(\S+)", output("readelf", "--version-info", "--wide", file)):
        if is_too_new(version):
            symbols = re.findall(rf"(\w+)@GLIBC_{version}\b", output("readelf", "--dyn-syms", "--wide", file))
            sys.exit(f"error: {file.name} needs GLIBC_{version} ({', '.join(symbols)}), but the archive must run with glibc "
                     f"{OLDEST_GLIBC[0]}.{OLDEST_GLIBC[1]}. Avoid these functions, and take libraries only from Debian 12.")
    if dynamic_entries(file, "RUNPATH") or dynamic_entries(file, "RPATH") != search_paths:
        sys.exit(f"error: {file.name} would look for libraries outside the archive: see readelf --dynamic {file}")


def copy_libraries(tree: Path, sysroot: Path, packages: Path) -> set[Path]:
    """Copies all that the programs load, except glibc. Returns the .deb files of these libraries."""
    origins = {Path(path).name: (sysroot / path, package) for package in packages.glob("*.deb")
               for path in package.with_suffix(".list").read_text().splitlines() if Path(path).parent.name.endswith("-linux-gnu")}
    directory = tree / "lib/rowbell"
    directory.mkdir(parents=True)
    used = set()
    unread = list((tree / "bin").iterdir())
    while unread:
        file = unread.pop()
        check(file, [] if file.parent == directory else [SEARCH_PATH])
        for name in dynamic_entries(file, "NEEDED"):
            library, package = origins[name]
            if not package.name.startswith("libc6_") and not (directory / name).exists():
                unread.append(shutil.copyfile(library, directory / name))
                used.add(package)
    return used


def copy_licence(package: str, system: Path, directory: Path) -> None:
    shutil.copyfile(system / "usr/share/doc" / package / "copyright", directory / f"{package}.txt")


def main(tree: Path, sysroot: Path, packages: Path) -> None:
    used = copy_libraries(tree, sysroot, packages)
    documents = tree / "share/doc/rowbell"
    licences = documents / "licenses"
    # Debian's files refer to these texts in many spellings, so all are copied.
    shutil.copytree(COMMON_LICENCES, licences / COMMON_LICENCES.name, symlinks=True)

    # uthash and llhttp are compiled into the programs. The sources of llhttp are those of this machine.
    rows = [output("dpkg-deb", "--show", FIELDS, package).split() for package in [*used, *packages.glob("uthash-dev_*.deb")]]
    for name, _, _ in rows:
        copy_licence(name, sysroot, licences)
    rows.append(output("dpkg-query", "--show", FIELDS, "node-llhttp").split())
    copy_licence("node-llhttp", Path("/"), licences)

    (documents / "VERSIONS").write_text(
        f"# {tree.name} contains these packages of Debian 12. The libraries in lib/rowbell are unchanged, and you may replace them.\n"
        f"# licenses/ has their licences, and a copy of {COMMON_LICENCES}, to which those refer.\n"
        "# The columns are the package, its version, and its source for `apt-get source` or Debian's snapshot archive.\n"
        + "".join(f"{name:20} {version:36} {source}\n" for name, version, source in sorted(rows)))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
